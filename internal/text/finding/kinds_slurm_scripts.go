// SPDX-License-Identifier: Apache-2.0

package finding

// The kinds about scripts that were written for sbatch.
var (
	ScriptCutToFit = define(topicJobFiles, &Kind{
		Name:     "script-cut-to-fit",
		Severity: Warning,
		Meaning:  "A batch script asks for more CPUs or memory than this machine has. It gets all there is, and may run beyond its --time.",
	})
	SlurmJobIDShared = define(topicJobFiles, &Kind{
		Name:     "slurm-job-id-shared",
		Severity: Warning,
		Meaning:  "The script calls srun and reads SLURM_JOB_ID, which is the same for all tasks in one allocation of a named pool or a workflow.",
		Remedy:   "name files after VOLLEY_JOB_ID and VOLLEY_INDEX instead",
	})
)
