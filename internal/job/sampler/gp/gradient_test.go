// SPDX-License-Identifier: Apache-2.0

package gp

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"
)

var mixedSides = []Side{{}, {}, {Levels: []float64{0.1, 0.3, 0.5, 0.7, 0.9}}, {IsCategorical: true, Levels: []float64{0.25, 0.75}}}

// drawTrials returns random trials on mixedSides.
func drawTrials(count int, loss func(position []float64) float64) (trials []Trial) {
	random := rand.New(rand.NewPCG(1, 2))
	for range count {
		position := []float64{random.Float64(), random.Float64(), mixedSides[2].Levels[random.IntN(5)], mixedSides[3].Levels[random.IntN(2)]}
		trials = append(trials, Trial{position, loss(position)})
	}
	return trials
}

func bumpyLoss(x []float64) float64 { return math.Sin(5*x[0]*x[1]) + x[2]*x[3] }

// checkGradient compares the first coordinates of a gradient with central differences.
func checkGradient(t *testing.T, f func(x, gradient []float64) float64, at []float64, coordinates int) {
	t.Helper()
	const step = 1e-5
	gradient := make([]float64, len(at))
	f(at, gradient)
	for i := range coordinates {
		moved := func(by float64) float64 {
			x := slices.Clone(at)
			x[i] += by
			return f(x, make([]float64, len(at)))
		}
		want := (moved(step) - moved(-step)) / (2 * step)
		if isClose := math.Abs(gradient[i]-want) <= 1e-3*math.Abs(want)+1e-6; !isClose {
			t.Errorf("derivative %d at %v is %v, want %v", i, at, gradient[i], want)
		}
	}
}

func TestGradientOfEvidence(t *testing.T) {
	t.Parallel()
	var positions [][]float64
	var losses []float64
	for _, trial := range drawTrials(25, bumpyLoss) {
		positions = append(positions, trial.Position)
		losses = append(losses, trial.Loss)
	}
	checkGradient(t, newEvidence(mixedSides, positions, measureExcess(losses)).cost, settings{0.3, -1, -0.5, -4, -1, -0.7, 0.2, 0, 1}, 9)
}

func TestGradientOfPromise(t *testing.T) {
	t.Parallel()
	trials := drawTrials(30, bumpyLoss)
	trials[3].Loss = math.NaN()
	s := newSuggester(Fit(mixedSides, trials[:20]), nil, Request{Pending: [][]float64{trials[20].Position}}, 0)
	for _, trial := range trials[21:] {
		checkGradient(t, s.promiseAt, trial.Position, 3)
	}
}

func TestCriteriaHaveASlopeFarFromTheBest(t *testing.T) {
	t.Parallel()
	for name, judge := range map[string]criterion{"improvement": logExpectedImprovement(0), "chance": logChanceBelow(0, 0.01)} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := func(x, gradient []float64) (value float64) {
				value, gradient[0], gradient[1] = judge(x[0], x[1])
				return value
			}
			for _, mean := range []float64{-50, -1, 0, 3, 19, 21, 1000} {
				checkGradient(t, f, []float64{mean, 1}, 2)
			}
		})
	}
}
