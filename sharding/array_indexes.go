// SPDX-License-Identifier: Apache-2.0

package sharding

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// MaxIndexRanges bounds JobSpec.array_indexes, which every translation of an index walks through.
	MaxIndexRanges = 1 << 15
	// maxInterleaved bounds the indexes of ranges that reach into each other, since those are merged one by one.
	maxInterleaved = 1 << 22
)

// IndexesOf returns the own indexes of a job's tasks, or nil. The job that runs the ranks of a sweep's task has those of
// the sweep in its spec, and they do not number its ranks.
func IndexesOf(spec *volleyv1.JobSpec) []*volleyv1.IndexRange {
	if spec.GetSpace() == nil {
		return nil
	}
	return spec.GetArrayIndexes()
}

// HaveSameIndexes reports whether two jobs list the same own indexes, however they spell them, or both have none.
func HaveSameIndexes(a, b *volleyv1.JobSpec) bool {
	x := IndexesOf(a)
	y := IndexesOf(b)
	var inX, inY uint64 // positions within x[0] and y[0]
	for len(x) > 0 && len(y) > 0 {
		// Both rise in equal steps for so many tasks, so the ends decide.
		count := min(countRange(x[0])-inX, countRange(y[0])-inY)
		if IndexAt(x, inX) != IndexAt(y, inY) || IndexAt(x, inX+count-1) != IndexAt(y, inY+count-1) {
			return false
		}
		x, inX = dropPassedRange(x, inX+count)
		y, inY = dropPassedRange(y, inY+count)
	}
	return len(x) == len(y)
}

func dropPassedRange(ranges []*volleyv1.IndexRange, position uint64) (rest []*volleyv1.IndexRange, positionInRest uint64) {
	if position == countRange(ranges[0]) {
		return ranges[1:], 0
	}
	return ranges, position
}

// IndexAt returns the own index of the task at a position, which counts from 0. Without ranges that is the
// position. Positions beyond the last task get the indexes after the last, so that the order is kept.
func IndexAt(ranges []*volleyv1.IndexRange, position uint64) uint64 {
	next := uint64(0)
	for _, r := range ranges {
		count := countRange(r)
		if position < count {
			return r.GetFirst() + position*stepOf(r)
		}
		position -= count
		next = r.GetLast() + 1
	}
	return next + position
}

// PositionOf undoes IndexAt. ok is false for an index that is in none of the ranges. Without ranges the position
// is the index, whatever the size of the job.
func PositionOf(ranges []*volleyv1.IndexRange, index uint64) (position uint64, ok bool) {
	if len(ranges) == 0 {
		return index, true
	}
	for _, r := range ranges {
		if index < r.GetFirst() {
			break
		}
		if offset := index - r.GetFirst(); index <= r.GetLast() && offset%stepOf(r) == 0 {
			return position + offset/stepOf(r), true
		}
		position += countRange(r)
	}
	return 0, false
}

// PositionFrom returns the position of the first task whose index is not below index, which is also the number of
// tasks before it. It turns the bounds of a range of indexes into those of their positions.
func PositionFrom(ranges []*volleyv1.IndexRange, index uint64) (position uint64) {
	if len(ranges) == 0 {
		return index
	}
	for _, r := range ranges {
		switch {
		case index <= r.GetFirst():
			return position
		case index <= r.GetLast():
			return position + (index-r.GetFirst()-1)/stepOf(r) + 1
		}
		position += countRange(r)
	}
	return position
}

// IndexesAt returns the indexes of the tasks at a run of positions.
func IndexesAt(ranges []*volleyv1.IndexRange, positions Run) (indexes []*volleyv1.IndexRange) {
	if len(ranges) == 0 && positions.Count > 0 {
		return []*volleyv1.IndexRange{{First: positions.First, Last: positions.End() - 1}}
	}
	skip := positions.First
	left := positions.Count
	for _, r := range ranges {
		skipped := min(skip, countRange(r))
		if count := min(left, countRange(r)-skipped); count > 0 {
			first := r.GetFirst() + skipped*stepOf(r)
			indexes = append(indexes, &volleyv1.IndexRange{First: first, Last: first + (count-1)*stepOf(r), Step: r.GetStep()})
			left -= count
		}
		if left == 0 {
			break
		}
		skip -= skipped
	}
	return indexes
}

// SetEventTasks makes e the event of the tasks at some positions of ranges.
func SetEventTasks(e *volleyv1.Event, ranges []*volleyv1.IndexRange, positions Run) {
	first := IndexAt(ranges, positions.First)
	last := IndexAt(ranges, positions.End()-1)
	e.Index = &first
	e.Count = positions.Count
	e.Indexes = nil
	if hasGaps := last-first >= positions.Count; hasGaps {
		e.Indexes = IndexesAt(ranges, positions)
	}
}

// CountIndexes returns the number of indexes in ranges that have passed CheckIndexes.
func CountIndexes(ranges []*volleyv1.IndexRange) (count uint64) {
	for _, r := range ranges {
		count += countRange(r)
	}
	return count
}

// IndexBounds returns the lowest and the highest index of an array of size tasks, and its step as Slurm reports it:
// that of the first range which has one.
func IndexBounds(ranges []*volleyv1.IndexRange, size uint64) (first, last, step uint64) {
	step = 1
	if i := slices.IndexFunc(ranges, func(r *volleyv1.IndexRange) bool { return r.GetStep() > 1 }); i >= 0 {
		step = ranges[i].GetStep()
	}
	return IndexAt(ranges, 0), IndexAt(ranges, size-1), step
}

func stepOf(r *volleyv1.IndexRange) uint64 { return max(r.GetStep(), 1) }

func countRange(r *volleyv1.IndexRange) uint64 { return (r.GetLast()-r.GetFirst())/stepOf(r) + 1 }

