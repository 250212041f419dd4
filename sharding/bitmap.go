// SPDX-License-Identifier: Apache-2.0

package sharding

import (
	"iter"
	"math/bits"
	"slices"
)

// Bitmap is a set of the numbers below a size, at one bit each. Unlike a Set it stays small and fast
// when its members are scattered, as the records of a shuffled data set are. Bitmaps that are combined
// have the same size, and all arguments are below it.
type Bitmap struct {
	words []uint64
	size  uint64
}

// NewBitmap returns an empty Bitmap.
func NewBitmap(size uint64) *Bitmap { return &Bitmap{make([]uint64, (size+63)/64), size} }

// Grow makes room for the numbers below size, if there is none yet. They are no members.
func (b *Bitmap) Grow(size uint64) {
	if size <= b.size {
		return
	}
	if b.size%64 != 0 { // Complement sets the bits past the end
		b.words[len(b.words)-1] &= wordMask(0, b.size%64)
	}
	b.words = append(b.words, make([]uint64, int((size+63)/64)-len(b.words))...)
	b.size = size
}

// Contains reports whether i is a member.
func (b *Bitmap) Contains(i uint64) bool { return b.words[i/64]>>(i%64)&1 == 1 }

// Add adds a run.
func (b *Bitmap) Add(r Run) {
	for i := r.First; i < r.End(); i = nextWord(i) {
		b.words[i/64] |= wordMask(i, r.End())
	}
}

// Remove removes a run.
func (b *Bitmap) Remove(r Run) {
	for i := r.First; i < r.End(); i = nextWord(i) {
		b.words[i/64] &^= wordMask(i, r.End())
	}
}

// Count is the number of members in a run.
func (b *Bitmap) Count(r Run) uint64 {
	n := 0
	for i := r.First; i < r.End(); i = nextWord(i) {
		n += bits.OnesCount64(b.words[i/64] & wordMask(i, r.End()))
	}
	return uint64(n)
}

// wordMask has the bits from first to before end that are in the word of first.
func wordMask(first, end uint64) uint64 { return (1<<min(end-first, 64) - 1) << (first % 64) }

// Len counts the members.
func (b *Bitmap) Len() uint64 { return b.Count(Run{0, b.size}) }

// Clone returns a copy.
func (b *Bitmap) Clone() *Bitmap { return &Bitmap{slices.Clone(b.words), b.size} }

// Complement returns the numbers that are not members.
func (b *Bitmap) Complement() *Bitmap {
	c := NewBitmap(b.size)
	c.Add(Run{0, b.size})
	c.Subtract(b)
	return c
}

// Union adds the members of o.
func (b *Bitmap) Union(o *Bitmap) {
	for i, w := range o.words {
		b.words[i] |= w
	}
}

// Subtract removes the members of o.
func (b *Bitmap) Subtract(o *Bitmap) {
	for i, w := range o.words {
		b.words[i] &^= w
	}
}

// Runs iterates over all runs of members, in order.
func (b *Bitmap) Runs() iter.Seq[Run] { return b.RunsIn(Run{0, b.size}) }

// RunsIn iterates over the runs of members within r, in order. The caller may remove what it was given.
func (b *Bitmap) RunsIn(r Run) iter.Seq[Run] {
	return func(yield func(Run) bool) {
		for first := b.find(r.First, r.End(), 0); first < r.End(); {
			end := b.find(first, r.End(), ^uint64(0))
			if !yield(Run{first, end - first}) {
				return
			}
			first = b.find(end, r.End(), 0)
		}
	}
}

// find returns the first number from i on whose bit differs from those of skip, at most end.
func (b *Bitmap) find(i, end, skip uint64) uint64 {
	for ; i < end; i = nextWord(i) {
		if w := (b.words[i/64] ^ skip) >> (i % 64); w != 0 {
			return min(i+uint64(bits.TrailingZeros64(w)), end)
		}
	}
	return end
}

// nextWord is the first number in the word after that of i.
func nextWord(i uint64) uint64 { return (i/64 + 1) * 64 }
