// SPDX-License-Identifier: Apache-2.0

package sharding

import (
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"slices"
	"sort"
)

// maxIndex bounds the indexes of a Set from above: [0, 1<<63). It keeps every
// end and every length within uint64, so that no operation can overflow.
const maxIndex = uint64(1) << 63

// maxBlock is the largest number of runs in one block. An insertion moves at
// most one block (8 KiB) and, once in maxBlock/2 insertions, the block list.
const maxBlock = 512

// Run is the range of indexes [First, First+Count).
type Run struct{ First, Count uint64 }

// End is the index after the last one.
func (r Run) End() uint64 { return r.First + r.Count }

// Set is a set of indexes kept as runs: a range costs 16 bytes however long it
// is. The zero value is the empty set. Indexes are below 1<<63; the rest of a
// range is dropped, because the packed forms could not carry it.
//
// A Set is not safe for concurrent mutation, and must not be changed while it
// is iterated. It must not be copied by value: the copies would share blocks.
// Use Clone.
type Set struct {
	// Invariant: ascending; no block is empty or longer than maxBlock; no two
	// runs overlap or touch, across blocks too; no run has Count 0.
	blocks []block
	n      uint64 // sum of all counts
	runs   int    // sum of all block lengths
}

// block is a leaf of the two-level tree. A flat slice of runs would move 16 MB
// for one insertion into a set of 10^6 singletons; a pointer tree would cost
// three times the memory and a cache miss per level.
type block struct {
	// Invariant: runs[0].First. Here so that the search for a block reads one
	// contiguous slice.
	min  uint64
	runs []Run
}

// blocksOfRun returns the blocks of a set with one run, in one allocation. Each job with one task goes
// through a dozen such sets.
func blocksOfRun(r Run) []block {
	both := &struct {
		blocks [1]block
		runs   [1]Run
	}{runs: [1]Run{r}}
	both.blocks[0] = block{r.First, both.runs[:]}
	return both.blocks[:]
}

// runPos addresses a run. The position after the last run is (len(blocks), 0).
type runPos struct{ b, i int }

// NewSet makes a set of the given runs, in any order; they may overlap.
func NewSet(runs ...Run) *Set {
	s := new(Set)
	for _, r := range runs {
		s.AddRange(r.First, r.Count)
	}
	return s
}

// clampedEnd is the end of the range, cut at maxIndex.
func clampedEnd(first, count uint64) (end uint64) {
	if first >= maxIndex || count > maxIndex-first {
		return maxIndex
	}
	return first + count
}

// find returns the first run that ends after i.
func (s *Set) find(i uint64) runPos {
	// The first block that begins after i; the run is in the one before, or
	// is the first of this one.
	b := sort.Search(len(s.blocks), func(k int) bool { return s.blocks[k].min > i })
	if b == 0 {
		return runPos{0, 0}
	}
	runs := s.blocks[b-1].runs
	k := sort.Search(len(runs), func(k int) bool { return runs[k].End() > i })
	if k == len(runs) {
		return runPos{b, 0}
	}
	return runPos{b - 1, k}
}

func (s *Set) valid(p runPos) bool { return p.b < len(s.blocks) }

func (s *Set) at(p runPos) Run { return s.blocks[p.b].runs[p.i] }

func (s *Set) next(p runPos) runPos {
	if p.i+1 < len(s.blocks[p.b].runs) {
		return runPos{p.b, p.i + 1}
	}
	return runPos{p.b + 1, 0}
}

// Add adds one index. One at or above 1<<63 is left out.
func (s *Set) Add(i uint64) { s.AddRange(i, 1) }

// AddRange adds [first, first+count).
func (s *Set) AddRange(first, count uint64) {
	end := clampedEnd(first, count)
	if count == 0 || first >= end {
		return
	}
	// Everything that overlaps or touches becomes one run.
	from := runPos{}
	if first > 0 {
		from = s.find(first - 1)
	}
	to, removed := from, uint64(0)
	merged := Run{first, end - first}
	for s.valid(to) && s.at(to).First <= end {
		r := s.at(to)
		removed += r.Count
		lo, hi := min(merged.First, r.First), max(merged.End(), r.End())
		merged = Run{lo, hi - lo}
		to = s.next(to)
	}
	s.n += merged.Count - removed
	s.splice(from, to, [2]Run{merged}, 1)
}

