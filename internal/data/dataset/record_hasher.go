// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"bytes"
	"crypto/sha256"
	"slices"

	"github.com/volley-batch/volley/internal/data/table"
)

// What is hashed begins with one of these. Changing them, or anything that follows, reruns every
// record of every user.
const (
	hashedLine    = 'l'
	hashedRow     = 'r'
	hashedObject  = 'o'
	hashedFile    = 'f'
	hashedStat    = 's'
	hashedS3      = '3'
	hashedExtra   = 'x'
	hashedValues  = 'v'
	hashedSchema  = 't'
	hashedColumns = 'c'
	hashedIndex   = 'i'
	hashedCell    = 'n'
	hashedMissing = 'm'
)

// These mark a table without a header, and each field that a partition gives.
const (
	hashedNoHeader  = "\x00"
	hashedPartition = 'p'
)

// hashedAsWritten ends a record with a number that tasks get as it is written, 1.0, where earlier versions
// gave them another text, 1. Their results for it are not reused.
const hashedAsWritten = 'w'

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
	selected  selection
	// givesParams says that tasks get the fields of a record as parameters. hasWrittenNumbers is set once
	// such a record has got hashedAsWritten.
	givesParams, hasWrittenNumbers bool
}

// reset prepares for the records of another file, to which its partitions give some fields.
func (h *recordHasher) reset(d table.Dialect, columns []string, partitions []table.Field) {
	h.dialect, h.delimiter = d, d.Delimiter()
	switch {
	case h.selected != nil:
		h.buf = append(h.buf[:0], hashedObject)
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

// resetLike prepares for the records of the file of other.
func (h *recordHasher) resetLike(other *recordHasher) {
	h.dialect, h.delimiter, h.prefix, h.givesParams = other.dialect, other.delimiter, other.prefix, other.givesParams
	h.selected = other.selected
	if h.buf == nil { // small buffers of two hashers could share a cache line, which both write for each record
		h.buf, h.fields, h.order.ends = make([]byte, 0, 1024), make([]table.Field, 0, 32), make([]int, 0, 128)
	}
	h.buf = append(h.buf[:0], other.buf[:other.prefix]...)
	h.order.setLike(&other.order)
}

// hashedText returns what is hashed for a record. It is valid until the next call. hasOtherKeys says that the
// record is an object whose keys are not those of the last call.
func (h *recordHasher) hashedText(record []byte) (_ []byte, hasOtherKeys bool, err error) {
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
			return nil, false, err
		}
		b = appendRow(b, h.order.sort(h.fields), ',')
	default:
		if h.fields, err = h.dialect.Fields(h.fields[:0], record); err != nil {
			return nil, false, err
		}
		hasOtherKeys = h.order.adapt(h.fields)
		for _, i := range h.order.order {
			f := &h.fields[i]
			if h.selected == nil || h.selected.has(f.Name) {
				b = appendText(append(appendText(b, f.Name), byte(f.Kind)), f.Value)
			}
		}
		if h.givesParams && slices.ContainsFunc(h.selected.keepFields(h.fields), isRespelledNumber) {
			b, h.hasWrittenNumbers = append(b, hashedAsWritten), true
		}
	}
	for b[0] == hashedRow && len(b) > h.prefix && b[len(b)-1] == ',' { // spreadsheets pad rows with empty cells
		b = b[:len(b)-1]
	}
	h.buf = b
	return b, hasOtherKeys, nil
}
