// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"slices"

	"github.com/volley-batch/volley/coordinator/state"
)

// nodeGroup is the nodes of a multi-node job that have the same shape.
type nodeGroup struct {
	shape state.Shape
	// numbers are the nodes' numbers within the job.
	numbers      []uint32
	ranksPerNode uint64 // ranks of each
	// shareWorkers allows several nodes on one worker.
	shareWorkers bool
}

// nodeGroupsOf groups the first n nodes of a multi-node job by shape.
func nodeGroupsOf(j *state.Job, n uint32) []nodeGroup {
	m := j.Spec.GetMultiNode()
	all := nodeGroup{shape: j.Shape, ranksPerNode: j.MultiNode().RanksPerNode(), shareWorkers: m.GetShareWorkers()}
	var groups []nodeGroup
	for i := range n {
		p := all
		if len(m.GetGroups()) > 0 {
			p.shape = j.NodeShape(i)
		}
		k := slices.IndexFunc(groups, func(o nodeGroup) bool { return o.shape == p.shape })
		if k < 0 {
			k = len(groups)
			groups = append(groups, p)
		}
		groups[k].numbers = append(groups[k].numbers, i)
	}
	return groups
}

// nodeShape is the least that one node of the group needs for all its ranks.
func (p *nodeGroup) nodeShape() state.Shape {
	t := p.shape
	t.CPUMilli *= int64(p.ranksPerNode)
	t.GPU *= int64(p.ranksPerNode)
	return t
}

// countFitting returns how many nodes of the group fit into the room.
func (p *nodeGroup) countFitting(room *state.Room) uint64 {
	t := p.shape
	if t.Exclusive {
		if room.Fits(state.Shape{Exclusive: true}) == 0 {
			return 0
		}
		t.Exclusive = false // exclusive to the job, not to each rank
	}
	n := room.Fits(t) / p.ranksPerNode
	if !p.shareWorkers {
		n = min(n, 1)
	}
	if n > 0 && t.GPU > 1 && t.Share < state.WholeDevice {
		// Each rank needs shares of several devices. Allocating rank by rank may leave the free
		// shares all on one device, so try it.
		scratch := *room
		for k := range n {
			if _, ok := p.allocateNode(&scratch); !ok {
				return k
			}
		}
	}
	return n
}

// allocateNode subtracts one node of the group from the room and returns the devices of its
// ranks.
func (p *nodeGroup) allocateNode(room *state.Room) (devices []uint32, ok bool) {
	t := p.shape
	t.Exclusive = false
	for range p.ranksPerNode {
		d, ok := room.Take(t)
		if !ok {
			return nil, false
		}
		devices = append(devices, d...)
	}
	return devices, true
}

// canShareLease reports whether nodes of the group can join the given nodes in one lease,
// which has only one kind of device.
func canShareLease(j *state.Job, p *nodeGroup, numbers []uint32) bool {
	for _, n := range numbers {
		t := j.NodeShape(n)
		if t.GPU > 0 && p.shape.GPU > 0 && (t.Share != p.shape.Share || t.DeviceMemory != p.shape.DeviceMemory || t.Model != p.shape.Model || t.Profile != p.shape.Profile) {
			return false
		}
	}
	return true
}
