// SPDX-License-Identifier: Apache-2.0

package sbatch

import (
	"slices"
	"strings"
)

// leftOutVariables are those that Slurm sets and Volley does not.
var leftOutVariables = []string{
	// They lead Slurm's programs to its daemons.
	"SLURM_CONF", "SLURM_WORKING_CLUSTER", "SLURM_SRUN_COMM_PORT", "SLURM_STEP_LAUNCHER_PORT",
	// They are settings that the real srun passes on to itself.
	"SLURM_DISTRIBUTION", "SLURM_JOB_CPUS_PER_NODE_PACK_GROUP_0", "SLURM_UMASK", "SRUN_DEBUG",
	// Go cannot set a variable between fork and exec.
	"SLURM_TASK_PID",
}

// addedVariables are set by Volley, as by many sites, but not by a plain Slurm.
var addedVariables = []string{"SLURM_TMPDIR"}

// variablesWithOwnValues are set by both, to values that must differ.
var variablesWithOwnValues = []string{"SLURM_CLUSTER_NAME", "SLURM_JOB_PARTITION"}

// comparableVariables takes lines of NAME=VALUE, and drops the named variables and the values that must differ.
func comparableVariables(text string, dropped []string) string {
	var kept strings.Builder
	for line := range strings.Lines(text) {
		name, _, _ := strings.Cut(line, "=")
		switch {
		case slices.Contains(dropped, name):
		case slices.Contains(variablesWithOwnValues, name):
			kept.WriteString(name + "\n")
		default:
			kept.WriteString(line)
		}
	}
	return kept.String()
}
