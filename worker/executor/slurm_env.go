// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/volley-batch/volley/internal/job/builtin"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// withSlurmVariables returns the job's variables, as templates. With JobSpec.slurm_env it adds those that
// sbatch sets and the job does not (Slurm 23.02, sbatch(1), "OUTPUT ENVIRONMENT VARIABLES").
func withSlurmVariables(spec *volleyv1.JobSpec, node string) []*volleyv1.EnvVar {
	if !spec.GetSlurmEnv() {
		return spec.GetEnv()
	}
	env := slices.Clone(spec.GetEnv())
	set := func(template string, names ...string) {
		for _, name := range names {
			if !slices.ContainsFunc(spec.GetEnv(), func(v *volleyv1.EnvVar) bool { return v.GetName() == name }) {
				env = append(env, &volleyv1.EnvVar{Name: name, Value: template})
			}
		}
	}
	// Each task of an array has a job id of its own, after which scripts name their scratch directories.
	switch space := spec.GetSpace(); {
	case space == nil:
		set("{job}", "SLURM_JOB_ID", "SLURM_JOBID")
	case space.GetMap() != nil: // {index} would keep a process from taking several records
		set("{job}{first!:07d}", "SLURM_JOB_ID", "SLURM_JOBID")
	default:
		set("{job}{index!:07d}", "SLURM_JOB_ID", "SLURM_JOBID")
		set("{job}", "SLURM_ARRAY_JOB_ID")
	}
	if spec.GetSpace().GetArray() > 0 { // a point of a sweep is reused under another index
		set("{index}", "SLURM_ARRAY_TASK_ID")
	}
	if spec.GetContainer() == nil {
		set(sharding.EscapeTemplate(spec.GetSubmitDir()), "SLURM_SUBMIT_DIR")
	}
	resources := spec.GetResources()
	set(strconv.FormatInt(max(resources.GetCpuMilli()/1000, 1), 10), "SLURM_CPUS_PER_TASK", "SLURM_CPUS_ON_NODE", "SLURM_JOB_CPUS_PER_NODE")
	if mebibytes := resources.GetMemoryBytes() >> 20; mebibytes > 0 {
		set(strconv.FormatInt(mebibytes, 10), "SLURM_MEM_PER_NODE")
	}
	if gpus := resources.GetGpu(); gpus > 0 {
		set(strconv.FormatInt(gpus, 10), "SLURM_GPUS_ON_NODE")
	}
	set(spec.GetName(), "SLURM_JOB_NAME")
	set(cmp.Or(spec.GetQueue(), builtin.Queue), "SLURM_JOB_PARTITION")
	set(sharding.EscapeTemplate(node), "SLURMD_NODENAME", "SLURM_JOB_NODELIST", "SLURM_NODELIST")
	set("1", "SLURM_JOB_NUM_NODES", "SLURM_NNODES")
	// Open MPI would see these variables and look for srun.
	set("^slurm", "OMPI_MCA_plm", "OMPI_MCA_ras", "PRTE_MCA_plm", "PRTE_MCA_ras")
	return env
}
