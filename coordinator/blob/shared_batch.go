// SPDX-License-Identifier: Apache-2.0

package blob

import (
	"cmp"
	"sync"
)

// sharedBatch lets the callers who arrive during one commit share the next.
type sharedBatch struct {
	// commitMu is held during a commit, and is taken before mu.
	commitMu sync.Mutex

	mu   sync.Mutex
	open *batchRound // nil: nobody waits
}

// batchRound is a batch and the result of its commit, which belongs to commitMu.
type batchRound struct {
	batch *Batch
	err   error
}

// join calls add with the open batch.
func (s *sharedBatch) join(newBatch func() *Batch, add func(*Batch) error) (*batchRound, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.open == nil {
		s.open = &batchRound{batch: newBatch()}
	}
	return s.open, add(s.open.batch)
}

// commit commits a round, unless another of its callers has.
func (s *sharedBatch) commit(round *batchRound) error {
	s.commitMu.Lock()
	defer s.commitMu.Unlock()
	s.mu.Lock()
	isOpen := s.open == round
	if isOpen {
		s.open = nil
	}
	s.mu.Unlock()
	if isOpen {
		round.err = round.batch.Commit()
	}
	return round.err
}

func (s *sharedBatch) put(newBatch func() *Batch, add func(*Batch) error) error {
	round, err := s.join(newBatch, add)
	return cmp.Or(err, s.commit(round))
}
