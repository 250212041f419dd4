// SPDX-License-Identifier: Apache-2.0

package sharding

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"
	"sort"
)

// MaxRecords is the largest number of records of a data set.
const MaxRecords = 1<<32 - 1

// layoutVersion is the first byte of an encoded Layout.
const layoutVersion = 1

// Layout says which records each task of a map has. Every record belongs to one task, and no task is
// empty, except after Extended. The records of all tasks, one task after the other, form a sequence; a position is an index into it.
// Its size grows with the number of runs of successive records, and of tasks of different sizes.
//
// It is immutable and safe for concurrent use.
type Layout struct {
	// cuts are the boundaries of the tasks, as positions.
	cuts cutList
	// Run r of the sequence begins with record first[r], and has only that one unless it is in long.
	// So shuffled data take 4 bytes for each record.
	first   []uint32
	long    []longRun
	records uint64
}

// longRun is a run of more than one record. index is that in Layout.first, and start a position.
type longRun struct{ index, start, count uint32 }

// OneRecordEach returns the layout in which task i has record i. records is from 1 to MaxRecords.
func OneRecordEach(records uint64) *Layout {
	l := new(Layout)
	l.addRecords(Run{0, records})
	l.cuts.add(1, records)
	return l
}

// Tasks is the number of tasks.
func (l *Layout) Tasks() uint64 { return l.cuts.len() }

// Records is the number of records.
func (l *Layout) Records() uint64 { return l.records }

// Positions returns the positions of the records of count tasks from task on, which must exist.
func (l *Layout) Positions(task, count uint64) Run {
	first := l.taskStart(task)
	return Run{first, l.taskStart(task+count) - first}
}

// taskStart is the position of a task's first record, or for Tasks the number of records.
func (l *Layout) taskStart(task uint64) uint64 {
	c := &l.cuts
	r := sort.Search(len(c.shard), func(r int) bool { return c.shard[r] > task }) - 1
	if r == len(c.shard)-1 {
		return c.rec[r]
	}
	return c.rec[r] + (task-c.shard[r])*c.recordsPerShard(r)
}

// TaskAt returns the task that has a position, which must be below Records.
func (l *Layout) TaskAt(position uint64) uint64 {
	c := &l.cuts
	r := sort.Search(len(c.rec), func(r int) bool { return c.rec[r] > position }) - 1
	return c.shard[r] + (position-c.rec[r])/c.recordsPerShard(r)
}

// AppendRecords appends the runs of records at some positions, which must exist.
func (l *Layout) AppendRecords(dst []Run, positions Run) []Run {
	for r := range l.RecordsAt(positions) {
		dst = append(dst, r)
	}
	return dst
}

// RecordsAt iterates over the runs of records at some positions, which must exist.
func (l *Layout) RecordsAt(positions Run) iter.Seq[Run] {
	return func(yield func(Run) bool) {
		// r is the run that has the position at, and next the first long run from r on.
		at, r := positions.First, positions.First
		next := sort.Search(len(l.long), func(n int) bool { return uint64(l.long[n].start+l.long[n].count) > at })
		if next < len(l.long) && uint64(l.long[next].start) <= at {
			r = uint64(l.long[next].index)
		} else if next > 0 {
			before := l.long[next-1]
			r = uint64(before.index) + 1 + at - uint64(before.start+before.count)
		}
		for ; at < positions.End(); r++ {
			run := Run{uint64(l.first[r]), 1}
			if next < len(l.long) && uint64(l.long[next].index) == r {
				skipped := at - uint64(l.long[next].start)
				run = Run{run.First + skipped, min(uint64(l.long[next].count)-skipped, positions.End()-at)}
				next++
			}
			if !yield(run) {
				return
			}
			at += run.Count
		}
	}
}

// addRecords appends at least one record to the sequence.
func (l *Layout) addRecords(records Run) {
	last := longRun{uint32(len(l.first) - 1), uint32(l.records - 1), 1}
	if n := len(l.long) - 1; n >= 0 && l.long[n].index == last.index {
		last, l.long = l.long[n], l.long[:n]
	}
	if len(l.first) > 0 && uint64(l.first[last.index]+last.count) == records.First {
		last.count += uint32(records.Count)
	} else {
		if last.count > 1 {
			l.long = append(l.long, last)
		}
		last = longRun{uint32(len(l.first)), uint32(l.records), uint32(records.Count)}
		l.first = append(l.first, uint32(records.First))
	}
	if last.count > 1 {
		l.long = append(l.long, last)
	}
	l.records += records.Count
}

// grow makes room for more runs of records. Growing step by step would take several times the memory.
func (l *Layout) grow(runs uint64) { l.first = slices.Grow(l.first, int(runs)) }

