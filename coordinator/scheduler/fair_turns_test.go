// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/testing/benchtest"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// jobOf submits an array for "user" or "user@group"; spec may be nil.
func (c *cluster) jobOf(owner string, size uint64, spec *volleyv1.JobSpec) uint64 {
	c.tb.Helper()
	if spec == nil {
		spec = &volleyv1.JobSpec{}
	}
	user, group, _ := strings.Cut(owner, "@")
	spec.Name, spec.Group = "j", group
	return c.must(&journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Size: size, Array: true, Spec: spec, User: user, Origins: true}}}).Job
}

func (c *cluster) passTime(d time.Duration) {
	c.must(&journalv1.Entry{TimeMs: c.st.Now() + d.Milliseconds(), Op: &journalv1.Entry_Purge{Purge: &journalv1.Purge{}}})
}

func (c *cluster) setWeight(of state.Subject, weight uint64) {
	c.must(&journalv1.Entry{Op: &journalv1.Entry_SharePut{SharePut: &volleyv1.Share{Subject: of.Proto(), WeightMicro: weight * state.DefaultWeight}}})
}

// finishFirst ends the first task of a lease.
func (c *cluster) finishFirst(lease uint64, d time.Duration) {
	l := c.st.Lease(lease)
	first, _ := l.First()
	c.finish(c.st.Worker(l.Worker).NodeID(), lease, first, 1, d)
}

// wantSlots compares the slots of all jobs, in the order of submission.
func (c *cluster) wantSlots(want ...uint64) {
	c.tb.Helper()
	var got []uint64
	for _, id := range c.st.JobIDs() {
		got = append(got, c.st.Job(id).Slots())
	}
	if !slices.Equal(got, want) {
		c.tb.Errorf("the jobs have %v slots, want %v", got, want)
	}
}

func TestFairParts(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name    string
		owners  []string
		weights map[state.Subject]uint64
		want    []uint64
	}{
		{"equal", []string{"ann", "bob", "cy"}, nil, []uint64{40, 40, 40}},
		{"weights", []string{"ann", "bob"}, map[state.Subject]uint64{state.UserSubject("bob"): 9}, []uint64{12, 108}},
		{"a user is a group of one", []string{"ann@g", "bob@g", "cy@g", "dan"}, nil, []uint64{20, 20, 20, 60}},
		{
			"weights within a group",
			[]string{"ann@g", "bob@g", "cy@h"},
			map[state.Subject]uint64{state.GroupSubject("g"): 2, state.UserSubject("ann"): 3, state.UserSubject("cy"): 100},
			[]uint64{60, 20, 40},
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t, Options{})
			for n, owner := range tt.owners {
				c.jobOf(owner, 1000, &volleyv1.JobSpec{Priority: int32(n * 1000)}) // which counts for nothing between users
			}
			for _, of := range slices.SortedFunc(maps.Keys(tt.weights), state.Subject.Compare) {
				c.setWeight(of, tt.weights[of])
			}
			c.node("a", 60)
			c.node("b", 60)
			if grants := c.plan(false); len(grants) > 50 {
				t.Errorf("%d grants for 120 slots", len(grants))
			}
			c.wantSlots(tt.want...)
			parts := EqualParts(c.st, state.CPUUse)
			for n, slots := range tt.want {
				if part := parts[c.st.Account(c.st.Job(uint64(n+1)).Owner())]; math.Abs(part*120-float64(slots)) > 1e-6 {
					t.Errorf("the equal part of %s is %g", tt.owners[n], part)
				}
			}
		})
	}
}

// TestPriorityOrdersOwnJobs: a priority chooses which job has its owner's part.
func TestPriorityOrdersOwnJobs(t *testing.T) {
	t.Parallel()
	c := newCluster(t, Options{})
	c.jobOf("ann", 100, nil)
	c.jobOf("bob", 100, nil)
	c.jobOf("bob", 3, &volleyv1.JobSpec{Priority: 9999})
	c.node("a", 8)
	c.plan(false)
	c.wantSlots(4, 1, 3)
}

