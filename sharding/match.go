// SPDX-License-Identifier: Apache-2.0

package sharding

import (
	"errors"
	"fmt"
	"math/bits"
	"slices"
)

// Piece is some successive records of a data set. Pieces with the same key have the same records.
type Piece struct {
	Key     string
	Records uint32
}

// Candidates are the records of one data set that take part in a match.
type Candidates struct {
	Pieces []Piece
	// Read returns the identities of a piece's records, which are valid until the next call.
	Read func(piece int) ([]uint64, error)
	// Free are the records that may be paired. A match removes those that it pairs.
	Free *Bitmap
}

// readFree returns the identities of a piece that begins with record first; none if none is free.
func (c Candidates) readFree(piece int, first uint64) ([]uint64, error) {
	records := c.Pieces[piece].Records
	if c.Free.Count(Run{first, uint64(records)}) == 0 {
		return nil, nil
	}
	ids, err := c.Read(piece)
	if err == nil && len(ids) != int(records) {
		return nil, fmt.Errorf("piece %d has the identities of %d records instead of %d", piece, len(ids), records)
	}
	return ids, err
}

// scan calls f with the free records whose identities belong to one of several passes, in order.
func (c Candidates) scan(pass, passes uint64, f func(record, id uint64)) error {
	first := uint64(0)
	for n, p := range c.Pieces {
		ids, err := c.readFree(n, first)
		if err != nil {
			return err
		}
		for k, id := range ids {
			if part, _ := bits.Mul64(id, passes); part == pass && c.Free.Contains(first+uint64(k)) {
				f(first+uint64(k), id)
			}
		}
		first += uint64(p.Records)
	}
	return nil
}

// Match pairs free records of two data sets that have the same identity, each at most once, and calls
// paired with their numbers in from and in to. Duplicates mostly keep their order.
func Match(from, to Candidates, paired func(Move)) error {
	MatchPieces(from, to, paired)
	if err := matchInOrder(from, to, paired); err != nil {
		return err
	}
	return matchRecords(from, to, maxMatchTable, paired)
}

// MatchPieces is the part of Match that reads nothing: it pairs records at the same place of equal pieces.
func MatchPieces(from, to Candidates, paired func(Move)) {
	starts := map[Piece][]uint64{}
	first := uint64(0)
	for _, p := range from.Pieces {
		starts[p] = append(starts[p], first)
		first += uint64(p.Records)
	}
	first = 0
	for _, p := range to.Pieces {
		if list := starts[p]; len(list) > 0 {
			starts[p] = list[1:]
			for a := range from.Free.RunsIn(Run{list[0], uint64(p.Records)}) {
				for b := range to.Free.RunsIn(Run{first + a.First - list[0], a.Count}) {
					m := Move{list[0] + b.First - first, b.First, b.Count}
					from.Free.Remove(Run{m.From, m.Count})
					to.Free.Remove(b)
					paired(m)
				}
			}
		}
		first += uint64(p.Records)
	}
}

// lookAhead is the most successive records that matchInOrder skips as added or removed.
const lookAhead = 256

// matchInOrder pairs records as diff pairs lines. That takes one pass and no memory for data sets with
// scattered edits, in which no piece is equal. It gives up where the order differs.
func matchInOrder(from, to Candidates, paired func(Move)) error {
	a, b := &freeCursor{Candidates: from}, &freeCursor{Candidates: to}
	if from.Free.Len() == 0 || to.Free.Len() == 0 {
		return nil
	}
	var open Move
	flush := func() {
		if open.Count > 0 {
			from.Free.Remove(open.Old())
			to.Free.Remove(open.New())
			paired(open)
		}
	}
	defer flush()
	// A miss costs as much as many hits, which earn the credit for it.
	const missCost = 32
	for credit := lookAhead * missCost; credit > 0; {
		if len(a.next) < lookAhead || len(b.next) < lookAhead {
			if err := errors.Join(a.fill(), b.fill()); err != nil || len(a.next) == 0 || len(b.next) == 0 {
				return err
			}
		}
		x, y := a.next[0], b.next[0]
		if x.id != y.id {
			credit -= missCost
			switch removed, added := a.find(y.id), b.find(x.id); {
			case added > 0 && (removed < 0 || added <= removed):
				b.next = b.next[added:]
			case removed > 0:
				a.next = a.next[removed:]
			default:
				a.next, b.next = a.next[1:], b.next[1:]
			}
			continue
		}
		if uint64(x.record) != open.Old().End() || uint64(y.record) != open.New().End() {
			flush()
			open = Move{From: uint64(x.record), To: uint64(y.record)}
		}
		open.Count++
		a.next, b.next, credit = a.next[1:], b.next[1:], min(credit+1, lookAhead*missCost)
	}
	return nil
}

