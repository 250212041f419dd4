// SPDX-License-Identifier: Apache-2.0

package retryafter

import (
	"net/http"
	"strconv"
	"time"
)

// Parse reads Retry-After, in seconds or as a date, up to limit. Without a valid one it returns zero.
// A date counts from the server's own time, since clocks differ.
func Parse(h http.Header, now time.Time, limit time.Duration) time.Duration {
	value := h.Get("Retry-After")
	if seconds, err := strconv.ParseFloat(value, 64); err == nil && seconds > 0 {
		return time.Duration(min(seconds, limit.Seconds()) * float64(time.Second))
	}
	until, err := http.ParseTime(value)
	if err != nil {
		return 0
	}
	if serverNow, err := http.ParseTime(h.Get("Date")); err == nil {
		now = serverNow
	}
	return min(max(until.Sub(now), 0), limit)
}
