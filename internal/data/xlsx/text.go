// SPDX-License-Identifier: Apache-2.0

package xlsx

import (
	"strconv"
	"strings"
	"unicode/utf16"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

// An escape such as _x000D_ stands for a UTF-16 unit.
const escapeLength = len("_x000D_")

var escapes = lazyregexp.New(`(_x[0-9a-fA-F]{4}_)+`)

// richText is the XML of a text, which is plain or has runs in different fonts.
type richText struct {
	Plain string   `xml:"t"`
	Runs  []string `xml:"r>t"`
}

func (t richText) String() string { return unescape(t.Plain + strings.Join(t.Runs, "")) }

func unescape(text string) string {
	if !strings.Contains(text, "_x") {
		return text
	}
	return escapes.ReplaceAllStringFunc(text, func(run string) string {
		var units []uint16
		for ; run != ""; run = run[escapeLength:] {
			unit, _ := strconv.ParseUint(run[2:escapeLength-1], 16, 16) // the pattern has checked it
			units = append(units, uint16(unit))
		}
		return string(utf16.Decode(units))
	})
}

// escape protects what a reader would take for an escape.
func escape(text string) string {
	if !strings.Contains(text, "_x") {
		return text
	}
	var escaped strings.Builder
	for i := range len(text) {
		if text[i] == '_' && escapes.MatchString(text[i:min(i+escapeLength, len(text))]) {
			escaped.WriteString("_x005F")
		}
		escaped.WriteByte(text[i])
	}
	return escaped.String()
}
