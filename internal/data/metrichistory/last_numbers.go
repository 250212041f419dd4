// SPDX-License-Identifier: Apache-2.0

package metrichistory

import (
	"math"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

// maxPrintedNames bounds FindPrintedNames, so that a program that prints its whole configuration does not flood a table.
const maxPrintedNames = 8

// assignedName matches "Test accuracy: 0.9" up to its first digit. Its groups are the word before the name, and the name.
var assignedName = lazyregexp.New(`(?:(\pL+) )?(\pL[\pL\d_/.@-]*)['"]? ?[:=] *[-+]?\.?\d`)

// FindPrintedNames returns the last names in a piece of a log that have a number, as in loss=0.3 or "val loss: 0.3", in
// their order there. A NameScanner finds the same numbers by these names.
func FindPrintedNames(log []byte) (names []string) {
	for _, line := range listLines(log) {
		for _, match := range assignedName.FindAllStringSubmatch(line, -1) {
			for _, name := range []string{match[2], match[1] + "_" + match[2]} {
				if value, _ := NewNumberFinder(name).findInLine(line); !math.IsNaN(value) {
					names = append(slices.DeleteFunc(names, func(known string) bool { return known == name }), name)
					break
				}
			}
		}
	}
	return names[max(0, len(names)-maxPrintedNames):]
}

// IsSameName reports whether logs are searched alike for two names, such as val/loss and Val_Loss.
func IsSameName(a, b string) bool {
	return slices.Equal(newNameMatcher(a).words, newNameMatcher(b).words)
}

// NumberFinder reads the value of one name from the ends of logs.
type NumberFinder struct{ finder *mentionFinder }

// NewNumberFinder takes one of FindPrintedNames.
func NewNumberFinder(name string) NumberFinder { return NumberFinder{newMentionFinder(name)} }

// FindLast returns the value of the name's last mention without a label, which is NaN unless it is one plain number.
func (f NumberFinder) FindLast(log []byte) (value float64, isMentioned bool) {
	for _, line := range slices.Backward(listLines(log)) {
		if value, isMentioned := f.findInLine(line); isMentioned {
			return value, true
		}
	}
	return math.NaN(), false
}

func (f NumberFinder) findInLine(line string) (value float64, isMentioned bool) {
	for _, m := range f.finder.findMentions(appendLower(nil, []byte(line))) {
		if m.label != "" {
			continue
		}
		if value, isNumber := parseNumber(string(m.number)); isNumber {
			return value, true
		}
		return math.NaN(), true
	}
	return math.NaN(), false
}

// listLines leaves out the empty ones.
func listLines(log []byte) (lines []string) {
	var buffer lineBuffer
	buffer.splitBlocks(append(slices.Clip(log), '\n'), func(block []byte) {
		lines = append(lines, strings.FieldsFunc(string(block), func(r rune) bool { return strings.ContainsRune(lineEndBytes, r) })...)
	})
	return lines
}