// Remove takes one index out, and reports whether it was there.
func (s *Set) Remove(i uint64) bool {
	before := s.n
	s.RemoveRange(i, 1)
	return s.n != before
}

// RemoveRange takes [first, first+count) out.
func (s *Set) RemoveRange(first, count uint64) {
	end := clampedEnd(first, count)
	if s.n == 0 || count == 0 || first >= end {
		return
	}
	// Tasks start and end from the front, so this is the case of nearly every call.
	if b := &s.blocks[0]; first == b.min && count < b.runs[0].Count {
		b.runs[0], b.min = Run{end, b.runs[0].Count - count}, end
		s.n -= count
		return
	}
	from := s.find(first)
	to, removed := from, uint64(0)
	var rest [2]Run
	n := 0
	for s.valid(to) && s.at(to).First < end {
		r := s.at(to)
		removed += r.Count
		if r.First < first {
			rest[n] = Run{r.First, first - r.First}
			removed -= rest[n].Count
			n++
		}
		if r.End() > end {
			rest[n] = Run{end, r.End() - end}
			removed -= rest[n].Count
			n++
		}
		to = s.next(to)
	}
	if from == to {
		return
	}
	s.n -= removed
	s.splice(from, to, rest, n)
}

// splice replaces the runs [from, to) by the first n of repl. It keeps the
// invariants of blocks and s.runs; the caller updates s.n.
func (s *Set) splice(from, to runPos, repl [2]Run, n int) {
	// Move an end at the start of a block to the end of the previous one, so
	// that an insertion after a block's last run extends that block.
	if to.i == 0 && to.b > 0 && (from.b < to.b || to.b == len(s.blocks)) {
		to = runPos{to.b - 1, len(s.blocks[to.b-1].runs)}
		if from.b > to.b {
			from = to
		}
	}
	if len(s.blocks) == 0 {
		if n == 1 && cap(s.blocks) == 0 {
			s.blocks = blocksOfRun(repl[0])
		} else if n > 0 {
			s.blocks = append(s.blocks, block{repl[0].First, slices.Clone(repl[:n])})
		}
		s.runs += n
		return
	}
	if from.b == to.b {
		b := &s.blocks[from.b]
		s.runs += n - (to.i - from.i)
		switch {
		case from.b == len(s.blocks)-1 && from.i == len(b.runs) && len(b.runs) >= maxBlock:
			// Ascending insertion: leave full blocks behind, not halves. The new block is
			// likely to fill too, and would be copied nine times on its way there.
			s.blocks = append(s.blocks, block{repl[0].First, append(make([]Run, 0, maxBlock), repl[:n]...)})
			return
		case n == 0 && from.i == 0:
			b.runs = b.runs[to.i:]
		default:
			b.runs = slices.Replace(b.runs, from.i, to.i, repl[:n]...)
		}
		s.rebalanceBlock(from.b)
		return
	}
	left, right := &s.blocks[from.b], &s.blocks[to.b]
	removed := len(left.runs) - from.i + to.i
	for _, b := range s.blocks[from.b+1 : to.b] {
		removed += len(b.runs)
	}
	s.runs += n - removed
	left.runs = append(left.runs[:from.i], repl[:n]...)
	right.runs = right.runs[to.i:]
	cut := to.b
	if len(right.runs) == 0 {
		cut++
	} else {
		right.min = right.runs[0].First
	}
	s.blocks = slices.Delete(s.blocks, from.b+1, cut)
	s.rebalanceBlock(from.b)
}

// rebalanceBlock restores a block after a change: drops it when empty, halves it when
// too long, joins it with a neighbour when both are nearly empty (else random
// removals would leave blocks of one run).
func (s *Set) rebalanceBlock(b int) {
	runs := s.blocks[b].runs
	switch {
	case len(runs) == 0:
		s.blocks = slices.Delete(s.blocks, b, b+1)
		return
	case len(runs) > maxBlock:
		half := slices.Clone(runs[maxBlock/2:])
		s.blocks[b].runs = runs[:maxBlock/2]
		s.blocks = slices.Insert(s.blocks, b+1, block{half[0].First, half})
	case len(runs) <= maxBlock/4:
		if b+1 < len(s.blocks) && len(runs)+len(s.blocks[b+1].runs) <= maxBlock/2 {
			s.joinBlocks(b)
		} else if b > 0 && len(runs)+len(s.blocks[b-1].runs) <= maxBlock/2 {
			b--
			s.joinBlocks(b)
		}
	}
	s.blocks[b].min = s.blocks[b].runs[0].First
}

