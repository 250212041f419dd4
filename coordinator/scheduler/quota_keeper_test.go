// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// setQuota replaces the subject's quota by one bound. CPUs and GPUs are in thousandths.
func (c *cluster) setQuota(of state.Subject, r state.QuotaResource, most uint64) {
	c.tb.Helper()
	q := &volleyv1.Quota{Subject: of.Proto(), SetBy: "ops", SetAt: 1_796_300_000_000}
	*r.Field(q) = &most
	c.must(&journalv1.Entry{Op: &journalv1.Entry_QuotaPut{QuotaPut: q}})
}

// submitUnderQuota submits an array or, if the spec says so, a multi-node job of a user.
func (c *cluster) submitUnderQuota(user string, size uint64, spec *volleyv1.JobSpec) *state.Job {
	c.tb.Helper()
	spec.Name, spec.Command, spec.Queue = "j", []string{"run"}, "q"
	if spec.MultiNode != nil {
		size = sharding.Ranks(spec.MultiNode)
	}
	return c.st.Job(c.must(&journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{User: user, Size: size, Array: spec.MultiNode == nil, Spec: spec}}}).Job)
}

// wantJobSlots plans, and compares the slots of all jobs.
func (c *cluster) wantJobSlots(want ...uint64) {
	c.tb.Helper()
	c.plan(false)
	var got []uint64
	for _, id := range c.st.JobIDs() {
		got = append(got, c.st.Job(id).Slots())
	}
	if !slices.Equal(got, want) {
		c.tb.Fatalf("the jobs have %v slots, want %v; decided: %q", got, want, c.log)
	}
}

// finishOldest ends the first task of the job's oldest lease.
func (c *cluster) finishOldest(j *state.Job, d time.Duration) {
	c.tb.Helper()
	l := c.st.Lease(j.FirstLease())
	first, _ := l.First()
	c.finish(c.st.Worker(l.Worker).NodeID(), l.ID, first, 1, d)
}

// startFirstTask makes a job RUNNING if it is STARTING, so that it is explained why its other tasks wait.
func (c *cluster) startFirstTask(j *state.Job) {
	if j.State() == volleyv1.JobState_JOB_STATE_STARTING {
		l := c.st.Lease(j.FirstLease())
		first, _ := l.First()
		c.report(c.st.Worker(l.Worker).NodeID(), &volleyv1.LeaseReport{LeaseId: l.ID, Started: []uint64{first, 1}})
	}
}

func (c *cluster) wantQuotaReason(j *state.Job, tier volleyv1.WaitTier, text string) {
	c.tb.Helper()
	c.startFirstTask(j)
	if r := Explain(c.st, j, nil); r.GetTier() != tier || !strings.Contains(r.GetReason(), text) || !strings.Contains(r.GetRemedy(), "volley quota set") {
		c.tb.Errorf("%v; want %v with %q", r, tier, text)
	}
}

func TestQuotaHoldsUpNobodyElse(t *testing.T) {
	t.Parallel()
	c := newCluster(t, Options{})
	c.node("a", 4)
	c.node("b", 4)
	c.setQuota(state.UserSubject("ann"), state.QuotaCPUs, 4000)
	first := c.submitUnderQuota("ann", 100, cpus2(2))
	second := c.submitUnderQuota("ann", 100, cpus2(4))
	c.wantJobSlots(2, 0)
	c.wantQuotaReason(second, volleyv1.WaitTier_WAIT_TIER_LIMIT, "job 2 waits: 4 of 4 CPUs are in use (quota of user ann, set by ops on 3 December 2026)")
	bob := c.submitUnderQuota("bob", 3, cpus2(1))
	c.wantJobSlots(2, 0, 3)
	for range 3 {
		c.finishOldest(bob, time.Minute)
	}
	c.finishOldest(first, time.Minute)
	c.wantJobSlots(2, 0, 0)
	// No worker has changed, and the plan is not a full one.
	c.setQuota(state.UserSubject("ann"), state.QuotaCPUs, 6000)
	c.wantJobSlots(3, 0, 0)
	c.must(&journalv1.Entry{Op: &journalv1.Entry_QuotaDelete{QuotaDelete: state.UserSubject("ann").Proto()}})
	c.wantJobSlots(4, 0, 0)
}

