// SPDX-License-Identifier: Apache-2.0

package records

import (
	"iter"
	"sort"

	"github.com/volley-batch/volley/sharding"
)

// Count returns how many numbers the runs have.
func Count(runs []sharding.Run) (n uint64) {
	for _, r := range runs {
		n += r.Count
	}
	return n
}

// All yields the numbers of the runs.
func All(runs []sharding.Run) iter.Seq[uint64] {
	return func(yield func(uint64) bool) {
		for _, r := range runs {
			for i := r.First; i < r.End(); i++ {
				if !yield(i) {
					return
				}
			}
		}
	}
}

// appendNumber appends i, and extends the last run if i follows it.
func appendNumber(runs []sharding.Run, i uint64) []sharding.Run {
	if n := len(runs); n > 0 && runs[n-1].End() == i {
		runs[n-1].Count++
		return runs
	}
	return append(runs, sharding.Run{First: i, Count: 1})
}

// filter returns the numbers for which keep is true.
func filter(runs []sharding.Run, keep func(uint64) bool) (kept []sharding.Run) {
	for i := range All(runs) {
		if keep(i) {
			kept = appendNumber(kept, i)
		}
	}
	return kept
}

// sequence is a list of runs in which a number is found by its position. It is immutable.
type sequence struct {
	runs []sharding.Run
	ends []uint64 // the position after each run
}

func newSequence(runs []sharding.Run) sequence {
	s := sequence{runs: runs, ends: make([]uint64, len(runs))}
	var n uint64
	for i, r := range runs {
		n += r.Count
		s.ends[i] = n
	}
	return s
}

func (s *sequence) len() uint64 {
	if len(s.ends) == 0 {
		return 0
	}
	return s.ends[len(s.ends)-1]
}

// runAt returns the index of the run that has a position.
func (s *sequence) runAt(position uint64) int {
	if position < s.ends[0] {
		return 0
	}
	return sort.Search(len(s.ends), func(i int) bool { return s.ends[i] > position })
}

func (s *sequence) at(position uint64) uint64 {
	i := s.runAt(position)
	return s.runs[i].End() - (s.ends[i] - position)
}

// appendRange appends the numbers at some positions.
func (s *sequence) appendRange(dst []sharding.Run, positions sharding.Run) []sharding.Run {
	for at := positions.First; at < positions.End(); {
		i := s.runAt(at)
		end := min(positions.End(), s.ends[i])
		dst = append(dst, sharding.Run{First: s.runs[i].End() - (s.ends[i] - at), Count: end - at})
		at = end
	}
	return dst
}
