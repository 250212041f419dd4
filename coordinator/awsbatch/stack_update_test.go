// SPDX-License-Identifier: Apache-2.0

package awsbatch_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"google.golang.org/grpc"

	"github.com/volley-batch/volley/internal/aws/awsstack"
	"github.com/volley-batch/volley/internal/aws/cloudformation"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// These test what keeps an update of a stack from doing harm.

const liveTemplate = `Parameters:
  Env: {Type: String, Default: dev}
  Count: {Type: Number, Default: 10}
Resources:
  E:
    Type: AWS::Batch::ComputeEnvironment
    Properties: {ComputeEnvironmentName: e, Type: Managed, ComputeResources: {Type: ec2, MaxvCpus: 2}}
  Q:
    Type: AWS::Batch::JobQueue
    Properties: {JobQueueName: !Sub "q-${Env}", Priority: 1, ComputeEnvironmentOrder: [{Order: 1, ComputeEnvironment: e}]}
  D:
    Type: AWS::Batch::JobDefinition
    Properties: {JobDefinitionName: d, Type: container, Parameters: {count: !Ref Count}, ContainerProperties: {Image: host, Vcpus: 1, Memory: 64, Command: ["true"]}}
`

const liveCreated = "created e, created q-dev, created d:1"

// spyConn calls before with the name of each method that writes.
type spyConn struct {
	grpc.ClientConnInterface
	before func(method string)
}

func (c spyConn) Invoke(ctx context.Context, method string, request, response any, opts ...grpc.CallOption) error {
	if writesToStack(method, request) {
		c.before(method[strings.LastIndex(method, "/")+1:])
	}
	return c.ClientConnInterface.Invoke(ctx, method, request, response, opts...)
}

// wantDetails compares what the report says beside the actions.
func wantDetails(t *testing.T, r *awsstack.Report, want string) {
	t.Helper()
	var details []string
	for _, note := range r.Values {
		details = append(details, note.String())
	}
	for _, c := range r.Changes {
		if details = append(details, c.Properties...); c.Jobs > 0 {
			details = append(details, fmt.Sprint(c.Jobs, " jobs in ", c.Name))
		}
	}
	if got := strings.Join(details, "; "); got != want {
		t.Errorf("the report has\n%s\nwant\n%s", got, want)
	}
}

func TestBadUpdateIsRefusedBeforeAnyWrite(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	s := newStack(h, "s")
	wantApply(h, liveCreated, s, liveTemplate)
	s.Conn = spyConn{h.conn, func(method string) { t.Errorf("%s was called", method) }}
	dry := s
	dry.DryRun = true
	environment := liveTemplate[strings.Index(liveTemplate, "  E:"):strings.Index(liveTemplate, "  Q:")]
	for _, c := range [][3]string{
		{"::JobQueue", "::JobQeue", `t.yaml:8: Q: there is no type "AWS::Batch::JobQeue"; did you mean AWS::Batch::JobQueue?`},
		{"Batch::JobQueue", "Bacth::JobQueue", `t.yaml:8: Q: there is no type "AWS::Bacth::JobQueue"; did you mean`},
		{"AWS::Batch::JobDefinition", "aws::batch::jobdefinition", `t.yaml:11: D: there is no type "aws::batch::jobdefinition"; did you mean`},
		{"AWS::Batch::JobQueue", "Batch::Queue", `t.yaml:8: Q: there is no type "Batch::Queue"; the types are:`},
		{"Batch::JobQueue", "SQS::Queue", `t.yaml:8: Q: its type cannot change from AWS::Batch::JobQueue to "AWS::SQS::Queue"`},
		{"  D:", "Resorces:\n  D:", `t.yaml:11: a template cannot have "Resorces"`},
		{"  D:", "D:", `t.yaml:11: a template cannot have "D"`},
		{"  D:", "    DeletionPolcy: Retain\n  D:", `t.yaml:11: Resources.Q cannot have "DeletionPolcy"`},
		{"Default: dev", "NoEco: true", `t.yaml:2: Parameters.Env cannot have "NoEco"`},
		{liveTemplate, "Resources:", "t.yaml: the template has no resources"},
		// Only the operations find these,
		{"Memory: 64", "Memory: 64, MountPoints: [{SourceVolume: dta, ContainerPath: /d}]", "t.yaml:11: D: "},
		{"Vcpus: 1, Memory: 64", "ResourceRequirements: [{Type: VCPU, Value: 1}, {Type: MEMORY, Value: 256MB}]", "t.yaml:11: D: "},
		{"Type: container", "Type: container, RetryStrategy: {Attempts: 30}", "t.yaml:11: D: "},
		{"ComputeEnvironment: e}", "ComputeEnvironment: f}", "t.yaml:8: Q: Compute environment " + arnPrefix + "compute-environment/f does not exist"},
		{environment, "", "E: delete the compute environment e: Cannot delete, found existing JobQueue relationship"},
		// and only the coordinator these.
		{"Priority: 1", "Priority: 1, Tags: {" + strings.Repeat("k", 200) + ": v}", "t.yaml:8: Q: "},
		{"Type: container", "Type: container, Tags: {" + strings.Repeat("k", 200) + ": v}", "t.yaml:11: D: "},
	} {
		text := strings.NewReplacer(c[0], c[1], "MaxvCpus: 2", "MaxvCpus: 3", "Command: [", "Command: [env, ").Replace(liveTemplate)
		wantApply(h, c[2], dry, text)
		wantApply(h, c[2], s, text)
	}
}

