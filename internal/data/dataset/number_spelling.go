// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"bytes"
	"fmt"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// minCodeDigits is the length from which numbers that all have as many digits are phone numbers or ids, not amounts.
const minCodeDigits = 9

var (
	// formattedNumber is a number as a spreadsheet shows it, after toPlainSpelling: 1,5 or $1,200.50 or (15 %) or 12,34,567.
	formattedNumber = lazyregexp.New(`^[-($ ]*(\d+|\d+([.,]\d{3})+|\d{1,3}([' ]\d{3})+|\d{1,2}([,' ]\d\d)+[,' ]\d{3})([.,]\d+( \d{1,3})*)?([eE][-+]?\d{1,3})?[-)%$ ]*$`)
	// dottedThousands is an integer where spreadsheets write semicolons between cells, and a fraction elsewhere.
	dottedThousands = lazyregexp.New(`^-?[1-9]\d{0,2}\.\d{3}$`)
	// codeColumn is the name of a column whose digits are no amount.
	codeColumn = lazyregexp.New(`(?i:(^|[^\pL])(id|tel|fax|zip|plz|pin|ssn|sin|siren|mobile?)($|[^\pL])|phone|tel[eé]fon|post(al|code|leitzahl)|code$)|\p{Ll}I[dD]$|番号|号码|電話|电话|邮编`)
)

// plainSpellings are the characters of formattedNumber for which other scripts and typesetters have their own.
var plainSpellings = map[rune]rune{
	'−': '-', '－': '-', '–': '-', '‐': '-', '△': '-', '▲': '-',
	'，': ',', '٬': ',', '．': '.', '٫': '.', '’': '\'', '‘': '\'', 'ʼ': '\'', '´': '\'', '＇': '\'',
	'（': '(', '）': ')', '％': '%', '٪': '%', '‰': '%',
}

// toPlainSpelling is for bytes.Map. Digits become 0 or 1, and currency signs $.
func toPlainSpelling(r rune) rune {
	switch {
	case r < utf8.RuneSelf:
		return r
	case unicode.IsDigit(r) && unicode.IsDigit(r-1): // each script's digits are successive, from its zero
		return '1'
	case unicode.IsDigit(r):
		return '0'
	case unicode.Is(unicode.Zs, r):
		return ' '
	case unicode.Is(unicode.Sc, r):
		return '$'
	case unicode.Is(unicode.Cf, r): // marks of the direction of writing
		return -1
	}
	if plain, ok := plainSpellings[r]; ok {
		return plain
	}
	return r
}

// numberSpelling finds out whether a column of CSV has numbers that a program does not get as their author meant them.
type numberSpelling struct {
	// An example of each. A bare number has only digits and spaces, as codes do.
	formatted, bare, dotted string
	hasFractions            bool // so a dot is a decimal point
	isClear                 bool // a cell is no number that a spreadsheet has formatted

	// Of the cells that have only digits and spaces: their number, the digits of the last, and what they have shown.
	integers, digits               int
	hasOtherLength, hasLeadingZero bool
}

func (s *numberSpelling) addCell(cell []byte, delimiter byte) {
	switch rest := bytes.Trim(bytes.TrimPrefix(cell, []byte("-")), "0123456789"); {
	case s.isClear:
	case len(rest) == 0:
		s.addInteger(cell)
	case string(rest) == ".":
		s.hasFractions = s.hasFractions || delimiter != ';' || !dottedThousands.Match(cell)
		if !s.hasFractions && s.dotted == "" {
			s.dotted = string(cell)
		}
	default:
		s.addOtherCell(cell)
	}
}

// addOtherCell adds a cell that is no plain integer or fraction.
func (s *numberSpelling) addOtherCell(cell []byte) {
	if _, err := strconv.ParseFloat(string(cell), 64); err == nil && cell[0] != '+' { // 1e5 or NaN
		return
	}
	switch plain := bytes.Map(toPlainSpelling, cell); {
	case string(plain) == "-": // no value
	case !formattedNumber.Match(plain):
		s.isClear = true
	case isMadeOf(plain, "0123456789 "):
		s.addInteger(bytes.TrimSpace(plain))
		if s.bare == "" {
			s.bare = string(cell)
		}
	case s.formatted == "":
		s.formatted = string(cell)
	}
}

func (s *numberSpelling) addInteger(plain []byte) {
	digits := len(plain) - bytes.Count(plain, []byte(" "))
	s.hasOtherLength = s.hasOtherLength || (s.integers > 0 && digits != s.digits)
	s.hasLeadingZero = s.hasLeadingZero || (digits > 1 && plain[0] == '0')
	s.digits = digits
	s.integers++
}

// hasCodes reports whether the bare numbers of a column are phone numbers, postcodes or ids.
func (s *numberSpelling) hasCodes(column string) bool {
	haveOneLength := s.integers > 1 && !s.hasOtherLength && s.digits >= minCodeDigits
	return s.hasLeadingZero || haveOneLength || codeColumn.MatchString(strings.TrimSpace(column))
}

func (s *numberSpelling) listWarnings(file, column string) []*volleyv1.Finding {
	const isText = "the column %.200q is text, because of numbers such as %.40q"
	var msg string
	switch {
	case s.isClear:
		return nil
	case s.formatted != "":
		msg = fmt.Sprintf(isText, column, s.formatted)
	case s.bare != "" && s.hasCodes(column):
		return nil
	case s.bare != "":
		msg = fmt.Sprintf(isText, column, s.bare)
	case s.dotted != "" && !s.hasFractions:
		msg = fmt.Sprintf("in the column %.200q, the dot of %s is read as a decimal point", column, s.dotted)
	default:
		return nil
	}
	return []*volleyv1.Finding{finding.CellMisread.New(file, msg)}
}
