// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"fmt"
	"testing"
	"time"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TestImpossibleHoldsUpNobody: a job that no worker could ever hold is not the first
// in line; those behind it have what the first has.
func TestImpossibleHoldsUpNobody(t *testing.T) {
	t.Parallel()
	for _, multiNode := range []bool{false, true} {
		for _, behind := range []string{"task", "multinode"} {
			t.Run(fmt.Sprintf("%v %s", multiNode, behind), func(t *testing.T) {
				t.Parallel()
				c := newCluster(t, Options{})
				c.node("a", 4)
				c.node("b", 4)
				if multiNode {
					c.multiNode(3, 1, nil)
				} else {
					c.job(1, cpus2(5))
				}
				c.job(8, nil)
				c.plan(false)
				if behind == "multinode" {
					c.multiNode(2, 1, cpus2(4))
				} else {
					c.job(1, cpus2(4))
				}
				c.job(8, estimated(cpus2(1), 3600_000)) // passes where it may
				c.plan(false)
				for _, node := range []string{"a", "b"} {
					lease := c.st.WorkerByNode(node).Leases()[0]
					for i := range uint64(8) {
						if l := c.st.Lease(lease); l != nil && l.Job == 2 && l.Holds(i) {
							c.finish(node, lease, i, 1, time.Second)
							c.plan(i%2 == 1)
						}
					}
				}
				if j := c.st.Job(3); j.Ready() > 0 {
					t.Errorf("job 3 waits: %s", ExplainWith(c.st, j, nil, Hints{}).GetReason())
				}
			})
		}
	}
}

// TestKeptWorkerThatBreaks: a worker that is kept for a task with two devices, and
// loses one of them, is not waited for.
func TestKeptWorkerThatBreaks(t *testing.T) {
	t.Parallel()
	c := newCluster(t, Options{})
	for _, n := range []string{"a", "b"} {
		c.hello(n, 8, cards(n, 2)...)
	}
	c.job(4, gpus(1, nil))
	c.plan(false)
	c.job(1, gpus(2, nil))
	c.plan(false)
	c.job(20, gpus(1, nil))
	kept := c.st.Worker(c.p.reservations.kept[0].num)
	other := map[string]string{"a": "b", "b": "a"}[kept.NodeID()]
	c.must(cordon(kept.NodeID(), c.st.WorkerByNode(kept.NodeID()).Devices()[0].Info.GetUuid(), "broken"))
	c.plan(false)
	if w := c.st.Worker(c.p.reservations.kept[0].num); w == nil || w.NodeID() != other {
		t.Errorf("kept is %v, want %s", w, other)
	}
	for _, id := range append([]uint64(nil), c.st.WorkerByNode(other).Leases()...) {
		lr := &volleyv1.LeaseReport{LeaseId: id}
		for i := range uint64(4) {
			if c.st.Lease(id).Holds(i) {
				lr.Finished, lr.DurationUs = append(lr.Finished, i, 1), append(lr.DurationUs, 1000_000)
			}
		}
		c.report(other, lr)
		c.plan(false)
	}
	if j := c.st.Job(2); j.Ready() > 0 {
		t.Errorf("job 2 waits: %s", ExplainWith(c.st, j, nil, Hints{}).GetReason())
	}
}

// TestPlanEndsWhenRefused: decisions that the state refuses do not keep a plan from its
// end; what to do about them is the caller's.
func TestPlanEndsWhenRefused(t *testing.T) {
	t.Parallel()
	for name, submit := range map[string]func(c *cluster){
		"tasks":     func(c *cluster) { c.job(8, nil) },
		"devices":   func(c *cluster) { c.job(8, gpus(1, nil)) },
		"multinode": func(c *cluster) { c.multiNode(1, 1, nil) },
	} {
		c := newCluster(t, Options{})
		c.hello("a", 8, cards("a", 2)...)
		submit(c)
		refused := 0
		c.p.Plan(c.st, true, func(*journalv1.Entry) {
			if refused++; refused > 10*maxDecisions {
				t.Fatalf("%s: the plan does not end", name)
			}
		})
		if refused == 0 {
			t.Errorf("%s: nothing was decided", name)
		}
	}
}
