// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"cmp"
	"math/bits"
	"slices"

	"github.com/volley-batch/volley/coordinator/state"
)

// chooseWorkers is greedy: an early node group can take the only workers that suit a later
// one. This file has the fallback. With one node per worker it is an exact maximum flow from
// groups to workers; where nodes may share workers it is backtracking, bounded by
// maxMultiNodeSteps.

// maxMultiNodeSteps bounds the search of one Plan.
const maxMultiNodeSteps = 10_000

// maxFlowGroups is the number of bits in workerClass.mask.
const maxFlowGroups = 64

// roomFunc returns a worker's room at some time, and the results of backfillRoom for it.
type roomFunc func(w *state.Worker) (room state.Room, left *state.Room, open bool)

func (r *round) roomNowFor(j *state.Job) roomFunc {
	return func(w *state.Worker) (state.Room, *state.Room, bool) {
		left, open := r.backfillRoom(j, w)
		return w.Room(), left, open
	}
}

func emptyRoom(w *state.Worker) (state.Room, *state.Room, bool) { return w.EmptyRoom(), nil, true }

// roomAt returns the room that the worker is expected to have at a time (Unix milliseconds).
func (r *round) roomAt(w *state.Worker, at int64) state.Room {
	room := w.Room()
	for _, e := range r.slotReleases(w) {
		if e.at > at {
			return room
		}
		addRoom(&room, e)
	}
	return w.EmptyRoom()
}

// searchPlacement looks for a placement that chooseWorkers has missed. It returns nil if
// there is none, or none was found within maxMultiNodeSteps.
func (r *round) searchPlacement(j *state.Job, n uint32, not []uint32, of roomFunc) map[uint32][]uint32 {
	parts := nodeGroupsOf(j, n)
	if len(parts) < 2 {
		return nil // chooseWorkers is exact for a single group
	}
	if parts[0].shareWorkers {
		return r.placeByBacktracking(j, parts, n, not, of)
	}
	return r.placeByMaxFlow(j, parts, not, of)
}

// workerClass is the workers that have room for the same node groups. Bit i of mask stands
// for group i.
type workerClass struct {
	mask       uint64
	candidates []candidate
	free       int
	used       []int // by group
}

// placeByMaxFlow gives every node a worker of its own, or returns nil if that is impossible.
func (r *round) placeByMaxFlow(j *state.Job, parts []nodeGroup, not []uint32, of roomFunc) map[uint32][]uint32 {
	if len(parts) > maxFlowGroups {
		r.p.multiNodeSearchesGivenUp++
		return nil
	}
	classes := r.classifyWorkers(j, parts, not, of)
	for i := range parts {
		for range parts[i].numbers {
			if !augment(classes, i, len(parts)) {
				return nil
			}
		}
	}
	chosen := map[uint32][]uint32{}
	for i := range parts {
		p := &parts[i]
		var spots []candidate
		quota := map[uint64]int{}
		for _, c := range classes {
			if quota[c.mask] = c.used[i]; c.used[i] > 0 {
				spots = append(spots, c.candidates...)
			}
		}
		r.sortCandidates(j, p, spots, nil)
		mask := map[uint32]*workerClass{}
		for _, c := range classes {
			for _, s := range c.candidates {
				mask[s.w.Num] = c
			}
		}
		var got []candidate
		for _, s := range spots {
			c := mask[s.w.Num]
			if quota[c.mask] == 0 {
				continue
			}
			quota[c.mask]--
			got = append(got, s)
			c.candidates = slices.DeleteFunc(c.candidates, func(o candidate) bool { return o.w == s.w })
		}
		sortByZone(got)
		for k, s := range got {
			chosen[s.w.Num] = []uint32{p.numbers[k]}
		}
	}
	return chosen
}

// classifyWorkers partitions the workers by the groups that they have room for.
func (r *round) classifyWorkers(j *state.Job, parts []nodeGroup, not []uint32, roomOf roomFunc) []*workerClass {
	var classes []*workerClass
	of := map[uint64]*workerClass{}
	for _, w := range r.s.Workers() {
		r.workerVisits++
		room, left, open := roomOf(w)
		if !open || slices.Contains(not, w.Num) {
			continue
		}
		mask := uint64(0)
		for i := range parts {
			if p := &parts[i]; r.mayHostGroup(j, w, p) && p.countFitting(&room) > 0 && (left == nil || p.countFitting(left) > 0) {
				mask |= 1 << i
			}
		}
		if mask == 0 {
			continue
		}
		c := of[mask]
		if c == nil {
			c = &workerClass{mask: mask, used: make([]int, len(parts))}
			of[mask] = c
			classes = append(classes, c)
		}
		c.candidates = append(c.candidates, candidate{w: w, n: 1, freeCPUMilli: room.CPUMilli, lastResort: r.p.avoid[w.Num]})
		c.free++
	}
	// Use the least versatile workers first.
	slices.SortFunc(classes, func(a, b *workerClass) int {
		return cmp.Or(cmp.Compare(bits.OnesCount64(a.mask), bits.OnesCount64(b.mask)), cmp.Compare(a.mask, b.mask))
	})
	return classes
}

