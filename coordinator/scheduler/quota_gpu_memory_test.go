// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func withGPUMemory(shareMilli uint32, gib int64) *volleyv1.JobSpec {
	return gpus(1, &volleyv1.GpuRequest{ShareMilli: shareMilli, MemoryBytes: gib << 30})
}

// wantGPUUse compares what ann holds, for the quota and for the fair order, before and after a snapshot.
func (c *cluster) wantGPUUse(milli uint64) {
	c.tb.Helper()
	restored := &preemptCluster{cluster: &cluster{tb: c.tb, st: c.st}}
	restored.changeLeader()
	for _, st := range []*state.State{c.st, restored.st} {
		quota, held := st.Quotas().List()[0].GetUsedGpuMilli(), st.Account(state.Owner{User: "ann"}).Held(state.GPUUse)
		if quota != milli || held != milli {
			c.tb.Errorf("%d thousandths of a GPU count for the quota and %d as use, want %d", quota, held, milli)
		}
	}
}

// TestGPUMemoryCounts has devices of 100 GiB, and a quota of 2 GPUs.
func TestGPUMemoryCounts(t *testing.T) {
	t.Parallel()
	small := func(uuid string) *volleyv1.Device {
		d := device(uuid, "L40")
		d.MemoryBytes = 50 << 30
		return d
	}
	for name, script := range map[string]func(c *cluster){
		"if it is more than the share": func(c *cluster) {
			j := c.submitUnderQuota("ann", 12, withGPUMemory(100, 90))
			c.wantJobSlots(2)
			c.wantQuotaReason(j, volleyv1.WaitTier_WAIT_TIER_LIMIT, "1.8 of 2 GPUs are in use, and each task needs 0.9 GPUs, since a share of a GPU counts with at least its part of the memory")
			c.wantGPUUse(1800)
		},
		"not if it is less": func(c *cluster) {
			c.submitUnderQuota("ann", 12, withGPUMemory(500, 10))
			c.wantJobSlots(4)
			c.wantGPUUse(2000)
		},
		"for each rank": func(c *cluster) {
			for range 2 {
				spec := withGPUMemory(100, 60)
				spec.MultiNode = &volleyv1.MultiNode{Nodes: 1, RanksPerNode: 2}
				c.submitUnderQuota("ann", 0, spec)
			}
			c.wantJobSlots(1, 0)
			c.wantGPUUse(1200)
		},
		"more on smaller devices": func(c *cluster) {
			c.hello("b", 16, small("b0"), small("b1"), small("b2"))
			c.submitUnderQuota("bob", 1, gpus(4, nil))
			c.wantJobSlots(1)
			j := c.submitUnderQuota("ann", 12, withGPUMemory(100, 40))
			c.wantJobSlots(1, 2)
			c.wantQuotaReason(j, volleyv1.WaitTier_WAIT_TIER_LIMIT, "1.6 of 2 GPUs are in use, and 40 GiB of GPU memory would take 0.8 GPUs on the free node b")
			c.wantGPUUse(1600)
		},
		"as the last Hello has it": func(c *cluster) {
			j := c.submitUnderQuota("ann", 1, withGPUMemory(100, 40))
			c.wantJobSlots(1)
			h := proto.CloneOf(c.st.WorkerByNode("a").Hello)
			h.Held = []*volleyv1.HeldLease{{LeaseId: j.FirstLease(), Unfinished: []uint64{0, 1}}}
			for _, tt := range []struct {
				devices []*volleyv1.Device
				milli   uint64
			}{{append(cards("a", 4), small("x")), 800}, {cards("a", 4), 400}} {
				h = proto.CloneOf(h)
				h.Devices = tt.devices
				c.must(&journalv1.Entry{Op: &journalv1.Entry_WorkerHello{WorkerHello: &journalv1.WorkerHello{Hello: h}}})
				c.wantGPUUse(tt.milli)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t, Options{})
			c.hello("a", 16, cards("a", 4)...)
			c.setQuota(state.UserSubject("ann"), state.QuotaGPUs, 2000)
			script(c)
		})
	}
}