func TestQuotaOfGPUs(t *testing.T) {
	t.Parallel()
	c := newCluster(t, Options{})
	c.hello("a", 16, device("0", "H200"), device("1", "H200"), device("2", "H200"))
	c.setQuota(state.GroupSubject("*"), state.QuotaGPUs, 1500)
	gpus := func(group string, n int64, share uint32) *volleyv1.JobSpec {
		return &volleyv1.JobSpec{Group: group, Resources: &volleyv1.Resources{Gpu: n, GpuRequest: &volleyv1.GpuRequest{ShareMilli: share}}}
	}
	never := c.submitUnderQuota("ann", 9, gpus("vision", 2, 0))
	c.submitUnderQuota("ann", 9, gpus("vision", 1, 500))
	c.wantJobSlots(0, 3)
	c.wantQuotaReason(never, volleyv1.WaitTier_WAIT_TIER_MISCONFIGURED, "can never start: each task needs 2 GPUs, and at most 1.5 may be in use (default quota of group vision")
	c.submitUnderQuota("bob", 9, gpus("vision", 1, 500))
	c.submitUnderQuota("bob", 2, &volleyv1.JobSpec{Group: "vision"})
	c.submitUnderQuota("cy", 9, gpus("speech", 1, 0))
	c.wantJobSlots(0, 3, 0, 2, 1)
}

func TestQuotaOfMultiNodeJobs(t *testing.T) {
	t.Parallel()
	c := newCluster(t, Options{})
	for _, name := range []string{"a", "c", "d", "e"} {
		c.node(name, 2)
	}
	c.setQuota(state.QueueSubject("q"), state.QuotaTasks, 7)
	never := c.submitUnderQuota("ann", 0, &volleyv1.JobSpec{MultiNode: &volleyv1.MultiNode{Nodes: 4, RanksPerNode: 2}})
	c.submitUnderQuota("ann", 0, &volleyv1.JobSpec{MultiNode: &volleyv1.MultiNode{Nodes: 4, MinNodes: 2, RanksPerNode: 2}})
	later := c.submitUnderQuota("ann", 0, &volleyv1.JobSpec{MultiNode: &volleyv1.MultiNode{Nodes: 1, RanksPerNode: 2}})
	c.wantJobSlots(0, 3, 0)
	c.wantQuotaReason(never, volleyv1.WaitTier_WAIT_TIER_MISCONFIGURED, "it needs 8 tasks at once, and at most 7 may be in use")
	c.wantQuotaReason(later, volleyv1.WaitTier_WAIT_TIER_LIMIT, "6 of 7 tasks are in use, and it needs 2 tasks at once")
}

// TestQuotaIsKeptForLargeTasks: small tasks do not take what comes free of a quota while a large one is ahead,
// unless no node could hold that.
func TestQuotaIsKeptForLargeTasks(t *testing.T) {
	t.Parallel()
	for _, user := range []string{"ann", "bob"} {
		c := newCluster(t, Options{})
		c.node("a", 16)
		c.setQuota(state.QueueSubject("q"), state.QuotaCPUs, 3000)
		small := c.submitUnderQuota("ann", 100, cpus2(1))
		c.wantJobSlots(3)
		// A minute passes, so that ann has used more than bob.
		c.must(&journalv1.Entry{TimeMs: 60_000, Op: &journalv1.Entry_QueuePut{QueuePut: &journalv1.QueuePut{Queue: &volleyv1.Queue{Name: "other"}}}})
		large, nowhere := cpus2(3), cpus2(3)
		large.Priority, nowhere.Priority, nowhere.Placement = 1, 2, &volleyv1.Placement{Pool: "none"}
		c.submitUnderQuota(user, 1, nowhere)
		c.finishOldest(small, time.Minute)
		c.wantJobSlots(3, 0)
		c.submitUnderQuota(user, 1, large)
		for _, want := range [][]uint64{{2, 0, 0}, {1, 0, 0}, {0, 0, 1}} {
			c.finishOldest(small, time.Minute)
			if c.wantJobSlots(want...); want[0] == 2 {
				c.wantQuotaReason(small, volleyv1.WaitTier_WAIT_TIER_LIMIT,
					"2 of 3 CPUs are in use, and the rest is kept for job 3, which goes first and needs 3 CPUs at once (quota of queue q")
			}
		}
	}
}

