// SPDX-License-Identifier: Apache-2.0

package awsbatch_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/batch"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// wantShares compares the cluster's half-life in seconds, its compute reservation and its weights.
func wantShares(h *harness, want string) {
	h.t.Helper()
	shares := volleyv1.NewShareServiceClient(h.conn)
	list, err := shares.ListShares(h.t.Context(), &volleyv1.ListSharesRequest{})
	if err != nil {
		h.t.Fatal(err)
	}
	policy, err := shares.GetSharePolicy(h.t.Context(), &volleyv1.GetSharePolicyRequest{})
	if err != nil {
		h.t.Fatal(err)
	}
	got := fmt.Sprint(policy.GetPolicy().GetHalfLifeMs()/1000, policy.GetPolicy().GetComputeReservation())
	for _, s := range list.GetWeights() {
		got += fmt.Sprint(" ", s.GetSubject().GetName(), "=", float64(s.GetWeightMicro())/1e6)
	}
	if got != want {
		h.t.Errorf("the shares are %q, want %q", got, want)
	}
}

const policyARN = arnPrefix + "scheduling-policy/"

func createFairQueue(h *harness, name, policy string) {
	h.t.Helper()
	h.invoke("CreateJobQueue", `{"jobQueueName": "`+name+`", "priority": 1, "schedulingPolicyArn": "`+policyARN+policy+`",
		"computeEnvironmentOrder": [{"order": 1, "computeEnvironment": "volley"}]}`)
}

func TestSchedulingPolicySettings(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	const fairshare = `{"shareDecaySeconds": 0, "shareDistribution": [{"shareIdentifier": "z*", "weightFactor": 0.1}, {"shareIdentifier": "A1"}]}`
	h.wantResponse("CreateSchedulingPolicy", `{"name": "p", "fairsharePolicy": `+fairshare+`, "tags": {"a": "b"}}`, `{"name": "p", "arn": "`+policyARN+`p"}`)
	h.invoke("CreateSchedulingPolicy", `{"name": "bare"}`)
	h.invoke("UpdateSchedulingPolicy", `{"arn": "`+policyARN+`p"}`)
	h.wantResponse("DescribeSchedulingPolicies", `{"arns": ["`+policyARN+`p", "`+policyARN+`none", "`+policyARN+`bare"]}`, `{"schedulingPolicies": [
		{"name": "p", "arn": "`+policyARN+`p", "fairsharePolicy": {"computeReservation": 0, `+fairshare[1:]+`, "tags": {"a": "b"}},
		{"name": "bare", "arn": "`+policyARN+`bare", "fairsharePolicy": {"computeReservation": 0, "shareDecaySeconds": 0, "shareDistribution": []}, "tags": {}}]}`)
	token := h.invoke("ListSchedulingPolicies", `{"maxResults": 1}`)["nextToken"]
	h.wantResponse("ListSchedulingPolicies", fmt.Sprintf(`{"nextToken": %q}`, token), `{"schedulingPolicies": [{"arn": "`+policyARN+`p"}]}`)
	for _, c := range [][3]string{
		{"CreateSchedulingPolicy", `{"name": "p"}`, "already exists"},
		{"CreateSchedulingPolicy", `{"name": "a/b"}`, "name"},
		{"CreateSchedulingPolicy", `{"name": "x", "quotaSharePolicy": {"idleResourceAssignmentStrategy": "FIFO"}}`, "SageMaker"},
		{"CreateSchedulingPolicy", `{"name": "x", "fairsharePolicy": {"computeReservation": 100}}`, "fairsharePolicy.computeReservation 100"},
		{"UpdateSchedulingPolicy", `{"arn": "p", "fairsharePolicy": {"shareDistribution": [{"shareIdentifier": "a", "weightFactor": 0}]}}`, "weightFactor 0"},
		{"UpdateSchedulingPolicy", `{"arn": "none"}`, "does not exist"},
		{"DescribeSchedulingPolicies", `{}`, "arns is required"},
		{"DeleteSchedulingPolicy", `{}`, "arn is required"},
	} {
		h.wantError(c[0], c[1], "ClientException", c[2])
	}
	for range 2 {
		h.wantResponse("DeleteSchedulingPolicy", `{"arn": "`+policyARN+`p"}`, `{}`)
	}
	h.wantResponse("DescribeSchedulingPolicies", `{"arns": ["`+policyARN+`p"]}`, `{"schedulingPolicies": []}`)
}