func TestStackRemembersValues(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	s := newStack(h, "s")
	s.RevealSecrets = true
	text := strings.NewReplacer(
		"Resources:\n", "  Key: {Type: String, NoEcho: true, Default: none}\nResources:\n  Topic: {Type: AWS::SNS::Topic}\n",
		`["true"]`, `[echo, !ImportValue bucket, !Ref Topic, !Ref Key, "{{resolve:ssm-secure:pin}}"]`,
	).Replace(liveTemplate) + `Outputs: {Url: {Value: !Sub "db:${Key}"}, Env: {Value: !Ref Env}}`
	apply := func(text string, values awsstack.Values) *awsstack.Report {
		t.Helper()
		template, err := cloudformation.Parse("t.yaml", []byte(text))
		if err != nil {
			t.Fatal(err)
		}
		report, err := s.Apply(t.Context(), template, values)
		if err != nil {
			t.Fatal(err)
		}
		return report
	}
	type m = map[string]string
	pin := m{"ssm-secure:pin": "secret-1"}
	wantDetails(t, apply(text, awsstack.Values{
		Parameters: m{"Env": "prod", "Key": "secret-2"}, Imports: m{"bucket": "b", "ssm-secure:pin": "secret-1"}, Attributes: m{"Topic": "t"},
	}), "")
	wantApply(h, "t.yaml:4: the value of Key was not stored, because of NoEcho: pass --parameter Key=VALUE again", s, text)

	// Another shell has another region, and the template another default.
	s.Scope.Region = "us-west-2"
	wantDetails(t, apply(strings.Replace(text, "Default: 10", "Default: 11", 1), awsstack.Values{Parameters: m{"Key": "secret-2"}, Imports: pin}),
		`flag --region: "eu-west-1", as before; parameter Count: "10", as before; parameter Env: "prod", as before; import bucket: "b", as before; resource Topic: "t", as before`)
	s.Scope.Region = testRegion
	wantDetails(t, apply(text, awsstack.Values{Parameters: m{"Count": "30", "Key": "secret-3"}, Imports: pin, Attributes: m{"Topic": "u"}}),
		`parameter Count: "10" -> "30"; parameter Env: "prod", as before; import bucket: "b", as before; resource Topic: "t" -> "u"; ContainerProperties.Command; Parameters.count`)

	records, err := volleyv1.NewAwsServiceClient(h.conn).ListAwsRecords(t.Context(), &volleyv1.ListAwsRecordsRequest{Kind: volleyv1.ResourceKind_RESOURCE_KIND_STACK})
	if err != nil || len(records.GetRecords()) != 1 || strings.Contains(records.GetRecords()[0].GetJson(), "secret-") {
		t.Errorf("the records are %v, %v", records, err)
	}
	stacks, err := awsstack.List(t.Context(), h.conn)
	if got := fmt.Sprint(stacks[0].Values, stacks[0].Outputs, err); got != "{map[Count:30 Env:prod Key:****] map[bucket:b] map[Topic:u]} map[Env:prod Url:****] <nil>" {
		t.Errorf("the stack is listed with %s", got)
	}

	s.ResetValues = true
	wantDetails(t, wantApply(h, "created q-dev, updated d:3, deleted q-prod", s, liveTemplate),
		`parameter Count: "30" -> "10"; parameter Env: "prod" -> "dev"; import bucket: "b" -> none; resource Topic: "u" -> none; ContainerProperties.Command; Parameters.count`)
}

