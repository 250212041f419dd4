// SPDX-License-Identifier: Apache-2.0

package batchstep

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/job/batchscript"
)

// srunPlan is what one call of srun in a job asks for.
type srunPlan struct {
	options batchscript.Options
	request batchscript.Request
	command []string
	// ranksOfNodes has an item for each node that it uses.
	ranksOfNodes []int
	cpusPerRank  int
	// gpusPerRank is 0 if the ranks of a node share its GPUs.
	gpusPerRank int
	claim       claim
}

// parseSrun needs the caller's variables.
func parseSrun(args []string, env environment) (*srunPlan, error) {
	given, command, err := batchscript.ParseArgs("srun", args)
	if err != nil {
		return nil, err
	}
	if len(command) == 0 {
		return nil, errors.New("no command is given")
	}
	p := &srunPlan{options: batchscript.Merge(batchscript.FromEnvironment("srun", env.lookUp), given), command: command}
	p.request, err = batchscript.NewRequest(p.options)
	return p, err
}

// count returns the number at the start of an option's value. 0: it is not given.
func (p *srunPlan) count(option string) int { return leadingNumber(p.options[option]) }

func leadingNumber(text string) int {
	n, _ := strconv.Atoi(text[:len(text)-len(strings.TrimLeft(text, "0123456789"))]) // 0 without digits
	return n
}

// layOut decides on ranks and nodes. As in Slurm, the job's size comes from variables, which a script may have changed.
// Ranks that need more CPUs than the job has share those, because a site may give a job more than it asks for.
func (p *srunPlan) layOut(a *allocation, env environment) error {
	if err := p.chooseCandidates(a); err != nil {
		return err
	}
	nodes := cmp.Or(p.count("--nodes"), p.claim.Required)
	perNode := cmp.Or(p.count("--ntasks-per-node"), leadingNumber(env["SLURM_NTASKS_PER_NODE"]))
	ranks := p.count("--ntasks")
	isSizedByNodes := perNode > 0 && (nodes > 0 || p.options.HasAny("--ntasks-per-node"))
	if ranks == 0 && !isSizedByNodes {
		ranks = leadingNumber(cmp.Or(env["SLURM_NTASKS"], env["SLURM_NPROCS"]))
	}
	if nodes == 0 {
		nodes = min(cmp.Or(leadingNumber(env["SLURM_JOB_NUM_NODES"]), len(a.Nodes)), len(p.claim.Candidates))
	}
	if ranks == 0 {
		ranks = nodes * max(perNode, 1)
	}
	nodes = min(nodes, ranks)
	if nodes > len(p.claim.Candidates) || nodes == 0 {
		return fmt.Errorf("only %d of the job's nodes can be used, and the step asks for %d", len(p.claim.Candidates), max(nodes, 1))
	}
	if p.claim.Required > nodes { // then the list is one to choose from
		p.claim.Candidates = p.claim.Candidates[:p.claim.Required]
		p.claim.Required = 0
	}
	p.ranksOfNodes = spreadRanks(ranks, nodes, perNode)
	p.claimShares(a)
	// A rank that calls srun would wait for its own CPUs.
	p.claim.Overlaps = p.options.HasAny("--overlap") || env["SLURM_STEP_ID"] != ""
	return nil
}

func (p *srunPlan) chooseCandidates(a *allocation) error {
	names := a.nodeNames()
	wanted, wantedErr := batchscript.ExpandHostList(p.options["--nodelist"])
	excluded, excludedErr := batchscript.ExpandHostList(p.options["--exclude"])
	if err := errors.Join(wantedErr, excludedErr); err != nil {
		return err
	}
	for _, name := range wanted {
		node := a.findNode(name)
		if node < 0 {
			return fmt.Errorf("--nodelist: the job has no node %s, only %s", name, batchscript.CompressHostList(names))
		}
		if !slices.Contains(p.claim.Candidates, node) {
			p.claim.Candidates = append(p.claim.Candidates, node)
		}
	}
	p.claim.Required = len(p.claim.Candidates)
	for node := p.count("--relative"); node < len(names); node++ {
		isExcluded := slices.ContainsFunc(excluded, func(name string) bool { return a.findNode(name) == node })
		if !isExcluded && !slices.Contains(p.claim.Candidates, node) {
			p.claim.Candidates = append(p.claim.Candidates, node)
		}
	}
	if nodes := p.count("--nodes"); p.options.HasAny("--relative") && nodes > 0 {
		p.claim.Candidates = p.claim.Candidates[:min(nodes, len(p.claim.Candidates))]
	}
	return nil
}

func (p *srunPlan) claimShares(a *allocation) {
	p.cpusPerRank = cmp.Or(p.count("--cpus-per-task"), a.CPUsPerRank)
	p.gpusPerRank = p.request.GPUsPerRank
	namesGPUs := p.options.HasAny("--gres", "--gpus", "--gpus-per-node", "--gpus-per-task")
	if !namesGPUs {
		p.gpusPerRank = a.GPUsPerRank
	}
	for _, ranks := range p.ranksOfNodes {
		gpus := p.request.GPUsPerNode
		if p.options.HasAny("--gpus") { // those of all nodes
			gpus = (p.request.GPUsPerNode*p.request.Nodes + len(p.ranksOfNodes) - 1) / len(p.ranksOfNodes)
		}
		p.claim.Shares = append(p.claim.Shares, share{CPUs: ranks * p.cpusPerRank, GPUs: cmp.Or(ranks*p.gpusPerRank, gpus)})
	}
}

