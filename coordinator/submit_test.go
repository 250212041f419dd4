// SPDX-License-Identifier: Apache-2.0

package coordinator

import (
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/internal/cluster/pki"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TestSubmitJobsAtFollower: the jobs of one call are forwarded, owned and audited like single ones.
//
//test:system
func TestSubmitJobsAtFollower(t *testing.T) {
	t.Parallel()
	g := newGuarded(t)
	at := g.follower()
	req := &volleyv1.SubmitJobsRequest{}
	for _, name := range []string{"mine", "theirs"} {
		spec := array(1)
		spec.Name = name
		req.Jobs = append(req.Jobs, &volleyv1.SubmitJobRequest{Spec: spec, IdempotencyKey: name})
	}
	req.Jobs[1].Spec.Group = "others"
	want := map[string]bool{}
	for n, user := range []string{"ann", "bob"} { // with the same keys
		r, err := volleyv1.NewSubmitServiceClient(g.at(at, pki.Submitter, user)).SubmitJobs(limit(t), req)
		if err != nil {
			t.Fatal(err)
		}
		if o := r.GetOutcomes(); o[0].GetSubmitted().GetJob().GetUser() != user || codes.Code(o[1].GetErrorCode()) != codes.PermissionDenied {
			t.Errorf("%s: %v", user, r)
		}
		want[fmt.Sprintf("submitter/%s: job mine = job %d: OK", user, n+1)] = true
		want[fmt.Sprintf("submitter/%s: job theirs: PermissionDenied", user)] = true
	}
	got := map[string]bool{}
	for i := range three {
		for _, e := range g.recorded(i, "SubmitJob") {
			if e.Code != "Unavailable" { // an election
				got[fmt.Sprintf("%s: %s: %s", e.Who, e.Object, e.Code)] = true
			}
		}
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("audit log (-want +got):\n%s", diff)
	}
	if _, err := volleyv1.NewSubmitServiceClient(g.at(at, pki.Viewer, "eve")).SubmitJobs(limit(t), req); status.Code(err) != codes.PermissionDenied {
		t.Errorf("a viewer submits: %v", err)
	}
	if list := g.recorded(at, "SubmitJobs"); len(list) != 1 || list[0].Who != "viewer/eve" || list[0].Object != "2 jobs" {
		t.Errorf("the refusal is recorded as %+v", list)
	}
}

// TestOnlyOwnerCompletesJob: the spec that completes a job runs with its owner's secrets, in its queue.
func TestOnlyOwnerCompletesJob(t *testing.T) {
	t.Parallel()
	g := newGuarded(t)
	at := g.follower()
	submit := func(role pki.Role, user string, req *volleyv1.SubmitJobRequest) (*volleyv1.SubmitJobResponse, error) {
		return volleyv1.NewJobServiceClient(g.at(at, role, user)).SubmitJob(limit(t), req)
	}
	deferred := array(1)
	deferred.Deferred = &volleyv1.Deferred{}
	first, err := submit(pki.Submitter, "ann", &volleyv1.SubmitJobRequest{Spec: deferred, IdempotencyKey: "a"})
	if err != nil {
		t.Fatal(err)
	}
	completion := &volleyv1.SubmitJobRequest{Spec: array(3), IdempotencyKey: "b", CompletesJob: first.GetJobId()}
	completion.Spec.Queue = "urgent"
	if _, err := submit(pki.Operator, "bob", completion); status.Code(err) != codes.PermissionDenied {
		t.Errorf("another user: %v", err)
	}
	for range 2 {
		r, err := submit(pki.Submitter, "ann", completion)
		if j := r.GetJob(); err != nil || j.GetId() != first.GetJobId() || j.GetSize() != 3 || j.GetDeferred() || j.GetQueue() != "default" {
			t.Errorf("the owner: %v, %v", r, err)
		}
	}
}
