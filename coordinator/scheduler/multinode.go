// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"cmp"
	"maps"
	"slices"

	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// maxMultiNodeVisits is how many workers one Plan may look at for multi-node jobs. Those
// that had no turn have theirs in the next one.
const maxMultiNodeVisits = 50_000

// planMultiNode grants the oldest job of a class of multi-node jobs if there is room for all of
// its nodes, and says whether it did. If not, the first such job gets a reservation.
func (r *round) planMultiNode(c *state.Class) bool {
	j := r.s.Job(c.Jobs()[0])
	first := !r.multiNodeWaits && len(r.waitingClasses) == 0
	if r.p.reservation != nil && r.p.reservation.key == c.Key {
		r.behindMultiNode = true // seen from all that have their turn after it
	}
	switch {
	case r.workerVisits >= maxMultiNodeVisits && !first:
		delete(r.p.blocked, c.Key)
		return false
	case r.p.blocked[c.Key] == r.p.round-1 && !slices.ContainsFunc(r.dirty, func(num uint32) bool { return r.hasRoomFor(j, num) }):
	default:
		if op := r.placeMultiNode(j); op != nil {
			r.emitMultiNodeGrant(j, op)
			return true
		}
	}
	r.p.blocked[c.Key] = r.p.round
	if first {
		r.multiNodeWaits = r.reserveMultiNode(c.Key, j)
	}
	return false
}

func (r *round) emitMultiNodeGrant(j *state.Job, op *journalv1.GangGrant) {
	if r.p.reservation != nil && r.p.reservation.job == j.ID {
		r.dropReservation()
	}
	r.consumeSpareRoomForMultiNode(j, op)
	r.emit(&journalv1.Entry{Op: &journalv1.Entry_GangGrant{GangGrant: op}})
	r.decisions += len(op.GetMembers())
}

