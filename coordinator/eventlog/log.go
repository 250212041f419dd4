// SPDX-License-Identifier: Apache-2.0

package eventlog

import (
	"errors"
	"sort"
	"sync"

	"github.com/volley-batch/volley/coordinator/state"
)

// DefaultCapacity is how many events a coordinator keeps. They take 23 MB.
const DefaultCapacity = 1 << 18

const (
	// blockLen is how many events are allocated at once, so that a small cluster needs little memory.
	blockLen = 256
	// pageLen is how many events one Read looks at.
	pageLen = 1024
)

// ErrGone: events behind a position were dropped.
var ErrGone = errors.New("the events are no longer kept")

// Entry is an event with its place.
type Entry struct {
	state.Event
	record, number uint64
}

// Position of the event.
func (e *Entry) Position() Position { return Position{e.record, e.number, all} }

// Log has the newest events, in the order of the journal.
type Log struct {
	mu sync.Mutex
	// blocks are a ring. The n-th event that was ever appended is at n modulo the capacity, and those from
	// first to before next are kept.
	blocks                []*[blockLen]Entry
	capacity, first, next uint64
	// record is the index of the last journal record, with or without events.
	record uint64
	// oldest is the position behind which all events are kept, and droppedUntil the time of the last
	// that is not; 0: none is missing.
	oldest       Position
	droppedUntil int64
	// purged has the jobs whose note of a purge is kept. All their events are before it.
	purged map[uint64]*state.JobSummary
	// changed is closed with the next record; nil: nobody waits.
	changed chan struct{}
}

// New returns an empty log for at most capacity events.
func New(capacity uint64) *Log {
	return &Log{capacity: capacity, blocks: make([]*[blockLen]Entry, (capacity+blockLen-1)/blockLen), purged: map[uint64]*state.JobSummary{}}
}

func (l *Log) at(n uint64) *Entry {
	n %= l.capacity
	block := &l.blocks[n/blockLen]
	if *block == nil {
		*block = new([blockLen]Entry)
	}
	return &(*block)[n%blockLen]
}

// Append copies the events of a durable record. It ignores a record that it has seen: a coordinator
// that has lost leadership replays its journal.
func (l *Log) Append(record uint64, events []state.Event) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if record <= l.record {
		return
	}
	for i := range events {
		e := l.at(l.next)
		if l.next-l.first == l.capacity {
			l.first++
			l.oldest, l.droppedUntil = e.Position(), e.Time
			if e.Purged() != nil {
				delete(l.purged, e.Job)
			}
		}
		l.next++
		e.Event, e.record, e.number = events[i], record, uint64(i+1)
		if summary := e.Purged(); summary != nil {
			l.purged[e.Job] = summary
		}
	}
	l.advance(record)
}

// Restored says that the state was read from a snapshot, which ends with that record and that time. If the
// log has not seen the record it drops all events, since it must have no gap.
func (l *Log) Restored(record uint64, timeMS int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if record <= l.record {
		return
	}
	clear(l.blocks)
	clear(l.purged)
	l.first, l.oldest, l.droppedUntil = l.next, endOf(record), timeMS
	l.advance(record)
}

func (l *Log) advance(record uint64) {
	l.record = record
	if l.changed != nil {
		close(l.changed)
		l.changed = nil
	}
}

// Oldest is the position behind which all events are kept.
func (l *Log) Oldest() Position {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.oldest
}

// Newest is the position behind all events so far.
func (l *Log) Newest() Position {
	l.mu.Lock()
	defer l.mu.Unlock()
	return endOf(l.record)
}

// Changed returns a channel that is closed when Newest is behind p.
func (l *Log) Changed(p Position) <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	if endOf(l.record).Compare(p) > 0 {
		done := make(chan struct{})
		close(done)
		return done
	}
	if l.changed == nil {
		l.changed = make(chan struct{})
	}
	return l.changed
}

// Purged returns what is known of a purged job; nil: the log has no event of it, or it was not purged.
func (l *Log) Purged(job uint64) *state.JobSummary {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.purged[job]
}

// Query selects the events of a Read.
type Query struct {
	// After is where to begin. Nil: with the oldest event that is kept.
	After *Position
	// Until is where to stop. Nil: at the newest.
	Until *Position
	// Since leaves out events before that time, in Unix milliseconds.
	Since int64
	// Job leaves out the events of other jobs, unless it is 0.
	Job uint64
}

// Page is the result of a Read.
type Page struct {
	// Entries has the notes of purges, too.
	Entries []Entry
	// Next is the Query.After of the next page. More: that page has events to look at already.
	Next Position
	More bool
	// DroppedUntil is the time of the last event that is no longer kept, in Unix milliseconds; 0: all are.
	DroppedUntil int64
}

// Read returns the next events, in buffer if they fit. Of an event that Query.After points into, it
// returns the remaining tasks. With ErrGone only Page.DroppedUntil is set.
func (l *Log) Read(q Query, buffer []Entry) (Page, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	after, until := l.oldest, endOf(l.record)
	if q.After != nil {
		after = *q.After
	}
	if q.Until != nil {
		until = *q.Until
	}
	page := Page{DroppedUntil: l.droppedUntil}
	if after.Compare(l.oldest) < 0 && q.Since <= l.droppedUntil {
		return page, ErrGone
	}
	n := l.first + uint64(sort.Search(int(l.next-l.first), func(i int) bool {
		e := l.at(l.first + uint64(i))
		return e.Time >= q.Since && e.Position().Compare(after) > 0
	}))
	page.Entries, page.Next = buffer[:0], until
	if after.Compare(until) > 0 {
		page.Next = after
	}
	for end := n + pageLen; n < l.next && l.at(n).Position().Compare(until) <= 0; n++ {
		if n == end {
			page.Next, page.More = l.at(n-1).Position(), true
			break
		}
		e := l.at(n)
		if q.Job != 0 && e.Job != q.Job {
			continue
		}
		rest := *e
		if e.record == after.record && e.number == after.number {
			if after.task+1 >= e.Tasks.End() {
				continue
			}
			rest.Tasks.First = max(e.Tasks.First, after.task+1)
			rest.Tasks.Count = e.Tasks.End() - rest.Tasks.First
		}
		page.Entries = append(page.Entries, rest)
	}
	return page, nil
}
