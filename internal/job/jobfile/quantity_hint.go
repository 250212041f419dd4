// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

// Every suggestion made here must be valid: TestHints tries them.

// clockRE matches Slurm's times: minutes:seconds and hours:minutes:seconds,
// optionally after days.
var clockRE = lazyregexp.New(`^(?:([0-9]{1,6})-)?([0-9]{1,6})(?::([0-9]{1,2}))?(?::([0-9]{1,2}))?$`)

// durationWords are units as other programs write them.
var durationWords = map[string]string{
	"sec": "s", "secs": "s", "second": "s", "seconds": "s", "S": "s",
	"min": "m", "mins": "m", "minute": "m", "minutes": "m", "M": "m",
	"hr": "h", "hrs": "h", "hour": "h", "hours": "h", "H": "h",
	"day": "d", "days": "d", "D": "d",
	"msec": "ms", "millisecond": "ms", "milliseconds": "ms",
}

// durationHint suggests the duration that text probably means, or returns "".
func durationHint(text string) string {
	if isFloat(text) {
		if strings.Trim(text, "0.") == "" {
			return "remove it for none"
		}
		return fmt.Sprintf("%ss is in seconds, %sm in minutes", text, text)
	}
	if m := clockRE.FindStringSubmatch(text); m != nil {
		var v [4]int
		for i := range v {
			v[i], _ = strconv.Atoi(m[i+1]) // digits, or nothing
		}
		switch {
		case m[4] != "" || m[1] != "":
			return writeHint(formatDuration(v[0], v[1], v[2], v[3]))
		case v[1]+v[2] > 0: // 10:30
			return fmt.Sprintf("%s if that is in minutes and seconds, %s if in hours and minutes", formatDuration(0, 0, v[1], v[2]), formatDuration(0, v[1], v[2], 0))
		}
		return ""
	}
	number := text[:len(text)-len(strings.TrimLeft(text, "0123456789."))]
	if unit := durationWords[strings.TrimSpace(text[len(number):])]; unit != "" && isFloat(number) {
		return writeHint(number + unit)
	}
	return "units: ms, s, m, h, d"
}

func writeHint(value string) string {
	if value == "" {
		return ""
	}
	return "write " + value
}

// formatDuration formats a time in the syntax of job files; zero is "".
func formatDuration(days, hours, minutes, seconds int) string {
	minutes, seconds = minutes+seconds/60, seconds%60
	hours, minutes = hours+minutes/60, minutes%60
	days, hours = days+hours/24, hours%24
	var text strings.Builder
	for i, n := range []int{days, hours, minutes, seconds} {
		if n > 0 {
			text.WriteString(strconv.Itoa(n) + "dhms"[i:i+1])
		}
	}
	return text.String()
}

// sizeHint suggests units for a size that has none.
func sizeHint(text string) string {
	switch {
	case strings.Trim(text, "0.") == "":
		return "remove it for no limit"
	case !isFloat(text):
		return ""
	case isInteger(text, 10):
		return fmt.Sprintf("%sMiB, or %sB for bytes", text, text)
	}
	return fmt.Sprintf("%sMiB, or %sGiB", text, text)
}

// thousandsRE matches a number whose commas may separate thousands.
var thousandsRE = lazyregexp.New(`^[1-9][0-9]{0,2}(,[0-9]{3})+($|[^0-9,])`)

// commaHint suggests what a size or a duration with a comma may mean: 2.5GB for 2,5GB.
func commaHint(text string, units []string, factors []int64) string {
	readings := []string{strings.ReplaceAll(text, ",", ".")}
	if thousandsRE.MatchString(text) {
		readings = []string{strings.ReplaceAll(text, ",", ""), readings[0]}
	}
	readings = slices.DeleteFunc(readings, func(reading string) bool {
		v, err := parseQuantity(reading, units, factors, true)
		return err != nil || !v.IsInt()
	})
	return cmp.Or(writeHint(strings.Join(readings, " or ")), "write a decimal point, and one of the units "+strings.Join(units, ", "))
}

// decimalPointHint suggests 0.5 for 0,5, or returns "".
func decimalPointHint(text string) string {
	if number := strings.Replace(text, ",", ".", 1); number != text && isFloat(number) {
		return writeHint(number)
	}
	return ""
}