func TestPoliciesInUseSetShares(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.invoke("CreateSchedulingPolicy", `{"name": "p", "fairsharePolicy": {"shareDecaySeconds": 3600, "computeReservation": 10,
		"shareDistribution": [{"shareIdentifier": "a", "weightFactor": 0.5}, {"shareIdentifier": "b*", "weightFactor": 2}]}}`)
	h.invoke("CreateSchedulingPolicy", `{"name": "q", "fairsharePolicy": {"shareDistribution": [{"shareIdentifier": "a", "weightFactor": 0.25}, {"shareIdentifier": "c"}]}}`)
	wantShares(h, "0 0")
	createFairQueue(h, "one", "p")
	wantShares(h, "1800 10 a=2 b*=0.5")
	createFairQueue(h, "two", "q")
	wantShares(h, "300 0 a=4 b*=0.5 c=1")
	h.invoke("UpdateSchedulingPolicy", `{"arn": "p", "fairsharePolicy": {"shareDecaySeconds": 7200, "shareDistribution": [{"shareIdentifier": "d", "weightFactor": 4}]}}`)
	wantShares(h, "3600 0 a=4 c=1 d=0.25")
	h.wantError("DeleteSchedulingPolicy", `{"arn": "`+policyARN+`p"}`, "ClientException", "in use by job queue one")
	h.invoke("UpdateJobQueue", `{"jobQueue": "one", "schedulingPolicyArn": "q"}`)
	wantShares(h, "300 0 a=4 c=1")
	h.invoke("DeleteSchedulingPolicy", `{"arn": "p"}`)
	for _, queue := range []string{"one", "two"} {
		h.invoke("UpdateJobQueue", `{"jobQueue": "`+queue+`", "state": "DISABLED"}`)
		h.invoke("DeleteJobQueue", `{"jobQueue": "`+queue+`"}`)
	}
	wantShares(h, "0 0")
}

func TestShareIdentifierIsTheGroup(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	long := strings.Repeat("x", 255)
	h.invoke("CreateSchedulingPolicy", `{"name": "p", "fairsharePolicy": {"shareDistribution": [{"shareIdentifier": "`+long+`", "weightFactor": 0.5}]}}`)
	createFairQueue(h, "fair", "p")
	h.invoke("RegisterJobDefinition", `{"jobDefinitionName": "d", "type": "container", "containerProperties": {"image": "host", "vcpus": 1, "memory": 64, "command": ["true"]}}`)
	submit := func(queue, share string) string {
		return `{"jobName": "j", "jobDefinition": "d", "jobQueue": "` + queue + `", "shareIdentifier": "` + share + `"}`
	}
	h.wantError("SubmitJob", submit("fair", ""), "ClientException", "shareIdentifier is required")
	h.wantError("SubmitJob", submit("fair", "a b"), "ClientException", "1 to 255 letters")
	h.wantError("SubmitJob", submit("default", "a"), "ClientException", "has no scheduling policy")
	_, err := newSDK(h, "ann", "submitter").batch.SubmitJob(t.Context(), &batch.SubmitJobInput{JobName: new("j"), JobQueue: new("fair"), JobDefinition: new("d"), ShareIdentifier: new("lab")})
	if !strings.Contains(fmt.Sprint(err), "`volley aws key create` with `--group lab`") {
		t.Errorf("a key outside the group: %v", err)
	}
	h.invoke("SubmitJob", submit("fair", long))
	r, err := volleyv1.NewJobServiceClient(h.conn).ListJobs(t.Context(), &volleyv1.ListJobsRequest{})
	if err != nil || len(r.GetJobs()) != 1 {
		t.Fatal(r, err)
	}
	wantShares(h, "300 0 "+r.GetJobs()[0].GetGroup()+"=2")
}
