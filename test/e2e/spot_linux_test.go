// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"math"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/volley-batch/volley/internal/text/render"
)

// TestShortOfTime: a worker with a time limit gets what it can finish. A task that takes
// longer says so, waits, and goes to the other worker.
func TestShortOfTime(t *testing.T) {
	t.Parallel()
	f := newField(bounded(t), t)
	f.coordinator()
	f.worker("w1", "--cpus", "4", "--max-runtime", "20m")
	long := f.submit("name: long\nrun: echo there\nestimate: 30m\n")
	short := f.submit("name: short\nrun: echo there\nestimate: 5m\n")
	saved := f.submit("name: saved\nrun: echo there\nestimate: 30m\ncheckpoint: {}\n")
	for _, id := range []string{short, saved} {
		f.volley("wait", id)
		if on := f.task(id).GetAttempts()[0].GetNode(); on != "w1" {
			t.Errorf("job %s has run on %s", id, on)
		}
	}
	if why := f.volley("why", long); !strings.Contains(why, "node w1 has 1") || !strings.Contains(why, "m left, a task takes 30m") {
		t.Errorf("volley why:\n%s", why)
	}
	if nodes := f.volley("nodes"); !strings.Contains(nodes, "ENDS") || !strings.Contains(nodes, "in 1") {
		t.Errorf("volley nodes:\n%s", nodes)
	}
	f.worker("w2", "--cpus", "1")
	f.volley("wait", long)
	if on := f.task(long).GetAttempts()[0].GetNode(); on != "w2" {
		t.Errorf("the long task has run on %s", on)
	}
}

// TestTakenAway: a Spot machine that goes after a notice counts as taken by its cloud, one
// that its operator has preempted or stopped does not, and all of it outlives the coordinator.
func TestTakenAway(t *testing.T) {
	t.Parallel()
	f := newField(bounded(t), t)
	f.coordinator()
	notice := f.path("goes")
	start := func(name string) {
		f.worker(name, "--cpus", "1", "--spot", "--price", "0.41", "--notice-file", notice)
		f.until(name+" is there", func() bool { return strings.Contains(f.volley("nodes", "-o", "name"), name) })
	}
	// taken waits until the line of a node says so.
	taken := func(name, want string) {
		t.Helper()
		text := ""
		f.until(fmt.Sprintf("%s is shown with %q", name, want), func() bool {
			text = f.volley("nodes")
			for line := range strings.Lines(text) {
				if strings.HasPrefix(line, name+" ") && strings.Contains(line, want) {
					return true
				}
			}
			return false
		})
		if !strings.Contains(text, "SPOT") || !strings.Contains(text, "0.41/h") {
			t.Errorf("volley nodes:\n%s", text)
		}
	}
	start("w1")
	f.volley("node", "preempt", "w1", "--in", "10s")
	taken("w1", "DRAINING")
	f.signal("w1", syscall.SIGTERM)
	taken("w1", "LEFT")
	taken("w1", "none in ")
	start("w2")
	f.write("goes", "")
	taken("w2", "DRAINING")
	f.signal("w2", syscall.SIGTERM)
	taken("w2", "LEFT")
	taken("w2", "1 in ")
	f.kill("c")
	f.coordinator()
	taken("w1", "1 in ")
}

// TestCostOfInterruptions: work that is done again is told in money, where nodes have a price.
func TestCostOfInterruptions(t *testing.T) {
	t.Parallel()
	f := newField(bounded(t), t)
	f.coordinator()
	f.worker("w1", "--cpus", "2", "--price", "7200") // for one of the CPUs 1 a second
	id := f.submit(fmt.Sprintf("name: j\nrun: |\n  echo begins >> %s\n  until test -e %s; do sleep 0.2; done\n", f.path("runs"), f.path("go")))
	f.until("the task runs", func() bool { return len(f.lines("runs")) == 1 })
	f.worker("w2", "--cpus", "2", "--price", "7200")
	f.until("w2 is there", func() bool { return strings.Contains(f.volley("nodes", "-o", "name"), "w2") })
	f.volley("node", "preempt", "w1", "--in", "0s")
	f.until("the task runs elsewhere", func() bool { return len(f.lines("runs")) == 2 })
	f.write("go", "")
	f.volley("wait", id)
	job := f.job(id)
	seconds := func(ms int64) float64 { return float64(ms) / 1000 }
	c, n := job.GetCost(), job.GetInterruptions()
	if c.GetPricedMs() != int64(job.GetTaskMs()) || math.Abs(c.GetTotal()-seconds(c.GetPricedMs())) > 0.01 || math.Abs(c.GetRepeated()-seconds(int64(n.GetRepeatedMs()))) > 0.01 || n.GetCount() != 1 {
		t.Errorf("cost %v, interruptions %v", c, n)
	}
	if out := f.volley("show", id); !strings.Contains(out, ", about "+render.Money(c.GetRepeated())+" of "+render.Money(c.GetTotal())) {
		t.Errorf("volley show:\n%s", out)
	}
}

// TestSpotAdvice: where machines are taken away all the time, tasks are told to save, and how
// often.
func TestSpotAdvice(t *testing.T) {
	t.Parallel()
	f := newField(bounded(t), t)
	f.coordinator()
	nodes := func(state string) func() bool {
		return func() bool { return strings.Contains(f.volley("nodes"), state) }
	}
	for range 4 {
		f.worker("w1", "--cpus", "8", "--spot", "--notice-file", f.path("goes"))
		f.until("the machine is there", nodes("READY"))
		f.write("goes", "")
		f.until("it hears that it goes", nodes("DRAINING"))
		f.signal("w1", syscall.SIGTERM)
		if _, err := f.hosts["w1"].Wait(f.hosts["w1"].pid); err != nil {
			t.Fatal(err)
		}
		f.until("it has gone", nodes("LEFT"))
		if err := os.Remove(f.path("goes")); err != nil {
			t.Fatal(err)
		}
	}
	f.worker("w1")
	f.until("the machine is there", nodes("READY"))
	plain := f.submit("name: plain\narray: 3\nrun: sleep 5\n")
	saves := f.submit("name: saves\narray: 3\nrun: " + `date > "$VOLLEY_CHECKPOINT_DIR/at"; ` + volley + " checkpoint commit\ncheckpoint: {every: 1h}\n")
	for id, want := range map[string]string{plain: "add checkpoint:, or use tasks of at most", saves: "checkpoint: {every: "} {
		f.volley("wait", id)
		if out := f.volley("show", id); !strings.Contains(out, want) {
			t.Errorf("volley show does not say %q:\n%s\n%s", want, out, f.volley("nodes"))
		}
	}
}
