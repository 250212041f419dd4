// SPDX-License-Identifier: Apache-2.0

package state

import (
	"cmp"
	"fmt"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// FormatPaces adds jobs whose size and number of tasks the leader chooses, and hints at idle limits.
const FormatPaces = 11

// MayBePaced reports whether a job leaves it to the leader what its tasks reserve.
func MayBePaced(spec *volleyv1.JobSpec) bool {
	r := spec.GetResources()
	sharesNode := r.GetGpu() == 0 && !r.GetExclusive() && spec.GetMultiNode() == nil
	return r.GetAutoCpu() && r.GetCpuMilli() == 0 && sharesNode
}

// pacedShape is what a task reserves under a pace, which may be nil. The job's own memory wins, since it is enforced.
func pacedShape(spec *volleyv1.JobSpec, pace *journalv1.JobPace) Shape {
	shape := taskShape(spec)
	shape.CPUMilli = cmp.Or(pace.GetCpuMilli(), shape.CPUMilli)
	shape.Memory = cmp.Or(shape.Memory, pace.GetMemoryBytes())
	return shape
}

// paceJob applies a JobPace entry.
func paceJob(lc *jobLifecycle, op *journalv1.JobPace) (Result, error) {
	j := lc.jobs.byID[op.GetJob()]
	hasSize := op.GetCpuMilli() != 0 || op.GetMemoryBytes() != 0
	isInRange := op.GetCpuMilli() > 0 && op.GetCpuMilli() <= 1000 && op.GetMemoryBytes() >= 0
	switch {
	case j == nil:
		return Result{}, fmt.Errorf("pace of job %d: %w", op.GetJob(), ErrNotFound)
	case j.terminal, j.IsFlow():
		return Result{}, fmt.Errorf("pace of job %d: %w: it runs no tasks", j.ID, ErrConflict)
	case hasSize != (op.GetConcurrency() > 0):
		return Result{}, fmt.Errorf("pace of job %d: %w: a size needs a number of tasks, and the reverse", j.ID, ErrInvalid)
	case hasSize && (!isInRange || !MayBePaced(j.Spec)):
		return Result{}, fmt.Errorf("pace of job %d: %w: %d thousandths of a CPU and %d bytes", j.ID, ErrInvalid, op.GetCpuMilli(), op.GetMemoryBytes())
	}
	j = lc.jobs.writable(j.ID)
	setPace(lc, j, op)
	if j.ExceedsConcurrency() {
		for id := range j.leases.all() {
			lc.leases.askBackUnstarted(lc.leases.byID[id])
		}
	}
	lc.jobChanged(j)
	return Result{}, nil
}

// setPace replaces the pace of a writable job, and resizes its leases. Call jobChanged after it.
func setPace(lc *jobLifecycle, j *Job, pace *journalv1.JobPace) {
	before := pacedShape(j.Spec, j.pace)
	j.pace = pace
	shape := pacedShape(j.Spec, pace)
	if shape == before {
		return
	}
	lc.classes.remove(j) // its key changes
	j.Shape = shape
	for id := range j.leases.all() {
		lc.leases.resize(j, lc.leases.byID[id], shape)
	}
	lc.step.emit(TaskSizeEffect{Size: j.TaskSize()})
}
