// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"strings"
	"time"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

var (
	timeOfDayRE = lazyregexp.New(`\d\d?:\d\d?:\d\d?`)
	monthRE     = lazyregexp.New(`(?i)\b(?:jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)`)
	dayYearRE   = lazyregexp.New(`(\d+)\D+(\d+)`)
)

// parseCookieDate reads an Expires attribute by its parts, as RFC 6265, 5.1.1 does: package http knows only two
// layouts. It returns the zero time for a text that is no date.
func parseCookieDate(text string) time.Time {
	timeOfDay, month := timeOfDayRE.FindStringSubmatch(text), monthRE.FindStringSubmatch(text)
	if timeOfDay == nil || month == nil {
		return time.Time{}
	}
	if m := dayYearRE.FindStringSubmatch(strings.Replace(text, timeOfDay[0], " ", 1)); m != nil {
		for _, layout := range []string{"2 Jan 2006 15:4:5", "2 Jan 06 15:4:5"} {
			if date, err := time.Parse(layout, m[1]+" "+month[0]+" "+m[2]+" "+timeOfDay[0]); err == nil {
				return date
			}
		}
	}
	return time.Time{}
}
