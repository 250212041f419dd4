// SPDX-License-Identifier: Apache-2.0

package runner

import (
	"math"
	"time"
)

const (
	// fastestGrowth is how many bytes a second a task is assumed to be able to fill.
	fastestGrowth = 2 << 30
	// minGuardPause is the shortest time between two samples of a task that is near its limit.
	minGuardPause = 20 * time.Millisecond
	// guardCostFactor keeps the samples of a task to a twentieth of the time, unless they take very long.
	guardCostFactor = 20
)

// memorySample is what the processes of a task hold at one moment, in bytes.
type memorySample struct {
	// sum is their anonymous and shared memory. It has each page once if it is above memoryGuard.exactAbove.
	sum int64
	// largest is the most anonymous memory of one of them.
	largest int64
}

// memoryGuard decides from samples whether a task without a cgroup is above its memory limit. The zero
// value never asks for a sample.
type memoryGuard struct {
	limit int64 // bytes
	// limitsSum: the limit is for all processes together, and not for each.
	limitsSum bool
	next      time.Time
	// lastWasAbove: the sum of the last sample was above the limit. One is no proof, since pages can be counted twice
	// while processes fork or end.
	lastWasAbove bool
	// peakAbove is the sum in bytes when the task was first known to be above the limit; 0: it never was.
	peakAbove int64
}

func (g *memoryGuard) isDue(now time.Time) bool { return g.limit > 0 && !now.Before(g.next) }

// exactAbove is the sum in bytes above which a sample must count each page once. That takes much longer, and
// decides nothing once the sum has been above the limit.
func (g *memoryGuard) exactAbove() int64 {
	if g.sumWasAbove() {
		return math.MaxInt64
	}
	return g.limit
}

func (g *memoryGuard) sumWasAbove() bool { return g.peakAbove > 0 }

// record takes a sample, and reports whether the task must be killed.
func (g *memoryGuard) record(used memorySample, began, ended time.Time) (kill bool) {
	isAbove := used.sum > g.limit
	hasProcessAbove := used.largest > g.limit
	isProven := hasProcessAbove || (isAbove && g.lastWasAbove)
	g.lastWasAbove = isAbove
	if isProven && !g.sumWasAbove() {
		g.peakAbove = max(used.sum, used.largest)
	}
	watched := used.sum
	if g.sumWasAbove() {
		watched = used.largest
	}
	g.next = ended
	if watched <= g.limit {
		untilFull := time.Duration(min(float64(g.limit-watched)/fastestGrowth, maxSamplePause.Seconds()) * float64(time.Second))
		g.next = ended.Add(min(max(untilFull, minGuardPause, guardCostFactor*ended.Sub(began)), maxSamplePause))
	}
	return hasProcessAbove || (g.limitsSum && g.sumWasAbove())
}
