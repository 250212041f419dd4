// SPDX-License-Identifier: Apache-2.0

package sim

import (
	"fmt"
	"math/rand/v2"

	"google.golang.org/protobuf/proto"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
	"github.com/volley-batch/volley/worker/core"
)

// devices simulates GPUs, in a third of the runs. They fail, recover, vanish
// and reappear with the worker's process, and are cordoned; tasks on them are
// preempted. Worker n0 always has two healthy ones, so that every job can
// finish.
//
// It has its own random source, so that it does not change runs without
// devices.
type devices struct {
	s   *sim
	rng *rand.Rand
	on  bool
	// multiNodeJobs is a separate source for the requests of multi-node jobs, so
	// that they do not change those of other jobs.
	multiNodeJobs *rand.Rand
}

const (
	deviceMemory = 1000 << 20
	n0Devices    = 2 // devices of n0
)

func newDevices(s *sim) *devices {
	d := &devices{s: s, rng: rand.New(rand.NewPCG(s.opts.Seed, 0x677075)), multiNodeJobs: rand.New(rand.NewPCG(s.opts.Seed, 0x67616e67))}
	d.on = s.scenario == nil && d.rng.IntN(3) == 0 || s.opts.Bug == BugDeviceTwice
	return d
}

func (d *devices) chance(p float64) bool { return d.rng.Float64() < p }

// start schedules the first device event.
func (d *devices) start() {
	if d.on && d.s.opts.Only != FaultsOfCoordinators {
		d.s.after(d.rng.Int64N(second), d.step)
	}
}

// discover picks the devices that a starting worker sees.
func (d *devices) discover(w *worker) {
	if !d.on {
		return
	}
	n := n0Devices
	if w.node != "n0" {
		n = d.rng.IntN(4)
	}
	w.devices = nil
	for i := range n {
		if w.node != "n0" && d.chance(0.2) {
			continue // it does not see this one
		}
		w.devices = append(w.devices, &volleyv1.Device{
			Uuid: fmt.Sprintf("%s-g%d", w.node, i), Name: []string{"NVIDIA H200", "NVIDIA A100"}[i%2], MemoryBytes: deviceMemory, NumaNode: -1,
		})
	}
}

// addRequest may add a GPU request to a job; one that n0 can satisfy.
func (d *devices) addRequest(op *journalv1.Submit) {
	r := op.GetSpec().GetResources()
	if d.on && op.GetSpec().MultiNode != nil {
		d.addMultiNodeRequest(op.GetSpec())
		return
	}
	if !d.on || r.GetCpuMilli() > 1000 || d.chance(0.4) {
		return
	}
	r.Gpu = int64(1 + d.rng.IntN(n0Devices))
	switch d.rng.IntN(4) {
	case 0:
		r.GpuRequest = &volleyv1.GpuRequest{ShareMilli: uint32(100 * (1 + d.rng.IntN(9)))}
	case 1:
		r.GpuRequest = &volleyv1.GpuRequest{ShareMilli: 200, MemoryBytes: deviceMemory / int64(1+d.rng.IntN(4))}
	case 2:
		if op.GetArray() {
			r.Gpu, r.GpuRequest = 1, &volleyv1.GpuRequest{Auto: true}
		}
	}
	if d.chance(0.1) {
		r.Exclusive = true
	}
}

// addMultiNodeRequest may add a GPU request that n0 can satisfy to a multi-node
// job: for all nodes if the job may start with one or they may share a worker,
// otherwise for the first.
func (d *devices) addMultiNodeRequest(spec *volleyv1.JobSpec) {
	m := spec.GetMultiNode()
	if d.multiNodeJobs.IntN(2) == 0 {
		return
	}
	ranks := uint32(sharding.RanksPerNode(m))
	all := sharding.MinNodes(m) == 1
	if !all && m.GetShareWorkers() {
		all = true
		ranks *= m.GetNodes()
	}
	want := &volleyv1.Resources{CpuMilli: spec.GetResources().GetCpuMilli(), Gpu: int64(1 + d.multiNodeJobs.IntN(n0Devices))}
	if each := ranks * uint32(want.GetGpu()); each > n0Devices || d.multiNodeJobs.IntN(2) == 0 {
		share := uint32(100 * (1 + d.multiNodeJobs.IntN(5)))
		for 1000/share*n0Devices < each { // n0 has that many parts
			share /= 2
		}
		want.GpuRequest = &volleyv1.GpuRequest{ShareMilli: share}
	}
	switch {
	case all && len(m.GetGroups()) == 0:
		spec.Resources = want
	case len(m.GetGroups()) > 0 && m.GetGroups()[0].GetHostOnly():
		m.Groups[0].Resources = proto.CloneOf(spec.GetResources())
		spec.Resources = want
	default:
		m.Groups = append(m.Groups, &volleyv1.NodeGroup{First: 0, Count: 1, Resources: want})
	}
}

