// SPDX-License-Identifier: Apache-2.0

package warm

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/volley-batch/volley/internal/text"
	"github.com/volley-batch/volley/sharding"
)

// maxPartRows is the most rows, and the most records, that a receipt can count.
const maxPartRows = 1 << 31

// closedPart is the value of "part". It does not point into its line.
type closedPart struct {
	path      string         // empty: it has no rows
	ids       []sharding.Run // in the order of the file
	rowCounts []uint64       // for each record; nil: one each

	numRecords, numRows uint64
}

// parseClosedPart takes valid JSON.
func parseClosedPart(value []byte) (*closedPart, error) {
	var (
		p   closedPart
		s   scanner
		err error
	)
	s.eachMember(value, func(key, value []byte) bool {
		switch string(key) {
		case "path":
			if json.Unmarshal(value, &p.path) != nil {
				err = errors.New(`want a string for the "path" of a part`)
			}
		case "records":
			p.ids, err = parseIDRuns("records", value)
		case "rows":
			var ok bool
			if p.rowCounts, ok = parseWholeNumbers(value); !ok {
				err = errors.New(`want a count for each record in the "rows" of a part, like [2, 0, 1]`)
			}
		default:
			err = fmt.Errorf(`unknown key %q in "part"; want "path", "records" or "rows"`, text.Clip(string(key), 60))
		}
		return err == nil
	})
	if err != nil {
		return nil, err
	}
	return &p, p.countRows()
}

// countRows sets numRecords and numRows, and checks that the members agree.
func (p *closedPart) countRows() error {
	for _, run := range p.ids {
		p.numRecords += run.Count
	}
	if p.rowCounts == nil {
		p.numRows = p.numRecords
	}
	for _, n := range p.rowCounts {
		p.numRows += min(n, maxPartRows+1)
	}
	switch {
	case p.numRecords == 0:
		return errors.New(`want at least one record in "part", like {"path": "…", "records": [17, 256]}`)
	case p.rowCounts != nil && uint64(len(p.rowCounts)) != p.numRecords:
		return fmt.Errorf(`the "rows" of a part has %d counts for %d records`, len(p.rowCounts), p.numRecords)
	case p.numRows > maxPartRows:
		return fmt.Errorf("a part has more than %d rows", uint64(maxPartRows))
	case p.numRows > 0 && p.path == "":
		return errors.New(`a part needs a "path", unless its "rows" are all 0`)
	}
	return nil
}

// parseIDRuns reads the value of a key that has pairs of a first id and a count. No id may come twice.
func parseIDRuns(key string, value []byte) ([]sharding.Run, error) {
	numbers, ok := parseWholeNumbers(value)
	runs := make([]sharding.Run, 0, len(numbers)/2)
	for ; len(numbers) >= 2 && numbers[1] <= maxPartRows; numbers = numbers[2:] {
		if numbers[1] > 0 {
			runs = append(runs, sharding.Run{First: numbers[0], Count: numbers[1]})
		}
	}
	if !ok || len(numbers) > 0 {
		return nil, fmt.Errorf("want pairs of a first id and a count for %q, like [17, 256, 529, 256]", key)
	}
	sorted := slices.SortedFunc(slices.Values(runs), func(a, b sharding.Run) int { return cmp.Compare(a.First, b.First) })
	for i := 1; i < len(sorted); i++ {
		if sorted[i].First < sorted[i-1].End() {
			return nil, fmt.Errorf("%q has the id %d twice", key, sorted[i].First)
		}
	}
	return runs, nil
}

// parseWholeNumbers reads a list. The result is not nil if it is ok.
func parseWholeNumbers(value []byte) (numbers []uint64, ok bool) {
	var s scanner
	s.reset(value)
	if !s.Consume('[') {
		return nil, false
	}
	numbers = []uint64{}
	for more := s.Peek() != ']'; more; more = s.Consume(',') {
		n, ok := s.wholeNumber("a whole number")
		if !ok {
			return nil, false
		}
		numbers = append(numbers, n)
	}
	return numbers, s.Consume(']')
}
