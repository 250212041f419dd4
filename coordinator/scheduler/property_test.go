// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TestPlanProperties: whatever has happened, a plan ends, decides nothing that
// the state refuses (a refusal fails in plan, capacity and concurrency with it),
// and leaves no task waiting beside a node that has room for it, but for the
// nodes that are kept for the first classes without room.
func TestPlanProperties(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		c := newCluster(t, Options{MaxLease: uint64(rapid.SampledFrom([]int{1, 3, 1 << 16}).Draw(t, "max lease"))})
		nodes := rapid.IntRange(1, quickWorkerOneIn).Draw(t, "nodes")
		names := []string{"a", "b", "c", "d", "e"}[:nodes]
		failedOn := map[string]bool{}
		hello := func(n string) {
			if nodes == quickWorkerOneIn { // equal ones, of which one may become a quick worker
				c.hello(n, 6)
			} else {
				c.hello(n, int64(rapid.IntRange(1, 6).Draw(t, "cpu")), drawDevices(t, n)...)
			}
		}
		for _, n := range names {
			hello(n)
		}
		jobs := uint64(0)
		owners := rapid.SampledFrom([][]string{{""}, {"ann", "bob@g", "cy@g", "dan"}}).Draw(t, "owners")
		c.must(&journalv1.Entry{Op: &journalv1.Entry_QueuePut{QueuePut: &journalv1.QueuePut{Queue: &volleyv1.Queue{Name: "urgent", Tier: 1, NoPreempt: true}}}})
		for range rapid.IntRange(1, 40).Draw(t, "steps") {
			c.passTime(rapid.SampledFrom([]time.Duration{0, time.Second, time.Hour}).Draw(t, "time"))
			switch rapid.IntRange(0, 9).Draw(t, "step") {
			case 0, 1:
				jobs = c.jobOf(rapid.SampledFrom(owners).Draw(t, "owner"), uint64(rapid.IntRange(1, 30).Draw(t, "size")), &volleyv1.JobSpec{
					Queue:       rapid.SampledFrom([]string{"", "", "urgent"}).Draw(t, "queue"),
					Priority:    int32(rapid.IntRange(0, 2).Draw(t, "priority")),
					Concurrency: uint64(rapid.IntRange(0, 3).Draw(t, "concurrency")),
					Resources:   drawNeed(t),
					Retry:       &volleyv1.Retry{Attempts: 3},
					Placement:   drawPlacement(t),
				})
			case 2, 3, 4:
				n := rapid.SampledFrom(names).Draw(t, "node")
				w := c.st.WorkerByNode(n)
				if len(w.Leases()) == 0 {
					continue
				}
				l := c.st.Lease(rapid.SampledFrom(w.Leases()).Draw(t, "lease"))
				lr := &volleyv1.LeaseReport{LeaseId: l.ID}
				for i := range c.st.Job(l.Job).Size {
					if l.Holds(i) && rapid.Bool().Draw(t, "ends") {
						lr.Finished = append(lr.Finished, i, 1)
						lr.DurationUs = append(lr.DurationUs, uint64(rapid.SampledFrom([]int{1, 10_000, 1_000_000}).Draw(t, "us")))
						outcome := rapid.SampledFrom([]int{0, 0, 0, 1, 5, 6, 7}).Draw(t, "outcome")
						failedOn[n] = failedOn[n] || outcome != 0
						lr.Outcome = append(lr.Outcome, uint32(outcome))
						lr.GpuPeakMib = append(lr.GpuPeakMib, uint64(rapid.SampledFrom([]int{0, 10_000, 20_000, 50_000}).Draw(t, "peak")))
						lr.GpuSmMilli = append(lr.GpuSmMilli, uint32(rapid.IntRange(0, 300).Draw(t, "sm")))
					}
				}
				c.report(n, lr)
			case 5:
				if jobs > 0 {
					c.must(&journalv1.Entry{Op: &journalv1.Entry_Cancel{Cancel: &journalv1.Cancel{Job: rapid.Uint64Range(1, jobs).Draw(t, "job")}}})
				}
			case 6:
				c.deviceEvent(t, rapid.SampledFrom(names).Draw(t, "node"))
			case 7:
				c.preempt(t, rapid.SampledFrom(names).Draw(t, "node"))
			default:
				n := rapid.SampledFrom(names).Draw(t, "node")
				c.must(&journalv1.Entry{Op: &journalv1.Entry_WorkerLost{WorkerLost: &journalv1.WorkerLost{NodeId: n, Epoch: 1}}})
				hello(n)
			}
			t.Log(c.plan(rapid.IntRange(0, 4).Draw(t, "full") == 0), c.p.reservations.kept)
			for len(c.p.unfinished) > 0 {
				t.Log(c.plan(false), c.p.reservations.kept)
			}
			conserved(t, c, failedOn)
		}
		c.p.SetTime(c.st.Now() + retryWait) // no retry waits for room that the same plan gives to another
		// A full look finds idle workers again, for whom a part was asked back
		// that is not there yet, and asks for half of what is left.
		// Among several owners, a first task may end its owner's claim on a kept worker, which the next plan sees.
		for n := 1; len(c.plan(true)) > 0 && n < len(owners); n++ {
			t.Log("planning again")
		}
		for range 8 {
			for _, line := range c.plan(true) {
				if !strings.HasPrefix(line, "take back:") {
					t.Fatalf("a second plan decides more: %s", line)
				}
			}
		}
		clear(c.p.slowLeases.deadlines) // one may fall on just this plan
		for n, line := range c.plan(true) {
			t.Fatalf("a tenth plan decides more: %d: %s", n, line)
		}
	})
}

