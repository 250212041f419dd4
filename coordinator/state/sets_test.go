// SPDX-License-Identifier: Apache-2.0

package state

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
)

// TestIDList compares it with a plain slice, through growing, shrinking and copies.
func TestIDList(t *testing.T) {
	t.Parallel()
	rng := rand.New(rand.NewPCG(1, 2))
	var l idList
	var want []uint64
	next := uint64(1)
	check := func() {
		t.Helper()
		if l.Len() != len(want) || !slices.Equal(l.list(), want) || !slices.Equal(slices.Collect(l.all()), want) {
			t.Fatalf("it has %d numbers, want %d: %v", l.Len(), len(want), l.list())
		}
		for k, p := range l.pieces {
			if len(p) == 0 || k > 0 && len(p)+len(l.pieces[k-1]) <= maxPiece/2 {
				t.Fatalf("pieces %d and %d have %d and %d numbers", k-1, k, len(l.pieces[max(k, 1)-1]), len(p))
			}
		}
	}
	for phase := range 6 {
		for range 4000 {
			if rng.IntN(10) < 3+4*(phase%2) == (phase%2 == 0) || len(want) == 0 {
				next += 1 + rng.Uint64N(3)
				l.add(next)
				want = append(want, next)
				continue
			}
			i := rng.IntN(len(want))
			if phase == 3 {
				i = 0 // from the front
			}
			l.remove(want[i])
			want = slices.Delete(want, i, i+1)
			l.remove(next + 1)
			l.remove(0)
		}
		check()
		c := l.clone()
		c.add(next + 10)
		if len(want) > 0 {
			c.remove(want[0])
			if c.contains(want[0]) || !l.contains(want[0]) {
				t.Fatal("a copy shares what it has")
			}
		}
		check()
	}
	for len(want) > 0 {
		i := rng.IntN(len(want))
		l.remove(want[i])
		want = slices.Delete(want, i, i+1)
	}
	check()
}

// TestNumbers compares it with a map.
func TestNumbers(t *testing.T) {
	t.Parallel()
	rng := rand.New(rand.NewPCG(3, 4))
	var s numberSet
	want := map[uint32]struct{}{}
	for range 20_000 {
		n := rng.Uint32N(300)
		switch rng.IntN(20) {
		case 0:
			if got := s.drain(); !slices.Equal(got, slices.Sorted(maps.Keys(want))) {
				t.Fatalf("it has %v, want %v", got, slices.Sorted(maps.Keys(want)))
			}
			clear(want)
		case 1, 2, 3, 4, 5, 6:
			s.remove(n)
			delete(want, n)
		default:
			s.add(n)
			want[n] = struct{}{}
		}
	}
}

// BenchmarkDirty is one worker that has changed, after all of a large cluster had.
func BenchmarkDirty(b *testing.B) {
	for _, workers := range []uint32{10, 10_000} {
		b.Run(fmt.Sprint(workers), func(b *testing.B) {
			var s numberSet
			for n := range workers {
				s.add(n)
			}
			s.drain()
			for b.Loop() {
				s.add(workers / 2)
				s.drain()
			}
		})
	}
}
