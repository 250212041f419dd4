// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
)

// TestMaxRuntime: a worker whose time ends hands its task on, and leaves with 0.
func TestMaxRuntime(t *testing.T) {
	t.Parallel()
	f := newField(bounded(t), t)
	f.coordinator()
	began := time.Now()
	f.worker("w1", "--cpus", "1", "--store", "coordinator://", "--max-runtime", "90s")
	id := f.countingEvery(700, time.Second)
	f.until("some steps", func() bool { return len(f.lines("count.steps")) >= 2 })
	f.until("the node to take no more work", func() bool { return strings.Contains(f.volley("nodes"), "DRAINING") })
	f.worker("w2", "--cpus", "1", "--store", "coordinator://")
	f.until("the other attempt", func() bool { _, leases := f.steps(); return len(leases) == 2 })
	code, err := f.hosts["w1"].Wait(f.hosts["w1"].pid)
	if err != nil {
		t.Fatal(err)
	}
	if took := time.Since(began); code != 0 || took > 90*time.Second {
		t.Errorf("the worker left with code %d after %v; want 0 before its 90 s were over", code, took)
	}
	if out := f.volley("nodes"); !strings.Contains(out, "LEFT") {
		t.Errorf("the worker has not said good-bye:\n%s", out)
	}
	c := f.task(id)
	if why := c.GetAttempts()[0].GetStatusReason(); why != "Host EC2 (instance w1) terminated." {
		t.Errorf("the first attempt ended with %q", why)
	}
	f.goesOn()
}

// goesOn checks that no step that was saved is lost from one attempt to the next.
func (f *field) goesOn() {
	f.t.Helper()
	numbers, _ := f.steps()
	for i := range numbers[1:] {
		last, _ := strconv.Atoi(numbers[i])
		if next, _ := strconv.Atoi(numbers[i+1]); next <= last || next > last+2 {
			f.t.Fatalf("step %d comes after step %d: %v", next, last, f.lines("count.steps"))
		}
	}
}

// TestDrainMovesTask: a node that is drained at once has its task go on elsewhere.
func TestDrainMovesTask(t *testing.T) {
	t.Parallel()
	f := newField(bounded(t), t)
	f.coordinatorAndStore()
	f.worker("w1", "--cpus", "1", "--store", f.path("store"))
	id := f.counting(50)
	f.until("some steps", func() bool { return len(f.lines("count.steps")) >= 10 })
	f.worker("w2", "--cpus", "1", "--store", f.path("store"))
	f.volley("node", "drain", "w1", "--deadline", "0", "--wait")
	f.volley("wait", id)
	if _, leases := f.steps(); len(leases) != 2 {
		t.Errorf("%d attempts have saved something, want 2", len(leases))
	}
	f.goesOn()
	f.signal("w1", syscall.SIGTERM)
}
