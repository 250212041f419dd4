// SPDX-License-Identifier: Apache-2.0

package gp

import (
	"math"
	"slices"

	"gonum.org/v1/gonum/floats"
)

const (
	// rememberedSteps estimate the curvature.
	rememberedSteps = 8
	// maxStepCuts bounds the line search.
	maxStepCuts = 8
)

// box is where minimize looks. A coordinate whose ends are equal is fixed.
type box struct{ low, high []float64 }

// descent says how long minimize goes on.
type descent struct {
	maxSteps int
	// firstStep is the length of the first step, for which no curvature is known.
	firstStep float64
	// leastGain ends it when two steps in a row have lowered the function by less.
	leastGain float64
}

// pastStep is a move, and how the gradient has changed with it.
type pastStep struct{ move, change []float64 }

// minimize descends from start with L-BFGS, projected into a box. f returns its value and fills in its gradient.
// Gonum's optimize has no bounds, and the best point of a sweep often lies on one.
func minimize(f func(x, gradient []float64) float64, start []float64, within box, how descent) (x []float64, value float64) {
	x = slices.Clone(start)
	gradient := make([]float64, len(x))
	value = f(x, gradient)
	var past []pastStep
	smallGains := 0
	for step := 0; step < how.maxSteps && smallGains < 2; step++ {
		direction := chooseDirection(within.freePart(gradient, x, gradient), past, how.firstStep)
		next, nextGradient, nextValue := searchLine(f, x, gradient, value, within.freePart(direction, x, gradient), within)
		if next == nil {
			if len(past) == 0 {
				break
			}
			past = nil // the curvature has misled it
			continue
		}
		last := pastStep{floats.SubTo(make([]float64, len(x)), next, x), floats.SubTo(make([]float64, len(x)), nextGradient, gradient)}
		last.change = within.freePart(last.change, x, gradient)
		if floats.Dot(last.move, last.change) > 1e-10*floats.Dot(last.change, last.change) {
			past = append(past[max(0, len(past)+1-rememberedSteps):], last)
		}
		smallGains++
		if value-nextValue >= how.leastGain {
			smallGains = 0
		}
		x = next
		gradient = nextGradient
		value = nextValue
	}
	return x, value
}

// freePart returns v without the coordinates in which a descent from x would leave the box.
func (b box) freePart(v, x, gradient []float64) []float64 {
	free := slices.Clone(v)
	for i := range free {
		isHeldLow := x[i] <= b.low[i] && gradient[i] >= 0
		isHeldHigh := x[i] >= b.high[i] && gradient[i] <= 0
		if isHeldLow || isHeldHigh {
			free[i] = 0
		}
	}
	return free
}

// chooseDirection is the two-loop recursion of L-BFGS. It overwrites the gradient.
func chooseDirection(gradient []float64, past []pastStep, firstStep float64) []float64 {
	if len(past) == 0 {
		floats.Scale(-firstStep/max(floats.Norm(gradient, 2), 1e-100), gradient)
		return gradient
	}
	shares := make([]float64, len(past))
	for i, p := range slices.Backward(past) {
		shares[i] = floats.Dot(p.move, gradient) / floats.Dot(p.move, p.change)
		floats.AddScaled(gradient, -shares[i], p.change)
	}
	last := past[len(past)-1]
	floats.Scale(floats.Dot(last.move, last.change)/floats.Dot(last.change, last.change), gradient)
	for i, p := range past {
		floats.AddScaled(gradient, shares[i]-floats.Dot(p.change, gradient)/floats.Dot(p.move, p.change), p.move)
	}
	floats.Scale(-1, gradient)
	return gradient
}

// searchLine shortens a step until it lowers f enough (Armijo's rule); nil: none does.
func searchLine(f func(x, gradient []float64) float64, x, gradient []float64, value float64, step []float64, within box) (next, nextGradient []float64, nextValue float64) {
	if slope := floats.Dot(gradient, step); slope >= 0 || math.IsNaN(slope) {
		return nil, nil, 0
	}
	next = make([]float64, len(x))
	nextGradient = make([]float64, len(x))
	for range maxStepCuts {
		promised := 0.0
		for i := range x {
			next[i] = min(max(x[i]+step[i], within.low[i]), within.high[i])
			promised += gradient[i] * (next[i] - x[i])
		}
		nextValue = f(next, nextGradient)
		if nextValue < value+1e-4*min(promised, 0) {
			return next, nextGradient, nextValue
		}
		floats.Scale(0.3, step)
	}
	return nil, nil, 0
}
