// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"time"

	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
)

// How long a worker is waited for. All four are here, and nowhere else.
const (
	// DefaultWorkerLease: the process is there and says nothing. It may be
	// stopped, swapping, or behind a network that loses packets, and all of these
	// mostly end. Until then its work goes on or will go on.
	DefaultWorkerLease = 30 * time.Second
	// DefaultReconnectGrace: the session has ended without a good-bye. A
	// connection that is merely cut does not end, it is silent; it ends when the
	// kernel of the worker's machine closes it, because the process has died, or
	// when something between resets it, and then the worker is back within its
	// longest pause between two attempts, two seconds, and the time to say Hello.
	DefaultReconnectGrace = 4 * time.Second
	// DefaultReturnGrace: the coordinator itself was away, so that nobody could
	// have said anything to it, whatever became of the sessions. Too long costs
	// the work of a worker that has died meanwhile and is not started again some
	// minutes. Too short runs all tasks of a healthy cluster twice.
	DefaultReturnGrace = 10 * time.Minute
	// A probe is answered at once by a worker that runs and can be reached, so
	// that silence after it says more than silence alone: nothing was asked then.
	// Default: a third of WorkerLease, which is the pace of heartbeats. Together
	// with the second or two that gossip takes to suspect somebody, a machine that
	// vanishes is given up in well under half of its lease. Much less would move
	// the work of machines that swap or are migrated, whose pauses last seconds.
	probeShare = 3
)

// liveness is what is known of a worker that the state counts on. Times are of
// the Boot clock; 0: not.
//
// Only what the worker itself has said, or not said, decides. A hint of gossip
// has the worker asked, no more: it may be wrong, late, or forged by whoever has
// the key, and losing a worker that lives runs its tasks twice.
//
// Nothing here is journaled. A new leader knows nothing of what its predecessor
// had heard, so it waits for everybody as for somebody who has just been heard
// of, and longer.
type liveness struct {
	epoch uint64
	heard time.Duration
	// disconnected is when its session ended without a sign-off. A Hello resets it.
	disconnected time.Duration
	// probed is when a probe was sent that is not answered yet.
	probed time.Duration
	// notBefore: the worker is not declared lost before; notBeforeSet: when that was set.
	notBefore, notBeforeSet time.Duration
}

// livenessTracker decides when a silent worker is declared lost.
type livenessTracker struct {
	opts *Options
	boot func() time.Duration
	// workers has the connected workers by node id.
	workers map[string]liveness
}

// expectWorkers gives all connected workers ReturnGrace to connect to this new leader. They
// go on running their tasks while there is no leader, and granting those to other workers
// would run them twice.
func (t *livenessTracker) expectWorkers(s *state.State) {
	now := t.boot()
	for _, w := range s.Workers() {
		if w.Status != state.NodeReady && w.Status != state.NodeDraining {
			continue
		}
		t.workers[w.NodeID()] = liveness{epoch: w.Epoch, heard: now, notBefore: now + t.opts.ReturnGrace, notBeforeSet: now}
	}
}

// noteEntry updates the liveness of the worker that an entry is about.
func (t *livenessTracker) noteEntry(e *journalv1.Entry) {
	switch op := e.GetOp().(type) {
	case *journalv1.Entry_WorkerHello:
		h := op.WorkerHello.GetHello()
		t.workers[h.GetNodeId()] = liveness{epoch: h.GetEpoch(), heard: t.boot()}
	case *journalv1.Entry_WorkerReport:
		t.touch(op.WorkerReport.GetNodeId(), op.WorkerReport.GetEpoch())
	case *journalv1.Entry_WorkerLost:
		delete(t.workers, op.WorkerLost.GetNodeId())
	case *journalv1.Entry_WorkerLeft:
		delete(t.workers, op.WorkerLeft.GetNodeId())
	}
}

