// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"fmt"
	"slices"
	"testing"
	"time"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
)

// loadCost counts what it took to run all tasks.
type loadCost struct{ intervals, reports, grants, leases, takeBacks int }

// runShortTasks runs tasks of 5 ms, which the users share evenly, on workers with one slot. Each worker reports once
// in an interval, and at once when its lease has run out.
func runShortTasks(t *testing.T, users, workers int, tasks uint64) (cost loadCost) {
	const each = 5 * time.Millisecond
	c := newCluster(t, Options{})
	for n := range workers {
		c.node(fmt.Sprint("n", n), 1)
	}
	for n := range users {
		c.jobOf(fmt.Sprint("u", n), tasks/uint64(users), nil)
	}
	emit := func(e *journalv1.Entry) {
		cost.grants += b2i(e.GetGrant() != nil)
		cost.takeBacks += b2i(e.GetTakeBack() != nil)
		c.must(e)
	}
	interval := ReportEvery(workers)
	for c.p.Plan(c.st, true, emit); len(c.st.EndedJobs()) < users; cost.intervals++ {
		c.passTime(interval)
		for _, w := range c.st.Workers() {
			for left := uint64(interval / each); left > 0 && len(w.Leases()) > 0; cost.reports++ {
				l := c.st.Lease(w.Leases()[0])
				first, _ := l.First()
				n := uint64(1)
				for n < left && l.Holds(first+n) {
					n++
				}
				if c.finish(w.NodeID(), l.ID, first, n, each); c.st.Lease(l.ID) != nil && n < left {
					cost.reports-- // the next range of the lease is in the same report
				} else {
					c.p.Plan(c.st, false, emit)
				}
				left -= n
			}
		}
	}
	cost.leases = int(c.st.LastLease())
	return cost
}

// TestManyUsersCostFewEntries: the same tasks take about as many entries, whether one user has them or nearly as
// many users as there are slots.
func TestManyUsersCostFewEntries(t *testing.T) {
	t.Parallel()
	const users, workers, tasks = 50, 60, 100_000
	one, many := runShortTasks(t, 1, workers, tasks), runShortTasks(t, users, workers, tasks)
	t.Logf("one user: %+v, %d users: %+v", one, users, many)
	if 100*many.intervals > 102*one.intervals || 100*(many.reports+many.grants+many.takeBacks) > 105*(one.reports+one.grants+one.takeBacks) {
		t.Errorf("%d users cost %+v, one %+v", users, many, one)
	}
	if many.leases > 3*one.leases {
		t.Errorf("%d leases for %d: slots change hands too often", many.leases, one.leases)
	}
}

// TestOddSlotChangesHands: of two users with short tasks on three slots, each has the third half of the time, in
// turns of seconds.
func TestOddSlotChangesHands(t *testing.T) {
	t.Parallel()
	const steps, step = 1200, 50 * time.Millisecond
	c := newCluster(t, Options{})
	ann := c.jobOf("ann", 1_000_000, nil)
	c.jobOf("bob", 1_000_000, nil)
	for _, name := range []string{"a", "b", "c"} {
		c.node(name, 1)
	}
	var slots []uint64
	for range steps {
		c.p.Plan(c.st, false, func(e *journalv1.Entry) { c.must(e) })
		slots = append(slots, c.st.Job(ann).Slots())
		c.passTime(step)
		for _, w := range c.st.Workers() {
			c.finishFirst(w.Leases()[0], step)
		}
	}
	withTwo := 0
	for _, n := range slots {
		if withTwo += b2i(n == 2); n != 1 && n != 2 {
			t.Fatalf("ann has %d of 3 slots", n)
		}
	}
	if turns := len(slices.Compact(slots)); withTwo < steps*45/100 || withTwo > steps*55/100 || turns < 10 || turns > 30 {
		t.Errorf("ann had two slots in %d of %d steps, in %d turns", withTwo, steps, turns)
	}
}

// TestPlanSkipsJobsWithReadyTasks: of jobs with a backlog, an idle worker is shown only those that have nothing else.
func TestPlanSkipsJobsWithReadyTasks(t *testing.T) {
	t.Parallel()
	c := manyUsers(t, 20, 20, 1000)
	small := c.jobOf("last", 3, nil)
	c.node("extra", 1)
	c.settle()
	for range 3 {
		for _, w := range c.st.Workers() {
			if c.st.Job(small).Ready() > 0 || c.st.Lease(w.Leases()[0]).Job != small {
				c.finishFirst(w.Leases()[0], time.Millisecond)
				c.settle()
			}
		}
	}
	if all, granted := c.st.BacklogJobs(), c.st.GrantedJobs(); len(all) != 21 || !slices.Equal(granted, []uint64{small}) {
		t.Errorf("jobs with a backlog: %v; the rebalancer looks at %v", all, granted)
	}
}
