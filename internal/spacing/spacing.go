// SPDX-License-Identifier: Apache-2.0

package spacing

import (
	"math"
	"time"
)

// OptimalInterval is how much work should lie between two checkpoints that hold it up for so long
// each: the root of twice that and the mean time between two losses (Young 1974). It is
// less than that time itself: where a checkpoint takes half of it or more, the formula
// would have more at stake than there is time for (Daly 2006). 0: there is no loss.
func OptimalInterval(hold time.Duration, perHour float64) time.Duration {
	if perHour <= 0 || hold <= 0 {
		return 0
	}
	between := 1 / perHour
	return hours(min(math.Sqrt(2*hold.Hours()*between), between))
}

// Overhead is the part of a machine's time, from 0 on, that goes into checkpoints and into work
// done again if there is one after each interval: one of them is held up by each, and half
// an interval is lost on average.
func Overhead(hold, interval time.Duration, perHour float64) float64 {
	if interval <= 0 {
		return math.Inf(1)
	}
	return hold.Hours()/interval.Hours() + perHour*interval.Hours()/2
}

// Rework is how much work is done again of a task that has to run in one piece for so
// long, as a part of what is of use: 0.23 for an hour with 0.4 losses in an hour. A task
// that is begun anew after each loss takes (e^rt - 1) / r on average (Daly 2006, with one
// interval and no checkpoint).
func Rework(length time.Duration, perHour float64) float64 {
	x := length.Hours() * perHour
	if x <= 0 {
		return 0
	}
	return math.Expm1(x)/x - 1
}

// LengthForRework is how long a task may be for Repeated to come to so much. 0: there is no loss.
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

// hours is a duration, the longest one if there is none so long.
func hours(h float64) time.Duration {
	if h >= math.MaxInt64/float64(time.Hour) {
		return math.MaxInt64
	}
	return time.Duration(h * float64(time.Hour))
}
