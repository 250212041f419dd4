// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"iter"
	"slices"

	"github.com/volley-batch/volley/coordinator/state"
)

const (
	// maxLargeTasks: a task is large if an empty worker holds no more than so many.
	maxLargeTasks = 4
	// maxDrainCandidates bounds the workers among which one is chosen for a large task.
	maxDrainCandidates = 32
	// maxBackfillOwners is how many owners at the head of the line may fill the gaps on an emptying worker.
	maxBackfillOwners = 32
	// maxGuessedMS is the longest task that may fill a gap although none of its job has ended.
	maxGuessedMS = 120_000
	// forecastEveryMS is the least time between two forecasts for an emptying worker.
	forecastEveryMS = 60_000
)

// drainKind says what a drain is for. Each has its own bound, so that none crowds out the others.
type drainKind int

const (
	// smallDrain is for a task that is not large, and idles little.
	smallDrain drainKind = iota
	// firstDrain is for a large task of an owner who has nothing running, and furtherDrain for one of an owner who has.
	firstDrain
	furtherDrain
	// handover empties no worker: the task waits for the room of another large one.
	handover
)

// maxDrains bounds the drains of each kind that wait for the same nodes. The fewer workers empty at
// once, the more often a large task follows another one, which idles nothing.
var maxDrains = [...]int{smallDrain: 2, firstDrain: 2, furtherDrain: 1, handover: 4}

// drain is a worker that empties for one task of a class.
type drain struct {
	key state.ClassKey
	// class is valid for one round.
	class *state.Class
	// num is the worker. Of a handover it is just one that the task would fit on.
	num               uint32
	large, isHandover bool
	// since is when it began, until when the task is expected to fit, and forecastAt when that was worked out, in
	// Unix milliseconds. until is 0 if it is unknown.
	since, until, forecastAt int64
}

func (e *drain) kind() drainKind {
	switch {
	case e.isHandover:
		return handover
	case !e.large:
		return smallDrain
	case holdsAny(e.class.Contender()):
		return furtherDrain
	}
	return firstDrain
}

// holdsAny reports whether the contender holds anything of the kind that it waits for.
func holdsAny(c *state.Contender) bool { return c.Account().Held(c.Line().Kind) > 0 }

// isLarge reports whether a task of the shape takes much of the worker, see maxLargeTasks.
func isLarge(shape state.Shape, w *state.Worker) bool {
	return fits(w.EmptyRoom(), shape) <= maxLargeTasks
}

// firstClass returns the class that the contender wants to start next.
func firstClass(c *state.Contender) *state.Class { return slices.MinFunc(c.Classes(), compareClasses) }

// firstOwners yields the first contenders of a line, at most so many. A grant must end the loop.
func firstOwners(line *state.Line, most int) iter.Seq[*state.Contender] {
	return func(yield func(*state.Contender) bool) {
		left := most
		for _, g := range line.Groups() {
			for _, owner := range g.Contenders() {
				if left--; left < 0 || !yield(owner) {
					return
				}
			}
		}
	}
}

// drainer empties a worker for a task that was first in line and found no room, until that starts. A keptWorker is
// not enough among several owners: it is open to whoever is ahead at the moment, and owners who are level pass each
// other all the time. They would fill it again and again with smaller tasks.
//
// Three kinds of task still start on an emptying worker: those of a higher tier, those that will have ended in time,
// and, during the first half-life, one of each owner who is ahead and has nothing running.
type drainer struct {
	r *round
	// forecast goes by lateDuration.
	forecast forecast
	// drains has each worker at most once, and each class.
	drains []drain
	// needless have ended in this round because the task started elsewhere. They go on if the next task of the
	// class gets a drain: else each end of the owner's own tasks would undo them.
	needless []drain
}

