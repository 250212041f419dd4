// SPDX-License-Identifier: Apache-2.0

package batchstep

import (
	"cmp"
	"os"
	"os/user"
	"slices"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/job/batchscript"
	"github.com/volley-batch/volley/internal/job/builtin"
	"github.com/volley-batch/volley/sharding"
)

// allocation is what a task has, as Slurm would describe it.
type allocation struct {
	// Task describes the script, which runs on the first node.
	Task  batchscript.Task
	Nodes []allocatedNode
	// Ranks, RanksPerNode and CPUsPerRank are the defaults of srun. RanksPerNode is 0 unless the script has asked for it.
	Ranks, RanksPerNode, CPUsPerRank int
	GPUsPerNode, GPUsPerRank         int
}

type allocatedNode struct {
	// Name resolves to the node. Alias is what `hostname` is likely to print there.
	Name, Alias, Address string
	Ranks, CPUs          int
	// ShellHost is its name for `volley rsh`. Empty: all nodes are this machine.
	ShellHost string
}

// newAllocation needs the variables that the worker has given to the task.
func newAllocation(job *Job, task *Task, options batchscript.Options, request *batchscript.Request, top string, env environment) *allocation {
	a := &allocation{
		Ranks: request.Ranks, CPUsPerRank: request.CPUsPerRank, GPUsPerNode: request.GPUsPerNode, GPUsPerRank: request.GPUsPerRank,
	}
	if options.HasAny("--ntasks-per-node") {
		a.RanksPerNode = request.RanksPerNode
	}
	names := nameLocalNodes(job.Host, request.Nodes)
	cpus := job.CPUs / request.Nodes
	if task.Nodes != nil {
		names = nameNodes(task.Nodes, lookUpHost)
		cpus = job.CPUs
	}
	hostName, _ := os.Hostname() // it is only an alias
	for i, ranks := range spreadRanks(a.Ranks, len(names), a.RanksPerNode) {
		node := allocatedNode{Name: names[i], Alias: hostName, Address: "127.0.0.1", Ranks: ranks, CPUs: max(ranks*a.CPUsPerRank, 1)}
		if ranks == request.RanksPerNode { // what a task has beyond its ranks comes from --exclusive or --mincpus
			node.CPUs = max(node.CPUs, cpus)
		}
		if task.Nodes != nil {
			node.Alias = task.Nodes[i].Worker
			node.Address = task.Nodes[i].Address
			node.ShellHost = task.Nodes[i].ShellHost
		}
		a.Nodes = append(a.Nodes, node)
	}

	id := strconv.FormatUint(job.ID, 10)
	a.Task = batchscript.Task{
		JobID: id, ArrayJobID: id, Name: request.Name, User: userName(env), Node: names[0], Step: -1,
		SubmitDir: top, SubmitHost: job.Script.GetSubmitHost(), Queue: cmp.Or(request.Partition, job.Queue, builtin.Queue),
	}
	if request.Array.Size > 0 {
		a.Task.IsArray = true
		a.Task.JobID = strconv.FormatUint(batchscript.TaskJobID(job.ID, task.Index), 10)
		a.Task.Index = task.Index
		a.Task.FirstIndex, a.Task.LastIndex, a.Task.IndexStep = sharding.IndexBounds(request.Array.Indexes, request.Array.Size)
	}
	if job.IsInSlurm {
		a.Task.JobID = cmp.Or(env["SLURM_JOB_ID"], a.Task.JobID)
		a.Task.Node = cmp.Or(env["SLURMD_NODENAME"], a.Task.Node)
	}
	return a
}

func userName(env environment) string {
	if name := cmp.Or(env["USER"], env["LOGNAME"]); name != "" {
		return name
	}
	if account, err := user.Current(); err == nil {
		return account.Username
	}
	return strconv.Itoa(os.Getuid())
}

func (a *allocation) nodeNames() []string {
	names := make([]string, len(a.Nodes))
	for i, node := range a.Nodes {
		names[i] = node.Name
	}
	return names
}

// findNode returns -1 if no node has the name.
func (a *allocation) findNode(name string) int {
	if node := slices.Index(a.nodeNames(), name); node >= 0 {
		return node
	}
	return slices.IndexFunc(a.Nodes, func(node allocatedNode) bool { return strings.HasPrefix(node.Alias+".", name+".") })
}