// TestSettingsTakeEffectAtOnce: the next free slot goes by the new tier or weight.
func TestSettingsTakeEffectAtOnce(t *testing.T) {
	t.Parallel()
	c := newCluster(t, Options{})
	ann, bob := c.jobOf("ann", 100, nil), c.jobOf("bob", 100, &volleyv1.JobSpec{Queue: "urgent"})
	c.node("a", 8)
	c.plan(false)
	free := func(job uint64) {
		c.finishFirst(c.st.Job(job).FirstLease(), time.Hour)
		c.plan(false)
	}
	c.must(&journalv1.Entry{Op: &journalv1.Entry_QueuePut{QueuePut: &journalv1.QueuePut{Queue: &volleyv1.Queue{Name: "urgent", Tier: 10}}}})
	free(ann)
	c.wantSlots(3, 5)
	c.must(&journalv1.Entry{Op: &journalv1.Entry_QueueDelete{QueueDelete: &journalv1.QueueDelete{Name: "urgent"}}})
	free(bob)
	c.wantSlots(4, 4)
	c.setWeight(state.UserSubject("ann"), 3)
	free(bob)
	c.wantSlots(5, 3)
}

// TestPastUseCounts: who has used less goes first, by the account of the kind that it waits for.
func TestPastUseCounts(t *testing.T) {
	t.Parallel()
	c := newCluster(t, Options{})
	c.node("a", 1)
	c.hello("g", 8, cards("g", 1)...)
	c.jobOf("ann", 1, nil)
	c.jobOf("bob", 1, gpus(1, nil))
	c.plan(false)
	c.passTime(time.Hour)
	c.finishFirst(1, time.Hour)
	c.finishFirst(2, time.Hour)
	c.jobOf("ann", 1, nil)
	c.jobOf("bob", 1, nil)
	c.jobOf("bob", 1, gpus(1, nil))
	c.jobOf("ann", 1, gpus(1, nil))
	var got []string
	for _, info := range ShareInfos(c.st) {
		got = append(got, fmt.Sprintf("%s: positions %d %d, ratios %.1f %.1f, %d jobs", info.GetUser(),
			info.GetCpu().GetPosition(), info.GetGpu().GetPosition(), info.GetCpu().GetRatio(), info.GetGpu().GetRatio(), info.GetJobs()))
	}
	if d := cmp.Diff([]string{"bob: positions 1 2, ratios 0.0 2.0, 2 jobs", "ann: positions 2 1, ratios 2.0 0.0, 2 jobs"}, got); d != "" {
		t.Errorf("(-want +got)\n%s", d)
	}
	c.plan(false)
	c.wantSlots(0, 0, 0, 1, 0, 1)
}

// TestKindsShareANode: tasks with GPUs do not keep another user's tasks without from the only node, nor the
// other way round.
func TestKindsShareANode(t *testing.T) {
	t.Parallel()
	for _, specs := range [][2]*volleyv1.JobSpec{{gpus(1, nil), nil}, {nil, gpus(1, nil)}} {
		c := newCluster(t, Options{})
		c.hello("a", 4, cards("a", 4)...)
		first := c.jobOf("ann", 1000, specs[0])
		c.plan(false)
		c.jobOf("bob", 1000, specs[1])
		for range 6 {
			c.finishFirst(c.st.Job(first).FirstLease(), time.Hour)
			c.plan(false)
		}
		c.wantSlots(2, 2)
	}
}

