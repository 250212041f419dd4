// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/sys/clock"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func limited(command string, names ...string) *volleyv1.JobSpec {
	spec := &volleyv1.JobSpec{Run: command}
	for _, n := range names {
		spec.Limits = append(spec.Limits, &volleyv1.LimitUse{Name: n})
	}
	return spec
}

// permits waits for the next message whose permits are as f says. Reports go to l.
func (s *fakeSession) permits(l *ledger, what string, f func(*volleyv1.PermitRequest) bool) *volleyv1.PermitRequest {
	s.t.Helper()
	return s.await(what, func(m *volleyv1.ConnectRequest) bool {
		l.add(m.GetReport())
		return m.GetPermits() != nil && f(m.GetPermits())
	}).GetPermits()
}

func (s *fakeSession) wants(l *ledger) *volleyv1.PermitRequest {
	s.t.Helper()
	return s.permits(l, "want", func(m *volleyv1.PermitRequest) bool { return len(m.GetWants()) > 0 })
}

// permit answers m.
func (s *fakeSession) permit(m *volleyv1.PermitRequest, r *volleyv1.PermitResponse) {
	s.t.Helper()
	r.Sent, r.Now, r.Epoch = m.GetSent(), int64(clock.Now()), 1
	s.send(&volleyv1.ConnectResponse{Permits: r})
}

// now is a permit for the first want of m that is good at once.
func now(m *volleyv1.PermitRequest, tokens ...uint64) *volleyv1.PermitBlock {
	return &volleyv1.PermitBlock{
		Id: m.GetWants()[0].GetId(), At: int64(clock.Now()), Count: 1, Good: int64(time.Minute), Error: int64(time.Hour),
		Tokens: tokens, SlotTtl: int64(time.Hour),
	}
}

func TestLeaseWaitsForPermits(t *testing.T) {
	t.Parallel()
	c, g, l := newCoordinator(t), newGate(t), newLedger(t)
	c.start(Config{Executor: g, Capacity: cpus(1)})
	s := c.welcomed()
	s.send(&volleyv1.ConnectResponse{
		Jobs:   []*volleyv1.WorkerJob{jobOf(1, 100, limited("true", "api")), jobOf(2, 100, nil)},
		Grants: []*volleyv1.Grant{grantOf(1, 8, 0, 100)},
	})
	m := s.wants(l)
	if w := m.GetWants(); len(w) != 1 || w[0].GetJob() != 1 || w[0].GetCount() != 1 || w[0].GetLimits()[0].GetName() != "api" {
		t.Errorf("wants %v, want one for job 1: so many tasks can start", w)
	}
	// It holds nothing of the node.
	s.send(&volleyv1.ConnectResponse{Grants: []*volleyv1.Grant{{LeaseId: 2, Job: 2, Attempt: 1, Parallel: 2, Runs: []uint64{0, 2}}}})
	for range 2 {
		x := g.next()
		if x.lease != 2 {
			t.Fatalf("lease %d starts, want the one without limits", x.lease)
		}
		x.succeed()
	}
	// A permit that is missed.
	b := now(m)
	b.At, b.Good = int64(clock.Now().Add(permitLead/2)), 0
	s.permit(m, &volleyv1.PermitResponse{Blocks: []*volleyv1.PermitBlock{b}})
	m = s.wants(l)
	s.permit(m, &volleyv1.PermitResponse{Blocks: []*volleyv1.PermitBlock{now(m)}})
	x := g.next()
	if x.lease != 1 || x.index != 0 {
		t.Errorf("index %d of lease %d starts, want the first of lease 1", x.index, x.lease)
	}
	x.succeed()
	// What is not needed any more is not wanted.
	id := s.wants(l).GetWants()[0].GetId()
	s.send(&volleyv1.ConnectResponse{Revokes: []*volleyv1.Revoke{{LeaseId: 1}}})
	s.permits(l, "cancelled want", func(m *volleyv1.PermitRequest) bool { return slices.Contains(m.GetCancelled(), id) })
}

