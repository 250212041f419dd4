// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"bytes"
	"fmt"
	"log/slog"
	"strconv"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/devices"
	"github.com/volley-batch/volley/worker/gpu"
	"github.com/volley-batch/volley/worker/output"
)

// This file connects leases and tasks to package devices.

const (
	// whole is one GPU in the unit of resources.gpu.
	whole = devices.Whole
	// accountsName is the file in which the next agent finds the GPU usage of the tasks that it adopts.
	accountsName = "gpu-accounts.json"
	// oomTailBytes is how much of the end of each stream is searched for an out-of-memory message.
	oomTailBytes = 8 << 10
)

// OpenDevices finds the GPUs of the node with this id. The agent closes the source.
type OpenDevices func(node string, log *slog.Logger) (gpu.Source, error)

// openDevices finds out what the node has.
func (a *Agent) openDevices() (err error) {
	cfg := devices.Config{Source: gpu.None{}, Limit: int(a.cfg.Capacity.GetGpu()), Wake: a.wakeWriter, Logger: a.log}
	if a.cfg.Devices != nil {
		if cfg.Source, err = a.cfg.Devices(a.home.nodeID, a.log); err != nil {
			return fmt.Errorf("worker: %w", err)
		}
	}
	a.devs = devices.New(cfg)
	if n := a.devs.Count(); n > 0 {
		a.total.gpu = int64(n) * whole
	}
	return nil
}

// grantDevices gives the lease the devices that its first grant names.
func (a *Agent) grantDevices(l *lease, g *volleyv1.Grant) error {
	if !l.devices.IsEmpty() || len(g.GetDevices()) == 0 {
		return nil
	}
	positions, missing := a.devs.Positions(g.GetDevices())
	if len(missing) > 0 {
		return fmt.Errorf("the device %s is not one of this node", missing[0])
	}
	share := g.GetShareMilli()
	if share == 0 || share > whole {
		share = whole
	}
	l.setDevices(devices.Assignment{Positions: positions, ShareMilli: share, MemoryBytes: g.GetDeviceMemoryBytes()})
	return nil
}

// adoptDevices returns the devices of a task of an earlier process, as far as the node still has them.
func (a *Agent) adoptDevices(l *lease, x *adoptedTask) devices.Assignment {
	d := devices.Assignment{ShareMilli: x.share, MemoryBytes: x.memory}
	d.Positions, _ = a.devs.Positions(x.devices)
	if !d.IsEmpty() && l.devices.IsEmpty() {
		l.setDevices(d)
	}
	return d
}

func (l *lease) setDevices(d devices.Assignment) {
	l.devices = d
	l.need = l.needs(l.job.spec.GetResources())
}

// needs is what a task with these resources takes of the node's capacity. Named devices are not part of
// it: each is counted by itself.
func (l *lease) needs(r *volleyv1.Resources) resources {
	n := need(r)
	switch {
	case l.devices.HasUnnamed():
		n.gpu = n.gpu / whole * int64(l.devices.ShareMilli)
	case !l.devices.IsEmpty():
		n.gpu = 0
	}
	return n
}

// devicesOf returns the devices of one task: all of its lease, except for the ranks of a multi-node
// job, whose devices the lease lists rank by rank.
func (l *lease) devicesOf(index uint64) devices.Assignment {
	d := l.devices
	if l.multiNode == nil {
		return d
	}
	rest := d.Positions
	d.Positions = nil
	for place := range l.multiNode.RanksHere() {
		rank := l.multiNode.RankAt(place)
		n := min(int(l.rankResources(rank).GetGpu()), len(rest))
		if rank == index {
			d.Positions = rest[:n]
			break
		}
		rest = rest[n:]
	}
	return d
}

// deviceRoom says whether the next task of the lease has room on its devices. Called under mu.
func (a *Agent) deviceRoom(l *lease) bool {
	if a.devs.Count() == 0 || l.devices.IsEmpty() && l.need.gpu == 0 {
		return true
	}
	if l.devices.IsEmpty() {
		return a.devs.HasUnused(int(l.need.gpu / whole))
	}
	if l.multiNode != nil {
		if first, _, ok := l.Next(); ok {
			return a.devs.HasRoom(l.devicesOf(first)) // of one rank; the others have theirs
		}
	}
	return a.devs.HasRoom(l.devices)
}

