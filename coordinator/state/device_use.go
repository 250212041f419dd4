// SPDX-License-Identifier: Apache-2.0

package state

import (
	"math"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// deviceUse is the GPU use of one attempt. Only attempts with GPUs have one, so it is kept beside
// the records of a chunk.
type deviceUse struct {
	attempt         uint16
	peakMiB         uint64
	utilization, sm uint16
	dram, tensor    uint16 // plus 1; 0: not measured
	flags           uint8  // of the report
	ms, mj          uint64
	devices         []uint32 // never written to
}

// Flags of LeaseReport.gpu_flags.
const (
	useMemoryBusy = 1 << iota
	useSplit
	useUnmeasured
	useFlags = 1<<iota - 1
)

// proto renders the use for the public API. w is the worker that ran the attempt.
func (u *deviceUse) proto(w *Worker) *volleyv1.GpuUsage {
	g := &volleyv1.GpuUsage{
		PeakMemoryBytes: int64(min(u.peakMiB, math.MaxInt64>>20)) << 20, UtilizationMilli: uint32(u.utilization), SmActiveMilli: uint32(u.sm),
		GpuMs: int64(min(u.ms, math.MaxInt64)), EnergyMj: int64(min(u.mj, math.MaxInt64)),
	}
	g.Split, g.Unmeasured = u.flags&useSplit != 0, u.flags&useUnmeasured != 0
	if g.DramMilli = optionalMilli(u.dram); u.flags&useMemoryBusy != 0 {
		g.DramMilli, g.MemoryBusyMilli = nil, g.DramMilli
	}
	g.TensorMilli = optionalMilli(u.tensor)
	for _, i := range u.devices {
		if w != nil && int(i) < len(w.devices) {
			g.Devices = append(g.Devices, w.devices[i].Info.GetUuid())
		}
	}
	return g
}

func optionalMilli(v uint16) *uint32 {
	if v == 0 {
		return nil
	}
	n := uint32(v) - 1
	return &n
}
