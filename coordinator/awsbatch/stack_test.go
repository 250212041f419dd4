// SPDX-License-Identifier: Apache-2.0

package awsbatch_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc"

	"github.com/volley-batch/volley/coordinator/api"
	"github.com/volley-batch/volley/coordinator/awsbatch"
	"github.com/volley-batch/volley/internal/aws/awsid"
	"github.com/volley-batch/volley/internal/aws/awsstack"
	"github.com/volley-batch/volley/internal/aws/cloudformation"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/finding/findingtest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// These test package awsstack against the operations that it calls.

// stackTemplate has each type before those that it uses.
const stackTemplate = `Parameters:
  Subnets: {Type: "List<AWS::EC2::Subnet::Id>"}
  Version: {Type: Number, Default: 1}
  Team: {Type: String, Default: a}
Conditions:
  First: !Equals [!Ref Version, 1]
  Later: !Not [!Condition First]
Resources:
  Job:
    Type: AWS::Batch::JobDefinition
    Properties:
      Type: Container
      Parameters: {InputFile: 1}
      Tags: {Team: !Ref Team}
      ConsumableResourceProperties: {ConsumableResourceList: [{ConsumableResource: !Ref Seats, Quantity: "1"}]}
      ContainerProperties:
        Image: host
        Command: [echo, !Ref Version]
        JobRoleArn: !GetAtt Role.Arn
        Privileged: "false"
        ResourceRequirements: [{Type: VCPU, Value: 1}, {Type: MEMORY, Value: 64}]
        Environment: [{Name: QUEUE, Value: !GetAtt Queue.JobQueueArn}]
  Queue:
    Type: AWS::Batch::JobQueue
    Properties:
      Priority: !Ref Version
      SchedulingPolicyArn: !Ref Policy
      Tags: !If [First, {Old: x}, {New: y}]
      ComputeEnvironmentOrder: [{Order: 1, ComputeEnvironment: !If [First, !Ref Old, !Ref Env]}]
  Old:
    Type: AWS::Batch::ComputeEnvironment
    Condition: First
    Properties: {Type: UNMANAGED}
  Env:
    Type: AWS::Batch::ComputeEnvironment
    Properties:
      Type: Managed
      UpdatePolicy: {TerminateJobsOnUpdate: true}
      ComputeResources: {Type: EC2, MaxvCpus: !Sub "${Version}0", Subnets: !Ref Subnets, Ec2KeyPair: !If [First, key, !Ref AWS::NoValue]}
  Policy:
    Type: AWS::Batch::SchedulingPolicy
    Properties:
      FairsharePolicy: {ShareDistribution: [{ShareIdentifier: lab, WeightFactor: !If [First, "0.5", 0.25]}]}
  Seats:
    Type: AWS::Batch::ConsumableResource
    Properties: {ResourceType: REPLENISHABLE, TotalQuantity: !Ref Version}
  Role: {Type: "AWS::IAM::Role"}
  Alarm: {Type: "AWS::CloudWatch::Alarm", Condition: Later}
Outputs:
  Job: {Value: !Ref Job}
  Role: {Value: !GetAtt Role.Arn}
  Queue: {Value: !Ref Queue, Export: {Name: !Sub "${AWS::StackName}-queue"}}
`

func newStack(h *harness, name string) awsstack.Stack {
	call := h.newCall()
	return awsstack.Stack{
		Name: name, Scope: call.Scope, Conn: h.conn, CheckRequest: api.CheckSettingRequest,
		StartError: func(request []byte) string { return awsbatch.StartError(call, request) },
		NewInvoker: func(conn grpc.ClientConnInterface, scope awsid.Scope) awsstack.Invoker {
			service, scoped := awsbatch.NewService(conn), *call
			scoped.Scope = scope
			return func(ctx context.Context, operation string, request []byte) ([]byte, error) {
				return service.Invoke(ctx, &scoped, operation, request)
			}
		},
	}
}

// applyStack takes names and values of parameters in turn. An empty template deletes the stack.
func applyStack(h *harness, s awsstack.Stack, text string, parameters ...string) (*awsstack.Report, error) {
	h.t.Helper()
	if text == "" {
		return s.Delete(h.t.Context())
	}
	template, err := cloudformation.Parse("t.yaml", []byte(text))
	if err != nil {
		h.t.Fatal(err)
	}
	values := awsstack.Values{Parameters: map[string]string{}}
	for i := 0; i < len(parameters); i += 2 {
		values.Parameters[parameters[i]] = parameters[i+1]
	}
	return s.Apply(h.t.Context(), template, values)
}

