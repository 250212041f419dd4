// SPDX-License-Identifier: Apache-2.0

package export

import (
	"io"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/volley-batch/volley/internal/data/table"
)

// csvEncoder writes the bytes that encoding/csv writes (TestCSVQuotes), which would need a string for
// each number and took a quarter of the time of an export.
type csvEncoder struct {
	w         io.Writer
	delimiter byte
	// raw is Options.Raw, and escaped Info.Escaped.
	raw     bool
	escaped uint64
	line    []byte
}

// newCSV writes the header to w, which must return its error again at later writes, as a bufio.Writer does.
func newCSV(w io.Writer, cols []*column, delimiter byte, raw bool) *csvEncoder {
	e, names := &csvEncoder{w: w, delimiter: delimiter, raw: raw}, make([]value, len(cols))
	for i, c := range cols {
		names[i] = textValue(c.name)
	}
	_ = e.row(names)
	return e
}

func (e *csvEncoder) row(cells []value) error {
	b := e.line[:0]
	for _, v := range cells {
		if v.kind == kindText && !e.raw && table.IsFormula(v.text) {
			v.text = "'" + v.text
			e.escaped++
		}
		if needsQuotes(v.text, e.delimiter) {
			b = append(append(append(b, '"'), strings.ReplaceAll(v.text, `"`, `""`)...), '"')
		} else {
			b = v.appendText(b)
		}
		b = append(b, e.delimiter)
	}
	if len(b) == 1 { // an empty line would be no row
		b = append(b[:0], `"",`...)
	}
	b[len(b)-1], e.line = '\n', b
	_, err := e.w.Write(b)
	return err
}

func (*csvEncoder) close() error { return nil }

func needsQuotes(s string, delimiter byte) bool {
	special := uint64(1)<<delimiter | 1<<'"' | 1<<'\r' | 1<<'\n'
	for i := range len(s) {
		if special>>s[i]&1 != 0 {
			return true
		}
	}
	first, _ := utf8.DecodeRuneInString(s)
	return unicode.IsSpace(first) || s == `\.` // which ends the data for PostgreSQL
}
