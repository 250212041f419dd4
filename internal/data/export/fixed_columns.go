// SPDX-License-Identifier: Apache-2.0

package export

import (
	"strings"

	"github.com/volley-batch/volley/internal/text/render"
	"github.com/volley-batch/volley/internal/text/why"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// fixedBefore and fixedAfter are the columns that every job has.
var (
	fixedBefore = []*column{{name: "index", kind: kindInt}}
	fixedAfter  = [...]*column{
		{name: "state", kind: kindText},
		{name: "exitCode", kind: kindInt},
		{name: "attempts", kind: kindInt},
		{name: "durationMs", kind: kindFloat},
		{name: "peakMemory", kind: kindInt},
		{name: "startedAt", kind: kindTime},
		{name: "node", kind: kindText},
		{name: "reason", kind: kindText},
		{name: "reusedFrom", kind: kindText},
	}
)

// totalDuration is the time of all attempts of a task.
var totalDuration = &column{name: "totalDurationMs", kind: kindFloat}

// gpuColumns are added for jobs whose tasks have GPUs.
var gpuColumns = [...]*column{
	{name: "gpus", kind: kindText},
	{name: "gpuUtilization", kind: kindFloat},
	{name: "gpuSmActive", kind: kindFloat},
	{name: "gpuTensor", kind: kindFloat},
	{name: "gpuDram", kind: kindFloat},
	{name: "gpuMemoryBusy", kind: kindFloat},
	{name: "gpuPeakMemory", kind: kindInt},
	{name: "gpuMs", kind: kindInt},
	{name: "gpuEnergyJ", kind: kindFloat},
}

// The slots of the cells that tasks have whatever they report. Those of parameters and outputs follow.
const (
	slotIndex = iota
	// slotState is that of the first of fixedAfter, and slotGPU that of the first of gpuColumns.
	slotState
	slotGPU           = slotState + len(fixedAfter)
	slotError         = slotGPU + len(gpuColumns)
	slotTotalDuration = slotError + 1
	slotDir           = slotTotalDuration + 1
	fixedSlots        = slotDir + 1
)

// appendFixedCells appends the cells that a task has whatever it reports. state is the name of its state.
func appendFixedCells(cells []cell, c *volleyv1.Child, state, recordError string, rows RowKind) []cell {
	cells = append(cells, cell{slotIndex, intValue(int64(c.Index))}, cell{slotState, textValue(state)})
	if rows != Tasks && recordError != "" {
		cells = append(cells, cell{slotError, textValue(recordError)})
	}
	if rows == Records {
		return cells
	}
	var all [fixedSlots]value
	f := all[slotState:]
	f[2] = intValue(0)
	if n := len(c.Attempts); n > 0 {
		a := c.Attempts[n-1]
		// The task of a skipped record succeeds, so its 0 is not the exit code of the record's process.
		skipped := rows == RecordTasks && c.State == volleyv1.JobState_JOB_STATE_FAILED && a.GetExitCode() == 0
		if a.ExitCode != nil && !skipped {
			f[1] = intValue(int64(*a.ExitCode))
		}
		f[2] = intValue(int64(a.Attempt))
		if !isRunning(c) {
			var totalUs int64
			for _, each := range c.Attempts {
				totalUs += each.DurationUs
			}
			f[3], all[slotTotalDuration] = floatValue(float64(a.DurationUs)/1000), floatValue(float64(totalUs)/1000)
		}
		if a.PeakMemoryBytes > 0 {
			f[4] = intValue(a.PeakMemoryBytes)
		}
		if a.StartedAt > 0 {
			f[5] = value{kind: kindTime, bits: uint64(a.StartedAt)}
		}
		f[6] = textOrNull(a.Node)
		gpuCells(all[slotGPU:], a.Gpu, c.State == volleyv1.JobState_JOB_STATE_SUCCEEDED || render.HasGPUUsage(a) && !isRunning(c))
	}
	f[7] = textOrNull(failureReason(c))
	f[8] = textOrNull(c.ReusedFrom)
	all[slotDir] = textOrNull(c.Workdir)
	for slot, v := range all[:] {
		if v.kind != kindNone {
			cells = append(cells, cell{slot, v})
		}
	}
	return cells
}

// isRunning reports whether the last attempt has not ended, so that its measurements are unknown
// rather than 0.
func isRunning(c *volleyv1.Child) bool {
	return c.State == volleyv1.JobState_JOB_STATE_RUNNING || c.State == volleyv1.JobState_JOB_STATE_STARTING
}

// lastGPU returns the GPU usage of the last attempt, or nil if it had no GPUs.
func lastGPU(c *volleyv1.Child) *volleyv1.GpuUsage {
	if n := len(c.Attempts); n > 0 {
		return c.Attempts[n-1].Gpu
	}
	return nil
}

func gpuCells(cells []value, g *volleyv1.GpuUsage, known bool) {
	if g == nil {
		return
	}
	cells[0] = textOrNull(strings.Join(g.Devices, " "))
	if !known {
		return
	}
	if g.SmActiveMilli > 0 { // 0: not measured
		cells[2] = floatValue(float64(g.SmActiveMilli) / 1000)
	}
	for i, v := range []*uint32{g.TensorMilli, g.DramMilli, g.MemoryBusyMilli} {
		if v != nil {
			cells[3+i] = floatValue(float64(*v) / 1000)
		}
	}
	if !g.Unmeasured {
		cells[1], cells[6] = floatValue(float64(g.UtilizationMilli)/1000), intValue(g.PeakMemoryBytes)
	}
	cells[7], cells[8] = intValue(g.GpuMs), floatValue(float64(g.EnergyMj)/1000)
}

// failureReason says why a row failed, most specific first.
func failureReason(c *volleyv1.Child) string {
	if c.Stopped != nil {
		return render.EarlyStop(c.Stopped, "metric")
	}
	if c.State != volleyv1.JobState_JOB_STATE_FAILED {
		return ""
	}
	if n := len(c.Attempts); n > 0 {
		a := c.Attempts[n-1]
		if why.IsRevoked(a.Reason) { // the status reason has the cause
			return why.Full(nil, a.Reason, a.StatusReason)
		}
		if a.Reason != "" || a.StatusReason != "" {
			return why.Short(a.ExitCode, a.Reason, a.StatusReason)
		}
	}
	return why.Plain(c.StatusReason)
}

// VisitFixedCells calls visit with each column that a row has whatever it reports, and its value as JSON, or "".
func VisitFixedCells(c *volleyv1.Child, rows RowKind, visit func(name, value string)) {
	var values [fixedSlots]string
	for _, cell := range appendFixedCells(nil, c, render.TaskState(c), c.StatusReason, rows) {
		values[cell.slot] = string(cell.value.appendJSON(nil))
	}
	before, after := fixedColumnsOf(&schema{rows: rows, gpu: lastGPU(c) != nil}, Options{Dirs: c.Workdir != ""})
	for _, f := range append(before, after...) {
		visit(f.column.name, values[f.slot])
	}
}
