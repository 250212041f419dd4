// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"strconv"

	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/devices"
	"github.com/volley-batch/volley/worker/gpu"
)

// oomTailBytes is how much of the end of each stream is searched for an out-of-memory message.
const oomTailBytes = 8 << 10

// deviceKey identifies a task to the GPU monitor.
func deviceKey(t *Task, index uint64) gpu.Key { return gpu.Key{Lease: t.Lease, Index: index} }

// monitoredTask describes a task to the GPU monitor.
func monitoredTask(t *Task, index uint64, pid int) gpu.Task {
	name := t.JobID
	switch {
	case t.MultiNode != nil:
		name += "#" + strconv.FormatUint(index, 10)
	case t.job != nil && t.job.isArray:
		name += ":" + strconv.FormatUint(t.IndexAt(index), 10)
	}
	return gpu.Task{
		Key: deviceKey(t, index), Attempt: t.Attempt, Name: name, PID: pid,
		Devices: t.Devices.Positions, ShareMilli: t.Devices.ShareMilli, IsRank: t.MultiNode != nil,
	}
}

// beginDevices records the pid of a task and begins to account for its devices. If the pid is not known
// yet it is 0, and the call is repeated later.
func beginDevices(devs *devices.Manager, t *Task, index uint64, pid int) {
	t.pid.Store(int64(max(pid, 0)))
	if mon := devs.Monitor(); mon != nil && !t.Devices.IsEmpty() {
		mon.Start(monitoredTask(t, index, pid))
	}
}

// resumeDevices is beginDevices for an adopted task.
func resumeDevices(devs *devices.Manager, t *Task, index uint64, pid int) {
	account, ok := devs.InheritedAccount(deviceKey(t, index), t.Attempt)
	if !ok || t.Devices.IsEmpty() {
		beginDevices(devs, t, index, pid)
		return
	}
	t.pid.Store(int64(max(pid, 0)))
	devs.Monitor().Resume(monitoredTask(t, index, pid), account)
}

// endDevices adds the GPU usage of a process to its result. It also names a device error that made the
// process fail, or that the process caused.
func endDevices(devs *devices.Manager, t *Task, index uint64, r *Result) {
	if t.Devices.IsEmpty() {
		return
	}
	millis, mon := t.Devices.DeviceMillis(r.Duration), devs.Monitor()
	r.gpu.Millis = millis
	if mon == nil {
		return
	}
	failed := r.Outcome == volleyv1.Outcome_OUTCOME_FAILED
	if failed && !t.IsStopped() {
		devs.AwaitFailure(t.Devices, r.StartedAt, t.Stopped())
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
		r.addReason(devices.EventReason(e))
	} else if e, ok := usage.ApplicationFault(); ok && (failed || t.Devices.ShareMilli == devices.Whole) {
		r.addRemark(finding.GPUFault.New(e.UUID, devices.EventReason(e)))
	}
}

// abandonDevices stops accounting for a process that keeps running without this agent.
func abandonDevices(devs *devices.Manager, t *Task, index uint64) {
	if mon := devs.Monitor(); mon != nil && !t.Devices.IsEmpty() {
		mon.End(deviceKey(t, index))
	}
}