// wantApply compares the changes, or the beginning of the error.
func wantApply(h *harness, want string, s awsstack.Stack, text string, parameters ...string) *awsstack.Report {
	h.t.Helper()
	report, err := applyStack(h, s, text, parameters...)
	var changes []string
	for _, c := range report.Changes {
		if c.Action != awsstack.Unchanged {
			changes = append(changes, string(c.Action)+" "+c.Name)
		}
	}
	if got := strings.Join(changes, ", "); err == nil && got != want || err != nil && (want == "" || !strings.HasPrefix(err.Error(), want)) {
		h.t.Fatalf("got %s, error %v\nwant %s", got, err, want)
	}
	return report
}

func activeDefinitions(h *harness, name string) []map[string]any {
	h.t.Helper()
	var r struct{ JobDefinitions []map[string]any }
	h.invokeInto(&r, "DescribeJobDefinitions", fmt.Sprintf(`{"jobDefinitionName": %q, "status": "ACTIVE"}`, name))
	return r.JobDefinitions
}

func groupWeight(h *harness, group string) uint64 {
	h.t.Helper()
	r, err := volleyv1.NewShareServiceClient(h.conn).ListShares(h.t.Context(), &volleyv1.ListSharesRequest{})
	if err != nil {
		h.t.Fatal(err)
	}
	for _, s := range r.GetWeights() {
		if s.GetSubject().GetName() == group {
			return s.GetWeightMicro()
		}
	}
	return 0
}

// wantSecondVersion checks what stackTemplate makes with Version=2.
func wantSecondVersion(h *harness) {
	h.t.Helper()
	wantMembers(h.t, describeQueue(h, "s-Queue"), `{"priority": 2, "state": "ENABLED", "tags": {"New": "y"},
		"schedulingPolicyArn": "`+arnPrefix+`scheduling-policy/s-Policy", "computeEnvironmentOrder": [{"order": 1, "computeEnvironment": "`+arnPrefix+`compute-environment/s-Env"}]}`)
	wantMembers(h.t, describeEnvironment(h, "s-Env"), `{"state": "ENABLED", "computeResources": {"type": "EC2", "maxvCpus": 20}, "updatePolicy": {"terminateJobsOnUpdate": true}}`)
	wantMembers(h.t, h.invoke("DescribeConsumableResource", `{"consumableResource": "s-Seats"}`), `{"totalQuantity": 2}`)
	definitions := activeDefinitions(h, "s-Job")
	if len(definitions) != 1 || describeEnvironment(h, "s-Old") != nil || groupWeight(h, "lab") != 4_000_000 {
		h.t.Fatalf("definitions: %v\nold environment: %v\nweight: %d", definitions, describeEnvironment(h, "s-Old"), groupWeight(h, "lab"))
	}
	wantMembers(h.t, definitions[0]["containerProperties"].(map[string]any), `{"command": ["echo", "2"]}`)
}

func wantNoStack(h *harness) {
	h.t.Helper()
	records, err := volleyv1.NewAwsServiceClient(h.conn).ListAwsRecords(h.t.Context(), &volleyv1.ListAwsRecordsRequest{Kind: volleyv1.ResourceKind_RESOURCE_KIND_STACK})
	if err != nil || len(records.GetRecords()) > 0 || describeQueue(h, "s-Queue") != nil || describeEnvironment(h, "s-Env") != nil ||
		len(activeDefinitions(h, "s-Job")) > 0 || groupWeight(h, "lab") != 0 {
		h.t.Fatalf("something of the stack is there: %v, %v", records, err)
	}
	h.wantResponse("ListSchedulingPolicies", `{}`, `{"schedulingPolicies": []}`)
	h.wantResponse("ListConsumableResources", `{}`, `{"consumableResources": []}`)
}

