// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"cmp"
	"context"
	"sync"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/runner"
	"github.com/volley-batch/volley/worker/spot"
)

const (
	// noMore is how long before the end of the machine it takes no more work. Maintenance
	// is told weeks ahead.
	noMore = 10 * time.Minute
	// saveEarly is how long before it tasks with checkpoints are stopped: what they have
	// come to is stored then, and goes on elsewhere. Notices of Spot instances come later
	// than that, so it is at once.
	saveEarly = 3 * time.Minute
	// endMargin is what other tasks have beside their grace. They lose all that they have
	// done, so they run for as long as they can: many end by themselves.
	endMargin = 10 * time.Second
	// afterAdvice is how long a worker takes no more work when its machine is only more
	// likely than others to go.
	afterAdvice = 10 * time.Minute
)

// notices is what the machine was told of its end.
type notices struct {
	hold  map[string]spot.Notice
	since map[string]time.Time // when it was first told
}

// outlook is what the notices say about the machine's end: the time that is left, and how long
// before the end the worker takes no more work (noMore) and stops tasks with checkpoints (save).
type outlook struct {
	left, noMore, save time.Duration
	end                time.Time // zero: nobody knows of one
}

// of is the outlook of one notice. If the worker's time was limited from its beginning, it may be
// short: then the last sixth of it at most is spent without new work.
func (n *notices) of(id string, m spot.Notice) outlook {
	o := outlook{time.Until(m.Deadline), noMore, saveEarly, m.Deadline}
	if m.Source == spot.LimitSource {
		all := m.Deadline.Sub(n.since[id])
		o.noMore = min(o.noMore, max(all/6, time.Minute))
		o.save = min(o.save, max(all/12, 20*time.Second))
	}
	return o
}

// operator is the source of what `volley node preempt` says.
const operator = "operator"

// longestTrial is what an operator can say at most. Longer is his word that the machine stays:
// older workers understand that as well.
const longestTrial = time.Hour

// notePreemption applies `volley node preempt`. Called under mu, so it must not wait: if many
// come at once, one of them is enough.
func (a *Agent) notePreemption(in time.Duration) {
	at := time.Now().Add(in)
	select {
	case a.noticed <- spot.Notice{ID: operator, Kind: spot.Preempt, Source: operator, Reason: "volley node preempt", At: at, Deadline: at, Withdrawn: in > longestTrial}:
	default:
	}
}

// noticeLoop reads notices of the machine's end, and acts on them until the context ends.
func (a *Agent) noticeLoop(ctx context.Context) {
	var watch sync.WaitGroup
	defer watch.Wait()
	if a.cfg.Notices != nil {
		watch.Go(func() {
			if err := spot.Watch(ctx, *a.cfg.Notices, func(n spot.Notice) {
				select {
				case a.noticed <- n:
				case <-ctx.Done():
				}
			}); err != nil {
				a.log.Error("no notices of the machine's end are read", "error", err)
			}
		})
	}
	n := notices{map[string]spot.Notice{}, map[string]time.Time{}}
	look := time.NewTimer(0)
	defer look.Stop()
	for {
		select {
		case m := <-a.noticed:
			if _, known := n.hold[m.ID]; m.Withdrawn && !known {
				continue
			}
			n.take(m)
			if m.Withdrawn {
				a.log.Info("the machine stays after all", "kind", m.Kind, "source", m.Source)
			} else {
				a.log.Warn("the machine may go", "kind", m.Kind, "at", m.At, "source", m.Source, "reason", m.Reason)
			}
		case <-look.C:
		case <-ctx.Done():
			return
		}
		look.Reset(a.handleNotices(&n))
	}
}

func (n *notices) take(m spot.Notice) {
	if m.Withdrawn {
		delete(n.hold, m.ID)
		return
	}
	n.hold[m.ID] = m
	if _, ok := n.since[m.ID]; !ok {
		n.since[m.ID] = time.Now()
	}
}

// left is how long the machine stays, and whether more work should come: false also when
// nothing is decided, but others are the better place for it.
func (n *notices) left() (o outlook, more bool) {
	o, more = outlook{1 << 62, noMore, saveEarly, time.Time{}}, true
	for id, m := range n.hold {
		if m.Source == operator && time.Since(m.Deadline) > endMargin {
			delete(n.hold, id) // it was a trial: the machine is still here
			continue
		}
		if m.Kind.Ends() && !m.Deadline.IsZero() {
			if next := n.of(id, m); next.left < o.left {
				o = next
			}
		}
		if m.Kind == spot.Rebalance && time.Since(n.since[id]) < afterAdvice {
			more = false
		}
	}
	return o, more && o.left > o.noMore
}

func graceOf(spec *volleyv1.JobSpec) time.Duration {
	return cmp.Or(time.Duration(spec.GetGraceMs())*time.Millisecond, runner.DefaultGrace)
}

// handleNotices stops new work, and then tasks, when the machine's end is near. It returns the
// time until it has to be called again.
func (a *Agent) handleNotices(n *notices) time.Duration {
	o, more := n.left()
	left := o.left
	if end := time.Now().Add(left); left <= o.noMore {
		a.machineEnd.Store(&end)
	} else {
		a.machineEnd.Store(nil)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.setMachineEnd(o.end, n.takenAway())
	if a.stopping {
		return time.Hour
	}
	if a.machineLeaving == more {
		a.machineLeaving, a.machineWasLeaving = !more, true
		if s := a.session; s != nil {
			s.nudge()
		}
	}
	if left > o.noMore {
		return min(time.Minute, left-o.noMore)
	}
	if left <= saveEarly {
		a.procs.hurryOutput()
	}
	for l := range a.allLeases {
		a.handBack(l, nil)
	}
	reason := "its machine is about to go"
	for _, s := range a.slots {
		if s.lease == nil || s.held.Stopping() {
			continue
		}
		spec := s.task.Spec
		need := graceOf(spec)
		if c := spec.GetCheckpoint(); c.GetSignal() != "" || c.GetHook() != "" {
			need *= 2 // it is called first
		}
		if left <= need+endMargin || spec.GetCheckpoint() != nil && left <= o.save {
			a.log.Warn("stopping a task", "job", s.task.JobID, "index", s.task.Index, "reason", reason, "left", left.Round(time.Second))
			a.preemptSlot(s, reason)
		}
	}
	a.wakeFlusher()
	if n.limited() && (a.busy == 0 && len(a.core.Leases()) == 0 || left <= endMargin/2) {
		a.overOnce.Do(func() { close(a.timeOver) })
	}
	return time.Second
}

// limited says that the time of this worker was limited from the beginning. Machines that
// are taken away may come back, or stay after all, and their workers wait for that.
func (n *notices) limited() bool {
	for _, m := range n.hold {
		if m.Source == spot.LimitSource {
			return true
		}
	}
	return false
}

// What the coordinator was last told of new work.
const (
	unknown = iota // this session has not said it
	drains
	ready
)

// toldToDrain is for a new session. An earlier one may have said that there is to be no
// more work, which holds on for this process; it is said again if it still is so, for it may
// have been lost.
func (a *Agent) toldToDrain() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.machineWasLeaving && !a.drain && !a.machineLeaving {
		return drains
	}
	return unknown
}
