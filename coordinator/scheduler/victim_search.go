// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"cmp"
	"container/heap"
	"maps"
	"slices"

	"github.com/volley-batch/volley/coordinator/state"
)

// victimSearch finds the victims, first by compareVictims, that make room for a waiting job. It changes nothing
// in the state: what it has chosen is a proposal, for one task or for all nodes of a multi-node job.
type victimSearch struct {
	s *state.State
	// now is in Unix milliseconds.
	now    int64
	bounds preemptionBounds
	// job waits, in a queue of the tier.
	job  *state.Job
	tier int32
	// reclaim is the pool in which the job's owner has too little; nil: victims are those of lower tiers.
	reclaim *poolUse
	// mayLeaveLessThanHalf lifts the rule that keeps reclaim from going back and forth. Only explanations set it.
	mayLeaveLessThanHalf bool
	// isOpen reports whether the job may make room on a worker, placement aside.
	isOpen func(*state.Worker) bool
	// reserve is what the compute reservation keeps from the job.
	reserve computeReserve
	// quotas is shared by the searches of a pass; nil: no victim is chosen for its quota.
	quotas *quotaHolders
	// freesQuota: the job is at a quota, and the proposal has to free enough of it.
	freesQuota bool

	// chosen and nodes are the proposal by worker: the victims, and the node numbers of the job. An ordinary
	// task is node 0.
	chosen map[uint32][]victim
	nodes  map[uint32][]uint32
	// budgetLeft caches preemptionBounds.budgetLeft, less the cost of the proposal.
	budgetLeft map[string]int64
	// multiNodeVictims has the leases of each multi-node job that was looked at; nil if it may not be stopped.
	multiNodeVictims map[uint64][]victim
	// offers has the workers that could make room for one more node, the cheapest first.
	offers offerHeap
	// hasOffers: propose has collected them for ordinary tasks. The tasks of a class share them.
	hasOffers bool
	// visits counts the workers, leases and tasks that were looked at.
	visits int
}

// reset forgets the proposal. Call it first, and after the state has changed.
func (vs *victimSearch) reset() {
	vs.chosen, vs.nodes = map[uint32][]victim{}, map[uint32][]uint32{}
	vs.budgetLeft, vs.multiNodeVictims = map[string]int64{}, map[uint64][]victim{}
}

// roomOffer is how a worker can make room.
type roomOffer struct {
	worker  *state.Worker
	victims []victim
	lostMS  int64
	// stopOrder has the highest tier of the victims, and the longest grace that the room waits for.
	stopOrder
}

func (o *roomOffer) add(victims ...victim) {
	for _, v := range victims {
		if len(o.victims) == 0 || v.tier > o.tier {
			o.tier = v.tier
		}
		o.extraGraceMS = max(o.extraGraceMS, v.extraGraceMS)
		o.victims, o.lostMS = append(o.victims, v), o.lostMS+v.totalLostMS
	}
}

// compareOffers sorts like compareVictims, and those without victims first unless they wait for a long grace.
func compareOffers(a, b roomOffer) int {
	return cmp.Or(
		cmp.Compare(b2i(a.hasLongGrace()), b2i(b.hasLongGrace())),
		cmp.Compare(min(len(a.victims), 1), min(len(b.victims), 1)), a.compare(b.stopOrder), cmp.Compare(a.lostMS, b.lostMS),
		cmp.Compare(len(a.victims), len(b.victims)), cmp.Compare(a.worker.Num, b.worker.Num),
	)
}

type offerHeap []roomOffer

func (h offerHeap) Len() int           { return len(h) }
func (h offerHeap) Less(i, j int) bool { return compareOffers(h[i], h[j]) < 0 }
func (h offerHeap) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *offerHeap) Push(x any)        { *h = append(*h, x.(roomOffer)) }

func (h *offerHeap) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}

// hostFunc reports whether a node or task may run on a worker, room aside.
type hostFunc func(*state.Worker) bool

// collectOffers asks all workers for room for a node, or after maxVisits only until it has enough offers for the job.
// It begins at a worker that depends on the time, so that a large cluster's victims are not always on the first.
func (vs *victimSearch) collectOffers(mayHost hostFunc, node uint32) {
	workers, enough, limit := vs.s.Workers(), 1, vs.visits+maxVisits
	if multi := vs.job.MultiNode(); multi != nil {
		enough = int(multi.LeastNodes())
	}
	vs.offers = vs.offers[:0]
	for n := 0; n < len(workers) && (vs.visits < limit || len(vs.offers) < enough); n++ {
		vs.pushOffer(workers[(uint64(vs.now)+uint64(n))%uint64(len(workers))], mayHost, node)
	}
}

