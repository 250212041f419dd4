// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/batch"
	"github.com/aws/aws-sdk-go-v2/service/batch/types"
	"github.com/aws/aws-sdk-go-v2/service/cloudwatchlogs"
	"github.com/google/go-cmp/cmp"

	"github.com/volley-batch/volley/internal/testing/waittest"
)

// TestAWSSDK does with aws-sdk-go-v2 what TestAWSClients does with the CLI and boto3.
func TestAWSSDK(t *testing.T) {
	t.Parallel()
	u, ctx := newAWSUser(t, filepath.Dir(volley)), t.Context()
	config := aws.Config{
		BaseEndpoint: new(u.url), Region: u.variable("AWS_REGION"),
		Credentials: credentials.NewStaticCredentialsProvider(u.variable("AWS_ACCESS_KEY_ID"), u.variable("AWS_SECRET_ACCESS_KEY"), ""),
	}
	client, name := batch.NewFromConfig(config), new("go")
	check := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	submit := func(jobName, script string, in batch.SubmitJobInput) *string {
		t.Helper()
		in.JobName, in.JobQueue, in.JobDefinition, in.Parameters = &jobName, name, name, map[string]string{"script": script}
		out, err := client.SubmitJob(ctx, &in)
		check(out, err)
		return out.JobId
	}
	awaitStatus := func(id *string, statuses ...types.JobStatus) (job types.JobDetail) {
		t.Helper()
		waittest.Until(t, fmt.Sprint(*id, " to be ", statuses), func() bool {
			out, err := client.DescribeJobs(ctx, &batch.DescribeJobsInput{Jobs: []string{*id}})
			check(out, err)
			job = out.Jobs[0]
			return slices.Contains(statuses, job.Status)
		})
		return job
	}
	vCPUs := func(n string) []types.ResourceRequirement {
		return []types.ResourceRequirement{{Type: types.ResourceTypeVcpu, Value: &n}, {Type: types.ResourceTypeMemory, Value: new("256")}}
	}
	var got strings.Builder

	check(client.CreateComputeEnvironment(ctx, &batch.CreateComputeEnvironmentInput{
		ComputeEnvironmentName: name, Type: types.CETypeManaged,
		ComputeResources: &types.ComputeResource{Type: types.CRTypeEc2, MinvCpus: new(int32(0)), MaxvCpus: new(int32(8)), Subnets: []string{}},
	}))
	check(client.CreateJobQueue(ctx, &batch.CreateJobQueueInput{
		JobQueueName: name, Priority: new(int32(1)), ComputeEnvironmentOrder: []types.ComputeEnvironmentOrder{{Order: new(int32(1)), ComputeEnvironment: name}},
	}))
	definition, err := client.RegisterJobDefinition(ctx, &batch.RegisterJobDefinitionInput{
		JobDefinitionName: name, Type: types.JobDefinitionTypeContainer,
		ContainerProperties: &types.ContainerProperties{Image: new("host"), Command: []string{"sh", "-c", "Ref::script"}, ResourceRequirements: vCPUs("0.25")},
	})
	check(definition, err)
	fmt.Fprintln(&got, *definition.Revision)

	array := &types.ArrayProperties{Size: new(int32(3))}
	long := submit("long", "sleep 600", batch.SubmitJobInput{})
	first := submit("first", "true", batch.SubmitJobInput{ArrayProperties: array})
	second := submit("second", "true", batch.SubmitJobInput{ArrayProperties: array, DependsOn: []types.JobDependency{{JobId: first, Type: types.ArrayJobDependencyNToN}}})
	flaky := submit("flaky", "echo attempt $AWS_BATCH_JOB_ATTEMPT; [ $AWS_BATCH_JOB_ATTEMPT = 2 ] || exit 3", batch.SubmitJobInput{
		RetryStrategy: &types.RetryStrategy{Attempts: new(int32(3)), EvaluateOnExit: []types.EvaluateOnExit{
			{OnExitCode: new("3"), Action: types.RetryActionRetry}, {OnReason: new("*"), Action: types.RetryActionExit},
		}},
	})
	slow := submit("slow", "sleep 600", batch.SubmitJobInput{Timeout: &types.JobTimeout{AttemptDurationSeconds: new(int32(1))}})
	huge := submit("huge", "true", batch.SubmitJobInput{ContainerOverrides: &types.ContainerOverrides{ResourceRequirements: vCPUs("4096")}})

	check(client.CancelJob(ctx, &batch.CancelJobInput{JobId: huge, Reason: new("too large")}))
	awaitStatus(long, types.JobStatusRunning)
	check(client.TerminateJob(ctx, &batch.TerminateJobInput{JobId: long, Reason: new("not needed")}))
	for _, id := range []*string{second, flaky, slow, huge, long} {
		job, reason := awaitStatus(id, types.JobStatusSucceeded, types.JobStatusFailed), "None"
		if job.StatusReason != nil {
			reason = *job.StatusReason
		}
		fmt.Fprintf(&got, "%s\t%s\t%s\n", *job.JobName, job.Status, reason)
	}

	job := awaitStatus(flaky, types.JobStatusSucceeded, types.JobStatusFailed)
	check(client.TagResource(ctx, &batch.TagResourceInput{ResourceArn: job.JobArn, Tags: map[string]string{"team": "vision"}}))
	tags, err := client.ListTagsForResource(ctx, &batch.ListTagsForResourceInput{ResourceArn: job.JobArn})
	check(tags, err)
	fmt.Fprintln(&got, tags.Tags["team"])

	log, err := cloudwatchlogs.NewFromConfig(config).GetLogEvents(ctx, &cloudwatchlogs.GetLogEventsInput{
		LogGroupName: new("/aws/batch/job"), LogStreamName: job.Container.LogStreamName,
	})
	check(log, err)
	for _, event := range log.Events {
		fmt.Fprintln(&got, *event.Message)
	}
	if diff := cmp.Diff(awsTour, got.String()); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
}