// hasRoomFor says that the worker has room for a node of the job now.
func (r *round) hasRoomFor(j *state.Job, num uint32) bool {
	w := r.s.Worker(num)
	for _, p := range nodeGroupsOf(j, j.MultiNode().LeastNodes()) {
		if n, _ := r.nodesFittingOn(j, w, &p, nil); n > 0 {
			return true
		}
	}
	return false
}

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
	var parts []nodeGroup
	for i := range n {
		p := all
		if len(m.GetGroups()) > 0 {
			p.shape = j.NodeShape(i)
		}
		k := slices.IndexFunc(parts, func(o nodeGroup) bool { return o.shape == p.shape })
		if k < 0 {
			k = len(parts)
			parts = append(parts, p)
		}
		parts[k].numbers = append(parts[k].numbers, i)
	}
	return parts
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
		t.Exclusive = false // to the multi-node job as a whole
	}
	n := room.Fits(t) / p.ranksPerNode
	if !p.shareWorkers {
		n = min(n, 1)
	}
	if n > 0 && t.GPU > 1 && t.Share < state.WholeDevice {
		// Parts of several devices for each: one after the other may leave them where
		// the last finds no two.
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

// candidate is a worker with room for n nodes of a group.
type candidate struct {
	w            *state.Worker
	n            uint64
	freeCPUMilli int64
	// deviceDistance is the largest distance between the devices that a node would get.
	deviceDistance int64
	// lastResort is set for workers named in Scheduler.Avoid.
	lastResort bool
}

// nodesFittingOn returns how many nodes of the group fit on the worker now. Room that
// another job's reservation needs does not count, unless this job ends before. taken has the
// room that earlier groups of the job have left on workers.
func (r *round) nodesFittingOn(j *state.Job, w *state.Worker, p *nodeGroup, taken map[uint32]*state.Room) (uint64, *state.Room) {
	if !r.mayHostGroup(j, w, p) {
		return 0, nil
	}
	if t := taken[w.Num]; t != nil {
		if !p.shareWorkers {
			return 0, nil
		}
		return p.countFitting(t), t
	}
	room := w.Room()
	n := p.countFitting(&room)
	if n == 0 {
		return 0, nil
	}
	if left, open := r.backfillRoom(j, w); !open {
		return 0, nil
	} else if left != nil {
		n = min(n, p.countFitting(left))
	}
	return n, &room
}

// mayHostGroup reports whether nodes of the group may run on the worker, room aside.
func (r *round) mayHostGroup(j *state.Job, w *state.Worker, p *nodeGroup) bool {
	return w.Status == state.NodeReady && (w.Num != r.p.keptWorker || !r.keptClassDone) && j.Place.Matches(w) && !r.jobOutlivesWorker(j, w) && (!w.HasDevices() || !r.groupKeepsOffDevices(j, p))
}

// groupKeepsOffDevices reports whether a group without GPUs must stay off workers with GPUs,
// because the other workers could hold all of it.
func (r *round) groupKeepsOffDevices(j *state.Job, p *nodeGroup) bool {
	if p.shape.GPU > 0 || r.s.Queue(j.Spec.GetQueue()).GetCpuOnGpuNodes() {
		return false
	}
	key := nodeGroupKey{j.ID, p.shape, len(p.numbers)}
	off, known := r.groupsOffDevices[key]
	if known {
		return off
	}
	could := uint64(0)
	for _, w := range r.s.Workers() {
		if r.workerVisits++; w.Status != state.NodeReady || w.HasDevices() || !j.Place.Matches(w) {
			continue
		}
		whole := w.EmptyRoom()
		if could += p.countFitting(&whole); could >= uint64(key.nodes) {
			break
		}
	}
	if r.groupsOffDevices == nil {
		r.groupsOffDevices = map[nodeGroupKey]bool{}
	}
	off = could >= uint64(key.nodes)
	r.groupsOffDevices[key] = off
	return off
}

type nodeGroupKey struct {
	job   uint64
	shape state.Shape
	nodes int
}

// placeMultiNode finds workers for all ranks of the job: as many nodes as there is room for,
// where it is elastic. nil: there is no room.
func (r *round) placeMultiNode(j *state.Job) *journalv1.GangGrant {
	g := j.MultiNode()
	most := j.Spec.GetMultiNode().GetNodes()
	if op := r.placeNodes(j, most); op != nil || g.LeastNodes() == most {
		return op
	}
	op := r.placeNodes(j, g.LeastNodes())
	if op == nil {
		return nil
	}
	for lo, hi := g.LeastNodes(), most-1; lo < hi; {
		mid := (lo + hi + 1) / 2
		if more := r.placeNodes(j, mid); more != nil {
			op, lo = more, mid
		} else {
			hi = mid - 1
		}
	}
	return op
}

func (r *round) placeNodes(j *state.Job, n uint32) *journalv1.GangGrant {
	// Rooms are counted by shape and then filled rank by rank. Where that comes out
	// differently, as with devices in odd parts, it is tried without the worker.
	var not []uint32
	for range 4 {
		chosen, never := r.chooseWorkers(j, n, not)
		if chosen == nil && !never {
			chosen = r.searchPlacement(j, n, not, r.roomNowFor(j))
		}
		if chosen == nil {
			return nil
		}
		op, bad := r.buildMultiNodeGrant(j, n, chosen)
		if op != nil {
			return op
		}
		not = append(not, bad)
	}
	return nil
}

// chooseWorkers assigns the first n nodes to workers greedily, group by group, skipping the
// workers in not. It returns node numbers by worker. If it fails, never says that an
// exhaustive search would fail too.
func (r *round) chooseWorkers(j *state.Job, n uint32, not []uint32) (chosen map[uint32][]uint32, never bool) {
	chosen = map[uint32][]uint32{}
	taken := map[uint32]*state.Room{}
	parts := nodeGroupsOf(j, n)
	r.sortScarceFirst(j, parts)
	for i := range parts {
		p := &parts[i]
		var spots []candidate
		total := uint64(0)
		r.s.EachWithRoom(p.nodeShape(), false, r.groupKeepsOffDevices(j, p), func(w *state.Worker) bool {
			r.workerVisits++
			if slices.Contains(not, w.Num) {
				return true
			}
			fit, room := r.nodesFittingOn(j, w, p, taken)
			if fit == 0 || !canShareLease(j, p, chosen[w.Num]) {
				return true
			}
			total += fit
			spots = append(spots, candidate{w: w, n: fit, freeCPUMilli: room.CPUMilli, lastResort: r.p.avoid[w.Num]})
			return true
		})
		if total < uint64(len(p.numbers)) {
			return nil, i == 0
		}
		for _, s := range r.pickCandidates(j, p, spots, taken) {
			for range s.n {
				k := len(chosen[s.w.Num])
				chosen[s.w.Num] = append(chosen[s.w.Num][:k:k], p.numbers[0])
				p.numbers = p.numbers[1:]
			}
			if i+1 == len(parts) {
				continue
			}
			room := taken[s.w.Num]
			if room == nil {
				free := s.w.Room()
				room = &free
				taken[s.w.Num] = room
			}
			for range s.n {
				p.allocateNode(room)
			}
		}
	}
	return chosen, false
}

// sortScarceFirst puts the groups first that the fewest workers could ever hold.
func (r *round) sortScarceFirst(j *state.Job, parts []nodeGroup) {
	if len(parts) < 2 {
		return
	}
	could := map[state.Shape]int{}
	for i := range parts {
		for _, w := range r.s.Workers() {
			r.workerVisits++
			if whole := w.EmptyRoom(); r.mayHostGroup(j, w, &parts[i]) && parts[i].countFitting(&whole) > 0 {
				could[parts[i].shape]++
			}
		}
	}
	slices.SortStableFunc(parts, func(a, b nodeGroup) int { return cmp.Compare(could[a.shape], could[b.shape]) })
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

// maxDistanceChecks is the largest number of candidates for which device distances are
// compared.
const maxDistanceChecks = 256

// pickCandidates picks the workers for a group. It prefers, in this order: the zone with the
// least room that holds the whole group; few workers, if nodes may share them; devices near
// each other; and the fullest workers, to keep room for large jobs (the emptiest, if the job
// is to be spread).
func (r *round) pickCandidates(j *state.Job, p *nodeGroup, spots []candidate, taken map[uint32]*state.Room) []candidate {
	want := uint64(len(p.numbers))
	r.sortCandidates(j, p, spots, taken)
	var got uint64
	for i := range spots {
		spots[i].n = min(spots[i].n, want-got)
		if got += spots[i].n; got == want {
			spots = spots[:i+1]
			break
		}
	}
	sortByZone(spots)
	return spots
}

// sortByZone sorts by zone and worker, so that nodes with adjacent numbers are close to each
// other.
func sortByZone(spots []candidate) {
	slices.SortStableFunc(spots, func(a, b candidate) int {
		return cmp.Or(cmp.Compare(a.w.Zone(), b.w.Zone()), cmp.Compare(a.w.Num, b.w.Num))
	})
}

func (r *round) sortCandidates(j *state.Job, p *nodeGroup, spots []candidate, taken map[uint32]*state.Room) {
	want := uint64(len(p.numbers))
	rank := rankZones(spots, want)
	if p.shape.GPU*int64(p.ranksPerNode) > 1 && len(spots) <= maxDistanceChecks {
		for i := range spots {
			room := spots[i].w.Room()
			if t := taken[spots[i].w.Num]; t != nil {
				room = *t
			}
			devices, _ := p.allocateNode(&room)
			spots[i].deviceDistance = maxDeviceDistance(spots[i].w, devices)
		}
	}
	spread := j.Spec.GetPlacement().GetStrategy() == volleyv1.PlacementStrategy_PLACEMENT_STRATEGY_SPREAD
	slices.SortFunc(spots, func(a, b candidate) int {
		free := cmp.Compare(a.freeCPUMilli, b.freeCPUMilli)
		if spread {
			free = -free
		}
		return cmp.Or(b2i(a.lastResort)-b2i(b.lastResort), cmp.Compare(rank[a.w.Zone()], rank[b.w.Zone()]),
			cmp.Compare(min(b.n, want), min(a.n, want)), cmp.Compare(a.deviceDistance, b.deviceDistance), free, cmp.Compare(a.w.Num, b.w.Num))
	})
}

// rankZones ranks zones: first the one that has the least room of those that have
// enough, then the others by how much they have.
func rankZones(spots []candidate, want uint64) map[string]int {
	total := map[string]uint64{}
	for _, s := range spots {
		if !s.lastResort {
			total[s.w.Zone()] += s.n
		}
	}
	names := slices.Sorted(maps.Keys(total))
	slices.SortStableFunc(names, func(a, b string) int {
		x, y := total[a], total[b]
		if x >= want && y >= want {
			return cmp.Compare(x, y)
		}
		return cmp.Compare(y, x)
	})
	rank := map[string]int{}
	for i, z := range names {
		rank[z] = i - len(names)
	}
	return rank
}

// maxDeviceDistance returns the largest distance between two of the devices.
func maxDeviceDistance(w *state.Worker, devices []uint32) (far int64) {
	const unknown = 7 // across NUMA nodes
	table := w.Devices()
	for n, a := range devices {
		for _, b := range devices[:n] {
			switch d := table[a].Info.GetDistance(); {
			case a == b:
			case int(b) < len(d):
				far = max(far, int64(d[b]))
			default:
				far = max(far, unknown)
			}
		}
	}
	return far
}

// buildMultiNodeGrant turns the chosen workers into a grant and assigns devices. If the nodes of
// a worker do not fit after all, it returns nil and that worker.
func (r *round) buildMultiNodeGrant(j *state.Job, n uint32, chosen map[uint32][]uint32) (op *journalv1.GangGrant, bad uint32) {
	op = &journalv1.GangGrant{Job: j.ID, Attempt: j.MultiNode().Attempt + 1, Nodes: n}
	per := j.MultiNode().RanksPerNode()
	for _, num := range slices.Sorted(maps.Keys(chosen)) {
		w := r.s.Worker(num)
		m := &journalv1.GangMember{NodeId: w.NodeID(), Numbers: chosen[num]}
		slices.Sort(m.Numbers)
		room := w.Room()
		for _, node := range m.GetNumbers() {
			p := nodeGroup{shape: j.NodeShape(node), ranksPerNode: per}
			devices, ok := p.allocateNode(&room)
			if !ok {
				return nil, num
			}
			m.Devices = append(m.Devices, devices...)
		}
		op.Members = append(op.Members, m)
	}
	return op, 0
}

func b2i(b bool) int {
	if b {
		return 1
	}
	return 0
}