func (vs *victimSearch) pushOffer(w *state.Worker, mayHost hostFunc, node uint32) {
	if o, ok := vs.offerOf(w, mayHost, node); ok {
		heap.Push(&vs.offers, o)
	}
}

// chooseCheapest adds the cheapest offer to the proposal, and reports whether there was one. Offers are
// made again when their turn comes, since earlier choices have used room and budget.
func (vs *victimSearch) chooseCheapest(mayHost hostFunc, node uint32) bool {
	for len(vs.offers) > 0 {
		o, ok := vs.offerOf(heap.Pop(&vs.offers).(roomOffer).worker, mayHost, node)
		if !ok {
			continue
		}
		if len(vs.offers) > 0 && compareOffers(o, vs.offers[0]) > 0 {
			heap.Push(&vs.offers, o)
			continue
		}
		vs.nodes[o.worker.Num] = append(vs.nodes[o.worker.Num], node)
		vs.choose(o.victims)
		// It may have more to offer now. As a free offer it is asked again first.
		heap.Push(&vs.offers, roomOffer{worker: o.worker})
		for _, v := range o.victims {
			vs.askAgainAfter(v, o.worker.Num)
		}
		return true
	}
	return false
}

// askAgainAfter makes free offers of the workers on which a victim frees room, except one (0: none).
func (vs *victimSearch) askAgainAfter(v victim, except uint32) {
	for _, part := range vs.partsOf(v) {
		if part.lease.Worker != except {
			heap.Push(&vs.offers, roomOffer{worker: vs.s.Worker(part.lease.Worker)})
		}
	}
}

// choose adds victims to the proposal.
func (vs *victimSearch) choose(victims []victim) {
	for _, v := range victims {
		vs.charge(v, 1)
		for _, part := range vs.partsOf(v) {
			vs.chosen[part.lease.Worker] = append(vs.chosen[part.lease.Worker], part)
		}
	}
}

// propose makes a new proposal, for one task or for a multi-node job, and reports whether there is one. mayHost is
// for ordinary tasks.
func (vs *victimSearch) propose(mayHost hostFunc) bool {
	vs.reset()
	vs.freesQuota = vs.quotas != nil && vs.reclaim == nil && vs.s.Preemptions().QuotaLeft(vs.job) == 0
	found := !vs.freesQuota || vs.quotas.chooseVictims(vs)
	switch {
	case !found:
	case vs.job.MultiNode() != nil:
		found = vs.chooseForMultiNode()
	default:
		if !vs.hasOffers {
			vs.collectOffers(mayHost, 0)
			vs.hasOffers = true
		}
		found = vs.chooseCheapest(mayHost, 0)
	}
	if !found || !vs.freesEnoughQuota() {
		for _, v := range vs.victims() {
			vs.charge(v, -1)
		}
		return false
	}
	if vs.freesQuota || vs.job.MultiNode() != nil {
		vs.spareUnneeded()
	}
	return true
}

// freesEnoughQuota reports whether the quotas will allow the nodes of the proposal, if they do not now.
func (vs *victimSearch) freesEnoughQuota() bool {
	return !vs.freesQuota || vs.quotas.forecast.AllowsBesideKept(vs.job, vs.roomsToKeep()...)
}

// roomsToKeep lists the room that the proposal makes for its job, by worker.
func (vs *victimSearch) roomsToKeep() (rooms []state.KeptRoom) {
	for _, num := range slices.Sorted(maps.Keys(vs.nodes)) {
		room := state.KeptRoom{Job: vs.job.ID, Worker: num, Count: uint32(len(vs.nodes[num]))}
		if vs.job.MultiNode() != nil {
			room.Numbers = slices.Sorted(slices.Values(vs.nodes[num]))
		}
		rooms = append(rooms, room)
	}
	return rooms
}

// chooseForMultiNode proposes room for the fewest nodes that the job starts with, and reports whether there
// is room for all.
func (vs *victimSearch) chooseForMultiNode() bool {
	j, placer := vs.job, newPlacer(vs.s)
	groups := nodeGroupsOf(j, j.MultiNode().LeastNodes())
	placer.sortScarceFirst(j, groups)
	for i := range groups {
		p := &groups[i]
		mayHost := func(w *state.Worker) bool {
			has := vs.nodes[w.Num]
			return (len(has) == 0 || p.shareWorkers && canShareLease(j, p, has)) && placer.suitsGroup(j, w, p)
		}
		vs.collectOffers(mayHost, p.numbers[0])
		for _, node := range p.numbers {
			if !vs.chooseCheapest(mayHost, node) {
				return false
			}
		}
	}
	return true
}

