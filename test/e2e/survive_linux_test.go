// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"context"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/testing/longtest"
)

// surviving is bounded, beside others.
func surviving(t *testing.T) context.Context {
	t.Parallel()
	return bounded(t)
}

// shortTasks pass through a worker while it is hit. Each sleeps for shortSeconds: fewer of them must outlast the
// same faults.
var shortTasks, shortSeconds = longtest.Size(150, 1000), longtest.Size(0.08, 0.02)

// bounded bounds a test: beyond it something hangs.
func bounded(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	t.Cleanup(cancel)
	return ctx
}

// TestSurviveCoordinatorGone: the coordinator is killed and not there for several
// times as long as a worker may be silent. What runs goes on to its end meanwhile,
// also under an agent that is killed as well; nothing runs twice and nothing is
// lost.
func TestSurviveCoordinatorGone(t *testing.T) {
	f := newField(surviving(t), t, "--worker-lease", "2s", "--worker-reconnect", "1s", "--worker-return", "2m")
	f.coordinator()
	f.worker("w1", "--cpus", "8")
	long, open := f.beating("long", 4)
	short := f.short("short", shortTasks)
	f.until("short tasks", func() bool { return len(f.lines("short.starts")) > shortTasks/10 })
	f.kill("c")
	f.during(5 * time.Second)
	started := len(f.lines("short.starts"))
	if started == shortTasks {
		t.Error("all short tasks were started without a coordinator")
	}
	f.kill("w1")
	f.worker("w1")
	f.during(5 * time.Second)
	if n := len(f.lines("short.starts")); n != started {
		t.Errorf("%d tasks were started while others could have had them", n-started)
	}
	beats := len(f.lines("long.beats"))
	f.until("the long tasks to go on", func() bool { return len(f.lines("long.beats")) > beats })
	open()
	f.until("their end", func() bool { return len(f.lines("long.ends")) == 4 })
	f.coordinator()
	f.succeeded(long, 4, 0)
	f.succeeded(short, shortTasks, 0)
	f.once("long", 4)
	f.once("short", shortTasks)
}

// TestSurviveNetworkCut: a worker is cut off, in both directions or one.
func TestSurviveNetworkCut(t *testing.T) {
	t.Parallel()
	// A cut that is shorter than the lease changes nothing.
	t.Run("short", func(t *testing.T) {
		f := newField(surviving(t), t, "--worker-lease", "30s", "--worker-reconnect", "20s")
		f.coordinator()
		f.worker("w1", "--cpus", "8")
		long, open := f.beating("long", 4)
		short := f.short("short", shortTasks)
		f.until("short tasks", func() bool { return len(f.lines("short.starts")) > shortTasks/10 })
		f.isolate("w1")
		f.during(3 * time.Second)
		f.net.Heal()
		f.succeeded(short, shortTasks, 0)
		open()
		f.succeeded(long, 4, 0)
		f.once("long", 4)
		f.once("short", shortTasks)
	})
	// After a longer one the work is elsewhere. The worker has started nothing by
	// then; what ran there runs on until it hears of it, and counts nothing.
	for name, cut := range map[string]func(*field){
		"long":                 func(f *field) { f.isolate("w1") },
		"to the coordinator":   func(f *field) { f.cut("w1", "c") },
		"from the coordinator": func(f *field) { f.cut("c", "w1") },
	} {
		t.Run(name, func(t *testing.T) {
			f := newField(surviving(t), t, "--worker-lease", "4s", "--worker-reconnect", "2s")
			f.coordinator()
			f.worker("w1", "--cpus", "8")
			long, open := f.beating("long", 4)
			short := f.short("short", shortTasks)
			f.until("short tasks", func() bool { return len(f.lines("short.starts")) > shortTasks/10 })
			f.worker("w2", "--cpus", "8")
			cut(f)
			f.until("the long tasks on the other worker", func() bool { return len(f.lines("long.starts")) == 8 })
			f.volley("wait", short)
			f.net.Heal()
			beats := func(node string) (n int) {
				for _, line := range f.lines("long.beats") {
					if strings.Contains(line, " "+node+" ") {
						n++
					}
				}
				return n
			}
			f.until("the worker to hear of it", func() bool {
				before := beats("w1")
				f.during(time.Second)
				return beats("w1") == before
			})
			open()
			f.succeeded(long, 4, 4)
			f.succeeded(short, shortTasks, f.job(short).GetLostAttempts())
			t.Logf("%d of %d short tasks were started twice", f.apart("short.starts", 0), shortTasks)
			if n := f.apart("long.starts", 0); n != 4 {
				t.Errorf("%d of the long tasks were started twice", n)
			}
			if ends := f.lines("long.ends"); len(ends) != 4 {
				t.Errorf("the long tasks ended %d times: %q", len(ends), ends)
			}
		})
	}
}