// begin starts a round, and ends the drains that are of no use any more.
func (d *drainer) begin(r *round) {
	d.r, d.forecast = r, forecast{s: r.s, estimator: lateDuration}
	if d.needless = nil; r.s.WaitingOwners() <= 1 {
		d.drains = nil
	}
	for i := range d.drains {
		d.drains[i].class = r.s.Class(d.drains[i].key)
	}
	d.drains = slices.DeleteFunc(d.drains, func(e drain) bool {
		w := r.s.Worker(e.num)
		if e.class == nil || w == nil || !d.waitsFor(e.class, w) {
			return true
		}
		return slices.ContainsFunc(e.class.Contender().Classes(), func(c *state.Class) bool {
			return c.Key.MultiNode == "" && compareClasses(c, e.class) < 0 && d.waitsFor(c, w) // its owner wants that first
		})
	})
}

// waitsFor reports whether the class could start a task on the worker if that were empty.
func (d *drainer) waitsFor(c *state.Class, w *state.Worker) bool {
	if w.HasFullDisk() {
		return false
	}
	return w.Status == state.NodeReady && d.r.needsOf(c).fitsOn(w) && !d.r.isHeldBack(c) && d.r.reserved.quotas.allowsWorker(c.Key, w)
}

// drainOn returns the drain that empties a worker; nil: there is none.
func (d *drainer) drainOn(w *state.Worker) *drain {
	for i := range d.drains {
		if e := &d.drains[i]; e.num == w.Num && !e.isHandover {
			return e
		}
	}
	return nil
}

// drainFor returns the drain of a class, or one of its owner that waits for the same nodes; nil: there is none.
func (d *drainer) drainFor(c *state.Class) *drain {
	for i := range d.drains {
		if e := &d.drains[i]; e.class.Contender() == c.Contender() && d.r.p.reservers.covers(e.class.Demand(), c.Demand()) {
			return e
		}
	}
	return nil
}

// isOverdue reports whether the drain began more than a half-life ago.
func (d *drainer) isOverdue(e *drain) bool {
	return d.r.s.Now()-e.since > d.r.s.ShareSettings().HalfLife()
}

// providesFor reports whether the class needs no kept worker. A handover is waited for only during a half-life,
// and while the owner stays busy.
func (d *drainer) providesFor(c *state.Class) bool {
	e := d.drainFor(c)
	return e != nil && (!e.isHandover || d.ownerStaysBusy(e) && !d.isOverdue(e))
}

// ownerStaysBusy reports whether the owner of e has work running that will last. The last few tasks of its other
// jobs do not count: if the worker began to empty only after them, the owner would have nothing for the whole drain.
// With GPUs they do, since a few tasks are all that most owners have.
func (d *drainer) ownerStaysBusy(e *drain) bool {
	owner := e.class.Contender()
	held := owner.Account().Held(owner.Line().Kind)
	if owner.Line().Kind == state.GPUUse || len(owner.Classes()) > 1 {
		return held > 0
	}
	return held >= state.TaskAmount(e.key.Shape, d.r.s.Worker(e.num))
}

// isEmptyingAgainst reports whether the worker empties for a class that the job must not delay.
func (d *drainer) isEmptyingAgainst(j *state.Job, w *state.Worker) bool {
	e := d.drainOn(w)
	return e != nil && e.key != j.Class() && d.r.s.Queue(j.Spec.GetQueue()).GetTier() <= e.class.Tier()
}

// passingTasks returns how many tasks the job, which has its turn or fills a gap, may start on an emptying worker.
func (d *drainer) passingTasks(j *state.Job, w *state.Worker) uint64 {
	e := d.drainOn(w)
	passes := d.r.outOfTurn || d.r.s.Account(j.Owner()).Held(j.Shape.UseKind()) == 0 && (e.kind() != firstDrain || !isUntriedSweep(j))
	return max(uint64(b2i(passes)), tasksBeside(d.r.s, e.key, w, j.Shape))
}

