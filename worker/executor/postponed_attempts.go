// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"slices"
	"sync"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// postponedAttempts has the attempts of a job's tasks that this worker has postponed. They use up no retries, but a
// grant tells only the attempt's number. The zero value is ready. It is safe for concurrent use.
type postponedAttempts struct {
	mu      sync.Mutex
	byIndex map[uint64][]uint32 // ascending
}

func (p *postponedAttempts) noteResult(t *Task, r *Result) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.byIndex == nil {
		p.byIndex = map[uint64][]uint32{}
	}
	for i := t.Index; i < t.Index+t.Count; i++ {
		// Numbers repeat after a restore. Counting too many would fail the task instead of skipping a record.
		attempts := slices.DeleteFunc(p.byIndex[i], func(n uint32) bool { return n >= t.Attempt })
		if r.Outcome == volleyv1.Outcome_OUTCOME_POSTPONED && !r.unstarted {
			attempts = append(attempts, t.Attempt)
		}
		p.byIndex[i] = attempts
		if len(attempts) == 0 || r.succeeded() {
			delete(p.byIndex, i)
		}
	}
}

// countBefore counts those that precede the attempt t.
func (p *postponedAttempts) countBefore(t *Task) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	n, _ := slices.BinarySearch(p.byIndex[t.Index], t.Attempt)
	return n
}