func TestStackIsCreatedUpdatedAndDeleted(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	s, dry := newStack(h, "s"), newStack(h, "s")
	dry.DryRun = true
	const created = "created s-Policy, created s-Seats, created s-Old, created s-Env, created s-Queue, created s-Job:1"
	wantApply(h, created, dry, stackTemplate)
	wantNoStack(h)
	report := wantApply(h, created, s, stackTemplate)
	if got, want := fmt.Sprintln(len(report.LeftOut), report.LeftOut[0].ID, report.Changes[3].Dropped, report.Outputs),
		"1 Role [Subnets] [{Job "+arnPrefix+"job-definition/s-Job:1 false} {Role  true} {Queue "+arnPrefix+"job-queue/s-Queue false}]\n"; got != want {
		t.Errorf("the report has\n%swant\n%s", got, want)
	}
	definition := activeDefinitions(h, "s-Job")[0]
	wantMembers(t, definition, `{"parameters": {"InputFile": "1"}, "tags": {"Team": "a"}}`)
	wantMembers(t, definition["containerProperties"].(map[string]any), `{"command": ["echo", "1"], "privileged": false, "jobRoleArn": null,
		"resourceRequirements": [{"type": "VCPU", "value": "1"}, {"type": "MEMORY", "value": "64"}], "environment": [{"name": "QUEUE", "value": "`+arnPrefix+`job-queue/s-Queue"}]}`)
	if got := groupWeight(h, "lab"); got != 2_000_000 {
		t.Errorf("the weight of the policy's group is %d", got)
	}

	// Tags that have been set since stay, and tags make no revision.
	h.invoke("TagResource", `{"resourceArn": "`+arnPrefix+`job-definition/s-Job:1", "tags": {"Own": "x"}}`)
	wantApply(h, "", s, stackTemplate)
	wantApply(h, "updated s-Job:1", s, stackTemplate, "Team", "b")
	wantMembers(t, activeDefinitions(h, "s-Job")[0], `{"tags": {"Team": "b", "Own": "x"}}`)

	for _, stack := range []awsstack.Stack{dry, s} {
		wantApply(h, "updated s-Policy, updated s-Seats, updated s-Env, updated s-Queue, updated s-Job:2, deleted s-Old", stack, stackTemplate, "Version", "2")
	}
	wantSecondVersion(h)
	h.invoke("DeregisterJobDefinition", `{"jobDefinition": "s-Job:2"}`)
	wantApply(h, "created s-Job:3", s, stackTemplate, "Version", "2")
	for _, stack := range []awsstack.Stack{dry, s} {
		wantApply(h, "deleted s-Job, deleted s-Queue, deleted s-Env, deleted s-Seats, deleted s-Policy", stack, "")
	}
	wantNoStack(h)
}

// cutOff lets a number of writes pass. It carries out the next one too, but fails it and all later calls.
type cutOff struct {
	grpc.ClientConnInterface
	writes int
}

var errCutOff = errors.New("the connection is lost")

func (c *cutOff) Invoke(ctx context.Context, method string, request, response any, opts ...grpc.CallOption) error {
	if writesToStack(method, request) {
		if c.writes--; c.writes == -1 {
			_ = c.ClientConnInterface.Invoke(ctx, method, request, response, opts...)
		}
	}
	// The lock is given back, or the test would have to wait until it expires.
	if c.writes < 0 && !isAboutLock(request) {
		return errCutOff
	}
	return c.ClientConnInterface.Invoke(ctx, method, request, response, opts...)
}

func writesToStack(method string, request any) bool {
	return !strings.Contains(method, "/List") && !strings.Contains(method, "/Get") && !isAboutLock(request)
}

func isAboutLock(request any) bool {
	put, _ := request.(*volleyv1.PutAwsRecordRequest)
	deleted, _ := request.(*volleyv1.DeleteAwsRecordRequest)
	return strings.HasPrefix(put.GetRecord().GetName()+deleted.GetName(), "lock.")
}

var stackStride = flag.Int("stack-stride", 13, "cut off a stack at every n-th of its writes")

