// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"bytes"
	"crypto/sha256"

	"github.com/volley-batch/volley/internal/table"
)

// What is hashed begins with one of these. Changing them, or anything that follows, reruns every
// record of every user.
const (
	hashedLine   = 'l'
	hashedRow    = 'r'
	hashedObject = 'o'
	hashedFile   = 'f'
	hashedStat   = 's'
	hashedS3     = '3'
	hashedExtra  = 'x'
)

// These mark a table without a header, and each field that a partition gives.
const (
	hashedNoHeader  = "\x00"
	hashedPartition = 'p'
)

// recordHasher writes the records of one table as they are hashed. Identities depend on the names and
// values of the fields, not on their order or on how the file writes them.
//
// A row is hashed as a digest of the header and the row as appendRow writes it with commas, both
// sorted by column name. Most rows have no quotes, and need not be parsed.
type recordHasher struct {
	dialect   table.Dialect
	delimiter byte
	buf       []byte
	prefix    int           // bytes of buf that all records share
	fields    []table.Field // scratch
	order     fieldOrder
}

// reset prepares for the records of another file, to which its partitions give some fields.
func (h *recordHasher) reset(d table.Dialect, columns []string, partitions []table.Field) {
	h.dialect, h.delimiter = d, d.Delimiter()
	switch {
	case isDelimited(d.Format):
		var header []byte
		h.order.setNames(columns)
		for _, i := range h.order.order {
			header = appendText(header, columns[i])
		}
		if d.Header() == nil { // then a file of records has none either, which the program must know
			header = append(header, hashedNoHeader...)
		}
		sum := sha256.Sum256(header)
		h.buf = append(append(h.buf[:0], hashedRow), sum[:8]...)
	case hasObjects(d.Format):
		h.buf = append(h.buf[:0], hashedObject)
	default:
		h.buf = append(h.buf[:0], hashedLine)
	}
	for _, f := range partitions {
		h.buf = appendText(append(appendText(append(h.buf, hashedPartition), f.Name), byte(f.Kind)), f.Value)
	}
	h.prefix = len(h.buf)
}

// hashedText returns what is hashed for the record that r has just read. It is valid until the next call.
func (h *recordHasher) hashedText(r *table.Reader, record []byte) (_ []byte, err error) {
	b := h.buf[:h.prefix]
	switch {
	case b[0] == hashedLine:
		b = append(b, record...)
	case b[0] == hashedRow && bytes.IndexByte(record, '"') < 0 && (h.delimiter == ',' || bytes.IndexByte(record, ',') < 0):
		if !h.order.sorted {
			b = h.order.appendCells(b, record, h.delimiter)
			break
		}
		b = append(b, record...)
		if row, delimiter := b[h.prefix:], h.delimiter; delimiter != ',' {
			for i, c := range row {
				if c == delimiter {
					row[i] = ','
				}
			}
		}
	case b[0] == hashedRow:
		if h.fields, err = h.dialect.Fields(h.fields[:0], record); err != nil {
			return nil, err
		}
		b = appendRow(b, h.order.sort(h.fields), ',')
	default:
		if h.fields, err = r.Fields(h.fields[:0], record); err != nil {
			return nil, err
		}
		h.order.adapt(h.fields)
		for _, i := range h.order.order {
			f := &h.fields[i]
			b = appendText(append(appendText(b, f.Name), byte(f.Kind)), f.Value)
		}
	}
	for b[0] == hashedRow && len(b) > h.prefix && b[len(b)-1] == ',' { // spreadsheets pad rows with empty cells
		b = b[:len(b)-1]
	}
	h.buf = b
	return b, nil
}