// touch renews a worker's lease with the coordinator.
func (t *livenessTracker) touch(node string, epoch uint64) {
	l, ok := t.workers[node]
	if !ok || l.epoch != epoch {
		return
	}
	now := t.boot()
	l.heard, l.probed = now, 0
	// What comes right after this process was away may have waited in a socket
	// for all of that time, and the worker may be trying to connect elsewhere.
	if now-l.notBeforeSet > t.opts.ReconnectGrace {
		l.notBefore = 0
	}
	t.workers[node] = l
}

// suspect implements Core.Suspect.
func (t *livenessTracker) suspect(node string, epoch uint64) (probe bool) {
	l, ok := t.workers[node]
	if !ok || l.epoch != epoch || l.disconnected > 0 || l.probed > 0 {
		return false
	}
	l.probed = t.boot()
	t.workers[node] = l
	return true
}

// disconnected implements Core.Disconnected.
func (t *livenessTracker) disconnected(node string, epoch uint64) {
	l, ok := t.workers[node]
	if !ok || l.epoch != epoch || l.disconnected > 0 {
		return
	}
	l.disconnected, l.probed = t.boot(), 0
	t.workers[node] = l
}

// declareLost journals the loss of the workers that were silent past their deadline.
func (t *livenessTracker) declareLost(s *state.State, propose proposeFunc, now time.Duration, wall time.Time) {
	away := 0
	for _, l := range t.workers {
		if l.disconnected > 0 || l.probed > 0 {
			away++
		}
	}
	outage := isMassOutage(away, len(t.workers))
	for _, w := range s.Workers() { // in a fixed order
		l, ok := t.workers[w.NodeID()]
		if !ok || now < t.deadline(l, outage) {
			continue
		}
		silent := max(now-max(l.heard, l.disconnected), 0).Milliseconds()
		// Refused if the worker is not known under this epoch: then there is
		// nothing to lose.
		_ = propose(&journalv1.Entry{Op: &journalv1.Entry_WorkerLost{
			WorkerLost: &journalv1.WorkerLost{NodeId: w.NodeID(), Epoch: l.epoch, AtMs: wall.UnixMilli(), SilentMs: silent},
		}})
		delete(t.workers, w.NodeID())
	}
}

// deadline is when the worker is given up unless something is heard of it.
// outage: see isMassOutage; then only the whole lease counts.
func (t *livenessTracker) deadline(l liveness, outage bool) time.Duration {
	d := l.heard + t.opts.WorkerLease
	if l.disconnected > 0 && !outage {
		d = min(d, l.disconnected+t.opts.ReconnectGrace)
	}
	if l.probed > 0 && !outage {
		d = min(d, l.probed+t.opts.ProbeGrace)
	}
	return max(d, l.notBefore)
}

// isMassOutage says that three workers or more, and more than half of all, have no session
// or do not answer. Then this machine's network is more likely at fault than that they
// all died within seconds, and each gets its whole lease.
func isMassOutage(away, known int) bool { return away >= 3 && 2*away > known }

// discountPause takes the time in which this process did not run, stopped, starved or
// suspended with its machine, off the silence of workers: what they said waits
// in its sockets. Counted, it would give up every worker of the cluster for lost
// at once, and run all their tasks again.
//
// After a short while of that kind the sessions still stand, and some may have
// been ended by the other side. After a longer one than the lease all of them
// have been, and the workers may be at their longest pause between attempts:
// that is an absence like any other.
func (t *livenessTracker) discountPause(gap, now time.Duration) {
	grace := min(t.opts.WorkerLease, t.opts.ReturnGrace)
	if gap >= t.opts.WorkerLease {
		grace = t.opts.ReturnGrace
	}
	for node, l := range t.workers {
		l.heard = min(l.heard+gap, now)
		if l.disconnected > 0 {
			l.disconnected = min(l.disconnected+gap, now)
		}
		if l.probed > 0 {
			l.probed = min(l.probed+gap, now)
		}
		if gap >= t.opts.ReconnectGrace {
			l.notBefore, l.notBeforeSet = max(l.notBefore, now+grace), now
		}
		t.workers[node] = l
	}
}
