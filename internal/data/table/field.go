// SPDX-License-Identifier: Apache-2.0

package table

// Kind is the type of a field's value.
type Kind uint8

// The kinds. Cells of CSV and TSV, and lines, are always Text.
const (
	Text   Kind = iota // without quotes and escapes
	Number             // as written in JSON, or NaN, Infinity or -Infinity
	Bool               // true or false
	Null               // Value is empty
	Nested             // a list or an object, as compact JSON
)

// Field is a named value of a record.
type Field struct {
	Name  string
	Kind  Kind
	Value []byte // may share the record's memory
}
