// SPDX-License-Identifier: Apache-2.0

package awsbatch_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/coordinator/awsbatch"
	"github.com/volley-batch/volley/internal/testing/waittest"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/finding/findingtest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TestMain keeps the receivers of these tests, which are to publish nothing, away from AWS in any case.
func TestMain(m *testing.M) {
	sns := httptest.NewServer(http.NotFoundHandler())
	defer sns.Close()
	for name, value := range map[string]string{"ENDPOINT_URL_SNS": sns.URL, "ACCESS_KEY_ID": "test", "SECRET_ACCESS_KEY": "test", "EC2_METADATA_DISABLED": "true"} {
		if err := os.Setenv("AWS_"+name, value); err != nil {
			panic(err)
		}
	}
	m.Run()
}

const rulesTemplate = `Parameters:
  Topic: {Type: String, Default: "arn:aws:sns:eu-west-1:123456789012:t"}
  Word: {Type: String, Default: a}
Resources:
  Job:
    Type: AWS::Batch::JobDefinition
    Properties: {JobDefinitionName: d, Type: container, ContainerProperties: {Image: host, Vcpus: 1, Memory: 64, Command: [echo, !Ref Word, "Ref::p"]}}
  Timer:
    Type: AWS::Events::Rule
    Properties:
      ScheduleExpression: cron(0 2 1 1 ? 2045)
      Targets:
        - Id: a
          Arn: default
          BatchParameters: {JobName: j, JobDefinition: d, ArrayProperties: {Size: 3}, RetryStrategy: {Attempts: 2}}
          Input: '{"JobName": "overruled", "Parameters": {"p": "{day}"}, "ContainerOverrides": {"Environment": [{"Name": "A", "Value": "1"}]}}'
        - {Id: b, Arn: default, RoleArn: !GetAtt Other.Arn, BatchParameters: {JobName: j, JobDefinition: !Ref Job}}
  Tokyo:
    Type: AWS::Scheduler::Schedule
    Properties:
      ScheduleExpression: cron(0 9 * * ? *)
      ScheduleExpressionTimezone: Asia/Tokyo
      StartDate: 2045-03-01T12:00:00.000Z
      FlexibleTimeWindow: {Mode: OFF}
      Target:
        Arn: arn:aws:scheduler:::aws-sdk:batch:submitJob
        Input: '{"JobName": "t-<aws.scheduler.attempt-number>", "JobQueue": "default", "JobDefinition": "d", "Parameters": {"p": "<aws.scheduler.scheduled-time>"}}'
  Failed:
    Type: AWS::Events::Rule
    Properties:
      EventPattern: {detail: {status: [FAILED], arrayProperties: {index: [{exists: false}]}}}
      Targets: [{Id: t, Arn: !Ref Topic}]
  Other: {Type: "AWS::Lambda::Function"}
`

const rulesCreated = "created d:1, created s-Timer-a, created s-Timer-b, created s-Tokyo, created s-Failed"

