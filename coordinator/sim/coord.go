// SPDX-License-Identifier: Apache-2.0

package sim

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/journal"
	"github.com/volley-batch/volley/coordinator/journal/journaltest"
	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// coord is one coordinator with its disk, across restarts.
type coord struct {
	s    *sim
	id   int
	opts engine.Options
	node *node

	up     bool
	life   uint64
	paused bool
	// waiting has the events that arrived while it was paused.
	waiting []func()
	// wake is set when the engine may have work to do.
	wake bool
	core *engine.Core
	// changed is set if the state may have changed since the invariants were
	// checked.
	changed bool
	// offset is how far its wall clock is off, drift how fast all its clocks go.
	offset        int64
	drift         float64
	bootAt, since int64 // of the last change of drift
	// inbox has the commands that wait for the engine.
	inbox []func()

	pending  map[*volleyv1.Hello]*session
	sessions map[uint32]*session
	// ready has the session in which each lease of a multi-node job was reported
	// as ready.
	ready map[uint64]*session

	// expect are the effects of delivered batches that the engine has not
	// released yet.
	expect [][]state.Effect
	// withheld are effects that were released early by a planted bug that is not
	// about them, by batch. They are sent when the batch is durable.
	withheld [][]state.Effect
}

func newCoord(s *sim, id int, o engine.Options) *coord {
	c := &coord{s: s, id: id, opts: o, drift: (s.rng.Float64() - 0.5) / 100}
	c.opts.Boot = c.boot
	c.node = newNode(s, c)
	return c
}

func (c *coord) wall() time.Time {
	return base.Add(time.Duration(c.s.now+c.offset) * time.Microsecond)
}

// boot returns the monotonic clock, which keeps running during a pause.
func (c *coord) boot() time.Duration {
	return time.Duration(c.bootMicros())*time.Microsecond + time.Hour
}

func (c *coord) bootMicros() int64 {
	return c.bootAt + int64(float64(c.s.now-c.since)*(1+c.drift))
}

// releasesEarly reports whether the planted bug releases effects before their
// batch is durable.
func (c *coord) releasesEarly() bool {
	return c.s.opts.Bug == BugAckEarly || c.s.opts.Bug == BugGrantEarly
}

func (c *coord) leads() bool { return c.up && c.core.Leading() }

// run calls f now, or when the process resumes; never if it has restarted.
func (c *coord) run(life uint64, f func()) {
	switch {
	case !c.up || c.life != life:
	case c.paused:
		c.waiting = append(c.waiting, f)
	default:
		f()
	}
}

// later runs f in this process after a while.
func (c *coord) later(delay int64, f func()) {
	life := c.life
	c.s.after(delay, func() { c.run(life, f) })
}

func (c *coord) pause() {
	c.s.tracef("c%d is paused", c.id)
	c.paused = true
}

func (c *coord) resume() {
	if !c.paused {
		return
	}
	c.paused, c.wake = false, true
	c.s.tracef("c%d resumes", c.id)
	if c.leads() && c.s.chance(0.5) {
		// The last request to arrive may be handled first.
		c.s.client.checkReadIsFresh(c, 0)
	}
	life := c.life
	for len(c.waiting) > 0 && c.up && !c.paused && c.life == life {
		f := c.waiting[0]
		c.waiting = c.waiting[1:]
		f()
	}
}

func (c *coord) start() {
	s := c.s
	if c.up || s.err != nil {
		return
	}
	// A process that starts may find another wall clock than the one before.
	c.offset += s.between(0, 4*second) - second
	c.up, c.paused, c.waiting = true, false, nil
	c.openEngine()
	s.tracef("c%d starts, term %d, records %d to %d, wall clock off by %d s", c.id, c.node.mem.term, c.node.mem.snapIndex, c.node.mem.last(), c.offset/second)
	c.tick()
}

// openEngine creates an engine that replays the journal from its beginning.
func (c *coord) openEngine() {
	c.life++
	c.wake = true
	c.inbox, c.expect, c.withheld = nil, nil, nil
	c.pending, c.sessions = map[*volleyv1.Hello]*session{}, map[uint32]*session{}
	c.ready = map[uint64]*session{}
	c.node.open()
	c.core = engine.NewCore(&tap{node: c.node, c: c, life: c.life}, "sim", c.opts, c.release)
	c.plant()
}

func (c *coord) tick() {
	c.core.Tick(c.wall())
	c.wake = true
	c.later(c.s.between(20*millisecond, 250*millisecond), c.tick)
}

