// SPDX-License-Identifier: Apache-2.0

package awsbatch_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/batch"

	"github.com/volley-batch/volley/internal/testing/waittest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const onAllNodes = `"computeEnvironmentOrder": [{"order": 1, "computeEnvironment": "volley"}]`

// describeQueue returns nil if there is none of that name.
func describeQueue(h *harness, name string) map[string]any {
	h.t.Helper()
	var r struct{ JobQueues []map[string]any }
	h.invokeInto(&r, "DescribeJobQueues", fmt.Sprintf(`{"jobQueues": [%q]}`, name))
	if len(r.JobQueues) == 0 {
		return nil
	}
	return r.JobQueues[0]
}

func nativeQueue(h *harness, name string) *volleyv1.Queue {
	h.t.Helper()
	queues, err := h.client.Queues(h.t.Context())
	i := slices.IndexFunc(queues, func(q *volleyv1.QueueInfo) bool { return q.GetQueue().GetName() == name })
	if err != nil || i < 0 {
		h.t.Fatalf("queue %s: %v", name, err)
	}
	return queues[i].GetQueue()
}

func changeQueue(h *harness, queue *volleyv1.Queue, fields ...string) {
	h.t.Helper()
	if _, err := volleyv1.NewQueueServiceClient(h.conn).PutQueue(h.t.Context(), &volleyv1.PutQueueRequest{Queue: queue, UpdateFields: fields}); err != nil {
		h.t.Fatal(err)
	}
}

func submitToQueue(h *harness, queue string) string {
	h.t.Helper()
	r, err := volleyv1.NewJobServiceClient(h.conn).SubmitJob(h.t.Context(), &volleyv1.SubmitJobRequest{Spec: &volleyv1.JobSpec{Name: "j", Queue: queue, Command: []string{"true"}}})
	if err != nil {
		h.t.Fatal(err)
	}
	return r.GetJobId()
}

func TestBuiltInQueue(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	submitToQueue(h, "without-settings")
	h.wantResponse("DescribeJobQueues", ``, `{"jobQueues": [{"jobQueueName": "default", "jobQueueArn": "`+arnPrefix+`job-queue/default",
		"state": "ENABLED", "status": "VALID", "statusReason": "JobQueue Healthy", "priority": 0, "jobQueueType": "ECS", "tags": {}, "jobStateTimeLimitActions": [],
		"computeEnvironmentOrder": [{"order": 1, "computeEnvironment": "`+arnPrefix+`compute-environment/volley"}]}]}`)
	h.invoke("UpdateJobQueue", `{"jobQueue": "default", "priority": 5}`)
	if q := nativeQueue(h, "default"); q.GetTier() != 5 || !q.GetNoPreempt() {
		t.Errorf("the queue is %v", q)
	}
}