// newDrain returns the drain that a class without room would get; false: it needs none, because no smaller tasks
// wait. w is some worker that it would fit on.
func (d *drainer) newDrain(c *state.Class, w *state.Worker) (e drain, needed bool) {
	amount := state.TaskAmount(c.Key.Shape, w)
	if d.r.p.opts.NoDrains || !slices.ContainsFunc(c.Contender().Line().Demands(), func(o *state.Demand) bool { return state.TaskAmount(o.Key.Shape, w) < amount }) {
		return e, false
	}
	e = drain{key: c.Key, class: c, num: w.Num, large: isLarge(c.Key.Shape, w), since: d.r.s.Now()}
	if old := d.drainFor(c); old != nil { // a handover that did not come
		e.since = old.since
	}
	return e, true
}

// isBelowBound reports whether there may be one more drain like e.
func (d *drainer) isBelowBound(e *drain) bool {
	n := 0
	for i := range d.drains {
		other := &d.drains[i]
		n += b2i(other.kind() == e.kind() && other.key.Shape.UseKind() == e.key.Shape.UseKind() && d.r.p.reservers.covers(other.class.Demand(), e.class.Demand()))
	}
	return n < maxDrains[e.kind()] && len(d.drains) < maxReservers
}

// mayTakeOver reports whether e may have the worker of another drain: an owner who has nothing running goes before
// one who has.
func (d *drainer) mayTakeOver(e, other *drain) bool {
	w := d.r.s.Worker(other.num)
	return e.kind() == firstDrain && other.kind() == furtherDrain && other.class.Contender().Line() == e.class.Contender().Line() &&
		state.TaskAmount(e.key.Shape, w) >= state.TaskAmount(other.key.Shape, w)
}

// mayStart reports whether the bounds allow e, beside the other drains or instead of one.
func (d *drainer) mayStart(e *drain) bool {
	return d.isBelowBound(e) || slices.ContainsFunc(d.drains, func(other drain) bool { return d.mayTakeOver(e, &other) })
}

// startHandover lets a large task wait for the room of another one, and reports whether it does. That is for an owner
// whom the task would take beyond an equal part, so that haste is not worth idle room.
func (d *drainer) startHandover(e drain) bool {
	r, owner := d.r, e.class.Contender()
	kind, amount := owner.Line().Kind, state.TaskAmount(e.key.Shape, r.s.Worker(e.num))
	if !e.large || !d.ownerStaysBusy(&e) || d.drainFor(e.class) != nil || owner.Account().Held(kind)+amount <= owner.PartOf(r.p.capacity.usable(r.s, kind)) {
		return false
	}
	for range r.s.Quotas().Bounds(r.s.Job(e.class.Jobs()[0])) {
		return false // a quota is kept only together with a worker
	}
	if e.isHandover = true; !d.isBelowBound(&e) {
		return false
	}
	// Its own tasks do not count if it has other work, which would get all the rest of its part.
	makesRoom := func(id uint64) bool {
		l := r.s.Lease(id)
		return state.TaskAmount(l.Need(), r.s.Worker(l.Worker)) >= amount && (l.Account() != owner.Account() || len(owner.Classes()) == 1)
	}
	for w := range d.candidates(e.class) {
		if slices.ContainsFunc(w.Leases(), makesRoom) {
			d.drains = append(d.drains, e)
			return true
		}
	}
	return false
}

// candidates yields the first workers that a task of the class would fit on.
func (d *drainer) candidates(c *state.Class) iter.Seq[*state.Worker] {
	return func(yield func(*state.Worker) bool) {
		needs, n := d.r.needsOf(c), 0
		for _, w := range d.r.s.Workers() {
			if canStartTasks(w) && needs.fitsOn(w) && d.r.reserved.quotas.allowsWorker(c.Key, w) {
				if n++; n > maxDrainCandidates || !yield(w) {
					return
				}
			}
		}
	}
}