// TestNewcomerStartsWithinOneTask: however long the tasks and the backlog of a user who has the whole cluster.
func TestNewcomerStartsWithinOneTask(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		length time.Duration
		size   uint64
	}{{time.Millisecond, 10_000}, {time.Hour, 10_000}, {time.Millisecond, 30}} { // of 30, none is left to grant
		c := newCluster(t, Options{})
		c.node("a", 4)
		ann := c.jobOf("ann", tt.size, nil)
		c.plan(false)
		c.passTime(max(tt.length, time.Second))
		c.finish("a", 1, 0, 4, tt.length)
		c.plan(false)
		l := c.st.Lease(c.st.Job(ann).FirstLease())
		backlog := l.Unstarted(l.Remaining() - l.Slots())
		if backlog.Empty() != (tt.length == time.Hour) {
			t.Fatalf("%v: a backlog of %d", tt, backlog.Len())
		}
		bob := c.jobOf("bob", 2, nil)
		if c.plan(false); l.AskedBack() != backlog.Len() {
			t.Fatalf("%v: %d of %d were asked back", tt, l.AskedBack(), backlog.Len())
		}
		c.report("a", &volleyv1.LeaseReport{LeaseId: l.ID, Returned: backlog.AppendPacked(nil)})
		c.want(false)
		c.finishFirst(l.ID, tt.length)
		if c.plan(false); c.st.Job(bob).Slots() != 1 {
			t.Errorf("%v: the newcomer waits after %q", tt, c.log)
		}
	}
}

// TestLevelUsersKeepTheirBacklog: leases of short tasks are topped up and not taken back while their owners
// have the same, and the user who is ahead loses slots when a weight changes.
func TestLevelUsersKeepTheirBacklog(t *testing.T) {
	t.Parallel()
	c := newCluster(t, Options{})
	c.jobOf("ann", 1_000_000, nil)
	c.jobOf("bob", 1_000_000, nil)
	c.node("a", 8)
	c.plan(false)
	run := func() {
		for range 40 {
			c.passTime(minReportInterval)
			for _, id := range slices.Clone(c.st.Worker(1).Leases()) {
				for range min(c.st.Lease(id).Remaining(), 5*c.st.Lease(id).Slots()) {
					c.finishFirst(id, 5*time.Millisecond)
				}
			}
			c.plan(false)
		}
	}
	run()
	leases := slices.Clone(c.st.Worker(1).Leases())
	run()
	c.wantSlots(4, 4)
	for _, id := range leases {
		if l := c.st.Lease(id); l == nil || l.Remaining() < 4*20 || l.AskedBack() > 0 {
			t.Errorf("lease %d has lost its backlog: %+v", id, l)
		}
	}
	c.setWeight(state.UserSubject("bob"), 3)
	run()
	c.wantSlots(2, 6)
}

// TestTwoKeptWorkers: the first two users that find no room each get a node emptied, a third does not.
func TestTwoKeptWorkers(t *testing.T) {
	t.Parallel()
	c := newCluster(t, Options{})
	for _, n := range []string{"a", "b", "c"} {
		c.node(n, 4)
	}
	c.jobOf("small", 1000, nil)
	c.plan(false)
	c.jobOf("ann", 1, cpus2(4))
	c.jobOf("ann", 1, cpus2(3)) // one worker for each user, not for each class
	c.jobOf("bob", 1, cpus2(2))
	c.jobOf("cy", 1, cpus2(4))
	c.plan(false)
	free := func(leases ...uint64) {
		for _, lease := range leases {
			c.finishFirst(lease, time.Hour)
			c.plan(false)
		}
	}
	free(1, 2, 3)
	c.wantSlots(10, 0, 0, 0, 0)
	free(2)
	c.wantSlots(9, 0, 0, 1, 0)
}