func TestStackGoesOnAfterAnyFailure(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	whole := newStack(h, "s")
	for writes, failed := *stackStride/2, true; failed; writes += *stackStride {
		failed = false
		// Each step is cut off after so many writes, and then repeated.
		for _, step := range []struct {
			text, version string
			check         func(*harness)
		}{{stackTemplate, "1", func(*harness) {}}, {stackTemplate, "2", wantSecondVersion}, {"", "", wantNoStack}} {
			broken := whole
			broken.Conn = &cutOff{ClientConnInterface: h.conn, writes: writes}
			if _, err := applyStack(h, broken, step.text, "Version", step.version); err != nil && strings.Contains(err.Error(), errCutOff.Error()) {
				failed = true
			} else if err != nil {
				t.Fatal(err)
			}
			if _, err := applyStack(h, whole, step.text, "Version", step.version); err != nil {
				t.Fatalf("after %d writes of version %q: %v", writes+1, step.version, err)
			}
			step.check(h)
		}
	}
}

func TestStackOwnership(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	const environment = "Resources:\n  E:\n    Type: AWS::Batch::ComputeEnvironment\n    Properties: {ComputeEnvironmentName: e, Type: UNMANAGED}\n"
	const export = "Outputs: {E: {Value: !Ref E, Export: {Name: env}}}"
	const queue = "Resources:\n  Q:\n    Type: AWS::Batch::JobQueue\n    Properties: {Priority: 1, ComputeEnvironmentOrder: [{Order: 1, ComputeEnvironment: !ImportValue env}]}\n"
	a, b := newStack(h, "a"), newStack(h, "b")
	adopter := a
	adopter.Adopt = true

	h.invoke("CreateComputeEnvironment", `{"computeEnvironmentName": "e", "type": "UNMANAGED"}`)
	wantApply(h, "t.yaml:2: E: the compute environment e exists and does not belong to the stack a", a, environment)
	wantApply(h, "t.yaml:4: Q.ComputeEnvironmentOrder[0].ComputeEnvironment needs a value from outside of the template: pass --import env=VALUE", b, queue)
	wantApply(h, "adopted e", adopter, environment+export)
	wantApply(h, "t.yaml:2: E: its type cannot change from UNMANAGED", a, strings.Replace(environment, "UNMANAGED", "MANAGED", 1))
	adopter.Name = "b"
	wantApply(h, "t.yaml:2: E: the compute environment e belongs to the stack a", adopter, environment)
	wantApply(h, "created b-Q", b, queue)
	wantApply(h, "updated b-Q", b, strings.Replace(queue, "!ImportValue env", "e", 1))

	// What another stack uses stays, and stays enabled.
	wantApply(h, "E: delete the compute environment e: Cannot delete, found existing JobQueue relationship", a, "")
	wantMembers(t, describeEnvironment(h, "e"), `{"state": "ENABLED"}`)
	wantApply(h, "", a, environment+"    DeletionPolicy: Retain\n")
	wantApply(h, "retained e", a, "")

	// A name that was refused is not claimed.
	wantApply(h, "t.yaml:2: Q: priority is -1", a, strings.NewReplacer("Priority: 1", "Priority: -1", "!ImportValue env", "e").Replace(queue))
	h.invoke("CreateJobQueue", `{"jobQueueName": "a-Q", "priority": 1, `+onAllNodes+`}`)
	wantApply(h, "", a, "")

	const definition = "Resources:\n  D:\n    Type: AWS::Batch::JobDefinition\n    Properties: {JobDefinitionName: d, Type: container, ContainerProperties: {Image: host, Vcpus: 1, Memory: 64}}\n"
	h.invoke("RegisterJobDefinition", `{"jobDefinitionName": "d", "type": "container", "containerProperties": {"image": "host", "vcpus": 1, "memory": 32}}`)
	wantApply(h, "t.yaml:2: D: the job definition d exists", a, definition)
	adopter.Name = "a"
	wantApply(h, "adopted d:2", adopter, definition)
	wantApply(h, "updated d:3", a, strings.Replace(definition, "64}", "65}, ResourceRetentionPolicy: {SkipDeregisterOnUpdate: true}", 1))
	wantApply(h, "deleted d", a, "")
	if left := activeDefinitions(h, "d"); len(left) != 2 {
		t.Errorf("want the foreign revision and the kept one, got %v", left)
	}

	// Two files of one name are not taken for one stack.
	a.Name, a.Source, b.Name, b.Source = "", "/x/template.yaml", "", "/y/template.json"
	wantApply(h, "created template-Q", a, strings.Replace(queue, "!ImportValue env", "e", 1))
	wantApply(h, "the stack template was made from /x/template.yaml", b, "Resources: {}")
	wantApply(h, "the stack template was made from /x/template.yaml", b, "")
}

