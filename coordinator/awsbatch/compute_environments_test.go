// SPDX-License-Identifier: Apache-2.0

package awsbatch_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/volley-batch/volley/internal/testing/waittest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker"
)

// describeEnvironment returns nil if there is none of that name.
func describeEnvironment(h *harness, name string) map[string]any {
	h.t.Helper()
	var r struct{ ComputeEnvironments []map[string]any }
	h.invokeInto(&r, "DescribeComputeEnvironments", fmt.Sprintf(`{"computeEnvironments": [%q]}`, name))
	if len(r.ComputeEnvironments) == 0 {
		return nil
	}
	return r.ComputeEnvironments[0]
}

// wantMembers compares the members that the JSON has. A null there stands for an absent member.
func wantMembers(t testing.TB, got map[string]any, members string) {
	t.Helper()
	var want map[string]any
	if err := json.Unmarshal([]byte(members), &want); err != nil {
		t.Fatal(err)
	}
	for name, value := range want {
		if diff := cmp.Diff(value, got[name]); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

func nativePool(h *harness, name string) *volleyv1.PoolInfo {
	h.t.Helper()
	r, err := volleyv1.NewPoolServiceClient(h.conn).ListPools(h.t.Context(), &volleyv1.ListPoolsRequest{})
	if err != nil {
		h.t.Fatal(err)
	}
	if i := slices.IndexFunc(r.GetPools(), func(p *volleyv1.PoolInfo) bool { return p.GetPool().GetName() == name }); i >= 0 {
		return r.GetPools()[i]
	}
	return nil
}

func changePool(h *harness, pool *volleyv1.Pool, fields ...string) {
	h.t.Helper()
	if _, err := volleyv1.NewPoolServiceClient(h.conn).PutPool(h.t.Context(), &volleyv1.PutPoolRequest{Pool: pool, UpdateFields: fields}); err != nil {
		h.t.Fatal(err)
	}
}

func TestComputeEnvironmentIsReadBackAsWritten(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	const arn = arnPrefix + "compute-environment/spot"
	const settings = `"computeEnvironmentName": "spot", "type": "MANAGED", "state": "ENABLED", "serviceRole": "role", "tags": {"team": "a"},
		"computeResources": {"type": "SPOT", "minvCpus": 2, "maxvCpus": 16, "bidPercentage": 0, "instanceTypes": ["m5", "c5"], "subnets": [],
			"ec2KeyPair": "key", "tags": {"Name": "x"}, "launchTemplate": {"launchTemplateId": "lt-1", "version": "$Latest"}}`
	h.wantResponse("CreateComputeEnvironment", "{"+settings+"}", `{"computeEnvironmentName": "spot", "computeEnvironmentArn": "`+arn+`"}`)
	got := describeEnvironment(h, arn)
	wantMembers(t, got, "{"+settings+`, "computeEnvironmentArn": "`+arn+`", "status": "VALID", "updatePolicy": null}`)
	wantParts(t, got["statusReason"], "ComputeEnvironment Healthy; warning: ignoring ec2KeyPair, ")
	if want := fmt.Sprintf("arn:aws:ecs:%s:123456789012:cluster/spot_Batch_%s", testRegion, got["uuid"]); got["ecsClusterArn"] != want {
		t.Errorf("ecsClusterArn is %v, want %s", got["ecsClusterArn"], want)
	}
	if pool := nativePool(h, "spot").GetPool(); pool.GetMaxCpuMilli() != 16000 || !slices.Equal(pool.GetNodes(), []string{"*"}) {
		t.Errorf("the pool is %v", pool)
	}
	h.wantError("CreateComputeEnvironment", "{"+settings+"}", "ClientException", "Object already exists")

	// The native limit is the truth, and an update leaves the native settings that it does not name.
	changePool(h, &volleyv1.Pool{Name: "spot", Nodes: []string{"n1"}, MaxCpuMilli: new(uint64(500))}, "nodes", "max_cpu_milli")
	h.invoke("UpdateComputeEnvironment", `{"computeEnvironment": "`+arn+`", "updatePolicy": {"terminateJobsOnUpdate": false},
		"computeResources": {"instanceTypes": ["r5"], "ec2KeyPair": "", "tags": {}, "launchTemplate": {"launchTemplateId": ""}}}`)
	wantMembers(t, describeEnvironment(h, "spot"), `{"serviceRole": "role", "tags": {"team": "a"}, "updatePolicy": {"terminateJobsOnUpdate": false},
		"computeResources": {"type": "SPOT", "minvCpus": 1, "maxvCpus": 1, "bidPercentage": 0, "instanceTypes": ["r5"], "subnets": [], "tags": {}}}`)
	if pool := nativePool(h, "spot").GetPool(); pool.GetMaxCpuMilli() != 500 || !slices.Equal(pool.GetNodes(), []string{"n1"}) {
		t.Errorf("the pool is %v", pool)
	}

	h.wantError("DeleteComputeEnvironment", `{"computeEnvironment": "spot"}`, "ClientException", "set the state to DISABLED first")
	h.invoke("UpdateComputeEnvironment", `{"computeEnvironment": "spot", "state": "DISABLED", "computeResources": {"maxvCpus": 8}}`)
	if pool := nativePool(h, "spot").GetPool(); pool.GetMaxCpuMilli() != 8000 || !pool.GetDisabled() {
		t.Errorf("the pool is %v", pool)
	}
	for range 2 {
		h.wantResponse("DeleteComputeEnvironment", `{"computeEnvironment": "`+arn+`"}`, `{}`)
	}
	h.wantResponse("DescribeComputeEnvironments", `{"computeEnvironments": ["spot"]}`, `{"computeEnvironments": []}`)
}

func TestNativePoolsAreComputeEnvironments(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.startWorker("a")
	h.startWorker("b", func(c *worker.Config) { c.Pool = "gpu" })
	waittest.Until(t, "two nodes", func() bool { return nativePool(h, "volley").GetNodes() == 2 })
	for name, cpus := range map[string]int{"volley": 8, "gpu": 4} {
		wantMembers(t, describeEnvironment(h, name), fmt.Sprintf(`{"type": "MANAGED", "state": "ENABLED", "status": "VALID", "tags": {}, "computeResources":
			{"type": "EC2", "minvCpus": 0, "desiredvCpus": 0, "maxvCpus": %d, "instanceTypes": ["optimal"], "subnets": [], "securityGroupIds": []}}`, cpus))
	}
	h.wantError("DeleteComputeEnvironment", `{"computeEnvironment": "gpu"}`, "ClientException", "DISABLED first")
	h.invoke("CreateComputeEnvironment", `{"computeEnvironmentName": "gpu", "type": "Unmanaged", "unmanagedvCpus": 2}`)
	wantMembers(t, describeEnvironment(h, "gpu"), `{"type": "UNMANAGED", "unmanagedvCpus": 2, "computeResources": null}`)
	if info := nativePool(h, "gpu"); info.GetNodes() != 1 {
		t.Errorf("the pool of one worker has become %v", info)
	}

	var names []string
	for token := ""; ; {
		var page struct {
			ComputeEnvironments []struct{ ComputeEnvironmentName string }
			NextToken           string
		}
		h.invokeInto(&page, "DescribeComputeEnvironments", fmt.Sprintf(`{"maxResults": 1, "nextToken": %q}`, token))
		names = append(names, page.ComputeEnvironments[0].ComputeEnvironmentName)
		if token = page.NextToken; token == "" {
			break
		}
	}
	if got := strings.Join(names, " "); !strings.HasSuffix(got, "gpu volley") {
		t.Errorf("the pages have %s", got)
	}
}

func TestEnvironmentWithWorkersIsDeleted(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.startWorker("a", func(c *worker.Config) { c.Pool = "gpu" })
	waittest.Until(t, "the node", func() bool { return nativePool(h, "gpu").GetNodes() == 1 })
	for range 2 {
		h.invoke("CreateComputeEnvironment", `{"computeEnvironmentName": "gpu", "type": "MANAGED", "state": "DISABLED", "computeResources": {"type": "EC2", "maxvCpus": 1}}`)
		wantMembers(t, describeEnvironment(h, "gpu"), `{"state": "DISABLED", "status": "VALID"}`)
		for range 2 {
			h.wantResponse("DeleteComputeEnvironment", `{"computeEnvironment": "gpu"}`, `{}`)
		}
		h.wantResponse("DescribeComputeEnvironments", `{"computeEnvironments": ["gpu"]}`, `{"computeEnvironments": []}`)
		h.wantError("UpdateComputeEnvironment", `{"computeEnvironment": "gpu", "state": "DISABLED"}`, "ClientException", "does not exist")
		if info := nativePool(h, "gpu"); info.GetNodes() != 1 || info.GetPool().GetDisabled() || info.GetPool().MaxCpuMilli != nil {
			t.Errorf("the pool of the worker has become %v", info)
		}
	}
	changePool(h, &volleyv1.Pool{Name: "gpu", MaxCpuMilli: new(uint64(1000))}, "max_cpu_milli")
	wantMembers(t, describeEnvironment(h, "gpu"), `{"type": "MANAGED", "status": "VALID"}`)
}

func TestUnknownMembersAreKept(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	const environment = `"computeEnvironmentName": "e", "type": "MANAGED", "ecsSettings": {"containerInsights": "ENABLED"}, "new": [1], "old": 1,
		"eksConfiguration": {"eksClusterArn": "c", "kubernetesNamespace": "n"},
		"computeResources": {"type": "ECS_MANAGED_INSTANCES", "maxvCpus": 4, "capacityTags": {"a": "b"}, "new": false,
			"launchTemplate": {"launchTemplateId": "lt-1", "new": 1}, "ec2Configuration": [{"imageType": "x", "new": 1}],
			"managedInstancesProvider": {"infrastructureRoleArn": "r", "instanceLaunchTemplate": {"capacityOptionType": "SPOT", "monitoring": "BASIC"}}}`
	h.invoke("CreateComputeEnvironment", `{"clientToken": "t", "status": "INVALID", `+environment+`}`)
	wantMembers(t, describeEnvironment(h, "e"), `{"clientToken": null, "status": "VALID", `+environment+`}`)
	h.invoke("UpdateComputeEnvironment", `{"computeEnvironment": "e", "ecsSettings": {"containerInsights": "DISABLED"}, "old": null, "type": "UNMANAGED"}`)
	h.invoke("UpdateComputeEnvironment", `{"computeEnvironment": "e", "eksConfiguration": {"accessEntry": {"desiredState": "ENABLED"}},
		"computeResources": {"capacityTags": {"c": "d"}, "updateToLatestImageVersion": true, "managedInstancesProvider": {"instanceLaunchTemplate": {"monitoring": "DETAILED"}}}}`)
	wantMembers(t, describeEnvironment(h, "e"), "{"+strings.NewReplacer("ENABLED", "DISABLED", `"old": 1`, `"old": null`, `"a": "b"`, `"c": "d"`, "BASIC", "DETAILED",
		`"n"}`, `"n", "accessEntry": {"desiredState": "ENABLED"}}`).Replace(environment)+"}")

	const queue = `"jobQueueName": "q", "priority": 1, "new": {"a": 1},
		"jobStateTimeLimitActions": [{"reason": "ACTION_REQUIRED", "state": "RUNNABLE", "maxTimeSeconds": 600, "action": "CANCEL", "new": 1}],
		"computeEnvironmentOrder": [{"order": 1, "computeEnvironment": "` + arnPrefix + `compute-environment/e", "new": 1}]`
	h.invoke("CreateJobQueue", "{"+queue+"}")
	h.invoke("UpdateJobQueue", `{"jobQueue": "q", "newer": true}`)
	wantMembers(t, describeQueue(h, "q"), `{"newer": true, "jobQueue": null, `+queue+"}")
}

func TestBadComputeEnvironments(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.invoke("CreateComputeEnvironment", `{"computeEnvironmentName": "own", "type": "UNMANAGED"}`)
	const managed = `{"computeEnvironmentName": "e", "type": "MANAGED", "computeResources": `
	for _, c := range [][3]string{
		{"Create", `{"type": "MANAGED"}`, "computeEnvironmentName"},
		{"Create", `{"computeEnvironmentName": "a b", "type": "UNMANAGED"}`, "letters, digits"},
		{"Create", `{"computeEnvironmentName": "volley", "type": "UNMANAGED"}`, "already exists"},
		{"Create", `{"computeEnvironmentName": "e"}`, "MANAGED, UNMANAGED"},
		{"Create", `{"computeEnvironmentName": "e", "type": "UNMANAGED", "state": "ON"}`, "ENABLED, DISABLED"},
		{"Create", managed + `null}`, "computeResources must be provided"},
		{"Create", managed + `{"type": "EC2"}}`, "maxvCpus is required"},
		{"Create", managed + `{"type": "EC3", "maxvCpus": 1}}`, "computeResources.type"},
		{"Create", managed + `{"type": "EC2", "maxvCpus": -1}}`, "negative"},
		{"Create", managed + `{"type": "EC2", "maxvCpus": 1, "minvCpus": 2}}`, "minvCpus is 2"},
		{"Create", managed + `{"type": "EC2", "maxvCpus": "1"}}`, "maxvCpus"},
		{"Update", `{}`, "required"},
		{"Update", `{"computeEnvironment": "e", "state": "DISABLED"}`, "does not exist"},
		{"Update", `{"computeEnvironment": "own", "computeResources": {"maxvCpus": 1}}`, "UNMANAGED"},
		{"Update", `{"computeEnvironment": "volley", "computeResources": {"maxvCpus": -1}}`, "negative"},
		{"Delete", `{}`, "required"},
		{"Delete", `{"computeEnvironment": "volley"}`, "built in"},
	} {
		h.wantError(c[0]+"ComputeEnvironment", c[1], "ClientException", c[2])
	}
	if got := describeEnvironment(h, "e"); got != nil {
		t.Errorf("a refused request has left %v", got)
	}
}
