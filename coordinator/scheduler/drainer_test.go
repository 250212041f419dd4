// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"slices"
	"testing"
	"time"

	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// finishOn ends a task of the job on the node, and plans.
func (c *cluster) finishOn(node string, job uint64, took time.Duration) {
	c.tb.Helper()
	leases := c.st.WorkerByNode(node).Leases()
	at := slices.IndexFunc(leases, func(id uint64) bool { return c.st.Lease(id).Job == job })
	if at < 0 {
		c.tb.Fatalf("job %d has nothing on node %s", job, node)
	}
	c.finishFirst(leases[at], took)
	c.plan(false)
}

func (c *cluster) wantFreeCPUs(node string, want int64) {
	c.tb.Helper()
	if got := c.st.WorkerByNode(node).Free().CPUMilli / 1000; got != want {
		c.tb.Errorf("node %s has %d free CPUs, want %d", node, got, want)
	}
}

// TestWhoPassesADrain: node a empties for ann, who has something running elsewhere. Bob does not fill it again,
// although he has since got ahead of her.
func TestWhoPassesADrain(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		after time.Duration
		queue string
		want  uint64
	}{
		"one task of a newcomer": {time.Second, "", 1},
		"none after a half-life": {3 * time.Hour, "", 0},
		"a higher tier":          {3 * time.Hour, "urgent", 2},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t, Options{})
			c.must(&journalv1.Entry{Op: &journalv1.Entry_QueuePut{QueuePut: &journalv1.QueuePut{Queue: &volleyv1.Queue{Name: "urgent", Tier: 1}}}})
			c.node("b", 1)
			c.jobOf("ann", 1, nil)
			c.plan(false)
			c.node("a", 4)
			bob := c.jobOf("bob", 1000, nil)
			c.plan(false)
			c.jobOf("ann", 1, cpus2(4))
			c.plan(false)
			c.setWeight(state.UserSubject("bob"), 100)
			c.finishOn("a", bob, time.Hour)
			c.finishOn("a", bob, time.Hour)
			c.wantFreeCPUs("a", 2)
			c.passTime(tt.after)
			cy := c.jobOf("cy", 10, &volleyv1.JobSpec{Queue: tt.queue})
			c.plan(false)
			c.wantSlots(1, 2, 0, tt.want)
			if got := c.st.Job(cy).Leased(); got != tt.want {
				t.Errorf("%d tasks are leased to the newcomer, want no backlog", got)
			}
		})
	}
}

// TestDrainGoesByDurations: the node that is free soonest empties, and meanwhile runs what ends in time.
func TestDrainGoesByDurations(t *testing.T) {
	t.Parallel()
	c := newCluster(t, Options{})
	c.node("slow", 4)
	c.jobOf("bob", 1000, estimated(cpus2(1), 10*3600_000))
	c.plan(false)
	c.node("small", 1)
	c.node("quick", 4)
	spec := estimated(cpus2(1), 3600_000)
	spec.Priority = 1
	hour := c.jobOf("bob", 5, spec)
	c.plan(false)
	large := c.jobOf("ann", 1, cpus2(4))
	c.plan(false)
	minute := c.jobOf("cy", 3, nil)
	c.finishOn("quick", hour, time.Hour)
	c.wantFreeCPUs("quick", 1) // cy is behind ann, and nothing is known of his tasks
	c.finishOn("small", hour, time.Hour)
	c.finishOn("small", minute, time.Minute)
	c.wantSlots(4, 3, 0, 2)
	c.finishOn("quick", minute, time.Minute)
	c.wantFreeCPUs("quick", 1) // bob's are not known to be short
	for range 3 {
		c.finishOn("quick", hour, time.Hour)
	}
	if c.st.Job(large).Slots() != 1 {
		t.Error("the large task has not started")
	}
}

// TestHandover: ann has nearly her part, so no node empties for her second large task during a half-life.
func TestHandover(t *testing.T) {
	t.Parallel()
	c := newCluster(t, Options{})
	bob := c.jobOf("bob", 1000, nil)
	c.node("b", 4)
	c.node("c", 4)
	c.plan(false)
	ann := c.jobOf("ann", 5, cpus2(4))
	c.node("a", 4)
	c.plan(false)
	c.finishOn("b", bob, time.Hour)
	c.finishOn("c", bob, time.Hour)
	c.finishOn("a", ann, time.Hour)
	c.wantSlots(8, 1)
	c.passTime(3 * time.Hour)
	c.plan(false)
	for range 4 {
		c.finishOn("b", bob, 100*time.Hour)
	}
	c.wantSlots(4, 2)
}

// TestDrainsKeepToShares: an owner of large tasks grows to her part, although her own end sooner than
// any node empties, and gets no more.
func TestDrainsKeepToShares(t *testing.T) {
	t.Parallel()
	c := newCluster(t, Options{})
	bob := c.jobOf("bob", 100_000, nil)
	nodes := []string{"a", "b", "c", "d", "e", "f", "g", "h"}
	for _, node := range nodes {
		c.node(node, 4)
	}
	c.plan(false)
	ann := c.jobOf("ann", 1000, cpus2(4))
	for range 60 {
		for _, node := range nodes {
			if leases := c.st.WorkerByNode(node).Leases(); len(leases) > 0 {
				c.passTime(time.Minute)
				c.finishFirst(leases[0], 32*time.Minute/time.Duration(c.st.Lease(leases[0]).Need().CPUMilli/1000))
				c.plan(false)
			}
		}
	}
	if hers, his := 4*c.st.Job(ann).Slots(), c.st.Job(bob).Slots(); hers < 12 || his < 12 {
		t.Errorf("of 32 CPUs ann has %d and bob %d", hers, his)
	}
}

// TestIdleOwnerKeepsItsNode: when ann's only task ends, her next one gets the node, although bob's is waiting with
// a drain. That holds only during a half-life.
func TestIdleOwnerKeepsItsNode(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		bobRuns bool
		after   time.Duration
		ann     uint64
	}{
		"bob has nothing running":   {false, time.Hour, 1},
		"bob has something running": {true, time.Hour, 1},
		"after a half-life":         {false, 3 * time.Hour, 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t, Options{})
			c.node("a", 4)
			ann := c.jobOf("ann", 1, estimated(cpus2(4), 3600_000))
			c.plan(false)
			if tt.bobRuns {
				c.node("small", 1)
				c.jobOf("bob", 1, nil)
				c.plan(false)
			}
			c.node("c", 4)
			c.jobOf("cy", 1000, estimated(cpus2(1), map[bool]int64{false: 60_000, true: 36_000_000}[tt.bobRuns]))
			c.plan(false)
			bob := c.jobOf("bob", 1, cpus2(4))
			c.plan(false)
			next := c.jobOf("ann", 1, cpus2(4))
			c.passTime(tt.after)
			c.finishOn("a", ann, tt.after)
			if hers, his := c.st.Job(next).Slots(), c.st.Job(bob).Slots(); hers != tt.ann || his != 1-tt.ann {
				t.Errorf("ann has %d slots and bob %d, want %d and %d", hers, his, tt.ann, 1-tt.ann)
			}
		})
	}
}
