// SPDX-License-Identifier: Apache-2.0

package starttime

import (
	"math"
	"math/rand/v2"
	"slices"
)

// durations is what is known of how long the tasks of a job take. They are taken to be log-normal around
// a typical duration, which is itself uncertain.
type durations struct {
	// typical has the candidates for that, in seconds, ascending; empty: nothing is known.
	typical []float64
	// doubt is the standard deviation of the logarithm of the true value around a candidate.
	doubt float64
	// spread is that of the tasks around the true value; negative: not measured.
	spread float64
	// oldest is the age, in seconds, that the job's running tasks have reached on average.
	oldest float64
	// timeout is in seconds; 0: none.
	timeout float64
}

const (
	// blindSeconds and blindDoubt stand in where nothing is known.
	blindSeconds = 600
	blindDoubt   = 2
	// overdueZ is from how many standard deviations on a task no longer counts as one of its job's kind.
	overdueZ = 3
)

// likelySpreads are tried where none was measured: tasks may all be alike, or differ much.
var likelySpreads = [...]float64{0.03, 0.3, 0.3, 0.7}

// guess is one possible truth about the tasks of a job, for one run.
type guess struct {
	// logTypical is the logarithm of seconds.
	logTypical, spread float64
	timeout            float64
}

// guess draws a truth that agrees with the age of the running tasks.
func (d *durations) guess(rng *rand.Rand) guess {
	g := guess{spread: d.spread, timeout: d.timeout}
	if g.spread < 0 {
		g.spread = likelySpreads[rng.IntN(len(likelySpreads))]
	}
	least := d.oldest * math.Exp(-g.spread)
	center, doubt := float64(blindSeconds), float64(blindDoubt)
	if len(d.typical) > 0 {
		from, _ := slices.BinarySearch(d.typical, least)
		from = min(from, len(d.typical)-1)
		center, doubt = d.typical[from+rng.IntN(len(d.typical)-from)], d.doubt
	}
	if z := math.Log(least/center) / doubt; z < overdueZ {
		g.logTypical = math.Log(center) + doubt*normalAbove(z, rng)
	} else {
		g.logTypical = math.Log(least) + rng.ExpFloat64() // what was known is wrong
	}
	return g
}

// mean is in seconds.
func (g guess) mean() float64 { return math.Exp(g.logTypical + g.spread*g.spread/2) }

// remaining draws the seconds that a task of the given age still takes.
func (g guess) remaining(age float64, rng *rand.Rand) float64 {
	var total float64
	if age <= 0 {
		total = math.Exp(g.logTypical + g.spread*rng.NormFloat64())
	} else if z := (math.Log(age) - g.logTypical) / g.spread; z < overdueZ {
		total = math.Exp(g.logTypical + g.spread*normalAbove(z, rng))
	} else {
		total = age * (1 + rng.ExpFloat64()/3)
	}
	if g.timeout > 0 {
		total = min(total, g.timeout)
	}
	return max(total-age, 0)
}

// normalAbove draws from the part of the standard normal distribution above z, which may be -Inf.
func normalAbove(z float64, rng *rand.Rand) float64 {
	const edge = 1e-12 // at 0 and 2 the inverse is infinite
	return math.Sqrt2 * math.Erfcinv(min(max(rng.Float64()*math.Erfc(z/math.Sqrt2), edge), 2-edge))
}
