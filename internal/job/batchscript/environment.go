// SPDX-License-Identifier: Apache-2.0

package batchscript

import (
	"slices"
	"strings"
)

// inputVariables maps the variables that a command reads to its options. Srun also reads the size of its
// allocation from variables, which are not here: they describe the job, and its caller knows that.
var inputVariables = map[string]map[string]string{
	onlySbatch: {
		"SBATCH_ACCOUNT":       "--account",
		"SBATCH_ARRAY_INX":     "--array",
		"SBATCH_CLUSTERS":      "--clusters",
		"SBATCH_CONSTRAINT":    "--constraint",
		"SBATCH_CONTAINER":     "--container",
		"SBATCH_CPUS_PER_GPU":  "--cpus-per-gpu",
		"SBATCH_DISTRIBUTION":  "--distribution",
		"SBATCH_ERROR":         "--error",
		"SBATCH_EXCLUSIVE":     "--exclusive",
		"SBATCH_EXPORT":        "--export",
		"SBATCH_GPUS":          "--gpus",
		"SBATCH_GPUS_PER_NODE": "--gpus-per-node",
		"SBATCH_GPUS_PER_TASK": "--gpus-per-task",
		"SBATCH_GRES":          "--gres",
		"SBATCH_HINT":          "--hint",
		"SBATCH_IGNORE_PBS":    "--ignore-pbs",
		"SBATCH_INPUT":         "--input",
		"SBATCH_JOB_NAME":      "--job-name",
		"SBATCH_MEM_PER_CPU":   "--mem-per-cpu",
		"SBATCH_MEM_PER_GPU":   "--mem-per-gpu",
		"SBATCH_MEM_PER_NODE":  "--mem",
		"SBATCH_NO_REQUEUE":    "--no-requeue",
		"SBATCH_OPEN_MODE":     "--open-mode",
		"SBATCH_OUTPUT":        "--output",
		"SBATCH_PARTITION":     "--partition",
		"SBATCH_QOS":           "--qos",
		"SBATCH_REQUEUE":       "--requeue",
		"SBATCH_RESERVATION":   "--reservation",
		"SBATCH_SIGNAL":        "--signal",
		"SBATCH_TIMELIMIT":     "--time",
		"SBATCH_WAIT":          "--wait",
		"SBATCH_WCKEY":         "--wckey",
	},
	onlySrun: {
		"SLURM_EXACT":         "--exact",
		"SLURM_KILL_BAD_EXIT": "--kill-on-bad-exit",
		"SLURM_LABELIO":       "--label",
		"SLURM_MPI_TYPE":      "--mpi",
		"SLURM_OVERLAP":       "--overlap",
		"SLURM_UNBUFFEREDIO":  "--unbuffered",
		"SRUN_CPUS_PER_TASK":  "--cpus-per-task",
		"SRUN_ERROR":          "--error",
		"SRUN_EXPORT_ENV":     "--export",
		"SRUN_INPUT":          "--input",
		"SRUN_OUTPUT":         "--output",
	},
}

// FromEnvironment returns the options that variables set for command, such as SBATCH_PARTITION for "sbatch".
func FromEnvironment(command string, getenv func(string) (string, bool)) Options {
	options := Options{}
	for variable, name := range inputVariables[command] {
		value, isSet := getenv(variable)
		if !isSet {
			continue
		}
		o, _ := findLong(command, name) // a test knows that it exists
		switch {
		case o.value == noValue:
			if !slices.Contains([]string{"0", "no"}, strings.ToLower(value)) {
				options[name] = ""
			}
		case value != "" || o.value == optional:
			options[name] = value
		}
	}
	return options
}