// startDrain begins to empty the worker that was just kept for the class of e, or for a large task the one that is
// expected to have room first. It reports whether it did.
func (d *drainer) startDrain(e drain) bool {
	r := d.r
	kept := r.s.Worker(r.reserved.kept.candidateFor(e.key))
	if kept == nil {
		return false
	}
	var best *state.Worker
	if at := slices.IndexFunc(d.needless, func(o drain) bool { return o.key == e.key }); at >= 0 && d.mayUse(&e, r.s.Worker(d.needless[at].num), kept) {
		e.since, e.until, e.forecastAt, best = d.needless[at].since, d.needless[at].until, d.needless[at].forecastAt, r.s.Worker(d.needless[at].num)
	} else {
		best, e.until = d.soonestFree(&e, kept)
		e.forecastAt = r.s.Now()
	}
	if best == nil {
		return false
	}
	e.num = best.Num
	r.reserved.quick.noteDrain(&e, r.s.Now())
	d.drains = append(slices.DeleteFunc(d.drains, func(o drain) bool {
		return o.num == e.num && !o.isHandover || o.key == e.key
	}), e)
	if best != kept {
		if r.reserved.quick.has(kept.Num) { // classes may have passed it by, so the next plan must look at it
			r.p.unfinished = append(r.p.unfinished, kept.Num)
		}
		r.releaseWorkerKeptFor(e.key)
		r.reserved.kept.keep(best.Num, e.key)
	}
	return true
}

// mayUse reports whether the worker may begin to empty for e. kept is the one that is kept for its class.
func (d *drainer) mayUse(e *drain, w, kept *state.Worker) bool {
	closed := d.r.reserved.kept.isClosed(w.Num) && (!e.large || !d.r.reserved.quick.has(w.Num))
	if w != kept && (closed || d.isSpokenFor(w)) {
		return false
	}
	if other := d.drainOn(w); other != nil {
		return d.mayTakeOver(e, other)
	}
	return d.isBelowBound(e)
}

// soonestFree returns the worker that is expected to have room for a large task first, and when; 0: unknown. The kept
// one wins a tie, and is the only one for other tasks. The worker is nil if none may be used.
func (d *drainer) soonestFree(e *drain, kept *state.Worker) (best *state.Worker, until int64) {
	s, soonest := d.r.s, int64(forever)
	// To wait for the end of a task of the class itself would gain it nothing.
	isOwn := func(id uint64) bool { return s.Job(s.Lease(id).Job).WaitingIn() == e.class }
	// The end of one task is far less certain than that of the last of many, and its room is offered to e anyway.
	hasOneTask := func(w *state.Worker) bool {
		return len(w.Leases()) == 1 && s.Lease(w.Leases()[0]).Slots() == 1 && isLarge(s.Lease(w.Leases()[0]).Need(), w)
	}
	isUrgent := e.kind() == firstDrain && e.key.Shape.GPU == 0 && len(d.r.reserved.quick.nums) > 0
	consider := func(w *state.Worker) {
		if !d.mayUse(e, w, kept) {
			return
		}
		at := int64(forever)
		if e.large && !slices.ContainsFunc(w.Leases(), isOwn) && (!isUrgent || !hasOneTask(w)) {
			at = d.forecast.timeOfRoom(w, e.key.Shape)
		}
		if best == nil || at < soonest {
			best, soonest = w, at
		}
	}
	if consider(kept); e.large {
		for w := range d.candidates(e.class) {
			consider(w)
		}
	}
	if soonest == forever {
		return best, 0
	}
	return best, soonest
}

// isSpokenFor reports whether a multi-node job, or one that preempts, waits for the worker.
func (d *drainer) isSpokenFor(w *state.Worker) bool {
	if m := d.r.reserved.multiNode; m != nil {
		if _, reserved := m.spareRoom[w.Num]; reserved {
			return true
		}
	}
	return keepsRoom(d.r.s, w)
}

// noteStart ends the drain for the class of a job that gets a slot.
func (d *drainer) noteStart(j *state.Job, w *state.Worker) {
	if len(d.drains) == 0 {
		return
	}
	if at := d.indexOf(j.Class()); at >= 0 {
		if e := d.drains[at]; !e.isHandover && e.num != w.Num {
			d.needless = append(d.needless, e)
			if d.r.reserved.kept.isClosed(e.num) { // classes have passed it by, so the next plan must look at it
				d.r.p.unfinished = append(d.r.p.unfinished, e.num)
			}
		}
		d.drains = slices.Delete(d.drains, at, at+1)
		d.r.releaseWorkerKeptFor(j.Class())
	}
}