func exclusiveJob(multi *volleyv1.MultiNode) *volleyv1.JobSpec {
	return &volleyv1.JobSpec{Resources: &volleyv1.Resources{Exclusive: true}, MultiNode: multi}
}

func TestQuotaCountsExclusiveTasksWithTheirNodes(t *testing.T) {
	t.Parallel()
	ann := state.UserSubject("ann")
	for name, script := range map[string]func(c *cluster){
		"CPUs": func(c *cluster) {
			c.setQuota(ann, state.QuotaCPUs, 10_000)
			j := c.submitUnderQuota("ann", 9, exclusiveJob(nil))
			c.wantJobSlots(2)
			c.wantQuotaReason(j, volleyv1.WaitTier_WAIT_TIER_LIMIT, "8 of 10 CPUs are in use, and each task needs 4 CPUs, since `exclusive` takes whole nodes")
			c.setQuota(ann, state.QuotaCPUs, 20_000)
			c.wantJobSlots(2)
			c.wantQuotaReason(j, volleyv1.WaitTier_WAIT_TIER_LIMIT, "8 of 20 CPUs are in use, and `exclusive` would take 16 CPUs on the free node large")
			c.submitUnderQuota("bob", 16, cpus2(1)) // the large node is not kept for ann
			c.wantJobSlots(2, 16)
		},
		"never": func(c *cluster) {
			c.setQuota(ann, state.QuotaCPUs, 3000)
			j := c.submitUnderQuota("ann", 9, exclusiveJob(nil))
			c.wantJobSlots(0)
			c.wantQuotaReason(j, volleyv1.WaitTier_WAIT_TIER_MISCONFIGURED, "can never start: each task needs 4 CPUs, since `exclusive` takes whole nodes, and at most 3")
			c.node("tiny", 2)
			c.wantJobSlots(1)
		},
		"GPUs that it does not ask for": func(c *cluster) {
			c.hello("b1", 4, device("0", "H200"), device("1", "H200"))
			c.hello("b2", 4, device("2", "H200"), device("3", "H200"))
			c.setQuota(ann, state.QuotaGPUs, 3000)
			spec := exclusiveJob(nil)
			spec.Placement = &volleyv1.Placement{Pool: "p"}
			j := c.submitUnderQuota("ann", 9, spec)
			c.wantJobSlots(1)
			c.wantQuotaReason(j, volleyv1.WaitTier_WAIT_TIER_LIMIT, "2 of 3 GPUs are in use")
		},
		"multi-node": func(c *cluster) {
			c.setQuota(ann, state.QuotaCPUs, 20_000)
			never := c.submitUnderQuota("ann", 0, exclusiveJob(&volleyv1.MultiNode{Nodes: 3}))
			c.submitUnderQuota("ann", 0, exclusiveJob(&volleyv1.MultiNode{Nodes: 3, MinNodes: 1}))
			c.wantJobSlots(0, 2)
			c.wantQuotaReason(never, volleyv1.WaitTier_WAIT_TIER_MISCONFIGURED, "since `exclusive` takes whole nodes, and at most 20 may be in use")
		},
		"a node that grows": func(c *cluster) {
			c.setQuota(ann, state.QuotaCPUs, 4000)
			l := c.submitUnderQuota("ann", 1, exclusiveJob(nil))
			c.wantJobSlots(1)
			h := proto.CloneOf(c.st.Worker(c.st.Lease(l.FirstLease()).Worker).Hello)
			h.Capacity.CpuMilli, h.Held = 6000, []*volleyv1.HeldLease{{LeaseId: l.FirstLease(), Unfinished: []uint64{0, 1}}}
			c.must(&journalv1.Entry{Op: &journalv1.Entry_WorkerHello{WorkerHello: &journalv1.WorkerHello{Hello: h}}})
			restored := &preemptCluster{cluster: &cluster{tb: c.tb, st: c.st}}
			restored.changeLeader()
			for _, st := range []*state.State{c.st, restored.st} {
				if used := st.Quotas().List()[0].GetUsedCpuMilli(); used != 6000 {
					c.tb.Errorf("%d thousandths of a CPU are in use", used)
				}
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t, Options{})
			c.node("large", 16)
			c.node("s1", 4)
			c.node("s2", 4)
			script(c)
		})
	}
}

