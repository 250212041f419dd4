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
	// path is that of the file; empty: there is none. fileMu is held while it is read or written, and taken before mu.
	path   string
	fileMu sync.Mutex

	mu sync.Mutex
	// savedRecord is the last snapshot that was saved or restored. mayLoad: the file has not been read since Restored.
	savedRecord uint64
	mayLoad     bool
	// blocks are a ring. Event n is at n modulo the capacity, and those from first to before next are kept.
	// They count from the capacity, so that there are numbers for older ones from the file.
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
func New(capacity uint64) *Log { return NewWithFile(capacity, "") }

// NewWithFile is New with a file for [Log.SaveUpTo]. Nothing else may be in its directory.
func NewWithFile(capacity uint64, path string) *Log {
	return &Log{
		path: path, capacity: capacity, first: capacity, next: capacity,
		blocks: make([]*[blockLen]Entry, (capacity+blockLen-1)/blockLen), purged: map[uint64]*state.JobSummary{},
	}
}

func (l *Log) entryAt(n uint64) *Entry {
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
		e := l.entryAt(l.next)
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
	l.noteRecord(record)
}

// Restored says that the state was read from a snapshot, which ends with that record and that time. If the
// log has not seen the record it drops all events, since it must have no gap. Those that were saved for that snapshot come
// back when they are first needed, so that a start takes no longer.
func (l *Log) Restored(record uint64, timeMS int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if record <= l.record {
		return
	}
	clear(l.blocks)
	clear(l.purged)
	l.first, l.oldest, l.droppedUntil = l.next, endOf(record), timeMS
	l.savedRecord, l.mayLoad = record, l.path != ""
	l.noteRecord(record)
}

// SaveUpTo writes the last events up to the record of a snapshot to the file. It tries once for each snapshot.
func (l *Log) SaveUpTo(record uint64) error {
	l.mu.Lock()
	due := l.path != "" && record > l.savedRecord && record <= l.record
	if due {
		l.savedRecord = record
	}
	l.mu.Unlock()
	if !due {
		return nil
	}
	l.loadSaved()
	l.fileMu.Lock()
	defer l.fileMu.Unlock()
	if saved, ok := l.copyUpTo(record); ok {
		return writeFile(l.path, saved)
	}
	return nil
}

// copyUpTo reports false if events after the record were dropped already.
func (l *Log) copyUpTo(record uint64) (savedEvents, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	kept := uint64(sort.Search(int(l.next-l.first), func(i int) bool { return l.entryAt(l.first+uint64(i)).record > record }))
	s := savedEvents{record: record, entries: make([]Entry, min(kept, maxSaved+1)), oldest: l.oldest, droppedUntil: l.droppedUntil}
	for i := range s.entries {
		s.entries[i] = *l.entryAt(l.first + kept - uint64(len(s.entries)-i))
	}
	s.keepLast(maxSaved)
	return s, l.oldest.Compare(endOf(record)) <= 0
}

// loadSaved puts the events of the file before those in memory, if none is missing between them.
func (l *Log) loadSaved() {
	l.mu.Lock()
	due := l.mayLoad
	l.mu.Unlock()
	if !due {
		return
	}
	l.fileMu.Lock()
	defer l.fileMu.Unlock()
	s, ok := readFile(l.path)
	l.mu.Lock()
	defer l.mu.Unlock()
	if ok, l.mayLoad = ok && l.mayLoad && l.oldest == endOf(s.record), false; !ok {
		return
	}
	s.keepLast(l.capacity - (l.next - l.first))
	l.first, l.oldest, l.droppedUntil = l.first-uint64(len(s.entries)), s.oldest, s.droppedUntil
	for i, e := range s.entries {
		if *l.entryAt(l.first + uint64(i)) = e; e.Purged() != nil {
			l.purged[e.Job] = e.Purged()
		}
	}
}

// noteRecord makes the record the last, and wakes the readers.
func (l *Log) noteRecord(record uint64) {
	l.record = record
	if l.changed != nil {
		close(l.changed)
		l.changed = nil
	}
}

// Oldest is the position behind which all events are kept.
func (l *Log) Oldest() Position {
	l.loadSaved()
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
	l.loadSaved()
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

// JobAt returns the job of the event that a position points into, or 0 if no such event is kept.
func (l *Log) JobAt(p Position) uint64 {
	l.loadSaved()
	l.mu.Lock()
	defer l.mu.Unlock()
	event := p.OfTask(all)
	n := l.first + uint64(sort.Search(int(l.next-l.first), func(i int) bool {
		return l.entryAt(l.first+uint64(i)).Position().Compare(event) >= 0
	}))
	if n == l.next || l.entryAt(n).Position() != event {
		return 0
	}
	return l.entryAt(n).Job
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
	l.loadSaved()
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
		e := l.entryAt(l.first + uint64(i))
		return e.Time >= q.Since && e.Position().Compare(after) > 0
	}))
	page.Entries, page.Next = buffer[:0], until
	if after.Compare(until) > 0 {
		page.Next = after
	}
	for end := n + pageLen; n < l.next && l.entryAt(n).Position().Compare(until) <= 0; n++ {
		if n == end {
			page.Next, page.More = l.entryAt(n-1).Position(), true
			break
		}
		e := l.entryAt(n)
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
