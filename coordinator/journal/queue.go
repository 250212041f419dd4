// SPDX-License-Identifier: Apache-2.0

package journal

import "fmt"

// maxWaiting is how many bytes of records may be queued for Next before
// applying stops.
const maxWaiting = 64 << 20

// Queue holds the events of a Journal until Next returns them, and merges
// adjacent committed records. Both implementations use it. The journal's lock
// guards everything except Ready.
type Queue struct {
	// Ready has a token after each Push that Next has to look at.
	Ready chan struct{}

	Delivered     uint64 // index of the last record or snapshot taken
	DeliveredTerm uint64 // and its term
	// Records and Bytes count what was popped, in total and up to the newest
	// snapshot.
	Records, RecordsAtSnapshot uint64
	Bytes, BytesAtSnapshot     uint64

	events  []Event
	waiting int // bytes of records in events
	// space is closed when waiting decreases; nil while nobody waits for that.
	space chan struct{}
}

// NewQueue returns an empty queue.
func NewQueue() Queue {
	return Queue{Ready: make(chan struct{}, 1)}
}

// Push appends an event.
func (q *Queue) Push(ev Event) {
	for _, r := range ev.Records {
		q.waiting += len(r.Data)
	}
	if n := len(q.events); n > 0 && ev.Kind == EventCommitted {
		if last := &q.events[n-1]; last.Kind == EventCommitted && last.Own == ev.Own && last.Term == ev.Term {
			last.Records = append(last.Records, ev.Records...)
			return // the token for it is there
		}
	}
	q.events = append(q.events, ev)
	select {
	case q.Ready <- struct{}{}:
	default:
	}
}

// Pop takes the oldest event; false: there is none.
func (q *Queue) Pop() (Event, bool) {
	if len(q.events) == 0 {
		return Event{}, false
	}
	ev := q.events[0]
	q.events[0] = Event{}
	switch {
	case len(q.events) > 1:
		q.events = q.events[1:]
	case cap(q.events) > 64:
		q.events = nil // let go of a large array
	default:
		q.events = q.events[:0]
	}
	switch ev.Kind {
	case EventCommitted:
		n := 0
		for _, r := range ev.Records {
			n += len(r.Data)
		}
		q.waiting -= n
		q.Records += uint64(len(ev.Records))
		q.Bytes += uint64(n)
		q.Delivered, q.DeliveredTerm = ev.Records[len(ev.Records)-1].Index, ev.Term
		q.signalSpace()
	case EventRestore:
		q.Delivered, q.DeliveredTerm = ev.Index, ev.Term
		q.RecordsAtSnapshot, q.BytesAtSnapshot = q.Records, q.Bytes
	}
	return ev, true
}

// waitSpace returns a channel that is closed when waiting next decreases.
func (q *Queue) waitSpace() <-chan struct{} {
	if q.space == nil {
		q.space = make(chan struct{})
	}
	return q.space
}

// signalSpace closes the channel of waitSpace.
func (q *Queue) signalSpace() {
	if q.space != nil {
		close(q.space)
		q.space = nil
	}
}

// CheckSnapshot returns the error with which Journal.Snapshot must refuse now,
// or nil. writing is set while another snapshot is unfinished; proposed counts
// own records that are not delivered.
func (q *Queue) CheckSnapshot(closed bool, failure error, writing bool, proposed int) error {
	switch {
	case closed:
		return ErrClosed
	case failure != nil:
		return failure
	case writing:
		return fmt.Errorf("%w: another one is being written", ErrBusy)
	case proposed > 0:
		return fmt.Errorf("%w: %d own records are not delivered", ErrBusy, proposed)
	case len(q.events) > 0:
		return fmt.Errorf("%w: %d events wait in Next", ErrBusy, len(q.events))
	case q.Delivered == 0:
		return ErrEmpty
	}
	return nil
}

// Clear drops all events.
func (q *Queue) Clear() { q.events = nil }
