// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"cmp"
	"context"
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
	// Each move leads from the numbers of some records to their indexes.
	byIndex, byRecord []sharding.Move
}

// NewPlainOrder returns the order in which each of so many records has its number as its index.
func NewPlainOrder(records uint64) SourceOrder {
	all := []sharding.Move{{Count: records}}
	return SourceOrder{byIndex: all, byRecord: all}
}

// ReadSourceOrder returns the order of the records that a set has so far.
func ReadSourceOrder(ctx context.Context, s *Set) (SourceOrder, error) {
	if !s.HasUnits() {
		return NewPlainOrder(s.Records()), nil
	}
	units := slices.DeleteFunc(slices.Concat(s.Units()), func(u *volleyv1.Unit) bool { return u.GetRecords() == 0 })
	slices.SortFunc(units, func(a, b *volleyv1.Unit) int { return strings.Compare(a.GetName(), b.GetName()) })
	var runs []sharding.Run
	for i, u := range units {
		if i > 0 && u.GetName() < units[i-1].GetLastName() {
			return sortByKeys(ctx, s, units)
		}
		runs = append(runs, sharding.Run{First: u.GetFirstRecord(), Count: u.GetRecords()})
	}
	return newOrderOfRuns(runs), nil
}

// sortByKeys is for ranges that interleave, which only rangeSource.listAgain makes. So they are few enough for memory.
func sortByKeys(ctx context.Context, s *Set, ranges []*volleyv1.Unit) (SourceOrder, error) {
	keys := make([]string, s.Records())
	runs := make([]sharding.Run, 0, len(keys))
	for _, u := range ranges {
		own, err := openUnit(ctx, s, u, nil)
		if err != nil {
			return SourceOrder{}, err
		}
		for i, f := range own.index.files.eachFile {
			record := u.GetFirstRecord() + uint64(i)
			keys[record] = f.name
			runs = append(runs, sharding.Run{First: record, Count: 1})
		}
	}
	slices.SortFunc(runs, func(a, b sharding.Run) int { return strings.Compare(keys[a.First], keys[b.First]) })
	return newOrderOfRuns(runs), nil
}

// newOrderOfRuns gives the records of some runs successive indexes.
func newOrderOfRuns(runs []sharding.Run) (o SourceOrder) {
	index := uint64(0)
	for _, run := range runs {
		if last := len(o.byIndex) - 1; last >= 0 && o.byIndex[last].Old().End() == run.First {
			o.byIndex[last].Count += run.Count
		} else {
			o.byIndex = append(o.byIndex, sharding.Move{From: run.First, To: index, Count: run.Count})
		}
		index += run.Count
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
