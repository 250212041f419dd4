// SPDX-License-Identifier: Apache-2.0

package starttime

import (
	"fmt"
	"testing"
	"time"

	"github.com/volley-batch/volley/coordinator/scheduler"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/testing/benchtest"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// cluster is a state whose workers start what they are granted at once.
type cluster struct {
	tb    testing.TB
	s     *state.State
	sched *scheduler.Scheduler
	nowMS int64
	// reports is the number of the last report of each node.
	reports map[string]uint64
}

func newCluster(tb testing.TB, nodes int, cpus int64) *cluster {
	tb.Helper()
	c := &cluster{tb: tb, s: state.New(), sched: scheduler.New(scheduler.Options{}), nowMS: 1_800_000_000_000, reports: map[string]uint64{}}
	for n := range nodes {
		h := &volleyv1.Hello{NodeId: fmt.Sprint(n), Name: fmt.Sprint(n), Epoch: 1, Capacity: &volleyv1.Resources{CpuMilli: 1000 * cpus}}
		c.apply(&journalv1.Entry{Op: &journalv1.Entry_WorkerHello{WorkerHello: &journalv1.WorkerHello{Hello: h}}})
	}
	return c
}

func (c *cluster) apply(e *journalv1.Entry) state.Result {
	e.TimeMs = c.nowMS
	r, _, err := c.s.Apply(e)
	if err != nil {
		c.tb.Fatal(err)
	}
	return r
}

func (c *cluster) submit(user string, tasks uint64, spec *volleyv1.JobSpec) uint64 {
	spec.Name = "j"
	return c.apply(&journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Spec: spec, Size: tasks, Array: true, User: user}}}).Job
}

func (c *cluster) report(node string, lr *volleyv1.LeaseReport) {
	c.reports[node]++
	report := &volleyv1.Report{Seq: c.reports[node], Leases: []*volleyv1.LeaseReport{lr}}
	c.apply(&journalv1.Entry{Op: &journalv1.Entry_WorkerReport{WorkerReport: &journalv1.WorkerReport{
		NodeId: node, Epoch: 1, Session: c.s.WorkerByNode(node).Session, Report: report,
	}}})
}

// plan grants and starts what there is room for. It returns a function that ends those tasks after a time.
func (c *cluster) plan() (endAfter func(time.Duration)) {
	var grants []*journalv1.Grant
	var leases []uint64
	for before := -1; before < len(grants); {
		before = len(grants)
		c.sched.Plan(c.s, false, func(e *journalv1.Entry) {
			if r := c.apply(e); e.GetGrant() != nil {
				grants, leases = append(grants, e.GetGrant()), append(leases, r.Lease)
			}
		})
	}
	for i, g := range grants {
		c.report(g.GetNodeId(), &volleyv1.LeaseReport{LeaseId: leases[i], Started: g.GetRuns()})
	}
	return func(d time.Duration) {
		c.nowMS += d.Milliseconds()
		for i, g := range grants {
			lr := &volleyv1.LeaseReport{LeaseId: leases[i], Finished: g.GetRuns()}
			for range g.GetRuns()[1] {
				lr.DurationUs = append(lr.DurationUs, uint64(d.Microseconds()))
			}
			c.report(g.GetNodeId(), lr)
		}
	}
}

func (c *cluster) estimate(job uint64, later time.Duration) (Range, bool) {
	m := Capture(c.s, c.s.Job(job), c.nowMS+later.Milliseconds())
	if m == nil {
		return Range{}, false
	}
	r, ok, _ := m.Estimate()
	return r, ok
}

// busyCluster has one user's tasks of a minute each; one wave has ended, and the second has just begun.
func busyCluster(tb testing.TB, nodes int, tasks uint64) *cluster {
	tb.Helper()
	c := newCluster(tb, nodes, 8)
	c.submit("ann", tasks, &volleyv1.JobSpec{})
	c.plan()(time.Minute)
	c.plan()
	return c
}

func TestEstimate(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name  string
		nodes int
		ahead uint64
		user  string
		later time.Duration
		want  time.Duration
	}{
		{"a newcomer gets the next slot", 2, 1000, "bob", 10 * time.Second, 50 * time.Second},
		{"in a sample of a large cluster too", 300, 100_000, "bob", 10 * time.Second, 50 * time.Second},
		{"the same user waits for all", 2, 16 * 21, "ann", 0, 20 * time.Minute},
		{"also for a hundred thousand", 2, 100_000, "ann", 0, 100_000 / 16 * time.Minute},
		{"also in a large cluster", 300, 2400 * 21, "ann", 0, 20 * time.Minute},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			c := busyCluster(t, tt.nodes, tt.ahead)
			job := c.submit(tt.user, 1, &volleyv1.JobSpec{})
			r, ok := c.estimate(job, tt.later)
			if !ok || r.Median < tt.want*9/10 || r.Median > tt.want*11/10 || r.P90 < tt.want || r.P90 > tt.want*3/2 {
				t.Errorf("%+v, %v; it starts in %v", r, ok, tt.want)
			}
			if again, _ := c.estimate(job, tt.later); again != r {
				t.Errorf("%+v, then %+v for the same state", r, again)
			}
		})
	}
}

