// SPDX-License-Identifier: Apache-2.0

package spacing

import (
	"math"
	"time"
)

// OptimalInterval returns the best time between checkpoints that block work for hold each: sqrt(2 ×
// hold × MTBF) (Young 1974). It is capped at the MTBF, which the formula exceeds once a checkpoint
// takes half of it (Daly 2006). It returns 0 if the rate or hold is 0.
func OptimalInterval(hold time.Duration, perHour float64) time.Duration {
	if perHour <= 0 || hold <= 0 {
		return 0
	}
	between := 1 / perHour
	return hours(min(math.Sqrt(2*hold.Hours()*between), between))
}

// Overhead returns the fraction of time spent on checkpoints and repeated work: each interval costs one
// hold, and each preemption half an interval on average.
func Overhead(hold, interval time.Duration, perHour float64) float64 {
	if interval <= 0 {
		return math.Inf(1)
	}
	return hold.Hours()/interval.Hours() + perHour*interval.Hours()/2
}

// Rework returns the expected repeated work of a task without checkpoints, as a fraction of its length:
// 0.23 for one hour at 0.4 preemptions an hour. A task that restarts after each preemption takes (e^rt
// - 1) / r on average (Daly 2006, with one interval and no checkpoint).
func Rework(length time.Duration, perHour float64) float64 {
	x := length.Hours() * perHour
	if x <= 0 {
		return 0
	}
	return math.Expm1(x)/x - 1
}

// LengthForRework is the inverse of Rework: the task length at which that fraction is repeated. It
// returns 0 if nothing is lost.
func LengthForRework(repeated, perHour float64) time.Duration {
	if perHour <= 0 || repeated <= 0 {
		return 0
	}
	low, high := 0.0, 2*repeated // e^x is more than 1 + x + x²/2
	for range 60 {
		if mid := (low + high) / 2; math.Expm1(mid)/mid-1 < repeated {
			low = mid
		} else {
			high = mid
		}
	}
	return hours(low / perHour)
}

// hours converts to a duration, and saturates at the maximum.
func hours(h float64) time.Duration {
	if h >= math.MaxInt64/float64(time.Hour) {
		return math.MaxInt64
	}
	return time.Duration(h * float64(time.Hour))
}
