// SPDX-License-Identifier: Apache-2.0

package table

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/xuri/excelize/v2"

	"github.com/volley-batch/volley/internal/data/columntype"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

// numberFormat is what the format of a cell says about the meaning of its number. Rounding, separators,
// currencies and percent signs say nothing.
type numberFormat struct {
	date, time bool
	// elapsed: hours go on beyond 24.
	elapsed bool
	// digits is the width of a code with leading zeros, such as 00000; else 0.
	digits int
}

var (
	// formatDecoration is text, colours, conditions and locales in a format code.
	formatDecoration = lazyregexp.New(`"[^"]*"|[\\_*].|\[[^\]]*\]|(?i:general|e[-+])`)
	elapsedUnit      = lazyregexp.New(`(?i)\[(h+|m+|s+)\]`)
)

// formatOfStyle knows the built-in formats by their numbers in ECMA-376, part 1, 18.8.30.
func formatOfStyle(style *excelize.Style) numberFormat {
	if style.CustomNumFmt != nil {
		return parseNumberFormat(*style.CustomNumFmt)
	}
	switch id := style.NumFmt; {
	case id == 22, id == 77:
		return numberFormat{date: true, time: true}
	case id == 46, id == 79:
		return numberFormat{time: true, elapsed: true}
	case id >= 18 && id <= 21, id == 32, id == 33, id == 45, id == 47, id == 75, id == 76, id == 78, id == 80:
		return numberFormat{time: true}
	case id >= 14 && id <= 17, id >= 27 && id <= 36, id >= 50 && id <= 58, id >= 71 && id <= 81:
		return numberFormat{date: true}
	}
	return numberFormat{}
}

func parseNumberFormat(code string) (f numberFormat) {
	if len(code) > 1 && strings.Trim(code, "0") == "" {
		return numberFormat{digits: len(code)}
	}
	letters := strings.ToLower(formatDecoration.ReplaceAllString(code, ""))
	f.elapsed = elapsedUnit.MatchString(code)
	f.time = f.elapsed || strings.ContainsAny(letters, "hs")
	f.date = strings.ContainsAny(letters, "yd") || !f.time && strings.Contains(letters, "m")
	return f
}

// toJSON returns a stored number as a JSON number of the 15 digits that Excel keeps, or as a text in ISO 8601.
func (f numberFormat) toJSON(stored string, date1904 bool) string {
	n, err := strconv.ParseFloat(strings.TrimSpace(stored), 64)
	if err != nil || math.IsNaN(n) || math.IsInf(n, 0) {
		return string(appendString(nil, stored))
	}
	const lastDay = 2958465 // 9999-12-31
	if (f.date || f.time) && n >= 0 && n < lastDay+1 {
		return f.timeToJSON(n, date1904)
	}
	if whole, err := strconv.ParseInt(stored, 10, 64); err == nil { // programs write more digits than Excel
		if text := strconv.FormatInt(whole, 10); whole < 0 || f.digits == 0 {
			return text
		}
		return fmt.Sprintf(`"%0*d"`, f.digits, whole)
	}
	if rounded, err := strconv.ParseFloat(strconv.FormatFloat(n, 'e', 14, 64), 64); err == nil {
		n = rounded
	}
	return strings.TrimSuffix(string(columntype.AppendFloat(nil, n, 64)), ".0")
}

// timeToJSON converts a number of days.
func (f numberFormat) timeToJSON(days float64, date1904 bool) string {
	const dayMs = 24 * 60 * 60 * 1000
	ms := int64(math.Round(days * dayMs))
	epoch := time.Date(1899, 12, 30, 0, 0, 0, 0, time.UTC)
	switch {
	case date1904:
		epoch = time.Date(1904, 1, 1, 0, 0, 0, 0, time.UTC)
	case days < 60: // Excel counts a 29 February 1900
		epoch = epoch.AddDate(0, 0, 1)
	}
	t := time.UnixMilli(epoch.UnixMilli() + ms)
	switch {
	case f.elapsed && !f.date:
		return fmt.Sprintf(`"%02d%s`, ms/(dayMs/24), columntype.AppendTime(nil, t, ":04:05", false)[1:])
	case !f.date && ms < dayMs:
		return string(columntype.AppendTime(nil, t, time.TimeOnly, false))
	case !f.time && ms%dayMs == 0:
		return string(columntype.AppendTime(nil, t, time.DateOnly, false))
	}
	return string(columntype.AppendTime(nil, t, columntype.DateAndTime, false))
}
