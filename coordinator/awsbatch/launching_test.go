// SPDX-License-Identifier: Apache-2.0

package awsbatch_test

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/testing/protocmp"

	"github.com/volley-batch/volley/coordinator/internal/provider/ec2/ec2test"
	"github.com/volley-batch/volley/internal/testing/waittest"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const launchingTemplate = `Parameters:
  Subnets: {Type: "List<AWS::EC2::Subnet::Id>"}
  Max: {Type: Number, Default: 8}
Resources:
  Env:
    Type: AWS::Batch::ComputeEnvironment
    Properties:
      ComputeEnvironmentName: !Ref AWS::StackName
      Type: MANAGED
      ComputeResources: {Type: SPOT, MinvCpus: 2, MaxvCpus: !Ref Max, InstanceTypes: [optimal], Subnets: !Ref Subnets, Tags: {team: ml}}
`

// newCloudHarness has the EC2 pool "base", on a double whose instances never join.
func newCloudHarness(t *testing.T, cloud *ec2test.Cloud) *harness {
	t.Helper()
	settings := ec2test.Settings()
	ec2test.Serve(t, cloud)
	h := newHarness(t)
	settings.JoinAddrs, settings.WorkerArgs = []string{"127.0.0.1:0"}, []string{"--notices", "none"}
	settings.GetEc2().Subnets, settings.GetEc2().Tags = []string{"subnet-b"}, []*volleyv1.Label{{Key: "team", Value: "all"}, {Key: "site", Value: "x"}}
	pool := &volleyv1.Pool{Name: "base", Provider: settings, Scaling: &volleyv1.Scaling{MaxMachines: new(uint32(0)), BudgetPerDay: new(50.0)}}
	if _, err := volleyv1.NewPoolServiceClient(h.conn).PutPool(t.Context(), &volleyv1.PutPoolRequest{Pool: pool}); err != nil {
		t.Fatal(err)
	}
	return h
}

func setLaunchPool(h *harness, name string) {
	h.t.Helper()
	if _, err := h.client.Aws().UpdateSettings(h.t.Context(), &volleyv1.AwsSettings{LaunchPool: name}, "launch_pool"); err != nil {
		h.t.Fatal(err)
	}
}

func applyLaunchingTemplate(h *harness, stack string, parameters ...string) {
	h.t.Helper()
	if _, err := applyStack(h, newStack(h, stack), launchingTemplate, parameters...); err != nil {
		h.t.Fatal(err)
	}
}

func TestOnlyNewEnvironmentsLaunchAndOnlyIfTurnedOn(t *testing.T) {
	cloud := ec2test.New()
	h := newCloudHarness(t, cloud)
	applyLaunchingTemplate(h, "before")
	if _, err := h.client.Aws().UpdateSettings(t.Context(), &volleyv1.AwsSettings{LaunchPool: "before"}); err == nil {
		t.Error("a pool without a provider was accepted")
	}
	setLaunchPool(h, "base")
	applyLaunchingTemplate(h, "before", "Max", "16")
	h.invoke("CreateComputeEnvironment", `{"computeEnvironmentName": "fargate", "type": "MANAGED", "computeResources": {"type": "FARGATE", "maxvCpus": 4}}`)
	h.invoke("CreateComputeEnvironment", `{"computeEnvironmentName": "own", "type": "UNMANAGED"}`)
	applyLaunchingTemplate(h, "during")
	setLaunchPool(h, "")
	applyLaunchingTemplate(h, "after")
	for _, name := range []string{"before", "fargate", "own", "after"} {
		if pool := nativePool(h, name).GetPool(); pool == nil || pool.GetProvider() != nil {
			t.Errorf("%s is %v", name, pool)
		}
	}
	waittest.Until(t, "the instance for minvCpus", func() bool { return len(cloud.Running("")) > 0 })
	if _, err := applyStack(h, newStack(h, "during"), ""); err != nil {
		t.Fatal(err)
	}
	waittest.Until(t, "its end", func() bool { return len(cloud.Running("")) == 0 })
	i := cloud.Instances()[0]
	got := []any{len(cloud.Instances()), i.Tags["volley:pool"], i.Tags["team"], i.Tags["site"], i.Type, i.Zone, i.Spot}
	if diff := cmp.Diff([]any{1, "during", "ml", "x", "c6i.large", "us-east-1b", true}, got); diff != "" {
		t.Error(diff)
	}
}

