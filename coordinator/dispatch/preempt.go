// SPDX-License-Identifier: Apache-2.0

package dispatch

import (
	"context"
	"time"

	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Preempt tells a worker that its machine will be reclaimed, and reports
// whether the worker is connected. The worker reacts as it does to a cloud's
// preemption notice.
func (d *Dispatcher) Preempt(worker uint32, in time.Duration) bool {
	d.mu.Lock()
	s := d.sessions[worker]
	d.mu.Unlock()
	if s == nil {
		return false
	}
	s.queue(func(m *volleyv1.ConnectResponse) { m.Preemption = &volleyv1.Preemption{InMs: in.Milliseconds()} })
	return true
}

// handleLeavingMultiNodeJobs preempts each multi-node job of which the worker
// is stopping its ranks.
func (s *session) handleLeavingMultiNodeJobs(ctx context.Context, leases []uint64) error {
	if len(leases) == 0 || !s.isCurrent() {
		return nil
	}
	var ours []uint64
	if err := s.d.engine.View(ctx, func(st *state.State) {
		for _, id := range leases {
			if l := st.Lease(id); l != nil && l.Worker == s.worker && len(l.Numbers) > 0 {
				ours = append(ours, id)
			}
		}
	}); err != nil {
		return s.d.unavailable(err)
	}
	for _, id := range ours {
		op := &journalv1.Preempt{LeaseId: id, Reason: "its machine is about to go", Host: true}
		if err := s.d.engine.Send(ctx, &journalv1.Entry{Op: &journalv1.Entry_Preempt{Preempt: op}}, s.logPreemptError); err != nil {
			return s.d.unavailable(err)
		}
	}
	return nil
}
