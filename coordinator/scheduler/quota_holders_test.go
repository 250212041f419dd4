// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"testing"
	"time"

	"github.com/volley-batch/volley/coordinator/state"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestPreemptForQuota(t *testing.T) {
	t.Parallel()
	lab := state.GroupSubject("lab")
	for name, script := range map[string]func(c *preemptCluster){
		"only as many as it needs, under any leader": func(c *preemptCluster) {
			c.node("a", 8)
			c.setQuota(lab, state.QuotaCPUs, 4000)
			c.submit("ann", "", 100, inLab(cpus2(1)))
			c.run(time.Minute)
			c.submit("cy", "", 1, nil) // loses least, but holds nothing of the quota
			c.run(time.Second)
			c.submit("bob", "urgent", 1, inLab(cpus2(2)))
			c.expectWhy(3, "4 of 4 CPUs are in use (quota of group lab, set by ops on 3 December 2026); tasks of job 1 can be preempted for it")
			c.expect("stop 1:3 for 3", "stop 1:2 for 3")
			c.expect()
			c.obey(1)
			c.changeLeader()
			c.expect()
			c.expectWhy(1, "3 of 4 CPUs are in use, and jobs for which tasks are being preempted get 2 CPUs")
			c.obeyAll()
			c.expect("a: 1 of job 3")
			c.expect()
		},
		"the quota of one node and the room of another": func(c *preemptCluster) {
			c.node("b", 1)
			c.submit("cy", "", 1, nil)
			c.run(time.Second)
			c.node("a", 4)
			c.setQuota(lab, state.QuotaTasks, 1)
			c.submit("ann", "", 100, inLab(cpus2(1)))
			c.run(time.Second)
			c.submit("bob", "urgent", 1, inLab(inPool(cpus2(1))))
			c.expect("stop 2:0 for 3", "stop 1:0 for 3")
			c.obey(1)
			c.expect() // ann does not get the quota back
			c.obeyAll()
			c.expect("b: 1 of job 3", "a: 1 of job 1")
		},
		"a victim that frees room and quota is enough": func(c *preemptCluster) {
			c.node("b", 1)
			c.setQuota(lab, state.QuotaTasks, 2)
			c.submit("ann", "", 1, inLab(cpus2(1)))
			c.run(time.Minute)
			c.node("a", 1)
			c.submit("ann", "", 1, inLab(cpus2(1)))
			c.run(time.Second)
			c.submit("bob", "urgent", 1, inLab(inPool(cpus2(1))))
			c.expect("stop 1:0 for 3")
		},
		"not if it would have no room": func(c *preemptCluster) {
			c.node("a", 1)
			c.node("b", 1)
			c.setQuota(lab, state.QuotaTasks, 1)
			c.submit("cy", "top", 1, inPool(cpus2(1)))
			c.submit("ann", "", 1, inLab(cpus2(1)))
			c.run(time.Second)
			c.submit("bob", "urgent", 1, inLab(inPool(cpus2(1))))
			c.expect()
			c.expectWhy(3, "would not make room for it")
		},
		"not if its own tier holds too much": func(c *preemptCluster) {
			c.node("a", 8)
			c.setQuota(lab, state.QuotaCPUs, 3000)
			c.submit("ann", "urgent", 1, inLab(cpus2(2)))
			c.submit("ann", "", 1, inLab(cpus2(1)))
			c.run(time.Second)
			c.submit("bob", "urgent", 1, inLab(cpus2(2)))
			c.expect()
			c.expectWhy(3, "would not free enough of the quota")
		},
		"within the bounds": func(c *preemptCluster) {
			c.node("a", 8)
			c.setQuota(lab, state.QuotaTasks, 1)
			c.submit("ann", "", 1, inLab(cpus2(1)))
			c.run(DefaultMaxLost)
			c.submit("bob", "urgent", 1, inLab(cpus2(1)))
			c.expect()
			c.expectWhy(2, "would lose more than 10m of unsaved work")
		},
		"GPUs of a user, for an array": func(c *preemptCluster) {
			c.hello("a", 16, cards("a", 4)...)
			c.setQuota(state.UserSubject("ann"), state.QuotaGPUs, 2000)
			c.submit("ann", "", 2, withGPUs(1, 0))
			c.run(time.Minute)
			c.submit("ann", "", 1, nil)
			c.run(time.Second)
			c.submit("ann", "urgent", 9, withGPUs(1, 0))
			c.expect("stop 1:1 for 3", "stop 1:0 for 3")
			c.obeyAll()
			c.expectSlots(0, 1, 2)
		},
		"multi-node jobs on both sides": func(c *preemptCluster) {
			for _, name := range []string{"a", "c", "d", "e"} {
				c.node(name, 1)
			}
			c.setQuota(lab, state.QuotaTasks, 3)
			c.submit("ann", "", 2, inLab(onNodes(cpus2(1))))
			c.run(time.Second)
			c.submit("bob", "urgent", 2, inLab(onNodes(cpus2(1))))
			c.expect("stop 1 for 2")
			c.expect()
			c.obeyAll()
			c.expectSlots(0, 2)
		},
		"an exclusive task": func(c *preemptCluster) {
			c.node("a", 4)
			c.setQuota(lab, state.QuotaCPUs, 4000)
			c.submit("ann", "", 100, inLab(cpus2(1)))
			c.run(time.Second)
			c.node("b", 2)
			c.submit("bob", "urgent", 1, inLab(inPool(exclusiveJob(nil))))
			c.expect("stop 1:3 for 2", "stop 1:2 for 2")
			c.expectWhy(2, "room is kept for it on node b, and tasks that hold the quota are being preempted, which may take another 30s (see `grace`)")
			c.obeyAll()
			c.expectSlots(2, 1)
		},
		"the room is given up if the quota is lowered": func(c *preemptCluster) {
			c.node("a", 4)
			c.setQuota(lab, state.QuotaTasks, 2)
			c.submit("ann", "urgent", 1, inLab(cpus2(1)))
			c.submit("ann", "", 1, inLab(cpus2(1)))
			c.run(time.Second)
			c.submit("bob", "urgent", 1, inLab(cpus2(1)))
			c.expect("stop 2:0 for 3")
			c.setQuota(lab, state.QuotaTasks, 1)
			c.submit("cy", "", 1, nil)
			c.expect("a: 1 of job 4")
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			script(newPreemptCluster(t))
		})
	}
}

