// SPDX-License-Identifier: Apache-2.0

package records

import "math/bits"

// bitSet is a set of numbers below a fixed limit.
type bitSet []uint64

func newBitSet(limit uint64) bitSet { return make(bitSet, (limit+63)/64) }

func (b bitSet) has(i uint64) bool { return b[i/64]&(1<<(i%64)) != 0 }

func (b bitSet) add(i uint64) { b[i/64] |= 1 << (i % 64) }

func (b bitSet) remove(i uint64) { b[i/64] &^= 1 << (i % 64) }

// nextAbsent returns the first number from i on that is not in the set, going on at 0 after the limit. There
// must be one.
func (b bitSet) nextAbsent(i, limit uint64) uint64 {
	for {
		if i >= limit {
			i = 0
		}
		if !b.has(i) {
			return i
		}
		i += uint64(bits.TrailingZeros64(^(b[i/64] >> (i % 64))))
	}
}
