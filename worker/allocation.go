// SPDX-License-Identifier: Apache-2.0

package worker

import volleyv1 "github.com/volley-batch/volley/proto/volley/v1"

// allocation is how tasks with JobSpec.sbatch have used the job of Slurm in which a launched worker runs.
// It is guarded by the state lock.
type allocation struct {
	// isTaken says that a task has it for itself, so the worker starts no other and leaves after it.
	isTaken bool
	// firstJob is the job of the first task, and started counts the tasks.
	firstJob *volleyv1.JobSpec
	started  int
}

// noteStart reports whether a task has all the time that any allocation would give it: no task has run before it.
// running includes that task.
func (a *allocation) noteStart(spec *volleyv1.JobSpec, running int) (hasAllTime bool) {
	a.started++
	if a.started == 1 {
		a.firstJob = spec
	}
	a.isTaken = spec.GetSbatch().GetOwnAllocation()
	return a.started <= running && a.firstJob == spec
}
