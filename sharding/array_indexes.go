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

// FormatIndexes returns the text that ParseIndexes reads, such as "1-9:2,20".
func FormatIndexes(ranges []*volleyv1.IndexRange) string {
	items := make([]string, len(ranges))
	for i, r := range ranges {
		switch {
		case r.GetFirst() == r.GetLast():
			items[i] = strconv.FormatUint(r.GetFirst(), 10)
		case stepOf(r) == 1:
			items[i] = fmt.Sprintf("%d-%d", r.GetFirst(), r.GetLast())
		default:
			items[i] = fmt.Sprintf("%d-%d:%d", r.GetFirst(), r.GetLast(), r.GetStep())
		}
	}
	return strings.Join(items, ",")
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
		n, last := 1, ranges[0].GetLast()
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
			return nil, fmt.Errorf("the range %s is too long to overlap with another", FormatIndexes([]*volleyv1.IndexRange{r}))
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
