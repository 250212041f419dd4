// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"slices"
	"testing"
	"time"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TestWaitingElsewhereTakesNoPlace: a large task gets a node emptied, whoever waits for other nodes before it.
func TestWaitingElsewhereTakesNoPlace(t *testing.T) {
	t.Parallel()
	inPool := func(spec *volleyv1.JobSpec) *volleyv1.JobSpec {
		spec.Placement = &volleyv1.Placement{Pool: "p"}
		return spec
	}
	for name, owners := range map[string]struct{ first, second, large, small string }{
		"four users":  {"ann", "bob", "cy", "dee"},
		"her own job": {"ann", "ann", "ann", "dee"},
		"one user":    {"ann", "ann", "ann", "ann"},
	} {
		for kind, elsewhere := range map[string]func() *volleyv1.JobSpec{
			"pool": func() *volleyv1.JobSpec { return inPool(cpus2(4)) },
			"multi-node": func() *volleyv1.JobSpec {
				spec := inPool(cpus2(4))
				spec.MultiNode = &volleyv1.MultiNode{Nodes: 1}
				return spec
			},
		} {
			t.Run(name+"/"+kind, func(t *testing.T) {
				t.Parallel()
				c := newCluster(t, Options{})
				c.node("b", 4) // in the pool
				c.jobOf("eve", 1, inPool(cpus2(4)))
				c.plan(false)
				c.node("a", 4)
				small := c.jobOf(owners.small, 1000, nil)
				c.plan(false)
				submitUrgent := func(owner string, spec *volleyv1.JobSpec) uint64 {
					spec.Priority = 1
					if spec.GetMultiNode() != nil {
						c.user = owner
						return c.multiNode(1, 1, spec)
					}
					return c.jobOf(owner, 1, spec)
				}
				submitUrgent(owners.first, elsewhere())
				submitUrgent(owners.second, elsewhere())
				large := submitUrgent(owners.large, cpus2(4))
				c.plan(true)
				for range 4 {
					c.passTime(time.Second) // too soon for a forecast, by which tasks could fill the gaps
					c.finishFirst(c.st.Job(small).FirstLease(), time.Hour)
					c.plan(false)
				}
				if c.st.Job(large).Slots() != 1 {
					t.Errorf("the large task has not started; the small ones have %d slots", c.st.Job(small).Slots())
				}
			})
		}
	}
}

// TestKeptWorkerLendsSpareRoom: while a task waits for a GPU or for memory, later ones use the room that it does not need.
func TestKeptWorkerLendsSpareRoom(t *testing.T) {
	t.Parallel()
	memory := func(gib int64) *volleyv1.JobSpec {
		return &volleyv1.JobSpec{Resources: &volleyv1.Resources{MemoryBytes: gib << 30}}
	}
	for _, later := range []string{"ann", "bob"} {
		for name, tt := range map[string]struct {
			waiting, passing *volleyv1.JobSpec
			want             []uint64
		}{
			"GPUs":            {gpus(1, nil), cpus2(16), []uint64{4, 3}},
			"the last CPU":    {gpus(1, nil), cpus2(1), []uint64{4, 60}},
			"memory":          {memory(12), cpus2(16), []uint64{1, 3}},
			"the same memory": {memory(12), memory(1), []uint64{1, 4}},
		} {
			t.Run(later+"/"+name, func(t *testing.T) {
				c := newCluster(t, Options{})
				c.hello("a", 64, cards("a", 4)...)
				c.must(&journalv1.Entry{Op: &journalv1.Entry_QueuePut{QueuePut: &journalv1.QueuePut{Queue: &volleyv1.Queue{Name: "first", Tier: 1, NoPreempt: true}}}})
				tt.waiting.Queue = "first"
				c.jobOf("ann", 100, tt.waiting)
				c.plan(false)
				c.jobOf(later, 100, tt.passing)
				c.plan(false)
				c.wantSlots(tt.want...)
			})
		}
	}
}

// TestKeptWorkerIsOneThatComesFree: not the one with most room, if a task there will run for hours.
func TestKeptWorkerIsOneThatComesFree(t *testing.T) {
	t.Parallel()
	for _, owner := range []string{"ann", "bob"} {
		for _, estimate := range []time.Duration{0, 8 * time.Hour} {
			c := newCluster(t, Options{})
			c.node("a", 4)
			c.jobOf("ann", 1, &volleyv1.JobSpec{EstimateMs: estimate.Milliseconds()})
			c.plan(false)
			c.passTime(time.Hour)
			c.node("c", 4)
			small := c.jobOf("ann", 1000, &volleyv1.JobSpec{EstimateMs: 3000})
			c.plan(false)
			spec := cpus2(4)
			spec.Priority = 1
			large := c.jobOf(owner, 1, spec)
			for range 5 {
				c.plan(true)
				c.passTime(time.Second)
				for _, lease := range slices.Clone(c.st.Job(small).Leases()) {
					c.finishFirst(lease, 3*time.Second)
				}
			}
			if c.plan(true); c.st.Job(large).Slots() != 1 {
				t.Errorf("%s's large task has not started beside one with the estimate %v", owner, estimate)
			}
		}
	}
}
