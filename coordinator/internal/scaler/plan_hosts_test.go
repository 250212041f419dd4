// SPDX-License-Identifier: Apache-2.0

package scaler

import (
	"testing"
	"time"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// newHostsWorld has the SSH hosts a and b, and a job with one task for which a has joined.
func newHostsWorld(t *testing.T, beforeGrant ...*journalv1.Entry) *planWorld {
	size := &volleyv1.Resources{CpuMilli: 2000, Gpu: 1}
	w := newPlanWorld(t, nil, &volleyv1.Offer{Name: "a", MaxMachines: 1, Size: size}, &volleyv1.Offer{Name: "b", MaxMachines: 1, Size: size})
	w.Pools[0].Settings = &volleyv1.Pool{Name: "p", Provider: &volleyv1.Provider{Kind: &volleyv1.Provider_Ssh{Ssh: &volleyv1.SshProvider{Hosts: []string{"a", "b"}}}}}
	w.apply(&journalv1.Entry{Op: &journalv1.Entry_PoolPut{PoolPut: w.Pools[0].Settings}})
	w.submit(1, &volleyv1.JobSpec{Resources: &volleyv1.Resources{Gpu: 1}, Retry: &volleyv1.Retry{Attempts: 2}})
	w.want("a")
	w.join(1, &volleyv1.Hello{Devices: []*volleyv1.Device{{Uuid: "gpu", MemoryBytes: 24 << 30}}})
	for _, e := range beforeGrant {
		w.apply(e)
	}
	return w
}

func TestPlanStartsAnotherHostForRetry(t *testing.T) {
	t.Parallel()
	w := newHostsWorld(t)
	w.want("")
	w.report("l1", &volleyv1.LeaseReport{Finished: []uint64{0, 1}, Outcome: []uint32{uint32(volleyv1.Outcome_OUTCOME_FAILED)}})
	w.want("b")
	w.wait(20 * time.Second)
	w.scheduler.SetTime(w.Now.UnixMilli())
	w.want("")
	w.join(2, nil)
	w.want("")
	if len(w.State.WorkerByNode("l2").Leases()) != 1 {
		t.Error("the retry is not on the other host")
	}
}

func TestPlanKeepsHostWhoseGPUIsTaken(t *testing.T) {
	t.Parallel()
	w := newHostsWorld(t, &journalv1.Entry{Op: &journalv1.Entry_DeviceChange{DeviceChange: &journalv1.DeviceChange{
		NodeId: "l1", Epoch: 1, ForeignUses: []*volleyv1.ForeignUse{{Uuid: "gpu", MemoryBytes: 22 << 30}},
	}}})
	w.want("b")
	w.wait(time.Minute)
	w.want("")
	w.wantWhy(1, "CAPACITY", "on GPU 0 of a")
}
