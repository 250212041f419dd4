// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"fmt"
	"testing"
	"time"

	"github.com/volley-batch/volley/coordinator/state"
)

func (r *rig) status(node string) state.NodeStatus { return r.core.State().WorkerByNode(node).Status }

// run lets time pass in steps, as the engine's ticker does.
func (r *rig) run(d time.Duration) {
	r.t.Helper()
	for end := r.now.Add(d); r.now.Before(end); {
		r.now = r.now.Add(fullPlanInterval)
		r.core.Tick(r.wall())
		r.commit()
	}
}

// join says Hello for nodes n1, n2, …
func (r *rig) join(n int) {
	r.t.Helper()
	for i := range n {
		r.do(hello(fmt.Sprint("n", i+1)))
	}
	r.commit()
}

func (r *rig) disconnect(node string) {
	r.core.Disconnected(node, 1, r.core.State().WorkerByNode(node).Session)
}

func (r *rig) suspect(node string) bool {
	w := r.core.State().WorkerByNode(node)
	return r.core.Suspect(node, 1, w.Session)
}

func (r *rig) beat(nodes ...string) {
	for _, n := range nodes {
		r.core.Touch(n, 1)
	}
}

// lostAfter lets time pass until the node is given up; the others beat.
func (r *rig) lostAfter(node string, limit time.Duration, others ...string) time.Duration {
	r.t.Helper()
	from := r.now
	for r.status(node) != state.NodeLost {
		if r.now.Sub(from) > limit {
			r.t.Fatalf("%s is not given up after %v", node, limit)
		}
		r.run(fullPlanInterval)
		r.beat(others...)
	}
	for _, n := range others {
		if r.status(n) != state.NodeReady {
			r.t.Fatalf("%s, which beats, is %v", n, r.status(n))
		}
	}
	return r.now.Sub(from)
}

func between(t *testing.T, what string, got, lo, hi time.Duration) {
	t.Helper()
	if got < lo || got > hi {
		t.Errorf("%s after %v, want %v to %v", what, got, lo, hi)
	}
}

func TestWorkerLease(t *testing.T) {
	t.Parallel()
	r := newRig(t, Options{WorkerLease: 10 * time.Second})
	r.join(2)
	for range 5 {
		r.run(3 * time.Second)
		r.beat("n2")
		r.core.Touch("n1", 2) // another process of the node
		r.core.Touch("unknown", 1)
	}
	if got := r.status("n1"); got != state.NodeLost {
		t.Errorf("the silent worker is %v", got)
	}
	if got := r.status("n2"); got != state.NodeReady {
		t.Errorf("the one that beats is %v", got)
	}
}

// TestKilledWorker: on default settings the work of a worker that was killed
// can be granted elsewhere within five seconds.
func TestKilledWorker(t *testing.T) {
	t.Parallel()
	r := newRig(t, Options{})
	r.join(2)
	r.run(7 * time.Second)
	r.beat("n1", "n2")
	r.disconnect("n1")
	between(t, "given up", r.lostAfter("n1", time.Minute, "n2"), 4*time.Second, 4500*time.Millisecond)
	// One that is silent and connected is waited for.
	between(t, "a silent one is given up", r.lostAfter("n2", time.Minute), 25*time.Second, 31*time.Second)
}

func TestReconnect(t *testing.T) {
	t.Parallel()
	r := newRig(t, Options{})
	r.join(1)
	old := r.core.State().WorkerByNode("n1").Session
	for range 5 {
		r.disconnect("n1")
		r.run(3500 * time.Millisecond)
		r.join(1)
		// The end of the stream before is told after the Hello of the next.
		r.core.Disconnected("n1", 1, old)
		r.core.Disconnected("n1", 2, old+1)
		r.core.Disconnected("other", 1, 1)
	}
	between(t, "given up", r.lostAfter("n1", time.Minute), 29*time.Second, 31*time.Second)
}

// TestMostWorkersDisconnectAtOnce: when most sessions end at once it is not the workers.
func TestMostWorkersDisconnectAtOnce(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		of, gone int
		outage   bool
	}{{1, 1, false}, {2, 2, false}, {3, 2, false}, {4, 2, false}, {3, 3, true}, {4, 3, true}, {6, 3, false}, {10, 5, false}, {10, 6, true}} {
		t.Run(fmt.Sprint(tt.gone, " of ", tt.of), func(t *testing.T) {
			t.Parallel()
			r := newRig(t, Options{})
			r.join(tt.of)
			var rest []string
			for i := range tt.of {
				if n := fmt.Sprint("n", i+1); i < tt.gone {
					r.disconnect(n)
				} else {
					rest = append(rest, n)
				}
			}
			lo, hi := 4*time.Second, 5*time.Second
			if tt.outage {
				lo, hi = 29*time.Second, 31*time.Second
			}
			between(t, "given up", r.lostAfter("n1", time.Minute, rest...), lo, hi)
		})
	}
}

