// SPDX-License-Identifier: Apache-2.0

package warm

import (
	"errors"
	"fmt"
)

// ErrRowOrder is the Status.Wrong of a program whose "rows" do not repeat the identifiers of their records.
var ErrRowOrder = errors.New(`"rows" must be in the order of "records"`)

// sentBatch is a copy of a batch that the program holds.
type sentBatch struct {
	key  string // of the identifier of its first record
	text []byte
	ends []int // of each record in text; a comma comes before each
}

// batchOrder checks that rows which repeat an identifier are in the order of their records. Records without
// one cost nothing but the first of a batch, and others are only copied unless the rows repeat it.
type batchOrder struct {
	held map[uint64]*sentBatch // by their first ids
	free []*sentBatch
	scan scanner
}

// keep notes a batch that is handed out. The items point into text.
func (o *batchOrder) keep(firstID uint64, items []item, text []byte) {
	if len(items) < 2 {
		return
	}
	start, key := items[0].start, ""
	rank := len(identifierKeys)
	o.scan.eachMember(text[start+1:items[0].end], func(name, _ []byte) bool {
		for i, identifier := range identifierKeys[:rank] {
			if string(name) == identifier {
				rank, key = i, identifier
			}
		}
		return rank > 0
	})
	if key == "" {
		return
	}
	var b *sentBatch
	if n := len(o.free) - 1; n >= 0 {
		b, o.free = o.free[n], o.free[:n]
	} else {
		b = new(sentBatch)
	}
	b.key, b.text, b.ends = key, append(b.text[:0], text[start:items[len(items)-1].end]...), b.ends[:0]
	for i := range items {
		b.ends = append(b.ends, items[i].end-start)
	}
	if o.held == nil {
		o.held = map[uint64]*sentBatch{}
	}
	o.held[firstID] = b
}

// forget drops a batch whose first record is answered: "rows" cannot answer it any more.
func (o *batchOrder) forget(firstID uint64) {
	if b := o.held[firstID]; b != nil {
		delete(o.held, firstID)
		o.free = append(o.free, b)
	}
}

// check returns ErrRowOrder if a row has another identifier than its record. There is a row for each record.
// The first that is neither null nor an error shows whether the rows repeat identifiers.
func (o *batchOrder) check(firstID uint64, rows []answer) error {
	b := o.held[firstID]
	if b == nil {
		return nil
	}
	repeats, end := false, 0
	for i := range rows {
		record := b.text[end+1 : b.ends[i]]
		end = b.ends[i]
		got := o.scan.member(rows[i].row, b.key)
		if got == nil {
			if !repeats && rows[i].row != nil && rows[i].failure == nil {
				return nil
			}
			continue
		}
		repeats = true
		if want := o.scan.member(record, b.key); isIdentifier(want) && !sameValue(got, want) {
			return fmt.Errorf(`the row for the record with %s %.80s has %s %.80s: %w, and a computed value needs a name of its own`,
				b.key, want, b.key, got, ErrRowOrder)
		}
	}
	return nil
}
