// SPDX-License-Identifier: Apache-2.0

package permit

import (
	"cmp"
	"container/heap"
	"slices"
)

// queue holds the waiting requests of a limit. A request for several limits waits in the
// queue of the first.
type queue struct {
	// tiers is sorted by priority, highest first.
	tiers []*priorityTier
	n     int
	// parked are jobs that were skipped because they wait for another limit.
	parked []sharePath
}

// maxTiers is the number of tiers above which idle ones are dropped.
const maxTiers = 16

// priorityTier has the requests of one priority. A user's use in one tier does
// not count in others.
type priorityTier struct {
	priority int32
	share
}

// sharePath leads to a request: the shares of its tier, user, job and worker.
type sharePath [4]*share

func (q *queue) add(w *request) {
	q.n++
	w.addToDemand(1)
	worker := q.tierFor(w.priority).activateChild(w.user).activateChild(w.job).activateChild(uint64(w.source))
	worker.requests = append(worker.requests, w)
}

func (q *queue) tierFor(priority int32) *priorityTier {
	i, there := slices.BinarySearchFunc(q.tiers, priority, func(t *priorityTier, p int32) int { return cmp.Compare(p, t.priority) })
	if there {
		return q.tiers[i]
	}
	t := &priorityTier{priority: priority}
	q.tiers = slices.Insert(q.tiers, i, t)
	if len(q.tiers) > maxTiers { // requests may name any priority
		q.tiers = slices.DeleteFunc(q.tiers, func(o *priorityTier) bool { return o != t && o.idle() })
	}
	return t
}

// next returns the request to serve next and its path; nil if all are parked.
func (q *queue) next() (*request, sharePath) {
	for _, t := range q.tiers {
		if len(t.active) == 0 {
			continue
		}
		p := sharePath{&t.share}
		for i := range p[1:] {
			p[i+1] = p[i].active[0].share
		}
		return p[3].requests[0], p
	}
	return nil, sharePath{}
}

// markServed charges took nanoseconds along the path and moves its request to
// the back.
func (q *queue) markServed(p sharePath, took int64) {
	worker := p[3]
	w := worker.requests[0]
	copy(worker.requests, worker.requests[1:])
	if last := len(worker.requests) - 1; w.remaining > 0 {
		worker.requests[last] = w
	} else {
		worker.requests[last] = nil
		worker.requests = worker.requests[:last]
		q.n--
		w.addToDemand(-1)
	}
	for i := len(p) - 2; i >= 0; i-- {
		p[i].chargeFirst(took)
	}
	for _, s := range p[:3] {
		if s.idle() && len(q.parked) == 0 { // else a parked child may be back soon
			s.dropChildren()
		}
	}
}

// park skips a job whose next request waits for another limit, so that others
// are served.
func (q *queue) park(p sharePath) {
	q.parked = append(q.parked, p)
	heap.Pop(p[1])
	if p[1].idle() {
		heap.Pop(p[0])
	}
}

// unpark requeues the parked jobs.
func (q *queue) unpark() {
	for _, p := range q.parked {
		heap.Push(p[1], p[2])
		if !p[1].queued {
			heap.Push(p[0], p[1])
		}
	}
	clear(q.parked)
	q.parked = q.parked[:0]
}

// remove drops the requests for which the condition holds.
func (q *queue) remove(cond func(*request) bool) {
	for _, t := range q.tiers {
		t.remove(func(w *request) bool {
			if !cond(w) {
				return false
			}
			q.n--
			w.addToDemand(-1)
			return true
		})
	}
}

func (q *queue) each(f func(*request)) {
	for _, t := range q.tiers {
		t.each(f)
	}
}
