// SPDX-License-Identifier: Apache-2.0

package devices

import (
	"slices"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// repeatAfter is the least time between two reports of the same harmless event of a device: a program
	// that fails in a loop causes thousands of them, and each is written to the journal.
	repeatAfter = 30 * time.Second
	// maxQueuedEvents is the queue length at which harmless events are dropped.
	maxQueuedEvents = 256
)

// eventQueue has the events that the coordinator has not been sent yet.
type eventQueue struct {
	events []*volleyv1.DeviceEvent
	// lastHarmless is kept by XID, because a failing program causes two or three different ones in turn.
	lastHarmless map[deviceXID]time.Time
}

type deviceXID struct {
	position int
	xid      uint32
}

// addHarmless returns false if it has dropped the event.
func (q *eventQueue) addHarmless(e *volleyv1.DeviceEvent, position int, at time.Time) bool {
	key := deviceXID{position, e.GetXid()}
	if last, known := q.lastHarmless[key]; known && at.Sub(last) < repeatAfter || len(q.events) >= maxQueuedEvents {
		return false
	}
	if q.lastHarmless == nil {
		q.lastHarmless = map[deviceXID]time.Time{}
	}
	q.lastHarmless[key] = at
	q.events = append(q.events, e)
	return true
}

// addSerious replaces earlier events of the same kind: a link that flaps while the coordinator is away
// would fill the memory.
func (q *eventQueue) addSerious(e *volleyv1.DeviceEvent) {
	q.events = slices.DeleteFunc(q.events, func(old *volleyv1.DeviceEvent) bool {
		return old.GetUuid() == e.GetUuid() && old.GetXid() == e.GetXid() && old.GetHealth() == e.GetHealth()
	})
	q.events = append(q.events, e)
}

func (q *eventQueue) takeAll() []*volleyv1.DeviceEvent {
	events := q.events
	q.events = nil
	return events
}