// TestUserAtQuotaIsNotAhead: why does not say that somebody goes first who may start nothing.
func TestUserAtQuotaIsNotAhead(t *testing.T) {
	t.Parallel()
	c := newCluster(t, Options{})
	c.node("a", 2)
	c.setQuota(state.UserSubject("bob"), state.QuotaTasks, 0)
	c.submitUnderQuota("bob", 9, cpus2(1))
	j := c.submitUnderQuota("ann", 9, cpus2(1))
	c.wantJobSlots(0, 2)
	c.startFirstTask(j)
	if r := Explain(c.st, j, nil); r.GetTier() != volleyv1.WaitTier_WAIT_TIER_CAPACITY || r.GetTurn().GetUsersAhead() != 0 {
		t.Error(r)
	}
}

func TestLoweredQuotaTakesBacklogBack(t *testing.T) {
	t.Parallel()
	c := newCluster(t, Options{})
	c.node("a", 4)
	j := c.submitUnderQuota("ann", 100_000, cpus2(1))
	c.wantJobSlots(4)
	c.finishOldest(j, time.Millisecond)
	c.wantJobSlots(4)
	l := c.st.Lease(j.FirstLease())
	backlog := l.Remaining() - 4
	if backlog < 100 {
		t.Fatalf("a backlog of %d", backlog)
	}
	c.setQuota(state.UserSubject("*"), state.QuotaTasks, 2)
	c.want(false, fmt.Sprintf("take back: lease 1 [5 %d]", backlog))
	c.report("a", &volleyv1.LeaseReport{LeaseId: 1, Returned: []uint64{5, backlog}})
	c.wantQuotaReason(c.submitUnderQuota("ann", 1, cpus2(1)), volleyv1.WaitTier_WAIT_TIER_LIMIT, "4 tasks are in use, and at most 2 may be")
	for _, want := range []uint64{3, 2, 2, 2} {
		c.finishOldest(j, time.Millisecond)
		c.wantJobSlots(want, 0)
	}
}

// TestQuotaProperties: whatever happens, no plan raises use above a quota, and a cluster in which nothing runs has no
// job that it could start.
func TestQuotaProperties(t *testing.T) {
	t.Parallel()
	subjects := []state.Subject{state.UserSubject("*"), state.UserSubject("ann"), state.GroupSubject("g"), state.QueueSubject("q")}
	rapid.Check(t, func(t *rapid.T) {
		c := newCluster(t, Options{})
		for i, name := range []string{"a", "b", "c"} {
			c.hello(name, []int64{4, 4, 8}[i], device(name+"0", "H200"), device(name+"1", "H200"))
		}
		for range rapid.IntRange(1, 40).Draw(t, "steps") {
			switch rapid.IntRange(0, 5).Draw(t, "step") {
			case 0:
				r, most := state.QuotaResource(rapid.IntRange(0, 2).Draw(t, "resource")), rapid.Uint64Range(0, 8).Draw(t, "most")
				if r != state.QuotaTasks {
					most *= rapid.SampledFrom([]uint64{500, 2000}).Draw(t, "unit")
				}
				c.setQuota(rapid.SampledFrom(subjects).Draw(t, "subject"), r, most)
			case 1, 2:
				c.submitUnderQuota(rapid.SampledFrom([]string{"ann", "bob"}).Draw(t, "user"), rapid.SampledFrom([]uint64{1, 1, 3, 50}).Draw(t, "size"), drawQuotaJob(t))
			default:
				if ids := c.st.WorkerByNode(rapid.SampledFrom([]string{"a", "b", "c"}).Draw(t, "node")).Leases(); len(ids) > 0 {
					c.finishOldest(c.st.Job(c.st.Lease(rapid.SampledFrom(ids).Draw(t, "lease")).Job), rapid.SampledFrom([]time.Duration{time.Millisecond, time.Hour}).Draw(t, "took"))
				}
			}
			before := useUnderQuotas(c.st)
			t.Log(c.plan(rapid.IntRange(0, 4).Draw(t, "full") == 0))
			for part, b := range useUnderQuotas(c.st) {
				if b.Used > b.Max && b.Used > before[part].Used {
					t.Fatalf("%v: %d in use, after %d; the quota is %d", part, b.Used, before[part].Used, b.Max)
				}
			}
			if slices.ContainsFunc(c.st.Workers(), func(w *state.Worker) bool { return len(w.Leases()) > 0 }) {
				continue
			}
			for _, class := range c.st.Classes() {
				if tasks, _ := c.st.QuotaLeft(c.st.Job(class.Jobs()[0])); tasks > 0 {
					t.Fatalf("job %d waits in an idle cluster", class.Jobs()[0])
				}
			}
		}
	})
}