// spareUnneeded drops the victims from the proposal that later choices have made unnecessary.
func (vs *victimSearch) spareUnneeded() {
	for _, v := range slices.Backward(vs.victims()) {
		parts := vs.partsOf(v)
		for _, part := range parts {
			vs.chosen[part.lease.Worker] = slices.DeleteFunc(vs.chosen[part.lease.Worker], func(o victim) bool { return o == part })
		}
		needed := slices.ContainsFunc(parts, func(part victim) bool {
			nodes := vs.nodes[part.lease.Worker]
			room, ok := vs.roomOn(vs.s.Worker(part.lease.Worker), v.hasLongGrace())
			return len(nodes) > 0 && (!ok || !vs.fits(room, nodes))
		})
		if vs.charge(v, -1); !needed && vs.reserve.shortfall(vs.s, vs.job, vs.netCPUsTaken()) == 0 && vs.freesEnoughQuota() {
			continue
		}
		vs.charge(v, 1)
		for _, part := range parts {
			vs.chosen[part.lease.Worker] = append(vs.chosen[part.lease.Worker], part)
		}
	}
}

// victims lists those of the proposal, a multi-node job once, in the order of compareVictims.
func (vs *victimSearch) victims() (list []victim) {
	for _, num := range slices.Sorted(maps.Keys(vs.chosen)) {
		for _, v := range vs.chosen[num] {
			if v == vs.partsOf(v)[0] {
				list = append(list, v)
			}
		}
	}
	slices.SortFunc(list, compareVictims)
	return list
}

// partsOf returns all that stops with a victim, itself included.
func (vs *victimSearch) partsOf(v victim) []victim {
	if v.kind == multiNodeJob {
		return vs.multiNodeVictims[v.lease.Job]
	}
	return []victim{v}
}

// roomOn returns the room of a worker after the stops under way and those of the proposal, less what is
// kept for jobs. false: not even that fits. withLongGrace is that of roomAfterStops.
func (vs *victimSearch) roomOn(w *state.Worker, withLongGrace bool) (state.Room, bool) {
	room := roomAfterStops(vs.s, w, withLongGrace)
	vs.visits += len(w.Leases())
	for _, k := range vs.s.Preemptions().KeptOn(w.Num) {
		if j := vs.s.Job(k.Job); j != nil && !takeRoom(&room, j, k.Count, k.Numbers) {
			return room, false
		}
	}
	addVictimRoom(&room, vs.chosen[w.Num]...)
	return room, true
}

// fits reports whether nodes of the job fit into the room.
func (vs *victimSearch) fits(room state.Room, nodes []uint32) bool {
	if vs.job.MultiNode() == nil {
		return room.Fits(vs.job.Shape) >= uint64(len(nodes))
	}
	return takeRoom(&room, vs.job, 0, slices.Sorted(slices.Values(nodes))) // in the order of a grant
}

// offerOf returns the cheapest way in which a worker makes room for one more node; false: there is none.
func (vs *victimSearch) offerOf(w *state.Worker, mayHost hostFunc, node uint32) (roomOffer, bool) {
	vs.visits++
	if w.Status != state.NodeReady || vs.reclaim != nil && !vs.reclaim.has(w) || !mayHost(w) || !vs.isOpen(w) {
		return roomOffer{}, false
	}
	shape := vs.job.Shape
	if vs.job.MultiNode() != nil && !vs.s.Quotas().Empty() {
		shape = vs.job.NodeShape(node)
	}
	if !vs.quotaAllowsWorker(shape, w) {
		return roomOffer{}, false
	}
	nodes := append(slices.Clip(vs.nodes[w.Num]), node)
	o, ok := vs.cheapestRoomOn(w, nodes)
	if ok && vs.reserve.applies {
		return vs.addVictimsForReserve(o, nodes)
	}
	return o, ok
}

// quotaAllowsWorker reports whether the job's quotas will have enough left for nodes of the shape on the worker.
func (vs *victimSearch) quotaAllowsWorker(shape state.Shape, w *state.Worker) bool {
	if !vs.freesQuota || !shape.CountsByNode() {
		return vs.s.Preemptions().QuotaAllowsWorker(vs.job, shape, w)
	}
	_, short := vs.quotas.forecast.FirstShort(vs.s.Quotas().BoundsOnWorker(vs.job, shape, w))
	return !short
}

