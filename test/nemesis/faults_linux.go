// SPDX-License-Identifier: Apache-2.0

package nemesis

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/volley-batch/volley/internal/sys/clock"
	"github.com/volley-batch/volley/internal/testing/netns"
)

// activeFault is one fault that is being done.
type activeFault struct {
	c    *cluster
	lane string
	step Step
	// Done in reverse order when the fault is over.
	undo []func() error
}

// executePlan does the plan until the context ends, and then heals everything.
func executePlan(ctx context.Context, c *cluster, plan Plan, told func(Step, string)) (failovers []*Failover) {
	c.opts.Logf("coordinators:")
	for i, s := range plan.Coordinators {
		c.opts.Logf("  %d: %s", i, s)
	}
	c.opts.Logf("workers:")
	for i, s := range plan.Workers {
		c.opts.Logf("  %d: %s", i, s)
	}
	var running sync.WaitGroup
	running.Go(func() {
		for _, s := range plan.Workers {
			a := &activeFault{c: c, lane: "workers", step: s}
			victim := a.startOnWorker()
			told(s, victim)
			_ = clock.Sleep(ctx, s.Hold)
			a.heal()
			if clock.Sleep(ctx, s.Rest) != nil {
				return
			}
		}
	})
	for _, s := range plan.Coordinators {
		leader, err := c.awaitHealthy(ctx)
		if err != nil {
			break
		}
		a := &activeFault{c: c, lane: "coordinators", step: s}
		at, measured := a.startOnCoordinator(leader)
		told(s, leader)
		held := make(chan struct{})
		if measured {
			f := &Failover{Fault: s.Fault, Leader: leader}
			failovers = append(failovers, f)
			running.Go(func() { measureFailover(c, &f.Client, f, at, false) })
			// Held on until another one serves: what is measured is the change of
			// leaders, not how soon the old one is back.
			running.Go(func() {
				defer close(held)
				measureFailover(c, &f.Cluster, f, at, true)
			})
		} else {
			close(held)
		}
		_ = clock.Sleep(ctx, s.Hold)
		<-held
		a.heal()
		if clock.Sleep(ctx, s.Rest) != nil {
			break
		}
	}
	running.Wait()
	return failovers
}

func (a *activeFault) check(err error) {
	if err != nil {
		a.c.problem("%s: %v", a.step.Fault, err)
	}
}

func (a *activeFault) heal() {
	for _, undo := range slices.Backward(a.undo) {
		a.check(undo())
	}
	a.undo = nil
}

func (a *activeFault) onHeal(f func() error) { a.undo = append(a.undo, f) }

// startOnCoordinator begins a fault of coordinators. measured: the leader cannot lead
// any more, as of the moment at.
func (a *activeFault) startOnCoordinator(leader string) (at int64, measured bool) {
	c := a.c
	followers := slices.DeleteFunc(slices.Clone(c.coordinators), func(n string) bool { return n == leader })
	one := followers[a.step.Pick%uint64(len(followers))]
	switch a.step.Fault {
	case KillLeader:
		a.kill(leader)
		return now(), true
	case KillFollower:
		a.kill(one)
	case KillFollowers:
		a.kill(followers...)
	case KillAll:
		a.kill(c.coordinators...)
	case PauseLeader:
		a.pause(leader, false)
		return now(), true
	case PauseFollower:
		a.pause(one, false)
	case CutLeader:
		a.impairLinks([]string{leader}, followers, true, true, netns.Link{Drop: true})
		return now(), true
	case DeafLeader:
		a.impairLinks(followers, []string{leader}, true, false, netns.Link{Drop: true})
		return now(), true
	case DumbLeader:
		a.impairLinks([]string{leader}, followers, true, false, netns.Link{Drop: true})
		return now(), true
	case FlapLeader:
		a.flap(leader, followers)
	case IsolateLeader:
		a.impairLinks([]string{leader}, slices.Concat(followers, c.workers, c.users), true, true, netns.Link{Drop: true})
		return now(), true
	case HideLeader:
		a.impairLinks([]string{leader}, c.workers, true, true, netns.Link{Drop: true})
		for _, w := range c.workers {
			a.recordDisturbance(w, Cut)
		}
	case LossyCoordinators:
		a.impairLinks(c.coordinators, c.coordinators, true, true, lossy)
	}
	return 0, false
}

// lossy is a bad network: half of what TCP gives up at.
var lossy = netns.Link{Loss: 0.05, Delay: 15 * time.Millisecond, Jitter: 15 * time.Millisecond, Reorder: 0.1, Duplicate: 0.02}

