// SPDX-License-Identifier: Apache-2.0

package state

import "math/bits"

// The scheduler asks for workers in the order of their free room, and there may be 10,000 of them.
// So they are kept in buckets that are a quarter of a power of two wide, and by number within a
// bucket. Workers with and without GPUs have separate orders by CPU; those with GPUs are also
// ordered by idle devices and by free shares. Each order exists twice: for permanent workers, and for launched ones.

// The orders of freeOrder.
const (
	readyPlain = iota // without devices, by CPU
	readyGPU          // with devices, by CPU
	byWhole           // with devices, by idle devices
	byPart            // with devices, by thousandths of devices
	bySuspect         // with devices of which some come last, by thousandths of all
	// ofLaunched is added to one of the above for the workers that a pool has launched.
	ofLaunched
	orders = 2 * ofLaunched
)

const buckets = 256

type order struct {
	full [buckets / 64]uint64 // buckets that are not empty
	// in has a bit for each worker in the bucket, by number; len counts them.
	in  [][]uint64
	len [buckets]int
}

// freeOrder is derived from the workers, and not part of a snapshot.
type freeOrder struct {
	orders [orders]order
	// at is the bucket of each worker in each order, and 0 where it is in none.
	at      [][orders]uint8
	ready   [orders]int
	changes uint64
}

// bucketOf returns the bucket for n free units; never 0, which means no bucket.
func bucketOf(n int64) uint8 {
	if n <= 0 {
		return 1
	}
	e := bits.Len64(uint64(n)) - 1
	quarter := 0
	if e >= 2 {
		quarter = int(uint64(n)>>(e-2)) & 3
	}
	return uint8(min(2+4*e+quarter, buckets-1))
}

func (f *freeOrder) set(k int, num uint32, to uint8) {
	for int(num) >= len(f.at) {
		f.at = append(f.at, [orders]uint8{})
	}
	from := f.at[num][k]
	if from == to {
		return
	}
	o, word, bit := &f.orders[k], int(num/64), uint64(1)<<(num%64)
	if from != 0 {
		o.in[from][word] &^= bit
		if o.len[from]--; o.len[from] == 0 {
			o.full[from/64] &^= 1 << (from % 64)
		}
		f.ready[k]--
	}
	if to != 0 {
		if o.in == nil { // most clusters use few of the orders
			o.in = make([][]uint64, buckets)
		}
		for word >= len(o.in[to]) {
			o.in[to] = append(o.in[to], 0)
		}
		o.in[to][word] |= bit
		if o.len[to]++; o.len[to] == 1 {
			o.full[to/64] |= 1 << (to % 64)
		}
		f.ready[k]++
	}
	f.at[num][k] = to
}

// wholeDeviceScale is multiplied with counts of devices, so that small counts get buckets of their
// own.
const wholeDeviceScale = 4
