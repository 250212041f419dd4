// SPDX-License-Identifier: Apache-2.0

package sharding

import (
	"iter"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// MaxShards is the largest number of tasks of a map that has a Layout blob.
const MaxShards = 1 << 31

// shardBits is how many bits of a key of RecordSet hold the offset in a shard.
const shardBits = 32

// RecordSet is a set of records of a map, named as in a RecordReport: by a task and an offset among its
// records. So it needs no Layout. Successive records of a task cost 16 bytes together, and where each task
// has one record, so do successive tasks.
//
// Tasks must be below MaxShards and offsets below MaxRecords. It is not safe for concurrent mutation.
type RecordSet struct {
	// keys has (task << shift) + offset for each record. shift is 0 where each task has one record.
	keys  *Set
	shift uint
}

// NewRecordSet returns an empty set of records of a data set.
func NewRecordSet(d *volleyv1.DataSet) RecordSet {
	if len(d.GetLayout()) == 0 {
		return RecordSet{keys: new(Set)}
	}
	return RecordSet{keys: new(Set), shift: shardBits}
}

// OnePerTask reports whether task i has record i. Offset k of a task is then the record of the k-th task after it.
func (s RecordSet) OnePerTask() bool { return s.shift == 0 }

// Len is the number of records.
func (s RecordSet) Len() uint64 { return s.keys.Len() }

// Add adds records of a task, and returns how many were not in the set.
func (s RecordSet) Add(task uint64, offsets Run) uint64 {
	before := s.keys.Len()
	s.keys.AddRange(task<<s.shift+offsets.First, offsets.Count)
	return s.keys.Len() - before
}

// AddExcept adds those of some records of a task that are not in another set of the same data set. It
// returns their number.
func (s RecordSet) AddExcept(task uint64, offsets Run, except RecordSet) uint64 {
	s.Add(task, offsets)
	n := offsets.Count
	for r := range except.keys.RangesIn(Run{task<<s.shift + offsets.First, offsets.Count}) {
		s.keys.RemoveRange(r.First, r.Count)
		n -= r.Count
	}
	return n
}

// Remove removes records of a task.
func (s RecordSet) Remove(task uint64, offsets Run) {
	s.keys.RemoveRange(task<<s.shift+offsets.First, offsets.Count)
}

// RemoveTasks removes all records of the tasks.
func (s RecordSet) RemoveTasks(tasks Run) {
	s.keys.RemoveRange(tasks.First<<s.shift, tasks.Count<<s.shift)
}

// Contains reports whether a record is in the set.
func (s RecordSet) Contains(task, offset uint64) bool { return s.keys.Contains(task<<s.shift + offset) }

// Offsets returns the records of some tasks, as offsets from the first task. There may be several tasks only
// with OnePerTask.
func (s RecordSet) Offsets(tasks Run) (offsets []Run) {
	for r := range s.keys.RangesIn(Run{tasks.First << s.shift, tasks.Count << s.shift}) {
		offsets = append(offsets, Run{r.First - tasks.First<<s.shift, r.Count})
	}
	return offsets
}

// Tasks iterates over the tasks that have a record in the set, ascending.
func (s RecordSet) Tasks() iter.Seq[uint64] {
	return func(yield func(uint64) bool) {
		next := uint64(0)
		for r := range s.keys.Ranges() {
			for next = max(next, r.First>>s.shift); next <= (r.End()-1)>>s.shift; next++ {
				if !yield(next) {
					return
				}
			}
		}
	}
}

// AppendAsDone appends reports that name the records of some tasks as done.
func (s RecordSet) AppendAsDone(dst []*volleyv1.RecordReport, tasks Run) []*volleyv1.RecordReport {
	var last *volleyv1.RecordReport
	for r := range s.keys.RangesIn(Run{tasks.First << s.shift, tasks.Count << s.shift}) {
		task := r.First >> s.shift
		if last == nil || !s.OnePerTask() && last.GetIndex() != task {
			last = &volleyv1.RecordReport{Index: task}
			dst = append(dst, last)
		}
		last.Done = append(last.Done, r.First-last.GetIndex()<<s.shift, r.Count)
	}
	return dst
}

// Overlaps reports whether both sets, which are of one data set, have a record in common.
func (s RecordSet) Overlaps(o RecordSet) bool {
	both := s.keys.Clone()
	both.Intersect(o.keys)
	return !both.Empty()
}

// Clone returns a copy that shares nothing with the set.
func (s RecordSet) Clone() RecordSet { return RecordSet{keys: s.keys.Clone(), shift: s.shift} }

// AppendPacked appends the set in the form that AddPacked reads.
func (s RecordSet) AppendPacked(dst []uint64) []uint64 { return s.keys.AppendPacked(dst) }

// AddPacked adds what AppendPacked has written for a set of the same data set.
func (s RecordSet) AddPacked(flat []uint64) error { return s.keys.AddPacked(flat) }