// pump does what engine.Run does after each wake-up.
func (c *coord) pump() {
	if !c.up || c.paused || !c.wake || c.s.err != nil {
		return
	}
	c.wake = false
	for len(c.inbox) > 0 && (c.core.Accepts() || !c.core.Leading()) {
		f := c.inbox[0]
		c.inbox = c.inbox[1:]
		f()
		c.changed = true
	}
	j := &tap{node: c.node, c: c, life: c.life}
	for {
		ev, ok := j.Next()
		if !ok {
			break
		}
		if err := c.core.HandleJournalEvent(c.wall(), ev); err != nil {
			c.handleEngineError(err)
			return
		}
		c.plant()
		c.changed = c.changed || ev.Kind == journal.EventLeading || ev.Kind == journal.EventRestore
		if ev.Kind == journal.EventLeading {
			c.s.oracle.checkNewLeader(c, ev.Index)
			c.plantNoGrace()
		}
	}
	if err := c.core.Flush(c.wall()); err != nil {
		c.handleEngineError(err)
		return
	}
	if len(c.inbox) > 0 {
		c.wake = c.core.Accepts()
	}
	// Replayed records are checked when they commit; see truth.
	if c.s.err == nil && c.changed {
		c.changed = false
		if err := c.core.State().CheckInvariants(); err != nil {
			c.s.failf("c%d: invariant: %v", c.id, err)
		}
	}
	if c.s.err == nil {
		c.s.oracle.checkFrozenState(c)
		c.s.truth.events.compare(c)
	}
}

// plantNoGrace implements BugNoGrace: a new leader declares all workers lost.
func (c *coord) plantNoGrace() {
	if c.s.opts.Bug != BugNoGrace {
		return
	}
	for _, w := range slices.Clone(c.core.State().Workers()) {
		if w.Status == state.NodeReady || w.Status == state.NodeDraining {
			c.core.Do(c.wall(), &journalv1.Entry{Op: &journalv1.Entry_WorkerLost{WorkerLost: &journalv1.WorkerLost{NodeId: w.NodeID(), Epoch: w.Epoch, AtMs: c.wall().UnixMilli()}}}, nil)
		}
	}
}

func (c *coord) plant() { plant(c.s.opts.Bug, c.core.State()) }

func plant(b Bug, st *state.State) {
	switch b {
	case BugDoubleRecord:
		state.Plant(st, state.FaultDoubleRecord)
	case BugUnfenced:
		state.Plant(st, state.FaultUnfenced)
	case BugAdoptedTwice:
		state.Plant(st, state.FaultAdoptedTwice)
	case BugForgetFence:
		state.Plant(st, state.FaultForgetFence)
	case BugDeviceTwice:
		state.Plant(st, state.FaultDeviceTwice)
	case BugPartialMultiNode:
		state.Plant(st, state.FaultPartialMultiNode)
	case BugSingleRank:
		state.Plant(st, state.FaultSingleRank)
	case BugZombieSaves:
		state.Plant(st, state.FaultZombieSaves)
	case BugOverlappingAttempts:
		state.Plant(st, state.FaultMultiNodeBeside)
	default:
	}
}

// handleEngineError handles a loss of leadership or a failed journal. Any other
// error is a bug.
func (c *coord) handleEngineError(err error) {
	switch {
	case errors.Is(err, engine.ErrNotLeader):
		c.s.tracef("c%d has lost leadership", c.id)
		c.closeConnections()
		_ = c.node.Close()
		c.openEngine()
		c.tick()
	case errors.Is(err, journal.ErrFailed), errors.Is(err, journaltest.ErrInjected):
		c.crash(killed)
	default:
		c.s.failf("the engine of c%d has stopped: %v", c.id, err)
	}
}

// closeConnections ends the sessions and calls of this engine.
func (c *coord) closeConnections() {
	for _, w := range c.s.workers {
		if x := w.session; x != nil && x.c == c {
			x.coordStopped()
		}
	}
	c.s.client.coordDied(c)
}

// crash ends the process.
func (c *coord) crash(how crashKind) bool {
	if !c.up {
		return false
	}
	s := c.s
	s.tracef("c%d dies", c.id)
	c.node.crash(how)
	c.closeConnections()
	c.up, c.paused, c.waiting = false, false, nil
	c.inbox, c.expect, c.withheld = nil, nil, nil
	s.stats.Crashes++
	wait := s.between(millisecond, 3*second)
	if s.calm {
		wait = millisecond
	}
	s.after(wait, c.start)
	return true
}

// do hands a command to the engine.
func (c *coord) do(e *journalv1.Entry, reply engine.Reply) {
	c.wake = true
	c.inbox = append(c.inbox, func() {
		c.core.Do(c.wall(), e, func(r state.Result, err error) {
			if errors.Is(err, state.ErrUnknownEntry) {
				c.s.failf("refused as unknown: %v", e)
			}
			if reply != nil {
				reply(r, err)
			}
		})
	})
}

// tap wraps the journal. It shows proposals to the oracle, and reports them as
// durable too early if the planted bug asks for that.
type tap struct {
	*node
	c    *coord
	life uint64
}

func (t *tap) Propose(data []byte) error {
	err := t.node.Propose(data)
	if err != nil {
		return err
	}
	t.c.changed = true
	t.c.s.oracle.checkProposal(t.c, data)
	if t.c.releasesEarly() {
		t.c.later(0, func() {
			ev := journal.Event{Kind: journal.EventCommitted, Own: true, Records: []journal.Record{{Data: data}}}
			_ = t.c.core.HandleJournalEvent(t.c.wall(), ev)
			t.c.wake = true
		})
	}
	return nil
}

