// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"cmp"
	"maps"
	"math/bits"
	"slices"

	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
)

// multiNodePlacer finds workers for all nodes of a multi-node job: now, or as soon as possible.
//
// It tries chooseWorkers first, which is greedy: an early node group can take the only workers that
// suit a later one. The fallback is searchPlacement. With one node per worker that is an exact
// maximum flow from groups to workers; where nodes may share workers it is backtracking, bounded
// by maxMultiNodeSteps.
type multiNodePlacer struct {
	s            *state.State
	forecast     *forecast
	reservations *reservations

	// keepsQuotas: exclusive nodes stay off workers that are too large for what is left of a quota. Outside of
	// Plan the question is what could ever start.
	keepsQuotas bool
	// avoid has the workers that are used only as a last resort, see Scheduler.Avoid.
	avoid map[uint32]bool
	// onlyPermanent leaves out the launched workers, and those to avoid.
	onlyPermanent bool
	// searchesGivenUp counts the searches that were cut off, see maxMultiNodeSteps.
	searchesGivenUp uint64

	// workerVisits counts the workers examined in this Plan, see maxMultiNodeVisits; searchSteps
	// counts its steps of backtracking.
	workerVisits, searchSteps int
	// groupsOffDevices caches groupKeepsOffDevices for one Plan.
	groupsOffDevices map[nodeGroupKey]bool
}

// newPlacer returns a placer that knows no reservations, for use outside of Plan.
func newPlacer(s *state.State) *multiNodePlacer {
	f := &forecast{s: s, estimator: Estimate}
	return &multiNodePlacer{s: s, forecast: f, reservations: &reservations{s: s, forecast: f}}
}

// begin starts a Plan.
func (pl *multiNodePlacer) begin(s *state.State) {
	pl.s, pl.workerVisits, pl.searchSteps, pl.groupsOffDevices, pl.keepsQuotas = s, 0, 0, nil, true
}

// place finds workers for all ranks of the job; for an elastic job, for as many nodes as fit. nil:
// there is no room. All nodes are in one pool, the first that has room.
func (pl *multiNodePlacer) place(j *state.Job) *journalv1.GangGrant {
	for in := range inEachPool(pl.s, j) {
		if op := pl.placeInPool(in); op != nil {
			return op
		}
	}
	return nil
}

func (pl *multiNodePlacer) placeInPool(j *state.Job) *journalv1.GangGrant {
	multi := j.MultiNode()
	quota, _ := pl.s.QuotaLeft(j)
	if pl.keepsQuotas {
		quota = pl.reservations.quotas.tasksLeft(j)
	}
	most := uint32(min(uint64(j.Spec.GetMultiNode().GetNodes()), quota/multi.RanksPerNode()))
	if most < multi.LeastNodes() {
		return nil
	}
	if op := pl.placeNodes(j, most); op != nil || multi.LeastNodes() == most {
		return op
	}
	op := pl.placeNodes(j, multi.LeastNodes())
	if op == nil {
		return nil
	}
	for lo, hi := multi.LeastNodes(), most-1; lo < hi; {
		mid := (lo + hi + 1) / 2
		if more := pl.placeNodes(j, mid); more != nil {
			op, lo = more, mid
		} else {
			hi = mid - 1
		}
	}
	return op
}

// placeNodes takes launched workers only if the permanent ones cannot hold all n nodes. The search among these
// leaves half of the steps for that among all.
func (pl *multiNodePlacer) placeNodes(j *state.Job, n uint32) *journalv1.GangGrant {
	if pl.s.MixesLaunchedWorkers() && pl.searchSteps < maxMultiNodeSteps/2 {
		pl.onlyPermanent = true
		op := pl.findGrant(j, n)
		pl.onlyPermanent, pl.searchSteps = false, min(pl.searchSteps, maxMultiNodeSteps/2)
		if op != nil {
			return op
		}
	}
	return pl.findGrant(j, n)
}

func (pl *multiNodePlacer) findGrant(j *state.Job, n uint32) *journalv1.GangGrant {
	// Room is counted by shape, but allocated rank by rank. If the two disagree for a worker, as
	// with odd shares of devices, try again without it.
	var not []uint32
	for range 4 {
		chosen, never := pl.chooseWorkers(j, n, not)
		if chosen == nil && !never {
			chosen = pl.searchPlacement(j, n, not, pl.roomNowFor(j))
		}
		if chosen == nil {
			return nil
		}
		op, bad := buildMultiNodeGrant(pl.s, j, n, chosen)
		if op != nil && !pl.s.Quotas().AllowsMultiNodeGrant(j, op) {
			return nil // its exclusive nodes are larger than the quota was asked for
		}
		if op != nil {
			return op
		}
		not = append(not, bad)
	}
	return nil
}