// indexOf returns the position of the drain of a class, or -1.
func (d *drainer) indexOf(key state.ClassKey) int {
	return slices.IndexFunc(d.drains, func(e drain) bool { return e.key == key })
}

// grantDrained starts the tasks of a tier that have drains, if there is room now. They go before all turns, so that
// room which came free in one piece is not split. Owners who hold nothing go first.
func (d *drainer) grantDrained(tier int32) {
	var idle, busy []*state.Class
	for _, e := range d.drains {
		switch {
		case e.class.Tier() != tier:
		case holdsAny(e.class.Contender()):
			busy = append(busy, e.class)
		default:
			idle = append(idle, e.class)
		}
	}
	for _, c := range append(idle, busy...) {
		d.grantOrMove(&d.drains[d.indexOf(c.Key)])
	}
}

// grantOrMove starts the task on its worker or on a changed one. If none has room, and nobody knows when its own
// will, the drain moves to one that has come closer.
func (d *drainer) grantOrMove(e *drain) {
	r, c := d.r, e.class
	if own := r.s.Worker(e.num); !e.isHandover {
		if d.yieldsToIdleOwner(e, own) {
			d.offerToIdleOwner(c.Contender().Line(), own)
		}
		if d.grantOne(c, own) {
			return
		}
	}
	for _, num := range r.dirty {
		w := r.s.Worker(num)
		if r.reserved.kept.isClosed(num) || d.isSpokenFor(w) {
			continue
		}
		if other := d.drainOn(w); other != nil {
			if e.large && !holdsAny(c.Contender()) && other.class.Contender().Line() == c.Contender().Line() && d.yieldsToIdleOwner(other, w) && d.grantOne(c, w) {
				return
			}
			continue
		}
		if !e.large && holdsAny(c.Contender()) && r.reserved.quick.has(num) {
			continue
		}
		// Were e to take this room, its own worker would have been emptying in vain, and the idle owner would
		// begin with the next. Mostly that owner's last task has just ended here.
		if !d.isOverdue(e) && fits(w.Room(), c.Key.Shape) > 0 {
			d.offerToIdleOwner(c.Contender().Line(), w)
		}
		if d.grantOne(c, w) {
			return
		}
		if !e.isHandover && e.until == 0 && isCloser(w, r.s.Worker(e.num), e.key.Shape) && d.waitsFor(c, w) {
			e.num = num
		}
	}
}

// yieldsToIdleOwner reports whether the task of e has room on its worker now, but lets a large task of an owner who has nothing
// running go first. It does so during a half-life, if its own owner has something running.
func (d *drainer) yieldsToIdleOwner(e *drain, w *state.Worker) bool {
	return holdsAny(e.class.Contender()) && !d.isOverdue(e) && fits(w.Room(), e.key.Shape) > 0
}

// offerToIdleOwner starts one large task on the worker, of the first owner in line who has nothing running and no drain.
func (d *drainer) offerToIdleOwner(line *state.Line, w *state.Worker) {
	for owner := range firstOwners(line, maxBackfillOwners) {
		if holdsAny(owner) {
			return
		}
		if c := firstClass(owner); c.Key.MultiNode == "" && isLarge(c.Key.Shape, w) && d.drainFor(c) == nil && d.grantOne(c, w) {
			return
		}
	}
}

// isCloser reports whether a has more free than b of what tasks of the shape compete for.
func isCloser(a, b *state.Worker, shape state.Shape) bool {
	x, y := a.Room(), b.Room()
	if shape.GPU > 0 {
		return x.FreeDevices(shape) > y.FreeDevices(shape)
	}
	return x.CPUMilli > y.CPUMilli && x.Memory >= y.Memory
}

