// SPDX-License-Identifier: Apache-2.0

package sim

import (
	"slices"
	"syscall"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// faultTarget is what a fault hits. Stricter promises hold for parts that never
// fail in a run.
type faultTarget uint8

const (
	ofCoordinators faultTarget = iota
	ofWorkers
	ofNetwork // between workers and coordinators
)

// fault is a fault that can be injected. do returns false if it found no
// target.
type fault struct {
	do     func(in *injector) bool
	target faultTarget
	weight int // relative frequency in the mix
	// several is set if it needs more than one coordinator.
	several bool
}

// mix has the faults of a run without a scenario.
var mix = []fault{
	{do: (*injector).killWorker, target: ofWorkers, weight: 30},
	{do: (*injector).killHalf, target: ofWorkers, weight: 3},
	{do: (*injector).suspendWorker, target: ofWorkers, weight: 12},
	{do: (*injector).stopAgent, target: ofWorkers, weight: 12},
	{do: (*injector).suspendLong, target: ofWorkers, weight: 6},
	{do: (*injector).stopAgentLong, target: ofWorkers, weight: 6},
	{do: (*injector).killAgent, target: ofWorkers, weight: 20},
	{do: (*injector).leaveWorker, target: ofWorkers, weight: 20},
	{do: (*injector).drainWorker, target: ofWorkers, weight: 10},
	{do: (*injector).stepWorkerClock, target: ofWorkers, weight: 5},

	{do: (*injector).overtakeHello, target: ofNetwork, weight: 10},
	{do: (*injector).breakConnection, target: ofNetwork, weight: 25},
	{do: (*injector).cutWorker, target: ofNetwork, weight: 20},
	{do: (*injector).cutOffLong, target: ofNetwork, weight: 4},

	{do: (*injector).powerCutOne, weight: 6},
	{do: (*injector).powerCutAll, weight: 4},
	{do: (*injector).killCoordinator, weight: 6},
	{do: (*injector).breakDisk, weight: 4},
	{do: (*injector).fillDisk, weight: 4},
	{do: (*injector).slowDisk, weight: 4},
	{do: (*injector).flipBit, weight: 4, several: true},
	{do: (*injector).stopCoordinator, weight: 8},
	{do: (*injector).stepClock, weight: 6},
	{do: (*injector).slewClock, weight: 3},
	{do: (*injector).failSnapshot, weight: 4},
	{do: (*injector).split, weight: 48, several: true},
}

// injector injects random faults into a simulation until stopFaults.
type injector struct {
	*sim
	// faults are those of this run; weights is the sum of their weights.
	faults  []fault
	weights int
	// pauses is set if coordinators may be paused.
	pauses bool
	// rolling is set during a rolling restart.
	rolling bool
}

// setFaults selects the faults of this run.
func (in *injector) setFaults() {
	if sc := in.scenario; sc != nil {
		for _, f := range sc.faults {
			in.add(f)
		}
		return
	}
	workers, network, coords := true, true, true
	switch k := in.rng.IntN(4); {
	case k == 0 || in.opts.Only == FaultsOfCoordinators: // workers that never fail must not lose anything
		workers, network = false, false
	case k == 1:
		coords = false
	}
	for _, f := range mix {
		if f.target == ofWorkers && workers || f.target == ofNetwork && network || f.target == ofCoordinators && coords {
			in.add(f)
		}
	}
}

func (in *injector) add(f fault) {
	if f.several && in.size == 1 {
		return
	}
	in.faults = append(in.faults, f)
	in.weights += max(f.weight, 1)
	in.workerFaults = in.workerFaults || f.target == ofWorkers
	in.netFaults = in.netFaults || f.target == ofNetwork
}

// step injects one fault and schedules the next.
func (in *injector) step() {
	if in.calm || len(in.faults) == 0 {
		return
	}
	in.after(in.between(5*millisecond, 1500*millisecond*in.slower), in.step)
	k := in.rng.IntN(in.weights)
	for _, f := range in.faults {
		if k -= max(f.weight, 1); k < 0 {
			if f.do(in) {
				in.stats.Faults++
			}
			return
		}
	}
}

// stopTime returns the length of a pause: mostly seconds, seldom minutes.
func (in *injector) stopTime() int64 {
	if in.chance(0.05) {
		return in.between(second, 600*second)
	}
	return in.between(10*millisecond, 10*second)
}

func (in *injector) randomWorker() *worker { return pick(in.sim, in.workers...) }

func (in *injector) killWorker() bool {
	w := in.randomWorker()
	if !w.alive {
		return false
	}
	w.kill()
	in.after(in.between(10*millisecond, 8*second), w.start)
	return true
}

// killHalf is a cloud provider reclaiming half of the machines.
func (in *injector) killHalf() bool {
	n := 0
	for i, w := range in.workers {
		if i%2 == 0 && w.alive {
			in.after(in.between(0, 10*second), func() {
				w.kill()
				if in.calm {
					in.after(0, w.start)
				} else {
					in.after(in.between(second, 20*second), w.start)
				}
			})
			n++
		}
	}
	return n > 0
}

func (in *injector) suspendWorker() bool { return in.randomWorker().suspend(in.stopTime()) }

func (in *injector) stopAgent() bool { return in.randomWorker().stopAgent(in.stopTime()) }

func (in *injector) killAgent() bool {
	if in.chance(0.15) {
		return in.killAgentLong()
	}
	return in.killAgentShort()
}

// killAgentShort is a restart or an upgrade of an agent.
func (in *injector) killAgentShort() bool { return in.randomWorker().killAgent(in.between(0, second)) }

func (in *injector) killAgentLong() bool {
	return in.randomWorker().killAgent(in.between(second, 40*second))
}

func (in *injector) leaveWorker() bool {
	w := in.randomWorker()
	ok := w.leave()
	in.after(in.between(10*millisecond, 8*second), w.start)
	return ok
}

func (in *injector) drainWorker() bool {
	w := in.randomWorker()
	if !w.isRunning() || w.session == nil || !w.welcomed {
		return false
	}
	w.drained = true
	m := &volleyv1.ConnectRequest{Drain: true}
	if w.epoch%2 == 0 {
		m.Fault = "its health check fails"
	}
	w.session.sendRequest(m)
	return true
}

func (in *injector) stepWorkerClock() bool {
	w := in.randomWorker()
	w.offset += in.clockStep()
	in.tracef("the clock of worker %s is off by %d ms", w.node, w.offset/millisecond)
	return true
}

func (in *injector) clockStep() int64 {
	return pick(in.sim, -3600*second, 3600*second, in.between(0, 10*second), -in.between(0, 10*second))
}

func (in *injector) overtakeHello() bool { return in.randomWorker().reorderHellos() }

func (in *injector) breakConnection() bool {
	w := in.randomWorker()
	if w.session == nil {
		return false
	}
	in.tracef("the connection of worker %s breaks", w.node)
	w.noteFault()
	w.session.drop()
	return true
}

// cutFrom partitions a worker from one coordinator, or from all if at is nil.
// way 1 and 2 cut only one direction.
func (in *injector) cutFrom(w *worker, at *coord, way, times int) {
	var pairs [][2]int
	for _, c := range in.coords {
		if at != nil && c != at {
			continue
		}
		if way != 1 {
			pairs = append(pairs, [2]int{w.addr, c.id})
		}
		if way != 2 {
			pairs = append(pairs, [2]int{c.id, w.addr})
		}
	}
	in.tracef("worker %s is cut off: %v", w.node, pairs)
	in.cut(pairs, times, w.noteFault)
}

// cutWorker partitions a worker from one coordinator or all, in one direction
// or both.
func (in *injector) cutWorker() bool {
	var at *coord
	if in.chance(0.5) {
		at = pick(in.sim, in.coords...)
	}
	in.cutFrom(in.randomWorker(), at, in.rng.IntN(3), in.flaps())
	return true
}

// flaps returns how many times a partition occurs.
func (in *injector) flaps() int {
	if in.chance(0.3) {
		return 2 + in.rng.IntN(8)
	}
	return 1
}

// cut blocks the given directions for a while, the given number of times.
func (in *injector) cut(pairs [][2]int, times int, healed func()) {
	var again func()
	again = func() {
		if in.calm || times == 0 {
			return
		}
		times--
		in.stats.Cuts++
		heal := in.net.cut(pairs)
		in.after(in.between(5*millisecond, 8*second), func() {
			heal()
			healed()
			in.after(in.between(millisecond, 500*millisecond), again)
		})
	}
	again()
}

// split cuts one coordinator off from others, mostly one that leads.
func (in *injector) split() bool {
	one := pick(in.sim, in.coords...)
	if l := in.anyLeader(); l != nil && in.chance(0.4) {
		one = l
	}
	in.splitOff(one, in.rng.IntN(4), in.flaps())
	return true
}

// splitOff partitions a coordinator from the others. way 1 and 2 cut only one
// direction, and 3 spares some coordinators.
func (in *injector) splitOff(one *coord, way, times int) {
	var pairs [][2]int
	for _, c := range in.coords {
		switch {
		case c == one || way == 3 && in.chance(0.5):
		case way == 1:
			pairs = append(pairs, [2]int{one.id, c.id})
		case way == 2:
			pairs = append(pairs, [2]int{c.id, one.id})
		default:
			pairs = append(pairs, [2]int{one.id, c.id}, [2]int{c.id, one.id})
		}
	}
	in.tracef("coordinators are cut off: %v", pairs)
	in.cut(pairs, times, func() {})
}

// randomCoordinator prefers a leader.
func (in *injector) randomCoordinator() *coord {
	if l := in.anyLeader(); l != nil && in.chance(0.5) {
		return l
	}
	return pick(in.sim, in.coords...)
}

func (in *injector) powerCutOne() bool { return in.randomCoordinator().crash(powerCut) }

func (in *injector) powerCutAll() bool {
	in.tracef("the power fails")
	any := false
	for _, c := range in.coords {
		any = c.crash(powerCut) || any
	}
	return any
}

func (in *injector) killCoordinator() bool { return in.randomCoordinator().crash(killed) }

func (in *injector) breakDisk() bool {
	c := in.randomCoordinator()
	if !c.up || c.paused {
		return false
	}
	in.tracef("the disk of %v fails", c)
	c.node.fail(syscall.EIO)
	return true
}

func (in *injector) fillDisk() bool {
	c := in.randomCoordinator()
	in.tracef("the disk of %v is full", c)
	c.node.full = true
	in.after(in.between(10*millisecond, 5*second), func() {
		c.node.full = false
		c.wake = true
	})
	return true
}

func (in *injector) slowDisk() bool {
	c := in.randomCoordinator()
	in.tracef("the disk of %v is slow", c)
	c.node.slow = int64(pick(in.sim, 5, 20, 100))
	in.after(in.between(10*millisecond, 8*second), func() { c.node.slow = 1 })
	return true
}

// flipBit damages a disk, and usually restarts its node so that it is noticed.
func (in *injector) flipBit() bool {
	c := in.randomCoordinator()
	if !c.node.damage() {
		return false
	}
	if in.chance(0.8) {
		in.after(in.between(0, second), func() { c.crash(killed) })
	}
	return true
}

// flipBitOfSecondCopy is the worst moment for flipBit: one follower has missed records, the other
// loses its disk, and the leader, which alone has them now, is cut off from both.
func (in *injector) flipBitOfSecondCopy() bool {
	leader := in.anyLeader()
	if leader == nil || len(in.coords) < 3 {
		return false
	}
	behind, damaged := in.coords[(leader.id+1)%3], in.coords[(leader.id+2)%3]
	in.tracef("%v is cut off from %v", behind, leader)
	heal := in.net.cut([][2]int{{leader.id, behind.id}})
	in.after(in.between(100*millisecond, second), func() {
		heal()
		if !in.calm && damaged.node.damage() {
			in.splitOff(leader, 0, 1)
			damaged.crash(killed)
		}
	})
	return true
}

func (in *injector) stopCoordinator() bool {
	c := in.randomCoordinator()
	if !in.pauses || !c.up || c.paused {
		return false
	}
	c.pause()
	in.after(in.stopTime(), c.resume)
	return true
}

func (in *injector) stepClock() bool {
	c := in.randomCoordinator()
	step := in.clockStep()
	c.offset += step
	in.tracef("the clock of %v is set by %d ms", c, step/millisecond)
	return true
}

// slewClock changes the drift of a machine's clocks, including the monotonic
// one.
func (in *injector) slewClock() bool {
	if in.chance(0.5) {
		w := in.randomWorker()
		w.bootAt, w.since = w.boot(), in.now
		w.drift = (in.rng.Float64() - 0.5) / 100
		in.tracef("the clocks of worker %s go %+.4f faster", w.node, w.drift)
		return true
	}
	c := in.randomCoordinator()
	c.bootAt, c.since = c.bootMicros(), in.now
	c.drift = (in.rng.Float64() - 0.5) / 100
	in.tracef("the clocks of %v go %+.4f faster", c, c.drift)
	return true
}

func (in *injector) failSnapshot() bool {
	in.randomCoordinator().node.failSnap++
	return true
}

// gossipHint makes gossip suspect a worker, rightly or wrongly, and schedules
// the next hint.
func (in *injector) gossipHint() {
	if in.calm {
		return
	}
	in.after(in.between(50*millisecond, 3*second*in.slower), in.gossipHint)
	w := in.randomWorker()
	for _, o := range in.workers {
		if _, ok := o.healthy(); !ok && in.chance(0.5) {
			w = o
		}
	}
	l := in.anyLeader()
	if l == nil {
		return
	}
	l.run(l.life, func() {
		if in.opts.Bug == BugGossipDecides {
			l.do(&journalv1.Entry{Op: &journalv1.Entry_WorkerLost{WorkerLost: &journalv1.WorkerLost{NodeId: w.node, Epoch: w.epoch}}}, nil)
			return
		}
		if x := w.session; x != nil && l.sessions[x.workerNum] == x && l.core.Suspect(w.node, x.epoch, x.number) {
			in.stats.Probes++
			x.probe()
		}
	})
}

func (in *injector) anyFollower() *coord {
	var all []*coord
	for _, c := range in.coords {
		if c.up && !c.leads() {
			all = append(all, c)
		}
	}
	if len(all) == 0 {
		return nil
	}
	return pick(in.sim, all...)
}

// longPause returns 1 s to 10 min.
func (in *injector) longPause() int64 { return in.between(second, 600*second) }

func (in *injector) stopAgentLong() bool { return in.randomWorker().stopAgent(in.longPause()) }

func (in *injector) suspendLong() bool { return in.randomWorker().suspend(in.longPause()) }

// cutOffLong partitions a worker from all coordinators for longer than any
// lease.
func (in *injector) cutOffLong() bool {
	w := in.randomWorker()
	if !w.isRunning() {
		return false
	}
	var pairs [][2]int
	for _, c := range in.coords {
		pairs = append(pairs, [2]int{w.addr, c.id}, [2]int{c.id, w.addr})
	}
	in.tracef("worker %s is cut off from all", w.node)
	in.stats.Cuts++
	heal := in.net.cut(pairs)
	in.after(in.between(5*second, 60*second), func() {
		heal()
		w.noteFault()
	})
	return true
}

// rollingRestart is an upgrade: it restarts the coordinators one by one,
// followers first, and then the workers' agents.
func (in *injector) rollingRestart() bool {
	if in.rolling {
		return false
	}
	in.rolling = true
	order := slices.Clone(in.coords)
	slices.SortStableFunc(order, func(a, b *coord) int {
		switch {
		case a.leads() == b.leads():
			return 0
		case b.leads():
			return -1
		default:
			return 1
		}
	})
	at := int64(0)
	for _, c := range order {
		in.after(at, func() { c.crash(closed) })
		at += in.between(second, 5*second)
	}
	for _, w := range in.workers {
		in.after(at, func() { w.killAgent(in.between(0, second)) })
		at += in.between(0, second)
	}
	in.after(at, func() { in.rolling = false })
	return true
}
