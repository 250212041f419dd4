// SPDX-License-Identifier: Apache-2.0

package sim

import (
	"cmp"
	"fmt"
	"slices"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
	"github.com/volley-batch/volley/worker/core"
)

// worker is one node and its worker process, over all its lives. Its rules are those of real
// workers, see package core; its processes, disk and supervisor are simulated.
type worker struct {
	s    *sim
	node string
	addr int
	cap  int64
	// hint is which coordinator to try next; -1: any.
	hint int
	// wellSince is when the last trouble of its own ended: death, pause, a cut or
	// broken connection.
	wellSince int64
	// forsaken is when it last gave up, or was made to, what it held: by the death
	// of its process, by being lost, or by a Hello that was overtaken.
	// What was granted by then may still be on its way to it.
	forsaken      int64
	forsakenLease uint64

	// alive: its supervisor, or the process that is both. agent: the agent.
	alive, agent bool
	// paused: its machine stands still; stopped: its agent does.
	paused, stopped bool
	// waiting is what happened meanwhile.
	waiting []func()
	// drift is how fast its clocks go.
	drift         float64
	bootAt, since int64 // of the last change of drift
	held          held
	// lost is the newest lease that was granted when it was last given up for
	// lost, in its present life as an agent.
	lost  uint64
	epoch uint64
	// life numbers the processes that own the tasks, epoch the agents.
	life    uint64
	session *session
	welcome bool
	ttl     int64
	beating int // number of the heartbeat timer that counts
	drained bool
	leaving bool
	// spares: it has said that leases leave room.
	spares bool

	devices []*volleyv1.Device // of this process; elements are replaced, not changed
	jobs    map[uint64]*volleyv1.JobSpec
	// core is the memory of its agent; nil: there is none.
	core *core.Core[*lease]
	// leases are those that the agent holds or the supervisor has tasks of, in the order of arrival.
	leases []*lease
	// ends are tasks that have ended and are in no report yet. The supervisor keeps them.
	ends     []*exec
	spool    []*volleyv1.Report
	flushing bool
	offset   int64
}

// lease is what a worker has of one lease.
type lease struct {
	id, job  uint64
	attempt  uint32 // 0: only results of an earlier process are left of it
	parallel uint32
	devices  []string
	share    uint32
	running  []*exec
	// held is the lease in the agent's core.
	held *core.Lease[*lease]
	// multiNode: its ranks start together, at a start. ready: they could.
	multiNode, ready, start bool
	// changed: a task has started or ended since the last report.
	changed bool
}

func newWorker(s *sim, i int) *worker {
	w := &worker{s: s, addr: len(s.coords) + i, hint: -1, node: fmt.Sprintf("n%d", i), cap: int64(1000 * (1 + s.rng.IntN(4)))}
	if i == 0 {
		w.cap = 4000 // large enough for every task
	}
	w.offset = s.between(0, 3*second) - second
	w.drift = (s.rng.Float64() - 0.5) / 100
	w.ttl = 8 * second // until it is told
	return w
}

func (w *worker) start() {
	if w.alive {
		return
	}
	w.alive, w.agent, w.paused, w.stopped, w.waiting = true, true, false, false, nil
	w.welcome, w.drained, w.leaving = false, false, false
	w.held = held{}
	w.epoch++
	w.life++
	w.trouble()
	w.forsake()
	w.jobs, w.leases, w.ends = map[uint64]*volleyv1.JobSpec{}, nil, nil
	w.flushing = false
	w.s.devices.appear(w)
	if w.s.chance(0.3) {
		w.spool = nil // its disk is new
	}
	w.startAgent()
	w.s.note("worker %s starts, epoch %d, %d reports in its spool", w.node, w.epoch, len(w.spool))
	w.connect()
	w.keepTelling()
}

// startAgent makes the core of a new agent, which takes over the spool and what the supervisor has.
func (w *worker) startAgent() {
	w.core = core.New(core.Config[*lease]{NewData: w.attachLease, Wake: w.newsSoon})
	w.spool = slices.DeleteFunc(w.spool, func(m *volleyv1.Report) bool {
		r, err := w.core.Restore(m)
		if err != nil {
			w.s.failf("worker %s cannot read its spool: %v", w.node, err)
		}
		return r == nil
	})
	for _, l := range w.leases {
		for _, e := range l.running {
			w.core.Adopt(l.id, &e.task, e.index, 1, e.attempt)
		}
	}
	for _, e := range w.ends {
		w.reportEnd(w.core.Adopt(e.lease, &e.task, e.index, 1, e.attempt).Data, e)
	}
}

