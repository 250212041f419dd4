// SPDX-License-Identifier: Apache-2.0

package clock

import "time"

// Moment is a point in time since the machine was started. The zero Moment is
// that start.
type Moment time.Duration

// Now is the present moment.
func Now() Moment { return now() }

// Since is how long ago m was, suspended time included.
func Since(m Moment) time.Duration { return time.Duration(Now() - m) }

// Sub is the time from o to m.
func (m Moment) Sub(o Moment) time.Duration { return time.Duration(m - o) }

// Add is d after m.
func (m Moment) Add(d time.Duration) Moment { return m + Moment(d) }

// begin is for systems without such a clock, and for a kernel that refuses it.
var begin = time.Now()

func fallback() Moment { return Moment(time.Since(begin)) }
