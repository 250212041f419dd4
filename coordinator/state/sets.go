// SPDX-License-Identifier: Apache-2.0

package state

import (
	"cmp"
	"iter"
	"slices"

	"github.com/volley-batch/volley/sharding"
)

// idList is an ascending list of numbers that grows at the end and shrinks anywhere. It is kept in
// pieces because a job may have hundreds of thousands of leases, and removing one from a plain
// slice would move megabytes.
type idList struct {
	// pieces are never empty. Two neighbours together have more than maxPiece/2 numbers.
	pieces [][]uint64
	n      int
}

const maxPiece = 512

// Len returns the number of elements.
func (l *idList) Len() int { return l.n }

// add appends a number larger than all that are there.
func (l *idList) add(id uint64) {
	k := len(l.pieces) - 1
	if k < 0 || len(l.pieces[k]) >= maxPiece {
		l.pieces = append(l.pieces, nil)
		k++
	}
	l.pieces[k] = append(l.pieces[k], id)
	l.n++
}

// find returns the index of the piece that would hold the number; -1: it is below all.
func (l *idList) find(id uint64) int {
	k, exact := slices.BinarySearchFunc(l.pieces, id, func(p []uint64, id uint64) int { return cmp.Compare(p[0], id) })
	if exact {
		return k
	}
	return k - 1
}

func (l *idList) contains(id uint64) bool {
	k := l.find(id)
	if k < 0 {
		return false
	}
	_, found := slices.BinarySearch(l.pieces[k], id)
	return found
}

func (l *idList) remove(id uint64) {
	k := l.find(id)
	if k < 0 {
		return
	}
	i, found := slices.BinarySearch(l.pieces[k], id)
	if !found {
		return
	}
	l.n--
	l.pieces[k] = slices.Delete(l.pieces[k], i, i+1)
	switch {
	case len(l.pieces[k]) == 0:
		l.pieces = slices.Delete(l.pieces, k, k+1)
	case k > 0 && len(l.pieces[k-1])+len(l.pieces[k]) <= maxPiece/2:
		l.join(k - 1)
	case k+1 < len(l.pieces) && len(l.pieces[k])+len(l.pieces[k+1]) <= maxPiece/2:
		l.join(k)
	}
}

// join merges piece k with the next.
func (l *idList) join(k int) {
	l.pieces[k] = append(l.pieces[k], l.pieces[k+1]...)
	l.pieces = slices.Delete(l.pieces, k+1, k+2)
}

// all iterates over the numbers; the list must not change meanwhile.
func (l *idList) all() iter.Seq[uint64] {
	return func(yield func(uint64) bool) {
		for _, p := range l.pieces {
			for _, id := range p {
				if !yield(id) {
					return
				}
			}
		}
	}
}

// list returns the numbers in one slice, which must not be written to.
func (l *idList) list() []uint64 {
	if len(l.pieces) == 1 {
		return l.pieces[0]
	}
	return slices.Concat(l.pieces...)
}

func (l *idList) clone() idList {
	c := idList{pieces: make([][]uint64, len(l.pieces)), n: l.n}
	for k := range l.pieces {
		c.pieces[k] = slices.Clone(l.pieces[k])
	}
	return c
}

// numberSet is a set of small numbers that can be listed in time proportional to its current size.
// A map that was large once stays slow to iterate.
type numberSet struct {
	in   []bool
	list []uint32 // some of them may have been removed
}

func (s *numberSet) add(n uint32) {
	for int(n) >= len(s.in) {
		s.in = append(s.in, false)
	}
	if !s.in[n] {
		s.in[n] = true
		s.list = append(s.list, n)
	}
}

func (s *numberSet) remove(n uint32) {
	if int(n) < len(s.in) {
		s.in[n] = false
	}
}

// drain empties the set and returns its elements, ascending.
func (s *numberSet) drain() []uint32 {
	if len(s.list) == 0 {
		return nil
	}
	slices.Sort(s.list) // one that was removed and added again is there twice
	var taken []uint32
	for _, n := range s.list {
		if s.in[n] {
			s.in[n] = false
			taken = append(taken, n)
		}
	}
	s.list = s.list[:0]
	return taken
}

func removeSorted(ids []uint64, id uint64) []uint64 {
	if i, ok := slices.BinarySearch(ids, id); ok {
		return slices.Delete(ids, i, i+1)
	}
	return ids
}

func contains(ids []uint64, id uint64) bool {
	_, ok := slices.BinarySearch(ids, id)
	return ok
}

func subset(a, b *sharding.Set) bool {
	rest := a.Clone()
	rest.Subtract(b)
	return rest.Empty()
}
