// SPDX-License-Identifier: Apache-2.0

package permit

import (
	"cmp"
	"container/heap"
	"slices"
)

// queue holds the waiting requests of a limit. A request for several limits waits in the
// queue of one, see Authority.serveQueue.
type queue struct {
	// tiers is sorted by rank, highest first.
	tiers []*tier
	n     int
	// blocked: its last turn ended because the limit had nothing left.
	blocked bool
	// stalled: in its last turn, all requests had to wait long.
	stalled bool
	// parked are jobs that were skipped because they wait for another limit, or long for this one.
	parked []sharePath
	// aside are the requests of paused credentials. They count in n, but have no turn.
	aside []*request
}

// maxTiers is the number of tiers above which idle ones are dropped.
const maxTiers = 16

// tier has the requests of the jobs whose queues have one tier. A user's use in one tier does
// not count in others.
type tier struct {
	rank int32
	share
}

// The levels of the tree of shares.
const (
	tierLevel = iota
	groupLevel
	userLevel
	priorityLevel
	jobLevel
	workerLevel
)

// sharePath leads to a request: it has a share for each level.
type sharePath [workerLevel + 1]*share

func (q *queue) add(w *request, rank int32) {
	w.tier = rank
	q.n++
	w.addToDemand(1)
	user := q.tierFor(rank).activateChild(w.account.groupNumber).activateChild(w.account.number)
	worker := user.activatePriority(w.priority).activateChild(w.job).activateChild(uint64(w.source))
	worker.requests = append(worker.requests, w)
}

func (q *queue) tierFor(rank int32) *tier {
	i, there := slices.BinarySearchFunc(q.tiers, rank, func(t *tier, r int32) int { return cmp.Compare(r, t.rank) })
	if there {
		return q.tiers[i]
	}
	t := &tier{rank: rank}
	q.tiers = slices.Insert(q.tiers, i, t)
	if len(q.tiers) > maxTiers {
		q.tiers = slices.DeleteFunc(q.tiers, func(o *tier) bool { return o != t && o.idle() })
	}
	return t
}

// next returns the request to serve next, and writes its path to p; nil if all are parked.
func (q *queue) next(p *sharePath) *request {
	for _, t := range q.tiers {
		if len(t.active) == 0 {
			continue
		}
		p[tierLevel] = &t.share
		for i := range workerLevel {
			p[i+1] = p[i].active[0].share
		}
		return p[workerLevel].requests[0]
	}
	return nil
}

// removeNext removes the request that next has returned, and charges nothing.
func (q *queue) removeNext(p *sharePath) {
	worker := p[workerLevel]
	worker.requests[0].addToDemand(-1)
	worker.requests[0] = nil
	worker.requests = worker.requests[1:]
	q.n--
	for i := workerLevel; i > tierLevel && p[i].idle(); i-- {
		heap.Pop(p[i-1])
	}
}

// setNextAside takes the request that next has returned out of turn, so that others of its job are served.
func (q *queue) setNextAside(p *sharePath) {
	w := p[workerLevel].requests[0]
	q.removeNext(p)
	q.n++
	w.addToDemand(1)
	q.aside = append(q.aside, w)
}

// requeueAside undoes setNextAside. tiers is as in Sharing.
func (q *queue) requeueAside(tiers map[string]int32) {
	for _, w := range q.aside {
		q.n--
		w.addToDemand(-1)
		q.add(w, tiers[w.jobQueue])
	}
	q.aside = nil
}

// hasTierAbove reports whether requests of a higher tier wait.
func (q *queue) hasTierAbove(rank int32) bool {
	return slices.ContainsFunc(q.tiers, func(t *tier) bool { return t.rank > rank && !t.idle() })
}

// freePermitCharge is charged for a permit that takes nothing of a rate, such as a slot, in nanoseconds. It
// is large enough to be divided by any weight.
const freePermitCharge = 100_000

// markServed charges took nanoseconds along the path and moves its request to
// the back.
func (q *queue) markServed(p *sharePath, took int64) {
	worker := p[workerLevel]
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
	if took <= 0 {
		took = freePermitCharge
	}
	p[jobLevel].chargeFirst(took)
	p[priorityLevel].chargeFirst(took)
	if p[priorityLevel].idle() {
		heap.Pop(p[userLevel])
	}
	p[groupLevel].chargeFirst(divideByWeight(took, w.account.weight))
	p[tierLevel].chargeFirst(divideByWeight(took, w.account.groupWeight))
	if len(q.parked) > 0 {
		return // a parked child may be back soon
	}
	for i := jobLevel; i >= tierLevel && p[i].idle(); i-- {
		p[i].dropChildren()
	}
}

// divideByWeight returns what took nanoseconds count for an account with the weight.
func divideByWeight(took int64, weight uint64) int64 {
	if weight == unitWeight {
		return took
	}
	return int64(min(float64(took)*unitWeight/float64(weight), maxCharge))
}

// park skips a job whose next request cannot be served now, so that others
// are served.
func (q *queue) park(p *sharePath) {
	q.parked = append(q.parked, *p)
	heap.Pop(p[priorityLevel])
	for i := priorityLevel; i > tierLevel && p[i].idle(); i-- {
		heap.Pop(p[i-1])
	}
}

// unpark requeues the parked jobs.
func (q *queue) unpark() {
	for _, p := range q.parked {
		for i := jobLevel; i > tierLevel && !p[i].queued; i-- {
			heap.Push(p[i-1], p[i])
		}
	}
	clear(q.parked)
	q.parked = q.parked[:0]
}

// remove drops the requests for which the condition holds.
func (q *queue) remove(cond func(*request) bool) {
	drop := func(w *request) bool {
		if !cond(w) {
			return false
		}
		q.n--
		w.addToDemand(-1)
		return true
	}
	for _, t := range q.tiers {
		t.remove(drop)
	}
	q.aside = slices.DeleteFunc(q.aside, drop)
}

// eachNextOfJob calls f with the request of each job that would be served first.
func (q *queue) eachNextOfJob(f func(*request)) {
	for _, t := range q.tiers {
		t.eachActiveBelow(jobLevel, func(job *share) { f(job.active[0].requests[0]) })
	}
}

func (q *queue) each(f func(*request)) {
	for _, w := range q.aside {
		f(w)
	}
	for _, t := range q.tiers {
		t.each(f)
	}
}
