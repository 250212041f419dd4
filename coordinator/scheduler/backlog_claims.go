// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"slices"
	"time"

	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
)

// backlogClaims decides whether a lease may go on holding its slots by means of a backlog while others wait.
// It may if its owner would get a slot back that it gave up. So leases of short tasks stay large while
// owners are level, and run out when they are not.
type backlogClaims struct{ r *round }

// slotHolder is who holds a slot on a worker, and for what.
type slotHolder struct {
	account *state.Account
	tier    int32
	need    state.Shape
	w       *state.Worker
}

// claimant returns a class of another owner, or of a higher tier, that could use the worker and would be
// ahead of the holder even if that had given up the slot agoMS milliseconds ago; nil: there is none.
func (b backlogClaims) claimant(h slotHolder, agoMS int64, room state.Room) *state.Class {
	r := b.r
	standing := h.account.StandingWithout(h.need.UseKind(), state.TaskAmount(h.need, h.w), agoMS)
	for _, line := range r.s.Lines() {
		if line.Tier < h.tier {
			break
		}
		isAhead := func(c *state.Contender) bool {
			return line.Tier > h.tier || r.p.capacity.compare(r.s, c.Standing(), standing) < 0
		}
		// The holder's group is in line with the slot counted, so it may come after groups that are not ahead.
		own := line.GroupOf(h.account)
		if own != nil {
			if c := b.firstFitting(own, isAhead, h, room); c != nil {
				return c
			}
		}
		for n, g := range line.Groups() {
			if g == own {
				continue
			}
			if !isAhead(g.Contenders()[0]) || n == maxKeptPerKind && !b.anyDemandFits(line, h.w, room) {
				break
			}
			if c := b.firstFitting(g, isAhead, h, room); c != nil {
				return c
			}
		}
	}
	return nil
}

// firstFitting returns a class of those in the group that are ahead, which waits for such room on the worker.
func (b backlogClaims) firstFitting(g *state.LineGroup, isAhead func(*state.Contender) bool, h slotHolder, room state.Room) *state.Class {
	for _, c := range g.Contenders() {
		if c.Account() == h.account && c.Line().Tier == h.tier {
			continue
		}
		if !isAhead(c) {
			break
		}
		for _, class := range c.Classes() {
			if b.waitsFor(class, h.w, room) {
				return class
			}
		}
	}
	return nil
}

// waitsFor reports whether the class would take the room on the worker. Multi-node jobs have reservations.
func (b backlogClaims) waitsFor(c *state.Class, w *state.Worker, room state.Room) bool {
	return c.Key.MultiNode == "" && room.Fits(c.Key.Shape) > 0 && !b.r.isHeldBack(c) && b.r.needsOf(c).mayRunOn(w)
}

// anyDemandFits spares claimant a long line in which nobody could use the worker.
func (backlogClaims) anyDemandFits(line *state.Line, w *state.Worker, room state.Room) bool {
	return slices.ContainsFunc(line.Demands(), func(d *state.Demand) bool { return room.Fits(d.Key.Shape) > 0 && d.Place.Matches(w) })
}

// isClaimed reports whether the backlog of the class on the worker must run out, because another owner or
// an earlier class of the same owner waits for the slots.
func (b backlogClaims) isClaimed(c *state.Class, w *state.Worker) bool {
	owner, empty := c.Contender().Account(), w.EmptyRoom()
	for _, own := range owner.Contenders() {
		if slices.ContainsFunc(own.Classes(), func(o *state.Class) bool { return o != c && compareClasses(o, c) < 0 && b.waitsFor(o, w, empty) }) {
			return true
		}
	}
	h := slotHolder{owner, c.Tier(), c.Key.Shape, w}
	return b.claimant(h, b.allowedLead(h).Milliseconds(), empty) != nil
}

// oddSlotBacklogs is for how many backlogs an owner who has other slots too may get ahead with one.
const oddSlotBacklogs = 10

// allowedLead is how far the holder may be ahead of others who hold as much, and still be topped up. Without
// it they would take the slot from each other after every lease, and each change idles it for a round trip.
// The lead is short for an owner's only slot, because those who are level have nothing running.
func (b backlogClaims) allowedLead(h slotHolder) time.Duration {
	if h.account.Held(h.need.UseKind()) > state.TaskAmount(h.need, h.w) {
		return oddSlotBacklogs * b.r.backlogTime()
	}
	return b.r.backlogTime()
}

// topUp refills the backlogs on changed workers. With one owner that is part of each class's turn; with
// many, most get no turn.
func (b backlogClaims) topUp() {
	r := b.r
	var done []*state.Class
	for _, num := range r.dirty {
		w := r.s.Worker(num)
		done = done[:0]
		for l := range r.s.UnqueuedLeases(w) { // for the others see prefetcher
			if c := r.s.Job(l.Job).WaitingIn(); c != nil && c.Key.MultiNode == "" && !slices.Contains(done, c) {
				done = append(done, c)
				r.grantOn(c, w)
			}
		}
	}
}

// takeBack takes backlogs back for lowered quotas, and for owners that are ahead by more than the allowedLead and a
// backlog. Closer ones wait until a backlog has run out: else owners that take turns would never have one.
//
// On a worker that is kept for somebody all backlog goes, so that a newcomer starts as soon as a task there
// ends. Elsewhere it goes only if it is twice as long as it should be, and the claimant can use the slots one by one.
func (b backlogClaims) takeBack() {
	r := b.r
	r.reserved.quotas.takeBackExcess(r)
	if r.s.WaitingOwners() == 0 {
		return
	}
	for _, k := range r.reserved.kept {
		b.takeBackOn(r.s.Worker(k.num), true)
	}
	for _, num := range r.dirty {
		if !r.reserved.kept.has(num) {
			b.takeBackOn(r.s.Worker(num), false)
		}
	}
}

func (b backlogClaims) takeBackOn(w *state.Worker, kept bool) {
	r := b.r
	backlog := r.backlogTime()
	// Use is counted up to the last entry only, and a task that turns out long makes none.
	uncountedMS := r.p.preemptor.now(r.s) - r.s.Now()
	for l := range r.s.UnqueuedLeases(w) {
		if len(l.Numbers) > 0 || l.Remaining() <= l.Slots()+l.AskedBack() || r.decisions >= maxDecisions {
			continue
		}
		j, room := r.s.Job(l.Job), w.EmptyRoom()
		if !kept {
			if backlogWork(j, l) <= 2*uint64(backlog.Microseconds()) {
				continue
			}
			room = w.Room()
			room.Give(l.Need(), l.Devices())
		}
		holder := slotHolder{l.Account(), r.s.Queue(j.Spec.GetQueue()).GetTier(), l.Need(), w}
		c := b.claimant(holder, (b.allowedLead(holder)+backlog).Milliseconds()-uncountedMS, room)
		if c == nil || !kept && c.Contender().Account().WaitingTasks(c.Key.Shape.UseKind()) < l.Slots() {
			continue // for so few tasks the kept worker is enough
		}
		if set := l.Unstarted(l.Remaining() - l.Slots() - l.AskedBack()); !set.Empty() {
			r.emit(&journalv1.Entry{Op: &journalv1.Entry_TakeBack{TakeBack: &journalv1.TakeBack{LeaseId: l.ID, Runs: set.AppendPacked(nil)}}})
			r.decisions++
		}
	}
}
