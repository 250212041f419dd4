// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"testing"
	"time"

	"github.com/volley-batch/volley/coordinator/state"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func warmSpec() *volleyv1.JobSpec {
	return &volleyv1.JobSpec{Space: &volleyv1.Space{Kind: &volleyv1.Space_Map{Map: &volleyv1.Map{Over: "a.csv", Serve: true}}}}
}

// drawAll starts all tasks of lease 1 on node a and plans, so many times. None ends. It returns how many it then holds.
func (c *cluster) drawAll(rounds int) uint64 {
	c.tb.Helper()
	l := c.st.Lease(1)
	for range rounds {
		c.report("a", &volleyv1.LeaseReport{LeaseId: 1, Started: l.Unstarted(l.Remaining()).AppendPacked(nil)})
		c.plan(false)
	}
	return l.Remaining()
}

func TestWarmProgramGetsTasksWhileOthersLinger(t *testing.T) {
	t.Parallel()
	for name, limit := range map[string]func(*cluster, *volleyv1.JobSpec){
		"concurrency": func(_ *cluster, spec *volleyv1.JobSpec) { spec.Concurrency = 1 },
		"device":      func(_ *cluster, spec *volleyv1.JobSpec) { spec.Resources = &volleyv1.Resources{Gpu: 1} },
		"quota":       func(c *cluster, _ *volleyv1.JobSpec) { c.setQuota(state.UserSubject("ann"), state.QuotaTasks, 1) },
	} {
		c, spec := newCluster(t, Options{}), warmSpec()
		c.user = "ann"
		c.hello("a", 4, device("GPU-0", "A100"))
		limit(c, spec)
		c.job(100, spec)
		c.plan(false)
		if got := c.drawAll(1); got != 2 {
			t.Errorf("%s: %d tasks before the program has taken a second", name, got)
		}
		if got := c.drawAll(20); got != 100 {
			t.Errorf("%s: %d tasks in the end", name, got)
		}
		c.wantSlots(1)
	}
}

func TestWarmProgramLeavesOthersTheirShare(t *testing.T) {
	t.Parallel()
	c := newCluster(t, Options{})
	c.node("a", 1)
	c.job(100, warmSpec())
	c.plan(false)
	c.node("c", 3)
	c.plan(false)
	if got := c.drawAll(20); got != 25 {
		t.Errorf("one of four slots holds %d of 100 tasks", got)
	}
}

func TestWarmLeaseRunsOutForWhoGoesFirst(t *testing.T) {
	t.Parallel()
	urgent := func(c *cluster) { c.job(1, &volleyv1.JobSpec{Priority: 1}) }
	for name, tc := range map[string]struct {
		arrive func(*cluster)
		isFed  bool
	}{
		"later job":       {func(c *cluster) { c.job(1, nil) }, true},
		"higher priority": {urgent, false},
		"lowered quota":   {func(c *cluster) { c.setQuota(state.UserSubject("ann"), state.QuotaTasks, 0) }, false},
		"shared quota": {func(c *cluster) {
			c.setQuota(state.UserSubject("ann"), state.QuotaTasks, 1)
			urgent(c)
		}, false},
		"other user": {func(c *cluster) {
			c.user = "bob"
			c.job(1, nil)
			c.passTime(time.Minute)
		}, false},
	} {
		c := newCluster(t, Options{})
		c.user = "ann"
		c.node("a", 1)
		c.job(100, warmSpec())
		c.plan(false)
		before := c.drawAll(3)
		tc.arrive(c)
		if after := c.drawAll(3); (after > before) != tc.isFed {
			t.Errorf("%s: the lease goes from %d to %d tasks", name, before, after)
		}
	}
}

func TestIdleWorkerGetsTheBacklogOfAWarmProgram(t *testing.T) {
	t.Parallel()
	c := newCluster(t, Options{})
	c.node("a", 1)
	c.job(4, warmSpec())
	c.plan(false)
	c.drawAll(3)
	c.node("c", 1)
	c.want(false, "take back: lease 1 [3 1]")
}