func TestBadStacksChangeNothing(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	for _, c := range [][3]string{
		{"Image: host", `Image: !Sub "${Role.Uri}:${Subnets2}"`, `t.yaml:17: the template has no parameter or resource "Subnets2"`},
		{"Image: host", `Image: !Join [":", [!Ref Role, !Select [0, !Ref Subnets]]]`, "t.yaml:17: Job.ContainerProperties.Image needs a resource that is left out: pass --resource Role=VALUE\n" +
			"t.yaml:17: Job.ContainerProperties.Image needs a parameter that has no value: pass --parameter Subnets=VALUE"},
		{"Environment: [", "Environs: [", `t.yaml:22: Job.ContainerProperties has no property "Environs"; it has: Command,`},
		{"Priority: !Ref Version", "Priorty: 1", `t.yaml:26: Queue has no property "Priorty"; did you mean Priority?`},
		{"[echo, !Ref Version]", "echo", "t.yaml:18: Job.ContainerProperties.Command must be a list, not a single value"},
		{`"false"`, "maybe", `t.yaml:20: Job.ContainerProperties.Privileged is "maybe": it must be true or false`},
		{"Priority: !Ref Version", "Priority: 1.5", `t.yaml:26: Queue.Priority is "1.5": it must be a whole number`},
		{"Priority: !Ref Version", "Priority: high", `t.yaml:26: Queue.Priority is "high": it must be a number`},
		{"    Condition: First", "    DependsOn: Job", "t.yaml:30: resources depend on each other in a circle: Old, Job, Queue, Old"},
		{"    Condition: First", "    DeletionPolicy: Keep", `t.yaml:32: Old.DeletionPolicy is "Keep"`},
		{"{Type: UNMANAGED}", "{Type: UNMANAGED, ComputeEnvironmentName: s-Env}", "t.yaml:34: Old and Env are both the compute environment s-Env"},
		{`Role: {Type: "AWS::IAM::Role"}`, `Fn::ForEach::Q: [N, [a], {"Q${N}": {Type: "AWS::Batch::JobQueue"}}]`, "t.yaml:47: Fn::ForEach is not supported"},
		{"Value: !Ref Job", "Value: !Ref Jb", `t.yaml:50: the template has no parameter or resource "Jb"`},
	} {
		wantApply(h, c[2], newStack(h, "s"), strings.Replace(stackTemplate, c[0], c[1], 1))
	}
	wantNoStack(h)
}

func TestImportedExportsStay(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	const queue = "Resources:\n  Q:\n    Type: AWS::Batch::JobQueue\n    Properties: {JobQueueName: shared, Priority: 1, ComputeEnvironmentOrder: [{Order: 1, ComputeEnvironment: volley}]}\n"
	const exporter = queue + "Outputs: {Q: {Value: !Ref Q, Export: {Name: Queue}}, Other: {Value: a, Export: {Name: Other}}}"
	const importer = "Resources:\n  D:\n    Type: AWS::Batch::JobDefinition\n    Properties: {Type: container, ContainerProperties: {Image: host, Vcpus: 1, Memory: 64, Command: [!ImportValue Queue]}}\n"
	const refusal = "the export Queue cannot be deleted, because the stack app imports it"
	infra, app := newStack(h, "infra"), newStack(h, "app")
	wantApply(h, "created shared", infra, exporter)
	wantApply(h, "created app-D:1", app, importer)
	wantApply(h, refusal, infra, "")
	wantApply(h, refusal, infra, queue)
	wantApply(h, `the export Queue cannot change from "`+arnPrefix+`job-queue/shared" to`, infra, strings.Replace(exporter, "shared", "renamed", 1))
	if describeQueue(h, "shared")["state"] != "ENABLED" || describeQueue(h, "renamed") != nil {
		t.Fatal("a refused apply has changed the queues")
	}
	wantApply(h, "updated shared", infra, strings.NewReplacer("Priority: 1", "Priority: 2", "Value: a", "Value: b").Replace(exporter))

	// After a failed update the old revision is there, and still uses the export.
	wantApply(h, "t.yaml:2: D: Memory must be", app, strings.NewReplacer("!ImportValue Queue", "x", "64", "1").Replace(importer))
	wantApply(h, refusal, infra, "")

	// A value that is given by hand is no import.
	template, _ := cloudformation.Parse("t.yaml", []byte(importer))
	if _, err := app.Apply(t.Context(), template, awsstack.Values{Imports: map[string]string{"Queue": "default"}}); err != nil {
		t.Fatal(err)
	}
	wantApply(h, "deleted shared", infra, "")
	wantApply(h, "deleted app-D", app, "")

	// Nor has a deleted stack any imports.
	wantApply(h, "created shared", infra, exporter)
	wantApply(h, "created app-D:3", app, importer)
	wantApply(h, refusal, infra, "")
	wantApply(h, "deleted app-D", app, "")
	wantApply(h, "deleted shared", infra, "")
}

