// SPDX-License-Identifier: Apache-2.0

package siteturns

import (
	"cmp"
	"container/heap"
	"time"
)

// restingSites are sites with ready tasks and no granted one, as a heap by the time at which each is looked at.
type restingSites struct {
	list []restingSite
	// slow counts those with site.isSlow, and added all that were ever added.
	slow  int
	added uint64
}

type restingSite struct {
	*site
	at time.Duration
	// turn orders the sites with equal times.
	turn uint64
}

func (r *restingSites) add(s *site, at time.Duration) {
	s.place = inResting
	r.added++
	heap.Push(r, restingSite{s, at, r.added})
}

func (r *restingSites) removeFirst() restingSite { return heap.Pop(r).(restingSite) }

// putBack undoes removeFirst.
func (r *restingSites) putBack(s restingSite) { heap.Push(r, s) }

func (r *restingSites) Len() int { return len(r.list) }

func (r *restingSites) Swap(i, j int) { r.list[i], r.list[j] = r.list[j], r.list[i] }

func (r *restingSites) Less(i, j int) bool {
	return cmp.Or(cmp.Compare(r.list[i].at, r.list[j].at), cmp.Compare(r.list[i].turn, r.list[j].turn)) < 0
}

func (r *restingSites) Push(x any) {
	s := x.(restingSite)
	if s.isSlow {
		r.slow++
	}
	r.list = append(r.list, s)
}

func (r *restingSites) Pop() any {
	s := r.list[len(r.list)-1]
	if s.isSlow {
		r.slow--
	}
	r.list = r.list[:len(r.list)-1]
	return s
}
