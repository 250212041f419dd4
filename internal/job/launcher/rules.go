// SPDX-License-Identifier: Apache-2.0

package launcher

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

const trainsAlone = ", so each node runs a training of its own"

var (
	// nodeCountRE matches what is the number of nodes in a job with one rank on each.
	nodeCountRE = lazyregexp.New(`^(\$(VOLLEY_(NODES|SIZE)|(GROUP_)?WORLD_SIZE|PET_NNODES|SLURM_NNODES|\w+_JOB_NUM_NODES)|\{size\})$`)
	rankCountRE = lazyregexp.New(`^(\$(VOLLEY_SIZE|WORLD_SIZE)|\{size\})$`)
	loopbackRE  = lazyregexp.New(`^(localhost|127(\.\d+){3}|0\.0\.0\.0|\[?::1\]?)(:|$)`)
)

// shape is what the rules need to know of a job.
type shape struct {
	minNodes, maxNodes, ranksPerNode int
	// gpus counts those of a rank of the main node.
	gpus          int
	sharesWorkers bool
}

func shapeOf(spec *volleyv1.JobSpec) shape {
	m := spec.GetMultiNode()
	resources := sharding.RankResources(spec, m.GetMainNode())
	gpus := int(resources.GetGpu())
	if resources.GetGpuRequest() != nil {
		gpus = max(gpus, 1)
	}
	return shape{int(sharding.MinNodes(m)), int(m.GetNodes()), int(sharding.RanksPerNode(m)), gpus, m.GetShareWorkers()}
}

// findConflict returns the first reason why a call cannot span the job's nodes, or nil.
func findConflict(c *call, job shape) *Conflict {
	switch {
	case job.ranksPerNode > 1:
		return launcherInEachRank(c, job)
	case job.maxNodes == 1:
		return otherNodeCount(c, job)
	}
	return cmp.Or(standalone(c), deepspeedWithoutHosts(c), otherNodeCount(c, job), sameNodeRank(c), meetingOnOwnNode(c, job),
		portOfEachNode(c), incompletePlace(c))
}

func launcherInEachRank(c *call, job shape) *Conflict {
	nodes := c.options[c.nodes]
	takesRanksForNodes := rankCountRE.MatchString(nodes) || nodes == strconv.Itoa(job.maxNodes*job.ranksPerNode)
	passesRankOn := c.program == accelerate && (c.hasAny("cpu") || c.options["num_processes"] == "1")
	if takesRanksForNodes || passesRankOn {
		return nil
	}
	return &Conflict{
		fmt.Sprintf("runs in each of a node's %d ranks, so there are several trainings at once", job.ranksPerNode),
		"remove ranksPerNode and ask for a whole node's GPUs in `resources`, and Volley sets --nnodes; or start the script with plain `python`",
	}
}

func standalone(c *call) *Conflict {
	if !c.hasAny("standalone") {
		return nil
	}
	return &Conflict{"has --standalone" + trainsAlone, adviseRemoval(c)}
}

func deepspeedWithoutHosts(c *call) *Conflict {
	if c.program != deepspeed || c.hasAny("hostfile", "H", "no_ssh") || c.hasUnknownOptions {
		return nil
	}
	return &Conflict{"has no host file" + trainsAlone, "start the script with `torchrun --nproc_per_node=gpu`, whose --nnodes Volley sets"}
}

func otherNodeCount(c *call, job shape) *Conflict {
	low, high, _ := strings.Cut(c.options[c.nodes], ":")
	least, _ := strconv.Atoi(low)
	most, _ := strconv.Atoi(cmp.Or(high, low))
	if !c.hasDynamicRendezvous() { // the static one waits for the largest number
		least = most
	}
	if most <= 0 || (least <= job.minNodes && job.maxNodes <= most) {
		return nil
	}
	nodes := strconv.Itoa(job.maxNodes)
	if job.minNodes < job.maxNodes {
		nodes = fmt.Sprintf("%d to %d", job.minNodes, job.maxNodes)
	}
	problem := fmt.Sprintf("has %s, but multiNode.nodes is %s", c.quoteOption(c.nodes), nodes)
	if most == 1 && c.program == torchrun {
		problem += trainsAlone
	}
	return &Conflict{problem, adviseRemoval(c)}
}

