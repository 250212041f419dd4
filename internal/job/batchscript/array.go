// SPDX-License-Identifier: Apache-2.0

package batchscript

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
)

const (
	// maxArrayIndex is the highest that Slurm can be set to allow.
	maxArrayIndex = 4_000_000
	// maxOverlaps limits the work for ranges with steps that run through each other.
	maxOverlaps = 100_000
)

type array struct {
	indexes string
	atOnce  int
}

// indexRange has last among its indexes, and the step 1 if that is the only one.
type indexRange struct{ first, last, step int64 }

func newIndexRange(first, limit, step int64) indexRange {
	last := limit - (limit-first)%step
	if last == first {
		step = 1
	}
	return indexRange{first, last, step}
}

func (r indexRange) String() string {
	switch {
	case r.first == r.last:
		return fmt.Sprint(r.first)
	case r.step == 1:
		return fmt.Sprintf("%d-%d", r.first, r.last)
	}
	return fmt.Sprintf("%d-%d:%d", r.first, r.last, r.step)
}

// parseArray reads 1-9:2,20%4.
func parseArray(text string) (array, error) {
	list, limit, hasLimit := strings.Cut(text, "%")
	var atOnce int64
	var err error
	if hasLimit {
		if atOnce, err = parseNumber(limit, 0, maxCount); err != nil {
			return array{}, fmt.Errorf("after %%: %w", err)
		}
	}
	var ranges []indexRange
	for _, item := range splitList(strings.TrimSuffix(strings.TrimPrefix(list, "["), "]")) {
		r, err := parseIndexRange(item)
		if err != nil {
			return array{}, err
		}
		ranges = append(ranges, r)
	}
	if len(ranges) == 0 {
		return array{}, errors.New("want indexes such as 1-10")
	}
	if ranges, err = unite(ranges); err != nil {
		return array{}, err
	}
	items := make([]string, len(ranges))
	for i, r := range ranges {
		items[i] = r.String()
	}
	if len(ranges) == 1 && ranges[0].first == ranges[0].last { // a number alone would be a count
		items[0] += "-" + items[0]
	}
	return array{indexes: strings.Join(items, ","), atOnce: int(atOnce)}, nil
}

func parseIndexRange(item string) (indexRange, error) {
	ends, stepText, hasStep := strings.Cut(item, ":")
	firstText, lastText, hasLast := strings.Cut(ends, "-")
	if !hasLast {
		lastText = firstText
	}
	if !hasStep {
		stepText = "1"
	}
	first, firstErr := parseNumber(firstText, 0, maxArrayIndex)
	last, lastErr := parseNumber(lastText, first, maxArrayIndex)
	step, stepErr := parseCount(stepText)
	if cmp.Or(firstErr, lastErr, stepErr) != nil {
		return indexRange{}, fmt.Errorf("%q is neither an index up to %d nor an ascending range such as 1-9 or 1-9:2", item, maxArrayIndex)
	}
	return newIndexRange(first, last, step), nil
}

// unite returns the same indexes as ascending ranges that do not overlap. It changes pending.
func unite(pending []indexRange) (united []indexRange, err error) {
	order := func(a, b indexRange) int { return cmp.Or(cmp.Compare(a.first, b.first), cmp.Compare(a.step, b.step)) }
	slices.SortFunc(pending, order)
	// dropUpTo takes the indexes up to end from pending[at], and moves the rest to its place.
	dropUpTo := func(at int, end int64) {
		r := pending[at]
		copy(pending[1:], pending[:at])
		if r.last <= end {
			pending = pending[1:]
			return
		}
		r = newIndexRange(r.first+((end-r.first)/r.step+1)*r.step, r.last, r.step)
		place, _ := slices.BinarySearchFunc(pending[1:], r, order)
		copy(pending, pending[1:place+1])
		pending[place] = r
	}
	done := int64(-1) // the highest index in united
	for budget := maxOverlaps + 2*len(pending); len(pending) > 0; budget-- {
		if budget == 0 {
			return nil, errors.New("its ranges overlap in too many places: write them one after another")
		}
		r := pending[0]
		if r.first <= done {
			dropUpTo(0, done)
			continue
		}
		if len(pending) > 1 && pending[1].first <= r.last && r.step > 1 {
			next := pending[1]
			isInStep := next.step%r.step == 0 || next.first == next.last
			if isInStep && (next.first-r.first)%r.step == 0 {
				dropUpTo(1, r.last)
				continue
			}
			r = newIndexRange(r.first, next.first, r.step)
		}
		united = appendRange(united, r)
		done = r.last
		dropUpTo(0, done)
	}
	return united, nil
}

// appendRange extends the last range if r continues it.
func appendRange(ranges []indexRange, r indexRange) []indexRange {
	if len(ranges) > 0 {
		previous := &ranges[len(ranges)-1]
		if r.first == previous.last+previous.step && (r.step == previous.step || r.first == r.last) {
			previous.last = r.last
			return ranges
		}
	}
	return append(ranges, r)
}
