// SPDX-License-Identifier: Apache-2.0

//go:build linux && cgo

package gpu

import "github.com/NVIDIA/go-nvml/pkg/nvml"

// nvmlUnit is one device as it is listed.
type nvmlUnit struct {
	gpu    *nvmlGPU
	device nvml.Device
	// MIG GPU instance and compute instance IDs; -1 for a whole GPU.
	instance, compute int
	queries           querySet
	gpm               *gpmReader
	// seen is the driver's timestamp of the newest process utilization sample.
	seen uint64
}

// read queries the unit's own values.
func (u *nvmlUnit) read(r *Reading) {
	if u.queries.isSupported(queryMemory) {
		v, ret := u.device.GetMemoryInfo_v2()
		if u.queries.checkResult(queryMemory, ret, &r.Lost) {
			r.Set(MemoryUsed, v.Used)
			r.Set(MemoryFree, v.Free)
			r.Set(MemoryReserved, v.Reserved)
		}
		return
	}
	// Drivers before 510 count what they keep for themselves as used.
	v, ret := u.device.GetMemoryInfo()
	if u.queries.checkResult(queryMemory, ret, &r.Lost) {
		r.Set(MemoryUsed, v.Used)
		r.Set(MemoryFree, v.Free)
	}
}

// appendProcesses appends the processes that use the unit.
func (u *nvmlUnit) appendProcesses(device int, into []Process) []Process {
	first := len(into)
	lost := false
	if u.queries.isSupported(queryCompute) {
		list, ret := u.device.GetComputeRunningProcesses()
		if u.queries.checkResult(queryCompute, ret, &lost) {
			into = mergeProcesses(into, first, device, ComputeProcess, list)
		}
	}
	if u.queries.isSupported(queryGraphics) {
		list, ret := u.device.GetGraphicsRunningProcesses()
		if u.queries.checkResult(queryGraphics, ret, &lost) {
			into = mergeProcesses(into, first, device, GraphicsProcess, list)
		}
	}
	// MIG instances have no per-process utilization.
	if u.instance < 0 && u.queries.isSupported(queryProcesses) && len(into) > first {
		list, ret := u.utilization()
		// No samples means that the processes were idle, which is a measurement too.
		idle := ret == nvml.ERROR_NOT_FOUND || ret == nvml.ERROR_INSUFFICIENT_SIZE
		if u.queries.checkResult(queryProcesses, ret, &lost) || idle {
			for i := first; i < len(into); i++ {
				into[i].HasSM = true
			}
			u.applyUtilization(into[first:], list)
		}
	}
	return into
}

// utilization queries per-process utilization. go-nvml first asks for the number of samples and panics
// if it has grown by the second call; the value is then missing from this reading.
func (u *nvmlUnit) utilization() (list []nvml.ProcessUtilizationSample, ret nvml.Return) {
	defer func() {
		if recover() != nil || ret == nvml.ERROR_INSUFFICIENT_SIZE && len(list) > 0 {
			list, ret = nil, nvml.ERROR_UNKNOWN
		}
	}()
	return u.device.GetProcessUtilization(u.seen)
}

// mergeProcesses adds the processes of a list, each once: a process can be in both the compute and the
// graphics list, and keeps its first kind.
func mergeProcesses(into []Process, first, device int, kind ProcessKind, list []nvml.ProcessInfo) []Process {
next:
	for _, p := range list {
		// All bits set: not known, as under a hypervisor.
		has := p.UsedGpuMemory != ^uint64(0)
		for i := first; i < len(into); i++ {
			if q := &into[i]; q.PID == int(p.Pid) {
				if has {
					q.Memory, q.HasMemory = max(q.Memory, p.UsedGpuMemory), true
				}
				continue next
			}
		}
		q := Process{Device: device, PID: int(p.Pid), HasMemory: has, Kind: kind}
		if has {
			q.Memory = p.UsedGpuMemory
		}
		into = append(into, q)
	}
	return into
}

// applyUtilization sets the utilization of each process from the driver's new samples. It skips those
// that the driver has not filled in.
func (u *nvmlUnit) applyUtilization(ps []Process, list []nvml.ProcessUtilizationSample) {
	newest := u.seen
	for _, l := range list {
		if l.TimeStamp <= u.seen || l.SmUtil > 100 || l.Pid == 0 {
			continue
		}
		newest = max(newest, l.TimeStamp)
		for i := range ps {
			if p := &ps[i]; p.PID == int(l.Pid) {
				p.SMMilli = max(p.SMMilli, l.SmUtil*10)
			}
		}
	}
	u.seen = newest
}
