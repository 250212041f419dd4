// SPDX-License-Identifier: Apache-2.0

package warm

import (
	"bytes"
	"encoding/json"
	"fmt"
	"hash/maphash"
	"slices"
	"strconv"
)

// identifierKeys are the fields that name a record. The first that a record has counts.
var identifierKeys = [...]string{"id", "ID", "uuid", "path"}

var shapeSeed = maphash.MakeSeed()

// lineOrder checks that the lines of a program on Pipes are in step with its records. A log line in JSON
// looks like a row, and would give all later rows to the wrong records.
//
// A row that repeats its record's identifier proves that those before it were in step. Without that, a row
// with keys not seen before is in doubt, and so are all after it, until the process has ended without a
// line too many. The very first waits for a second with its keys, or, if its task ends before, for that end too.
type lineOrder struct {
	known *RowShapes
	novel []uint64 // shapes that this process has printed, and that are not known to be those of rows

	key          string // of the identifier of the current record; "": it has none
	id, idBefore []byte // JSON values, of that record and the one before
	repeatedKey  string // the identifier that rows have repeated so far
	scan         scanner
}

// expectRowFor notes the record that the next line must answer.
func (o *lineOrder) expectRowFor(record []byte) {
	o.key, o.id, o.idBefore = "", o.idBefore[:0], o.id
	rank := len(identifierKeys)
	o.scan.eachMember(record, func(key, value []byte) bool {
		for i, name := range identifierKeys[:rank] {
			if string(key) == name && isIdentifier(value) {
				rank, o.key, o.id = i, name, append(o.id[:0], value...)
			}
		}
		return true
	})
}

// check returns an error if a is not the answer to the current record. With proven, all before it were in step.
func (o *lineOrder) check(a *answer) (proven bool, err error) {
	var id []byte
	var shape uint64
	o.scan.eachMember(a.row, func(key, value []byte) bool {
		if o.key != "" && string(key) == o.key {
			id = value
		}
		if string(key) != "error" { // any row may have it
			shape += maphash.Bytes(shapeSeed, key)
		}
		return true
	})
	switch {
	case id != nil && !sameValue(id, o.id):
		return false, fmt.Errorf("the row for the record with %s %.80s has %s %.80s: give a computed value a name of its own, unless %w", o.key, o.id, o.key, id, ErrExtraLine)
	case id != nil:
		o.repeatedKey = o.key
		if proven = !bytes.Equal(o.id, o.idBefore); proven {
			o.confirmShapes()
		}
	case o.key != "" && o.key == o.repeatedKey && shape != 0 && a.failure == nil:
		return false, fmt.Errorf("the row for the record with %s %.80s has no %s, as earlier rows had: repeat it in each row, unless %w", o.key, o.id, o.key, ErrExtraLine)
	}
	switch {
	case shape == 0: // null, or only an error
	case len(o.novel) == 1 && o.novel[0] == shape && o.known.isEmpty():
		o.confirmShapes() // the first two rows agree
	case len(o.novel) < maxShapes && !slices.Contains(o.novel, shape):
		o.novel = append(o.novel, shape)
	}
	o.novel = slices.DeleteFunc(o.novel, o.known.has)
	return proven, nil
}

// confirmShapes notes that all lines so far were rows.
func (o *lineOrder) confirmShapes() {
	o.known.add(o.novel)
	o.novel = o.novel[:0]
}

// isUnconfirmed reports whether some line is not known to be a row. Unlike inDoubt, that is true of the very first.
func (o *lineOrder) isUnconfirmed() bool {
	return slices.ContainsFunc(o.novel, func(shape uint64) bool { return !o.known.has(shape) })
}

// inDoubt reports whether a line differed from the others. The very first has none to differ from.
func (o *lineOrder) inDoubt() bool {
	return len(o.novel) > 1 || len(o.novel) == 1 && !o.known.isEmpty() && !o.known.has(o.novel[0])
}

// isIdentifier reports whether a JSON value names a record.
func isIdentifier(value []byte) bool {
	return value != nil && string(value) != "null" && string(value) != `""`
}

// sameValue compares JSON values as a program may repeat them: escaped otherwise, or "007" as a number.
func sameValue(a, b []byte) bool {
	if bytes.Equal(a, b) || len(b) == len(a)+2 && b[0] == '"' && bytes.Equal(a, b[1:len(b)-1]) {
		return true
	}
	var x, y any
	if json.Unmarshal(a, &x) != nil || json.Unmarshal(b, &y) != nil {
		return false
	}
	if _, ok := y.(string); ok {
		x, y = y, x
	}
	if text, ok := x.(string); ok {
		if number, ok := y.(float64); ok {
			parsed, err := strconv.ParseFloat(string(bytes.TrimSpace([]byte(text))), 64)
			return err == nil && parsed == number
		}
	}
	return fmt.Sprint(x) == fmt.Sprint(y)
}
