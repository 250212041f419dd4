// SPDX-License-Identifier: Apache-2.0

package sharding

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"iter"
)

// Move says that Count successive records from number From on have the numbers from To on in
// another data set.
type Move struct{ From, To, Count uint64 }

// Old returns the numbers that the records had.
func (m Move) Old() Run { return Run{m.From, m.Count} }

// New returns the numbers that the records have.
func (m Move) New() Run { return Run{m.To, m.Count} }

// Renumbering maps the numbers that some records have in one data set to those in another. It takes
// a few bytes for a thousand records that moved together, and 4 bytes for each record of a shuffle.
// The zero value is empty. Reading is safe for concurrent use.
type Renumbering struct {
	pages []renumberingPage
	count uint64
}

// renumberingPage has pageRecords successive records.
type renumberingPage struct {
	// Unless each is set, the count records from offset first on have the numbers from to on.
	first, count uint16
	to           uint32
	// each has the new number plus 1, or 0 for none.
	each *[pageRecords]uint32
}

const (
	pageRecords = 1024
	// renumberingVersion is the first byte of an encoded Renumbering.
	renumberingVersion = 1
)

// Len is the number of records that it maps.
func (r *Renumbering) Len() uint64 { return r.count }

// Add adds records that it does not map yet. All numbers are below MaxRecords.
func (r *Renumbering) Add(m Move) {
	r.count += m.Count
	for m.Count > 0 {
		if missing := int(m.From/pageRecords) + 1 - len(r.pages); missing > 0 {
			r.pages = append(r.pages, make([]renumberingPage, missing)...)
		}
		p, at := &r.pages[m.From/pageRecords], m.From%pageRecords
		n := min(m.Count, pageRecords-at)
		switch {
		case p.each == nil && p.count == 0:
			p.first, p.count, p.to = uint16(at), uint16(n), uint32(m.To)
		case p.each == nil && at == uint64(p.first+p.count) && m.To == uint64(p.to)+uint64(p.count):
			p.count += uint16(n)
		default:
			if p.each == nil {
				p.each = new([pageRecords]uint32)
				for k := range p.count {
					p.each[p.first+k] = p.to + uint32(k) + 1
				}
			}
			for k := range n {
				p.each[at+k] = uint32(m.To+k) + 1
			}
		}
		m = Move{m.From + n, m.To + n, m.Count - n}
	}
}

// At returns the new number of a record, if it has one.
func (r *Renumbering) At(from uint64) (to uint64, ok bool) {
	if from/pageRecords >= uint64(len(r.pages)) {
		return 0, false
	}
	p, at := &r.pages[from/pageRecords], from%pageRecords
	if p.each != nil {
		return uint64(p.each[at]) - 1, p.each[at] != 0
	}
	at -= uint64(p.first) // wraps around for a record before the run
	return uint64(p.to) + at, at < uint64(p.count)
}

// Moves iterates over all that it maps, in the longest possible runs, by the old numbers.
func (r *Renumbering) Moves() iter.Seq[Move] { return r.MovesIn(Run{0, MaxRecords}) }

// MovesIn is Moves for a run of the old numbers.
func (r *Renumbering) MovesIn(from Run) iter.Seq[Move] {
	return func(yield func(Move) bool) {
		var open Move
		end := min(from.End(), uint64(len(r.pages))*pageRecords)
		for i := from.First; i < end; {
			m, next := r.moveAt(i, end)
			switch i = next; {
			case m.Count == 0:
			case m.From == open.From+open.Count && m.To == open.To+open.Count:
				open.Count += m.Count
			case open.Count > 0 && !yield(open):
				return
			default:
				open = m
			}
		}
		if open.Count > 0 {
			yield(open)
		}
	}
}

// moveAt returns what is mapped from i to before next, which is at most end and in the page of i.
func (r *Renumbering) moveAt(i, end uint64) (m Move, next uint64) {
	p, base := &r.pages[i/pageRecords], i-i%pageRecords
	if p.each != nil {
		if to := p.each[i-base]; to != 0 {
			m = Move{i, uint64(to) - 1, 1}
		}
		return m, i + 1
	}
	start := base + uint64(p.first)
	if first, stop := max(i, start), min(end, start+uint64(p.count)); first < stop {
		m = Move{first, uint64(p.to) + first - start, stop - first}
	}
	return m, base + pageRecords
}

// Then returns the renumbering that applies r and then next.
func (r *Renumbering) Then(next *Renumbering) *Renumbering {
	out := new(Renumbering)
	for a := range r.Moves() {
		for b := range next.MovesIn(Run{a.To, a.Count}) {
			out.Add(Move{a.From + b.From - a.To, b.To, b.Count})
		}
	}
	return out
}

// Encode writes the binary form: a version byte, then three varints for each move: its count, the
// old numbers left out before it, and its first new number. A count of 0 ends the list.
func (r *Renumbering) Encode(w io.Writer) error {
	b, end := []byte{renumberingVersion}, uint64(0)
	for m := range r.Moves() {
		b = binary.AppendUvarint(binary.AppendUvarint(binary.AppendUvarint(b, m.Count), m.From-end), m.To)
		if end = m.From + m.Count; len(b) >= 64<<10 {
			if _, err := w.Write(b); err != nil {
				return err
			}
			b = b[:0]
		}
	}
	_, err := w.Write(append(b, 0))
	return err
}

var errRenumbering = errors.New("the numbers of an earlier job's records are damaged")

// ReadRenumbering is the inverse of Encode, for new numbers that are below records.
func ReadRenumbering(from io.Reader, records uint64) (*Renumbering, error) {
	in := bufio.NewReader(from)
	var err error
	next := func() (v uint64) {
		if err == nil {
			if v, err = binary.ReadUvarint(in); v > MaxRecords {
				err = errors.New("a number is too large")
			}
		}
		return v
	}
	if version := next(); err == nil && version != renumberingVersion {
		return nil, fmt.Errorf("the numbers of an earlier job's records have version %d; this program reads %d", version, renumberingVersion)
	}
	r, end := new(Renumbering), uint64(0)
	for count := next(); count > 0 && err == nil; count = next() {
		m := Move{From: end + next(), To: next(), Count: count}
		if end = m.From + count; err != nil || end > MaxRecords || m.To+count > records || r.count+count > records {
			return nil, errors.Join(errRenumbering, err)
		}
		r.Add(m)
	}
	if err != nil {
		return nil, errors.Join(errRenumbering, err)
	}
	return r, nil
}
