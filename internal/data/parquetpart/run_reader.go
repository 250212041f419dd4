// SPDX-License-Identifier: Apache-2.0

package parquetpart

import (
	"encoding/binary"
	"math"
	"slices"
)

// runReader decodes Parquet's mix of runs and bit-packed numbers piece by piece.
type runReader[T byte | uint32] struct {
	encoded []byte
	width   int // bits
	// left counts the numbers of the current run. They are at a bit of packed, or without that all the same.
	left     int
	packed   []byte
	bit      int
	repeated T
}

// readNumbers returns the next n numbers in the memory of buffer.
func (r *runReader[T]) readNumbers(buffer []T, n int) ([]T, error) {
	buffer = slices.Grow(buffer[:0], n)[:n]
	if r.width == 0 {
		clear(buffer)
		return buffer, nil
	}
	for rest := buffer; len(rest) > 0; {
		for r.left == 0 {
			if err := r.beginRun(); err != nil {
				return nil, err
			}
		}
		run := rest[:min(len(rest), r.left)]
		rest, r.left = rest[len(run):], r.left-len(run)
		if r.packed != nil {
			r.unpackBits(run)
			continue
		}
		run[0] = r.repeated
		for filled := 1; filled < len(run); filled *= 2 {
			copy(run[filled:], run[:filled])
		}
	}
	return buffer, nil
}

func (r *runReader[T]) beginRun() error {
	header, n := binary.Uvarint(r.encoded)
	if n <= 0 || header > math.MaxUint32 || r.width > 32 {
		return errDamaged
	}
	body, count := r.encoded[n:], int(header>>1)
	if header&1 == 1 {
		size := min(count*r.width, len(body)) // some writers do not pad the last run
		r.left, r.packed, r.bit, r.encoded = size*8/r.width, body, 0, body[size:]
		return nil
	}
	r.left, r.packed, r.repeated, r.encoded = count, nil, T(loadWord(body)&(1<<r.width-1)), body[(r.width+7)/8:]
	return nil
}

func (r *runReader[T]) unpackBits(numbers []T) {
	mask := uint64(1)<<r.width - 1
	for i := range numbers {
		numbers[i] = T(loadWord(r.packed[r.bit>>3:]) >> (r.bit & 7) & mask)
		r.bit += r.width
	}
}

// loadWord returns up to 8 bytes as a little-endian number.
func loadWord(b []byte) uint64 {
	if len(b) >= 8 {
		return binary.LittleEndian.Uint64(b)
	}
	var word [8]byte
	copy(word[:], b)
	return binary.LittleEndian.Uint64(word[:])
}
