// SPDX-License-Identifier: Apache-2.0

package sharding

import (
	"slices"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Limits of a multi-node job, shared by the job file, the API and the state.
const (
	MaxNodes        = 4096
	MaxRanksPerNode = 1024
	MaxRanks        = 1 << 16
	MaxNodeGroups   = 64
	MaxHoldMS       = 24 * 3600 * 1000
)

// MinNodes returns the smallest number of nodes with which an attempt may
// start.
func MinNodes(m *volleyv1.MultiNode) uint32 {
	if m.GetMinNodes() == 0 {
		return m.GetNodes()
	}
	return m.GetMinNodes()
}

// RanksPerNode is how many processes each node of a multi-node job has.
func RanksPerNode(m *volleyv1.MultiNode) uint64 { return uint64(max(m.GetRanksPerNode(), 1)) }

// Ranks returns the size of a multi-node job: its number of ranks with the
// maximum of nodes.
func Ranks(m *volleyv1.MultiNode) uint64 { return uint64(m.GetNodes()) * RanksPerNode(m) }

// RankNode is the node that a rank runs on.
func RankNode(m *volleyv1.MultiNode, rank uint64) uint32 { return uint32(rank / RanksPerNode(m)) }

// GroupOf returns the last group that names a node, or nil if the job's own
// settings apply.
func GroupOf(m *volleyv1.MultiNode, node uint32) *volleyv1.NodeGroup {
	if i := GroupIndex(m, node); i >= 0 {
		return m.GetGroups()[i]
	}
	return nil
}

// GroupIndex returns the index of GroupOf's group, or -1.
func GroupIndex(m *volleyv1.MultiNode, node uint32) int {
	for i, g := range slices.Backward(m.GetGroups()) {
		if node >= g.GetFirst() && uint64(node) < uint64(g.GetFirst())+uint64(g.GetCount()) {
			return i
		}
	}
	return -1
}

// RankCommand is what the ranks of a node run; nothing with hostOnly.
func RankCommand(spec *volleyv1.JobSpec, node uint32) (command []string, run string, hostOnly bool) {
	g := GroupOf(spec.GetMultiNode(), node)
	switch {
	case g.GetHostOnly():
		return nil, "", true
	case len(g.GetCommand()) > 0 || g.GetRun() != "":
		return g.GetCommand(), g.GetRun(), false
	}
	return spec.GetCommand(), spec.GetRun(), false
}

// RankResources is what one rank of a node needs.
func RankResources(spec *volleyv1.JobSpec, node uint32) *volleyv1.Resources {
	if r := GroupOf(spec.GetMultiNode(), node).GetResources(); r != nil {
		return r
	}
	return spec.GetResources()
}

// MaxMultiNodePoints is the largest number of points of a sweep of multi-node jobs: the coordinator
// keeps a job for each.
const MaxMultiNodePoints = 10_000

// IsMultiNodeSweep reports whether each task of a job is a multi-node job, see volleyv1.SweepPoint.
func IsMultiNodeSweep(spec *volleyv1.JobSpec) bool {
	return spec.GetMultiNode() != nil && spec.GetSpace().GetSweep() != nil
}

// TasksAreRanks reports whether a job is one multi-node job.
func TasksAreRanks(spec *volleyv1.JobSpec) bool {
	return spec.GetMultiNode() != nil && !IsMultiNodeSweep(spec)
}

// RanksCommitTogether reports whether each rank of a job has a checkpoint directory of its own, which it commits by step.
func RanksCommitTogether(spec *volleyv1.JobSpec) bool {
	m := spec.GetMultiNode()
	return m != nil && !m.GetShareFiles() && !spec.GetCheckpoint().GetRank0Saves()
}