// Next skips the records that Propose has already reported as committed.
func (t *tap) Next() (journal.Event, bool) {
	for {
		ev, ok := t.node.Next()
		if !ok || ev.Kind != journal.EventCommitted || !ev.Own {
			return ev, ok
		}
		if !t.c.releasesEarly() {
			for _, r := range ev.Records {
				if all := t.c.s.truth.effects[r.Index]; len(all) > 0 {
					t.c.expect = append(t.c.expect, all)
				}
			}
			return ev, true
		}
		for range ev.Records {
			if len(t.c.withheld) > 0 {
				held := t.c.withheld[0]
				t.c.withheld = t.c.withheld[1:]
				t.c.dispatch(t.c.core.State(), held)
			}
		}
	}
}

func (c *coord) String() string { return fmt.Sprint("c", c.id) }

// hasNewestTerm reports whether no coordinator has seen a later term. The
// decisions of a deposed leader do not count.
func (c *coord) hasNewestTerm() bool {
	for _, o := range c.s.coords {
		if o.node.mem.term > c.node.mem.term {
			return false
		}
	}
	return true
}

// release receives the engine's effects. As in package dispatch, they go to the
// worker's current session, and a Hello attaches its own session and closes the
// older one.
func (c *coord) release(st *state.State, effects []state.Effect) {
	if c.releasesEarly() {
		var now, later []state.Effect
		for _, e := range effects {
			_, ack := e.(state.AckEffect)
			_, grant := e.(state.GrantEffect)
			if ack && c.s.opts.Bug == BugAckEarly || grant && c.s.opts.Bug == BugGrantEarly {
				now = append(now, e)
			} else {
				later = append(later, e)
			}
		}
		c.withheld = append(c.withheld, later)
		effects = now
	} else {
		c.s.oracle.checkReleased(c, effects)
	}
	c.dispatch(st, effects)
}

func (c *coord) dispatch(st *state.State, effects []state.Effect) {
	for _, e := range effects {
		switch e := e.(type) {
		case state.HelloEffect:
			c.attach(e)
		case state.GrantEffect:
			c.s.oracle.noteGrant(e)
			if x := c.sessions[e.Worker]; x != nil {
				x.grant(st, e.Grant)
			}
		case state.RevokeEffect:
			if x := c.sessions[e.Worker]; x != nil {
				x.queueResponse(func(m *volleyv1.ConnectResponse) { m.Revokes = append(m.Revokes, e.Revoke) })
			}
		case state.AckEffect:
			c.s.oracle.noteAck(st, e)
			if x := c.sessions[e.Worker]; x != nil && x.epoch == e.Epoch {
				x.queueResponse(func(m *volleyv1.ConnectResponse) { m.AckedSeq = max(m.AckedSeq, e.Seq) })
			}
		case state.LostEffect:
			c.s.stats.Lost++
			c.s.tracef("%v has declared worker number %d lost", c, e.Worker)
			if x := c.sessions[e.Worker]; x != nil {
				x.closeAtCoord()
			}
		case state.ForgetEffect:
			for _, w := range c.s.workers { // in a fixed order
				if x := w.session; x != nil && x.c == c && c.sessions[x.workerNum] == x {
					delete(x.jobs, e.Job)
					x.queueResponse(func(m *volleyv1.ConnectResponse) { m.ForgetJobs = append(m.ForgetJobs, e.Job) })
				}
			}
		case state.JobEffect:
		}
	}
}

func (c *coord) attach(e state.HelloEffect) {
	x := c.pending[e.Hello]
	delete(c.pending, e.Hello)
	if old := c.sessions[e.Worker]; old != nil {
		delete(c.sessions, e.Worker)
		old.closeAtCoord()
	}
	if x == nil || x.coordClosed {
		return
	}
	x.workerNum, x.number = e.Worker, e.Session
	c.sessions[e.Worker] = x
	o := c.core.Options()
	x.queueResponse(func(m *volleyv1.ConnectResponse) {
		m.Welcome = &volleyv1.Welcome{ClusterId: "sim", LeaseTtlMs: o.WorkerLease.Milliseconds(), EarliestLossMs: o.EarliestLoss().Milliseconds()}
	})
}

// multiNodeReady is the barrier.
func (c *coord) multiNodeReady(x *session, lease uint64) {
	c.core.MultiNodeReady(lease)
	c.ready[lease] = x
	st := c.core.State()
	l := st.Lease(lease)
	if l == nil || len(l.Numbers) == 0 {
		return // ended; the worker gets a revocation, or has got one
	}
	j := st.Job(l.Job)
	if !j.MultiNode().Active() {
		return
	}
	for _, id := range j.Leases() {
		o := st.Lease(id)
		if x := c.ready[id]; o.Running() == 0 && (x == nil || c.sessions[o.Worker] != x) && c.s.opts.Bug != BugStartEarly {
			return
		}
	}
	for _, id := range j.Leases() {
		if x := c.sessions[st.Lease(id).Worker]; x != nil {
			x.queueResponse(func(m *volleyv1.ConnectResponse) {
				m.GangStarts = append(m.GangStarts, &volleyv1.GangStart{LeaseId: id})
			})
		}
	}
}
