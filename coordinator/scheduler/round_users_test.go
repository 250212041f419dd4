// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/testing/benchtest"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// loadCost counts what it took to run all tasks.
type loadCost struct {
	elapsed                            time.Duration
	reports, grants, leases, takeBacks int
}

func (c loadCost) entries() int { return c.reports + c.grants + c.takeBacks }

// scaleLoad is `volley bench scale` in simulated time: workers with one slot run the tasks of equal jobs, while a fifth
// more workers join.
type scaleLoad struct {
	users, jobs, workers int
	tasks                uint64
	// taskTime is a multiple of loadStep.
	taskTime time.Duration
}

// loadStep is the time between plans, and from a decision to the worker.
const loadStep = 2 * time.Millisecond

// loadWorker runs as many tasks in a row as end in a report interval, and half of what it holds at most.
type loadWorker struct {
	waiting, running []leasedTask
	busyUntil        time.Duration
}

type leasedTask struct{ lease, index uint64 }

func (l scaleLoad) run(tb tester) (cost loadCost) {
	c := newCluster(tb, Options{})
	var workers []*loadWorker
	join := func() {
		c.node(fmt.Sprint("n", len(workers)), 1)
		workers = append(workers, &loadWorker{})
	}
	for range l.workers {
		join()
	}
	report := func(num uint32, lr *volleyv1.LeaseReport) {
		cost.reports++
		c.report(c.st.Worker(num).NodeID(), lr)
	}
	var sent []state.Effect
	for step := 0; len(c.st.EndedJobs()) < l.jobs; step++ {
		c.passTime(loadStep)
		cost.elapsed += loadStep
		for n := step * 16; n < min((step+1)*16, l.jobs); n++ {
			c.jobOf(fmt.Sprint("u", n%l.users), l.tasks/uint64(l.jobs), nil)
		}
		if step%6 == 5 && len(workers) < l.workers*6/5 {
			join()
		}
		for _, effect := range sent {
			switch e := effect.(type) {
			case state.GrantEffect:
				workers[e.Worker-1].add(e.Grant)
			case state.RevokeEffect:
				if lr := workers[e.Worker-1].handBack(e.Revoke); len(lr.GetReturned()) > 0 {
					report(e.Worker, lr)
				}
			}
		}
		perInterval := int(ReportEvery(len(workers), 0) / l.taskTime)
		for n, w := range workers {
			if w.busyUntil > cost.elapsed {
				continue
			}
			if len(w.running) > 0 {
				report(uint32(n+1), w.results(l.taskTime))
			}
			count := min(len(w.waiting), max(min(perInterval, len(w.waiting)/2), 1))
			w.running, w.waiting, w.busyUntil = w.waiting[:count], w.waiting[count:], cost.elapsed+time.Duration(count)*l.taskTime
		}
		sent = sent[:0]
		c.p.Plan(c.st, cost.elapsed%FullPlanInterval == 0, func(e *journalv1.Entry) {
			cost.grants += b2i(e.GetGrant() != nil)
			cost.takeBacks += b2i(e.GetTakeBack() != nil)
			_, effects, err := c.st.Apply(e)
			if err != nil {
				tb.Fatal(err)
			}
			sent = append(sent, effects...)
		})
	}
	cost.leases = int(c.st.LastLease())
	return cost
}

func (w *loadWorker) add(g *volleyv1.Grant) {
	set, _ := sharding.ParsePacked(g.GetRuns())
	for index := range set.All() {
		w.waiting = append(w.waiting, leasedTask{g.GetLeaseId(), index})
	}
}

func (w *loadWorker) handBack(r *volleyv1.Revoke) *volleyv1.LeaseReport {
	var back sharding.Set
	asked, _ := sharding.ParsePacked(r.GetRuns())
	w.waiting = slices.DeleteFunc(w.waiting, func(t leasedTask) bool {
		named := t.lease == r.GetLeaseId() && asked.Contains(t.index)
		if named {
			back.AddRange(t.index, 1)
		}
		return named
	})
	return &volleyv1.LeaseReport{LeaseId: r.GetLeaseId(), Returned: back.AppendPacked(nil)}
}

// results reports the running tasks. With one slot they are all of one lease.
func (w *loadWorker) results(each time.Duration) *volleyv1.LeaseReport {
	lr := &volleyv1.LeaseReport{LeaseId: w.running[0].lease}
	for _, t := range w.running {
		lr.Finished, lr.DurationUs = append(lr.Finished, t.index, 1), append(lr.DurationUs, uint64(each.Microseconds()))
	}
	return lr
}

