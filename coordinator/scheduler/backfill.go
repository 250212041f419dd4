// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"cmp"
	"math"
	"slices"

	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
)

// EASY backfill (Lifka, 1995): the first multi-node job that finds no room gets the
// workers that will have room for it soonest, and a time. What comes after it runs
// on other workers, beside it on its workers where they are large enough for both,
// or before it, if it ends by then. So it is never delayed by what passes it, as far
// as the durations are true that users or measurements have said.

// forever is the end time of something whose duration is unknown.
const forever = math.MaxInt64

// Estimate returns the expected duration of one attempt of the job, in milliseconds. It uses
// the first that exists of: the job's estimate, its timeout, its measured mean, and the mean
// of a recent job of the same name. It returns 0 if there is none.
func Estimate(s *state.State, j *state.Job) int64 {
	switch {
	case j.Spec.GetEstimateMs() > 0:
		return j.Spec.GetEstimateMs()
	case j.Spec.GetTimeoutMs() > 0:
		return j.Spec.GetTimeoutMs()
	case j.MeanDuration() > 0:
		return int64(j.MeanDuration()+999) / 1000
	}
	const back = 8
	named := s.JobsNamed(j.Name())
	for n := len(named) - 1; n >= max(0, len(named)-back); n-- {
		if o := s.Job(named[n]); o != j && o.MeanDuration() > 0 {
			return int64(o.MeanDuration()+999) / 1000
		}
	}
	return 0
}

// estimate remembers Estimate for one Plan.
func (r *round) estimate(j *state.Job) int64 {
	ms, ok := r.estimates[j.ID]
	if !ok {
		ms = Estimate(r.s, j)
		if r.estimates == nil {
			r.estimates = map[uint64]int64{}
		}
		r.estimates[j.ID] = ms
	}
	return ms
}

// slotRelease is the time (Unix milliseconds) at which some slots of a lease are expected to
// come free.
type slotRelease struct {
	at    int64
	lease *state.Lease
	slots uint64
}

// slotReleases lists the expected releases of slots on a worker, earliest first.
func (r *round) slotReleases(w *state.Worker) []slotRelease {
	list := make([]slotRelease, 0, len(w.Leases()))
	for _, id := range w.Leases() {
		list = r.appendSlotReleases(list, r.s.Lease(id))
	}
	slices.SortStableFunc(list, func(a, b slotRelease) int { return cmp.Compare(a.at, b.at) })
	return list
}

// maxStarts is how many tasks of a lease are looked at one by one.
const maxStarts = 64

func (r *round) appendSlotReleases(list []slotRelease, l *state.Lease) []slotRelease {
	j, now := r.s.Job(l.Job), r.s.Now()
	takes := r.estimate(j)
	if takes == 0 || takes > forever/4 || l.WaitingForPermits() > 0 { // who gives permits decides
		return append(list, slotRelease{forever, l, l.Charged()})
	}
	if g := j.MultiNode(); g != nil {
		return append(list, slotRelease{expectedEnd(g.Since+takes, now), l, l.Slots()})
	}
	starts := r.s.Starts(l, maxStarts)
	if l.Remaining() > l.Slots() || l.Running() > maxStarts { // one after the other
		began := now
		if len(starts) > 0 {
			began = slices.Max(starts)
		}
		waves := int64(min((l.Remaining()+l.Slots()-1)/max(l.Slots(), 1), 1<<20))
		if takes > (forever-began)/waves {
			return append(list, slotRelease{forever, l, l.Slots()})
		}
		return append(list, slotRelease{expectedEnd(began+waves*takes, now), l, l.Slots()})
	}
	for _, at := range starts {
		list = append(list, slotRelease{expectedEnd(at+takes, now), l, 1})
	}
	if n := uint64(len(starts)); n < l.Slots() {
		list = append(list, slotRelease{now + takes, l, l.Slots() - n})
	}
	return list
}

// expectedEnd corrects the estimated end of a task, both in Unix milliseconds. A task that is
// overdue is expected to need another quarter of its delay, and a second. The result is
// always later than now, because the task still runs.
func expectedEnd(at, now int64) int64 {
	if at < now {
		return now + (now-at)/4 + 1000
	}
	return max(at, now+1)
}

// reservation keeps workers for the first multi-node job that finds no room. Others may use
// them until it is expected to start.
type reservation struct {
	key state.ClassKey
	job uint64
	// at is the job's expected start in Unix milliseconds, or forever if that is unknown.
	at int64
	// spareRoom has an entry for each reserved worker: the room that the job will not need
	// there, or nil if it needs all.
	spareRoom map[uint32]*state.Room
	// nodesByWorker are the nodes of the job that each worker is to have.
	nodesByWorker map[uint32][]nodeGroup
	// promised is the first value of at, and since is when it was computed.
	promised, since int64
}