func sameNodeRank(c *call) *Conflict {
	if !c.hasFixed(c.nodeRank) || c.hasDynamicRendezvous() || c.isOfGroup {
		return nil
	}
	return &Conflict{"has " + c.quoteOption(c.nodeRank) + " on every node, so the nodes do not make one training", adviseRemoval(c)}
}

func meetingOnOwnNode(c *call, job shape) *Conflict {
	if job.sharesWorkers && c.hasAny(c.nodes) {
		return nil // that works on one machine
	}
	option := c.address
	if c.hasAny("rdzv_endpoint") {
		option = "rdzv_endpoint"
	}
	lacksEndpoint := c.hasDynamicRendezvous() && !c.hasAny("rdzv_endpoint", accelerate.address) && !c.hasUnknownOptions
	if lacksEndpoint { // torchrun then takes localhost
		option = "rdzv_backend"
	} else if !loopbackRE.MatchString(c.options[option]) {
		return nil
	}
	return &Conflict{"has " + c.quoteOption(option) + ", so each node looks for the others on its own machine", adviseRemoval(c)}
}

func portOfEachNode(c *call) *Conflict {
	port := c.options[c.port]
	if c.hasAny("rdzv_endpoint") || (port != "0" && !strings.Contains(port, randomValue)) {
		return nil
	}
	return &Conflict{"picks another --" + c.port + " on each node, so the nodes do not make one training", "give it the $MASTER_PORT that Volley sets"}
}

// incompletePlace is for a call that gives a number of nodes, and cannot have the rest from torchrun's defaults.
func incompletePlace(c *call) *Conflict {
	if !c.hasAny(c.nodes) || c.placesItself() || c.hasUnknownOptions {
		return nil
	}
	if c.program == deepspeed || (c.program == torchrun && reliesOnDefaults(c)) {
		return nil
	}
	return &Conflict{fmt.Sprintf("has --%s, but not both --%s and --%s", c.nodes, c.nodeRank, c.address), adviseOptions(c)}
}

// processesOfAccelerate is for a call that is not told of other machines. With several GPUs it calls torchrun, and
// otherwise it starts one process, which inherits the variables of the rank.
func processesOfAccelerate(c *call, job shape) *Conflict {
	if c.program != accelerate || job.maxNodes == 1 || c.hasUnknownOptions {
		return nil
	}
	if processes, _ := strconv.Atoi(c.options["num_processes"]); processes > max(1, job.gpus) {
		return &Conflict{
			fmt.Sprintf("has %s, which without --num_machines is the number for each node, but resources.gpu is %d", c.quoteOption("num_processes"), job.gpus),
			"remove it: accelerate starts a process for each GPU",
		}
	}
	if job.gpus == 0 && !c.hasAny("cpu", "config_file") {
		return &Conflict{"has neither a GPU nor --cpu, so each node may run a training of its own", "ask for GPUs in `resources`, or add --cpu; neither needs --num_machines"}
	}
	return nil
}

func adviseRemoval(c *call) string {
	if c.hasAny("config_file") || c.program == deepspeed {
		return adviseOptions(c)
	}
	var given []string
	for _, option := range []string{"standalone", c.nodes, c.nodeRank, c.address, "rdzv_backend", "rdzv_endpoint"} {
		if c.hasAny(option) {
			given = append(given, "--"+option)
		}
	}
	return "remove " + strings.Join(given, ", ") + ": Volley sets torchrun's --nnodes, --node_rank and --master_addr"
}

func adviseOptions(c *call) string {
	return fmt.Sprintf("give it `--%s $VOLLEY_NODES --%s $NODE_RANK --%s $MASTER_ADDR --%s $MASTER_PORT`", c.nodes, c.nodeRank, c.address, c.port)
}
