// SPDX-License-Identifier: Apache-2.0

package permit

import (
	"container/heap"
	"math"
	"slices"
)

// share is a node in the tree for fair queueing: tier, group, user, priority, job, worker. Always
// serving the child that has received least gives max-min fairness: children get equal
// parts, and what one does not want goes to the others. Only the children of a user are served
// in a fixed order, see activatePriority.
type share struct {
	// number of the group, user, priority, job or worker.
	number uint64
	// received is how much of the limit's time it was granted, in nanoseconds, divided by its
	// weight.
	received int64
	// queued is set while it is in its parent's active heap.
	queued bool
	// requests are set for a worker; all other levels have children.
	requests []*request
	// children are those with requests, and idle ones that are ahead of virtualTime: asking for
	// one permit at a time must not reset the account.
	children []*share
	// index finds children by number if there are many.
	index map[uint64]*share
	// active is a heap of the children with requests, the least served first.
	active []activeChild
	// virtualTime is what the child served last had received. A new child starts there, without
	// credit for the time it was absent.
	virtualTime int64
	// sweepAt is the number of children at which idle ones are dropped.
	sweepAt int
}

// activeChild keeps the sort key beside the pointer, because a heap of 10,000 workers is
// consulted for each permit.
type activeChild struct {
	received int64
	*share
}

// maxUnindexedChildren is the number of children up to which a scan is faster than a map.
const maxUnindexedChildren = 16

// activateChild returns the child with the number, creating and queueing it if necessary.
func (s *share) activateChild(number uint64) *share {
	p := s.findChild(number)
	if p == nil {
		p = s.addChild(number)
	}
	if !p.queued {
		p.received = max(p.received, s.virtualTime)
		heap.Push(s, p)
	}
	return p
}

// activatePriority is activateChild for a user's share. A priority is never charged. It counts as
// having received less the higher it is, and less than nothing, so that it is dropped when idle.
func (s *share) activatePriority(priority int32) *share {
	p := s.findChild(uint64(priority))
	if p == nil {
		p = s.addChild(uint64(priority))
	}
	if !p.queued {
		p.received = math.MinInt32 - int64(priority)
		heap.Push(s, p)
	}
	return p
}

func (s *share) findChild(number uint64) *share {
	if s.index != nil {
		return s.index[number]
	}
	for _, p := range s.children {
		if p.number == number {
			return p
		}
	}
	return nil
}

func (s *share) addChild(number uint64) (p *share) {
	if len(s.children) >= max(s.sweepAt, maxUnindexedChildren) {
		s.children = slices.DeleteFunc(s.children, func(p *share) bool { return !p.queued && p.received <= s.virtualTime })
		s.sweepAt, s.index = 2*len(s.children), nil
	}
	if n := len(s.children); n < cap(s.children) {
		p = s.children[:n+1][n] // reuse a dropped child
	}
	if p == nil {
		p = &share{}
	}
	p.dropChildren()
	p.number, p.received, p.virtualTime = number, 0, 0
	s.children = append(s.children, p)
	if s.index != nil {
		s.index[number] = p
	} else if len(s.children) > maxUnindexedChildren {
		s.index = make(map[uint64]*share, 2*len(s.children))
		for _, p := range s.children {
			s.index[p.number] = p
		}
	}
	return p
}

func (s *share) idle() bool { return len(s.requests) == 0 && len(s.active) == 0 }

// dropChildren resets an idle share. A few children stay allocated for reuse, since many
// callers ask for one permit at a time.
func (s *share) dropChildren() {
	if s.index != nil {
		s.children, s.index, s.sweepAt = nil, nil, 0
	}
	s.children = s.children[:0]
}

// maxCharge bounds one charge, and virtualTime between charges, so that their sum cannot overflow. With
// the least weight virtualTime gets there within a month.
const maxCharge = 1 << 61

// chargeFirst adds took nanoseconds to the account of the child that was just served.
func (s *share) chargeFirst(took int64) {
	p := &s.active[0]
	s.virtualTime = max(s.virtualTime, p.received)
	p.received += max(took, 1)
	p.share.received = p.received
	if p.idle() {
		heap.Pop(s)
	} else if len(s.active) > 1 {
		heap.Fix(s, 0)
	}
	if s.virtualTime > maxCharge {
		s.resetVirtualTime()
	}
}

// resetVirtualTime moves all accounts back so that virtualTime is 0.
func (s *share) resetVirtualTime() {
	for _, p := range s.children {
		p.received = max(p.received-s.virtualTime, 0)
	}
	for i := range s.active {
		s.active[i].received = s.active[i].share.received
	}
	s.virtualTime = 0
}

// remove drops the requests for which cond holds, and deactivates children that become idle.
func (s *share) remove(cond func(*request) bool) {
	kept := s.requests[:0]
	for _, w := range s.requests {
		if !cond(w) {
			kept = append(kept, w)
		}
	}
	clear(s.requests[len(kept):])
	s.requests = kept
	was := s.active
	s.active = s.active[:0]
	for _, p := range was {
		if p.remove(cond); p.idle() {
			p.queued = false
			p.dropChildren()
		} else {
			s.active = append(s.active, p)
		}
	}
	clear(was[len(s.active):])
	heap.Init(s)
}

func (s *share) each(f func(*request)) {
	for _, w := range s.requests {
		f(w)
	}
	for _, p := range s.active {
		p.each(f)
	}
}

// eachActiveBelow calls f for the shares with requests that are so many levels below s.
func (s *share) eachActiveBelow(levels int, f func(*share)) {
	if levels == 0 {
		f(s)
		return
	}
	for _, p := range s.active {
		p.eachActiveBelow(levels-1, f)
	}
}

// heap.Interface, over the active children.

func (s *share) Len() int           { return len(s.active) }
func (s *share) Less(i, j int) bool { return s.active[i].received < s.active[j].received }
func (s *share) Swap(i, j int)      { s.active[i], s.active[j] = s.active[j], s.active[i] }

// Push implements heap.Interface.
func (s *share) Push(x any) {
	p := x.(*share)
	p.queued = true
	s.active = append(s.active, activeChild{p.received, p})
}

// Pop implements heap.Interface.
func (s *share) Pop() any {
	n := len(s.active) - 1
	p := s.active[n].share
	p.queued = false
	s.active[n] = activeChild{}
	s.active = s.active[:n]
	return p
}
