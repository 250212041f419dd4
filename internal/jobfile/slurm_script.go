// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"cmp"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/lazyregexp"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

var (
	shellNameRE = lazyregexp.New(`^((ba|da|k|z|c|tc)?sh|source|\.|exec)$`)
	srunRE      = lazyregexp.New(`(?m)^[^#\n]*\bsrun\s`)
)

// addSlurmVariables sets JobSpec.slurm_env if the job runs a script for Slurm. Other jobs get none of Slurm's
// variables: by those MPI, PyTorch Lightning and submitit decide how to start processes. base is the directory
// that paths in the command are relative to.
func addSlurmVariables(r *report, spec *volleyv1.JobSpec, root *node, base string) {
	script := findSlurmScript(spec, base)
	if script == "" || spec.GetMultiNode() != nil {
		return
	}
	spec.SlurmEnv = true
	// These are part of the job's identity, so only a script that names one gets it. With SLURM_NTASKS,
	// PyTorch Lightning would also start no processes of its own.
	tasksPerNode := cmp.Or(slurm.optionValue(script, "--ntasks-per-node"), "1")
	if _, err := strconv.Atoi(tasksPerNode); err != nil {
		tasksPerNode = "1"
	}
	tasks := slurm.optionValue(script, "--ntasks", "-n")
	if _, err := strconv.Atoi(tasks); err != nil {
		tasks = tasksPerNode
	}
	variables := []*volleyv1.EnvVar{{Name: "SLURM_NTASKS", Value: tasks}, {Name: "SLURM_NPROCS", Value: tasks}, {Name: "SLURM_NTASKS_PER_NODE", Value: tasksPerNode}}
	if n := spec.GetSpace().GetArray(); n > 0 {
		variables = append(variables, slurmArrayVariables(0, int(n-1), 1)...)
	}
	for _, v := range variables {
		isSet := slices.ContainsFunc(spec.GetEnv(), func(e *volleyv1.EnvVar) bool { return e.GetName() == v.GetName() }) ||
			slices.ContainsFunc(spec.GetSecrets(), func(s *volleyv1.Secret) bool { return s.GetName() == v.GetName() })
		if !isSet && strings.Contains(script, v.GetName()) {
			spec.Env = append(spec.Env, v)
		}
	}
	if at := cmp.Or(root.get("command"), root.get("run")); at != nil && srunRE.MatchString(script) {
		r.warn(at.diag("command", "the script calls srun, which works only under Slurm", "start the program without it; for several ranks, write `multiNode: {nodes: 2, slurm: true}`"))
	}
}

// slurmArrayVariables describe an array to its tasks.
func slurmArrayVariables(first, last, step int) []*volleyv1.EnvVar {
	return []*volleyv1.EnvVar{
		{Name: "SLURM_ARRAY_TASK_COUNT", Value: "{size}"},
		{Name: "SLURM_ARRAY_TASK_MIN", Value: strconv.Itoa(first)},
		{Name: "SLURM_ARRAY_TASK_MAX", Value: strconv.Itoa(last)},
		{Name: "SLURM_ARRAY_TASK_STEP", Value: strconv.Itoa(step)},
	}
}

// findSlurmScript returns the text of the script for Slurm that a job runs, or "". That is its `run`, or a
// file that it starts or gives to a shell: `sbatch job.sbatch` runs none.
func findSlurmScript(spec *volleyv1.JobSpec, base string) string {
	if slurm.directive.MatchString(spec.GetRun()) {
		return spec.GetRun()
	}
	isRun := true
	for _, word := range slices.Concat(spec.GetCommand(), shellWords(spec.GetRun())) {
		if isRun && strings.HasPrefix(word, "-") {
			continue
		}
		if isRun || spec.GetRun() != "" && strings.HasPrefix(word, "./") {
			file := word
			if !filepath.IsAbs(file) {
				file = filepath.Join(base, file)
			}
			const maxScriptBytes = 256 << 10
			if text := string(readPrefix(file, maxScriptBytes)); slurm.directive.MatchString(text) || filepath.Ext(word) == ".sbatch" || filepath.Ext(word) == ".slurm" {
				return text
			}
		}
		isRun = shellNameRE.MatchString(filepath.Base(word))
	}
	return ""
}
