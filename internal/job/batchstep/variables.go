// SPDX-License-Identifier: Apache-2.0

package batchstep

import (
	"cmp"
	"maps"
	"os"
	"strconv"

	"github.com/volley-batch/volley/internal/job/batchscript"
	"github.com/volley-batch/volley/internal/job/sbatch"
)

// clusterName is the value of SLURM_CLUSTER_NAME.
const clusterName = "volley"

// variablesOfOptions have the value of an option as it was written, and are set only with that option.
var variablesOfOptions = map[string]string{
	"--account":           "SLURM_JOB_ACCOUNT",
	"--cpus-per-gpu":      "SLURM_CPUS_PER_GPU",
	"--cpus-per-task":     "SLURM_CPUS_PER_TASK",
	"--dependency":        "SLURM_JOB_DEPENDENCY",
	"--distribution":      "SLURM_DISTRIBUTION",
	"--export":            "SLURM_EXPORT_ENV",
	"--gpu-bind":          "SLURM_GPU_BIND",
	"--gpus":              "SLURM_GPUS",
	"--gpus-per-node":     "SLURM_GPUS_PER_NODE",
	"--gpus-per-task":     "SLURM_GPUS_PER_TASK",
	"--ntasks-per-core":   "SLURM_NTASKS_PER_CORE",
	"--ntasks-per-gpu":    "SLURM_NTASKS_PER_GPU",
	"--ntasks-per-node":   "SLURM_NTASKS_PER_NODE",
	"--ntasks-per-socket": "SLURM_NTASKS_PER_SOCKET",
	"--qos":               "SLURM_JOB_QOS",
	"--reservation":       "SLURM_JOB_RESERVATION",
	"--threads-per-core":  "SLURM_THREADS_PER_CORE",
}

// variablesOfMemory are the same in MiB.
var variablesOfMemory = map[string]string{
	"--mem":         "SLURM_MEM_PER_NODE",
	"--mem-per-cpu": "SLURM_MEM_PER_CPU",
	"--mem-per-gpu": "SLURM_MEM_PER_GPU",
}

// setSbatchVariables sets what sbatch(1) of Slurm 22.05 lists as its output variables, and what slurmstepd adds. In an
// allocation of a real Slurm, the variables of that allocation stay.
func setSbatchVariables(env environment, t *taskSetup) {
	ofAllocation := listAllocationVariables(t)
	if t.job.IsInSlurm {
		maps.DeleteFunc(ofAllocation, func(name, _ string) bool { return !isNeededInSlurm(name, env) })
	}
	for name, value := range ofAllocation {
		env.set(value, name)
	}
	for name, value := range listTaskVariables(t) {
		env.set(value, name)
	}
	env.setDefault(t.allocation.Task.Node, "HOSTNAME")
	env.setDefault("/tmp", "TMPDIR")
	maps.Copy(env, newEnvironment(batchscript.SchedulerVariables(t.job.Script.GetScheduler(), t.request, t.allocation.Task)))
}

// isNeededInSlurm reports whether a variable of listAllocationVariables is missing in a real allocation. The real srun
// obeys some of them, and refuses a step with two kinds of memory limit, or with GPUs that other tasks have.
func isNeededInSlurm(name string, env environment) bool {
	_, isReal := env[name]
	isLimit := hasAnyPrefix(name, "SLURM_MEM_", "SLURM_GPUS", "SLURM_CPUS_PER_GPU") && name != "SLURM_GPUS_ON_NODE"
	return !isReal && !isLimit
}

// listTaskVariables returns what a real allocation cannot know, since it is that of a worker. An empty value is not set.
func listTaskVariables(t *taskSetup) environment {
	task := &t.allocation.Task
	env := environment{
		"ENVIRONMENT":         "BATCH",
		"SLURM_JOB_NAME":      task.Name,
		"SLURM_SUBMIT_DIR":    task.SubmitDir,
		"SLURM_SUBMIT_HOST":   task.SubmitHost,
		"SLURM_RESTART_COUNT": formatUnlessZero(int(t.task.Attempt) - 1),
	}
	if task.IsArray {
		env["SLURM_ARRAY_JOB_ID"] = task.ArrayJobID
		env["SLURM_ARRAY_TASK_ID"] = strconv.FormatUint(task.Index, 10)
		env["SLURM_ARRAY_TASK_MIN"] = strconv.FormatUint(task.FirstIndex, 10)
		env["SLURM_ARRAY_TASK_MAX"] = strconv.FormatUint(task.LastIndex, 10)
		env["SLURM_ARRAY_TASK_STEP"] = strconv.FormatUint(task.IndexStep, 10)
		env["SLURM_ARRAY_TASK_COUNT"] = strconv.FormatUint(t.request.Array.Size, 10)
	}
	return env
}