func (p *srunPlan) countRanks() (ranks int) {
	for _, n := range p.ranksOfNodes {
		ranks += n
	}
	return ranks
}

// selectExported returns those of the caller's variables that --export gives to the ranks.
func (p *srunPlan) selectExported(caller, node environment) environment {
	items := SplitExport(cmp.Or(p.request.Export, "ALL"))
	env := maps.Clone(caller)
	if !slices.ContainsFunc(items, func(item string) bool { return strings.EqualFold(item, "ALL") }) {
		maps.DeleteFunc(env, func(name, _ string) bool {
			return !slices.Contains(items, name) && !hasAnyPrefix(name, "SLURM") && !belongsToNode(name)
		})
		for _, name := range []string{"PATH", "TMPDIR"} { // Slurm's commands are found only by this PATH
			env.setDefault(node[name], name)
		}
	}
	maps.Copy(env, newEnvironment(ListExportedValues(p.request.Export)))
	return env
}

// setStepVariables sets those output variables of srun(1) that all ranks have.
func (p *srunPlan) setStepVariables(env environment, a *allocation, g *grant) {
	var names []string
	for _, place := range g.Places {
		names = append(names, a.Nodes[place.Node].Name)
	}
	ranks := strconv.Itoa(p.countRanks())
	nodes := strconv.Itoa(len(names))
	env.set(strconv.Itoa(g.Step), "SLURM_STEP_ID", "SLURM_STEPID")
	env.set(batchscript.CompressHostList(names), "SLURM_STEP_NODELIST")
	env.set(nodes, "SLURM_STEP_NUM_NODES")
	env.set(ranks, "SLURM_STEP_NUM_TASKS")
	env.set(formatCounts(p.ranksOfNodes), "SLURM_STEP_TASKS_PER_NODE")
	env.set(a.Nodes[0].Address, "SLURM_LAUNCH_NODE_IPADDR", "SLURM_SRUN_COMM_HOST")
	if !p.options.HasAny("--preserve-env") {
		env.set(ranks, "SLURM_NTASKS", "SLURM_NPROCS")
		env.set(nodes, "SLURM_NNODES", "SLURM_JOB_NUM_NODES")
		env.set(formatCounts(p.ranksOfNodes), "SLURM_TASKS_PER_NODE")
	}
	for _, option := range []string{"--cpus-per-task", "--ntasks-per-node", "--gpus-per-task"} {
		if p.options.HasAny(option) {
			env.set(p.options[option], variablesOfOptions[option])
		}
	}
}

// listRanks describes the ranks on the node with a number in the step.
func (p *srunPlan) listRanks(a *allocation, g *grant, stepNode int) []rankLaunch {
	first := 0
	place := g.Places[stepNode]
	for _, count := range p.ranksOfNodes[:stepNode] {
		first += count
	}
	ranks := make([]rankLaunch, p.ranksOfNodes[stepNode])
	for local := range ranks {
		gpus := p.chooseGPUs(a, place, local)
		env := environment{
			"SLURM_PROCID": strconv.Itoa(first + local), "SLURM_LOCALID": strconv.Itoa(local), "SLURM_NODEID": strconv.Itoa(stepNode),
			"SLURM_GTIDS": formatSequence(first, len(ranks)), "SLURM_CPUS_ON_NODE": strconv.Itoa(a.Nodes[place.Node].CPUs),
		}
		env.set(a.Nodes[place.Node].Name, "SLURMD_NODENAME", "SLURM_TOPOLOGY_ADDR")
		if p.options.HasAny("--exact", "--exclusive", "--cpus-per-task") {
			env["SLURM_CPUS_ON_NODE"] = strconv.Itoa(place.CPUs)
		}
		if len(place.GPUs) > 0 {
			env["SLURM_GPUS_ON_NODE"] = strconv.Itoa(len(place.GPUs))
		}
		var numbers []string
		for i, gpu := range gpus {
			numbers = append(numbers, strconv.Itoa(gpu))
			if a.Nodes[place.Node].ShellHost == "" { // the task has the GPUs of all nodes
				gpus[i] += place.Node * a.GPUsPerNode
			}
		}
		env.set(strings.Join(numbers, ","), "SLURM_STEP_GPUS")
		ranks[local] = rankLaunch{Number: first + local, Env: env.list(), GPUs: gpus}
	}
	return ranks
}

// chooseGPUs returns the GPUs of its node that a rank sees.
func (p *srunPlan) chooseGPUs(a *allocation, at place, localRank int) (gpus []int) {
	switch {
	case len(at.GPUs) == 0:
		for gpu := range a.GPUsPerNode {
			gpus = append(gpus, gpu)
		}
	case p.gpusPerRank == 0:
		gpus = slices.Clone(at.GPUs)
	default:
		for i := range min(p.gpusPerRank, len(at.GPUs)) {
			gpus = append(gpus, at.GPUs[(localRank*p.gpusPerRank+i)%len(at.GPUs)])
		}
	}
	return gpus
}
