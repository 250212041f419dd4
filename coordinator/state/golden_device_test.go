// SPDX-License-Identifier: Apache-2.0

package state

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// deviceEntries are of devices, multi-node jobs, queues, limits. They come after
// those of clusterEntries, whose job is 1 and whose lease is 1. The last can be
// applied to any state.
func deviceEntries() []*journalv1.Entry {
	hello := func(node string, devices int) *journalv1.Entry {
		h := &volleyv1.Hello{
			NodeId: node, Name: node, Epoch: 1, Number: 1, Capacity: &volleyv1.Resources{CpuMilli: 16_000}, Pool: "h200", Zone: "a",
			Labels: []*volleyv1.Label{{Key: "rack", Value: "7"}}, PeerAddr: node + ":7482",
		}
		for i := range devices {
			d := &volleyv1.Device{
				Uuid: fmt.Sprintf("GPU-%s-%d", node, i), Name: "NVIDIA H200", MemoryBytes: 100_000 << 20, PciBusId: "0000:01:00.0",
				NumaNode: int32(i / 2), Multiprocessors: 132,
			}
			for o := range devices {
				d.Distance = append(d.Distance, uint32(max(i-o, o-i)))
			}
			h.Devices = append(h.Devices, d)
		}
		return &journalv1.Entry{Op: &journalv1.Entry_WorkerHello{WorkerHello: &journalv1.WorkerHello{Hello: h}}}
	}
	submit := func(size uint64, spec *volleyv1.JobSpec) *journalv1.Entry {
		return &journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Size: size, Array: size > 1 && spec.GetMultiNode() == nil, Spec: spec}}}
	}
	grant := func(job uint64, attempt uint32, runs []uint64, devices ...uint32) *journalv1.Entry {
		return &journalv1.Entry{Op: &journalv1.Entry_Grant{Grant: &journalv1.Grant{NodeId: "g1", Job: job, Attempt: attempt, Parallel: 1, Runs: runs, Devices: devices}}}
	}
	seq := uint64(0)
	report := func(lr *volleyv1.LeaseReport) *journalv1.Entry {
		seq++
		return &journalv1.Entry{Op: &journalv1.Entry_WorkerReport{WorkerReport: &journalv1.WorkerReport{
			NodeId: "g1", Epoch: 1, Session: 1, Report: &volleyv1.Report{Seq: seq, Leases: []*volleyv1.LeaseReport{lr}},
		}}}
	}
	used := func(lease, index, peak uint64) *journalv1.Entry {
		return report(&volleyv1.LeaseReport{
			LeaseId: lease, Finished: []uint64{index, 1}, DurationUs: []uint64{1_000_000}, GpuPeakMib: []uint64{peak}, GpuUtilizationMilli: []uint32{700},
			GpuSmMilli: []uint32{100}, GpuMs: []uint64{1000}, GpuMj: []uint64{300_000},
			GpuDramMilli: []uint32{401}, GpuTensorMilli: []uint32{1}, GpuFlags: []uint32{2},
		})
	}
	multiNode := func(attempt uint32) *journalv1.Entry {
		return &journalv1.Entry{Op: &journalv1.Entry_GangGrant{GangGrant: &journalv1.GangGrant{Job: 4, Attempt: attempt, Nodes: 2, Members: []*journalv1.GangMember{
			{NodeId: "g1", Numbers: []uint32{0}, Devices: []uint32{5}}, {NodeId: "g2", Numbers: []uint32{1}, Devices: []uint32{1}},
		}}}}
	}
	queue := func(name string) *journalv1.Entry {
		return &journalv1.Entry{Op: &journalv1.Entry_QueuePut{QueuePut: &journalv1.QueuePut{Queue: &volleyv1.Queue{Name: name, CpuOnGpuNodes: true, GpuIdleReclaimMs: 600_000}}}}
	}
	limit := func(name string) *journalv1.Entry {
		return &journalv1.Entry{Op: &journalv1.Entry_LimitPut{LimitPut: &journalv1.LimitPut{Create: true, Limit: &volleyv1.Limit{
			Name: name, Concurrency: 3, Paused: true, Rates: []*volleyv1.Rate{
				{Dimension: Requests, Amount: 600, WindowMs: 60_000, Burst: 10}, {Dimension: "tokens", Amount: 90_000, WindowMs: 60_000},
			},
		}}}}
	}
	index := uint64(11)
	return []*journalv1.Entry{
		hello("g1", 6), hello("g2", 4), queue("day"),
		submit(100, &volleyv1.JobSpec{Name: "auto", Resources: &volleyv1.Resources{Gpu: 1, GpuRequest: &volleyv1.GpuRequest{Auto: true}}}),
		submit(20, &volleyv1.JobSpec{
			Name: "part", EstimateMs: 60_000, Resources: &volleyv1.Resources{Gpu: 2, GpuRequest: &volleyv1.GpuRequest{ShareMilli: 250, MemoryBytes: 1 << 30, Model: "H200"}},
			Placement: &volleyv1.Placement{Pool: "h200", Zone: "a", Labels: []*volleyv1.Label{{Key: "rack", Value: "7"}}, Strategy: volleyv1.PlacementStrategy_PLACEMENT_STRATEGY_SPREAD},
		}),
		submit(2, &volleyv1.JobSpec{Name: "gang", Command: []string{"train"}, Resources: &volleyv1.Resources{Gpu: 1}, MultiNode: &volleyv1.MultiNode{Nodes: 2, HoldMs: 1000}}),
		grant(2, 1, []uint64{0, 1}, 0), grant(2, 1, []uint64{1, 1}, 1), grant(2, 1, []uint64{2, 1}, 2), // leases 2 to 4
		used(2, 0, 10_000), used(3, 1, 11_000), used(4, 2, 12_000),
		grant(2, 1, []uint64{3, 2}, 0), grant(2, 1, []uint64{5, 2}, 0), // 5, 6
		report(&volleyv1.LeaseReport{LeaseId: 5, Finished: []uint64{3, 1}, Outcome: []uint32{6}, ExitCode: []uint32{1}, Reason: []uint32{1}, Reasons: []string{"CUDA out of memory"}}),
		grant(3, 1, []uint64{0, 2}, 2, 3), grant(3, 1, []uint64{10, 3}, 2, 3), // 7, 8
		report(&volleyv1.LeaseReport{LeaseId: 7, Started: []uint64{0, 1}}),
		report(&volleyv1.LeaseReport{LeaseId: 8, Started: []uint64{10, 1}, Finished: []uint64{10, 1}}),
		{Op: &journalv1.Entry_Preempt{Preempt: &journalv1.Preempt{LeaseId: 8, Index: &index, Reason: "idle for 10m", Idle: true}}},
		report(&volleyv1.LeaseReport{LeaseId: 8, Finished: []uint64{11, 1}, Outcome: []uint32{5}}),
		multiNode(1), // 9, 10
		{Op: &journalv1.Entry_GangRelease{GangRelease: &journalv1.GangRelease{Job: 4, Attempt: 1, PassedMs: 500}}},
		{Op: &journalv1.Entry_GangRelease{GangRelease: &journalv1.GangRelease{Job: 4, Attempt: 1, Reason: "g2 was not ready"}}},
		{Op: &journalv1.Entry_DeviceChange{DeviceChange: &journalv1.DeviceChange{NodeId: "g1", Epoch: 1, Events: []*volleyv1.DeviceEvent{
			{Uuid: "GPU-g1-2", Health: volleyv1.DeviceHealth_DEVICE_HEALTH_FAILED, Xid: 79, Reason: "GPU has fallen off the bus"},
		}}}},
		{Op: &journalv1.Entry_DeviceCordon{DeviceCordon: &journalv1.DeviceCordon{NodeId: "g2", Uuid: "GPU-g2-3", Cordon: true, Reason: "fan is loud"}}},
		{Op: &journalv1.Entry_QueueDelete{QueueDelete: &journalv1.QueueDelete{Name: "day"}}},
		limit("hub"), limit("gone"),
		submit(2, &volleyv1.JobSpec{Name: "polite", Limits: []*volleyv1.LimitUse{{Name: "hub", Costs: []*volleyv1.Cost{{Dimension: "tokens", Amount: 1800}}}}}),
		{Op: &journalv1.Entry_LimitReserve{LimitReserve: &journalv1.LimitReserve{Ledgers: []*journalv1.LimitLedger{{
			Limit: "hub", Clock: "boot-1", Until: 5e9, Held: 2, NextToken: 3, Rates: []*journalv1.RateLedger{
				{Dimension: Requests, WindowMs: 60_000, Next: 1e9, At: []int64{1e8, 2e8}, Amount: []uint64{1, 2}}, {Dimension: "tokens", WindowMs: 60_000},
			},
		}}}}},
		{Op: &journalv1.Entry_LimitDelete{LimitDelete: &journalv1.LimitDelete{Name: "gone", Force: true}}},
		queue("night"),
	}
}

