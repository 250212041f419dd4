// SPDX-License-Identifier: Apache-2.0

package render

import (
	"fmt"
	"strings"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// GPUSummary summarises an attempt's GPU usage in one line.
func GPUSummary(at *volleyv1.Attempt) string {
	g := at.GetGpu()
	if g == nil {
		return ""
	}
	names := Devices(g.GetDevices())
	if !HasGPUUsage(at) {
		return names
	}
	var parts []string
	if !g.Unmeasured {
		parts = append(parts, GPUBusy(at)+" busy")
	}
	if sm := gpuSM(at); sm != "-" {
		parts = append(parts, sm+" of the SMs")
	}
	if g.TensorMilli != nil {
		parts = append(parts, gpuTensor(g)+" of the tensor cores")
	}
	switch {
	case g.DramMilli != nil:
		parts = append(parts, gpuDRAM(g)+" of the memory's bandwidth")
	case g.MemoryBusyMilli != nil:
		parts = append(parts, "memory used "+optionalPercent(g.MemoryBusyMilli)+" of the time")
	}
	if !g.Unmeasured {
		parts = append(parts, GPUMemory(at)+" peak")
	}
	parts = append(parts, gpuTime(g), gpuEnergy(g))
	if word := GPUVerdict(at); word != "" {
		parts = append(parts, word)
	}
	text := strings.Join(parts, ", ")
	if names != "" {
		text = names + ": " + text
	}
	return text
}

// GPUTable has a row with the GPU usage of each attempt that had GPUs.
func GPUTable(attempts []*volleyv1.Attempt, style Style, maxWidth int) *Table {
	t := &Table{
		Header: []string{"ATTEMPT", "BUSY", "SM", "TENSOR", "DRAM", "PEAK MEMORY", "GPU TIME", "ENERGY", "VERDICT", "GPU"},
		Right:  []bool{true, true, true, true, true, true, true, true}, Style: style, MaxWidth: maxWidth,
	}
	for _, at := range attempts {
		if at.Gpu == nil {
			continue
		}
		word := GPUVerdict(at)
		if word == "" {
			word = "-"
		}
		if !HasGPUUsage(at) {
			t.Add(fmt.Sprint(at.Attempt), "-", "-", "-", "-", "-", "-", "-", word, Devices(at.Gpu.Devices))
			continue
		}
		t.Add(fmt.Sprint(at.Attempt), GPUBusy(at), gpuSM(at), gpuTensor(at.Gpu), gpuDRAM(at.Gpu), GPUMemory(at), gpuTime(at.Gpu), gpuEnergy(at.Gpu), word, Devices(at.Gpu.Devices))
	}
	return t
}

// GPUVerdict names the bottleneck of an attempt with GPUs, or is empty if the measurements do not
// show one.
func GPUVerdict(t *volleyv1.Attempt) string {
	g := t.GetGpu()
	if g.GetUnmeasured() {
		return "too short to measure"
	}
	if g.GetGpuMs() == 0 || t.GetDurationUs() < 2_000_000 || g.GetSplit() {
		return "" // too few one-second samples, or not measured for this task alone
	}
	// Scale by the task's share of the device, which is the most that it can use.
	share := float64(g.GetGpuMs()) * 1000 / float64(t.GetDurationUs()) / float64(max(len(g.GetDevices()), 1))
	share = min(max(share, 0.01), 1)
	of := func(milli *uint32) float64 {
		if milli == nil {
			return -1
		}
		return float64(*milli) / 1000 / share
	}
	load := GPULoad{Busy: of(&g.UtilizationMilli), SM: of(&g.SmActiveMilli), Tensor: of(g.TensorMilli), DRAM: of(g.DramMilli), MemoryBusy: of(g.MemoryBusyMilli)}
	if g.SmActiveMilli == 0 {
		load.SM = -1
	}
	return load.Verdict()
}

// HasGPUUsage reports whether a worker has reported what the attempt used of its GPUs. Attempts that
// run, were lost or never started have only their devices, and zeros.
func HasGPUUsage(t *volleyv1.Attempt) bool {
	g := t.GetGpu()
	return g.GetUnmeasured() || g.GetGpuMs() > 0 || g.GetEnergyMj() > 0 || g.GetUtilizationMilli() > 0 || g.GetPeakMemoryBytes() > 0
}

// attemptReported reports whether the end of the attempt is recorded.
func attemptReported(t *volleyv1.Attempt) bool { return t.ExitCode != nil || t.GetDurationUs() > 0 }

// AttemptTime is how long an attempt took, or has taken so far while it runs.
func AttemptTime(t *volleyv1.Attempt, runs bool, now time.Time) string {
	d := time.Duration(t.GetDurationUs()) * time.Microsecond
	if runs && !attemptReported(t) && t.GetStartedAt() > 0 {
		d = max(now.Sub(time.UnixMilli(t.GetStartedAt())), 0)
	}
	return Duration(d)
}

func GPUBusy(t *volleyv1.Attempt) string {
	if !HasGPUUsage(t) || t.Gpu.Unmeasured {
		return "-"
	}
	text := Percent(float64(t.Gpu.UtilizationMilli) / 1000)
	if t.Gpu.Split {
		return "~" + text // an equal split among the tasks on the device
	}
	return text
}

func gpuSM(t *volleyv1.Attempt) string {
	if t.GetGpu().GetSmActiveMilli() == 0 {
		return "-" // not measured
	}
	return Percent(float64(t.Gpu.SmActiveMilli) / 1000)
}

// gpuDRAM is the used share of memory bandwidth or, if that is not measured, of the time in which
// memory was accessed, marked "of time".
func gpuDRAM(g *volleyv1.GpuUsage) string {
	switch {
	case g == nil:
		return "-"
	case g.DramMilli == nil && g.MemoryBusyMilli != nil:
		return optionalPercent(g.MemoryBusyMilli) + " of time"
	}
	return optionalPercent(g.DramMilli)
}

func gpuTensor(g *volleyv1.GpuUsage) string {
	if g == nil {
		return "-"
	}
	return optionalPercent(g.TensorMilli)
}

func optionalPercent(milli *uint32) string {
	if milli == nil {
		return "-"
	}
	return Percent(float64(*milli) / 1000)
}

func GPUMemory(t *volleyv1.Attempt) string {
	if !HasGPUUsage(t) || t.Gpu.Unmeasured {
		return "-"
	}
	return Bytes(t.Gpu.PeakMemoryBytes)
}

func gpuTime(g *volleyv1.GpuUsage) string {
	return Duration(time.Duration(g.GetGpuMs()) * time.Millisecond)
}

func gpuEnergy(g *volleyv1.GpuUsage) string { return Energy(float64(g.GetEnergyMj()) / 1000) }

// GPULoad is the utilisation of GPUs over some time. Each field is from 0 to 1, or negative if it
// was not measured.
type GPULoad struct {
	// Busy is the part of the time in which some kernel ran.
	Busy float64
	// SM is the busy fraction of the multiprocessors, and Tensor that of tensor core cycles.
	SM, Tensor float64
	// DRAM is the used fraction of memory bandwidth. MemoryBusy is the fraction of time in which
	// memory was accessed, for devices that do not measure DRAM.
	DRAM, MemoryBusy float64
}

// Thresholds of Verdict. By the guide of NVIDIA's Nsight Compute ("speed of light"), a unit below
// 60 % is not the bottleneck; the work is latency-bound then. Memory busy time says less than
// bandwidth, so its threshold is higher. A desktop or an idle context uses less than 1 %.
const (
	idleLoad    = 0.02
	starvedLoad = 0.5
	boundLoad   = 0.6
	boundTime   = 0.8
	unusedLoad  = 0.01
)

// Verdict names the bottleneck in a few words, or is empty if the measurements do not show one.
func (g GPULoad) Verdict() string {
	memory := g.DRAM >= boundLoad || g.DRAM < 0 && g.MemoryBusy >= boundTime
	switch {
	case g.Busy < 0:
		return ""
	case g.Busy < idleLoad:
		return "idle"
	case g.Busy < starvedLoad:
		return "waits for the host"
	case memory && g.SM < max(g.DRAM, boundLoad):
		return "memory-bound"
	case g.SM < boundLoad:
		return ""
	case g.Tensor >= 0 && g.Tensor < unusedLoad:
		return "compute-bound, tensor cores idle"
	}
	return "compute-bound"
}