// startOnWorker begins a fault of workers and says of which.
func (a *activeFault) startOnWorker() string {
	c := a.c
	name := c.workers[a.step.Pick%uint64(len(c.workers))]
	m := c.machines[name]
	switch a.step.Fault {
	case KillAgent:
		a.recordDisturbance(name, Restarted)
		a.check(m.terminate(syscall.SIGKILL, false))
		a.onHeal(func() error {
			before := m.connections()
			if err := m.start(); err != nil {
				return err
			}
			// However long a busy machine takes to start a program: it is away
			// until it is back.
			for begin := time.Now(); m.connections() == before; {
				if time.Since(begin) > 3*time.Minute {
					return fmt.Errorf("%s was started again and finds no coordinator", name)
				}
				_ = clock.Sleep(context.Background(), 20*time.Millisecond)
			}
			return nil
		})
	case CrashWorker, PowerWorker:
		if a.step.Fault == PowerWorker {
			a.impairLinks([]string{name}, c.coordinators, true, true, netns.Link{Drop: true})
		}
		a.recordDisturbance(name, Crashed)
		a.check(m.terminate(syscall.SIGKILL, true))
		a.onHeal(func() error { return m.start() })
	case PauseAgent:
		a.recordDisturbance(name, Stopped)
		a.pause(name, false)
	case PauseNode:
		a.recordDisturbance(name, Stopped)
		a.pause(name, true)
	case CutWorkers:
		var some []string
		for i, w := range c.workers {
			if a.step.Pick>>i&1 == 1 || w == name {
				some = append(some, w)
				a.recordDisturbance(w, Cut)
			}
		}
		a.impairLinks(some, c.coordinators, true, true, netns.Link{Drop: true})
		return fmt.Sprint(some)
	case DeafWorker:
		a.recordDisturbance(name, Cut)
		a.impairLinks(c.coordinators, []string{name}, true, false, netns.Link{Drop: true})
	case DumbWorker:
		a.recordDisturbance(name, Cut)
		a.impairLinks([]string{name}, c.coordinators, true, false, netns.Link{Drop: true})
	case LossyWorkers:
		a.impairLinks(c.workers, c.coordinators, true, true, lossy)
		return "all"
	}
	return name
}

// recordDisturbance notes that a worker is disturbed from now to the end of the fault.
func (a *activeFault) recordDisturbance(node string, kind Harm) {
	c := a.c
	c.mu.Lock()
	at := len(c.harm)
	c.harm = append(c.harm, Disturbance{Node: node, Kind: kind, From: now()})
	c.mu.Unlock()
	// The last of all, since it is undone first otherwise.
	a.undo = slices.Insert(a.undo, 0, func() error {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.harm[at].To = now()
		return nil
	})
}

func (a *activeFault) kill(names ...string) {
	for _, name := range names {
		m := a.c.machines[name]
		a.check(m.terminate(syscall.SIGKILL, false))
		a.onHeal(func() error { return m.start() })
	}
}

// pause stops the server of a machine, or all processes.
func (a *activeFault) pause(name string, all bool) {
	m := a.c.machines[name]
	send := m.signal
	if all {
		send = m.SignalAll
	}
	a.check(send(syscall.SIGSTOP))
	a.onHeal(func() error { return send(syscall.SIGCONT) })
}

// impairLinks changes the links from some nodes to others, there and back.
func (a *activeFault) impairLinks(from, to []string, there, back bool, l netns.Link) {
	for _, f := range from {
		for _, t := range to {
			if f == t {
				continue
			}
			if there {
				a.impair(f, t, l)
			}
			if back {
				a.impair(t, f, l)
			}
		}
	}
}

// impair changes one direction. Faults of both lanes may be on the same one: the
// worst of them counts.
func (a *activeFault) impair(from, to string, l netns.Link) {
	a.c.impairLink(a.lane, from, to, l)
	a.onHeal(func() error { a.c.impairLink(a.lane, from, to, netns.Link{}); return nil })
}

// flap cuts and mends the links of the leader in turn.
func (a *activeFault) flap(leader string, followers []string) {
	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for cut := true; ; cut = !cut {
			for _, f := range followers {
				a.c.impairLink(a.lane, leader, f, netns.Link{Drop: cut})
				a.c.impairLink(a.lane, f, leader, netns.Link{Drop: cut})
			}
			if clock.Sleep(ctx, 200*time.Millisecond+time.Duration(a.step.Pick)*time.Millisecond) != nil {
				return
			}
		}
	}()
	a.onHeal(func() error {
		stop()
		<-ended
		for _, f := range followers {
			a.c.impairLink(a.lane, leader, f, netns.Link{})
			a.c.impairLink(a.lane, f, leader, netns.Link{})
		}
		return nil
	})
}

// measureFailover asks the cluster for work from the moment of a fault on: each of the
// coordinators by itself, or as an ordinary client that knows all of them.
func measureFailover(c *cluster, into *time.Duration, f *Failover, at int64, each bool) {
	r, err := c.load[0].probe(ProbeArgs{Each: each})
	if err != nil {
		c.problem("%s of %s: no submit was acknowledged: %v", f.Fault, f.Leader, err)
		return
	}
	*into = time.Duration(r.At - at)
	who := "an ordinary client"
	if each {
		who = "some coordinator"
	}
	c.opts.Logf("%s of %s: %s has acknowledged a submit after %v", f.Fault, f.Leader, who, into.Round(time.Millisecond))
}
