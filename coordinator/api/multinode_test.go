// SPDX-License-Identifier: Apache-2.0

package api

import (
	"slices"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/engine"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TestRanks asks for a multi-node job and its ranks by all their names.
func TestRanks(t *testing.T) {
	t.Parallel()
	c := newCluster(t, engine.Options{})
	if id := c.submit(multiNode("g", 2, 4)); id != "1" {
		t.Fatalf("job %s", id)
	}
	d := c.describe("g")
	if j := d.GetJob(); j.GetSize() != 8 || !j.GetMultiNode() || j.GetArray() || j.GetRanksPerNode() != 4 || d.GetChild() != nil {
		t.Errorf("the job is %v", d)
	}
	for _, id := range []string{"1#7", "g#7", "1:7"} {
		if got := c.describe(id).GetChild(); got.GetIndex() != 7 || got.GetState() != volleyv1.JobState_JOB_STATE_RUNNABLE {
			t.Errorf("%s is %v", id, got)
		}
	}
	none, err := c.DescribeJobs(c.Ctx, &volleyv1.DescribeJobsRequest{JobIds: []string{"1#8", "g#x", "1#"}})
	if err != nil || len(none.GetJobs()) != 0 {
		t.Errorf("ranks that are none: %v, %v", none, err)
	}
	_, err = c.ExplainJob(c.Ctx, &volleyv1.ExplainJobRequest{JobId: "g#8"})
	wantStatus(t, err, codes.NotFound, "ranks 0 to 7", "no rank 8")
	_, err = c.CancelJob(c.Ctx, &volleyv1.CancelJobRequest{JobId: "g#1"})
	wantStatus(t, err, codes.InvalidArgument, `"g#1" names one rank`, "name the job, 1")
	_, err = c.RerunJob(c.Ctx, &volleyv1.RerunJobRequest{JobId: "1#1"})
	wantStatus(t, err, codes.InvalidArgument, "one rank", "name the job, 1")
	_, err = c.ListChildren(c.Ctx, &volleyv1.ListChildrenRequest{JobId: "g#1"})
	wantStatus(t, err, codes.InvalidArgument, "one rank")
	for id, text := range map[string]string{"g": "1#0 has not started", "g#3": "1#3 has not started"} {
		_, err := c.logs(&volleyv1.ReadLogsRequest{JobId: id})
		wantStatus(t, err, codes.NotFound, text)
	}
	after := single("after")
	after.DependsOn = []*volleyv1.Dependency{{JobId: "g#1"}}
	_, err = c.SubmitJob(c.Ctx, &volleyv1.SubmitJobRequest{Spec: after})
	wantStatus(t, err, codes.InvalidArgument, "dependsOn[0]", "one rank", "name the job, 1")
	after.Space, after.DependsOn[0] = array("", 8).Space, &volleyv1.Dependency{JobId: "g", Type: volleyv1.DependencyType_DEPENDENCY_TYPE_N_TO_N}
	_, err = c.SubmitJob(c.Ctx, &volleyv1.SubmitJobRequest{Spec: after})
	wantStatus(t, err, codes.InvalidArgument, "dependsOn[0]", "multi-node")
}

// TestPlanRanks: a multi-node job is the same work or it is not, as a whole.
func TestPlanRanks(t *testing.T) {
	t.Parallel()
	c := newCluster(t, engine.Options{})
	plan := func(spec *volleyv1.JobSpec) *volleyv1.PlanJobResponse {
		t.Helper()
		p, err := c.PlanJob(c.Ctx, &volleyv1.PlanJobRequest{Spec: spec})
		if err != nil {
			t.Fatal(err)
		}
		return p
	}
	spec := multiNode("g", 2, 4)
	if p := plan(spec); p.GetTotal() != 8 || p.GetNewPoints() != 8 {
		t.Errorf("the first: %v", p)
	}
	c.submit(spec)
	if p := plan(spec); !p.GetSameWork() || p.GetInProgress() != 8 || p.GetLiveJobId() != "1" {
		t.Errorf("the same while it waits: %v", p)
	}
	other := proto.CloneOf(spec)
	other.MultiNode.Groups = []*volleyv1.NodeGroup{{First: 1, Count: 1, Run: "other"}}
	if p := plan(other); p.GetSameWork() || p.GetChanged() != 8 || p.GetInProgress() != 0 || !slices.Contains(p.GetReasons(), "multiNode changed since job 1") {
		t.Errorf("another group: %v", p)
	}
	other = proto.CloneOf(spec)
	other.MultiNode.ShareWorkers = true // how it runs, not what
	if p := plan(other); !p.GetSameWork() || len(p.GetReasons()) > 0 {
		t.Errorf("where it runs alone is different: %v", p)
	}
	if _, err := c.TerminateJob(c.Ctx, &volleyv1.TerminateJobRequest{JobId: "g"}); err != nil {
		t.Fatal(err)
	}
	c.ended("g")
	if p := plan(spec); p.GetFailed() != 8 || p.GetReused() != 0 || p.GetSameWork() {
		t.Errorf("the same after it was stopped: %v", p)
	}
}