// step does something to a device or to a task on it, and schedules the next
// step.
func (d *devices) step() {
	s := d.s
	if s.calm {
		return
	}
	s.after(d.rng.Int64N(2*second)*s.slower, d.step)
	w := s.workers[d.rng.IntN(len(s.workers))]
	if d.chance(0.3) {
		d.preempt(w)
		return
	}
	if w.node == "n0" || len(w.devices) == 0 {
		return
	}
	i := d.rng.IntN(len(w.devices))
	if l := s.anyLeader(); l != nil && d.chance(0.4) {
		op := &journalv1.DeviceCordon{NodeId: w.node, Uuid: w.devices[i].GetUuid(), Cordon: d.chance(0.5), Reason: "by hand"}
		l.do(&journalv1.Entry{Op: &journalv1.Entry_DeviceCordon{DeviceCordon: op}}, nil)
		return
	}
	if !w.isRunning() {
		return
	}
	// Replace the device instead of modifying it: a Hello in flight may refer to
	// it.
	now := &volleyv1.Device{Uuid: w.devices[i].GetUuid(), Name: w.devices[i].GetName(), MemoryBytes: deviceMemory, NumaNode: -1}
	e := &volleyv1.DeviceEvent{Uuid: now.GetUuid()}
	if w.devices[i].GetHealth() == volleyv1.DeviceHealth_DEVICE_HEALTH_UNSPECIFIED {
		e.Health, e.Xid, e.Reason = volleyv1.DeviceHealth_DEVICE_HEALTH_FAILED, 79, "fallen off the bus"
	}
	if e.GetXid() != 0 {
		s.stats.Broken++
	}
	now.Health, now.HealthReason = e.GetHealth(), e.GetReason()
	w.devices[i] = now
	s.tracef("device %s of worker %s is %v", now.GetUuid(), w.node, now.GetHealth())
	if w.session != nil && w.welcomed {
		w.session.sendRequest(&volleyv1.ConnectRequest{DeviceEvents: []*volleyv1.DeviceEvent{e}})
	}
}

// preempt asks a leader to preempt one of the worker's leases or tasks.
func (d *devices) preempt(w *worker) {
	l := d.s.anyLeader()
	if l == nil || len(w.leases) == 0 {
		return
	}
	o := w.leases[d.rng.IntN(len(w.leases))]
	op := &journalv1.Preempt{LeaseId: o.id, Reason: "for another", Idle: d.chance(0.2)}
	if len(o.running) > 0 && d.chance(0.5) {
		op.Index = &o.running[d.rng.IntN(len(o.running))].index
	}
	l.do(&journalv1.Entry{Op: &journalv1.Entry_Preempt{Preempt: op}}, nil)
}

// outcome may pick a GPU failure for a task with devices; ok means none.
func (d *devices) outcome(l *lease) (outcome volleyv1.Outcome, ok bool) {
	if len(l.devices) == 0 || d.s.calm || !d.chance(0.05) {
		return 0, true
	}
	if d.chance(0.5) {
		return volleyv1.Outcome_OUTCOME_DEVICE_FAILED, false
	}
	return volleyv1.Outcome_OUTCOME_GPU_OUT_OF_MEMORY, false
}

// use is what a task made of its devices.
func (d *devices) use(l *lease) core.GPUUse {
	if len(l.devices) == 0 {
		return core.GPUUse{}
	}
	return core.GPUUse{PeakMiB: uint64(10 + d.rng.IntN(300)), SMMilli: uint32(d.rng.IntN(400)), Millis: 1}
}