// TestPermitWithoutRoom: a node that others keep busy does not ask for permits that it
// could not use.
func TestPermitWithoutRoom(t *testing.T) {
	t.Parallel()
	c, g, l := newCoordinator(t), newGate(t), newLedger(t)
	c.start(Config{Executor: g, Capacity: cpus(1)})
	s := c.welcomed()
	s.send(&volleyv1.ConnectResponse{
		Jobs:   []*volleyv1.WorkerJob{jobOf(1, 100, limited("true", "api")), jobOf(2, 100, nil)},
		Grants: []*volleyv1.Grant{grantOf(1, 8, 0, 100), {LeaseId: 2, Job: 2, Attempt: 1, Parallel: 1, Runs: []uint64{0, 1}}},
	})
	id := s.wants(l).GetWants()[0].GetId()
	x := g.next()
	s.permits(l, "cancelled want", func(m *volleyv1.PermitRequest) bool { return slices.Contains(m.GetCancelled(), id) })
	x.succeed()
	m := s.wants(l)
	s.permit(m, &volleyv1.PermitResponse{Blocks: []*volleyv1.PermitBlock{now(m)}})
	if x := g.next(); x.lease != 1 {
		t.Errorf("lease %d starts, want 1", x.lease)
	}
}

func TestRefusedPermitFailsTasks(t *testing.T) {
	t.Parallel()
	x := newSite(t, 1)
	lease := x.grant(limited("true", "gone"), 1, 3)
	m := x.s.wants(x.led)
	x.s.permit(m, &volleyv1.PermitResponse{Refused: []*volleyv1.PermitRefusal{{Id: m.GetWants()[0].GetId(), Reason: "limit gone was deleted"}}})
	x.s.collect(x.led, true, "results", func() bool { return x.led.finished(lease) == 3 })
	for i, r := range x.led.results[lease] {
		if r.outcome != volleyv1.Outcome_OUTCOME_REFUSED || !strings.Contains(r.reason, "limit gone was deleted") {
			t.Errorf("index %d: %+v", i, r)
		}
	}
}

// TestSlotOfTask: a task holds its slot as long as it runs, knows its token, and ends
// when it loses it.
func TestSlotOfTask(t *testing.T) {
	t.Parallel()
	x := newSite(t, 1)
	lease := x.grant(limited("echo $VOLLEY_LIMIT_TOKEN_MY_DB; [ {index} = 0 ] || exec sleep 1000", "api", "my-db"), 1, 2)
	m := x.s.wants(x.led)
	x.s.permit(m, &volleyv1.PermitResponse{Blocks: []*volleyv1.PermitBlock{now(m, 0, 41)}})
	m = x.s.wants(x.led) // for the second, when the first has ended
	if len(m.GetHeld()) != 0 {
		t.Errorf("holds %v after the task", m.GetHeld())
	}
	x.s.permit(m, &volleyv1.PermitResponse{Blocks: []*volleyv1.PermitBlock{now(m, 0, 42)}})
	x.s.collect(x.led, true, "result and start", func() bool { return x.led.finished(lease) == 1 && size(x.led.started, lease) > 0 })
	if out, problem := x.log(&volleyv1.LogRequest{Index: 0}); out != "41\n" || problem != "" {
		t.Errorf("output %q %s, want its token", out, problem)
	}
	m = x.s.permits(x.led, "held slot", func(m *volleyv1.PermitRequest) bool {
		h := m.GetHeld()
		return len(h) == 1 && h[0].GetLimit() == "my-db" && h[0].GetToken() == 42 && h[0].GetJob() == 1
	})
	x.s.permit(m, &volleyv1.PermitResponse{Lost: []uint64{42}})
	x.s.collect(x.led, true, "preempted task", func() bool { return size(x.led.preempt, lease) == 1 })
}