// buildMultiNodeGrant turns the chosen workers into a grant and assigns devices. If the nodes of
// a worker do not fit after all, it returns nil and that worker.
func buildMultiNodeGrant(s *state.State, j *state.Job, n uint32, chosen map[uint32][]uint32) (op *journalv1.GangGrant, bad uint32) {
	op = &journalv1.GangGrant{Job: j.ID, Attempt: j.MultiNode().Attempt + 1, Nodes: n, Pool: poolField(s, j)}
	per := j.MultiNode().RanksPerNode()
	for _, num := range slices.Sorted(maps.Keys(chosen)) {
		w := s.Worker(num)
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

// chooseWorkers assigns the first n nodes to workers greedily, group by group, skipping the
// workers in not. It returns node numbers by worker. If it fails, never says that an
// exhaustive search would fail too.
func (pl *multiNodePlacer) chooseWorkers(j *state.Job, n uint32, not []uint32) (chosen map[uint32][]uint32, never bool) {
	chosen = map[uint32][]uint32{}
	taken := map[uint32]*state.Room{}
	groups := nodeGroupsOf(j, n)
	pl.sortScarceFirst(j, groups)
	for i := range groups {
		p := &groups[i]
		var candidates []candidate
		total := uint64(0)
		pl.s.EachWithRoom(p.nodeShape(), false, pl.groupKeepsOffDevices(j, p), func(w *state.Worker) bool {
			pl.workerVisits++
			if slices.Contains(not, w.Num) {
				return true
			}
			fit, room := pl.nodesFittingOn(j, w, p, taken)
			if fit == 0 || !canShareLease(j, p, chosen[w.Num]) {
				return true
			}
			total += fit
			candidates = append(candidates, candidate{w: w, n: fit, freeCPUMilli: room.CPUMilli, lastResort: pl.avoid[w.Num]})
			return true
		})
		if total < uint64(len(p.numbers)) {
			return nil, i == 0
		}
		for _, s := range pickCandidates(j, p, candidates, taken) {
			for range s.n {
				k := len(chosen[s.w.Num])
				chosen[s.w.Num] = append(chosen[s.w.Num][:k:k], p.numbers[0])
				p.numbers = p.numbers[1:]
			}
			if i+1 == len(groups) {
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
func (pl *multiNodePlacer) sortScarceFirst(j *state.Job, groups []nodeGroup) {
	if len(groups) < 2 {
		return
	}
	could := map[state.Shape]int{}
	for i := range groups {
		for _, w := range pl.s.Workers() {
			pl.workerVisits++
			if whole := w.EmptyRoom(); pl.mayHostGroup(j, w, &groups[i]) && groups[i].countFitting(&whole) > 0 {
				could[groups[i].shape]++
			}
		}
	}
	slices.SortStableFunc(groups, func(a, b nodeGroup) int { return cmp.Compare(could[a.shape], could[b.shape]) })
}

// hasRoomFor reports whether the worker has room for a node of the job now.
func (pl *multiNodePlacer) hasRoomFor(j *state.Job, num uint32) bool {
	w := pl.s.Worker(num)
	if pl.s.Pools().HasChoice(j) {
		return true // the worker may have freed the limit of a pool that has room elsewhere
	}
	for _, p := range nodeGroupsOf(j, j.MultiNode().LeastNodes()) {
		if n, _ := pl.nodesFittingOn(j, w, &p, nil); n > 0 {
			return true
		}
	}
	return false
}

// nodesFittingOn returns how many nodes of the group fit on the worker now. Room that
// another job's reservation needs does not count, unless this job ends before. taken has the
// room that earlier groups of the job have left on workers.
func (pl *multiNodePlacer) nodesFittingOn(j *state.Job, w *state.Worker, p *nodeGroup, taken map[uint32]*state.Room) (uint64, *state.Room) {
	if !pl.mayHostGroup(j, w, p) {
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
	if left, open := pl.reservations.backfillRoom(j, w); !open {
		return 0, nil
	} else if left != nil {
		n = min(n, p.countFitting(left))
	}
	return n, &room
}

// mayHostGroup reports whether nodes of the group may run on the worker, room aside.
func (pl *multiNodePlacer) mayHostGroup(j *state.Job, w *state.Worker, p *nodeGroup) bool {
	if pl.onlyPermanent && (w.IsLaunched() || pl.avoid[w.Num]) {
		return false
	}
	return w.Status == state.NodeReady && !pl.reservations.kept.isClosed(w.Num) && !keepsRoom(pl.s, w) && pl.suitsGroup(j, w, p) &&
		(!pl.keepsQuotas || pl.reservations.quotas.allowsShapeOn(j, p.shape, w))
}

// suitsGroup is mayHostGroup whatever the worker is kept for.
func (pl *multiNodePlacer) suitsGroup(j *state.Job, w *state.Worker, p *nodeGroup) bool {
	if w.HasFullDisk() {
		return false
	}
	return j.Place.Matches(w) && !jobOutlivesWorker(pl.s, j, w) && (!w.HasDevices() || !pl.groupKeepsOffDevices(j, p))
}

type nodeGroupKey struct {
	job   uint64
	pool  string
	shape state.Shape
	nodes int
}

// groupKeepsOffDevices reports whether a group without GPUs must stay off workers with GPUs,
// because the other workers could hold all of it. Launched ones count as in state.KeepsOffDevices.
func (pl *multiNodePlacer) groupKeepsOffDevices(j *state.Job, p *nodeGroup) bool {
	if p.shape.GPU > 0 || pl.s.Queue(j.Spec.GetQueue()).GetCpuOnGpuNodes() {
		return false
	}
	key := nodeGroupKey{j.ID, j.Place.ChosenPool(), p.shape, len(p.numbers)}
	off, known := pl.groupsOffDevices[key]
	if known {
		return off
	}
	onlyPermanent := pl.s.MixesLaunchedWorkers() && pl.couldHoldGroup(j, p, (*state.Worker).IsLaunched)
	off = pl.couldHoldGroup(j, p, func(w *state.Worker) bool { return w.HasDevices() || onlyPermanent && w.IsLaunched() })
	if pl.groupsOffDevices == nil {
		pl.groupsOffDevices = map[nodeGroupKey]bool{}
	}
	pl.groupsOffDevices[key] = off
	return off
}

// couldHoldGroup reports whether the ready workers that are not left out would hold all of a group if they were empty.
func (pl *multiNodePlacer) couldHoldGroup(j *state.Job, p *nodeGroup, isLeftOut func(*state.Worker) bool) bool {
	could := uint64(0)
	for _, w := range pl.s.Workers() {
		pl.workerVisits++
		if w.Status == state.NodeReady && !isLeftOut(w) && j.Place.Matches(w) {
			whole := w.EmptyRoom()
			could += p.countFitting(&whole)
		}
		if could >= uint64(len(p.numbers)) {
			return true
		}
	}
	return false
}

// roomFunc returns a worker's room at some time, and the results of backfillRoom for it.
type roomFunc func(w *state.Worker) (room state.Room, left *state.Room, open bool)

func (pl *multiNodePlacer) roomNowFor(j *state.Job) roomFunc {
	return func(w *state.Worker) (state.Room, *state.Room, bool) {
		left, open := pl.reservations.backfillRoom(j, w)
		return w.Room(), left, open
	}
}

func emptyRoom(w *state.Worker) (state.Room, *state.Room, bool) { return w.EmptyRoom(), nil, true }

// searchPlacement looks for a placement that chooseWorkers has missed. It returns nil if
// there is none, or none was found within maxMultiNodeSteps.
func (pl *multiNodePlacer) searchPlacement(j *state.Job, n uint32, not []uint32, of roomFunc) map[uint32][]uint32 {
	groups := nodeGroupsOf(j, n)
	if len(groups) < 2 {
		return nil // chooseWorkers is exact for a single group
	}
	if groups[0].shareWorkers {
		return pl.placeByBacktracking(j, groups, n, not, of)
	}
	return pl.placeByMaxFlow(j, groups, not, of)
}

// placeByMaxFlow gives every node a worker of its own, or returns nil if that is impossible.
func (pl *multiNodePlacer) placeByMaxFlow(j *state.Job, groups []nodeGroup, not []uint32, of roomFunc) map[uint32][]uint32 {
	if len(groups) > maxFlowGroups {
		pl.searchesGivenUp++
		return nil
	}
	classes := pl.classifyWorkers(j, groups, not, of)
	for i := range groups {
		for range groups[i].numbers {
			if !augment(classes, i, len(groups)) {
				return nil
			}
		}
	}
	chosen := map[uint32][]uint32{}
	for i := range groups {
		p := &groups[i]
		var candidates []candidate
		quota := map[uint64]int{}
		for _, c := range classes {
			if quota[c.mask] = c.used[i]; c.used[i] > 0 {
				candidates = append(candidates, c.candidates...)
			}
		}
		sortCandidates(j, p, candidates, nil)
		mask := map[uint32]*workerClass{}
		for _, c := range classes {
			for _, s := range c.candidates {
				mask[s.w.Num] = c
			}
		}
		var got []candidate
		for _, s := range candidates {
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
func (pl *multiNodePlacer) classifyWorkers(j *state.Job, groups []nodeGroup, not []uint32, roomOf roomFunc) []*workerClass {
	var classes []*workerClass
	of := map[uint64]*workerClass{}
	for _, w := range pl.s.Workers() {
		pl.workerVisits++
		room, left, open := roomOf(w)
		if !open || slices.Contains(not, w.Num) {
			continue
		}
		mask := uint64(0)
		for i := range groups {
			if p := &groups[i]; pl.mayHostGroup(j, w, p) && p.countFitting(&room) > 0 && (left == nil || p.countFitting(left) > 0) {
				mask |= 1 << i
			}
		}
		if mask == 0 {
			continue
		}
		c := of[mask]
		if c == nil {
			c = &workerClass{mask: mask, used: make([]int, len(groups))}
			of[mask] = c
			classes = append(classes, c)
		}
		c.candidates = append(c.candidates, candidate{w: w, n: 1, freeCPUMilli: room.CPUMilli, lastResort: pl.avoid[w.Num]})
		c.free++
	}
	// Use the least versatile workers first.
	slices.SortFunc(classes, func(a, b *workerClass) int {
		return cmp.Or(cmp.Compare(bits.OnesCount64(a.mask), bits.OnesCount64(b.mask)), cmp.Compare(a.mask, b.mask))
	})
	return classes
}

// placeByBacktracking assigns nodes to workers that they may share, one by one, and
// backtracks at dead ends.
func (pl *multiNodePlacer) placeByBacktracking(j *state.Job, groups []nodeGroup, n uint32, not []uint32, of roomFunc) map[uint32][]uint32 {
	t := backtracker{placer: pl, j: j, groups: groups, groupOfNode: make([]int, n), workerOfNode: make([]int, n)}
	for i := range groups {
		for _, k := range groups[i].numbers {
			t.groupOfNode[k] = i
		}
	}
	for _, w := range pl.s.Workers() {
		if pl.workerVisits++; slices.Contains(not, w.Num) || !slices.ContainsFunc(groups, func(p nodeGroup) bool { return pl.mayHostGroup(j, w, &p) }) {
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
		return cmp.Or(b2i(pl.avoid[a.w.Num])-b2i(pl.avoid[b.w.Num]), cmp.Compare(a.room.CPUMilli, b.room.CPUMilli), cmp.Compare(a.room.Memory, b.room.Memory))
	})
	for i := range groups {
		if !t.hasRoomForGroup(i, 0) {
			return nil
		}
	}
	if !t.placeFrom(0) {
		if t.outOfSteps {
			pl.searchesGivenUp++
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

// nodeOffer is a worker that has room for one more node from some time on.
type nodeOffer struct {
	at   int64
	free int64
	w    *state.Worker
}

// earliestReservation finds the workers that will have room for the job soonest. It returns
// nil if there never will be room. Of several pools, those at their limit count only if no other could hold the job.
func (pl *multiNodePlacer) earliestReservation(key state.ClassKey, j *state.Job) (best *reservation) {
	if !pl.s.Pools().HasChoice(j) {
		return pl.earliestInPool(key, j)
	}
	bestAtLimit := false
	for in := range inEachPool(pl.s, j) {
		tasks, b := pl.s.QuotaLeft(in)
		atLimit := tasks == 0
		if b.NeverFits() || best != nil && atLimit && !bestAtLimit {
			continue
		}
		if l := pl.earliestInPool(key, in); l != nil && (best == nil || atLimit != bestAtLimit || l.at < best.at) {
			best, bestAtLimit = l, atLimit
		}
	}
	return best
}

func (pl *multiNodePlacer) earliestInPool(key state.ClassKey, j *state.Job) *reservation {
	l := &reservation{key: key, job: j.ID, at: pl.s.Now(), spareRoom: map[uint32]*state.Room{}, nodesByWorker: map[uint32][]nodeGroup{}}
	groups := nodeGroupsOf(j, j.MultiNode().LeastNodes())
	pl.sortScarceFirst(j, groups)
	nodes := map[uint32]uint64{}
	of := map[uint32]*nodeGroup{}
	for i := range groups {
		p := &groups[i]
		want := len(p.numbers)
		var offers []nodeOffer
		for _, w := range pl.s.Workers() {
			if pl.workerVisits++; w.Status == state.NodeReady && of[w.Num] == nil {
				offers = pl.appendOffers(offers, j, w, p)
			}
		}
		if len(offers) < want {
			if i == 0 {
				return nil
			}
			return pl.earliestBySearch(l, j, groups)
		}
		slices.SortFunc(offers, func(a, b nodeOffer) int {
			return cmp.Or(cmp.Compare(a.at, b.at), b2i(pl.avoid[a.w.Num])-b2i(pl.avoid[b.w.Num]), cmp.Compare(b.free, a.free), cmp.Compare(a.w.Num, b.w.Num))
		})
		for _, o := range offers[:want] {
			l.at = max(l.at, o.at)
			nodes[o.w.Num]++
			of[o.w.Num] = p
		}
	}
	for num, n := range nodes {
		l.nodesByWorker[num] = slices.Repeat([]nodeGroup{*of[num]}, int(n))
		l.spareRoom[num] = pl.forecast.spareRoomAt(pl.s.Worker(num), l.at, of[num], n)
	}
	return l
}

// appendOffers appends one offer for each node of the group that the worker could hold, with
// the time from which it could.
func (pl *multiNodePlacer) appendOffers(list []nodeOffer, j *state.Job, w *state.Worker, p *nodeGroup) []nodeOffer {
	whole := w.EmptyRoom()
	most := min(p.countFitting(&whole), uint64(len(p.numbers)))
	if most == 0 || !pl.mayHostGroup(j, w, p) {
		return list
	}
	room := w.Room()
	free := room.CPUMilli
	have := uint64(0)
	until := func(n uint64, at int64) {
		if at != forever && w.EndsAt() != 0 && at+j.TimeNeeded() > w.EndsAt() && j.TimeNeeded() > 0 {
			return // it ends before the job would
		}
		for ; have < min(n, most); have++ {
			list = append(list, nodeOffer{at: at, free: free, w: w})
		}
	}
	until(p.countFitting(&room), pl.s.Now())
	if have < most {
		ends := pl.forecast.slotReleases(w)
		for i, e := range ends {
			if e.at == forever || have >= most {
				break
			}
			addRoom(&room, e)
			if i+1 == len(ends) {
				room = whole
			}
			until(p.countFitting(&room), e.at)
		}
	}
	until(most, forever)
	return list
}

// earliestBySearch is earliestReservation for node groups that compete for workers. It
// bisects the expected releases for the first time at which searchPlacement succeeds.
func (pl *multiNodePlacer) earliestBySearch(l *reservation, j *state.Job, groups []nodeGroup) *reservation {
	if len(groups) < 2 {
		return nil
	}
	find := func(of roomFunc) map[uint32][]uint32 {
		return pl.searchPlacement(j, j.MultiNode().LeastNodes(), nil, of)
	}
	chosen := find(emptyRoom)
	if chosen == nil {
		return nil
	}
	l.at = forever
	var times []int64
	for _, w := range pl.s.Workers() {
		if w.Status != state.NodeReady {
			continue
		}
		for _, e := range pl.forecast.slotReleases(w) {
			if e.at != forever {
				times = append(times, e.at)
			}
		}
	}
	slices.Sort(times)
	times = slices.Compact(times)
	for lo, hi := 0, len(times); lo < hi; {
		mid := (lo + hi) / 2
		c := find(func(w *state.Worker) (state.Room, *state.Room, bool) {
			return pl.forecast.roomAt(w, times[mid]), nil, true
		})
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
		room, alone := pl.forecast.roomAt(pl.s.Worker(num), l.at), false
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