// TestVictimsAreOfTheLowestTier: a victim of a middle tier would preempt the lowest in turn.
func TestVictimsAreOfTheLowestTier(t *testing.T) {
	t.Parallel()
	for name, nodes := range map[string][]int64{"one node": {2}, "two nodes": {1, 1}} {
		for _, low := range []*volleyv1.JobSpec{cpus2(1), onNodes(cpus2(1))} {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				c := newPreemptCluster(t)
				for i, cpus := range nodes {
					c.node([]string{"a", "c"}[i], cpus)
				}
				c.submit("ann", "", 1, low)
				c.run(time.Minute)
				c.submit("bob", "urgent", 1, nil)
				c.run(time.Second)
				c.submit("cy", "top", 1, nil)
				c.run(time.Second)
				c.obeyAll()
				c.expectSlots(0, 1, 1)
				if tasks, _ := c.st.Preemptions().Totals(); tasks != 1 {
					t.Errorf("%d tasks were stopped", tasks)
				}
			})
		}
	}
	c := newPreemptCluster(t)
	c.node("a", 4)
	c.submit("ann", "", 2, nil)
	c.run(time.Minute)
	c.submit("bob", "urgent", 1, cpus2(2)) // would be one stop, and lose less
	c.run(time.Second)
	c.submit("cy", "top", 1, cpus2(2))
	c.expect("stop 1:1 for 3", "stop 1:0 for 3")
}

func TestWhyNothingIsReclaimedFromOneLargeJob(t *testing.T) {
	t.Parallel()
	for _, large := range []*volleyv1.JobSpec{cpus2(4), exclusiveJob(nil), onNodes(cpus2(4))} {
		c := newPreemptCluster(t)
		c.putPolicy(&volleyv1.SharePolicy{ReclaimPools: []string{"*"}})
		c.node("a", 4)
		c.submit("ann", "", 1, large)
		c.run(time.Second)
		c.submit("bob", "", 1, nil)
		c.run(6 * time.Minute)
		c.expect()
		c.expectWhy(2, "nothing is reclaimed for it: stopping tasks of job 1 would leave their owner with less than half of an equal part")
	}
}
