// SPDX-License-Identifier: Apache-2.0

package records

import (
	"errors"
	"sync"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// recordsAtOnce is of how many records of a task the outputs are saved at a time, while its program goes on.
const recordsAtOnce = 16

// ErrUnanswered is for a SaveOutputs that was interrupted: the record is neither done nor has it failed.
var ErrUnanswered = errors.New("the record has to run again")

// SaveOutputs is called when the program has done the record at an offset. The function that it returns saves the
// record's outputs, on another goroutine. Its error makes the record fail.
type SaveOutputs func(offset uint64) func() ([]*volleyv1.OutputFile, error)

// outputQueue has the records whose outputs are being saved. It is safe for concurrent use.
type outputQueue struct {
	save SaveOutputs

	mu      sync.Mutex
	changed sync.Cond
	saving  map[uint64]bool // by offset
}

func newOutputQueue(save SaveOutputs) *outputQueue {
	q := &outputQueue{save: save, saving: map[uint64]bool{}}
	q.changed.L = &q.mu
	return q
}

// add saves the outputs of a record in the background, and then calls answer. It blocks while the queue is full, or
// has an earlier row of the same record.
func (q *outputQueue) add(offset uint64, answer func([]*volleyv1.OutputFile, error)) {
	save := q.save(offset)
	q.mu.Lock()
	defer q.mu.Unlock()
	for len(q.saving) >= recordsAtOnce || q.saving[offset] {
		q.changed.Wait()
	}
	q.saving[offset] = true
	go func() {
		answer(save())
		q.mu.Lock()
		defer q.mu.Unlock()
		delete(q.saving, offset)
		q.changed.Broadcast()
	}()
}

// awaitEmpty blocks until all records have their answer. q may be nil.
func (q *outputQueue) awaitEmpty() {
	if q == nil {
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	for len(q.saving) > 0 {
		q.changed.Wait()
	}
}