// listAllocationVariables returns the others. An empty value is not set.
func listAllocationVariables(t *taskSetup) environment {
	a := t.allocation
	var ranks, cpus []int
	for _, node := range a.Nodes {
		ranks = append(ranks, node.Ranks)
		cpus = append(cpus, node.CPUs)
	}
	env := environment{
		"SLURM_CLUSTER_NAME":      clusterName,
		"SLURM_CPUS_ON_NODE":      strconv.Itoa(cpus[0]),
		"SLURM_GPUS_ON_NODE":      formatUnlessZero(a.GPUsPerNode),
		"SLURM_JOB_CPUS_PER_NODE": formatCounts(cpus),
		"SLURM_JOB_GID":           strconv.Itoa(os.Getgid()),
		"SLURM_JOB_GPUS":          formatSequence(0, a.GPUsPerNode),
		"SLURM_JOB_PARTITION":     a.Task.Queue,
		"SLURM_JOB_UID":           strconv.Itoa(os.Getuid()),
		"SLURM_JOB_USER":          a.Task.User,
		"SLURM_NODE_ALIASES":      "(null)",
		"SLURM_TASKS_PER_NODE":    formatCounts(ranks),
	}
	env.set(a.Task.JobID, "SLURM_JOB_ID", "SLURM_JOBID")
	env.set(a.Task.Node, "SLURMD_NODENAME", "SLURM_TOPOLOGY_ADDR")
	env.set("node", "SLURM_TOPOLOGY_ADDR_PATTERN")
	env.set(batchscript.CompressHostList(a.nodeNames()), "SLURM_JOB_NODELIST", "SLURM_NODELIST")
	env.set(strconv.Itoa(len(a.Nodes)), "SLURM_JOB_NUM_NODES", "SLURM_NNODES")
	env.set("0", "SLURM_PROCID", "SLURM_LOCALID", "SLURM_NODEID", "SLURM_GTIDS", "SLURM_PRIO_PROCESS")
	if t.options.HasAny("--ntasks", "--ntasks-per-node", "--ntasks-per-gpu") {
		env.set(strconv.Itoa(a.Ranks), "SLURM_NTASKS", "SLURM_NPROCS")
	}
	if t.options.HasAny("--overcommit") {
		env["SLURM_OVERCOMMIT"] = "1"
	}
	for option, name := range variablesOfOptions {
		env.set(t.options[option], name)
	}
	for option, name := range variablesOfMemory {
		if size, isSet := t.options[option]; isSet {
			env[name] = strconv.FormatInt(sbatch.ParseMebibytes(size, "m"), 10)
		}
	}
	return env
}

// setMPIVariables lets Open MPI 4 and 5 start as many processes as the job has ranks. They would see Slurm's variables,
// and start their daemons with an srun that has PMI.
func setMPIVariables(env environment, hostFile string, isMultiNode bool) {
	env.setDefault("^slurm", "OMPI_MCA_plm", "OMPI_MCA_ras", "PRTE_MCA_plm", "PRTE_MCA_ras")
	if hostFile == "" {
		return
	}
	for _, name := range []string{"OMPI_MCA_orte_default_hostfile", "PRTE_MCA_prte_default_hostfile"} {
		if isMultiNode { // the worker's file has a slot for each CPU
			env[name] = hostFile
		}
		env[name] = cmp.Or(env[name], hostFile)
	}
	env.setDefault("1", "OMPI_MCA_rmaps_base_oversubscribe")
}

func formatUnlessZero(n int) string {
	if n <= 0 {
		return ""
	}
	return strconv.Itoa(n)
}

// formatSequence returns count numbers from first on, separated by commas.
func formatSequence(first, count int) string {
	var text []byte
	for i := range count {
		if i > 0 {
			text = append(text, ',')
		}
		text = strconv.AppendInt(text, int64(first+i), 10)
	}
	return string(text)
}
