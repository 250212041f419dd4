// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// putPool sets a pool of some nodes, with a limit of CPUs unless that is negative.
func (c *cluster) putPool(name string, maxCPUs int, nodes ...string) {
	c.tb.Helper()
	p := &volleyv1.Pool{Name: name, Nodes: nodes}
	if maxCPUs >= 0 {
		p.MaxCpuMilli = new(uint64(maxCPUs) * 1000)
	}
	c.must(&journalv1.Entry{Op: &journalv1.Entry_PoolPut{PoolPut: p}})
}

func (c *cluster) disablePool(name string) {
	c.tb.Helper()
	c.must(&journalv1.Entry{Op: &journalv1.Entry_PoolPut{PoolPut: &volleyv1.Pool{Name: name, Nodes: []string{"*"}, Disabled: true}}})
}

func (c *cluster) setPools(queue string, pools ...string) {
	c.tb.Helper()
	q := &volleyv1.Queue{Name: queue, Tier: c.st.Queue(queue).GetTier(), Pools: pools}
	c.must(&journalv1.Entry{Op: &journalv1.Entry_QueuePut{QueuePut: &journalv1.QueuePut{Queue: q}}})
}

// wantPoolSlots makes a plan that is not full, and compares the slots by "pool@node".
func (c *cluster) wantPoolSlots(want map[string]uint64) {
	c.tb.Helper()
	c.plan(false)
	got := map[string]uint64{}
	for _, w := range c.st.Workers() {
		for _, id := range w.Leases() {
			got[c.st.Lease(id).Pool()+"@"+w.Name()] += c.st.Lease(id).Slots()
		}
	}
	if !maps.Equal(got, want) {
		c.tb.Fatalf("the slots are %v, want %v; decided: %q", got, want, c.log)
	}
}

func TestPoolsAreUsedInOrder(t *testing.T) {
	t.Parallel()
	for _, owners := range [][]string{{"ann"}, {"ann", "bob"}} {
		c := newCluster(t, Options{})
		c.node("spot", 4) // the fullest, which would come first
		c.node("steady", 16)
		c.putPool("on-demand", 8, "steady")
		c.putPool("cheap", -1, "sp*")
		c.setPools("q", "on-demand", "cheap")
		for _, owner := range owners {
			c.submitUnderQuota(owner, uint64(6/len(owners)), cpus2(1))
		}
		c.wantPoolSlots(map[string]uint64{"on-demand@steady": 6})
		for _, owner := range owners {
			c.submitUnderQuota(owner, 100, cpus2(1))
		}
		c.wantPoolSlots(map[string]uint64{"on-demand@steady": 8, "cheap@spot": 4})
		c.putPool("on-demand", 10, "steady")
		c.wantPoolSlots(map[string]uint64{"on-demand@steady": 10, "cheap@spot": 4})
	}
}

// TestFreedLimitFindsRoomOnUnchangedNodes: the task that ends was on a node that the queue cannot use.
func TestFreedLimitFindsRoomOnUnchangedNodes(t *testing.T) {
	t.Parallel()
	c := newCluster(t, Options{})
	c.node("small", 2)
	c.node("large", 8)
	c.node("spot", 4)
	c.putPool("on-demand", 4, "small", "large")
	c.putPool("cheap", -1, "spot")
	c.setPools("q", "on-demand", "cheap")
	first := c.submitUnderQuota("ann", 1, cpus2(2))
	c.submitUnderQuota("ann", 9, cpus2(4))
	c.wantPoolSlots(map[string]uint64{"on-demand@small": 1, "cheap@spot": 1})
	c.finishOldest(first, time.Minute)
	c.wantPoolSlots(map[string]uint64{"on-demand@large": 1, "cheap@spot": 1})
}

func TestOverlappingPoolsAreChargedApart(t *testing.T) {
	t.Parallel()
	c := &preemptCluster{cluster: newCluster(t, Options{})}
	c.node("a", 8)
	c.putPool("x", 2, "*")
	c.putPool("y", 3, "*")
	c.putPool(state.BuiltInPool, 1)
	c.setPools("q", "x", "y")
	c.submitUnderQuota("ann", 100, cpus2(1))
	c.job(100, nil)
	want := map[string]uint64{"x@a": 2, "y@a": 3, "volley@a": 1}
	c.wantPoolSlots(want)
	c.changeLeader()
	c.wantPoolSlots(want)
	for _, p := range c.st.Pools().List() {
		if name := p.GetPool().GetName(); p.GetUsedCpuMilli() != 1000*want[name+"@a"] || p.GetNodes() != 1 {
			t.Errorf("pool %s is listed as %v", name, p)
		}
	}
}