// CheckIndexes returns an error unless the ranges rise, each ends on one of its indexes, and none reaches into the next.
func CheckIndexes(ranges []*volleyv1.IndexRange) error {
	if len(ranges) > MaxIndexRanges {
		return fmt.Errorf("%d ranges are too many: at most %d are possible", len(ranges), MaxIndexRanges)
	}
	for i, r := range ranges {
		switch {
		case r.GetLast() >= math.MaxInt64:
			return fmt.Errorf("the index %d is too large: at most 2^63-2 is possible", r.GetLast())
		case r.GetStep() > math.MaxInt64:
			return fmt.Errorf("the step %d is too large: at most 2^63-1 is possible", r.GetStep())
		case r.GetLast() < r.GetFirst():
			return fmt.Errorf("the range %d-%d does not rise", r.GetFirst(), r.GetLast())
		case (r.GetLast()-r.GetFirst())%stepOf(r) != 0:
			return fmt.Errorf("steps of %d do not lead from %d to %d", r.GetStep(), r.GetFirst(), r.GetLast())
		case i > 0 && r.GetFirst() <= ranges[i-1].GetLast():
			return fmt.Errorf("%d comes after %d: the ranges must rise", r.GetFirst(), ranges[i-1].GetLast())
		}
	}
	return nil
}

// ParseIndexes reads a list of indexes as Slurm spells it: "1-9:2,20". The items may come in any order, and an
// index that is named twice counts once. It returns the values for Space.array and JobSpec.array_indexes: ranges
// is nil if the indexes are 0 to count-1.
func ParseIndexes(text string) (count uint64, ranges []*volleyv1.IndexRange, err error) {
	for item := range strings.SplitSeq(text, ",") {
		r, err := parseIndexRange(strings.TrimSpace(item))
		if err != nil {
			return 0, nil, err
		}
		ranges = append(ranges, r)
	}
	if ranges, err = mergeIndexRanges(ranges); err != nil {
		return 0, nil, err
	}
	if err := CheckIndexes(ranges); err != nil {
		return 0, nil, err
	}
	count = CountIndexes(ranges)
	if ranges[len(ranges)-1].GetLast() == count-1 {
		return count, nil, nil
	}
	return count, ranges, nil
}

func parseIndexRange(item string) (*volleyv1.IndexRange, error) {
	span, stepText, hasStep := strings.Cut(item, ":")
	firstText, lastText, isRange := strings.Cut(span, "-")
	if !isRange {
		lastText = firstText
	}
	if !hasStep {
		stepText = "1"
	}
	first, firstErr := strconv.ParseUint(firstText, 10, 63)
	last, lastErr := strconv.ParseUint(lastText, 10, 63)
	step, stepErr := strconv.ParseUint(stepText, 10, 63)
	switch err := errors.Join(firstErr, lastErr, stepErr); {
	case errors.Is(err, strconv.ErrRange):
		return nil, fmt.Errorf("%.50q has a number that is too large", item)
	case err != nil, hasStep && !isRange:
		return nil, fmt.Errorf("%.50q is neither an index nor a range", item)
	case last < first, step == 0:
		return nil, fmt.Errorf("the range %s does not rise", item)
	}
	r := &volleyv1.IndexRange{First: first, Last: last - (last-first)%step}
	if step > 1 && r.GetLast() > first {
		r.Step = step
	}
	return r, nil
}

// mergeIndexRanges returns the same indexes as ranges that rise and do not reach into each other. It changes its argument.
func mergeIndexRanges(ranges []*volleyv1.IndexRange) ([]*volleyv1.IndexRange, error) {
	slices.SortStableFunc(ranges, func(a, b *volleyv1.IndexRange) int { return cmp.Compare(a.GetFirst(), b.GetFirst()) })
	var merged []*volleyv1.IndexRange
	for len(ranges) > 0 {
		n := 1
		last := ranges[0].GetLast()
		for ; n < len(ranges) && ranges[n].GetFirst() <= last; n++ {
			last = max(last, ranges[n].GetLast())
		}
		united, err := uniteIndexRanges(ranges[:n])
		if err != nil {
			return nil, err
		}
		for _, r := range united {
			merged = appendIndexRange(merged, r)
		}
		ranges = ranges[n:]
	}
	return merged, nil
}

// uniteIndexRanges returns the indexes of ranges that reach into each other.
func uniteIndexRanges(ranges []*volleyv1.IndexRange) (united []*volleyv1.IndexRange, _ error) {
	if len(ranges) == 1 {
		return ranges, nil
	}
	var set Set
	oneByOne := uint64(0)
	for _, r := range ranges {
		if stepOf(r) == 1 {
			set.AddRange(r.GetFirst(), countRange(r))
			continue
		}
		oneByOne += countRange(r)
		if oneByOne > maxInterleaved {
			return nil, fmt.Errorf("the range %d-%d:%d is too long to overlap with another", r.GetFirst(), r.GetLast(), r.GetStep())
		}
		for i := range countRange(r) {
			set.Add(r.GetFirst() + i*r.GetStep())
		}
	}
	for run := range set.Ranges() {
		united = append(united, &volleyv1.IndexRange{First: run.First, Last: run.First + run.Count - 1})
	}
	return united, nil
}

// appendIndexRange extends the last range if r follows it without a gap.
func appendIndexRange(ranges []*volleyv1.IndexRange, r *volleyv1.IndexRange) []*volleyv1.IndexRange {
	if len(ranges) == 0 {
		return append(ranges, r)
	}
	last := ranges[len(ranges)-1]
	if stepOf(last) == 1 && stepOf(r) == 1 && r.GetFirst() == last.GetLast()+1 {
		last.Last = r.GetLast()
		return ranges
	}
	return append(ranges, r)
}
