// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"bytes"
	"math"
	"strconv"
	"time"

	"github.com/volley-batch/volley/internal/data/columntype"
	"github.com/volley-batch/volley/internal/data/table"
)

const (
	decimalDigits = "0123456789"
	// maxFloatDigits is how many digits a float64 always keeps. A decimal of Parquet with more arrives as text.
	maxFloatDigits = 15
)

// timestampLayouts are without and with a zone. Each also takes a fraction of a second.
var timestampLayouts = []string{columntype.DateAndTime, time.RFC3339, columntype.DateAndTime + "Z07", columntype.DateAndTime + "Z0700"}

// keyText returns one spelling for equal values; empty: it is null. Texts such as 1.1 and 1.10 stay apart.
func keyText(f table.Field) []byte {
	switch {
	case string(f.Value) == "NaN":
		return nil
	case f.Kind == table.Number:
		return spellNumber(f.Value)
	case looksLikeTimestamp(f.Value):
		return spellTimestamp(f.Value)
	}
	return trimDecimal(f.Value)
}

// spellNumber leaves an integer all its digits, and gives any other number the fewest that mean the same float.
func spellNumber(text []byte) []byte {
	if isInteger(text) && string(text) != "-0" {
		return text
	}
	switch number, err := strconv.ParseFloat(string(text), 64); {
	case err != nil:
		return text
	case math.IsNaN(number):
		return nil
	case math.IsInf(number, 0):
		return bytes.Trim(columntype.AppendFloat(nil, number, 64), `"`)
	case number == 0:
		return []byte("0")
	default:
		return strconv.AppendFloat(nil, number, 'f', -1, 64)
	}
}

// trimDecimal removes the last zeros of a long decimal, and of a whole number: pandas writes 7.0 in a column that has a null.
func trimDecimal(text []byte) []byte {
	whole, fraction, hasPoint := bytes.Cut(text, []byte("."))
	switch {
	case !hasPoint || !isInteger(whole) || !isMadeOf(fraction, decimalDigits):
		return text
	case isMadeOf(fraction, "0"):
		return whole
	case len(bytes.Trim(text, "-0.")) > maxFloatDigits:
		return bytes.TrimRight(text, "0")
	}
	return text
}

func looksLikeTimestamp(text []byte) bool {
	const date = len(time.DateOnly)
	return len(text) >= len(time.DateTime) && text[4] == '-' && isMadeOf(text[date:date+1], "T ")
}

// spellTimestamp writes a time with a zone in UTC. Midnight without a zone is the date, as pandas writes it.
func spellTimestamp(text []byte) []byte {
	const date = len(time.DateOnly)
	iso := string(text[:date]) + "T" + string(text[date+1:])
	for _, layout := range timestampLayouts {
		t, err := time.Parse(layout, iso)
		if err == nil {
			quoted := columntype.AppendTime(nil, t, columntype.DateAndTime, layout != columntype.DateAndTime)
			return bytes.TrimSuffix(bytes.Trim(quoted, `"`), []byte("T00:00:00"))
		}
	}
	return text
}

func isInteger(text []byte) bool { return isMadeOf(bytes.TrimPrefix(text, []byte("-")), decimalDigits) }

func isMadeOf(text []byte, characters string) bool {
	return len(text) > 0 && len(bytes.TrimLeft(text, characters)) == 0
}