// augment finds a worker for one more node of group p, moving nodes of other groups if
// necessary (Ford and Fulkerson, 1956).
func augment(classes []*workerClass, p, parts int) bool {
	type step struct {
		from int
		via  *workerClass
	}
	came := make([]step, parts) // how a group was reached: its node there makes room for from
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
			for o := range parts {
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

// placeByBacktracking assigns nodes to workers that they may share, one by one, and
// backtracks at dead ends.
func (r *round) placeByBacktracking(j *state.Job, parts []nodeGroup, n uint32, not []uint32, of roomFunc) map[uint32][]uint32 {
	t := backtracker{r: r, j: j, groups: parts, groupOfNode: make([]int, n), workerOfNode: make([]int, n)}
	for i := range parts {
		for _, k := range parts[i].numbers {
			t.groupOfNode[k] = i
		}
	}
	for _, w := range r.s.Workers() {
		if r.workerVisits++; slices.Contains(not, w.Num) || !slices.ContainsFunc(parts, func(p nodeGroup) bool { return r.mayHostGroup(j, w, &p) }) {
			continue
		}
		room, left, open := of(w)
		if !open {
			continue
		}
		s := sharedWorker{w: w, room: room}
		if s.whole = s.room.Fits(state.Shape{Exclusive: true}) > 0; left != nil {
			scratch := *left
			s.left = &scratch
		}
		t.workers = append(t.workers, s)
	}
	slices.SortStableFunc(t.workers, func(a, b sharedWorker) int {
		return cmp.Or(b2i(r.p.avoid[a.w.Num])-b2i(r.p.avoid[b.w.Num]), cmp.Compare(a.room.CPUMilli, b.room.CPUMilli), cmp.Compare(a.room.Memory, b.room.Memory))
	})
	for i := range parts {
		if !t.hasRoomForGroup(i, 0) {
			return nil
		}
	}
	if !t.placeFrom(0) {
		if t.outOfSteps {
			r.p.multiNodeSearchesGivenUp++
		}
		return nil
	}
	chosen := map[uint32][]uint32{}
	for _, s := range t.workers {
		if len(s.numbers) > 0 {
			chosen[s.w.Num] = s.numbers
		}
	}
	return chosen
}

// backtracker is the state of one placeByBacktracking.
type backtracker struct {
	r            *round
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
		if p.shape.Exclusive && !s.whole || !t.r.mayHostGroup(t.j, s.w, p) || !canShareLease(t.j, p, s.numbers) {
			continue
		}
		if t.r.searchSteps++; t.r.searchSteps > maxMultiNodeSteps {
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
		if s := &t.workers[k]; (!p.shape.Exclusive || s.whole) && t.r.mayHostGroup(t.j, s.w, p) && canShareLease(t.j, p, s.numbers) {
			t.r.searchSteps++
			have += int(min(open.countFitting(&s.room), uint64(need)))
		}
	}
	return have >= need
}

// earliestBySearch is earliestReservation for node groups that compete for workers. It
// bisects the expected releases for the first time at which searchPlacement succeeds.
func (r *round) earliestBySearch(l *reservation, j *state.Job, parts []nodeGroup) *reservation {
	if len(parts) < 2 {
		return nil
	}
	find := func(of roomFunc) map[uint32][]uint32 {
		return r.searchPlacement(j, j.MultiNode().LeastNodes(), nil, of)
	}
	chosen := find(emptyRoom)
	if chosen == nil {
		return nil
	}
	l.at = forever
	var times []int64
	for _, w := range r.s.Workers() {
		if w.Status != state.NodeReady {
			continue
		}
		for _, e := range r.slotReleases(w) {
			if e.at != forever {
				times = append(times, e.at)
			}
		}
	}
	slices.Sort(times)
	times = slices.Compact(times)
	for lo, hi := 0, len(times); lo < hi; {
		mid := (lo + hi) / 2
		c := find(func(w *state.Worker) (state.Room, *state.Room, bool) { return r.roomAt(w, times[mid]), nil, true })
		if c != nil {
			chosen, l.at, hi = c, times[mid], mid
		} else {
			lo = mid + 1
		}
	}
	for num, numbers := range chosen {
		l.spareRoom[num] = nil
		for _, n := range numbers {
			l.nodesByWorker[num] = append(l.nodesByWorker[num], nodeGroup{shape: j.NodeShape(n), ranksPerNode: j.MultiNode().RanksPerNode()})
		}
		if l.at == forever {
			continue
		}
		room, alone := r.roomAt(r.s.Worker(num), l.at), false
		for _, p := range l.nodesByWorker[num] {
			p.allocateNode(&room)
			alone = alone || p.shape.Exclusive
		}
		if !alone {
			l.spareRoom[num] = &room
		}
	}
	return l
}
