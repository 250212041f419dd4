// SPDX-License-Identifier: Apache-2.0

package sharding

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

// candidatesOf offers all records. A piece ends after each 0, and reads counts the pieces that are read.
func candidatesOf(ids []uint64, reads *int) Candidates {
	var parts [][]uint64
	c := Candidates{Free: NewBitmap(uint64(len(ids))).Complement(), Read: func(n int) ([]uint64, error) {
		*reads++
		return parts[n], nil
	}}
	for len(ids) > 0 {
		n := slices.Index(ids, 0) + 1
		if n == 0 {
			n = len(ids)
		}
		parts, c.Pieces = append(parts, ids[:n]), append(c.Pieces, Piece{fmt.Sprint(ids[:n]), uint32(n)})
		ids = ids[n:]
	}
	return c
}

func TestMatchPairsEachRecordOnce(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		lists := rapid.SliceOfN(rapid.Map(rapid.Uint64Range(0, 7), func(n uint64) uint64 { return n << 61 }), 1, 150)
		was, is, reads := lists.Draw(t, "was"), lists.Draw(t, "is"), 0
		if rapid.Bool().Draw(t, "extended") {
			is = append(is, was...)
		}
		from, to := candidatesOf(was, &reads), candidatesOf(is, &reads)
		first := rapid.IntRange(0, len(was)).Draw(t, "first free")
		from.Free.Remove(Run{0, uint64(first)})
		free, want := map[uint64]int{}, uint64(0)
		for _, id := range was[first:] {
			free[id]++
		}
		for _, id := range is {
			if free[id]--; free[id] >= 0 {
				want++
			}
		}
		used, given := NewBitmap(uint64(len(was))), NewBitmap(uint64(len(is)))
		paired := func(m Move) {
			if !slices.Equal(was[m.From:][:m.Count], is[m.To:][:m.Count]) || m.From < uint64(first) || used.Count(m.Old())+given.Count(m.New()) > 0 {
				t.Fatalf("wrong pair %+v", m)
			}
			used.Add(m.Old())
			given.Add(m.New())
		}
		if MatchPieces(from, to, paired); rapid.Bool().Draw(t, "in order") {
			if err := matchInOrder(from, to, paired); err != nil {
				t.Fatal(err)
			}
		}
		if err := matchRecords(from, to, rapid.Uint64Range(10, 200).Draw(t, "limit"), paired); err != nil {
			t.Fatal(err)
		}
		if given.Len() != want || to.Free.Len() != uint64(len(is))-want {
			t.Fatalf("%d pairs and %d records left, want %d pairs", given.Len(), to.Free.Len(), want)
		}
	})
}

func TestMatchDoesNotReadEqualPieces(t *testing.T) {
	t.Parallel()
	reads := 0
	var got []Move
	err := Match(candidatesOf([]uint64{1, 2, 0, 3, 0, 4, 5}, &reads), candidatesOf([]uint64{3, 0, 1, 2, 0, 9, 5}, &reads), func(m Move) { got = append(got, m) })
	if want := []Move{{3, 0, 2}, {0, 2, 3}, {6, 6, 1}}; err != nil || !slices.Equal(got, want) || reads != 4 {
		t.Errorf("%v after %d reads, error %v; want %v after two passes over the last pieces", got, reads, err, want)
	}
}

func drawRenumbering(t *rapid.T) (*Renumbering, map[uint64]uint64) {
	r, model := new(Renumbering), map[uint64]uint64{}
	var moves []Move
	from, to := uint64(0), uint64(0)
	sizes := rapid.SampledFrom([]uint64{0, 0, 1, 3, pageRecords / 2, pageRecords + 1})
	for range rapid.IntRange(0, 5).Draw(t, "moves") {
		m := Move{from + sizes.Draw(t, "gap"), to + sizes.Draw(t, "shift"), sizes.Draw(t, "count")}
		moves, from, to = append(moves, m), m.From+m.Count, m.To+m.Count
	}
	for _, m := range rapid.Permutation(moves).Draw(t, "order") {
		r.Add(m)
		for k := range m.Count {
			model[m.From+k] = m.To + k
		}
	}
	return r, model
}

func TestRenumbering(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		a, first := drawRenumbering(t)
		b, second := drawRenumbering(t)
		want := map[uint64]uint64{}
		for from, via := range first {
			if to, ok := second[via]; ok {
				want[from] = to
			}
		}
		var buf bytes.Buffer
		if err := a.Then(b).Encode(&buf); err != nil {
			t.Fatal(err)
		}
		if _, err := ReadRenumbering(bytes.NewReader(buf.Bytes()[:buf.Len()-1]), MaxRecords); err == nil {
			t.Fatal("a truncated renumbering was read")
		}
		r, err := ReadRenumbering(&buf, MaxRecords)
		if err != nil {
			t.Fatal(err)
		}
		got := map[uint64]uint64{}
		for from := range uint64(11 * pageRecords) {
			if to, ok := r.At(from); ok {
				got[from] = to
			}
		}
		if !maps.Equal(got, want) || r.Len() != uint64(len(want)) {
			t.Fatalf("%v with %d records, want %d", slices.Collect(r.Moves()), r.Len(), len(want))
		}
	})
}

func FuzzReadRenumbering(f *testing.F) {
	f.Add([]byte{renumberingVersion, 2, 1, 5, 0})
	f.Add([]byte{renumberingVersion, 2, 1, 99, 0})
	f.Fuzz(func(t *testing.T, b []byte) {
		r, err := ReadRenumbering(bytes.NewReader(b), 100)
		if err != nil {
			return
		}
		for m := range r.Moves() {
			if m.New().End() > 100 {
				t.Errorf("%+v is outside the data set", m)
			}
		}
	})
}