// TestGoldenDevices: what people see of the golden snapshot does not change.
func TestGoldenDevices(t *testing.T) {
	t.Parallel()
	s, err := Read(bytes.NewReader(golden(t, "cluster-snapshot.v6")))
	if err != nil {
		t.Fatal(err)
	}
	got := map[string]string{}
	for _, w := range s.Workers() {
		for i, d := range w.Devices() {
			got[fmt.Sprint(w.Name(), " ", i)] = fmt.Sprintf("%s %s %d/1000 %d MiB XID %d %s", d.Info.GetUuid(), d.State(), d.UsedMilli, d.UsedMemory>>20, d.XID, d.Reason)
		}
	}
	for _, id := range s.JobIDs()[:5] { // later ones have no devices
		for _, i := range []uint64{0, 3, 11} {
			if j := s.Job(id); i < j.Size {
				c := s.Task(j, i)
				text := c.GetState().String()
				for _, a := range c.GetAttempts() {
					text += fmt.Sprintf("; %d %s %q %s", a.GetAttempt(), a.GetNode(), a.GetStatusReason()+a.GetReason(), usage(a.GetGpu()))
				}
				got[fmt.Sprintf("task %d:%d", id, i)] = text
			}
		}
	}
	got["hold"] = fmt.Sprint(s.Job(4).MultiNode().Passed, " ms have passed")
	p := s.Job(2).Packing()
	got["packing"] = fmt.Sprintf("measured %d, share %d, %d MiB, %d out of memory", p.Measured, p.Share, p.Memory>>20, p.OutOfMemory)
	for _, q := range s.Queues() {
		got["queue "+q.GetName()] = fmt.Sprint(q.GetCpuOnGpuNodes(), q.GetGpuIdleReclaimMs())
	}
	for _, l := range s.Limits().All() {
		got["limit "+l.Limit.GetName()] = fmt.Sprintf("%s; jobs %d; %s", limitWords(l.Limit), l.Jobs, ledgerWords(l.Ledger))
	}
	want := map[string]string{
		"task 1:0":    `JOB_STATE_FAILED; 1 n1 "Task failed to start" `,
		"task 1:3":    "JOB_STATE_RUNNABLE",
		"task 2:0":    `JOB_STATE_SUCCEEDED; 1 g1 "Essential container in task exited"  gpu GPU-g1-0 peak 10000 MiB, util 700, SM 100, 1000 ms, 300000 mJ, DRAM 400, tensor 0, split`,
		"task 2:11":   "JOB_STATE_RUNNABLE",
		"task 2:3":    `JOB_STATE_RUNNABLE; 1 g1 "Essential container in task exitedOutOfMemoryError: GPU memory: CUDA out of memory"  gpu GPU-g1-0`,
		"task 3:0":    `JOB_STATE_RUNNING; 1 g1 ""  gpu GPU-g1-2,GPU-g1-3`,
		"task 3:11":   `JOB_STATE_RUNNABLE; 1 g1 "Preempted: idle for 10m"  gpu GPU-g1-2,GPU-g1-3`,
		"task 3:3":    "JOB_STATE_RUNNABLE",
		"task 4:0":    "JOB_STATE_STARTING",
		"task 5:0":    "JOB_STATE_RUNNABLE",
		"g1 0":        "GPU-g1-0 DEVICE_STATE_READY 276/1000 27600 MiB XID 0 ",
		"g1 1":        "GPU-g1-1 DEVICE_STATE_READY 0/1000 0 MiB XID 0 ",
		"g1 2":        "GPU-g1-2 DEVICE_STATE_FAILED 500/1000 2048 MiB XID 79 GPU has fallen off the bus",
		"g1 3":        "GPU-g1-3 DEVICE_STATE_READY 500/1000 2048 MiB XID 0 ",
		"g1 4":        "GPU-g1-4 DEVICE_STATE_READY 0/1000 0 MiB XID 0 ",
		"g1 5":        "GPU-g1-5 DEVICE_STATE_READY 1000/1000 100000 MiB XID 0 ",
		"g2 0":        "GPU-g2-0 DEVICE_STATE_READY 0/1000 0 MiB XID 0 ",
		"g2 1":        "GPU-g2-1 DEVICE_STATE_READY 1000/1000 100000 MiB XID 0 ",
		"g2 2":        "GPU-g2-2 DEVICE_STATE_READY 0/1000 0 MiB XID 0 ",
		"g2 3":        "GPU-g2-3 DEVICE_STATE_CORDONED 0/1000 0 MiB XID 0 fan is loud",
		"hold":        "500 ms have passed",
		"limit hub":   "600 requests in 60000 ms, burst 10, 90000 tokens in 60000 ms, burst 0, 3 at once, paused; jobs 1; until 5000000000 of boot-1, 2 held, next token 3, requests [1 2] at [100000000 200000000], tokens [] at []",
		"limit llm":   "600 requests in 60000 ms, burst 0; jobs 0; unused",
		"packing":     "measured 3, share 207, 20700 MiB, 1 out of memory",
		"queue night": "true 600000",
	}
	if d := cmp.Diff(want, got); d != "" {
		t.Errorf("(-want +got)\n%s", d)
	}
}
