// SPDX-License-Identifier: Apache-2.0

package render

import (
	"fmt"
	"strconv"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Money writes an amount in whatever currency: 31.20, and 0.0031 where that would be 0.00.
func Money(v float64) string {
	if v != 0 && v < 0.0995 && v > -0.0995 {
		rounded, _ := strconv.ParseFloat(strconv.FormatFloat(v, 'g', 2, 64), 64) // it is a number
		return strconv.FormatFloat(rounded, 'f', -1, 64)
	}
	return strconv.FormatFloat(v, 'f', 2, 64)
}

// Price formats a node's price per hour, or is empty if it is unknown.
func Price(n *volleyv1.Node) string {
	if n.GetPricePerHour() == 0 {
		return ""
	}
	return Money(n.GetPricePerHour()) + "/h"
}

// ReclaimRate formats how often the cloud reclaims Spot machines of a pool: "none in 31h", "2 in
// 31h", "0.40/h (12 in 30h)". It is empty without observations.
func ReclaimRate(p *volleyv1.SpotPool) string {
	if p.GetObservedMs() == 0 && p.GetTaken() == 0 {
		return ""
	}
	count := "none"
	if p.GetTaken() > 0 {
		count = Count(p.GetTaken())
	}
	time := time.Duration(p.GetObservedMs()) * time.Millisecond
	text := fmt.Sprintf("%s in %s", count, hours(time))
	if p.TakenPerHour != nil {
		text = fmt.Sprintf("%s/h (%s)", Money(p.GetTakenPerHour()), text)
	}
	return text
}

// hours formats machine hours without converting them to days: they are a sum over machines.
func hours(d time.Duration) string {
	if d < time.Hour {
		return Duration(d.Truncate(time.Second))
	}
	return Count(uint64(d/time.Hour)) + "h"
}

// TimeLeft formats the time until a node's termination, or is empty if none is known.
func TimeLeft(n *volleyv1.Node, now time.Time) string {
	if n.GetEndsAt() == 0 {
		return ""
	}
	return "in " + Duration(max(time.UnixMilli(n.GetEndsAt()).Sub(now), 0).Truncate(time.Second))
}
