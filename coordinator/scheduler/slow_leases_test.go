// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"testing"
	"time"

	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// plansUntilSlow is how many full plans a backlog of the default target may wait: the one that finds it, and a second.
const plansUntilSlow = 1 + int(time.Second/FullPlanInterval)

// newQuickArray returns a worker with one slot, whose lease has a backlog after a first task of 10 ms.
func newQuickArray(t *testing.T, size uint64) (*shortJobs, *state.Lease) {
	t.Helper()
	c := &shortJobs{cluster: newCluster(t, Options{}), t: t, now: 1}
	c.connect("a", 1, 1)
	c.must(&journalv1.Entry{TimeMs: c.now, Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Size: size, Array: true, Spec: fitSpec(), User: "ann"}}})
	c.plan(false)
	c.finish("a", c.leases("a", false)[0].ID, 0, 1, 10*time.Millisecond)
	c.plan(false)
	l := c.leases("a", false)[0]
	if l.Remaining() < 2 {
		t.Fatal("the lease has no backlog")
	}
	return c, l
}

// returnSlowBacklog lets the first task of the lease run long, and has the worker return what it is then asked for.
func (c *shortJobs) returnSlowBacklog(l *state.Lease) (running uint64) {
	c.t.Helper()
	for range plansUntilSlow {
		if l.AskedBack() > 0 {
			c.t.Fatal("the backlog was taken back early")
		}
		c.plan(true)
	}
	if l.AskedBack() != l.Remaining()-1 {
		c.t.Fatalf("%d of %d tasks were asked back, want all but one", l.AskedBack(), l.Remaining())
	}
	running, _ = l.First()
	c.report("a", &volleyv1.LeaseReport{LeaseId: l.ID, Returned: []uint64{running + 1, l.AskedBack()}})
	return running
}

func TestSlowLeaseIsNotToppedUp(t *testing.T) {
	t.Parallel()
	c, l := newQuickArray(t, 1000)
	running := c.returnSlowBacklog(l)
	for range 2 * plansUntilSlow {
		if decided := c.plan(true); len(decided) > 0 {
			t.Fatalf("while the long task runs: %q", decided)
		}
	}
	c.finish("a", l.ID, running, 1, 10*time.Millisecond)
	if c.plan(false); c.leases("a", false)[0].Remaining() < 2 {
		t.Error("no backlog after the task has ended")
	}
}

func TestHigherPriorityPassesSlowBacklog(t *testing.T) {
	t.Parallel()
	c, l := newQuickArray(t, 1000)
	urgent := c.submit("ann", &volleyv1.JobSpec{Name: "urgent", Priority: 9})
	c.finish("a", l.ID, c.returnSlowBacklog(l), 1, time.Hour)
	if c.plan(false); c.leases("a", false)[0].Job != urgent {
		t.Error("the job with the higher priority did not get the next slot")
	}
}

func TestSlowBacklogMovesToBusyWorker(t *testing.T) {
	t.Parallel()
	c, l := newQuickArray(t, 4)
	c.submit("ann", &volleyv1.JobSpec{Name: "later"})
	c.submit("ann", &volleyv1.JobSpec{Name: "last"})
	c.connect("b", 1, 1)
	c.plan(false)
	c.returnSlowBacklog(l)
	c.finish("b", c.leases("b", false)[0].ID, 0, 1, time.Second)
	if c.plan(false); c.leases("b", false)[0].Job != l.Job {
		t.Error("a later job got the other worker's next slot")
	}
}

func TestLeaseThatGetsOnIsNotSlow(t *testing.T) {
	t.Parallel()
	c, l := newQuickArray(t, 1000)
	for range 3 * plansUntilSlow {
		first, _ := l.First()
		c.finish("a", l.ID, first, 5, 10*time.Millisecond)
		if c.plan(true); l.AskedBack() > 0 {
			t.Fatal("the backlog was taken back")
		}
	}
}

// One process has tasks 2 to 5 and goes on, so the lease keeps both slots when the other process ends.
func TestSlowLeaseWithFusedTasksGoesOn(t *testing.T) {
	t.Parallel()
	c := &shortJobs{cluster: newCluster(t, Options{}), t: t, now: 1}
	c.connect("a", 2, 1)
	c.must(&journalv1.Entry{TimeMs: c.now, Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Size: 1000, Array: true, Spec: fitSpec()}}})
	c.plan(false)
	c.finish("a", c.leases("a", false)[0].ID, 0, 2, 10*time.Millisecond)
	c.plan(false)
	l := c.leases("a", false)[0]
	c.report("a", &volleyv1.LeaseReport{LeaseId: l.ID, Started: []uint64{2, 8}})
	for range plansUntilSlow {
		c.plan(true)
	}
	c.report("a", &volleyv1.LeaseReport{LeaseId: l.ID, Returned: []uint64{10, l.AskedBack()}})
	if c.plan(true); l.Remaining() != 8 {
		t.Fatalf("the lease has %d tasks, want the 8 that run", l.Remaining())
	}
	c.finish("a", l.ID, 6, 4, 10*time.Millisecond)
	if c.plan(false); l.Remaining() == l.Running() {
		t.Error("the slot whose process has ended gets no tasks")
	}
}
