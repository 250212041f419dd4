// SPDX-License-Identifier: Apache-2.0

package gp

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"
)

func admitAll([]float64) bool { return true }

func TestFitNeedsTrialsThatDiffer(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		losses []float64
		want   bool
	}{
		"none":         {nil, false},
		"equal":        {[]float64{1, 1, 1}, false},
		"all failed":   {[]float64{math.NaN(), math.Inf(1)}, false},
		"two":          {[]float64{1, 2}, true},
		"one failed":   {[]float64{1, math.NaN()}, true},
		"far apart":    {[]float64{-math.MaxFloat64, 0, math.MaxFloat64}, true},
		"tiny to huge": {[]float64{0, 1e-320, 2e-320, 1e300}, true},
		"last digit":   {[]float64{1, math.Nextafter(1, 2)}, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			trials := drawTrials(len(tt.losses), bumpyLoss)
			for i, loss := range tt.losses {
				trials[i].Loss = loss
			}
			m := Fit(mixedSides, trials)
			if (m != nil) != tt.want {
				t.Fatalf("the model is %v", m)
			}
			if m == nil {
				return
			}
			position := m.Suggest(rand.New(rand.NewPCG(0, 0)), Request{Admit: admitAll})
			if promise := newSuggester(m, nil, Request{}, 0).promiseAt(position, nil); math.IsNaN(promise) || math.IsInf(promise, 0) {
				t.Errorf("%v has the promise %v", position, promise)
			}
		})
	}
}

func TestFitTellsNoiseFromSignal(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(3, 4))
	exact := Fit(mixedSides, drawTrials(60, func(x []float64) float64 { return x[0] })).losses
	noisy := Fit(mixedSides, drawTrials(60, func(x []float64) float64 { return x[0] + 0.15*random.NormFloat64() })).losses
	if exact.noise > 1e-3 || noisy.noise < 0.05 {
		t.Errorf("the noise is %v without any, and %v with a fifth of the variance", exact.noise, noisy.noise)
	}
}

func TestModelOfManyTrialsIsBoundedAndHasTheBest(t *testing.T) {
	t.Parallel()
	trials := drawTrials(10_000, bumpyLoss)
	best := slices.MinFunc(trials, compareLosses)
	seen := selectTrials(trials, maxSeen)
	for _, want := range []Trial{best, trials[len(trials)-1]} {
		if !slices.ContainsFunc(seen, func(t Trial) bool { return t.Loss == want.Loss }) {
			t.Errorf("%v is not seen", want)
		}
	}
	var pending [][]float64
	for i := range 2000 {
		pending = append(pending, trials[i].Position)
		trials[5*i].Loss = math.NaN()
	}
	s := newSuggester(Fit(mixedSides, trials), nil, Request{Pending: pending}, 0)
	if len(s.losses.sites) > maxSeen+maxFailed+maxPending || len(s.model.failures.sites) > maxSeen {
		t.Errorf("the processes have %d and %d sites", len(s.losses.sites), len(s.model.failures.sites))
	}
}

func TestSuggestionIsAdmittedAndHasWhatIsFixed(t *testing.T) {
	t.Parallel()
	m := Fit(mixedSides, drawTrials(20, func(x []float64) float64 { return x[0] + x[2] + x[3] }))
	random := rand.New(rand.NewPCG(0, 0))
	got := m.Suggest(random, Request{Fixed: map[int]float64{3: 0.75}, Admit: func(x []float64) bool { return x[0] > 0.3 }})
	isAtEdge := 0.3 < got[0] && got[0] < 0.45
	if !isAtEdge || got[2] != 0.1 || got[3] != 0.75 {
		t.Errorf("the suggestion is %v", got)
	}
	if got := m.Suggest(random, Request{Admit: func([]float64) bool { return false }}); got != nil {
		t.Errorf("%v was not admitted", got)
	}
}
