// SPDX-License-Identifier: Apache-2.0

package rows

import (
	"crypto/sha256"
	"encoding/binary"
)

const (
	// receiptMark begins a receipt. What a task reports begins with a brace, so only a worker can make one.
	receiptMark = 0x1d
	// maxReceiptNumber bounds the numbers of a receipt, so that their products cannot overflow.
	maxReceiptNumber = 1 << 31
)

// Receipt says where the rows of successive records are, if tasks write the table themselves.
type Receipt struct {
	// Part is the random id of a Parquet file. 0: the records have no rows.
	Part uint64
	// Each record has Rows rows, the first one from FirstRow on.
	FirstRow, Rows uint64
	// Records is the number of records. 0 is written as 1.
	Records uint64
	// Digest is the raw SHA-256 of a part that was stored like an output. Empty: it is in the table's folder.
	Digest string
}

// IsReceipt reports whether the text of a done record is a receipt, and no row.
func IsReceipt[T string | []byte](text T) bool { return len(text) > 0 && text[0] == receiptMark }

// ParseReceipt reads the text of a done record. ok is false for a row, and for damage.
func ParseReceipt(text []byte) (r Receipt, ok bool) {
	const head = 1 + 8
	if !IsReceipt(text) || len(text) < head {
		return r, false
	}
	r.Part, text = binary.LittleEndian.Uint64(text[1:]), text[head:]
	for _, number := range [...]*uint64{&r.FirstRow, &r.Rows, &r.Records} {
		value, n := binary.Uvarint(text)
		if n <= 0 || value > maxReceiptNumber {
			return r, false
		}
		*number, text = value, text[n:]
	}
	r.Digest = string(text)
	return r, r.Records > 0 && (len(text) == 0 || len(text) == sha256.Size)
}

// AppendTo appends the receipt as the text of an entry.
func (r Receipt) AppendTo(dst []byte) []byte {
	dst = binary.LittleEndian.AppendUint64(append(dst, receiptMark), r.Part)
	for _, number := range [...]uint64{r.FirstRow, r.Rows, max(r.Records, 1)} {
		dst = binary.AppendUvarint(dst, number)
	}
	return append(dst, r.Digest...)
}

// Slice returns the receipt of so many records, after the first skip.
func (r Receipt) Slice(skip, records uint64) Receipt {
	r.FirstRow, r.Records = r.FirstRow+skip*r.Rows, records
	return r
}

// Join returns one receipt for the records of r and those that follow them, if their rows follow too.
func (r Receipt) Join(next Receipt) (_ Receipt, ok bool) {
	return r.Slice(0, r.Records+next.Records), r.Slice(r.Records, next.Records) == next
}
