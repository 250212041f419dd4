// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"cmp"
	"context"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/job/batchstep"
	"github.com/volley-batch/volley/internal/job/builtin"
	"github.com/volley-batch/volley/internal/job/sbatch"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

var rankCountVariables = []string{"SLURM_NTASKS", "SLURM_NPROCS", "SLURM_NTASKS_PER_NODE"}

// prepareSbatch heeds JobSpec.sbatch. It needs the parsed command, and blocks as addSecrets does.
func prepareSbatch(ctx context.Context, j *Job, cfg *Config, prep *Prepared) error {
	if !runsInSlurm(j.Spec, cfg) {
		return nil
	}
	submitter, err := readSubmitterEnv(ctx, j)
	if err != nil {
		return err
	}
	// Without --task-user=none, the account of the pool may not be the submitter's.
	isOwnAccount := cfg.Sandbox == nil || cfg.Sandbox.User.None
	needsLogin := submitter == nil
	if j.Spec.GetBatchScript() != nil && j.Spec.GetWorkdir() == "" { // it comes from a machine without the site's modules
		submitter = batchstep.HoldBackMachineVariables(submitter)
		needsLogin = true
	}
	prep.sbatchEnv = sbatch.TaskEnv(j.Spec, submitter, os.Environ(), needsLogin && isOwnAccount)
	prep.isSubmittedElsewhere = submitter == nil
	if option := j.Spec.GetSbatch().GetShellOption(); option != "" && len(prep.words) > 0 {
		word, err := parseTemplate(j.Spec, sharding.EscapeTemplate(option))
		prep.words = slices.Insert(prep.words, 1, word)
		return err
	}
	return nil
}

// withSlurmVariables returns the job's variables, as templates. With JobSpec.slurm_env it adds those that
// sbatch sets and the job does not (Slurm 23.02, sbatch(1), "OUTPUT ENVIRONMENT VARIABLES"). In a job of
// Slurm, sbatchEnv has the real ones, which are not imitated.
func withSlurmVariables(spec *volleyv1.JobSpec, node string, sbatchEnv []string) []*volleyv1.EnvVar {
	if !spec.GetSlurmEnv() || spec.GetBatchScript() != nil { // the batch step sets them
		return spec.GetEnv()
	}
	isReal := func(name string) bool {
		return slices.ContainsFunc(sbatchEnv, func(v string) bool { return strings.HasPrefix(v, name+"=") })
	}
	// The client guesses the number of ranks, so that a job has one identity wherever it runs.
	env := slices.DeleteFunc(slices.Clone(spec.GetEnv()), func(v *volleyv1.EnvVar) bool {
		return spec.GetSbatch().GetOwnAllocation() && slices.Contains(rankCountVariables, v.GetName()) && (isReal(v.GetName()) || !slices.Contains(sbatchEnv, "SLURM_TASKS_PER_NODE=1"))
	})
	set := func(template string, names ...string) {
		for _, name := range names {
			if !isReal(name) && !slices.ContainsFunc(spec.GetEnv(), func(v *volleyv1.EnvVar) bool { return v.GetName() == name }) {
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
	if mebibytes := resources.GetMemoryBytes() >> 20; mebibytes > 0 && sbatchEnv == nil { // srun refuses two kinds of limit
		set(strconv.FormatInt(mebibytes, 10), "SLURM_MEM_PER_NODE")
	}
	if gpus := resources.GetGpu(); gpus > 0 {
		set(strconv.FormatInt(gpus, 10), "SLURM_GPUS_ON_NODE")
	}
	set(spec.GetName(), "SLURM_JOB_NAME")
	set(cmp.Or(spec.GetQueue(), builtin.Queue), "SLURM_JOB_PARTITION")
	set(sharding.EscapeTemplate(node), "SLURMD_NODENAME", "SLURM_JOB_NODELIST", "SLURM_NODELIST")
	set("1", "SLURM_JOB_NUM_NODES", "SLURM_NNODES")
	if !spec.GetSbatch().GetOwnAllocation() { // Open MPI would see these variables and look for srun
		set("^slurm", "OMPI_MCA_plm", "OMPI_MCA_ras", "PRTE_MCA_plm", "PRTE_MCA_ras")
	}
	return env
}
