// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"fmt"
	"testing"
	"time"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/testing/benchtest"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// fullCluster runs a task on each CPU of its workers, and has the queue "urgent". The tasks are as old as given,
// and those of later workers a millisecond younger each.
func fullCluster(tb tester, workers int, cpus uint64, age time.Duration) *cluster {
	c := newCluster(tb, Options{})
	c.passTime(1000 * time.Hour)
	c.must(&journalv1.Entry{Op: &journalv1.Entry_QueuePut{QueuePut: &journalv1.QueuePut{Queue: &volleyv1.Queue{Name: "urgent", Tier: 10}}}})
	for n := range workers {
		c.node(fmt.Sprint("n", n), int64(cpus))
	}
	c.jobOf("bob", uint64(workers)*cpus, nil)
	c.settle()
	for _, w := range c.st.Workers() {
		l := c.st.Lease(w.Leases()[0])
		first, _ := l.First()
		c.passTime(time.Millisecond)
		c.report(w.NodeID(), &volleyv1.LeaseReport{LeaseId: l.ID, Started: []uint64{first, cpus}})
	}
	c.passTime(age)
	return c
}

// submitUrgent submits jobs of tasks with one CPU, or with nodes above 0 multi-node jobs.
func (c *cluster) submitUrgent(jobs int, tasks uint64, nodes uint32) {
	for range jobs {
		op := &journalv1.Submit{Size: tasks, Array: tasks > 1, User: "ann", Spec: &volleyv1.JobSpec{Name: "j", Queue: "urgent", Command: []string{"work"}}}
		if nodes > 0 {
			op.Size, op.Spec.MultiNode = uint64(nodes), &volleyv1.MultiNode{Nodes: nodes}
		}
		c.must(&journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: op}})
	}
}

// TestPreemptionIsBounded: one plan searches for few of many multi-node jobs, and the next plans go on.
func TestPreemptionIsBounded(t *testing.T) {
	t.Parallel()
	const workers, cpus, jobs = 100, 200, 8
	c := fullCluster(t, workers, cpus, time.Second)
	c.submitUrgent(jobs, 1, 4)
	for served := 0; served < jobs; c.passTime(FullPlanInterval) {
		c.p.Plan(c.st, true, func(e *journalv1.Entry) { c.must(e) })
		more := len(c.st.Preemptions().Jobs()) - served
		if served += more; more == 0 || (more-1)*workers*cpus > maxVisits {
			t.Fatalf("a plan made room for %d jobs, %d in all", more, served)
		}
	}
}

// TestSearchOfLargeCluster: a search ends after maxVisits if it has found victims, and goes on if not.
func TestSearchOfLargeCluster(t *testing.T) {
	t.Parallel()
	const workers, cpus = 100, 1000
	c := fullCluster(t, workers, cpus, time.Second)
	c.submitUrgent(1, 1, 0)
	for _, onlyLast := range []bool{false, true} {
		vs := &victimSearch{s: c.st, now: c.st.Now(), bounds: boundsOf(c.st), job: c.st.Job(c.st.LastJob()), tier: 10, isOpen: func(*state.Worker) bool { return true }}
		vs.reset()
		if onlyLast { // as if the others had been looked at in vain
			vs.collectOffers(func(w *state.Worker) bool { vs.visits += cpus; return int64(w.Num) == (vs.now-1)%workers+1 }, 0)
		} else if vs.collectOffers(func(*state.Worker) bool { return true }, 0); vs.visits > maxVisits+2*cpus {
			t.Errorf("%d visits", vs.visits)
		}
		if len(vs.offers) == 0 {
			t.Errorf("no offer after %d visits", vs.visits)
		}
	}
}

// BenchmarkPreempt is the full plan that searches victims on workers with 32 tasks each. The engine does
// nothing else meanwhile. pause-ms is the time until the next search.
func BenchmarkPreempt(b *testing.B) {
	for _, workers := range benchtest.Cases([]int{100, 1000, 10_000}) {
		for _, tt := range []struct {
			name  string
			age   time.Duration
			jobs  int
			tasks uint64
			nodes uint32
		}{
			{"no-victim", time.Hour, 1, 1, 0},
			{"one-task", time.Second, 1, 1, 0},
			{"array", time.Second, 1, 100_000, 0},
			{"multi-node-jobs", time.Second, 100, 1, 4},
		} {
			b.Run(fmt.Sprintf("%s/workers=%d", tt.name, workers), func(b *testing.B) {
				b.ReportAllocs()
				for b.Loop() {
					b.StopTimer()
					c := fullCluster(b, workers, 32, tt.age)
					c.submitUrgent(tt.jobs, tt.tasks, tt.nodes)
					b.StartTimer()
					c.p.Plan(c.st, true, func(e *journalv1.Entry) { c.must(e) })
					b.ReportMetric(float64(c.p.preemptor.nextPass-c.st.Now()), "pause-ms")
				}
			})
		}
	}
}
