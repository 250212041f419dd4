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

// coord is one coordinator with its disk, over all its lives.
type coord struct {
	s    *sim
	id   int
	opts engine.Options
	node *node

	up     bool
	life   uint64
	paused bool
	// waiting is what happened while it was paused.
	waiting []func()
	// wake: there may be something to do for the engine.
	wake bool
	core *engine.Core
	// changed: its state may have, since the invariants were checked.
	changed bool
	// offset is how far its wall clock is off, drift how fast all its clocks go.
	offset        int64
	drift         float64
	bootAt, since int64 // of the last change of drift
	// inbox is what waits for the engine to accept commands.
	inbox []func()

	greeting map[*volleyv1.Hello]*session
	sessions map[uint32]*session
	// ready are the sessions in which leases of multi-node jobs were said to be.
	ready map[uint64]*session

	// expect are the effects of delivered batches that the engine has not
	// released yet.
	expect [][]state.Effect
	// withheld are effects that a planted bug has let out too early, and which
	// are not what the bug is about, by batch.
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

// boot is the clock that is never set. It goes on while the machine is
// suspended.
func (c *coord) boot() time.Duration {
	return time.Duration(c.bootMicros())*time.Microsecond + time.Hour
}

func (c *coord) bootMicros() int64 {
	return c.bootAt + int64(float64(c.s.now-c.since)*(1+c.drift))
}

// early: the run has a bug which lets effects out before their batch is
// durable.
func (c *coord) early() bool {
	return c.s.opts.Bug == BugAckEarly || c.s.opts.Bug == BugGrantEarly
}

func (c *coord) leads() bool { return c.up && c.core.Leading() }

// run does f now, or when the process goes on.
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
	c.s.note("c%d is paused", c.id)
	c.paused = true
}

func (c *coord) resume() {
	if !c.paused {
		return
	}
	c.paused, c.wake = false, true
	c.s.note("c%d goes on", c.id)
	if c.leads() && c.s.chance(0.5) {
		// A question that has come last may be read first.
		c.s.client.fresh(c, 0)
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
	c.begin()
	s.note("c%d starts, term %d, records %d to %d, wall clock off by %d s", c.id, c.node.mem.term, c.node.mem.snapIndex, c.node.mem.last(), c.offset/second)
	c.tick()
}

// begin makes a core that reads the journal from its beginning.
func (c *coord) begin() {
	c.life++
	c.wake = true
	c.inbox, c.expect, c.withheld = nil, nil, nil
	c.greeting, c.sessions = map[*volleyv1.Hello]*session{}, map[uint32]*session{}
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
		if err := c.core.Event(c.wall(), ev); err != nil {
			c.died(err)
			return
		}
		c.plant()
		c.changed = c.changed || ev.Kind == journal.EventLeading || ev.Kind == journal.EventRestore
		if ev.Kind == journal.EventLeading {
			c.s.oracle.leads(c, ev.Index)
			c.loseAll()
		}
	}
	if err := c.core.Flush(c.wall()); err != nil {
		c.died(err)
		return
	}
	if len(c.inbox) > 0 {
		c.wake = c.core.Accepts()
	}
	// What others replay is checked where it is committed, see truth.
	if c.s.err == nil && c.changed {
		c.changed = false
		if err := c.core.State().CheckInvariants(); err != nil {
			c.s.failf("c%d: invariant: %v", c.id, err)
		}
	}
	if c.s.err == nil {
		c.s.oracle.frozenStays(c)
	}
}

// loseAll is BugForgetReturn.
func (c *coord) loseAll() {
	if c.s.opts.Bug != BugForgetReturn {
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
	case BugMultiNodeBeside:
		state.Plant(st, state.FaultMultiNodeBeside)
	default:
	}
}

// died ends a leadership or a life that the journal has ended; anything else is
// a bug.
func (c *coord) died(err error) {
	switch {
	case errors.Is(err, engine.ErrNotLeader):
		c.s.note("c%d leads no longer", c.id)
		c.ended()
		_ = c.node.Close()
		c.begin()
		c.tick()
	case errors.Is(err, journal.ErrFailed), errors.Is(err, journaltest.ErrInjected):
		c.crash(killed)
	default:
		c.s.failf("the engine of c%d has stopped: %v", c.id, err)
	}
}

// ended closes what others have open with this life.
func (c *coord) ended() {
	for _, w := range c.s.workers {
		if x := w.session; x != nil && x.c == c {
			x.coordClosed()
		}
	}
	c.s.client.coordDied(c)
}

// crash ends the process.
func (c *coord) crash(how death) bool {
	if !c.up {
		return false
	}
	s := c.s
	s.note("c%d dies", c.id)
	c.node.crash(how)
	c.ended()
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

// tap sees what is proposed, and lies about what is durable when the planted
// bug is of that kind.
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
	t.c.s.oracle.proposed(t.c, data)
	if t.c.early() {
		t.c.later(0, func() {
			ev := journal.Event{Kind: journal.EventCommitted, Own: true, Records: []journal.Record{{Data: data}}}
			_ = t.c.core.Event(t.c.wall(), ev)
			t.c.wake = true
		})
	}
	return nil
}

// Next leaves out what has been told too early.
func (t *tap) Next() (journal.Event, bool) {
	for {
		ev, ok := t.node.Next()
		if !ok || ev.Kind != journal.EventCommitted || !ev.Own {
			return ev, ok
		}
		if !t.c.early() {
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
				t.c.send(t.c.core.State(), held)
			}
		}
	}
}

func (c *coord) String() string { return fmt.Sprint("c", c.id) }