func TestPlacementNamesAPoolByMembership(t *testing.T) {
	t.Parallel()
	c := newCluster(t, Options{})
	c.node("a", 2)
	c.node("b", 2) // started in pool p
	c.node("c", 2)
	spec := cpus2(1)
	spec.Placement = &volleyv1.Placement{Pool: "p"}
	c.submitUnderQuota("ann", 100, spec)
	c.wantPoolSlots(map[string]uint64{"p@b": 2})
	c.putPool("p", 3, "c")
	c.wantPoolSlots(map[string]uint64{"p@b": 2, "p@c": 1})
	c.setPools("q", state.BuiltInPool)
	c.putPool("p", -1, "c")
	c.wantPoolSlots(map[string]uint64{"p@b": 2, "p@c": 1})
}

// TestPlacementInPoolNamedVolley: in the first release that name was like any other.
func TestPlacementInPoolNamedVolley(t *testing.T) {
	t.Parallel()
	c := newCluster(t, Options{})
	c.node("a", 2)
	spec := cpus2(1)
	spec.Placement = &volleyv1.Placement{Pool: state.BuiltInPool}
	c.submitUnderQuota("ann", 100, spec)
	c.wantPoolSlots(map[string]uint64{})
	c.setPools("q", state.BuiltInPool)
	c.wantPoolSlots(map[string]uint64{"volley@a": 2})
}

// TestPoolChangesStopNothing: tasks that run go on, and those that have not started are taken back.
func TestPoolChangesStopNothing(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*cluster){
		"disabled":         func(c *cluster) { c.disablePool("x") },
		"without the node": func(c *cluster) { c.putPool("x", -1, "other") },
		"not of the queue": func(c *cluster) { c.setPools("q", "y") },
		"a lower limit":    func(c *cluster) { c.putPool("x", 0, "a") },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t, Options{})
			c.node("a", 1)
			c.putPool("x", -1, "a")
			c.setPools("q", "x")
			j := c.submitUnderQuota("ann", 100_000, cpus2(1))
			c.plan(false)
			c.finishOldest(j, time.Millisecond)
			c.plan(false)
			l := c.st.Lease(j.FirstLease())
			backlog := l.Remaining() - 1
			c.report("a", &volleyv1.LeaseReport{LeaseId: l.ID, Started: []uint64{1, 1}})
			change(c)
			c.want(false, fmt.Sprintf("take back: lease %d [2 %d]", l.ID, backlog))
			c.report("a", &volleyv1.LeaseReport{LeaseId: l.ID, Returned: []uint64{2, backlog}})
			c.finishOldest(j, time.Millisecond)
			c.want(true)
		})
	}
}

// TestBacklogAtTheLimit: a lease is topped up at the limit, until another class waits.
func TestBacklogAtTheLimit(t *testing.T) {
	t.Parallel()
	for _, pools := range [][]string{{"x"}, {"x", "empty"}} {
		c := newCluster(t, Options{})
		c.node("a", 8)
		c.putPool("x", 1, "*")
		c.setPools("q", pools...)
		j := c.submitUnderQuota("ann", 100_000, cpus2(1))
		c.plan(false)
		runTasks := func(n int) {
			for range n {
				c.finishOldest(j, 20*time.Millisecond)
				c.wantPoolSlots(map[string]uint64{"x@a": 1})
			}
		}
		runTasks(1)
		lease := j.FirstLease()
		if runTasks(30); j.FirstLease() != lease {
			t.Errorf("in %v the lease has run out", pools)
		}
		urgent := cpus2(1)
		urgent.Priority = 1
		other := c.submitUnderQuota("ann", 1, urgent)
		if runTasks(int(c.st.Lease(lease).Remaining())); other.Slots() != 1 {
			t.Errorf("in %v the job that goes first waits for more than one backlog", pools)
		}
	}
}

