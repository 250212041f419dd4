// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"fmt"
	"unicode/utf8"

	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/sharding"
)

// nonUTF8Warning is the warning of a task whose warm program got a name from appendFileRecord.
var nonUTF8Warning = finding.PathNotUTF8.New("", `a file name is not UTF-8, so its "path" has \udc80 to \udcff for such bytes`)

// hasNonUTF8Name reports whether the record of a file has bytes that JSON cannot hold.
func hasNonUTF8Name(file sharding.Point) bool {
	for _, value := range file.All() {
		if !utf8.ValidString(value.String()) {
			return true
		}
	}
	return false
}

// appendFileRecord appends the record of a file as JSON. A byte that is not UTF-8 becomes the lone surrogate by
// which Python knows it in file names (PEP 383), where U+FFFD would make the path that of no file.
func appendFileRecord(dst []byte, file sharding.Point) []byte {
	separator := '{'
	for name, value := range file.All() {
		dst = fmt.Appendf(dst, `%c%q:"`, separator, name)
		for text := value.String(); text != ""; {
			r, size := utf8.DecodeRuneInString(text)
			switch {
			case r == utf8.RuneError && size == 1:
				dst = fmt.Appendf(dst, `\udc%02x`, text[0])
			case r < ' ' || r == '"' || r == '\\':
				dst = fmt.Appendf(dst, `\u%04x`, r)
			default:
				dst = append(dst, text[:size]...)
			}
			text = text[size:]
		}
		dst, separator = append(dst, '"'), ','
	}
	return append(dst, '}')
}
