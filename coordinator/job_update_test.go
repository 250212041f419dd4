// SPDX-License-Identifier: Apache-2.0

package coordinator

import (
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/testing/waittest"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

//test:system
func TestUpdateJobAsOwnerAndOperator(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	waittest.Until(t, "the format of updates", func() bool { return l.server(l.guarded.leader()).engine.Writes(state.FormatJobUpdates) })
	const hourMS = 3_600_000
	l.apply(&journalv1.Entry{Op: &journalv1.Entry_QueuePut{QueuePut: &journalv1.QueuePut{Queue: &volleyv1.Queue{Name: "default", MaxTimeoutMs: hourMS}}}})
	id := l.owner.submit(stuck("stuck"))
	update := func(c *colleague, req *volleyv1.UpdateJobRequest) error {
		req.JobId = id
		_, err := c.jobs().UpdateJob(limit(t), req)
		return err
	}
	mustUpdate := func(c *colleague, req *volleyv1.UpdateJobRequest) {
		t.Helper()
		if err := update(c, req); err != nil {
			t.Fatalf("%v as %s: %v", req, c, err)
		}
	}
	timeout := func(ms int64) *volleyv1.UpdateJobRequest { return &volleyv1.UpdateJobRequest{TimeoutMs: &ms} }
	hold := func(held bool) *volleyv1.UpdateJobRequest { return &volleyv1.UpdateJobRequest{Held: &held} }

	wantRefusal(t, update(l.owner, &volleyv1.UpdateJobRequest{}), codes.InvalidArgument, "nothing to change")
	wantRefusal(t, update(l.owner, timeout(-1)), codes.InvalidArgument, "timeout_ms")
	wantRefusal(t, update(l.owner, timeout(2*hourMS)), codes.FailedPrecondition, "at most 1h")
	wantRefusal(t, update(l.owner, timeout(0)), codes.FailedPrecondition, "at most 1h")
	mustUpdate(l.operator, timeout(3*hourMS))
	mustUpdate(l.owner, timeout(2*hourMS)) // less than before
	mustUpdate(l.operator, hold(true))
	mustUpdate(l.owner, hold(true))
	wantRefusal(t, update(l.owner, hold(false)), codes.PermissionDenied, "held by an operator")
	wantRefusal(t, update(l.leader, hold(false)), codes.PermissionDenied, "held by an operator")
	if j := l.stranger.describe(id); !j.GetHeld() || j.GetTimeoutMs() != 2*hourMS {
		t.Errorf("the job is %v", j)
	}
	mustUpdate(l.operator, hold(false))

	begin := time.Now().Add(500 * time.Millisecond).UnixMilli()
	later := l.owner.run(&volleyv1.JobSpec{Name: "later", Run: "true", NotBefore: begin})
	if j := l.owner.describe(later); j.GetStartedAt() < begin {
		t.Errorf("it started at %d, before %d", j.GetStartedAt(), begin)
	}
}
