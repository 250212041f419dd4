// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"math"
	"testing"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func (c *preemptCluster) setDisk(node string, bytes int64, fillers ...*volleyv1.DiskFiller) {
	w := c.st.WorkerByNode(node)
	w.SetFullDisk(bytes == 0)
	c.st.Disks().SetRoom(w, &volleyv1.DiskRoom{Bytes: bytes, Inodes: math.MaxInt64, Fillers: fillers}, c.now)
}

// afterFilledDisk has an array of 10 tasks, of which 2 have filled node a with 100 bytes each. Then b joins.
func afterFilledDisk(t *testing.T, queue string, roomOfB int64) *preemptCluster {
	t.Helper()
	c := newPreemptCluster(t)
	c.node("a", 2)
	c.submit("ann", queue, 10, nil)
	c.run(time.Minute)
	c.endTasks(1, 2)
	c.setDisk("a", 0, &volleyv1.DiskFiller{Job: 1, Bytes: 200, Tasks: 2})
	c.node("b", 4)
	c.setDisk("b", roomOfB)
	return c
}

func TestJobThatHasFilledADisk(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		change func(c *preemptCluster)
		slots  uint64
	}{
		"nothing changes":         {func(*preemptCluster) {}, 0},
		"the rest fits elsewhere": {func(c *preemptCluster) { c.setDisk("b", 800) }, 4},
		"it fits on two nodes, each with its part": {func(c *preemptCluster) {
			c.node("c", 4)
			c.setDisk("c", 199)
		}, 5},
		"a node that it cannot use has room": {func(c *preemptCluster) {
			c.node("c", 0)
			c.setDisk("c", 1000)
		}, 0},
		"room is back":               {func(c *preemptCluster) { c.setDisk("a", 50) }, 6},
		"it is no longer the filler": {func(c *preemptCluster) { c.setDisk("a", 0) }, 4},
		"inodes were short, and b has enough": {func(c *preemptCluster) {
			c.setDisk("a", 0, &volleyv1.DiskFiller{Job: 1, Inodes: 5000, Tasks: 2})
		}, 4},
		"the worker reports nonsense": {func(c *preemptCluster) {
			c.setDisk("a", 0, &volleyv1.DiskFiller{Job: 1, Bytes: -1}, &volleyv1.DiskFiller{Job: 99})
		}, 4},
		"the pause is over": {func(c *preemptCluster) { c.now += longestDiskPauseMS }, 4},
		"a new leader is told the same": {func(c *preemptCluster) {
			c.changeLeader()
			c.setDisk("a", 0, &volleyv1.DiskFiller{Job: 1, Bytes: 200, Tasks: 2})
		}, 0},
		"a new leader does not begin the pause again": {func(c *preemptCluster) {
			c.changeLeader()
			c.setDisk("a", 0, &volleyv1.DiskFiller{Job: 1, Bytes: 200, Tasks: 2, FullForMs: longestDiskPauseMS})
		}, 4},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := afterFilledDisk(t, "", 799)
			c.expectSlots(0)
			c.expectWhy(1, "the job has filled the disk of a, with 200 B from 2 tasks, and the rest would fill the other nodes too")
			tt.change(c)
			c.expectSlots(tt.slots)
		})
	}
}

func TestPausedJobHoldsUpNobody(t *testing.T) {
	t.Parallel()
	for _, queue := range []string{"", "urgent"} {
		c := afterFilledDisk(t, queue, 100)
		c.submit("ann", queue, 1, nil)
		c.submit("ann", "", 1, cpus2(2))
		c.submit("bob", "", 5, nil)
		c.run(time.Second)
		c.expectStops()
		if c.st.Job(1).Slots() > 0 || c.st.Job(2).Slots() != 1 || c.st.WorkerByNode("b").Free().CPUMilli >= 2000 {
			t.Errorf("queue %q: the paused job has %d slots, the next %d", queue, c.st.Job(1).Slots(), c.st.Job(2).Slots())
		}
		for range 8 {
			for job := range uint64(3) {
				c.endTasks(job+2, 4)
			}
			c.run(time.Minute)
		}
		for job := range uint64(3) {
			if !c.st.Job(job + 2).Terminal() {
				t.Errorf("queue %q: job %d has not ended", queue, job+2)
			}
		}
		if needs := FindDemand(c.st, LimitUsage{}, c.now).Needs; len(needs) > 0 {
			t.Errorf("queue %q: machines are wanted for the paused job", queue)
		}
	}
}