func (s *Set) joinBlocks(b int) {
	s.blocks[b].runs = append(s.blocks[b].runs, s.blocks[b+1].runs...)
	s.blocks = slices.Delete(s.blocks, b+1, b+2)
}

// appendRun appends a run that begins at or after the end of the last one.
func (s *Set) appendRun(r Run) {
	s.n += r.Count
	k := len(s.blocks) - 1
	if k >= 0 {
		runs := s.blocks[k].runs
		if last := &runs[len(runs)-1]; last.End() == r.First {
			last.Count += r.Count
			return
		}
		if len(runs) < maxBlock {
			s.blocks[k].runs = append(runs, r)
			s.runs++
			return
		}
	}
	if s.runs++; k < 0 {
		s.blocks = blocksOfRun(r)
		return
	}
	s.blocks = append(s.blocks, block{r.First, []Run{r}})
}

// Contains reports whether i is in the set. It does not allocate.
func (s *Set) Contains(i uint64) bool {
	p := s.find(i)
	return s.valid(p) && s.at(p).First <= i
}

// ContainsRange reports whether all of [first, first+count) is in the set; an
// empty range always is. It does not allocate.
func (s *Set) ContainsRange(first, count uint64) bool {
	if count == 0 {
		return true
	}
	p := s.find(first)
	return s.valid(p) && s.at(p).First <= first && count <= s.at(p).End()-first
}

// Len is the number of indexes. O(1).
func (s *Set) Len() uint64 { return s.n }

// Runs is the number of runs. O(1).
func (s *Set) Runs() int { return s.runs }

// Empty reports whether there is no index in the set.
func (s *Set) Empty() bool { return s.n == 0 }

// Min is the smallest index; false when the set is empty.
func (s *Set) Min() (uint64, bool) {
	if s.n == 0 {
		return 0, false
	}
	return s.blocks[0].min, true
}

// Max is the largest index; false when the set is empty.
func (s *Set) Max() (uint64, bool) {
	if s.n == 0 {
		return 0, false
	}
	runs := s.blocks[len(s.blocks)-1].runs
	return runs[len(runs)-1].End() - 1, true
}

// PopFront removes the n smallest indexes, or all when there are fewer, and
// returns them in ascending order; nil when there are none.
func (s *Set) PopFront(n uint64) []Run { return s.PopFrontInto(nil, n) }

// PopFrontInto is PopFront that appends to dst: no allocation when dst has the
// room.
func (s *Set) PopFrontInto(dst []Run, n uint64) []Run {
	for n > 0 && len(s.blocks) > 0 {
		b := &s.blocks[0]
		k := 0
		for k < len(b.runs) && n > 0 {
			r := &b.runs[k]
			if r.Count > n {
				dst = append(dst, Run{r.First, n})
				s.n -= n
				r.First += n
				r.Count -= n
				n = 0
				break
			}
			dst = append(dst, *r)
			s.n -= r.Count
			n -= r.Count
			k++
		}
		s.runs -= k
		b.runs = b.runs[k:]
		if len(b.runs) == 0 {
			*b = block{}
			s.blocks = s.blocks[1:]
			continue
		}
		b.min = b.runs[0].First
	}
	if len(s.blocks) == 0 {
		s.blocks = nil // else the consumed front of the list stays reachable
	}
	return dst
}

// AppendFront appends the n smallest indexes to dst and leaves them in the set.
func (s *Set) AppendFront(dst []Run, n uint64) []Run {
	for r := range s.Ranges() {
		if n == 0 {
			break
		}
		r.Count = min(r.Count, n)
		n -= r.Count
		dst = append(dst, r)
	}
	return dst
}

