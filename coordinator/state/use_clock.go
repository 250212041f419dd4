// SPDX-License-Identifier: Apache-2.0

package state

import (
	"math"
	"math/bits"
)

// Half-lives of use, in milliseconds.
const (
	MinHalfLife     = 60_000
	DefaultHalfLife = 2 * hourMS
	MaxHalfLife     = 7 * 24 * hourMS
)

// lookAheadMS is for how long what an owner holds is expected to go on. That keeps one owner from taking
// everything that comes free at once, without an estimate of any task. The longer it is, the sooner owners
// with nothing running start, and the less past use makes up for shares that are no whole number of tasks.
// In package sharesim twelve hours instead of one shorten waits by about a sixth, and more gains little.
const lookAheadMS = 12 * hourMS

// maxLookAhead bounds the look-ahead in half-lives, see growthOne.
const maxLookAhead = 60

// LookAhead returns for how long the fair order expects an owner to keep what it holds, given the half-life. Both
// are in milliseconds.
func LookAhead(halfLife int64) int64 { return min(lookAheadMS, maxLookAhead*halfLife) }

// horizonStepMS is how often the end of the look-ahead moves. In between, the order of owners changes only
// with what they hold, so that nothing is sorted as time passes.
const horizonStepMS = 10_000

// The pace of a useClock: use that nobody competes for counts a quarter.
const (
	idlePace = 1
	fullPace = 4
)

// growthOne is 1 in the fixed-point numbers of growth. With it a tick is 13 ms at the longest half-life,
// and the key of 300,000 CPUs fits into 64 bits at the shortest. Anything larger saturates.
const growthOne = 1 << 26

// growthTable has 2^(i/1024). It is made of whole numbers, because coordinators must agree to the last bit.
var growthTable = func() (table [1025]uint32) {
	const step = 0x400b18178ba33b14 // 2^(1/1024), with 62 bits after the point
	x := uint64(1) << 62
	for i := range table {
		table[i] = uint32((x + 1<<35) >> 36)
		hi, lo := bits.Mul64(x, step)
		x = hi<<2 | lo>>62
	}
	return table
}()

// useGrowth returns 2^(ms/halfLife), for ms from 0 to halfLife.
func useGrowth(ms, halfLife int64) uint64 {
	i, rest := ms*1024/halfLife, ms*1024%halfLife
	if rest == 0 {
		return uint64(growthTable[i])
	}
	return uint64(growthTable[i]) + uint64(int64(growthTable[i+1]-growthTable[i])*rest/halfLife)
}

// useClock measures time so that use decays without being touched: it runs ever faster, twice as fast after
// each half-life. Use is what is held times the ticks that pass. A period ends at each multiple of the
// half-life; then the clock starts again, and accountTable halves all use.
type useClock struct {
	// halfLife and now are in milliseconds. grown is growth at now.
	halfLife, now int64
	grown         uint64
	// ticks is the integral of growth at the pace of each kind. Only differences matter.
	ticks, pace [useKinds]uint64
	// horizon is what ticks will be at the end of the look-ahead. It holds until horizonAt, in Unix
	// milliseconds, or until the pace changes.
	horizon   [useKinds]uint64
	horizonAt int64
}

// newUseClock returns a clock whose horizon is not set yet.
func newUseClock(halfLife, now int64) useClock {
	return useClock{halfLife: halfLife, now: now, grown: useGrowth(now%halfLife, halfLife), pace: [useKinds]uint64{idlePace, idlePace}}
}

// periodStart is in Unix milliseconds.
func (c *useClock) periodStart() int64 { return c.now - c.now%c.halfLife }

// runTo moves the clock to a time of its period, or to the period's end.
func (c *useClock) runTo(now int64) {
	grown := useGrowth(now-c.periodStart(), c.halfLife)
	for kind := range useKinds {
		c.ticks[kind] += c.pace[kind] * (grown - c.grown)
	}
	c.now, c.grown = now, grown
}

// setPace sets the pace from now on, and reports of which kinds the horizon has moved.
func (c *useClock) setPace(pace [useKinds]uint64) (moved [useKinds]bool) {
	expired := c.now >= c.horizonAt
	if pace == c.pace && !expired {
		return moved
	}
	end := min((c.now%c.halfLife/horizonStepMS+1)*horizonStepMS, c.halfLife)
	grown := useGrowth(end, c.halfLife)
	for kind := range useKinds {
		moved[kind] = expired || pace[kind] != c.pace[kind]
		c.horizon[kind] = c.ticks[kind] + pace[kind]*(grown-c.grown) + c.ticksIn(LookAhead(c.halfLife), grown)
	}
	c.pace, c.horizonAt = pace, c.periodStart()+end
	return moved
}

// ticksIn converts milliseconds to ticks at the full pace, at a moment with the given growth.
func (c *useClock) ticksIn(ms int64, grown uint64) uint64 {
	const ln2Micro = 693_147
	return mulDiv(fullPace*grown*ln2Micro, uint64(ms), uint64(c.halfLife)*1_000_000)
}

// seconds converts use to CPU-seconds or GPU-seconds.
func (c *useClock) seconds(use uint64) float64 {
	return float64(use) / float64(c.ticksIn(hourMS, c.grown)) * (hourMS / 1000) / 1000
}

// mulAdd returns sum + a*b, or the largest number if that is larger.
func mulAdd(sum, a, b uint64) uint64 {
	hi, lo := bits.Mul64(a, b)
	sum, carry := bits.Add64(sum, lo, 0)
	if hi|carry != 0 {
		return math.MaxUint64
	}
	return sum
}

// mulDiv returns a*b/c, or the largest number if that is larger.
func mulDiv(a, b, c uint64) uint64 {
	hi, lo := bits.Mul64(a, b)
	if hi >= c {
		return math.MaxUint64
	}
	q, _ := bits.Div64(hi, lo, c)
	return q
}