// TestSilentCrowd: when gossip suspects more than half of the workers and they do
// not answer either, the network of the coordinator is the likelier cause, and
// the question shortens nothing.
func TestSilentCrowd(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		of, silent int
		outage     bool
	}{{1, 1, false}, {3, 2, false}, {3, 3, true}, {4, 2, false}, {4, 3, true}, {10, 6, true}} {
		t.Run(fmt.Sprint(tt.silent, " of ", tt.of), func(t *testing.T) {
			t.Parallel()
			r := newRig(t, Options{})
			r.join(tt.of)
			var rest []string
			for i := range tt.of {
				n := fmt.Sprint("n", i+1)
				if i >= tt.silent {
					rest = append(rest, n)
				}
				if !r.suspect(n) { // of those that live, too: they answer
					t.Fatal("it is not probed")
				}
			}
			r.beat(rest...)
			lo, hi := 10*time.Second, 11*time.Second
			if tt.outage {
				lo, hi = 29*time.Second, 31*time.Second
			}
			between(t, "given up", r.lostAfter("n1", time.Minute, rest...), lo, hi)
		})
	}
}

// TestHints: a hint has the worker asked, and only the lack of an answer counts.
func TestHints(t *testing.T) {
	t.Parallel()
	r := newRig(t, Options{})
	r.join(2)
	if r.core.Suspect("nobody", 1, 1) || r.core.Suspect("n1", 1, 7) || r.core.Suspect("n1", 2, 1) {
		t.Error("a session that is none is probed")
	}
	for range 10 { // a liar
		if !r.suspect("n1") {
			t.Fatal("it is not probed")
		}
		if r.suspect("n1") {
			t.Error("it is probed twice for one answer")
		}
		r.run(9 * time.Second)
		r.beat("n1", "n2")
	}
	r.suspect("n1")
	between(t, "given up", r.lostAfter("n1", time.Minute, "n2"), 10*time.Second, 11*time.Second)
	r.disconnect("n2")
	if r.suspect("n2") {
		t.Error("one without a session is probed")
	}
}

// TestReturn: a new leader waits for the workers that it finds in the journal,
// and for one that has come back no longer than for others.
func TestReturn(t *testing.T) {
	t.Parallel()
	r := newRig(t, Options{WorkerLease: 10 * time.Second})
	r.join(2)
	r.run(5 * time.Second)
	r.mem.Crash(0, 0)
	r.open()
	r.disconnect("n1") // a session of nobody: it has none here
	r.run(100 * time.Second)
	r.do(hello("n2"))
	between(t, "one that came back is given up", r.lostAfter("n2", time.Minute), 9*time.Second, 11*time.Second)
	r.run(480 * time.Second)
	if got := r.status("n1"); got != state.NodeReady {
		t.Errorf("590 s after the restart n1 is %v", got)
	}
	r.lostAfter("n1", 15*time.Second)
}

// TestPauseOfTheCoordinator: a coordinator that was stopped, or suspended with
// its machine, gives nobody up for what it did not hear.
func TestPauseOfTheCoordinator(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		pause, lo, hi time.Duration // silent before: 5 s
	}{
		{400 * time.Millisecond, 4 * time.Second, 5500 * time.Millisecond},
		{3 * time.Second, 4 * time.Second, 5500 * time.Millisecond},
		{8 * time.Second, 9 * time.Second, 11 * time.Second},
		{time.Hour, 599 * time.Second, 601 * time.Second},
	} {
		t.Run(tt.pause.String(), func(t *testing.T) {
			t.Parallel()
			r := newRig(t, Options{WorkerLease: 10 * time.Second})
			r.join(1)
			r.run(5 * time.Second)
			r.now = r.now.Add(tt.pause)
			between(t, "given up", r.lostAfter("n1", time.Hour), tt.lo, tt.hi)
		})
	}
	// The sessions were ended by the other side meanwhile, which is noticed
	// before or after the first tick.
	for _, first := range []bool{true, false} {
		r := newRig(t, Options{WorkerLease: 10 * time.Second})
		r.join(1)
		r.now = r.now.Add(time.Hour)
		if first {
			r.disconnect("n1")
		}
		r.run(fullPlanInterval)
		r.beat("n1") // has waited in the socket
		r.disconnect("n1")
		between(t, "given up", r.lostAfter("n1", time.Hour), 599*time.Second, 601*time.Second)
	}
	// One that goes on talking is as any other soon.
	r := newRig(t, Options{WorkerLease: 10 * time.Second})
	r.join(1)
	r.now = r.now.Add(time.Hour)
	for range 5 {
		r.run(2 * time.Second)
		r.beat("n1")
	}
	between(t, "given up", r.lostAfter("n1", time.Minute), 9*time.Second, 11*time.Second)
}

// TestClockSteps: nobody's waiting depends on what the wall clock says.
func TestClockSteps(t *testing.T) {
	t.Parallel()
	for _, step := range []time.Duration{time.Hour, -time.Hour} {
		r := newRig(t, Options{WorkerLease: 10 * time.Second})
		r.join(2)
		r.run(5 * time.Second)
		r.beat("n2")
		r.step += step
		between(t, "given up", r.lostAfter("n1", time.Minute, "n2"), 4*time.Second, 6*time.Second)
		// And the loop goes on planning at its pace.
		before := r.core.lastFull
		r.run(time.Second)
		r.do(submit("a"))
		r.commit()
		if r.core.lastFull-before < time.Second-fullPlanInterval {
			t.Errorf("step %v: the last look at every worker is %v old", step, r.core.boot()-r.core.lastFull)
		}
	}
}

func TestBootTime(t *testing.T) {
	t.Parallel()
	boot := Options{}.withDefaults().Boot
	a := boot()
	b := boot()
	if a <= 0 || b < a {
		t.Errorf("the boot clock says %v, then %v", a, b)
	}
}
