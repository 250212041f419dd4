// SPDX-License-Identifier: Apache-2.0

package gossip

import (
	"context"
	"sync"
)

// maxEvents is how many events wait for a slow receiver before they are merged.
const maxEvents = 1024

// eventQueue delivers events from its own goroutine. They arise under
// memberlist's lock, where a receiver that calls Members would deadlock.
type eventQueue struct {
	receive func(Event)
	wake    chan struct{}

	mu     sync.Mutex
	queue  []Event
	closed bool
}

func newEventQueue(receive func(Event)) *eventQueue {
	return &eventQueue{receive: receive, wake: make(chan struct{}, 1)}
}

func (e *eventQueue) add(kind EventKind, m Member) {
	if e.receive == nil || m.Self {
		return
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.closed {
		return
	}
	if len(e.queue) >= maxEvents {
		// Drop this member's earlier events: only its final state matters. So the
		// queue holds at most maxEvents plus one per member.
		kept := e.queue[:0]
		for _, old := range e.queue {
			if old.Member.ID != m.ID {
				kept = append(kept, old)
			}
		}
		e.queue = kept
	}
	e.queue = append(e.queue, Event{Kind: kind, Member: m})
	select {
	case e.wake <- struct{}{}:
	default:
	}
}

// run delivers until the context ends.
func (e *eventQueue) run(ctx context.Context) {
	for {
		e.mu.Lock()
		batch := e.queue
		e.queue = nil
		e.mu.Unlock()
		for _, ev := range batch {
			if ctx.Err() != nil {
				break
			}
			e.receive(ev)
		}
		if len(batch) > 0 {
			continue
		}
		select {
		case <-e.wake:
		case <-ctx.Done():
			e.mu.Lock()
			e.closed, e.queue = true, nil
			e.mu.Unlock()
			return
		}
	}
}