// attachLease finds or makes what the simulator keeps with a lease of the core.
func (w *worker) attachLease(held *core.Lease[*lease]) *lease {
	l := w.lease(held.ID())
	if l == nil {
		l = &lease{id: held.ID()}
		w.leases = append(w.leases, l)
	}
	l.held, held.HasMetric = held, true
	return l
}

// pruneLeases forgets the leases that neither agent nor supervisor has anything of.
func (w *worker) pruneLeases() {
	w.leases = slices.DeleteFunc(w.leases, func(l *lease) bool {
		return len(l.running) == 0 && (w.core == nil || w.core.Lease(l.id) == nil) &&
			!slices.ContainsFunc(w.ends, func(e *exec) bool { return e.lease == l.id })
	})
}

func (w *worker) forsake() { w.forsaken, w.forsakenLease = w.s.now, w.s.truth.lastLease }

// trouble notes that the worker is, or was until now, not well.
func (w *worker) trouble() { w.wellSince = w.s.now }

// well says since when nothing was wrong with the worker or its network.
func (w *worker) well() (since int64, ok bool) {
	if !w.idle() {
		return 0, false
	}
	for _, c := range w.s.coords {
		if !w.s.net.both(w.addr, c.id) {
			return 0, false
		}
	}
	return w.wellSince, true
}

// kill ends the process and its tasks.
func (w *worker) kill() {
	if !w.alive {
		return
	}
	w.trouble()
	w.s.note("worker %s dies", w.node)
	w.alive, w.waiting = false, nil
	for _, l := range w.leases {
		for _, e := range l.running {
			w.s.oracle.aborted(e)
		}
	}
	if x := w.session; x != nil {
		w.session = nil
		x.drop()
	}
}

// run does f now, or when the process goes on.
func (w *worker) run(epoch uint64, f func()) {
	switch {
	case !w.alive || !w.agent || w.epoch != epoch:
	case w.paused, w.stopped:
		w.waiting = append(w.waiting, f)
	default:
		f()
	}
}

// laterTask runs f after a while, whichever agent there is then, and if there is
// none.
func (w *worker) laterTask(delay int64, f func()) {
	life := w.life
	w.s.after(delay, func() {
		switch {
		case w.life != life || !w.alive:
		case w.paused:
			w.waiting = append(w.waiting, f)
		case w.held.now:
			w.held.ends = append(w.held.ends, f)
		default:
			f()
		}
	})
}

// later runs f in this process after a while.
func (w *worker) later(delay int64, f func()) {
	epoch := w.epoch
	w.s.after(delay, func() { w.run(epoch, f) })
}

// receive handles a message of the coordinator, in the protocol's order.
func (w *worker) receive(x *session, m *volleyv1.ConnectResponse) {
	w.run(x.epoch, func() {
		if w.session != x || x.closed {
			return
		}
		x.heard = w.boot()
		w.core.Receive(m, w.moment())
		w.spool = slices.DeleteFunc(w.spool, func(r *volleyv1.Report) bool { return r.GetSeq() <= w.core.Acknowledged() })
		w.pruneLeases()
		if m.Welcome != nil {
			w.welcome = true
			w.ttl = m.GetWelcome().GetLeaseTtlMs() * millisecond
			w.beating++
			w.beat(x, w.beating)
			if w.s.opts.Bug == BugWelcomeFirst {
				w.tell()
				w.kick()
			}
		}
		for _, j := range m.GetJobs() {
			w.jobs[j.GetJob()] = j.GetSpec()
		}
		for _, g := range m.GetGrants() {
			w.grant(g)
		}
		for _, g := range m.GetGangStarts() {
			w.startMultiNode(g)
		}
		for _, r := range m.GetRevokes() {
			w.revoke(r)
		}
		for _, id := range m.GetForgetJobs() {
			delete(w.jobs, id)
		}
		if m.Welcome != nil {
			w.tell() // what is void is gone now
			for _, l := range w.leases {
				w.sayReady(l)
			}
		}
		w.sendReports()
		w.kick()
		w.mayLeave()
	})
}