func TestStackRulesComeAndGo(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	s, dry := newStack(h, "s"), newStack(h, "s")
	dry.DryRun = true
	if warnings := append(wantApply(h, rulesCreated, dry, rulesTemplate).Warnings, wantApply(h, rulesCreated, s, rulesTemplate).Warnings...); len(warnings) > 0 {
		t.Error(warnings)
	}
	wantStates := func(want ...int32) {
		t.Helper()
		r, err := volleyv1.NewNotifyServiceClient(h.conn).ListReceivers(t.Context(), &volleyv1.ListReceiversRequest{})
		if rule := r.GetReceivers()[0].GetReceiver().GetAws(); !slices.Equal(rule.GetStates(), want) || rule.GetTasks() || rule.GetBlocked() {
			t.Errorf("the receiver has %v: %v", rule, err)
		}
	}
	wantStates(int32(volleyv1.JobState_JOB_STATE_FAILED))
	wantApply(h, "", s, rulesTemplate)
	if _, err := volleyv1.NewScheduleServiceClient(h.conn).PauseSchedule(t.Context(), &volleyv1.PauseScheduleRequest{Name: "s-Tokyo", Paused: true}); err != nil {
		t.Fatal(err)
	}
	wantApply(h, "updated s-Tokyo", s, rulesTemplate)
	// A mistake deletes nothing.
	wantApply(h, "t.yaml:13: this target of Timer cannot be applied", s, strings.Replace(rulesTemplate, "cron(0 2", "cron(0 25", 1))
	wantApply(h, "t.yaml:32: this target of Failed cannot be applied", s, rulesTemplate, "Topic", "none")
	disabled := strings.ReplaceAll(rulesTemplate, "Rule\n    Properties:", "Rule\n    Properties:\n      State: DISABLED")
	wantApply(h, "updated s-Timer-a, updated s-Timer-b, updated s-Failed", s, disabled)
	wantApply(h, "", s, disabled)
	wantStates()
	wantApply(h, "deleted s-Tokyo", s, strings.Replace(disabled, "StartDate: 2045", "EndDate: 2025", 1))
	wantApply(h, "deleted s-Timer-a, deleted s-Timer-b, deleted s-Failed, deleted d", s, "")
}

func TestStackRulesSubmitAsSubmitJob(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	s, schedules := newStack(h, "s"), volleyv1.NewScheduleServiceClient(h.conn)
	wantApply(h, rulesCreated, s, rulesTemplate)
	wantApply(h, "updated d:2, updated s-Timer-b", s, rulesTemplate, "Word", "b")
	if _, err := schedules.RunSchedule(t.Context(), &volleyv1.RunScheduleRequest{Name: "s-Timer-a"}); err != nil {
		t.Fatal(err)
	}
	h.invoke("SubmitJob", `{"jobName": "j", "jobQueue": "default", "jobDefinition": "d:2", "arrayProperties": {"size": 3}, "retryStrategy": {"attempts": 2},
		"parameters": {"p": "{day}"}, "containerOverrides": {"environment": [{"name": "A", "value": "1"}]}}`)
	var described struct{ Jobs []map[string]any }
	h.invokeInto(&described, "DescribeJobs", `{"jobs": ["1:2", "2:2"]}`)
	var texts [2]string
	for i, job := range described.Jobs {
		delete(job, "createdAt")
		delete(job, "statusReason")
		texts[i] = strings.ReplaceAll(fmt.Sprint(job), fmt.Sprint(job["jobId"]), "ID")
	}
	if diff := cmp.Diff(texts[1], texts[0]); diff != "" {
		t.Errorf("(-SubmitJob +rule):\n%s", diff)
	}

	tokyo, err := schedules.GetSchedule(t.Context(), &volleyv1.GetScheduleRequest{Name: "s-Tokyo"})
	if err != nil {
		t.Fatal(err)
	}
	spec, err := awsbatch.NewRuleRunner(h.conn).ScheduledSpec(t.Context(), tokyo.GetStatus().GetSchedule().GetAws(), time.UnixMilli(tokyo.GetStatus().GetNextTime()))
	if got := fmt.Sprint(spec.GetName(), spec.GetCommand()); got != "t-1[echo b 2045-03-02T00:00:00Z]" {
		t.Errorf("the first job is %s: %v", got, err)
	}
	// By the clock too. No rule of AWS fires that often.
	often := tokyo.GetStatus().GetSchedule()
	often.Timetable = &volleyv1.Timetable{EveryMs: 1000}
	if _, err := schedules.PutSchedule(t.Context(), &volleyv1.PutScheduleRequest{Schedule: often}); err != nil {
		t.Fatal(err)
	}
	waittest.Until(t, "two runs overlap", func() bool {
		return strings.Contains(fmt.Sprint(h.invoke("DescribeJobs", `{"jobs": ["4"]}`)), "jobName:t-1")
	})
}

// noReceiversConn is that of a user who may not create receivers.
type noReceiversConn struct{ grpc.ClientConnInterface }