// takeDevices reserves the devices of t, after deviceRoom. Called under mu.
func (a *Agent) takeDevices(l *lease, t *Task) {
	t.devices = devices.Assignment{}
	switch {
	case !l.devices.IsEmpty():
		t.devices = l.devicesOf(t.Index)
	case l.need.gpu > 0 && a.devs.Count() > 0:
		t.devices = a.devs.ChooseUnused(int(l.need.gpu / whole))
	default:
		return
	}
	a.devs.Reserve(t.devices)
}

// deviceKey names a task for the monitor of the devices.
func deviceKey(t *Task, index uint64) gpu.Key { return gpu.Key{Lease: t.Lease, Index: index} }

// monitoredTask describes a task to the monitor of the devices.
func monitoredTask(t *Task, index uint64, pid int) gpu.Task {
	name := t.JobID
	switch {
	case t.multiNode != nil:
		name += "#" + strconv.FormatUint(index, 10)
	case t.job != nil && t.job.array:
		name += ":" + strconv.FormatUint(index, 10)
	}
	return gpu.Task{Key: deviceKey(t, index), Attempt: t.Attempt, Name: name, Devices: t.devices.Positions, ShareMilli: t.devices.ShareMilli, PID: pid}
}

// beginDevices notes the first process of a task and begins to account for its devices. If the pid is
// not known yet it is 0, and the call is repeated.
func (a *Agent) beginDevices(t *Task, index uint64, pid int) {
	t.pid.Store(int64(max(pid, 0)))
	if mon := a.devs.Monitor(); mon != nil && !t.devices.IsEmpty() {
		mon.Start(monitoredTask(t, index, pid))
	}
}

// resumeDevices is beginDevices for an adopted task.
func (a *Agent) resumeDevices(t *Task, index uint64, pid int) {
	account, ok := a.devs.InheritedAccount(deviceKey(t, index), t.Attempt)
	if !ok || t.devices.IsEmpty() {
		a.beginDevices(t, index, pid)
		return
	}
	t.pid.Store(int64(max(pid, 0)))
	a.devs.Monitor().Resume(monitoredTask(t, index, pid), account)
}

// endDevices adds to the result of a process what it has used of its devices, and says so if one of them
// has made it fail, or it has caused an error of one.
func (a *Agent) endDevices(t *Task, index uint64, r *Result) {
	if t.devices.IsEmpty() {
		return
	}
	millis, mon := t.devices.DeviceMillis(r.Duration), a.devs.Monitor()
	r.gpu.Millis = millis
	if mon == nil {
		return
	}
	failed := r.Outcome == volleyv1.Outcome_OUTCOME_FAILED
	if failed && !t.halted() {
		a.devs.AwaitFailure(t.devices, r.StartedAt, t.Stopped())
	}
	failed = failed || r.Outcome == volleyv1.Outcome_OUTCOME_GPU_OUT_OF_MEMORY
	usage, ok := mon.End(deviceKey(t, index))
	if !ok {
		return
	}
	r.gpu = devices.ReportedUse(&usage)
	r.gpu.Millis = millis
	if e, ok := usage.Failure(); ok && failed {
		r.Outcome = volleyv1.Outcome_OUTCOME_DEVICE_FAILED
		addReason(r, devices.EventReason(e))
	} else if e, ok := usage.ApplicationFault(); ok && (failed || t.devices.ShareMilli == whole) {
		addReason(r, devices.EventReason(e))
	}
}

// abandonDevices stops accounting for a process that runs on without this agent.
func (a *Agent) abandonDevices(t *Task, index uint64) {
	if mon := a.devs.Monitor(); mon != nil && !t.devices.IsEmpty() {
		mon.End(deviceKey(t, index))
	}
}

func addReason(r *Result, text string) {
	if r.Reason != "" {
		r.Reason += "; "
	}
	r.Reason += text
}

// lookForOOM finds out from the output of a failed task, which has been recorded, whether its devices
// had no memory left.
func (p *processes) lookForOOM(t *Task, ref output.Ref, r *Result) {
	if t.devices.IsEmpty() || r.Outcome != volleyv1.Outcome_OUTCOME_FAILED || r.ExitCode == 0 {
		return
	}
	var tail bytes.Buffer
	for _, stream := range []output.Stream{output.Stderr, output.Stdout} {
		tail.Reset()
		if _, err := p.out.Read(ref, stream, -oomTailBytes, &tail); err != nil {
			p.log.Debug("output of a failed task not searched", "attempt", ref.String(), "error", err)
			return
		}
		if line := devices.OutOfMemoryLine(tail.Bytes()); line != "" {
			r.Outcome = volleyv1.Outcome_OUTCOME_GPU_OUT_OF_MEMORY
			addReason(r, "out of GPU memory: "+line)
			return
		}
	}
}
