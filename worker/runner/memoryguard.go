// SPDX-License-Identifier: Apache-2.0

package runner

import "time"

const (
	// fastestGrowth is how many bytes a second a task is assumed to be able to fill.
	fastestGrowth = 2 << 30
	// minGuardPause is the shortest time between two samples of a task that is near its limit.
	minGuardPause = 50 * time.Millisecond
	// guardCostFactor keeps the samples of a task to a twentieth of the time, unless they take very long.
	guardCostFactor = 20
)

// memoryGuard decides from samples whether a task without a cgroup is above its memory limit. The zero
// value never asks for a sample.
type memoryGuard struct {
	limit int64 // bytes
	next  time.Time
	// wasAbove: the last sample was above the limit. One is no proof, since pages can be counted twice
	// while processes fork or end.
	wasAbove bool
}

func (g *memoryGuard) isDue(now time.Time) bool { return g.limit > 0 && !now.Before(g.next) }

// record takes a sample of used bytes, and reports whether the task must be killed.
func (g *memoryGuard) record(used int64, began, ended time.Time) (kill bool) {
	isAbove := used > g.limit
	kill, g.wasAbove, g.next = isAbove && g.wasAbove, isAbove, ended
	if !isAbove {
		untilFull := time.Duration(min(float64(g.limit-used)/fastestGrowth, maxSamplePause.Seconds()) * float64(time.Second))
		g.next = ended.Add(min(max(untilFull, minGuardPause, guardCostFactor*ended.Sub(began)), maxSamplePause))
	}
	return kill
}
