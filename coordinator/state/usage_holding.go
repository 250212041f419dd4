// SPDX-License-Identifier: Apache-2.0

package state

import (
	"cmp"
	"strings"

	"github.com/volley-batch/volley/internal/job/gpuname"
)

// The values of UsageKey.GPUModel that name no model.
const (
	anyGPUModel     = "any"
	unknownGPUModel = "unknown"
)

// taskHolding is what one task takes of its node while it runs.
type taskHolding struct {
	cpuMilli, gpuMilli uint64
	// gpus is on how many devices it has gpuMilli. devices are their positions, unless they are only counted.
	gpus        uint64
	devices     []uint32
	costPerHour float64
}

func holdingOf(j *Job, l *Lease, w *Worker, i uint64) taskHolding {
	devices, need := l.taskDevices(j, i)
	h := taskHolding{cpuMilli: uint64(max(need.CPUMilli, 0)), gpus: uint64(max(need.GPU, 0)), devices: devices}
	if need.GPU > 0 {
		h.gpuMilli = TaskAmount(need, w)
	}
	if price := w.Machine().GetPricePerHour(); price > 0 {
		h.costPerHour = price * w.fractionUsedBy(need)
	}
	if !need.Exclusive {
		return h
	}
	ranks := uint64(1) // that have the node together
	if j.multiNode != nil {
		ranks = uint64(len(l.Numbers)) * j.multiNode.RanksPerNode()
	}
	h.cpuMilli = uint64(max(w.Capacity.CPUMilli, 0)) / ranks
	h.gpuMilli /= ranks
	h.costPerHour /= float64(ranks)
	return h
}

// heldTime is one attempt, or several that have held the same.
type heldTime struct {
	// start and end are in Unix milliseconds, and only choose the days.
	start, end          int64
	attempts, us, cpuMS uint64
	use                 *deviceUse // nil: not known
}

// totalsOver returns the totals of holding h for a time.
func (h *taskHolding) totalsOver(j *Job, held *heldTime) (totals UsageDay) {
	totals.Amounts[AttemptsStarted] = held.attempts
	totals.Amounts[CPUHeldUS] = mulDiv(held.us, h.cpuMilli, 1000)
	totals.Amounts[CPUBusyUS] = mulAdd(0, held.cpuMS, 1000)
	totals.Cost = h.costPerHour * float64(held.us) / (hourMS * 1000)
	if h.gpus == 0 {
		return totals
	}
	gpuUS := mulDiv(held.us, h.gpuMilli, WholeDevice)
	totals.Amounts[GPUHeldUS] = gpuUS
	if hasMeasuredLoad(j, held.use) {
		totals.Amounts[GPUMeasuredUS] = gpuUS
		totals.Amounts[GPUBusyUS] = min(gpuUS, mulDiv(held.us, h.gpus*uint64(held.use.utilization), 1000)) // utilization is that of whole devices
	}
	return totals
}

// heldModelOf returns UsageKey.GPUModel. A MIG instance is a model of its own, since it counts as a whole GPU.
func heldModelOf(d *Device) string {
	if d.Info.GetName() == "" || strings.HasPrefix(d.Info.GetUuid(), gpuname.CountedPrefix) {
		return unknownGPUModel
	}
	if profile := d.Info.GetMigProfile(); !strings.Contains(d.Info.GetName(), profile) {
		return d.Info.GetName() + " " + profile
	}
	return d.Info.GetName()
}

// awaitedModelOf returns UsageKey.GPUModel for the waits of a job.
func awaitedModelOf(j *Job) string {
	if j.Shape.GPU == 0 {
		return ""
	}
	return cmp.Or(j.Shape.Model, j.Shape.Profile, anyGPUModel)
}

// tasksWaitingInLease counts the tasks that a worker was given ahead, and has no slot for yet.
func tasksWaitingInLease(l *Lease) uint64 {
	if len(l.Numbers) > 0 || l.companion {
		return 0
	}
	return l.remaining.Len() - min(l.remaining.Len(), max(l.slots, l.running.Len()))
}