func drawQuotaJob(t *rapid.T) *volleyv1.JobSpec {
	spec := &volleyv1.JobSpec{
		Group: rapid.SampledFrom([]string{"", "g"}).Draw(t, "group"), Priority: rapid.Int32Range(0, 1).Draw(t, "priority"),
		Resources: &volleyv1.Resources{
			CpuMilli: rapid.SampledFrom([]int64{500, 1000, 2000}).Draw(t, "cpu"), Gpu: rapid.SampledFrom([]int64{0, 0, 1}).Draw(t, "gpu"),
			GpuRequest: &volleyv1.GpuRequest{
				ShareMilli: rapid.SampledFrom([]uint32{0, 500}).Draw(t, "share"), MemoryBytes: rapid.SampledFrom([]int64{0, 80 << 30}).Draw(t, "memory"),
			},
			Exclusive: rapid.IntRange(0, 3).Draw(t, "exclusive") == 0,
		},
	}
	if rapid.IntRange(0, 4).Draw(t, "multi-node") == 0 {
		spec.MultiNode = &volleyv1.MultiNode{Nodes: 3, MinNodes: rapid.Uint32Range(1, 3).Draw(t, "least"), RanksPerNode: rapid.Uint32Range(1, 2).Draw(t, "ranks")}
	}
	return spec
}

func useUnderQuotas(s *state.State) map[quotaPart]state.QuotaBound {
	use := map[quotaPart]state.QuotaBound{}
	for _, id := range s.JobIDs() {
		for b := range s.Quotas().Bounds(s.Job(id)) {
			use[quotaPart{b.Subject, b.Resource}] = b
		}
	}
	return use
}

// BenchmarkPlanAtQuota is a plan after a task has ended, in a cluster with free room where all users are at their quota.
func BenchmarkPlanAtQuota(b *testing.B) {
	for _, size := range []struct{ users, jobsEach int }{{1, 10}, {1, 10_000}, {1000, 10}} {
		b.Run(fmt.Sprintf("users=%d/jobs=%d", size.users, size.jobsEach), func(b *testing.B) {
			c := newCluster(b, Options{})
			for n := range 100 {
				c.node(fmt.Sprint("n", n), 32)
			}
			c.setQuota(state.UserSubject("*"), state.QuotaTasks, 2)
			for n := range size.users * size.jobsEach {
				c.submitUnderQuota(fmt.Sprint("u", n%size.users), 1<<40, cpus2(1))
			}
			emit := func(e *journalv1.Entry) { c.must(e) }
			for range 20 {
				c.p.Plan(c.st, false, emit)
			}
			b.ReportAllocs()
			for b.Loop() {
				c.finishOldest(c.st.Job(1), time.Minute)
				c.p.Plan(c.st, false, emit)
			}
		})
	}
}
