// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"math"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

const (
	// maxHold bounds the pause that an upstream may ask for, so that a wrong number cannot block a
	// limit for long. An upstream that needs more will refuse again.
	maxHold = 24 * time.Hour
	// maxPlausibleHold is the longest pause that is believed: the longest quota period is a month. A
	// larger number is in some unknown unit.
	maxPlausibleHold = 32 * 24 * time.Hour
	// minUnixTime is the smallest number that is read as a Unix time and not as a pause.
	minUnixTime = 1e9
)

// parseHold parses a pause, counted from now, in any of the forms that servers use:
//
//	30  0.5                            seconds
//	1767225600  1767225600000          seconds, milliseconds, … since 1970
//	6m0s  20ms  1d2h                   a duration
//	Thu, 01 Jan 2026 00:00:00 GMT      a date, in any form of HTTP
//	2026-01-01T00:00:00Z               or of ISO 8601
//
// ok is false for any other text and for implausible values. Of a list the longest counts. A time in the
// past is valid and gives no pause.
func parseHold(text string, now time.Time) (hold time.Duration, ok bool) {
	text = strings.Trim(strings.TrimSpace(text), `"`)
	if hold, ok = parseOneHold(text, now); ok || !strings.Contains(text, ",") {
		return hold, ok
	}
	for part := range strings.SplitSeq(text, ",") { // two headers that a proxy has joined
		if d, valid := parseOneHold(strings.TrimSpace(part), now); valid {
			hold, ok = max(hold, d), true
		}
	}
	return hold, ok
}

func parseOneHold(text string, now time.Time) (time.Duration, bool) {
	if n, err := strconv.ParseFloat(text, 64); err == nil {
		return holdOf(n, time.Second, now)
	}
	if d, ok := parseSpan(text); ok {
		return clampHold(d)
	}
	if at, ok := parseDate(text); ok {
		return clampHold(at.Sub(now))
	}
	return 0, false
}

// holdOf interprets a number as a count of units, or as a Unix time in whichever unit puts it near now.
func holdOf(n float64, unit time.Duration, now time.Time) (time.Duration, bool) {
	if !(n >= 0) { // also true for NaN
		return 0, false
	}
	if n < minUnixTime {
		return clampHold(time.Duration(min(n*float64(unit), math.MaxInt64/2)))
	}
	for _, u := range []time.Duration{time.Second, time.Millisecond, time.Microsecond, time.Nanosecond} {
		// Subtract in the unit of the number, where a float64 is precise enough.
		d := (n - float64(now.UnixNano())/float64(u)) * float64(u)
		if math.Abs(d) <= float64(maxPlausibleHold) {
			return clampHold(time.Duration(d))
		}
	}
	return 0, false
}

func clampHold(d time.Duration) (time.Duration, bool) {
	return min(max(d, 0), maxHold), d <= maxPlausibleHold
}

var (
	spanRE     = lazyregexp.New(`^(?:\s*[0-9]+(?:\.[0-9]*)?\s*[a-zµμ]+)+$`)
	spanPartRE = lazyregexp.New(`([0-9]+(?:\.[0-9]*)?)\s*([a-zµμ]+)`)
	spanUnits  = map[string]time.Duration{
		"ns": time.Nanosecond, "us": time.Microsecond, "µs": time.Microsecond, "μs": time.Microsecond, "ms": time.Millisecond,
		"s": time.Second, "sec": time.Second, "secs": time.Second, "second": time.Second, "seconds": time.Second,
		"m": time.Minute, "min": time.Minute, "mins": time.Minute, "minute": time.Minute, "minutes": time.Minute,
		"h": time.Hour, "hour": time.Hour, "hours": time.Hour, "d": 24 * time.Hour, "day": 24 * time.Hour, "days": 24 * time.Hour,
	}
)

// parseSpan reads what time.ParseDuration does, and also days and whole words.
func parseSpan(text string) (time.Duration, bool) {
	text = strings.ToLower(text)
	if !spanRE.MatchString(text) {
		return 0, false
	}
	var all float64
	for _, m := range spanPartRE.FindAllStringSubmatch(text, -1) {
		n, err := strconv.ParseFloat(m[1], 64)
		unit, known := spanUnits[m[2]]
		if err != nil || !known {
			return 0, false
		}
		all += n * float64(unit)
	}
	return time.Duration(min(all, math.MaxInt64/2)), true
}

// dateLayouts are those that APIs use beside the three of HTTP. Without a zone it is UTC.
var dateLayouts = []string{
	time.RFC3339, "2006-01-02T15:04:05Z0700", "2006-01-02T15:04Z07:00", "2006-01-02T15:04:05",
	"2006-01-02 15:04:05Z07:00", "2006-01-02 15:04:05 -0700", "2006-01-02 15:04:05 UTC", "2006-01-02 15:04:05", time.RFC1123Z,
	"Mon, 2 Jan 2006 15:04:05 UTC", "Mon, 2 Jan 2006 15:04:05 GMT", "2006-01-02 15:04:05 -0700 MST",
	"Mon Jan 2 2006 15:04:05 GMT-0700", // of JavaScript, which adds the name of the zone in brackets
}

func parseDate(text string) (time.Time, bool) {
	if at, err := http.ParseTime(text); err == nil {
		return at, true
	}
	text, _, _ = strings.Cut(text, " (")
	for _, layout := range dateLayouts {
		if at, err := time.Parse(layout, text); err == nil {
			return at, true
		}
	}
	return time.Time{}, false
}