// TestMultiNodeInFairOrder: the job of a newcomer reserves nodes against older jobs of another user, also if
// it needs one that is kept for a third.
func TestMultiNodeInFairOrder(t *testing.T) {
	t.Parallel()
	c := newCluster(t, Options{})
	c.node("a", 2)
	c.node("b", 2)
	c.jobOf("ann", 1000, &volleyv1.JobSpec{Priority: 9999})
	c.plan(false)
	c.passTime(time.Minute)
	cy := c.jobOf("cy", 1, cpus2(2))
	c.user = "bob"
	bob := c.multiNode(2, 1, cpus2(2))
	c.plan(false)
	for _, lease := range []uint64{1, 2, 1, 2} {
		c.finishFirst(lease, time.Hour)
		c.plan(false)
	}
	c.wantSlots(0, 1, 0)
	c.finishFirst(c.st.Job(cy).FirstLease(), time.Hour)
	if c.plan(false); c.st.Job(bob).Ready() > 0 {
		t.Errorf("the multi-node job waits after %q", c.log)
	}
}

func TestComputeReservation(t *testing.T) {
	t.Parallel()
	c := newCluster(t, Options{})
	c.must(&journalv1.Entry{Op: &journalv1.Entry_SharePolicyPut{SharePolicyPut: &volleyv1.SharePolicy{ComputeReservation: 50}}})
	c.node("a", 8)
	c.node("b", 8)
	c.jobOf("ann@g", 100, nil)
	c.plan(false)
	c.wantSlots(8)
	c.jobOf("bob@g", 100, nil) // the same group
	c.plan(false)
	c.wantSlots(8, 0)
	c.jobOf("cy", 100, nil)
	c.plan(false)
	c.wantSlots(8, 0, 4)
	c.jobOf("dan", 100, cpus2(4)) // more than is not reserved, but who holds nothing may start one task
	c.plan(true)
	c.wantSlots(8, 0, 4, 1)
}

// manyUsers is a full cluster of nodes with one CPU, for which so many users have tasks waiting.
func manyUsers(tb tester, users, workers int, tasksEach uint64) *cluster {
	c := newCluster(tb, Options{})
	for i := range workers {
		c.node(fmt.Sprintf("n%d", i), 1)
	}
	for i := range users {
		c.jobOf(fmt.Sprintf("u%d", i), tasksEach, nil)
	}
	c.settle()
	return c
}

// turn lets a millisecond pass, ends the task of a worker, and plans.
func (c *cluster) turn(worker int) {
	c.passTime(time.Millisecond)
	c.finishFirst(c.st.Worker(uint32(worker + 1)).Leases()[0], time.Second)
	c.p.Plan(c.st, false, func(e *journalv1.Entry) { c.must(e) })
}

// TestPlanVisitsFewUsers: a report gives turns to three of 1,000 users, however many tasks they have and
// although the last in line waits for something else.
func TestPlanVisitsFewUsers(t *testing.T) {
	t.Parallel()
	for _, tasks := range []uint64{3, 100_000} {
		c := manyUsers(t, 1000, 10, tasks)
		c.jobOf("large", 1, cpus2(2))
		for n := range 50 {
			c.turn(n % 10)
			planned := 0
			for _, round := range c.p.blocked {
				planned += b2i(round == c.p.round)
			}
			if busy := len(c.st.Worker(uint32(n%10 + 1)).Leases()); planned > maxKeptPerKind+1 || busy != 1 {
				t.Fatalf("%d tasks each: %d classes were planned, the worker has %d leases", tasks, planned, busy)
			}
		}
	}
}

// BenchmarkPlanUsers is BenchmarkPlan with users that take turns. The cost must grow neither with the
// tasks that wait nor in proportion to the users.
func BenchmarkPlanUsers(b *testing.B) {
	for _, users := range benchtest.Cases([]int{1, 2, 1000, 10_000}) {
		for _, workers := range benchtest.Cases([]int{10, 1000}) {
			for _, each := range []uint64{1_000_000, 100_000_000} {
				b.Run(fmt.Sprintf("users=%d/workers=%d/each=%d", users, workers, each), func(b *testing.B) {
					c := manyUsers(b, users, workers, each)
					b.ReportAllocs()
					for n := 0; b.Loop(); n++ {
						c.turn(n % workers)
					}
				})
			}
		}
	}
}
