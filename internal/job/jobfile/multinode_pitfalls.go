// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/job/launcher"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

var (
	mpirunRE = lazyregexp.New(`(?m)^(?:[^#\n]*[;&|(])?\s*(?:(?:then|do|exec|time|\w+=\S*|\S*sh -c) +)*(?:[^\s#]*/)?(mpirun|mpiexec)\s+(?:[^-\s]|-[^-\s]|--[^v\s])`)
	// ownRankRE finds a script that looks at its rank, and so may call mpirun in one only.
	ownRankRE = lazyregexp.New(`\$\{?((VOLLEY_)?(LOCAL_)?RANK|VOLLEY_INDEX|SLURM_(PROC|LOCAL)ID)\b|\{index\}`)

	// rendezvousVariables are set by the worker for each rank, whatever the job's env says.
	rendezvousVariables = []string{"MASTER_ADDR", "MASTER_PORT", "RANK", "WORLD_SIZE", "LOCAL_RANK", "LOCAL_WORLD_SIZE", "NODE_RANK", "GROUP_RANK"}
)

// warnOfRepeatedMPIRun warns if several ranks of a node each start a whole MPI job.
func warnOfRepeatedMPIRun(r *report, spec *volleyv1.JobSpec, root *node) {
	m, at := spec.GetMultiNode(), root.get("multiNode").get("ranksPerNode")
	if m.GetRanksPerNode() < 2 || at == nil {
		return
	}
	command, run, _ := sharding.RankCommand(spec, m.GetMainNode())
	text := run + strings.Join(command, " ")
	if call := mpirunRE.FindStringIndex(text); call != nil && !ownRankRE.MatchString(text[:call[1]]) {
		r.warn(at.location(), finding.LauncherConflict.NewWithRemedy("mpirun",
			fmt.Sprintf("each of a node's %d ranks runs mpirun, so the whole MPI job runs %[1]d times at once", m.GetRanksPerNode()),
			"remove ranksPerNode, and ask for a whole node's CPUs and GPUs in `resources`: `mpirun -n` sets the number of processes"))
	}
}

// warnOfLaunchers warns of calls of torchrun and its like that contradict multiNode.
func warnOfLaunchers(r *report, spec *volleyv1.JobSpec, root *node) {
	at := root.entry("multiNode")
	if spec.GetMultiNode() == nil || at == nil {
		return
	}
	for _, conflict := range launcher.Review(spec, cmp.Or(spec.GetWorkdir(), sharding.StartDir(spec))).Conflicts {
		r.warn(at.key.location(), finding.LauncherConflict.NewWithRemedy("", conflict.Problem, conflict.Remedy))
	}
}

// warnOfRendezvousVariables warns of variables of a multi-node job that its ranks do not get.
func warnOfRendezvousVariables(r *report, spec *volleyv1.JobSpec, root *node) {
	if spec.GetMultiNode() == nil {
		return
	}
	warn := func(name *node) {
		if slices.Contains(rendezvousVariables, name.text) {
			r.warn(name.location(), finding.RankVariableIgnored.New(name.text, name.text+" has no effect: Volley sets it for each rank of a multi-node job"))
		}
	}
	warnInEnv := func(env *node) {
		if env == nil {
			return
		}
		for _, e := range env.entries {
			if !strings.Contains(e.val.text, "{") { // a value with placeholders is set after Volley's
				warn(e.key)
			}
		}
	}
	warnInEnv(root.get("env"))
	for _, g := range listItems(root.get("multiNode").get("groups")) {
		warnInEnv(g.get("env"))
	}
	for _, name := range listItems(root.get("passEnv")) {
		warn(name)
	}
}