func TestStackWithNewPropertiesAndWarnings(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	const text = `Resources:
  E:
    Type: AWS::Batch::ComputeEnvironment
    Properties:
      Type: MANAGED
      EcsSettings: {ContainerInsights: ENABLED}
      ComputeResources:
        Type: ECS_MANAGED_INSTANCES
        MaxvCpus: 4
        CapacityTags: {Team: a}
        ManagedInstancesProvider: {InfrastructureRoleArn: !GetAtt Role.Arn, InstanceLaunchTemplate: {StorageConfiguration: {StorageSizeGiB: "9"}}}
        Tomorrow: !Ref Role
  Q:
    Type: AWS::Batch::JobQueue
    Properties: {Priority: 1, JobQueueType: ECS_MANAGED_INSTANCES, ComputeEnvironmentOrder: [{Order: 1, ComputeEnvironment: !Ref E}], Tomorrow: 1}
  D:
    Type: AWS::Batch::JobDefinition
    Properties:
      Type: container
      PlatformCapabilities: [MANAGED_INSTANCES]
      EcsProperties:
        TaskProperties:
        - NetworkMode: host
          NetworkConfiguration: {Tomorrow: 1}
          Volumes: [{Name: data, EfsVolumeConfiguration: {FileSystemId: fs-1}}]
          Containers: [{Image: host, MountPoints: [{SourceVolume: data, ContainerPath: /data}], Secrets: [{Name: U, ValueFrom: !Ref Secret}]}]
  Role: {Type: "AWS::IAM::Role"}
  Secret: {Type: "AWS::SecretsManager::Secret", Properties: {Name: prod/db}}
`
	s, dry := newStack(h, "s"), newStack(h, "s")
	dry.DryRun = true
	for _, stack := range []awsstack.Stack{dry, s} {
		got := wantApply(h, "created s-E, created s-Q, created s-D:1", stack, text).Warnings
		findingtest.WantKind(t, finding.AWSJobCannotStart, got...)
		if !slices.EqualFunc(finding.Sentences(got), []string{
			`t.yaml:12: E.ComputeResources has the property "Tomorrow", which Volley does not know`,
			`t.yaml:2: E: ignoring capacityTags, ecsSettings, managedInstancesProvider: `,
			`t.yaml:15: Q has the property "Tomorrow"`,
			`t.yaml:24: D.EcsProperties.TaskProperties[0].NetworkConfiguration has the property "Tomorrow"`,
			`t.yaml:16: every job of D will fail to start: the volume "data" is in EFS`,
		}, strings.HasPrefix) {
			t.Errorf("the warnings are %q", got)
		}
	}
	wantMembers(t, describeEnvironment(h, "s-E"), `{"ecsSettings": {"containerInsights": "ENABLED"}, "computeResources": {"type": "ECS_MANAGED_INSTANCES", "maxvCpus": 4,
		"capacityTags": {"Team": "a"}, "managedInstancesProvider": {"instanceLaunchTemplate": {"storageConfiguration": {"storageSizeGiB": 9}}}}}`)
	wantApply(h, "updated s-E", s, strings.NewReplacer("EcsSettings:", "#", "CapacityTags:", "#", "ManagedInstancesProvider:", "#").Replace(text))
	wantMembers(t, describeEnvironment(h, "s-E"), `{"ecsSettings": null, "computeResources": {"type": "ECS_MANAGED_INSTANCES", "maxvCpus": 4}}`)
}