func TestStackEndsJobsOnlyIfToldTo(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	s := newStack(h, "s")
	wantApply(h, liveCreated, s, liveTemplate)
	submit := func() { h.invoke("SubmitJob", `{"jobName": "j", "jobQueue": "q-dev", "jobDefinition": "d"}`) }
	const refusal = "deleting the job queue q-dev would terminate "

	// A job that comes after the plan is safe too.
	late, submitted := s, false
	late.Conn = spyConn{h.conn, func(string) {
		if !submitted {
			submitted = true
			submit()
		}
	}}
	wantApply(h, "Q: delete the job queue q-dev: "+refusal+"1 unfinished job:", late, liveTemplate, "Env", "prod")
	wantApply(h, "updated q-dev, deleted q-prod", s, liveTemplate, "Env", "dev")

	submit()
	report := wantApply(h, refusal+"2 unfinished jobs: wait until the queue is empty, or pass --terminate-jobs", s, liveTemplate, "Env", "prod")
	wantDetails(t, report, `parameter Env: "dev" -> "prod"; 2 jobs in q-dev`)
	wantApply(h, refusal, s, "")
	if wantMembers(t, describeQueue(h, "q-dev"), `{"state": "ENABLED"}`); !report.Planned || describeQueue(h, "q-prod") != nil {
		t.Error("the refused update has been begun")
	}
	s.TerminateJobs = true
	wantDetails(t, wantApply(h, "created q-prod, deleted q-dev", s, liveTemplate, "Env", "prod"), `parameter Env: "dev" -> "prod"; 2 jobs in q-dev`)
}

func TestStackRepairsDrift(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	s := newStack(h, "s")
	wantApply(h, liveCreated, s, liveTemplate)
	wantApply(h, "", s, liveTemplate)
	changePool(h, &volleyv1.Pool{Name: "e", MaxCpuMilli: new(uint64(1000)), Nodes: []string{"a"}}, "max_cpu_milli", "nodes")
	h.invoke("UpdateJobQueue", `{"jobQueue": "q-dev", "state": "DISABLED", "priority": 5, `+onAllNodes+`}`)
	wantDetails(t, wantApply(h, "updated e, updated q-dev", s, liveTemplate),
		"ComputeResources.MaxvCpus 1 -> 2; ComputeEnvironmentOrder; Priority 5 -> 1; State DISABLED -> ENABLED")
	wantMembers(t, describeQueue(h, "q-dev"), `{"state": "ENABLED", "priority": 1}`)
	// What no template can say stays.
	if pool := nativePool(h, "e").GetPool(); pool.GetMaxCpuMilli() != 2000 || fmt.Sprint(pool.GetNodes()) != "[a]" {
		t.Errorf("the pool is %v", pool)
	}
	wantApply(h, "", s, liveTemplate)
}

func TestSecondApplyAtOnceIsRefused(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	first, second := newStack(h, "s"), newStack(h, "s")
	waits, result := make(chan struct{}), make(chan error)
	second.Waiting = func(string) { close(waits) }
	first.Conn = spyConn{h.conn, func(method string) {
		if method == "RegisterDefinition" {
			go func() {
				_, err := applyStack(h, second, liveTemplate, "Count", "2")
				result <- err
			}()
			<-waits
		}
	}}
	wantApply(h, liveCreated, first, liveTemplate)
	if err := <-result; err == nil || !strings.HasPrefix(err.Error(), "another apply has changed the stack s meanwhile") {
		t.Errorf("the second apply gets %v", err)
	}
	wantApply(h, "deleted d, deleted q-dev, deleted e", newStack(h, "s"), "")
	if left := activeDefinitions(h, "d"); len(left) > 0 {
		t.Errorf("left: %v", left)
	}
}