func (w *worker) lease(id uint64) *lease {
	for _, l := range w.leases {
		if l.id == id {
			return l
		}
	}
	return nil
}

func (w *worker) grant(g *volleyv1.Grant) {
	held, added, err := w.core.Grant(g)
	switch {
	case err != nil || len(g.GetRuns()) == 0 || g.GetParallel() == 0:
		w.s.failf("worker %s gets a malformed grant %v", w.node, g)
		return
	case w.jobs[g.GetJob()] == nil:
		w.s.failf("worker %s gets a grant of job %d before its spec", w.node, g.GetJob())
		return
	}
	l := held.Data
	if l.attempt == 0 {
		l.job, l.attempt, l.devices, l.share, l.multiNode = g.GetJob(), g.GetAttempt(), g.GetDevices(), cmp.Or(g.GetShareMilli(), 1000), g.Gang != nil
		if l.multiNode {
			w.prepareMultiNode(l)
		}
	}
	if !slices.Equal(l.devices, g.GetDevices()) {
		w.s.failf("worker %s: lease %d has devices %v; a grant adds with %v", w.node, l.id, l.devices, g.GetDevices())
	}
	if l.job != g.GetJob() || l.attempt != g.GetAttempt() {
		w.s.failf("worker %s: lease %d is of job %d, attempt %d; a grant adds job %d, attempt %d", w.node, l.id, l.job, l.attempt, g.GetJob(), g.GetAttempt())
		return
	}
	w.s.note("worker %s gets lease %d: job %d, attempt %d, %v, parallel %d", w.node, l.id, l.job, l.attempt, g.GetRuns(), g.GetParallel())
	l.parallel = g.GetParallel()
	// The core passes over what it holds, which would hide the coordinator's mistake.
	repeated, _ := sharding.ParsePacked(g.GetRuns())
	repeated.Subtract(added)
	for i := range repeated.All() {
		if w.s.oracle.log(l.job, i).leases[l.id] != 0 {
			w.s.failf("worker %s is granted %d:%d under lease %d, under which it has started it before", w.node, l.job, i, l.id)
			return
		}
	}
	if w.leaving {
		w.core.HandBack(held, nil)
	}
}

func (w *worker) revoke(r *volleyv1.Revoke) {
	revoked, err := w.core.Revoke(r)
	if err != nil {
		w.s.failf("worker %s gets a malformed revoke: %v", w.node, err)
	}
	if revoked.Lease == nil {
		return
	}
	l := revoked.Lease.Data
	w.s.note("worker %s loses %v of lease %d, kill %v, drop %v", w.node, r.GetRuns(), l.id, r.GetKill(), r.GetDrop())
	if r.GetDrop() {
		w.abortTasks(l, core.Killed)
		w.ends = slices.DeleteFunc(w.ends, func(e *exec) bool { return e.lease == l.id })
		w.pruneLeases()
		return
	}
	for _, e := range l.running {
		if r.GetKill() && revoked.Covers(&e.task) {
			e.killed, e.over = true, true
			e.task.Stop(core.Killed)
			w.laterTask(w.s.between(0, 200*millisecond), func() { w.ended(l, e) })
		}
	}
}

// abortTasks has the agent end the processes of a lease at once.
func (w *worker) abortTasks(l *lease, cause core.StopCause) {
	for _, e := range l.running {
		w.s.oracle.aborted(e)
		e.task.Stop(cause)
		w.core.Finish(l.held, &e.task, w.resultOf(e, volleyv1.Outcome_OUTCOME_KILLED, 143))
	}
	l.running = nil
}

// leave is an orderly end: hand back, stop what runs, report, say good-bye.
func (w *worker) leave() bool {
	if !w.idle() {
		return false
	}
	w.trouble()
	w.s.note("worker %s leaves", w.node)
	w.leaving = true
	for _, l := range w.core.Leases() {
		w.core.HandBack(l, nil)
		w.abortTasks(l.Data, core.Moved)
	}
	w.cut()
	w.sendReports()
	w.mayLeave()
	return true
}

func (w *worker) mayLeave() {
	if !w.leaving || !w.agent || w.stopped || w.session == nil || !w.welcome || len(w.spool) > 0 || len(w.leases) > 0 {
		return
	}
	w.session.up(&volleyv1.ConnectRequest{Bye: true})
	w.alive = false
	w.s.note("worker %s has left", w.node)
	w.session.closed = true
	w.session = nil
}