// freeCursor reads the free records of a data set in order.
type freeCursor struct {
	Candidates
	// piece is the first that was not read, and first is its first record.
	piece int
	first uint64
	// next are the records that were read and not passed. It is a part of buf.
	next, buf []matchEntry
}

// fill reads until next has lookAhead records, or all that are left.
func (c *freeCursor) fill() error {
	for ; len(c.next) < lookAhead && c.piece < len(c.Pieces); c.piece++ {
		ids, err := c.readFree(c.piece, c.first)
		if err != nil {
			return err
		}
		c.buf = append(c.buf[:0], c.next...)
		for k, id := range ids {
			if record := c.first + uint64(k); c.Free.Contains(record) {
				c.buf = append(c.buf, matchEntry{id: id, record: uint32(record)})
			}
		}
		c.next, c.first = c.buf, c.first+uint64(c.Pieces[c.piece].Records)
	}
	return nil
}

// find returns how far ahead an identity is, or -1.
func (c *freeCursor) find(id uint64) int {
	return slices.IndexFunc(c.next[:min(len(c.next), lookAhead)], func(e matchEntry) bool { return e.id == id })
}

// maxMatchTable is about the most records that are in memory at once, at 24 bytes each.
const maxMatchTable = 3 << 19

// matchRecords is a hash join. If the smaller side has more than limit records, it makes several
// passes over both, each for a part of the identities.
func matchRecords(from, to Candidates, limit uint64, paired func(Move)) error {
	small, large := from, to
	swapped := to.Free.Len() < from.Free.Len()
	if swapped {
		small, large = to, from
	}
	size := small.Free.Len()
	if size == 0 {
		return nil
	}
	passes := (size + limit - 1) / limit
	table := newMatchTable(size / passes)
	for pass := range passes {
		table.reset()
		if err := small.scan(pass, passes, table.add); err != nil {
			return err
		}
		table.link()
		if err := large.scan(pass, passes, func(record, id uint64) {
			other, ok := table.take(id)
			if !ok {
				return
			}
			small.Free.Remove(Run{other, 1})
			large.Free.Remove(Run{record, 1})
			if swapped {
				other, record = record, other
			}
			paired(Move{other, record, 1})
		}); err != nil {
			return err
		}
	}
	return nil
}

// matchTable is a hash table with chaining from identities to records. A Go map takes three times
// the memory, and needs a list for duplicates too.
type matchTable struct {
	// Links are indexes into entries plus 1, or 0 at the end of a chain.
	heads   []uint32
	entries []matchEntry
}

type matchEntry struct {
	id           uint64
	record, next uint32
}

func newMatchTable(records uint64) *matchTable {
	return &matchTable{heads: make([]uint32, 2*records+1), entries: make([]matchEntry, 0, records+records/64)}
}

func (t *matchTable) reset() {
	clear(t.heads)
	t.entries = t.entries[:0]
}

func (t *matchTable) add(record, id uint64) {
	t.entries = append(t.entries, matchEntry{id: id, record: uint32(record)})
}

func (t *matchTable) head(id uint64) *uint32 {
	// The multiplication mixes in the low bits: the high ones have chosen the pass.
	at, _ := bits.Mul64(id*0x9e3779b97f4a7c15, uint64(len(t.heads)))
	return &t.heads[at]
}

// link builds the chains, each in the order in which its entries were added.
func (t *matchTable) link() {
	for n, e := range slices.Backward(t.entries) {
		head := t.head(e.id)
		t.entries[n].next, *head = *head, uint32(n+1)
	}
}

// take removes the first record that has an identity.
func (t *matchTable) take(id uint64) (record uint64, ok bool) {
	for link := t.head(id); *link != 0; {
		e := &t.entries[*link-1]
		if e.id == id {
			*link = e.next
			return uint64(e.record), true
		}
		link = &e.next
	}
	return 0, false
}