// addVictimsForReserve adds victims to an offer for some nodes until it leaves the compute reserve as it is; false:
// the worker has too few.
func (vs *victimSearch) addVictimsForReserve(o roomOffer, nodes []uint32) (roomOffer, bool) {
	w := o.worker
	taken := vs.netCPUsTaken() + cpuAmountOfNodes(vs.job, w, nodes) - cpuAmountOfNodes(vs.job, w, vs.nodes[w.Num])
	for _, v := range o.victims {
		vs.charge(v, 1)
		taken -= vs.cpusFreedBy(v)
	}
	for _, v := range vs.candidatesOn(w) {
		if vs.reserve.shortfall(vs.s, vs.job, taken) == 0 {
			break
		}
		if freed := vs.cpusFreedBy(v); freed > 0 && !slices.Contains(o.victims, v) && vs.mayCharge(v) {
			vs.charge(v, 1)
			o.add(v)
			taken -= freed
		}
	}
	for _, v := range o.victims {
		vs.charge(v, -1)
	}
	return o, vs.reserve.shortfall(vs.s, vs.job, taken) == 0
}

// netCPUsTaken is how much more the proposal takes than it frees, as the compute reserve counts; 0 without one.
func (vs *victimSearch) netCPUsTaken() (amount int64) {
	if !vs.reserve.applies {
		return 0
	}
	for num, nodes := range vs.nodes {
		amount += cpuAmountOfNodes(vs.job, vs.s.Worker(num), nodes)
	}
	for num, victims := range vs.chosen {
		for _, v := range victims {
			amount -= cpuAmount(v.lease.Need(), vs.s.Worker(num), v.slots)
		}
	}
	return amount
}

// cpusFreedBy is what stopping a victim gives back to the compute reserve.
func (vs *victimSearch) cpusFreedBy(v victim) (amount int64) {
	for _, part := range vs.partsOf(v) {
		amount += cpuAmount(part.lease.Need(), vs.s.Worker(part.lease.Worker), part.slots)
	}
	return amount
}

// mayPreemptOn reports whether a task of the job may get room on the worker. If the room is there already, the
// plan had a reason not to grant it, unless the worker is closed for other preemptions, the room is in reserve, or
// the job is at a quota.
func (vs *victimSearch) mayPreemptOn(needs classNeeds, w *state.Worker) bool {
	j := vs.job
	if j.Place.ChosenPool() != "" {
		// A job has one kept room on a worker.
		inOtherPool := func(k state.KeptRoom) bool { return k.Job == j.ID && k.Pool != poolField(vs.s, j) }
		if !j.Place.Matches(w) || slices.ContainsFunc(vs.s.Preemptions().KeptOn(w.Num), inOtherPool) {
			return false
		}
	}
	if w.HasFullDisk() || tasksAllowedByDisk(vs.s, j, w) == 0 {
		return false
	}
	return needs.mayRunOn(w) && !jobOutlivesWorker(vs.s, j, w) &&
		(vs.freesQuota || fits(w.Room(), j.Shape) == 0 || keepsRoom(vs.s, w) || vs.reserve.deniesNow(vs.s, j.Shape, w))
}

// cheapestRoomOn returns the best victims that make room for the nodes; false: there are none. It counts on
// stops under way that have a long grace only if no other victims are quicker.
func (vs *victimSearch) cheapestRoomOn(w *state.Worker, nodes []uint32) (roomOffer, bool) {
	slow := slices.IndexFunc(w.Leases(), func(id uint64) bool { return isStoppingSlowly(vs.s, vs.s.Lease(id)) })
	if slow < 0 {
		return vs.cheapestVictimsOn(w, nodes, true)
	}
	if o, ok := vs.cheapestVictimsOn(w, nodes, false); ok && !o.hasLongGrace() {
		return o, true
	}
	o, ok := vs.cheapestVictimsOn(w, nodes, true)
	o.extraGraceMS = max(o.extraGraceMS, extraGraceOf(vs.s.Job(vs.s.Lease(w.Leases()[slow]).Job)))
	return o, ok
}