func TestPausedJobLosesItsUnstartedTasks(t *testing.T) {
	t.Parallel()
	c := newPreemptCluster(t)
	c.node("a", 1)
	c.node("b", 1)
	c.submit("ann", "", 10, nil)
	c.decide(true)
	c.setDisk("b", 100)
	c.setDisk("a", 0, &volleyv1.DiskFiller{Job: 1, Bytes: 200, Tasks: 2})
	c.decide(false)
	c.obeyAll()
	c.expectSlots(0)
}

// A task that has failed on the full disk wanted more than it got, so a slightly larger disk will not do.
func TestRetryOfATaskThatHasFilledADisk(t *testing.T) {
	t.Parallel()
	for room, slots := range map[int64]uint64{399: 0, 400: 1} {
		c := newPreemptCluster(t)
		c.node("a", 1)
		c.submit("ann", "", 1, &volleyv1.JobSpec{Retry: &volleyv1.Retry{Attempts: 3}})
		c.run(time.Minute)
		c.node("b", 1)
		c.setDisk("b", room)
		c.setDisk("a", 0, &volleyv1.DiskFiller{Job: 1, Bytes: 200, Tasks: 1})
		c.decide(false)
		c.send(c.leases()[0], &volleyv1.LeaseReport{
			Finished: []uint64{0, 1}, Outcome: []uint32{uint32(volleyv1.Outcome_OUTCOME_FAILED)}, ExitCode: []uint32{1}, DurationUs: []uint64{60e6},
		})
		c.decide(false)
		c.expectSlots(slots)
	}
}

func TestFillerStaysOnTheOnlyNode(t *testing.T) {
	t.Parallel()
	c := newPreemptCluster(t)
	c.node("a", 1)
	c.submit("ann", "", 10, nil)
	c.setDisk("a", 0, &volleyv1.DiskFiller{Job: 1, Bytes: 200, Tasks: 2})
	c.expect("a: 1 of job 1")
}

func TestJobThatFillsAllDisksAtOnce(t *testing.T) {
	t.Parallel()
	for room, slots := range map[int64]uint64{399: 1, 400: 2} {
		c := newPreemptCluster(t)
		c.node("a", 1)
		c.node("b", 1)
		c.submit("ann", "", 10, nil)
		c.run(time.Minute)
		c.endTasks(1, 2)
		c.setDisk("a", room, &volleyv1.DiskFiller{Job: 1, Bytes: 100, Tasks: 1})
		c.setDisk("b", room, &volleyv1.DiskFiller{Job: 1, Bytes: 100, Tasks: 1})
		c.expectSlots(slots)
		if slots == 1 {
			c.expectWhy(1, "the job keeps to a, where it has left 100 B from 1 task")
			c.submit("bob", "", 1, nil)
			c.expectSlots(1, 1)
		}
	}
}

func TestConfinedJobPreemptsOnlyOnItsNode(t *testing.T) {
	t.Parallel()
	c := newPreemptCluster(t)
	c.node("b", 1)
	c.submit("bob", "", 1, nil)
	c.run(time.Second)
	c.node("a", 1)
	c.setDisk("a", 100, &volleyv1.DiskFiller{Job: 2, Bytes: 100, Tasks: 1})
	c.submit("ann", "urgent", 10, nil)
	c.expectStops()
}