func TestQueuedLeasesStayInTheirPool(t *testing.T) {
	t.Parallel()
	c := &shortJobs{cluster: newCluster(t, Options{}), t: t, now: 1}
	c.p.EnablePrefetch()
	c.connect("a", 8, 1)
	c.putPool("x", 1, "*")
	c.putPool("y", 1, "*")
	c.setPools("q", "x", "y")
	for range 200 {
		c.submit("ann", &volleyv1.JobSpec{Queue: "q"})
	}
	for range minShortJobs {
		c.wantPoolSlots(map[string]uint64{"x@a": 1, "y@a": 1})
		c.run("a", 2, time.Millisecond)
	}
	c.wantPoolSlots(map[string]uint64{"x@a": 1, "y@a": 1})
	queuedIn := func(pool string) int {
		return len(slices.DeleteFunc(c.leases("a", true), func(l *state.Lease) bool { return l.Pool() != pool }))
	}
	if queuedIn("x") == 0 || queuedIn("y") == 0 {
		t.Fatalf("%d leases are queued in x and %d in y", queuedIn("x"), queuedIn("y"))
	}
	c.disablePool("x")
	c.plan(false)
	c.handBack()
	if c.plan(true); queuedIn("x") > 0 || queuedIn("y") == 0 {
		t.Errorf("with x disabled, %d leases are queued in it and %d in y", queuedIn("x"), queuedIn("y"))
	}
}

func TestMultiNodeJobIsInOnePool(t *testing.T) {
	t.Parallel()
	c := newCluster(t, Options{})
	for _, name := range []string{"x1", "x2", "x3", "y1", "y2"} {
		c.node(name, 2)
	}
	c.putPool("x", 5, "x*")
	c.putPool("y", -1, "y*")
	c.setPools("q", "x", "y")
	for range 3 {
		spec := cpus2(2)
		spec.MultiNode = &volleyv1.MultiNode{Nodes: 2}
		c.submitUnderQuota("ann", 0, spec)
	}
	c.wantPoolSlots(map[string]uint64{"x@x1": 1, "x@x2": 1, "y@y1": 1, "y@y2": 1})
}

// TestLimitIsKeptForLargeTasks: small tasks do not take what comes free of a pool's limit.
func TestLimitIsKeptForLargeTasks(t *testing.T) {
	t.Parallel()
	c := newCluster(t, Options{})
	c.node("a", 16)
	c.putPool("x", 3, "*")
	c.setPools("q", "x")
	small := c.submitUnderQuota("ann", 100, cpus2(1))
	c.wantJobSlots(3)
	large := cpus2(3)
	large.Priority = 1
	c.submitUnderQuota("ann", 1, large)
	for _, want := range [][]uint64{{2, 0}, {1, 0}, {0, 1}} {
		c.finishOldest(small, time.Minute)
		c.wantJobSlots(want...)
	}
}

// TestPreemptionFreesALimit: nodes are idle, and the first pool of the urgent job is held by a higher tier.
func TestPreemptionFreesALimit(t *testing.T) {
	t.Parallel()
	c := newPreemptCluster(t)
	c.node("a", 8)
	c.putPool("x", 1, "*")
	c.putPool("y", 1, "*")
	c.setPools("top", "x")
	c.setPools("low", "y")
	c.setPools("urgent", "x", "y")
	c.submit("ann", "top", 1, nil)
	c.submit("ann", "low", 5, nil)
	c.run(time.Second)
	c.submit("ann", "urgent", 1, nil)
	c.expect("stop 2:0 for 3")
	c.changeLeader()
	c.obeyAll()
	c.expect("a: 1 of job 3")
	c.wantPoolSlots(map[string]uint64{"x@a": 1, "y@a": 1})
}

// BenchmarkPlanInPools is a task that ends on one of 100 full nodes, and the plan that replaces it.
func BenchmarkPlanInPools(b *testing.B) {
	for _, pools := range [][]string{nil, {"x"}, {"x", "y"}} {
		b.Run(fmt.Sprintf("pools=%d", len(pools)), func(b *testing.B) {
			c := newCluster(b, Options{})
			for n := range 100 {
				c.node(fmt.Sprint("n", n), 2)
			}
			for _, pool := range pools {
				c.putPool(pool, 256, "*")
			}
			c.setPools("q", pools...)
			j := c.submitUnderQuota("ann", 1<<40, cpus2(1))
			emit := func(e *journalv1.Entry) { c.must(e) }
			c.p.Plan(c.st, true, emit)
			b.ReportAllocs()
			for b.Loop() {
				c.finishOldest(j, time.Minute)
				c.p.Plan(c.st, false, emit)
			}
		})
	}
}
