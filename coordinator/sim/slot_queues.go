// SPDX-License-Identifier: Apache-2.0

package sim

import (
	"fmt"

	"google.golang.org/protobuf/proto"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
)

// slotQueues submits bursts of short separate jobs or small arrays, which the coordinator queues for the slots of workers,
// and checks how workers run them.
type slotQueues struct{ s *sim }

// hasBursts reports whether the run has bursts. It draws no random number, so that other seeds keep their meaning.
func (q slotQueues) hasBursts() bool { return q.s.opts.Seed%8 == 5 }

// maybeSubmitBurst sometimes follows a submit with many of the same owner, and one task each,
// or in half of the runs a few.
func (q slotQueues) maybeSubmitBurst(like *journalv1.Submit) {
	s, c := q.s, q.s.client
	const maxJobs = 70
	if !q.hasBursts() || len(c.submits) > maxJobs || like.GetSpec().GetMultiNode() != nil || like.GetSpec().GetResources().GetGpu() > 0 || !s.chance(0.25) {
		return
	}
	for range 30 + s.rng.IntN(20) {
		op := &journalv1.Submit{Spec: proto.CloneOf(like.GetSpec()), User: like.GetUser(), Size: 1, Tally: true, IdempotencyKey: fmt.Sprintf("k%d", len(c.submits))}
		op.Spec.Name, op.Spec.Priority, op.Spec.TimeoutMs = "burst", 3, 20
		if s.opts.Seed%16 == 13 {
			op.Size, op.Array, op.Spec.Concurrency, op.Spec.TimeoutMs = 3, true, 0, 2
			if s.chance(0.5) {
				op.User = op.IdempotencyKey
			}
		}
		if op.GetSize() == 1 && like.GetSpec().GetQueue() != "" && s.chance(0.5) {
			op.Spec.Queue = oneOf(s.rng, sharingQueues...)
		}
		if s.chance(0.02) {
			op.Spec.TimeoutMs = 2000 // holds up those behind it
		}
		sub := &submit{key: op.IdempotencyKey, entry: op}
		c.submits = append(c.submits, sub)
		c.send(sub)
	}
}

// checkStart checks that nothing else runs in the slot of a task that starts.
func (q slotQueues) checkStart(w *worker, l *lease) {
	st := q.s.truth.replica
	starting := st.Lease(l.id)
	if starting == nil || starting.SlotQueue() == nil {
		return
	}
	q.s.stats.Queued++
	for _, other := range w.leases {
		held := st.Lease(other.id)
		if other != l && held != nil && held.SlotQueue() == starting.SlotQueue() && len(other.running) > 0 && other.running[0].running {
			q.s.failf("worker %s starts lease %d while lease %d runs in the same slot", w.node, l.id, other.id)
		}
	}
}
