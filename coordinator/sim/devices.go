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

// devices is what a third of the runs has of them: they fail, recover, vanish with
// their process and come back, are cordoned, and tasks on them are preempted. Worker
// n0 always has two that are well, so that everything can end.
//
// It draws from a source of its own: runs without devices are what they were before
// there were any.
type devices struct {
	s   *sim
	rng *rand.Rand
	on  bool
	// multiNodeJobs is the source of what multi-node jobs want, so that all others want what
	// they wanted before those did.
	multiNodeJobs *rand.Rand
}

const (
	deviceMemory = 1000 << 20
	surely       = 2 // devices of n0
)

func newDevices(s *sim) *devices {
	d := &devices{s: s, rng: rand.New(rand.NewPCG(s.opts.Seed, 0x677075)), multiNodeJobs: rand.New(rand.NewPCG(s.opts.Seed, 0x67616e67))}
	d.on = s.scenario == nil && d.rng.IntN(3) == 0 || s.opts.Bug == BugDeviceTwice
	return d
}

func (d *devices) chance(p float64) bool { return d.rng.Float64() < p }

// begin schedules what happens to them.
func (d *devices) begin() {
	if d.on && d.s.opts.Only != FaultsOfCoordinators {
		d.s.after(d.rng.Int64N(second), d.happen)
	}
}

// appear is the start of a worker's process: what it sees then.
func (d *devices) appear(w *worker) {
	if !d.on {
		return
	}
	n := surely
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

// ask has a job want devices. n0 has what it wants.
func (d *devices) ask(op *journalv1.Submit) {
	r := op.GetSpec().GetResources()
	if d.on && op.GetSpec().MultiNode != nil {
		d.askMultiNode(op.GetSpec())
		return
	}
	if !d.on || r.GetCpuMilli() > 1000 || d.chance(0.4) {
		return
	}
	r.Gpu = int64(1 + d.rng.IntN(surely))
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

// askMultiNode has a multi-node job want devices, and no more of them than n0 has: of all
// its nodes where it may begin with one or they may share a worker, else of the first.
func (d *devices) askMultiNode(spec *volleyv1.JobSpec) {
	m := spec.GetMultiNode()
	if d.multiNodeJobs.IntN(2) == 0 {
		return
	}
	ranks := uint32(sharding.RanksPerNode(m))
	all := sharding.LeastNodes(m) == 1
	if !all && m.GetShareWorkers() {
		all = true
		ranks *= m.GetNodes()
	}
	want := &volleyv1.Resources{CpuMilli: spec.GetResources().GetCpuMilli(), Gpu: int64(1 + d.multiNodeJobs.IntN(surely))}
	if each := ranks * uint32(want.GetGpu()); each > surely || d.multiNodeJobs.IntN(2) == 0 {
		share := uint32(100 * (1 + d.multiNodeJobs.IntN(5)))
		for 1000/share*surely < each { // n0 has that many parts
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

// happen does something to a device or to what runs on it, and comes again.
func (d *devices) happen() {
	s := d.s
	if s.calm {
		return
	}
	s.after(d.rng.Int64N(2*second)*s.slower, d.happen)
	w := s.workers[d.rng.IntN(len(s.workers))]
	if d.chance(0.3) {
		d.preempt(w)
		return
	}
	if w.node == "n0" || len(w.devices) == 0 {
		return
	}
	i := d.rng.IntN(len(w.devices))
	if l := s.believer(); l != nil && d.chance(0.4) {
		op := &journalv1.DeviceCordon{NodeId: w.node, Uuid: w.devices[i].GetUuid(), Cordon: d.chance(0.5), Reason: "by hand"}
		l.do(&journalv1.Entry{Op: &journalv1.Entry_DeviceCordon{DeviceCordon: op}}, nil)
		return
	}
	if !w.idle() {
		return
	}
	// What was said of a device before stays as it was: a Hello may be on its way.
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
	s.note("device %s of worker %s is %v", now.GetUuid(), w.node, now.GetHealth())
	if w.session != nil && w.welcome {
		w.session.up(&volleyv1.ConnectRequest{DeviceEvents: []*volleyv1.DeviceEvent{e}})
	}
}

// preempt stops what runs under a lease, by way of whoever believes to lead.
func (d *devices) preempt(w *worker) {
	l := d.s.believer()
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

// outcome of a task that had devices and was not stopped; ok: nothing special.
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

// devices: no device has more on it than it has room for, by what the grants said
// that its worker was sent, and a task with devices has as many as it needs.
func (o *oracle) devices(w *worker) {
	if !o.s.devices.on {
		return
	}
	used := map[string]uint32{}
	for _, l := range w.leases {
		running := uint32(0)
		for _, e := range l.running {
			if e.running && holds(o.s.truth.replica, l.id, e.index) {
				running++
			}
		}
		if running == 0 {
			continue
		}
		j := o.s.truth.replica.Job(l.job)
		want := j.Spec.GetResources().GetGpu()
		if l.multiNode {
			want = 0
			for _, n := range o.s.truth.replica.Lease(l.id).Numbers {
				want += sharding.RankResources(j.Spec, n).GetGpu() * int64(j.MultiNode().RanksPerNode())
			}
		}
		if int64(len(l.devices)) != want {
			o.s.failf("lease %d has devices %v, its job needs %d", l.id, l.devices, want)
		}
		if len(l.devices) > 0 && running > 1 && !l.multiNode {
			o.s.failf("%d tasks run under lease %d, which has devices", running, l.id)
		}
		// Those of a part of a multi-node job are its own until its last rank has ended.
		for _, id := range l.devices {
			if used[id] += l.share; used[id] > 1000 {
				o.s.failf("device %s of worker %s is used twice: %d thousandths", id, w.node, used[id])
			}
		}
	}
}
