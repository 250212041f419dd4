// SPDX-License-Identifier: Apache-2.0

package records

// bitSet is a set of numbers below a fixed limit.
type bitSet []uint64

func newBitSet(limit uint64) bitSet { return make(bitSet, (limit+63)/64) }

func (b bitSet) has(i uint64) bool { return b[i/64]&(1<<(i%64)) != 0 }

func (b bitSet) add(i uint64) { b[i/64] |= 1 << (i % 64) }

func (b bitSet) remove(i uint64) { b[i/64] &^= 1 << (i % 64) }