// All iterates the indexes, ascending.
func (s *Set) All() iter.Seq[uint64] {
	return func(yield func(uint64) bool) {
		for r := range s.Ranges() {
			for i := r.First; i < r.End(); i++ {
				if !yield(i) {
					return
				}
			}
		}
	}
}

// Above iterates over the indexes that are larger than i, ascending.
func (s *Set) Above(i uint64) iter.Seq[uint64] {
	return func(yield func(uint64) bool) {
		for p := s.find(i); s.valid(p); p = s.next(p) {
			r := s.at(p)
			for k := max(r.First, i+1); k < r.End(); k++ {
				if !yield(k) {
					return
				}
			}
		}
	}
}

// Below iterates over the indexes that are smaller than i, descending.
func (s *Set) Below(i uint64) iter.Seq[uint64] {
	return func(yield func(uint64) bool) {
		from := s.find(i)
		for b := min(from.b, len(s.blocks)-1); b >= 0; b-- {
			runs := s.blocks[b].runs
			if b == from.b {
				runs = runs[:from.i+1]
			}
			for _, r := range slices.Backward(runs) {
				for k := min(r.End(), i); k > r.First; k-- {
					if !yield(k - 1) {
						return
					}
				}
			}
		}
	}
}

// Ranges iterates the runs, ascending; they do not touch.
func (s *Set) Ranges() iter.Seq[Run] {
	return func(yield func(Run) bool) {
		for i := range s.blocks {
			for _, r := range s.blocks[i].runs {
				if !yield(r) {
					return
				}
			}
		}
	}
}

// RangesIn iterates over the parts of the set's runs that lie in a window, ascending.
func (s *Set) RangesIn(window Run) iter.Seq[Run] {
	return func(yield func(Run) bool) {
		for p := s.find(window.First); s.valid(p) && s.at(p).First < window.End(); p = s.next(p) {
			first, end := max(s.at(p).First, window.First), min(s.at(p).End(), window.End())
			if first < end && !yield(Run{first, end - first}) {
				return
			}
		}
	}
}

// Reset empties the set.
func (s *Set) Reset() { *s = Set{} }

// Set algebra. Each operation walks the set with fewer runs and searches in the
// other: O(min log max) plus what it changes, so one finished index costs
// nothing in a set of a million runs.

// Union adds the indexes of o to s.
func (s *Set) Union(o *Set) {
	if s == o || o.n == 0 {
		return
	}
	if o.runs > s.runs {
		small := *s
		*s = *o.Clone()
		o = &small
	}
	for r := range o.Ranges() {
		s.AddRange(r.First, r.Count)
	}
}

// Subtract takes the indexes of o out of s.
func (s *Set) Subtract(o *Set) {
	if s == o {
		s.Reset()
		return
	}
	if o.runs <= s.runs {
		for r := range o.Ranges() {
			s.RemoveRange(r.First, r.Count)
		}
		return
	}
	var rest Set
	for r := range s.Ranges() {
		at := r.First
		for p := o.find(at); o.valid(p) && o.at(p).First < r.End(); p = o.next(p) {
			hole := o.at(p)
			if hole.First > at {
				rest.appendRun(Run{at, hole.First - at})
			}
			at = hole.End()
		}
		if at < r.End() {
			rest.appendRun(Run{at, r.End() - at})
		}
	}
	*s = rest
}

// Intersect keeps the indexes of s that are in o too.
func (s *Set) Intersect(o *Set) {
	if s == o {
		return
	}
	small, large := s, o
	if large.runs < small.runs {
		small, large = large, small
	}
	var both Set
	for r := range small.Ranges() {
		for p := large.find(r.First); large.valid(p) && large.at(p).First < r.End(); p = large.next(p) {
			q := large.at(p)
			lo, hi := max(r.First, q.First), min(r.End(), q.End())
			both.appendRun(Run{lo, hi - lo})
		}
	}
	*s = both
}

// Clone is a copy that shares nothing with s.
func (s *Set) Clone() *Set { return &Set{blocks: s.cloneBlocks(), n: s.n, runs: s.runs} }

