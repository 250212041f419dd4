// SPDX-License-Identifier: Apache-2.0

package answers

import (
	"slices"
	"sync"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// endings tells a call which of the records that it was sent beside have had their attempt end since. A retry of those
// repeats nothing of that call. The zero value is empty. It is safe for concurrent use.
type endings struct {
	mu   sync.Mutex
	next *ending // not filled in yet; only calls refer to the earlier ones
}

type ending struct {
	isOver func(*volleyv1.Handout) bool
	next   *ending // nil: it has not happened
}

// markNow returns the argument for listOpen.
func (e *endings) markNow() *ending {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.next == nil {
		e.next = &ending{}
	}
	return e.next
}

func (e *endings) addEnding(isOver func(*volleyv1.Handout) bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.next != nil {
		*e.next = ending{isOver, &ending{}}
		e.next = e.next.next
	}
}

// listOpen returns the handouts that have not ended since a mark.
func (e *endings) listOpen(handouts []*volleyv1.Handout, since *ending) []*volleyv1.Handout {
	e.mu.Lock()
	defer e.mu.Unlock()
	for ; since.next != nil; since = since.next {
		handouts = slices.DeleteFunc(slices.Clone(handouts), since.isOver)
	}
	return handouts
}
