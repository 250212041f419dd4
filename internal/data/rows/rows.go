// SPDX-License-Identifier: Apache-2.0

package rows

import (
	"encoding/binary"
	"errors"
	"iter"
)

// MaxRow is the largest size of one row in bytes.
const MaxRow = 1 << 20

// ErrDamaged is the error of bytes that are not entries.
var ErrDamaged = errors.New("the rows of records are damaged")

// Entry is what became of one record.
type Entry struct {
	Record uint64
	Failed bool
	// Text is a JSON object or a Receipt, or with Failed a message. Empty: the record is done and has no row.
	Text []byte
}

// Receipt returns the entry's receipt, if it has one.
func (e Entry) Receipt() (_ Receipt, ok bool) {
	if e.Failed || !IsReceipt(e.Text) {
		return Receipt{}, false
	}
	return ParseReceipt(e.Text)
}

// Append appends an entry to a sequence.
func Append(dst []byte, e Entry) []byte {
	head := uint64(len(e.Text)) << 1
	if e.Failed {
		head |= 1
	}
	return append(binary.AppendUvarint(binary.AppendUvarint(dst, e.Record), head), e.Text...)
}

// Cut returns the first entry of a sequence that is not empty, and the rest. The entry's text is a part of b.
func Cut(b []byte) (e Entry, rest []byte, err error) {
	record, n := binary.Uvarint(b)
	if n <= 0 {
		return e, nil, ErrDamaged
	}
	head, m := binary.Uvarint(b[n:])
	if m <= 0 || head>>1 > uint64(len(b)-n-m) {
		return e, nil, ErrDamaged
	}
	b = b[n+m:]
	return Entry{Record: record, Failed: head&1 == 1, Text: b[:head>>1]}, b[head>>1:], nil
}

// Split iterates over the parts of a sequence, each of which ends with the entry that brings it to size bytes.
// What is damaged stays in the last part.
func Split(b []byte, size int) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for left := b; len(left) > 0; {
			var rest []byte
			if len(left) > size {
				for rest = left; len(rest) > 0 && len(left)-len(rest) < size; {
					_, rest, _ = Cut(rest) // nil after an error
				}
			}
			if !yield(left[:len(left)-len(rest)]) {
				return
			}
			left = rest
		}
	}
}