func (c noReceiversConn) Invoke(ctx context.Context, method string, request, response any, opts ...grpc.CallOption) error {
	if method == volleyv1.NotifyService_PutReceiver_FullMethodName {
		return status.Error(codes.PermissionDenied, "not for you")
	}
	return c.ClientConnInterface.Invoke(ctx, method, request, response, opts...)
}

func TestStackWarnsOfRules(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	s := newStack(h, "s")
	s.DryRun = true
	for _, c := range []struct{ old, replacement, want string }{
		{"!Ref Topic", "!GetAtt Other.Arn", "t.yaml:32: this target of Failed is left out: Volley submits"},
		{"!Ref Topic", "!ImportValue t", "pass --import t=VALUE"},
		{"!Ref Topic", "!Ref Nothing", "no parameter or resource"},
		{"[{Id: t, Arn: !Ref Topic}]", "[x]", "must be a mapping"},
		{"[{Id: t, Arn: !Ref Topic}]", "[]", "0 targets"},
		{"{detail:", "{source: [aws.s3], detail:", "matches no event of Batch"},
		{"[FAILED]", "FAILED", "status: want a list"},
		{"EventPattern:", "EventBusName: own\n      EventPattern:", "default event bus"},
		{"{Id: b,", "{Id: b, DeadLetterConfig: {Arn: !GetAtt Other.Arn},", "DeadLetterConfig has no effect"},
		{"{Id: b,", "{Id: a,", "s-Timer-a already"},
		{"Size: 3", "Size: 1", "would be refused now: Array job size"},
		{`"ContainerOverrides"`, `"Overrides"`, `ignores the unknown field "Overrides"`},
		{`"overruled",`, `"overruled"`, "no JSON object"},
		{"Asia/Tokyo", "Asia/Edo", "Asia/Edo"},
		{"Mode: OFF", "Mode: FLEXIBLE", "at the start"},
	} {
		report, err := applyStack(h, s, strings.Replace(rulesTemplate, c.old, c.replacement, 1))
		if err != nil || len(report.Warnings) != 1 || !strings.Contains(finding.Sentence(report.Warnings[0]), c.want) {
			t.Errorf("%s: got %q, %v; want %s", c.replacement, report.Warnings, err, c.want)
		}
	}
	s.DryRun, s.Conn = false, noReceiversConn{s.Conn}
	for _, want := range []string{strings.TrimSuffix(rulesCreated, ", created s-Failed"), ""} {
		if got := findingtest.WantKind(t, finding.AWSResourceLeftOut, wantApply(h, want, s, rulesTemplate).Warnings...).GetText(); !strings.Contains(got, "Failed is left out: not for you") {
			t.Errorf("the warnings are %s", got)
		}
	}
}

func TestRuleOnBlockedQueue(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.invoke("RegisterJobDefinition", `{"jobDefinitionName": "d", "type": "container", "containerProperties": {"image": "host", "vcpus": 1, "memory": 64, "command": ["true"]}}`)
	h.invoke("SubmitJob", `{"jobName": "j", "jobQueue": "default", "jobDefinition": "d", "arrayProperties": {"size": 2}}`)
	rule := &volleyv1.AwsRule{Region: testRegion, Json: `{"target": {"inputPath": "$.resources[1]"},
		"eventPattern": {"detail-type": ["Batch Job Queue Blocked"], "detail": {"status": ["RUNNABLE"], "statusReason": [{"prefix": "CAPACITY:"}]}}}`}
	var events []*volleyv1.Event
	for _, from := range []volleyv1.JobState{volleyv1.JobState_JOB_STATE_SUBMITTED, volleyv1.JobState_JOB_STATE_RUNNABLE} {
		events = append(events, &volleyv1.Event{JobId: "1", Queue: "default", Array: true, PreviousState: from, State: volleyv1.JobState_JOB_STATE_RUNNABLE})
	}
	if got, err := awsbatch.NewRuleRunner(h.conn).Messages(t.Context(), rule, events); !slices.Equal(got, []string{"", `"` + arnPrefix + `job-queue/default"`}) {
		t.Errorf("got %q, %v", got, err)
	}
}