// cheapestVictimsOn is cheapestRoomOn for one answer of roomOn.
func (vs *victimSearch) cheapestVictimsOn(w *state.Worker, nodes []uint32, withLongGrace bool) (roomOffer, bool) {
	room, ok := vs.roomOn(w, withLongGrace)
	if !ok || !vs.fits(w.EmptyRoom(), nodes) {
		return roomOffer{}, false
	}
	if vs.fits(room, nodes) {
		return roomOffer{worker: w}, true
	}
	candidates := vs.candidatesOn(w)
	best := roomOffer{worker: w}
	best.add(vs.cheapestThatFit(room, nodes, candidates)...)
	// One large victim may lose less than many small ones together.
	for _, v := range candidates {
		if len(best.victims) == 1 || len(best.victims) > 1 && cmp.Or(v.compare(best.stopOrder), cmp.Compare(v.totalLostMS, best.lostMS)) > 0 {
			break
		}
		with := room
		if addVictimRoom(&with, v); vs.fits(with, nodes) && vs.mayCharge(v) {
			return roomOffer{worker: w, victims: []victim{v}, lostMS: v.totalLostMS, stopOrder: v.stopOrder}, true
		}
	}
	return best, len(best.victims) > 0
}

// cheapestThatFit takes candidates in order until the nodes fit, and then spares those that are not needed,
// the dearest first. It returns nil if the nodes never fit.
func (vs *victimSearch) cheapestThatFit(room state.Room, nodes []uint32, candidates []victim) (taken []victim) {
	with, enough := room, false
	for _, v := range candidates {
		if !vs.mayCharge(v) {
			continue
		}
		vs.charge(v, 1)
		taken = append(taken, v)
		addVictimRoom(&with, v)
		if enough = vs.fits(with, nodes); enough {
			break
		}
	}
	for _, v := range taken {
		vs.charge(v, -1)
	}
	if !enough {
		return nil
	}
	for i := len(taken) - 2; i >= 0; i-- { // the last one made them fit
		with = room
		addVictimRoom(&with, taken[:i]...)
		addVictimRoom(&with, taken[i+1:]...)
		if vs.visits += len(taken) / 8; vs.fits(with, nodes) {
			taken = slices.Delete(taken, i, i+1)
		}
	}
	return taken
}

// mayCharge reports whether the budgets allow the victim beside the proposal, and in a reclaim whether its
// owner can spare it.
func (vs *victimSearch) mayCharge(v victim) bool {
	owner := vs.s.Job(v.lease.Job).Owner()
	if vs.reclaim != nil && !vs.reclaim.hasMoreThanPart(owner) {
		return false
	}
	vs.charge(v, 1)
	defer vs.charge(v, -1)
	for _, part := range vs.partsOf(v) {
		if vs.budgetLeft[vs.s.Worker(part.lease.Worker).Pool()] < 0 {
			return false
		}
	}
	// Whoever is left with less than half would reclaim in turn.
	return vs.reclaim == nil || vs.mayLeaveLessThanHalf || !vs.reclaim.hasLessThanHalf(owner)
}

// charge counts a victim against the budgets, its owner's use and its quotas (sign 1), or undoes that (-1).
func (vs *victimSearch) charge(v victim, sign int64) {
	for _, part := range vs.partsOf(v) {
		w := vs.s.Worker(part.lease.Worker)
		left, known := vs.budgetLeft[w.Pool()]
		if !known {
			left = vs.bounds.budgetLeft(vs.s, w.Pool(), vs.now)
		}
		vs.budgetLeft[w.Pool()] = left - sign*part.cost
		if vs.quotas != nil && vs.quotas.forecast != nil {
			vs.quotas.forecast.AddSlots(part.lease, -sign*int64(part.slots))
		}
		if vs.reclaim != nil {
			vs.reclaim.add(vs.s.Job(part.lease.Job).Owner(), w, part.lease.Need(), -sign*int64(part.slots))
		}
	}
}

// candidatesOn lists what may be stopped on a worker and is not chosen yet, in the order of compareVictims.
func (vs *victimSearch) candidatesOn(w *state.Worker) (list []victim) {
	for _, id := range w.Leases() {
		l := vs.s.Lease(id)
		if j := vs.s.Job(l.Job); vs.mayStop(j, l) {
			list = vs.appendVictims(list, j, l)
		}
	}
	if chosen := vs.chosen[w.Num]; len(chosen) > 0 {
		list = slices.DeleteFunc(list, func(v victim) bool { return slices.Contains(chosen, v) })
	}
	slices.SortFunc(list, compareVictims)
	return list
}