// TestManyUsersCostFewEntries: the same tasks take about as long and as many entries, whether one user has them or
// nearly as many users as there are slots.
func TestManyUsersCostFewEntries(t *testing.T) {
	t.Parallel()
	load := scaleLoad{users: 1, jobs: 1, workers: 30, tasks: 60_000, taskTime: 4 * time.Millisecond}
	one := load.run(t)
	load.users, load.jobs = 30, 30
	many := load.run(t)
	if 100*many.elapsed > 102*one.elapsed || 100*many.entries() > 106*one.entries() || many.leases > 3*one.leases {
		t.Errorf("%d users cost %+v, one %+v", load.users, many, one)
	}
}

// TestManyJobsGetWholeBacklogs: one user's jobs with few tasks for each worker run on fewer workers each.
func TestManyJobsGetWholeBacklogs(t *testing.T) {
	t.Parallel()
	load := scaleLoad{users: 1, jobs: 1, workers: 30, tasks: 60_000, taskTime: 4 * time.Millisecond}
	one := load.run(t)
	load.jobs = 200
	if many := load.run(t); 100*many.elapsed > 105*one.elapsed || many.leases > 2200 { // a backlog has 50 tasks
		t.Errorf("%d jobs cost %+v, one %+v", load.jobs, many, one)
	}
}

// BenchmarkScaleLoad counts what `volley bench scale` costs where the coordinator keeps up.
func BenchmarkScaleLoad(b *testing.B) {
	for _, load := range benchtest.Cases([]scaleLoad{{users: 1, jobs: 1}, {users: 1, jobs: 1000}, {users: 1000, jobs: 1000}}) {
		load.workers, load.tasks, load.taskTime = 1000, benchtest.Size[uint64](1_000_000), 20*time.Millisecond
		b.Run(fmt.Sprintf("users=%d/jobs=%d/tasks=%d", load.users, load.jobs, load.tasks), func(b *testing.B) {
			var cost loadCost
			for b.Loop() {
				cost = load.run(b)
			}
			b.ReportMetric(cost.elapsed.Seconds(), "simulated-s")
			b.ReportMetric(float64(cost.reports), "reports")
			b.ReportMetric(float64(cost.grants), "grants")
			b.ReportMetric(float64(cost.leases), "leases")
			b.ReportMetric(float64(cost.takeBacks), "take-backs")
		})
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
				c.plan(false) // full plans would let time pass, and take the backlogs back
			}
		}
	}
	if all, granted := c.st.BacklogJobs(), c.st.GrantedJobs(); len(all) != 21 || !slices.Equal(granted, []uint64{small}) {
		t.Errorf("jobs with a backlog: %v; the rebalancer looks at %v", all, granted)
	}
}

// TestUsersAtQuotaAreRemembered: a plan need not look up their quotas again, until a task ends or a quota changes.
func TestUsersAtQuotaAreRemembered(t *testing.T) {
	t.Parallel()
	c := newCluster(t, Options{})
	allow := func(tasks uint64) {
		quota := &volleyv1.Quota{Subject: state.UserSubject(state.DefaultSubject).Proto(), Tasks: &tasks}
		c.must(&journalv1.Entry{Op: &journalv1.Entry_QuotaPut{QuotaPut: quota}})
	}
	check := func(remembered int, slots uint64) {
		t.Helper()
		got := 0
		for _, class := range c.st.Classes() {
			got += b2i(c.st.Quotas().IsStillUsedUp(class))
		}
		if got != remembered {
			t.Errorf("%d users are known to be at their quota, want %d", got, remembered)
		}
		c.plan(false)
		c.wantSlots(slots, slots, slots)
	}
	allow(1)
	c.node("a", 10)
	for _, user := range []string{"ann", "bob", "cy"} {
		c.jobOf(user, 100, nil)
	}
	check(0, 1)
	check(3, 1)
	c.finishFirst(1, time.Hour)
	check(2, 1)
	allow(2)
	check(0, 2)
}

// TestBacklogBehindSilentTask: an owner who has used next to nothing loses the backlog behind a task that turns out
// long, although no entry moves the time of the state.
func TestBacklogBehindSilentTask(t *testing.T) {
	t.Parallel()
	c := newCluster(t, Options{})
	c.node("a", 1)
	c.jobOf("ann", 10_000, nil)
	c.plan(false)
	c.passTime(100 * time.Millisecond)
	c.finishFirst(1, time.Millisecond)
	c.plan(false)
	c.jobOf("bob", 2, nil)
	c.want(true) // they are about level
	c.p.SetTime(c.st.Now() + 2*FullPlanInterval.Milliseconds())
	c.want(true, "take back: lease 2 [2 199]")
}
