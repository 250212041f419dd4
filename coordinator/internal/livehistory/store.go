// SPDX-License-Identifier: Apache-2.0

package livehistory

import (
	"maps"
	"slices"
	"sync"

	"github.com/volley-batch/volley/internal/data/metrichistory"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Key names a running attempt.
type Key struct {
	Worker       uint32
	Lease, Index uint64
}

// Store is safe for concurrent use.
type Store struct {
	// RungReached has a value when TakeAtRung may return something.
	RungReached chan struct{}

	mu       sync.Mutex
	attempts map[Key]*attempt
	atRung   map[Key]bool
}

type attempt struct {
	history metrichistory.History
	resumed bool
}

// NewStore returns an empty store.
func NewStore() *Store {
	return &Store{RungReached: make(chan struct{}, 1), attempts: map[Key]*attempt{}, atRung: map[Key]bool{}}
}

// Add takes the updates of a worker, up to the first that is malformed.
func (s *Store) Add(worker uint32, updates []*volleyv1.HistoryUpdate) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, u := range updates {
		key := Key{worker, u.GetLeaseId(), u.GetIndex()}
		if u.GetWhole() || s.attempts[key] == nil {
			s.attempts[key] = &attempt{resumed: u.GetResumed()}
		}
		if err := s.attempts[key].history.Merge(u.GetHistory()); err != nil {
			return err
		}
		if u.GetAtRung() {
			s.atRung[key] = true
			select {
			case s.RungReached <- struct{}{}:
			default:
			}
		}
	}
	return nil
}

// Read calls f with the history of an attempt, if it has one. f must not keep or change it. main is the job's metric.
// A nil Store is empty.
func (s *Store) Read(key Key, main string, f func(h *metrichistory.History, resumed bool)) {
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if a := s.attempts[key]; a != nil {
		a.history.Main = main
		f(&a.history, a.resumed)
	}
}

// TakeAtRung returns the attempts that have reached a rung since the last call.
func (s *Store) TakeAtRung() []Key {
	s.mu.Lock()
	defer s.mu.Unlock()
	defer clear(s.atRung)
	return slices.Collect(maps.Keys(s.atRung))
}

// Keys returns all attempts.
func (s *Store) Keys() []Key {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Keys(s.attempts))
}

// Remove forgets attempts that have ended.
func (s *Store) Remove(keys []Key) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, key := range keys {
		delete(s.attempts, key)
	}
}