// reserveMultiNode reserves workers for a multi-node job that finds no room. It returns false if
// there will never be room: then the job does not hold up others.
func (r *round) reserveMultiNode(key state.ClassKey, j *state.Job) bool {
	old := r.p.reservation
	if old != nil && old.job == j.ID {
		if r.isOverdue(old) && r.stillFits(old) {
			old.keepForever()
		}
		if (!r.all || old.keptForever()) && r.isValid(old) {
			r.behindMultiNode = true
			return true
		}
	}
	if r.isUnschedulable(key) {
		return false
	}
	fresh := r.earliestReservation(key, j)
	switch {
	case fresh == nil, fresh.at <= r.s.Now():
		// There will never be room; or there is by the count, and yet it was not
		// found: parts of devices do not add up.
		if fresh == nil {
			r.p.unschedulable[key] = r.s.WorkerChanges()
		}
		if old != nil && old.job == j.ID {
			r.dropReservation()
		}
		return false
	case old != nil && old.job == j.ID && r.isValid(old) && old.at <= fresh.at && old.at != forever:
		// What was promised first holds.
	default:
		if fresh.promised, fresh.since = fresh.at, r.s.Now(); old != nil && old.job == j.ID && old.promised != forever {
			fresh.promised, fresh.since = old.promised, old.since
		}
		if old != nil {
			r.dropReservation()
		}
		r.p.reservation = fresh
	}
	if r.p.keptWorker != 0 {
		r.releaseKeptWorker()
	}
	r.behindMultiNode = true
	return true
}

// isValid says that the job can still start as reserved.
func (r *round) isValid(l *reservation) bool {
	for num := range l.spareRoom {
		if w := r.s.Worker(num); w.Status != state.NodeReady {
			return false
		}
	}
	return l.at >= r.s.Now() && (!r.all || r.stillFits(l))
}

// stillFits says that the workers would have room for the job if they were empty.
func (r *round) stillFits(l *reservation) bool {
	j := r.s.Job(l.job)
	for num, parts := range l.nodesByWorker {
		w := r.s.Worker(num)
		if w.Status != state.NodeReady || r.jobOutlivesWorker(j, w) {
			return false
		}
		room := w.EmptyRoom()
		for i := range parts {
			if _, ok := parts[i].allocateNode(&room); !ok {
				return false
			}
		}
	}
	return true
}

// overdueSlack, in milliseconds, is how much later than computed isOverdue allows.
const overdueSlack = 10_000

// isOverdue says that the job has waited more than twice as long as expected. Then the
// estimates are wrong, and jobs that claim to end in time could pass it for ever.
func (r *round) isOverdue(l *reservation) bool {
	return l.promised != forever && r.s.Now()-l.promised > l.promised-l.since+overdueSlack
}

// keepForever keeps the workers for the job alone, whatever other jobs estimate.
func (l *reservation) keepForever() {
	l.at = forever
	for num := range l.spareRoom {
		l.spareRoom[num] = nil
	}
}

// keptForever says that keepForever was called.
func (l *reservation) keptForever() bool { return l.at == forever && l.promised != forever }

// dropReservation makes the reserved workers available to all classes.
func (r *round) dropReservation() {
	for num := range r.p.reservation.spareRoom {
		r.dirty = append(r.dirty, num)
	}
	slices.Sort(r.dirty)
	r.dirty = slices.Compact(r.dirty)
	r.p.reservation = nil
}

// nodeOffer is a worker that has room for one more node from some time on.
type nodeOffer struct {
	at   int64
	free int64
	w    *state.Worker
}

