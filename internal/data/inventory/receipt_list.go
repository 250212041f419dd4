// SPDX-License-Identifier: Apache-2.0

package inventory

import (
	"encoding/binary"

	"github.com/volley-batch/volley/internal/data/rows"
	"github.com/volley-batch/volley/sharding"
)

const (
	// moreRecordsMark begins the text of an entry that continues the receipt before it.
	moreRecordsMark = '+'
	// maxMoreBytes bounds that text, and so the memory of a ReceiptGroup.
	maxMoreBytes = 16 << 10
)

// ReceiptList encodes the receipts of a TableRun. The zero value is empty.
type ReceiptList struct {
	entries []byte
	// group is the receipt of all records of the last group. Those that entries lacks are in more.
	group rows.Receipt
	more  []byte
}

// Add appends a receipt.
func (l *ReceiptList) Add(r ReceiptRun) {
	joined, follows := l.group.Join(r.Receipt)
	if !follows || l.group.Records == 0 || len(l.more) >= maxMoreBytes {
		l.endGroup()
		l.entries = AppendReceipt(l.entries, r)
		l.group = r.Receipt
		return
	}
	if len(l.more) == 0 {
		l.more = append(l.more, moreRecordsMark)
	}
	l.more = binary.AppendUvarint(binary.AppendUvarint(l.more, r.FirstRecord), r.Records)
	l.group = joined
}

func (l *ReceiptList) endGroup() {
	if len(l.more) > 0 {
		l.entries = rows.Append(l.entries, rows.Entry{Text: l.more})
	}
	l.group = rows.Receipt{}
	l.more = l.more[:0]
}

// IsEmpty reports whether nothing was added.
func (l *ReceiptList) IsEmpty() bool { return len(l.entries) == 0 }

// Encode returns the value for a field of TableRun.
func (l *ReceiptList) Encode() [][]byte {
	if l.IsEmpty() {
		return nil
	}
	l.endGroup()
	return [][]byte{l.entries}
}

// EachGroup reads an element of ReceiptList.Encode, for a map with so many records. A group is valid only during the call
// of f. It stops at the first that is damaged.
func EachGroup(entries []byte, records uint64, f func(ReceiptGroup)) error {
	reader := groupReader{unread: entries, records: records}
	for len(reader.unread) > 0 {
		if err := reader.readGroup(); err != nil {
			return err
		}
		f(reader.group)
	}
	return nil
}

// groupReader decodes one group after the other into the same memory.
type groupReader struct {
	unread  []byte
	records uint64
	group   ReceiptGroup
}

func (r *groupReader) readGroup() error {
	first, rest, err := rows.Cut(r.unread)
	if err != nil {
		return err
	}
	receipt, ok := first.Receipt()
	if !ok {
		return rows.ErrDamaged
	}
	r.unread = rest
	r.group = ReceiptGroup{Receipt: receipt.Slice(0, 0), numbers: r.group.numbers[:0]}
	if err := r.addRecords(first.Record, receipt.Records); err != nil {
		return err
	}
	next, rest, err := rows.Cut(r.unread)
	if err == nil && len(next.Text) > 0 && next.Text[0] == moreRecordsMark {
		r.unread = rest
		return r.addMoreRecords(next.Text[1:])
	}
	return nil
}

func (r *groupReader) addMoreRecords(text []byte) error {
	for len(text) > 0 {
		first, firstBytes := binary.Uvarint(text)
		if firstBytes <= 0 {
			return rows.ErrDamaged
		}
		count, countBytes := binary.Uvarint(text[firstBytes:]) // 0 for damage
		if err := r.addRecords(first, count); err != nil {
			return err
		}
		text = text[firstBytes+countBytes:]
	}
	return nil
}

func (r *groupReader) addRecords(first, count uint64) error {
	if count == 0 || first >= r.records || count > r.records-first {
		return rows.ErrDamaged
	}
	r.group.numbers = append(r.group.numbers, sharding.Move{From: r.group.Records, To: first, Count: count})
	r.group.Records += count
	return nil
}
