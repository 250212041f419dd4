// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/job/sbatch"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// maxScriptBytes bounds what is read of a script, and the other files that are searched for variables.
const maxScriptBytes = 256 << 10

var (
	shellNameRE  = lazyregexp.New(`^((ba|da|k|z|c|tc)?sh|source|\.|exec)$`)
	sbatchLineRE = lazyregexp.New(`(?m)^#SBATCH\s`)
)

// addSlurmVariables sets JobSpec.slurm_env if the job runs a script for Slurm. Other jobs get none of Slurm's
// variables: by those MPI, PyTorch Lightning and submitit decide how to start processes. base is the directory
// that paths in the command are relative to.
func addSlurmVariables(r *report, spec *volleyv1.JobSpec, base string, inputs []*inputItem) {
	script := findSlurmScript(spec, base)
	if script == "" || spec.GetMultiNode() != nil {
		return
	}
	spec.SlurmEnv = true
	directives, _ := sbatch.ParseDirectives(script) // lines that sbatch would refuse ask for nothing
	// The others are part of the job's identity, so it gets only those that it names. Libraries also take
	// those of ranks for a sign that srun has started them.
	addNamedVariables(spec, slurmRankVariables(directives), script)
	if n := spec.GetSpace().GetArray(); n > 0 {
		first, last, step := sharding.IndexBounds(spec.GetArrayIndexes(), n)
		variables := slurmArrayVariables(int(first), int(last), int(step))
		addNamedVariables(spec, variables, script)
		for _, it := range inputs {
			if it.size <= maxScriptBytes {
				addNamedVariables(spec, variables, string(readPrefix(it.abs, it.size)))
			}
		}
	}
	if directives["--array"] != "" && spec.GetSpace() == nil && !hasVariable(spec, "SLURM_ARRAY_TASK_ID") {
		r.unheeded = append(r.unheeded, "--array")
	}
}

// addNamedVariables adds the variables whose names are in text, unless the job has them.
func addNamedVariables(spec *volleyv1.JobSpec, variables []*volleyv1.EnvVar, text string) {
	for _, v := range variables {
		isSet := slices.ContainsFunc(spec.GetEnv(), func(e *volleyv1.EnvVar) bool { return e.GetName() == v.GetName() }) ||
			slices.ContainsFunc(spec.GetSecrets(), func(s *volleyv1.Secret) bool { return s.GetName() == v.GetName() })
		if !isSet && strings.Contains(text, v.GetName()) {
			spec.Env = append(spec.Env, v)
		}
	}
}

// slurmRankVariables describe the processes that a script asks for, of which it is the first.
func slurmRankVariables(directives sbatch.Values) []*volleyv1.EnvVar {
	count := func(fallback, option string) string {
		if value := directives[option]; isInteger(value, 10) {
			return value
		}
		return fallback
	}
	perNode := count("1", "--ntasks-per-node")
	all := count(perNode, "--ntasks")
	return []*volleyv1.EnvVar{
		{Name: "SLURM_NTASKS", Value: all},
		{Name: "SLURM_NPROCS", Value: all},
		{Name: "SLURM_NTASKS_PER_NODE", Value: perNode},
		{Name: "SLURM_PROCID", Value: "0"},
		{Name: "SLURM_LOCALID", Value: "0"},
		{Name: "SLURM_NODEID", Value: "0"},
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
	if sbatchLineRE.MatchString(spec.GetRun()) {
		return spec.GetRun()
	}
	for _, word := range listStartedWords(spec) {
		if text := string(readPrefix(pathFrom(base, word), maxScriptBytes)); sbatchLineRE.MatchString(text) || filepath.Ext(word) == ".sbatch" || filepath.Ext(word) == ".slurm" {
			return text
		}
	}
	return ""
}

// listStartedWords returns the words of a job that it starts or gives to a shell.
func listStartedWords(spec *volleyv1.JobSpec) (started []string) {
	isRun := true
	for _, word := range slices.Concat(spec.GetCommand(), shellWords(spec.GetRun())) {
		if isRun && strings.HasPrefix(word, "-") {
			continue
		}
		if isRun || (spec.GetRun() != "" && strings.HasPrefix(word, "./")) {
			started = append(started, word)
		}
		isRun = shellNameRE.MatchString(filepath.Base(word))
	}
	return started
}
