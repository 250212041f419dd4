// SPDX-License-Identifier: Apache-2.0

package multinode

import (
	"math"
	"slices"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Layout is the nodes and ranks of one attempt, and which of them a lease has. Ranks are numbered
// node by node.
type Layout struct {
	Attempt      uint32
	Nodes        uint32   // of the whole attempt
	NodesHere    []uint32 // numbers of the lease's nodes
	RanksPerNode uint32
	MainNode     uint32
}

// NewLayout returns the layout that a grant describes.
func NewLayout(spec *volleyv1.JobSpec, g *volleyv1.Grant) Layout {
	return Layout{
		Attempt: g.GetAttempt(), Nodes: g.GetGang().GetNodes(), NodesHere: g.GetGang().GetNumbers(),
		RanksPerNode: max(1, spec.GetMultiNode().GetRanksPerNode()), MainNode: spec.GetMultiNode().GetMainNode(),
	}
}

// RanksHere is how many ranks the lease has.
func (l *Layout) RanksHere() int { return len(l.NodesHere) * int(l.RanksPerNode) }

// WorldSize is how many ranks the attempt has.
func (l *Layout) WorldSize() uint32 { return l.Nodes * l.RanksPerNode }

// NodeOf is the number of a rank's node.
func (l *Layout) NodeOf(rank uint64) uint32 { return uint32(rank / uint64(l.RanksPerNode)) }

// RankAt returns the lease's rank at a position from 0 to RanksHere-1.
func (l *Layout) RankAt(position int) uint64 {
	perNode := int(l.RanksPerNode)
	return uint64(l.NodesHere[position/perNode])*uint64(perNode) + uint64(position%perNode)
}

// HasNode reports whether the node belongs to the lease.
func (l *Layout) HasNode(node uint32) bool { return slices.Contains(l.NodesHere, node) }

// Fence returns the smallest lease id of an attempt. It is the same for all ranks, and larger than that of
// any earlier attempt.
func Fence(start *volleyv1.GangStart) uint64 {
	first := uint64(math.MaxUint64)
	for _, n := range start.GetNodes() {
		first = min(first, n.GetLeaseId())
	}
	return first
}