func TestJobQueueIsReadBackAsWritten(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	const env = arnPrefix + "compute-environment/"
	h.invoke("CreateComputeEnvironment", `{"computeEnvironmentName": "a", "type": "UNMANAGED", "state": "DISABLED"}`)
	const settings = `"jobQueueName": "q", "priority": 2000, "state": "DISABLED", "tags": {"team": "a"}, "jobStateTimeLimitActions": [
		{"reason": "MISCONFIGURATION:JOB_RESOURCE_REQUIREMENT", "state": "RUNNABLE", "maxTimeSeconds": 600, "action": "CANCEL"},
		{"reason": "MISCONFIGURATION:EC2_INSTANCE_CONFIGURATION_UNSUPPORTED", "state": "RUNNABLE", "maxTimeSeconds": 700, "action": "CANCEL"},
		{"reason": "CAPACITY:INSUFFICIENT_INSTANCE_CAPACITY", "state": "RUNNABLE", "maxTimeSeconds": 800, "action": "CANCEL"}]`
	h.wantResponse("CreateJobQueue", "{"+settings+`, "computeEnvironmentOrder": [{"order": 20, "computeEnvironment": "a"}, {"order": 0, "computeEnvironment": "`+env+`volley"}]}`,
		`{"jobQueueName": "q", "jobQueueArn": "`+arnPrefix+`job-queue/q"}`)
	wantMembers(t, describeQueue(h, arnPrefix+"job-queue/q"), "{"+settings+`, "schedulingPolicyArn": null,
		"computeEnvironmentOrder": [{"order": 20, "computeEnvironment": "`+env+`a"}, {"order": 0, "computeEnvironment": "`+env+`volley"}]}`)
	q := nativeQueue(h, "q")
	if timeouts := q.GetBlockedTimeouts(); q.GetTier() != 2000 || !q.GetNoPreempt() || !slices.Equal(q.GetPools(), []string{"volley", "a"}) ||
		len(timeouts) != 2 || timeouts[1].GetCause() != volleyv1.BlockCause_BLOCK_CAUSE_NODE_SIZE || timeouts[1].GetAfterMs() != 600_000 {
		t.Errorf("the queue is %v", q)
	}
	h.wantError("DeleteComputeEnvironment", `{"computeEnvironment": "a"}`, "ClientException", "found existing JobQueue relationship")

	// Native settings are the truth, and an update leaves those that it does not name.
	changeQueue(h, &volleyv1.Queue{
		Name: "q", Pools: []string{"a"}, Users: []string{"ann"},
		BlockedTimeouts: []*volleyv1.BlockedTimeout{{Cause: volleyv1.BlockCause_BLOCK_CAUSE_POOL_LIMIT, AfterMs: 5000}},
	}, "pools", "users", "no_preempt", "blocked_timeouts")
	h.invoke("UpdateJobQueue", `{"jobQueue": "q", "state": "ENABLED", "priority": 3}`)
	wantMembers(t, describeQueue(h, "q"), `{"state": "ENABLED", "priority": 3, "tags": {"team": "a"}, "computeEnvironmentOrder": [{"order": 1, "computeEnvironment": "`+env+`a"}],
		"jobStateTimeLimitActions": [{"reason": "MISCONFIGURATION:COMPUTE_ENVIRONMENT_MAX_RESOURCE", "state": "RUNNABLE", "maxTimeSeconds": 5, "action": "CANCEL"}]}`)
	h.invoke("UpdateJobQueue", `{"jobQueue": "q", "jobStateTimeLimitActions": []}`)
	if q := nativeQueue(h, "q"); q.GetNoPreempt() || len(q.GetUsers()) != 1 || len(q.GetBlockedTimeouts()) != 0 {
		t.Errorf("the queue is %v", q)
	}
}

func TestDeletedQueueTerminatesItsJobs(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.invoke("CreateJobQueue", `{"jobQueueName": "q", "priority": 1, `+onAllNodes+`}`)
	ids := []string{submitToQueue(h, "q"), submitToQueue(h, "q"), submitToQueue(h, "default")}
	h.wantError("DeleteJobQueue", `{"jobQueue": "q"}`, "ClientException", "set the state to DISABLED first")
	h.invoke("UpdateJobQueue", `{"jobQueue": "q", "state": "DISABLED"}`)
	for range 2 {
		h.wantResponse("DeleteJobQueue", `{"jobQueue": "`+arnPrefix+`job-queue/q"}`, `{}`)
	}
	h.wantResponse("DescribeJobQueues", `{"jobQueues": ["q"]}`, `{"jobQueues": []}`)
	r, err := volleyv1.NewJobServiceClient(h.conn).DescribeJobs(t.Context(), &volleyv1.DescribeJobsRequest{JobIds: ids})
	if err != nil || len(r.GetJobs()) != len(ids) {
		t.Fatal(r, err)
	}
	for i, detail := range r.GetJobs() {
		job := detail.GetJob()
		if terminated := job.GetState() == volleyv1.JobState_JOB_STATE_FAILED && job.GetStatusReason() == "JobQueue deleted"; terminated != (i < 2) {
			t.Errorf("job %d is %s: %s", i, job.GetState(), job.GetStatusReason())
		}
	}
}

func TestRefusedDeleteTerminatesNothing(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.invoke("CreateJobQueue", `{"jobQueueName": "q", "priority": 1, `+onAllNodes+`}`)
	h.invoke("RegisterJobDefinition", `{"jobDefinitionName": "d", "type": "container", "containerProperties": {"image": "host", "command": ["true"], "vcpus": 1, "memory": 64}}`)
	ann := newSDK(h, "ann", "submitter").batch
	job, err := ann.SubmitJob(t.Context(), &batch.SubmitJobInput{JobName: new("j"), JobQueue: new("q"), JobDefinition: new("d")})
	if err != nil {
		t.Fatal(err)
	}
	h.invoke("UpdateJobQueue", `{"jobQueue": "q", "state": "DISABLED"}`)
	if _, err := ann.DeleteJobQueue(t.Context(), &batch.DeleteJobQueueInput{JobQueue: new("q")}); err == nil || !strings.Contains(err.Error(), "AccessDeniedException") {
		t.Errorf("a submitter deletes a queue: %v", err)
	}
	if r, err := ann.DescribeJobs(t.Context(), &batch.DescribeJobsInput{Jobs: []string{*job.JobId}}); err != nil || r.Jobs[0].Status != "RUNNABLE" {
		t.Errorf("her job is %+v, %v", r, err)
	}
}