// drawDevices is none, or up to four devices of a node.
func drawDevices(t *rapid.T, node string) (list []*volleyv1.Device) {
	for i := range max(rapid.IntRange(-4, 4).Draw(t, "devices"), 0) {
		list = append(list, device(fmt.Sprintf("%s-%d", node, i), rapid.SampledFrom([]string{"NVIDIA H200", "NVIDIA A100"}).Draw(t, "model")))
	}
	return list
}

func drawPlacement(t *rapid.T) *volleyv1.Placement {
	return &volleyv1.Placement{
		Pool:     rapid.SampledFrom([]string{"", "", "", "p"}).Draw(t, "pool"),
		Strategy: volleyv1.PlacementStrategy(rapid.IntRange(0, 2).Draw(t, "strategy")),
	}
}

func drawNeed(t *rapid.T) *volleyv1.Resources {
	r := &volleyv1.Resources{
		CpuMilli: int64(rapid.SampledFrom([]int{500, 1000, 2000, 4000}).Draw(t, "need")),
		Gpu:      int64(max(rapid.IntRange(-2, 2).Draw(t, "gpu"), 0)),
		GpuRequest: &volleyv1.GpuRequest{
			ShareMilli: rapid.SampledFrom([]uint32{0, 0, 300, 500}).Draw(t, "share"),
			Model:      rapid.SampledFrom([]string{"", "", "H200"}).Draw(t, "need model"),
			// Of a whole device that is the least, of a share what the task takes.
			MemoryBytes: rapid.SampledFrom([]int64{0, 0, 0, 21 << 30}).Draw(t, "need memory"),
		},
		Exclusive: rapid.IntRange(0, 5).Draw(t, "exclusive") == 0,
	}
	if r.Gpu == 1 {
		r.GpuRequest.Auto = rapid.Bool().Draw(t, "auto")
	}
	if r.GpuRequest.Auto {
		r.GpuRequest.ShareMilli, r.GpuRequest.MemoryBytes = 0, 0
	}
	return r
}

// deviceEvent has a device of the node fail, recover, taken out of use or back.
func (c *cluster) deviceEvent(t *rapid.T, node string) {
	list := c.st.WorkerByNode(node).Devices()
	if len(list) == 0 {
		return
	}
	uuid := list[rapid.IntRange(0, len(list)-1).Draw(t, "device")].Info.GetUuid()
	if uuid == "" {
		return
	}
	e := &journalv1.Entry{Op: &journalv1.Entry_DeviceCordon{DeviceCordon: &journalv1.DeviceCordon{NodeId: node, Uuid: uuid, Cordon: rapid.Bool().Draw(t, "cordon")}}}
	if rapid.Bool().Draw(t, "event") {
		e = &journalv1.Entry{Op: &journalv1.Entry_DeviceChange{DeviceChange: &journalv1.DeviceChange{NodeId: node, Epoch: 1, Events: []*volleyv1.DeviceEvent{{
			Uuid: uuid, Health: volleyv1.DeviceHealth(rapid.IntRange(0, 2).Draw(t, "health")), Xid: uint32(rapid.IntRange(0, 1).Draw(t, "xid") * 79),
		}}}}}
	}
	if change := e.GetDeviceChange(); change != nil {
		change.ForeignUses = []*volleyv1.ForeignUse{{Uuid: uuid, MemoryBytes: rapid.SampledFrom([]int64{0, 30 << 30, 90 << 30}).Draw(t, "foreign")}}
	}
	if _, err := c.apply(e); err != nil {
		t.Fatal(err)
	}
}

// preempt stops what runs under a lease of the node.
func (c *cluster) preempt(t *rapid.T, node string) {
	if ids := c.st.WorkerByNode(node).Leases(); len(ids) > 0 {
		c.must(&journalv1.Entry{Op: &journalv1.Entry_Preempt{Preempt: &journalv1.Preempt{
			LeaseId: rapid.SampledFrom(ids).Draw(t, "lease"), Idle: rapid.Bool().Draw(t, "idle"),
		}}})
	}
}

func conserved(t *rapid.T, c *cluster, failedOn map[string]bool) {
	for _, id := range c.st.JobIDs() {
		j := c.st.Job(id)
		if j.Ready() == 0 || j.ConcurrencyLeft() == 0 {
			continue
		}
		for _, w := range c.st.Workers() {
			kept := c.p.reservations.kept.has(w.Num) && c.p.reservations.kept.candidateFor(j.Class()) != w.Num
			if e := c.p.reservations.drainer.drainOn(w); e != nil && e.key != j.Class() {
				kept = true
			}
			if !j.Place.Matches(w) || c.st.KeptForDevices(w, j.Spec.GetQueue(), j.Shape, &j.Place) {
				continue
			}
			if failedOn[w.Name()] {
				continue // a job may have avoided it, and then its class comes back with the next full plan
			}
			if w.Status == state.NodeReady && fits(w.Room(), j.Shape) > 0 && !kept {
				t.Fatalf("job %d has %d tasks ready and room for %d; worker %s has room for %d", id, j.Ready(), j.ConcurrencyLeft(), w.Name(), fits(w.Room(), j.Shape))
			}
		}
	}
}
