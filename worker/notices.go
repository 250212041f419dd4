// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"time"

	"github.com/volley-batch/volley/worker/spot"
)

const (
	// drainBefore is how long before the machine's end the worker stops taking work. Maintenance is
	// announced weeks ahead.
	drainBefore = 10 * time.Minute
	// saveBefore is how long before the end tasks with checkpoints are stopped, so that their progress is
	// stored and they continue elsewhere. Spot notices come later than that, so there it means at once.
	saveBefore = 3 * time.Minute
	// endMargin is how long before the end the grace period of other tasks is over. They lose all their
	// work, so they run for as long as possible; many finish in time.
	endMargin = 10 * time.Second
	// drainAfterRebalance is how long a worker takes no work after a notice that its machine is merely at
	// higher risk.
	drainAfterRebalance = 10 * time.Minute

	// operatorSource is the source of the notices of `volley node preempt`.
	operatorSource = "operator"
	// maxOperatorDelay is the longest delay of such a notice. A longer one cancels it, which older workers
	// understand too.
	maxOperatorDelay = time.Hour
)

// outlook is what the notices say about the machine's end: the time left, and how long before the end the
// worker stops taking work and stops tasks with checkpoints.
type outlook struct {
	left, drainBefore, saveBefore time.Duration
	end                           time.Time // zero: none is known
}

// notices are the current notices of the machine's end, by id.
type notices struct {
	active map[string]spot.Notice
	since  map[string]time.Time // when each first arrived
}

// update adds, replaces or cancels a notice.
func (n *notices) update(m spot.Notice) {
	if m.Withdrawn {
		delete(n.active, m.ID)
		return
	}
	n.active[m.ID] = m
	if _, ok := n.since[m.ID]; !ok {
		n.since[m.ID] = time.Now()
	}
}

// outlook returns the outlook of the nearest end, and whether the worker should take more work. more is
// also false if no end is certain but other workers are a safer place.
func (n *notices) outlook() (o outlook, more bool) {
	o, more = outlook{1 << 62, drainBefore, saveBefore, time.Time{}}, true
	for id, m := range n.active {
		if m.Source == operatorSource && time.Since(m.Deadline) > endMargin {
			delete(n.active, id) // it was a drill: the machine is still here
			continue
		}
		if m.Kind.Ends() && !m.Deadline.IsZero() {
			if next := n.outlookOf(id, m); next.left < o.left {
				o = next
			}
		}
		if m.Kind == spot.Rebalance && time.Since(n.since[id]) < drainAfterRebalance {
			more = false
		}
	}
	return o, more && o.left > o.drainBefore
}

// outlookOf returns the outlook of one notice. A time limit that was set from the start may be short, so
// at most its last sixth is spent without new work.
func (n *notices) outlookOf(id string, m spot.Notice) outlook {
	o := outlook{time.Until(m.Deadline), drainBefore, saveBefore, m.Deadline}
	if m.Source == spot.LimitSource {
		all := m.Deadline.Sub(n.since[id])
		o.drainBefore = min(o.drainBefore, max(all/6, time.Minute))
		o.saveBefore = min(o.saveBefore, max(all/12, 20*time.Second))
	}
	return o
}

// isReclaimed reports whether the cloud takes the machine away, as opposed to its operator or its time
// limit. Notices from files and commands count too: they stand in for clouds that we do not know, and it
// is up to the coordinator to check whether the machine is a Spot instance.
func (n *notices) isReclaimed() bool {
	for _, m := range n.active {
		if m.ByOwner || m.Source == operatorSource || m.Source == spot.LimitSource {
			continue
		}
		if m.Kind == spot.Preempt || m.Kind == spot.Deadline {
			return true
		}
	}
	return false
}

// hasTimeLimit reports whether the worker's time was limited from the start. Only then does it exit by
// itself: a reclaimed machine may come back or stay after all.
func (n *notices) hasTimeLimit() bool {
	for _, m := range n.active {
		if m.Source == spot.LimitSource {
			return true
		}
	}
	return false
}