func TestUpdateOfLaunchingEnvironment(t *testing.T) {
	cloud := ec2test.New()
	cloud.Refuse = func(string, string, bool) string { return "UnauthorizedOperation" }
	h := newCloudHarness(t, cloud)
	setLaunchPool(h, "base")
	applyLaunchingTemplate(h, "env", "Subnets", "subnet-a")
	waittest.Until(t, "the pause", func() bool { return describeEnvironment(h, "env")["status"] == "INVALID" })
	h.wantError("UpdateComputeEnvironment", `{"computeEnvironment": "env", "computeResources": {"type": "FARGATE"}}`, "ClientException", "EC2 or SPOT")
	h.invoke("UpdateComputeEnvironment", `{"computeEnvironment": "env", "computeResources": {"type": "EC2", "minvCpus": 4, "maxvCpus": 10000,
		"instanceTypes": ["g5"], "subnets": [], "tags": {}, "launchTemplate": {"launchTemplateName": "workers", "version": "$Latest"}}}`)
	want, got := nativePool(h, "base").GetPool().GetProvider(), nativePool(h, "env").GetPool()
	ec2 := want.GetEc2()
	ec2.BasePool, ec2.Market, ec2.InstanceTypes, ec2.LaunchTemplate = "base", volleyv1.Market_MARKET_ON_DEMAND, []string{"g5"}, "workers:$Latest"
	scaling := &volleyv1.Scaling{MinCpus: 4, MaxCpus: 10000, MaxMachines: new(uint32(10000)), BudgetPerDay: new(50.0)}
	if diff := cmp.Diff([]any{want, scaling, 0}, []any{got.GetProvider(), got.GetScaling(), len(got.GetNodes())}, protocmp.Transform()); diff != "" {
		t.Error(diff)
	}
	resources, _ := describeEnvironment(h, "env")["computeResources"].(map[string]any)
	wantMembers(t, resources, `{"desiredvCpus": 4}`)
}

func TestDryRunTellsOfInstancesAndGuesses(t *testing.T) {
	h := newCloudHarness(t, ec2test.New())
	template := strings.NewReplacer("MinvCpus: 2", "ImageId: ami-1, ScalingPolicy: {MinScaleDownDelayMinutes: 20}", "ml", `!Sub "${AWS::AccountId}-${AWS::Region}"`).Replace(launchingTemplate)
	s := newStack(h, "env")
	s.DryRun, s.RegionGuessed = true, true
	wantParts(t, wantApply(h, "created env", s, template).Warnings, "launches no instances", "t.yaml:10: AWS::AccountId is the made-up", "pass --region", finding.AWSValueGuessed.Name)
	setLaunchPool(h, "base")
	s = newStack(h, "env")
	for _, s.DryRun = range []bool{true, false} {
		wantParts(t, wantApply(h, "created env", s, template).Warnings, "Env: ignoring imageId: the launch template", "will launch EC2 instances", "up to 8")
	}
	s.DryRun = true
	wantParts(t, wantApply(h, "updated env", s, template, "Max", "64").Warnings, "up to 64", finding.AWSLaunchesInstances.Name)
	wantParts(t, describeEnvironment(h, "env")["statusReason"], "ignoring imageId")
	if idle := nativePool(h, "env").GetPool().GetScaling().GetIdleMs(); idle != 20*60_000 {
		t.Errorf("instances may be idle for %d ms", idle)
	}
}