// mayStop reports whether the job of a lease has to make way at all.
func (vs *victimSearch) mayStop(j *state.Job, l *state.Lease) bool {
	tier := vs.tierOf(j)
	if vs.reclaim == nil {
		return j.Live() && tier < vs.tier
	}
	return j.Live() && tier <= vs.tier && l.Need().UseKind() == vs.reclaim.kind && vs.reclaim.hasMoreThanPart(j.Owner())
}

func (vs *victimSearch) tierOf(j *state.Job) int32 { return vs.s.Queue(j.Spec.GetQueue()).GetTier() }

func (vs *victimSearch) stopOrderOf(j *state.Job) stopOrder {
	return stopOrder{tier: vs.tierOf(j), extraGraceMS: extraGraceOf(j)}
}

// appendVictims appends those of a lease that the bounds on single tasks allow.
func (vs *victimSearch) appendVictims(list []victim, j *state.Job, l *state.Lease) []victim {
	slots, running := stayingSlots(vs.s, l)
	switch {
	case slots == 0:
		return list
	case j.MultiNode() != nil:
		for _, v := range vs.victimsOfMultiNode(j) {
			if v.lease == l {
				list = append(list, v)
			}
		}
		return list
	case running > slots:
		if v, ok := vs.victimOfLease(wholeLease, l, slots); ok {
			list = append(list, v)
		}
		return list
	}
	// A later attempt may start before it is asked back, and then be safe for the minimum run: the other stops
	// would be in vain. It is looked at again when it has started.
	if vs.mayStopUnstarted() && (l.Attempt == 1 || vs.bounds.minRunMS <= 0) {
		for n := range slots - running {
			list = append(list, victim{kind: unstartedTask, lease: l, stopOrder: stopOrder{tier: vs.tierOf(j)}, index: n, slots: 1})
		}
	}
	for t := range vs.s.TasksOf(l) {
		v := victim{kind: runningTask, lease: l, stopOrder: vs.stopOrderOf(j), index: t.Index, slots: 1}
		if vs.addTask(&v, t) {
			list = append(list, v)
		}
	}
	return list
}

// mayStopUnstarted reports whether the minimum run allows to take back what has not started.
func (vs *victimSearch) mayStopUnstarted() bool { return vs.reclaim == nil || vs.bounds.minRunMS <= 0 }

// addTask adds a running task to a victim, and reports whether it may be stopped.
func (vs *victimSearch) addTask(v *victim, t state.Task) bool {
	vs.visits++
	p := vs.s.Preemptions()
	lost := p.Unsaved(t, vs.now)
	if !p.MayPreempt(t) || lost > vs.bounds.maxLostMS || vs.now-t.Started < vs.bounds.minRunMS && (vs.reclaim != nil || p.WasPreempted(t)) {
		return false
	}
	v.tasks++
	v.lostMS += lost
	v.totalLostMS = v.lostMS
	v.cost += lost * nodePart(t.Need, vs.s.Worker(t.Lease.Worker))
	return true
}

// victimOfLease returns all of a lease as one victim; false: one of its tasks may not be stopped.
func (vs *victimSearch) victimOfLease(kind victimKind, l *state.Lease, slots uint64) (victim, bool) {
	v := victim{kind: kind, lease: l, stopOrder: vs.stopOrderOf(vs.s.Job(l.Job)), slots: slots}
	for t := range vs.s.TasksOf(l) {
		if !vs.addTask(&v, t) {
			return v, false
		}
	}
	// Tasks that share a process or a slot take no more than their slots.
	if v.tasks > slots {
		v.cost = v.lostMS / int64(v.tasks) * int64(slots) * nodePart(l.Need(), vs.s.Worker(l.Worker))
	}
	return v, true
}

// victimsOfMultiNode returns a victim for each lease of the job; nil if it may not be stopped.
func (vs *victimSearch) victimsOfMultiNode(j *state.Job) []victim {
	parts, known := vs.multiNodeVictims[j.ID]
	if known {
		return parts
	}
	vs.multiNodeVictims[j.ID] = nil
	if j.MultiNode().Phase != state.MultiNodeRunning && !vs.mayStopUnstarted() {
		return nil
	}
	var total int64
	for _, id := range j.Leases() {
		v, ok := vs.victimOfLease(multiNodeJob, vs.s.Lease(id), 1)
		if !ok {
			return nil
		}
		total += v.lostMS
		parts = append(parts, v)
	}
	for i := range parts {
		parts[i].totalLostMS = total
	}
	vs.multiNodeVictims[j.ID] = parts
	return parts
}
