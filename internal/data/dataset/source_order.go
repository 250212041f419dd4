// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"cmp"
	"iter"
	"slices"
	"sort"
	"strings"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// SourceOrder has the place of each record in its source, which users know as its index. That is the record's number,
// except in a plan by unit, where records are numbered as they are found.
type SourceOrder struct {
	// Each move leads from the numbers of a unit's records to their indexes.
	byIndex, byRecord []sharding.Move
}

// NewPlainOrder returns the order in which each of so many records has its number as its index.
func NewPlainOrder(records uint64) SourceOrder {
	all := []sharding.Move{{Count: records}}
	return SourceOrder{byIndex: all, byRecord: all}
}

// NewSourceOrder returns the order of the records that a set has so far.
func NewSourceOrder(s *Set) SourceOrder {
	if !s.HasUnits() {
		return NewPlainOrder(s.Records())
	}
	return orderUnits(slices.Concat(s.Units()))
}

// orderUnits sorts its argument. No range of keys lies within another, so the names of the units decide.
func orderUnits(units []*volleyv1.Unit) (o SourceOrder) {
	slices.SortFunc(units, func(a, b *volleyv1.Unit) int { return strings.Compare(a.GetName(), b.GetName()) })
	index := uint64(0)
	for _, u := range units {
		if u.GetRecords() > 0 {
			o.byIndex = append(o.byIndex, sharding.Move{From: u.GetFirstRecord(), To: index, Count: u.GetRecords()})
			index += u.GetRecords()
		}
	}
	o.byRecord = slices.SortedFunc(slices.Values(o.byIndex), func(a, b sharding.Move) int { return cmp.Compare(a.From, b.From) })
	return o
}

// IndexOf returns that of one of the set's records.
func (o SourceOrder) IndexOf(record uint64) uint64 {
	move := o.byRecord[sort.Search(len(o.byRecord), func(i int) bool { return o.byRecord[i].From > record })-1]
	return move.To + record - move.From
}

// RecordsAt returns the records that have some indexes, in the order of those.
func (o SourceOrder) RecordsAt(indexes sharding.Run) (records []sharding.Run) {
	for _, move := range o.byIndex {
		first := max(move.To, indexes.First)
		end := min(move.New().End(), indexes.End())
		if first < end {
			records = append(records, sharding.Run{First: move.From + first - move.To, Count: end - first})
		}
	}
	return records
}

// SortRuns iterates over some of the set's records in the order of their indexes, which are successive within a run.
func (o SourceOrder) SortRuns(records *sharding.Bitmap) iter.Seq[sharding.Run] {
	return func(yield func(sharding.Run) bool) {
		for _, move := range o.byIndex {
			for run := range records.RunsIn(move.Old()) {
				if !yield(run) {
					return
				}
			}
		}
	}
}
