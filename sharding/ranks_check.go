// SPDX-License-Identifier: Apache-2.0

package sharding

import (
	"fmt"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// CheckRanks validates the multi-node settings of a spec that has them. The
// message begins with the field's name in the API. It does not check what all
// jobs have in common.
func CheckRanks(spec *volleyv1.JobSpec) error {
	m := spec.GetMultiNode()
	least := MinNodes(m)
	switch {
	case spec.GetSpace() != nil && TasksAreRanks(spec):
		return fmt.Errorf("multi_node and space exclude each other, unless that is a sweep: the tasks of a multi-node job are its ranks")
	case spec.GetConcurrency() != 0 && TasksAreRanks(spec):
		return fmt.Errorf("concurrency %d is for array jobs: the ranks of a multi-node job start together", spec.GetConcurrency())
	case m.GetNodes() == 0 || m.GetNodes() > MaxNodes:
		return fmt.Errorf("multi_node.nodes %d must be from 1 to %d", m.GetNodes(), MaxNodes)
	case m.GetMinNodes() > m.GetNodes():
		return fmt.Errorf("multi_node.min_nodes %d is greater than multi_node.nodes (%d)", m.GetMinNodes(), m.GetNodes())
	case m.GetRanksPerNode() > MaxRanksPerNode:
		return fmt.Errorf("multi_node.ranks_per_node %d is too large: at most %d", m.GetRanksPerNode(), MaxRanksPerNode)
	case Ranks(m) > MaxRanks:
		return fmt.Errorf("multi_node.nodes %d with %d ranks each are %d ranks, at most %d are allowed", m.GetNodes(), RanksPerNode(m), Ranks(m), MaxRanks)
	case m.GetMainNode() >= m.GetNodes():
		return fmt.Errorf("multi_node.main_node %d: the nodes are numbered 0 to %d", m.GetMainNode(), m.GetNodes()-1)
	case m.GetMainNode() >= least:
		return fmt.Errorf("multi_node.main_node %d is not in every attempt: an attempt may have only nodes 0 to %d", m.GetMainNode(), least-1)
	case len(m.GetGroups()) > MaxNodeGroups:
		return fmt.Errorf("multi_node.groups has %d entries, at most %d are allowed", len(m.GetGroups()), MaxNodeGroups)
	case m.GetShareFiles() && spec.GetWorkdir() != "":
		return fmt.Errorf("multi_node.share_files and workdir exclude each other: the ranks share that already")
	case m.GetShareFiles() && (spec.GetCheckpoint().GetOwnRanks() || spec.GetCheckpoint().GetRank0Saves()):
		return fmt.Errorf("multi_node.share_files excludes checkpoint.own_ranks and rank0_saves: a checkpoint has the files of all ranks")
	case m.GetHoldMs() < 0 || m.GetHoldMs() > MaxHoldMS:
		return fmt.Errorf("multi_node.hold_ms %d must be from 0 to %d", m.GetHoldMs(), MaxHoldMS)
	case spec.GetResources().GetGpuRequest().GetAuto():
		return fmt.Errorf("resources.gpu_request.auto learns from the first tasks of an array, and the ranks of a multi-node job start together: give it a share_milli")
	}
	if _, ok := volleyv1.GangEnd_name[int32(m.GetEnd())]; !ok {
		return fmt.Errorf("multi_node.end %s is not known", m.GetEnd())
	}
	for n, g := range m.GetGroups() {
		field := GroupField(n)
		switch {
		case g.GetCount() == 0:
			return fmt.Errorf("%scount is 0: it names no node", field)
		case uint64(g.GetFirst())+uint64(g.GetCount()) > uint64(m.GetNodes()):
			return fmt.Errorf("%sfirst %d and count %d go beyond the last node, which is %d", field, g.GetFirst(), g.GetCount(), m.GetNodes()-1)
		case g.GetHostOnly() && (len(g.GetCommand()) > 0 || g.GetRun() != ""):
			return fmt.Errorf("%shost_only runs nothing by itself: it takes no command and no run", field)
		case g.GetResources().GetGpuRequest().GetAuto():
			return fmt.Errorf("%sresources.gpu_request.auto learns from the first tasks of an array: give it a share_milli", field)
		}
	}
	return checkEveryNode(spec)
}

// GroupField returns the prefix of the field names of group n.
func GroupField(n int) string { return fmt.Sprintf("multi_node.groups[%d].", n) }

// checkEveryNode requires a program for each node, and one that ends the job.
func checkEveryNode(spec *volleyv1.JobSpec) error {
	m := spec.GetMultiNode()
	idle, least := true, MinNodes(m)
	for node := range m.GetNodes() {
		command, run, only := RankCommand(spec, node)
		switch {
		case only && node == m.GetMainNode() && m.GetEnd() == volleyv1.GangEnd_GANG_END_MAIN:
			return fmt.Errorf("multi_node.main_node %d runs nothing (host_only), but the job ends with it", node)
		case only:
		case len(command) == 0 && run == "":
			return fmt.Errorf("multi_node: node %d has neither command nor run: give one to the job or to a group of that node", node)
		case node < least: // the other nodes are not in every attempt
			idle = false
		}
	}
	if idle {
		return fmt.Errorf("multi_node.groups: all required nodes are host_only: nothing would run, and the job would never end")
	}
	return nil
}
