// SPDX-License-Identifier: Apache-2.0

package siteturns

import (
	"slices"
	"time"
)

// unusedAfter is how long a site is paced without a request for a permit.
const unusedAfter = 10 * time.Second

// site is the part of a job that is on one site. Times are by Source.Now.
type site struct {
	name string
	// fresh and returned are its ready tasks that were never granted, and the others. One may no longer be ready.
	fresh, returned []uint32
	// granted counts its tasks that leases hold.
	granted int
	place   place

	// due is when it should have a permit for one more task, as of refreshedAt.
	due, refreshedAt time.Duration
	// bookedUntil is when the granted tasks will have had a permit each. Most have not asked for it yet.
	bookedUntil time.Duration
	spacing     time.Duration
	// usedAt is when it got its first task, or was last seen in use; 0: never.
	usedAt time.Duration
	// endedAt is when a task of it last ended. isSlow: that took long, or one that runs does.
	endedAt time.Duration
	isSlow  bool
}

// place says which list of a Queue has a site.
type place uint8

const (
	inNoList place = iota
	inUnopened
	inResting
	inBusy
)

func (s *site) hasTasks() bool { return len(s.fresh)+len(s.returned) > 0 }

// applyPace sets due.
func (s *site) applyPace(p Pace, now time.Duration) {
	switch {
	case p.HasLongPause:
		p = Pace{}
		s.spacing = 0
	case p.IsInUse:
		s.usedAt = now
		s.spacing = p.Spacing
	case s.usedAt == 0:
		s.spacing = p.Spacing
	case now-s.usedAt > unusedAfter:
		s.spacing = 0
	}
	free := now + p.Wait
	s.bookedUntil = min(s.bookedUntil, free+time.Duration(s.granted)*s.spacing)
	// Requests of other jobs do not count, or a job that keeps the site busy would starve this one.
	s.due = max(s.bookedUntil, free+time.Duration(min(p.Requests, s.granted))*s.spacing)
	s.refreshedAt = now
}

// nextTask returns the first task that accept likes.
func (s *site) nextTask(accept func(task uint64) bool) (task uint32, ok bool) {
	const maxPassed = 64
	for _, task := range s.returned[:min(len(s.returned), maxPassed)] {
		if accept(uint64(task)) {
			return task, true
		}
	}
	if len(s.fresh) > 0 && accept(uint64(s.fresh[0])) {
		return s.fresh[0], true
	}
	return 0, false
}

// removeTask removes a result of nextTask.
func (s *site) removeTask(task uint32) {
	if len(s.fresh) > 0 && s.fresh[0] == task {
		s.fresh = s.fresh[1:]
		return
	}
	at := slices.Index(s.returned, task)
	copy(s.returned[1:], s.returned[:at]) // it is near the front of what may be a long list
	s.returned = s.returned[1:]
}

// book counts a task that is granted now.
func (s *site) book(now time.Duration) {
	if s.usedAt == 0 {
		s.usedAt = now
	}
	s.granted++
	s.bookedUntil = max(s.due, now) + s.spacing
	s.due = s.bookedUntil
}