// grantOne gives the first job of the class one slot on the worker, outside of its owner's turn.
func (d *drainer) grantOne(c *state.Class, w *state.Worker) bool {
	r := d.r
	if !canStartTasks(w) || fits(w.Room(), c.Key.Shape) == 0 || r.decisions >= maxDecisions {
		return false
	}
	j := r.s.Job(c.Jobs()[0])
	if keepsRoom(r.s, w) || !r.mayRunOn(c, w) || jobOutlivesWorker(r.s, j, w) || j.WaitsForPermits() {
		return false
	}
	r.class, r.outOfTurn = c, true
	granted := r.grantJob(j, w)
	r.outOfTurn = false
	return granted
}

// closeBefore closes the emptying workers of a tier which the contender that goes next must not use, or all if that
// is nil. It reports whether there were any.
func (d *drainer) closeBefore(tier int32, next *state.Contender) (closed bool) {
	reserved := d.r.reserved
	for i := range d.drains {
		e := &d.drains[i]
		if e.isHandover || e.class.Tier() != tier || reserved.kept.isClosed(e.num) {
			continue
		}
		if next == nil || d.isClosedTo(e, next) {
			reserved.kept.keep(e.num, e.key)
			reserved.quotas.noteReserved(d.r, e.class)
			closed = true
		}
	}
	return closed
}

// isClosedTo reports whether an emptying worker is to be closed before the turn of a contender.
func (d *drainer) isClosedTo(e *drain, next *state.Contender) bool {
	if d.isOverdue(e) || d.r.p.capacity.compare(d.r.s, next.Standing(), e.class.Contender().Standing()) >= 0 {
		return true
	}
	w := d.r.s.Worker(e.num)
	return holdsAny(next) && slices.ContainsFunc(next.Classes(), func(c *state.Class) bool { return d.r.mayRunOn(c, w) })
}

// backfill fills the gaps on workers that empty for large tasks, with tasks that will have ended before the rest has.
func (d *drainer) backfill() {
	now := d.r.s.Now()
	for i := range d.drains {
		d.renewForecast(&d.drains[i])
	}
	for _, e := range slices.Clone(d.drains) { // a grant may end one
		w := d.r.s.Worker(e.num)
		for more := e.until > now; more && w.Free().CPUMilli > 0 && d.drainOn(w) != nil; {
			more = d.backfillOne(e.class.Contender().Line(), w, e.until-now)
		}
	}
}

// renewForecast works out again when the task fits, if the last forecast has passed. An overdue drain leaves
// only short gaps: else tasks that overrun could follow each other for ever.
func (d *drainer) renewForecast(e *drain) {
	now := d.r.s.Now()
	if !e.large || e.isHandover || e.until > now || now-e.forecastAt < forecastEveryMS {
		return
	}
	e.until, e.forecastAt = d.forecast.timeOfRoom(d.r.s.Worker(e.num), e.key.Shape), now
	switch {
	case e.until == forever:
		e.until = 0
	case d.isOverdue(e):
		e.until = min(e.until, now+forecastEveryMS)
	}
}

// backfillOne starts one task that takes at most so many milliseconds, of the first owner in line who has any.
func (d *drainer) backfillOne(line *state.Line, w *state.Worker, withinMS int64) bool {
	s, room := d.r.s, w.Room()
	for owner := range firstOwners(line, maxBackfillOwners) {
		for _, c := range owner.Classes() {
			if c.Key.MultiNode != "" || fits(room, c.Key.Shape) == 0 {
				continue
			}
			// A guess from other jobs is good enough only for one short task of an owner who has nothing running.
			j := s.Job(c.Jobs()[0])
			if j.MeanDuration() == 0 && holdsAny(owner) {
				continue
			}
			// By the mean, every other task would overrun, and leave a new gap for more that do.
			ms := likelyDuration(s, j)
			if ms > 0 && late(ms) <= withinMS && (j.MeanDuration() > 0 || ms <= maxGuessedMS) && d.grantOne(c, w) {
				return true
			}
		}
	}
	return false
}