// earliestReservation finds the workers that will have room for the job soonest. It returns
// nil if there never will be room.
func (r *round) earliestReservation(key state.ClassKey, j *state.Job) *reservation {
	l := &reservation{key: key, job: j.ID, at: r.s.Now(), spareRoom: map[uint32]*state.Room{}, nodesByWorker: map[uint32][]nodeGroup{}}
	parts := nodeGroupsOf(j, j.MultiNode().LeastNodes())
	r.sortScarceFirst(j, parts)
	nodes := map[uint32]uint64{}
	of := map[uint32]*nodeGroup{}
	for i := range parts {
		p := &parts[i]
		want := len(p.numbers)
		var offers []nodeOffer
		for _, w := range r.s.Workers() {
			if r.workerVisits++; w.Status == state.NodeReady && of[w.Num] == nil {
				offers = r.appendOffers(offers, j, w, p)
			}
		}
		if len(offers) < want {
			if i == 0 {
				return nil
			}
			return r.earliestBySearch(l, j, parts)
		}
		slices.SortFunc(offers, func(a, b nodeOffer) int {
			return cmp.Or(cmp.Compare(a.at, b.at), b2i(r.p.avoid[a.w.Num])-b2i(r.p.avoid[b.w.Num]), cmp.Compare(b.free, a.free), cmp.Compare(a.w.Num, b.w.Num))
		})
		for _, o := range offers[:want] {
			l.at = max(l.at, o.at)
			nodes[o.w.Num]++
			of[o.w.Num] = p
		}
	}
	for num, n := range nodes {
		l.nodesByWorker[num] = slices.Repeat([]nodeGroup{*of[num]}, int(n))
		l.spareRoom[num] = r.spareRoomAt(r.s.Worker(num), l.at, of[num], n)
	}
	return l
}

// appendOffers appends one offer for each node of the group that the worker could hold, with
// the time from which it could.
func (r *round) appendOffers(list []nodeOffer, j *state.Job, w *state.Worker, p *nodeGroup) []nodeOffer {
	whole := w.EmptyRoom()
	most := min(p.countFitting(&whole), uint64(len(p.numbers)))
	if most == 0 || !r.mayHostGroup(j, w, p) {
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
	until(p.countFitting(&room), r.s.Now())
	if have < most {
		ends := r.slotReleases(w)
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

// addRoom adds the slots that come free to a room.
func addRoom(room *state.Room, e slotRelease) {
	need := e.lease.Need()
	for range e.slots {
		room.Give(need, e.lease.Devices())
	}
}

// spareRoomAt returns the room that the worker will have at a time beside n nodes of the
// group; nil if nothing may run beside them.
func (r *round) spareRoomAt(w *state.Worker, at int64, p *nodeGroup, n uint64) *state.Room {
	if at == forever {
		return nil
	}
	if p.shape.Exclusive {
		return nil
	}
	room := r.roomAt(w, at)
	for range n {
		p.allocateNode(&room)
	}
	return &room
}

// backfillRoom applies the reservation to a job that is behind it in line. open is false if
// the job may not use the worker. Otherwise left is the spare room that it must stay within,
// or nil if it may use all.
func (r *round) backfillRoom(j *state.Job, w *state.Worker) (left *state.Room, open bool) {
	l := r.p.reservation
	if l == nil || !r.behindMultiNode || l.job == j.ID {
		return nil, true
	}
	left, reserved := l.spareRoom[w.Num]
	if !reserved {
		return nil, true
	}
	if takes := r.estimate(j); takes > 0 && l.at != forever && takes <= l.at-r.s.Now() {
		return nil, true
	}
	return left, left != nil
}

// backfillTasks returns how many tasks of the job the reservation allows on the worker at
// once, and whether the lease may hold a backlog too.
func (r *round) backfillTasks(j *state.Job, w *state.Worker) (most uint64, backlog bool) {
	left, open := r.backfillRoom(j, w)
	switch {
	case !open:
		return 0, false
	case left != nil:
		return left.Fits(j.Shape), false
	}
	return math.MaxUint32, !r.isReserved(w)
}

// isReserved reports whether the worker is reserved for a job ahead of the class being
// planned.
func (r *round) isReserved(w *state.Worker) bool {
	if r.p.reservation == nil || !r.behindMultiNode {
		return false
	}
	_, ok := r.p.reservation.spareRoom[w.Num]
	return ok
}

// consumeSpareRoom subtracts n tasks of the job from the room that the reservation spares on
// the worker.
func (r *round) consumeSpareRoom(j *state.Job, w *state.Worker, n uint64) {
	if left, open := r.backfillRoom(j, w); open && left != nil {
		for range n {
			left.Take(j.Shape)
		}
	}
}

// consumeSpareRoomForMultiNode is consumeSpareRoom for a multi-node job.
func (r *round) consumeSpareRoomForMultiNode(j *state.Job, op *journalv1.GangGrant) {
	for _, m := range op.GetMembers() {
		left, open := r.backfillRoom(j, r.s.WorkerByNode(m.GetNodeId()))
		if !open || left == nil {
			continue
		}
		for _, n := range m.GetNumbers() {
			p := nodeGroup{shape: j.NodeShape(n), ranksPerNode: j.MultiNode().RanksPerNode()}
			p.allocateNode(left)
		}
	}
}
