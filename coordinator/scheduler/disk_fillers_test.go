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

// twoTasks is what a worker says of job 1 when it has filled the disk, or half of its room.
func twoTasks() *volleyv1.DiskFiller { return &volleyv1.DiskFiller{Job: 1, Bytes: 200, Tasks: 2} }

// afterFilledDisk has an array of 10 tasks, of which 2 have filled node a with 100 bytes each. Then b joins, where the
// job has taken half of the room.
func afterFilledDisk(t *testing.T, queue string, roomOfB int64) *preemptCluster {
	t.Helper()
	c := newPreemptCluster(t)
	c.node("a", 2)
	c.submit("ann", queue, 10, nil)
	c.run(time.Minute)
	c.endTasks(1, 2)
	c.setDisk("a", 0, &volleyv1.DiskFiller{Job: 1, Bytes: 200, Tasks: 2})
	c.node("b", 4)
	c.setDisk("b", roomOfB, twoTasks())
	return c
}

func TestJobThatHasFilledADisk(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		change func(c *preemptCluster)
		slots  uint64
	}{
		"nothing changes":                   {func(*preemptCluster) {}, 0},
		"the rest fits elsewhere":           {func(c *preemptCluster) { c.setDisk("b", 800, twoTasks()) }, 4},
		"it has left little on b":           {func(c *preemptCluster) { c.setDisk("b", 799) }, 3},
		"the mean never bars a node":        {func(c *preemptCluster) { c.setDisk("b", 50) }, 1},
		"a worker that tells no room joins": {func(c *preemptCluster) { c.node("c", 4) }, 1},
		"it has filled a second disk": {func(c *preemptCluster) {
			c.setDisk("b", 0, twoTasks())
			c.node("c", 4)
			c.setDisk("c", 199)
		}, 0},
		"it fits on two nodes, each with its part": {func(c *preemptCluster) {
			c.node("c", 4)
			c.setDisk("c", 199)
		}, 5},
		"a node that it cannot use has room": {func(c *preemptCluster) {
			c.node("c", 0)
			c.setDisk("c", 1000)
		}, 0},
		"room is back":               {func(c *preemptCluster) { c.setDisk("a", 800) }, 6},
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
			c.setDisk("b", 799, twoTasks())
			c.setDisk("a", 0, twoTasks())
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
			c.expectWhy(1, "the job has filled the disk of a, with 200 B from 2 tasks, and has taken half of the room on each other node")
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
	}
}

func TestPausedJobLosesItsUnstartedTasks(t *testing.T) {
	t.Parallel()
	c := newPreemptCluster(t)
	c.node("a", 1)
	c.node("b", 1)
	c.submit("ann", "", 10, nil)
	c.decide(true)
	c.setDisk("b", 100, twoTasks())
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
			c.expectWhy(1, "the job may fill only one disk, so it gets no more tasks for now on b")
			c.submit("bob", "", 1, nil)
			c.expectSlots(1, 1)
		}
	}
}

func TestFillerPreemptsOnlyWhereItMayGoOn(t *testing.T) {
	t.Parallel()
	c := newPreemptCluster(t)
	c.node("b", 1)
	c.submit("bob", "", 1, nil)
	c.run(time.Second)
	c.node("a", 1)
	c.setDisk("a", 100, &volleyv1.DiskFiller{Job: 2, Bytes: 100, Tasks: 1})
	c.setDisk("b", 100, &volleyv1.DiskFiller{Job: 2, Bytes: 100, Tasks: 1})
	c.submit("ann", "urgent", 10, nil)
	c.expectStops()
}

func TestFillerWaitsForNoBusyNodeWhileNoDiskIsFull(t *testing.T) {
	t.Parallel()
	named := &volleyv1.DiskFiller{Job: 2, Bytes: 80, Tasks: 1}
	for _, onB := range [][]*volleyv1.DiskFiller{nil, {named}} {
		c := newPreemptCluster(t)
		c.node("a", 1)
		c.submit("bob", "", 1, nil)
		c.run(time.Second)
		c.node("b", 1)
		c.setDisk("a", 56, named)
		c.setDisk("b", 56, onB...)
		c.submit("ann", "", 10, nil)
		c.expectSlots(1, 1)
	}
}

func TestLaunchedWorkersNeitherPauseNorBarAJob(t *testing.T) {
	t.Parallel()
	for full, other := range map[string]string{"own": "rented", "rented": "own"} {
		c := newPreemptCluster(t)
		c.launched("rented", 1)
		c.node("own", 1)
		c.submit("ann", "", 10, nil)
		c.setDisk(full, 0, twoTasks())
		c.setDisk(other, 50, twoTasks())
		c.expectSlots(1)
	}
}