// TestSurviveAgent: the agent is killed, or starts itself anew, with twenty live
// tasks and short ones passing through. None runs twice.
func TestSurviveAgent(t *testing.T) {
	t.Parallel()
	for name, hit := range map[string]func(f *field){
		"killed": func(f *field) {
			f.kill("w1")
			f.worker("w1")
		},
		"restarted": func(f *field) { f.signal("w1", syscall.SIGHUP) },
	} {
		t.Run(name, func(t *testing.T) {
			// Two cores that are busy with other tests start a program late.
			f := newField(surviving(t), t, "--worker-reconnect", "30s")
			f.coordinator()
			f.worker("w1", "--cpus", "24")
			long, open := f.beating("long", 20)
			short := f.short("short", shortTasks)
			for n := 1; n <= 3; n++ {
				f.until("short tasks", func() bool { return len(f.lines("short.starts")) > n*shortTasks/5 })
				hit(f)
				f.until("the next agent", func() bool { return strings.Count(f.read("w1.log"), "msg=connected") == n+1 })
			}
			// One that was handed to the supervisor in the moment of the agent's death
			// was not started, and counts as a lost attempt.
			f.volley("wait", short)
			f.succeeded(short, shortTasks, f.job(short).GetLostAttempts())
			open()
			f.succeeded(long, 20, 0)
			f.once("long", 20)
			f.once("short", shortTasks)
		})
	}
}

// TestSurviveStop: the agent alone, or the machine with all that runs on it, is
// stopped and goes on.
func TestSurviveStop(t *testing.T) {
	t.Parallel()
	machine := func(f *field, s syscall.Signal) {
		if err := f.hosts["w1"].SignalAll(s); err != nil {
			f.t.Fatal(err)
		}
	}
	agent := func(f *field, s syscall.Signal) { f.signal("w1", s) }
	for name, signal := range map[string]func(*field, syscall.Signal){"agent": agent, "machine": machine} {
		// For less than the lease it changes nothing.
		t.Run(name+" for a while", func(t *testing.T) {
			f := newField(surviving(t), t, "--worker-lease", "60s", "--worker-reconnect", "40s")
			f.coordinator()
			f.worker("w1", "--cpus", "8")
			long, open := f.beating("long", 4)
			short := f.short("short", shortTasks)
			for n := 1; n <= 3; n++ {
				f.until("short tasks", func() bool { return len(f.lines("short.starts")) > n*shortTasks/6 })
				signal(f, syscall.SIGSTOP)
				f.during(time.Duration(n) * time.Second)
				signal(f, syscall.SIGCONT)
			}
			f.succeeded(short, shortTasks, 0)
			open()
			f.succeeded(long, 4, 0)
			f.once("long", 4)
			f.once("short", shortTasks)
		})
		// After more than that others have the work. Tasks of an agent that is
		// stopped do not run beside their repetitions; a machine that wakes up
		// needs a second to see what time it is. It starts nothing any more.
		t.Run(name+" for long", func(t *testing.T) {
			f := newField(surviving(t), t, "--worker-lease", "4s", "--worker-reconnect", "2s")
			f.coordinator()
			f.worker("w1", "--cpus", "8")
			long, open := f.beating("long", 4)
			short := f.short("short", shortTasks)
			f.until("short tasks", func() bool { return len(f.lines("short.starts")) > shortTasks/10 })
			signal(f, syscall.SIGSTOP)
			f.worker("w2", "--cpus", "8")
			f.until("the long tasks on the other worker", func() bool { return len(f.lines("long.starts")) == 8 })
			f.volley("wait", short)
			signal(f, syscall.SIGCONT)
			f.until("the worker to hear of it", func() bool { return strings.Count(f.read("w1.log"), "msg=connected") >= 2 })
			// Two seconds of beats at most: a look of the supervisor, and what a
			// loaded machine takes for it. Of those that were being started each may
			// have its first word still to say.
			beats, starts := 0, 0
			if name == "machine" {
				beats, starts = 4*2*beatsPerSecond, 16
			}
			f.during(3 * time.Second)
			f.apart("long.beats", beats)
			open()
			f.succeeded(long, 4, 4)
			f.succeeded(short, shortTasks, f.job(short).GetLostAttempts())
			f.apart("short.starts", starts)
			if ends := f.lines("long.ends"); len(ends) != 4 {
				t.Errorf("the long tasks ended %d times: %q", len(ends), ends)
			}
		})
	}
}

// TestSurviveOrphans: a worker is killed and does not come back for a while. Its
// tasks do not run beside their repetitions, and are ended when it is back.
func TestSurviveOrphans(t *testing.T) {
	f := newField(surviving(t), t)
	f.coordinator()
	f.worker("w1", "--cpus", "4")
	long, open := f.beating("long", 4)
	f.worker("w2", "--cpus", "4")
	killed := time.Now()
	f.kill("w1")
	f.until("the tasks on the other worker", func() bool { return len(f.lines("long.starts")) == 8 })
	t.Logf("%v after the death of their worker the tasks run elsewhere", time.Since(killed).Round(time.Millisecond))
	beats := len(f.lines("long.beats"))
	f.until("them to go on", func() bool { return len(f.lines("long.beats")) > beats+16 })
	if n := f.apart("long.beats", 0); n != 4 {
		t.Errorf("%d tasks were repeated", n)
	}
	f.worker("w1")
	f.until("the worker to hear of it", func() bool { return strings.Count(f.read("w1.log"), "msg=connected") == 2 })
	f.until("the end of what it has lost", func() bool {
		list, err := f.hosts["w1"].Processes()
		if err != nil {
			t.Fatal(err)
		}
		for _, p := range list {
			if strings.Contains(fmt.Sprint(p.Args), "long.beats") {
				return false
			}
		}
		return true
	})
	f.apart("long.beats", 0)
	open()
	f.succeeded(long, 4, 4)
	if ends := f.lines("long.ends"); len(ends) != 4 {
		t.Errorf("the tasks ended %d times: %q", len(ends), ends)
	}
}
