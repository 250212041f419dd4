// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"testing"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// A rank whose machine goes is stopped when the coordinator knows why the other ranks will exit, or has not answered.
func TestLeavingRankAwaitsRevoke(t *testing.T) {
	t.Parallel()
	for _, answers := range []bool{true, false} {
		c := newCoordinator(t)
		g := newGate(t)
		c.start(Config{Executor: g, Capacity: cpus(4)})
		s := c.welcomed()
		job := multiNodeJob(2, 1, func(s *volleyv1.JobSpec) { s.Checkpoint = &volleyv1.Checkpoint{} })
		s.send(&volleyv1.ConnectResponse{Jobs: []*volleyv1.WorkerJob{job}, Grants: []*volleyv1.Grant{multiNodeGrant(7, job, 0)}})
		s.awaitReady(7)
		s.send(&volleyv1.ConnectResponse{GangStarts: []*volleyv1.GangStart{startOf(7, 2)}})
		g.next()
		l := newLedger(t)
		s.collect(l, true, "start", func() bool { return size(l.started, 7) == 1 })

		noticed := time.Now()
		s.send(&volleyv1.ConnectResponse{Preemption: &volleyv1.Preemption{InMs: 60_000}})
		if answers {
			s.await("leaving job", func(m *volleyv1.ConnectRequest) bool { return len(m.GetLeavingGangs()) > 0 })
			s.send(&volleyv1.ConnectResponse{Revokes: []*volleyv1.Revoke{{LeaseId: 7, Kill: true}}})
		}
		s.collect(l, true, "preempted rank", func() bool { return size(l.preempt, 7) == 1 })
		if !answers && time.Since(noticed) < revokeTimeout {
			t.Error("the rank was stopped before the coordinator could answer")
		}
	}
}