func (s *Set) cloneBlocks() []block {
	if s.runs == 1 {
		return blocksOfRun(s.blocks[0].runs[0])
	}
	blocks := slices.Clone(s.blocks)
	for i := range blocks {
		blocks[i].runs = slices.Clone(blocks[i].runs)
	}
	return blocks
}

// Equal reports whether both sets hold the same indexes.
func (s *Set) Equal(o *Set) bool {
	if s.n != o.n || s.runs != o.runs {
		return false
	}
	// Runs that do not touch are a canonical form; blocks are not.
	p, q := (runPos{}), (runPos{})
	for s.valid(p) {
		if s.at(p) != o.at(q) {
			return false
		}
		p, q = s.next(p), o.next(q)
	}
	return true
}

// setVersion is the first byte of the binary form.
const setVersion = 1

// AppendPacked appends the runs as flat pairs (first, count), the form of the
// worker protocol.
func (s *Set) AppendPacked(dst []uint64) []uint64 {
	for r := range s.Ranges() {
		dst = append(dst, r.First, r.Count)
	}
	return dst
}

// AddPacked adds flat pairs (first, count), in any order. On an error s is
// unchanged.
func (s *Set) AddPacked(flat []uint64) error {
	if len(flat)%2 != 0 {
		return fmt.Errorf("packed runs: odd length %d", len(flat))
	}
	for i := 0; i < len(flat); i += 2 {
		first, count := flat[i], flat[i+1]
		if count == 0 {
			return fmt.Errorf("packed runs: run %d at index %d is empty", i/2, first)
		}
		if first >= maxIndex || count > maxIndex-first {
			return fmt.Errorf("packed runs: run %d (first %d, count %d) goes beyond index %d", i/2, first, count, maxIndex-1)
		}
	}
	for i := 0; i < len(flat); i += 2 {
		s.AddRange(flat[i], flat[i+1])
	}
	return nil
}

// ParsePacked makes a set of flat pairs (first, count).
func ParsePacked(flat []uint64) (*Set, error) {
	s := new(Set)
	if err := s.AddPacked(flat); err != nil {
		return nil, err
	}
	return s, nil
}

// AppendBinary appends the binary form: version, number of runs, and for each
// run the gap to the one before and the count, as varints. Equal sets have
// equal forms. The error is always nil.
func (s *Set) AppendBinary(dst []byte) ([]byte, error) {
	dst = append(dst, setVersion)
	dst = binary.AppendUvarint(dst, uint64(s.runs))
	end := uint64(0)
	for r := range s.Ranges() {
		dst = binary.AppendUvarint(dst, r.First-end)
		dst = binary.AppendUvarint(dst, r.Count)
		end = r.End()
	}
	return dst, nil
}

// MarshalBinary is AppendBinary into a new slice.
func (s *Set) MarshalBinary() ([]byte, error) { return s.AppendBinary(nil) }

var errSetForm = errors.New("index set: malformed")

// UnmarshalBinary replaces s by the set that data encodes. Memory is bounded by
// the length of data. On an error s is unchanged.
func (s *Set) UnmarshalBinary(data []byte) error {
	if len(data) == 0 {
		return fmt.Errorf("%w: no data", errSetForm)
	}
	if data[0] != setVersion {
		return fmt.Errorf("index set: version %d, this program reads %d", data[0], setVersion)
	}
	data = data[1:]
	take := func() (uint64, bool) {
		v, n := binary.Uvarint(data)
		if n <= 0 || n > 1 && data[n-1] == 0 { // short, too long, or padded: not canonical
			return 0, false
		}
		data = data[n:]
		return v, true
	}
	runs, ok := take()
	if !ok || runs > uint64(len(data)/2) {
		return fmt.Errorf("%w: number of runs", errSetForm)
	}
	var out Set
	end := uint64(0)
	for k := range runs {
		gap, ok1 := take()
		count, ok2 := take()
		if !ok1 || !ok2 || count == 0 || gap >= maxIndex-end || count > maxIndex-end-gap || k > 0 && gap == 0 {
			return fmt.Errorf("%w: run %d", errSetForm, k)
		}
		out.appendRun(Run{end + gap, count})
		end += gap + count
	}
	if len(data) != 0 {
		return fmt.Errorf("%w: %d bytes after the last run", errSetForm, len(data))
	}
	*s = out
	return nil
}