// InOrder reports whether each record is at the position of its number.
func (l *Layout) InOrder() bool { return len(l.first) == 1 }

// Encode is the binary form: a version byte, then varints. The number of runs of equal tasks and for each
// its records per task and its tasks; the number of runs of records and for each its first and its count.
func (l *Layout) Encode() []byte {
	var b bytes.Buffer
	_ = l.EncodeTo(&b) // a Buffer does not fail
	return b.Bytes()
}

// EncodeTo writes what Encode returns.
func (l *Layout) EncodeTo(w io.Writer) error {
	b := binary.AppendUvarint([]byte{layoutVersion}, uint64(len(l.cuts.shard)-1))
	for r := range len(l.cuts.shard) - 1 {
		b = binary.AppendUvarint(binary.AppendUvarint(b, l.cuts.recordsPerShard(r)), l.cuts.shard[r+1]-l.cuts.shard[r])
	}
	b = binary.AppendUvarint(b, uint64(len(l.first)))
	for run := range l.RecordsAt(Run{0, l.records}) {
		b = binary.AppendUvarint(binary.AppendUvarint(b, run.First), run.Count)
		if len(b) >= 64<<10 {
			if _, err := w.Write(b); err != nil {
				return err
			}
			b = b[:0]
		}
	}
	_, err := w.Write(b)
	return err
}

var errLayout = errors.New("the layout of the map's tasks is damaged")

// ParseLayout is the inverse of Encode. It checks that all records exist, but not that each occurs once.
func ParseLayout(b []byte) (*Layout, error) {
	if len(b) == 0 {
		return nil, errLayout
	}
	if b[0] != layoutVersion {
		return nil, fmt.Errorf("the layout of the map's tasks has version %d; this program reads %d", b[0], layoutVersion)
	}
	b = b[1:]
	ok := true
	next := func() uint64 {
		v, n := binary.Uvarint(b)
		if ok = ok && n > 0 && v <= MaxRecords; !ok {
			return 0
		}
		b = b[n:]
		return v
	}
	l := new(Layout)
	for n := next(); n > 0 && ok; n-- {
		per, tasks := next(), next()
		ok = ok && l.cuts.add(per, tasks)
	}
	if !ok || l.cuts.len() == 0 || l.taskStart(l.Tasks()) > MaxRecords {
		return nil, errLayout
	}
	records := l.taskStart(l.Tasks())
	runs := next()
	l.grow(min(runs, uint64(len(b))/2))
	for n := runs; n > 0 && ok; n-- {
		first, count := next(), next()
		if ok = ok && count > 0 && first+count <= records && l.Records()+count <= records; ok {
			l.addRecords(Run{first, count})
		}
	}
	if !ok || len(b) > 0 || l.Records() != records {
		return nil, errLayout
	}
	return l, nil
}

// LayoutBuilder makes a Layout, task by task. The zero value is ready to use.
type LayoutBuilder struct {
	layout Layout
	open   uint64 // records of the task that is not ended
}

// Add gives records to the current task. All tasks together have at most MaxRecords.
func (b *LayoutBuilder) Add(records Run) {
	if records.Count > 0 {
		b.open += records.Count
		b.layout.addRecords(records)
	}
}

// Grow makes room for this many more runs of records.
func (b *LayoutBuilder) Grow(runs uint64) { b.layout.grow(runs) }

// EndTask ends the current task, unless it has no record.
func (b *LayoutBuilder) EndTask() {
	if b.open > 0 {
		b.layout.cuts.add(b.open, 1)
		b.open = 0
	}
}

// Tasks is the number of tasks that are ended, and so the index of the current one.
func (b *LayoutBuilder) Tasks() uint64 { return b.layout.Tasks() }

// Layout ends the current task and returns the layout, which must have a record. The builder is not used afterwards.
func (b *LayoutBuilder) Layout() *Layout {
	b.EndTask()
	return &b.layout
}

// Extended returns the layout with further tasks, each of which has one run of records. Such a task may be empty, as
// long as its records are not known. The result is not for Encode.
func (l *Layout) Extended(tasks iter.Seq[Run]) *Layout {
	longer := &Layout{first: slices.Clone(l.first), long: slices.Clone(l.long), records: l.records}
	longer.cuts.shard = slices.Clone(l.cuts.shard)
	longer.cuts.rec = slices.Clone(l.cuts.rec)
	for records := range tasks {
		if records.Count == 0 {
			longer.cuts.shard = append(longer.cuts.shard, longer.Tasks()+1)
			longer.cuts.rec = append(longer.cuts.rec, longer.records)
			continue
		}
		longer.addRecords(records)
		longer.cuts.add(records.Count, 1)
	}
	return longer
}
