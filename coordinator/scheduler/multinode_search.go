// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"slices"

	"github.com/volley-batch/volley/coordinator/state"
)

// maxMultiNodeSteps bounds the search of one Plan.
const maxMultiNodeSteps = 10_000

// maxFlowGroups is the number of bits in workerClass.mask.
const maxFlowGroups = 64

// workerClass is the workers that have room for the same node groups. Bit i of mask stands
// for group i.
type workerClass struct {
	mask       uint64
	candidates []candidate
	free       int
	used       []int // by group
}

// augment finds a worker for one more node of group p, moving nodes of other groups if
// necessary (Ford and Fulkerson, 1956).
func augment(classes []*workerClass, p, groups int) bool {
	type step struct {
		from int
		via  *workerClass
	}
	came := make([]step, groups) // how each group was reached: moving one of its nodes out of via makes room for from
	seen := uint64(1) << p
	for queue := []int{p}; len(queue) > 0; queue = queue[1:] {
		q := queue[0]
		for _, c := range classes {
			if c.mask>>q&1 == 0 {
				continue
			}
			if c.free > 0 {
				c.free--
				c.used[q]++
				for q != p {
					s := came[q]
					s.via.used[q]--
					s.via.used[s.from]++
					q = s.from
				}
				return true
			}
			for o := range groups {
				if c.used[o] > 0 && seen>>o&1 == 0 {
					seen |= 1 << o
					came[o] = step{from: q, via: c}
					queue = append(queue, o)
				}
			}
		}
	}
	return false
}

// sharedWorker is a worker that several nodes of a multi-node job may share.
type sharedWorker struct {
	w       *state.Worker
	room    state.Room
	left    *state.Room // of a reservation
	whole   bool        // nothing else is on it
	numbers []uint32
}

// backtracker is the state of one placeByBacktracking.
type backtracker struct {
	placer       *multiNodePlacer
	j            *state.Job
	groups       []nodeGroup
	workers      []sharedWorker
	groupOfNode  []int // indexes into groups
	workerOfNode []int // indexes into workers
	outOfSteps   bool  // maxMultiNodeSteps was reached
}

// placeFrom places node i and all later ones. It goes in order of number, as buildMultiNodeGrant
// does.
func (t *backtracker) placeFrom(i int) bool {
	if i == len(t.groupOfNode) {
		return true
	}
	p := &t.groups[t.groupOfNode[i]]
	first := 0
	if i > 0 && t.groupOfNode[i-1] == t.groupOfNode[i] {
		first = t.workerOfNode[i-1] // nodes that need the same may be exchanged
	} else if !t.hasRoomForGroup(t.groupOfNode[i], i) {
		return false
	}
	for k := first; k < len(t.workers) && !t.outOfSteps; k++ {
		s := &t.workers[k]
		if p.shape.Exclusive && !s.whole || !t.placer.mayHostGroup(t.j, s.w, p) || !canShareLease(t.j, p, s.numbers) {
			continue
		}
		if t.placer.searchSteps++; t.placer.searchSteps > maxMultiNodeSteps {
			t.outOfSteps = true
			break
		}
		was := *s
		if _, ok := p.allocateNode(&s.room); !ok {
			*s = was
			continue
		}
		if s.left != nil {
			left := *s.left
			if _, ok := p.allocateNode(&left); !ok {
				*s = was
				continue
			}
			s.left = &left
		}
		s.numbers = append(slices.Clip(s.numbers), uint32(i))
		if t.workerOfNode[i] = k; t.placeFrom(i + 1) {
			return true
		}
		*s = was
	}
	return false
}

// hasRoomForGroup reports whether the group's nodes with numbers from `from` on would fit if
// no other group needed room.
func (t *backtracker) hasRoomForGroup(part, from int) bool {
	p, need := &t.groups[part], 0
	for _, of := range t.groupOfNode[from:] {
		need += b2i(of == part)
	}
	open := *p
	open.shape.Exclusive = false
	have := 0
	for k := range t.workers {
		if have >= need {
			break
		}
		if s := &t.workers[k]; (!p.shape.Exclusive || s.whole) && t.placer.mayHostGroup(t.j, s.w, p) && canShareLease(t.j, p, s.numbers) {
			t.placer.searchSteps++
			have += int(min(open.countFitting(&s.room), uint64(need)))
		}
	}
	return have >= need
}
