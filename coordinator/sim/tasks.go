// SPDX-License-Identifier: Apache-2.0

package sim

import (
	"slices"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/core"
)

// kick starts what may start: as many of each lease as it is allowed, without
// a look at the node's capacity, because the coordinator promises to have
// counted. Only tasks of leases that were dropped could be in the way, and
// these end at once here. Not so after it has said that it leaves room: then the
// coordinator gives more, and counts with the worker to look.
func (w *worker) kick() {
	if !w.agent || w.stopped || w.held.now {
		return
	}
	for _, held := range slices.Clone(w.core.Ready()) {
		l := held.Data
		if l.multiNode && !l.start {
			continue
		}
		for held.HasFreeSlot() && held.Unstarted() > 0 && !w.leaving {
			if w.s.opts.Bug != BugStartsAlone && !w.core.MayStart(w.moment()) {
				w.sendWantedHeartbeat()
				return
			}
			if w.spares && w.busy()+w.jobs[l.job].GetResources().GetCpuMilli() > w.cap {
				break
			}
			w.execute(l)
		}
	}
}

// busy is what the tasks that run take.
func (w *worker) busy() (milli int64) {
	for _, l := range w.leases {
		milli += int64(len(l.running)) * w.jobs[l.job].GetResources().GetCpuMilli()
	}
	return milli
}

// execute starts the next task of a lease.
func (w *worker) execute(l *lease) {
	i, _, _ := l.held.Next()
	e := w.s.oracle.started(w, l, i)
	w.core.Start(l.held, &e.task, 1)
	l.running, l.changed = append(l.running, e), true
	w.s.oracle.devices(w)
	if len(l.devices) > 0 {
		w.s.stats.OnDevices++
		if l.multiNode {
			w.s.stats.RanksOnDevices++
		}
	}
	spec := w.jobs[l.job]
	mean := spec.GetTimeoutMs() * millisecond // the workload says durations here
	if w.s.calm {
		mean = min(mean, 50*millisecond)
	}
	if w.s.chance(0.5) {
		w.newsSoon()
	}
	if holder(spec, i) {
		return
	}
	w.laterTask(w.s.between(mean/10, 4*mean), func() { w.ended(l, e) })
}

// ended is the end of a process.
func (w *worker) ended(l *lease, e *exec) {
	at := slices.Index(l.running, e)
	if at < 0 {
		return // ended before, by a kill
	}
	l.running = slices.Delete(l.running, at, at+1)
	w.s.oracle.stopped(e)
	outcome, exit := volleyv1.Outcome_OUTCOME_UNSPECIFIED, uint32(0)
	got, plain := w.s.devices.outcome(l)
	special := !plain
	switch {
	case e.killed:
		outcome, exit = volleyv1.Outcome_OUTCOME_KILLED, 143
	case special:
		outcome, exit = got, 1
	case w.s.chance(failureRate(w.jobs[l.job], w.s.calm)):
		outcome, exit = volleyv1.Outcome_OUTCOME_FAILED, uint32(pick(w.s, 1, 2, 137))
		if w.s.chance(0.1) {
			outcome = volleyv1.Outcome_OUTCOME_TIMED_OUT
		} else if w.s.chance(0.2) {
			outcome, exit = volleyv1.Outcome_OUTCOME_REQUEUED, 85
		}
	}
	e.succeeded = outcome == volleyv1.Outcome_OUTCOME_UNSPECIFIED
	w.s.note("worker %s ends %d:%d under lease %d: %s", w.node, l.job, e.index, l.id, outcome)
	e.result = w.resultOf(e, outcome, exit)
	e.result.GPU = w.s.devices.use(l)
	w.save(l, e)
	w.ends, l.changed = append(w.ends, e), true
	if w.agent {
		w.reportEnd(l, e)
		w.newsSoon()
	}
	w.kick()
	w.mayLeave()
}

// resultOf is the result of an execution that ends now. Its peak memory says which one it is.
func (w *worker) resultOf(e *exec, outcome volleyv1.Outcome, exit uint32) *core.Result {
	return &core.Result{
		Outcome: outcome, ExitCode: exit, PeakKiB: uint64(e.id),
		StartedAt: w.wallClock(e.at), Duration: time.Duration(w.s.now-e.at) * time.Microsecond,
	}
}

// wallClock is what the worker's clock shows at a time of the simulation.
func (w *worker) wallClock(at int64) time.Time {
	return base.Add(time.Duration(at+w.offset) * time.Microsecond)
}

// reportEnd puts the end of an execution, and its last checkpoint, into the next report.
func (w *worker) reportEnd(l *lease, e *exec) {
	w.reportCheckpoint(e)
	w.core.Finish(l.held, &e.task, e.result)
}
