// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"cmp"
	"slices"

	"github.com/volley-batch/volley/coordinator/state"
)

const (
	// maxQuickWorkers bounds the quickWorkers. Of the workers that a large task fits on, one in quickWorkerOneIn is one.
	maxQuickWorkers  = 3
	quickWorkerOneIn = 5
	// quickForMS is for how long after the last drain another large task is expected.
	quickForMS = 24 * 3600_000
	// maxQuickOwners is how many owners at the head of the line are searched for short tasks.
	maxQuickOwners = 32
	// maxQuickPercent is how much of its equal part an owner may hold by way of quick workers.
	maxQuickPercent = 150
)

// quickWorkers gives the shortest tasks that wait to a few workers, so that one of those is soon empty when a large
// task comes. In the plain fair order each worker has some of the longest tasks, and a drain lasts as long as they do.
//
// That changes where an owner's tasks run more than how many do: what it holds here puts it back in line elsewhere.
// There are quick workers only while large tasks without GPUs have lately needed drains.
type quickWorkers struct {
	// large is what the last such task asked for; nil: there was none lately.
	large *state.Demand
	// drainedAt is when its drain began, and chosenAt when nums were chosen, in Unix milliseconds.
	drainedAt, chosenAt int64
	nums                []uint32
}

func (q *quickWorkers) has(num uint32) bool { return slices.Contains(q.nums, num) }

// noteDrain is told of each worker that begins to empty.
func (q *quickWorkers) noteDrain(e *drain, now int64) {
	d := e.class.Demand()
	if !e.large || d.Key.Shape.GPU > 0 {
		return
	}
	if q.drainedAt = now; q.large == nil || q.large.Key != d.Key {
		q.large = &state.Demand{Key: d.Key, Place: d.Place}
	}
	q.nums = slices.DeleteFunc(q.nums, func(num uint32) bool { return num == e.num })
}

// chooseWorkers picks the workers that are expected to have room for a large task soonest, unless it has just done so.
func (q *quickWorkers) chooseWorkers(r *round) {
	now := r.s.Now()
	if q.large == nil || now-q.chosenAt < forecastEveryMS {
		return
	}
	if now-q.drainedAt > quickForMS {
		*q = quickWorkers{}
		return
	}
	d, needs := &r.reserved.drainer, r.needsOfDemand(q.large)
	var nums []uint32
	takes, fitting := map[uint32]int64{}, 0
	for _, w := range r.s.Workers() {
		if !canStartTasks(w) || w.HasDevices() || !needs.fitsOn(w) {
			continue
		}
		if fitting++; fitting > maxDrainCandidates {
			break
		}
		hasLarge := slices.ContainsFunc(w.Leases(), func(id uint64) bool { return isLarge(r.s.Lease(id).Need(), w) })
		if e := d.drainOn(w); hasLarge || e != nil && e.large {
			continue
		}
		nums, takes[w.Num] = append(nums, w.Num), d.forecast.timeOfRoom(w, needs.key.Shape)-now
		if q.has(w.Num) {
			takes[w.Num] /= 2 // a new one would take long to lose its long tasks
		}
	}
	slices.SortStableFunc(nums, func(a, b uint32) int { return cmp.Compare(takes[a], takes[b]) })
	q.nums, q.chosenAt = nums[:min(len(nums), fitting/quickWorkerOneIn, maxQuickWorkers)], now
}

// grantShortestTasks grants the room on quick workers to the shortest tasks of a line, and keeps what is left over for them.
func (q *quickWorkers) grantShortestTasks(r *round, line *state.Line) {
	d := &r.reserved.drainer
	for _, num := range q.nums {
		w := r.s.Worker(num)
		for w.Status == state.NodeReady && d.drainOn(w) == nil && !r.reserved.kept.isClosed(num) && !d.isSpokenFor(w) {
			c := q.shortestClass(r, line, w)
			if c != nil && fits(w.Room(), c.Key.Shape) == 0 {
				r.reserved.kept.keepAnother(num, c.Key)
			}
			if c == nil || !d.grantOne(c, w) {
				break
			}
		}
	}
}

// shortestClass returns the class that is next on a quick worker, by measured durations; nil: the fair order decides.
// One that fits now may take twice as long as one that does not.
func (q *quickWorkers) shortestClass(r *round, line *state.Line, w *state.Worker) (shortest *state.Class) {
	var least uint64
	usable := r.p.capacity.usable(r.s, line.Kind)
	for owner := range firstOwners(line, maxQuickOwners) {
		c := firstClass(owner)
		us := r.s.Job(c.Jobs()[0]).MeanDuration()
		if fits(w.Room(), c.Key.Shape) == 0 {
			us *= 2
		}
		if us > 0 && (shortest == nil || us < least) && c.Key.MultiNode == "" && !isLarge(c.Key.Shape, w) &&
			100*(owner.Account().Held(line.Kind)+state.TaskAmount(c.Key.Shape, w)) <= maxQuickPercent*owner.PartOf(usable) &&
			r.reserved.drainer.waitsFor(c, w) {
			shortest, least = c, us
		}
		if slices.ContainsFunc(owner.Classes(), func(c *state.Class) bool { return q.mustNotPass(r, c, w) }) {
			break
		}
	}
	return shortest
}

// mustNotPass reports whether the class would lose more than a moment if owners behind it got the worker's room: it
// cannot use all the other workers, or could start now and is large or its owner's first.
func (q *quickWorkers) mustNotPass(r *round, c *state.Class, w *state.Worker) bool {
	needsRoomNow := fits(w.Room(), c.Key.Shape) > 0 && (c.Key.MultiNode != "" || isLarge(c.Key.Shape, w) || goesBeforeQuickTasks(r.s, c))
	return (needsRoomNow || !r.p.reservers.covers(c.Demand(), q.large)) && r.reserved.drainer.waitsFor(c, w)
}

// goesBeforeQuickTasks reports whether the class is a newcomer's, which gets the next slot even on a quick worker. An untried
// sweep does not: one long task would end its being quick.
func goesBeforeQuickTasks(s *state.State, c *state.Class) bool {
	return !holdsAny(c.Contender()) && !isUntriedSweep(s.Job(c.Jobs()[0]))
}