func TestOverdueTasksWidenTheRange(t *testing.T) {
	t.Parallel()
	c := busyCluster(t, 1, 1000)
	if r, ok := c.estimate(c.submit("bob", 1, &volleyv1.JobSpec{}), time.Hour); !ok || r.Median < time.Minute || r.P90 < 2*r.Median {
		t.Errorf("%+v, %v; the tasks of a minute have run for an hour", r, ok)
	}
}

func TestNoEstimate(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1, 8)
	first := c.submit("ann", 100, &volleyv1.JobSpec{})
	limited := c.submit("bob", 100, &volleyv1.JobSpec{Concurrency: 1, Priority: 1})
	if r, ok := c.estimate(first, 0); ok {
		t.Errorf("%+v although the model cannot tell why it has not started", r)
	}
	c.plan()
	for name, job := range map[string]uint64{
		"no task has ended":  c.submit("cy", 1, &volleyv1.JobSpec{}),
		"at its concurrency": limited,
		"too large":          c.submit("cy", 1, &volleyv1.JobSpec{Resources: &volleyv1.Resources{CpuMilli: 9000}}),
	} {
		if r, ok := c.estimate(job, time.Minute); ok {
			t.Errorf("%s: %+v", name, r)
		}
	}
}

func TestEstimateOfTheJobFileCounts(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1, 1)
	c.submit("ann", 1, &volleyv1.JobSpec{EstimateMs: time.Hour.Milliseconds()})
	c.plan()
	if r, ok := c.estimate(c.submit("bob", 1, &volleyv1.JobSpec{}), 0); !ok || r.Median < 40*time.Minute || r.Median > 90*time.Minute {
		t.Errorf("%+v, %v; want about an hour", r, ok)
	}
}

func TestCache(t *testing.T) {
	t.Parallel()
	c := busyCluster(t, 1, 1000)
	job := c.submit("bob", 1, &volleyv1.JobSpec{})
	captures := 0
	capture := func() *Model {
		captures++
		return Capture(c.s, c.s.Job(job), 0)
	}
	var cache Cache
	now := time.UnixMilli(c.nowMS)
	first, _ := cache.Estimate(Question{job, 1}, now, capture)
	second, ok := cache.Estimate(Question{job, 1}, now.Add(time.Second), capture)
	if !ok || captures != 1 || second.Median != first.Median-time.Second || second.P90 != first.P90-time.Second {
		t.Errorf("%+v, a second later %+v, with %d captures", first, second, captures)
	}
	if cache.Estimate(Question{job, 2}, now.Add(time.Second), capture); captures != 2 {
		t.Errorf("%d captures after the job has changed, want 2", captures)
	}
	for n := range uint64(1000) {
		_, ok = cache.Estimate(Question{100 + n, 1}, now.Add(time.Second), capture)
	}
	if ok || captures > maxCredit/captureSteps+2 {
		t.Errorf("%d captures for 1,000 questions at once; the last has an answer: %v", captures, ok)
	}
	if _, ok := cache.Estimate(Question{1099, 1}, now.Add(time.Minute), capture); !ok {
		t.Error("no answer after a quiet minute")
	}
}

func BenchmarkEstimate(b *testing.B) {
	for _, jobs := range benchtest.Cases([]int{1000, 100_000}) {
		c := busyCluster(b, 100, 1_000_000)
		for n := range jobs {
			c.submit(fmt.Sprint("user", n%1000), 2, &volleyv1.JobSpec{EstimateMs: 60_000})
		}
		const ofLastUser = 1001
		b.Run(fmt.Sprintf("capture/users=1000/jobs=%d", jobs), func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				Capture(c.s, c.s.Job(ofLastUser), 0)
			}
		})
		b.Run(fmt.Sprintf("estimate/users=1000/jobs=%d", jobs), func(b *testing.B) {
			m := Capture(c.s, c.s.Job(ofLastUser), 0)
			b.ReportAllocs()
			for b.Loop() {
				if _, ok, _ := m.Estimate(); !ok {
					b.Fatal("no estimate")
				}
			}
		})
	}
}