func TestTimeLimitCancelsJobThatExceedsMaxvCpus(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.startWorker("a")
	h.invoke("CreateComputeEnvironment", `{"computeEnvironmentName": "e", "type": "MANAGED", "computeResources": {"type": "EC2", "maxvCpus": 1}}`)
	h.invoke("CreateJobQueue", `{"jobQueueName": "q", "priority": 1, "computeEnvironmentOrder": [{"order": 1, "computeEnvironment": "e"}], "jobStateTimeLimitActions":
		[{"reason": "MISCONFIGURATION:COMPUTE_ENVIRONMENT_MAX_RESOURCE", "state": "RUNNABLE", "maxTimeSeconds": 1, "action": "CANCEL"}]}`)
	h.invoke("RegisterJobDefinition", `{"jobDefinitionName": "d", "type": "container", "containerProperties": {"image": "host", "command": ["true"], "vcpus": 1, "memory": 256}}`)
	for cpus, want := range map[int]string{
		1: "SUCCEEDED",
		2: "FAILED Canceled by JobStateTimeLimit action due to reason: MISCONFIGURATION:COMPUTE_ENVIRONMENT_MAX_RESOURCE",
	} {
		id := h.invoke("SubmitJob", fmt.Sprintf(`{"jobName": "j", "jobQueue": "q", "jobDefinition": "d", "containerOverrides": {"vcpus": %d}}`, cpus))["jobId"]
		var r struct {
			Jobs []struct{ Status, StatusReason string }
		}
		waittest.Until(t, "the end of the job", func() bool {
			h.invokeInto(&r, "DescribeJobs", fmt.Sprintf(`{"jobs": [%q]}`, id))
			return r.Jobs[0].Status == "SUCCEEDED" || r.Jobs[0].Status == "FAILED"
		})
		if got := r.Jobs[0].Status + " " + r.Jobs[0].StatusReason; !strings.HasPrefix(got, want) {
			t.Errorf("with %d vCPUs: %s, want %s", cpus, got, want)
		}
	}
}

func TestBadJobQueues(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	const queue = `{"jobQueueName": "q", "priority": 1, `
	const limit = queue + onAllNodes + `, "jobStateTimeLimitActions": [{"reason": "ACTION_REQUIRED", "state": "RUNNABLE", "maxTimeSeconds": 600, "action": "CANCEL", `
	for _, c := range [][3]string{
		{"Create", `{"jobQueueName": "-q", "priority": 1}`, "jobQueueName"},
		{"Create", `{"jobQueueName": "q"}`, "priority is required"},
		{"Create", `{"jobQueueName": "q", "priority": -1}`, "negative"},
		{"Create", `{"jobQueueName": "q", "priority": 1}`, "at least one compute environment"},
		{"Create", `{"jobQueueName": "default", "priority": 1, ` + onAllNodes + `}`, "already exists"},
		{"Create", queue + `"computeEnvironmentOrder": [{"order": 1, "computeEnvironment": "x"}]}`, "compute-environment/x does not exist"},
		{"Create", queue + `"computeEnvironmentOrder": [{"computeEnvironment": "volley"}, {"order": 1, "computeEnvironment": "volley"}]}`, "twice"},
		{"Create", queue + `"serviceEnvironmentOrder": [{"order": 1, "serviceEnvironment": "s"}]}`, "SageMaker"},
		{"Create", queue + onAllNodes + `, "jobQueueType": "SAGEMAKER_TRAINING"}`, "jobQueueType"},
		{"Create", queue + onAllNodes + `, "schedulingPolicyArn": "p"}`, "does not exist"},
		{"Create", limit + `"reason": "BORED"}]}`, "[0].reason"},
		{"Create", limit + `"state": "RUNNING"}]}`, "[0].state"},
		{"Create", limit + `"action": "TERMINATE"}]}`, "[0].action"},
		{"Create", limit + `"maxTimeSeconds": 0}]}`, "[0].maxTimeSeconds"},
		{"Update", `{}`, "required"},
		{"Update", `{"jobQueue": "q", "state": "DISABLED"}`, "does not exist"},
		{"Update", `{"jobQueue": "default", "state": "OFF"}`, "ENABLED, DISABLED"},
		{"Update", `{"jobQueue": "default", "schedulingPolicyArn": "p"}`, "created without one"},
		{"Delete", `{}`, "required"},
		{"Delete", `{"jobQueue": "default"}`, "built in"},
	} {
		h.wantError(c[0]+"JobQueue", c[1], "ClientException", c[2])
	}
}
