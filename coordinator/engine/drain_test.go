// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"testing"
	"time"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
)

func (r *rig) drain(node string, limit time.Duration) {
	r.t.Helper()
	ms := limit.Milliseconds()
	a := r.do(&journalv1.Entry{Op: &journalv1.Entry_NodeDrain{NodeDrain: &journalv1.NodeDrain{NodeId: node, DeadlineMs: &ms}}})
	r.commit()
	if !a.done || a.err != nil {
		r.t.Fatalf("drain: %+v", a)
	}
}

// stops lets time pass until what runs on the node is told to stop.
func (r *rig) stops(node string) time.Duration {
	r.t.Helper()
	for from := r.now; ; r.run(fullPlanInterval) {
		if d := r.core.State().WorkerByNode(node).Drain(); d.Stopping {
			return r.now.Sub(from)
		}
		if r.now.Sub(from) > 2*time.Hour {
			r.t.Fatal("the drain never ends")
		}
		r.beat(node)
	}
}

// TestDrainAndWallClock: a clock that is set neither ends a drain nor makes it
// longer.
func TestDrainAndWallClock(t *testing.T) {
	t.Parallel()
	for name, step := range map[string]time.Duration{"not at all": 0, "forward": time.Hour, "back": -time.Hour} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, Options{})
			r.join(1)
			r.drain("n1", 10*time.Minute)
			r.run(time.Second)
			r.step = step
			between(t, "stopped", r.stops("n1"), 598*time.Second, 600*time.Second)
			// Begun by a clock that was set.
			r.do(&journalv1.Entry{Op: &journalv1.Entry_NodeResume{NodeResume: &journalv1.NodeResume{NodeId: "n1"}}})
			r.run(time.Second)
			r.drain("n1", time.Minute)
			between(t, "stopped again", r.stops("n1"), 59*time.Second, 61*time.Second)
		})
	}
}

// TestDrainAndLeaders: the next leader goes on counting, whatever its wall clock
// says.
func TestDrainAndLeaders(t *testing.T) {
	t.Parallel()
	for name, step := range map[string]time.Duration{"not at all": 0, "forward": time.Hour, "back": -time.Hour} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, Options{})
			r.join(1)
			r.drain("n1", 10*time.Minute)
			r.run(5 * time.Minute)
			r.step = step
			r.mem.Crash(0, 0)
			r.open() // another one leads
			r.commit()
			between(t, "stopped", r.stops("n1"), 5*time.Minute-time.Second, 5*time.Minute+drainJournalInterval+time.Second)
		})
	}
}
