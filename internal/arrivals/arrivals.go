// SPDX-License-Identifier: Apache-2.0

package arrivals

import (
	"slices"
	"sync"
	"time"
)

// Log records the times of uses, relative to its start.
type Log struct {
	start time.Time
	mu    sync.Mutex
	uses  []time.Duration
	// held at once, now and at most.
	held, peak int
}

// New starts a log.
func New() *Log { return &Log{start: time.Now()} }

// Add notes a use now.
func (l *Log) Add() {
	at := l.Age()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.uses = append(l.uses, at)
}

// Begin notes a use that lasts until End.
func (l *Log) Begin() {
	l.Add()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.held++
	l.peak = max(l.peak, l.held)
}

// End ends a use that was started with Begin.
func (l *Log) End() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.held--
}

// Held returns the number of uses in progress.
func (l *Log) Held() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.held
}

// Peak returns the largest number of concurrent uses.
func (l *Log) Peak() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.peak
}

// Age is how long ago the log was started.
func (l *Log) Age() time.Duration { return time.Since(l.start) }

// Len is how many uses there were.
func (l *Log) Len() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.uses)
}

// All are the uses, ascending.
func (l *Log) All() []time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Sorted(slices.Values(l.uses))
}

// MaxInWindow is the largest number of uses in any interval of the length.
func (l *Log) MaxInWindow(window time.Duration) int {
	uses := l.All()
	most, first := 0, 0
	for i, t := range uses {
		for t-uses[first] >= window {
			first++
		}
		most = max(most, i-first+1)
	}
	return most
}
