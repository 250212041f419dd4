// SPDX-License-Identifier: Apache-2.0

package gp

import (
	"cmp"
	"math"
	"slices"
)

const (
	// maxFitted trials decide the settings, and the process sees maxSeen. The time of either grows with the cube.
	maxFitted = 100
	maxSeen   = 300
	// maxFailed more are known to it as places that have been tried.
	maxFailed = 100
)

// Trial is one that has ended.
type Trial struct {
	Position []float64
	// Loss is not finite if it has failed.
	Loss float64
}

func (t Trial) hasFailed() bool { return math.IsNaN(t.Loss) || math.IsInf(t.Loss, 0) }

// Model is what some trials say about all positions. It does not change once it is made.
type Model struct {
	sides []Side
	// losses is of the warped losses of the trials that have one.
	losses *process
	// failures is of all trials, and below failureLimit for those that have a loss; nil: none has failed.
	failures     *process
	failureLimit float64
	// leaders are the trials that losses has seen, by their mean in it, the best first.
	leaders []Trial
}

// Fit returns the model of trials in the order of their drawing; nil: they do not differ, so there is nothing to learn.
func Fit(sides []Side, trials []Trial) *Model {
	succeeded := slices.DeleteFunc(slices.Clone(trials), Trial.hasFailed)
	differs := func(t Trial) bool { return t.Loss != succeeded[0].Loss }
	if len(sides) == 0 || len(succeeded) == 0 || !slices.ContainsFunc(trials, differs) {
		return nil
	}
	m := &Model{sides: sides}
	seen := selectTrials(succeeded, maxSeen)
	// A process that expects average losses far from all trials would spend them on the corners of the cube (De Ath et al.:
	// What do you mean? The role of the mean function in Bayesian optimisation, 2020).
	m.losses, _ = fitProcess(sides, seen, true)
	for _, t := range seen {
		m.leaders = append(m.leaders, Trial{t.Position, m.losses.meanAt(t.Position)})
	}
	slices.SortStableFunc(m.leaders, compareLosses)
	if len(succeeded) < len(trials) {
		m.fitFailures(trials)
	}
	return m
}

// fitFailures learns where trials fail. Failures that have nothing to do with their points become its noise.
func (m *Model) fitFailures(trials []Trial) {
	var marks []Trial
	var failed [][]float64
	for _, t := range newest(trials, maxSeen) {
		mark := Trial{Position: t.Position}
		if t.hasFailed() {
			mark.Loss = 1
			failed = append(failed, t.Position)
		}
		marks = append(marks, mark)
	}
	if len(failed) == 0 {
		return
	}
	m.losses = m.losses.believing(newest(failed, maxFailed)) // nothing is to be learnt there
	var values []float64
	m.failures, values = fitProcess(m.sides, marks, false)
	m.failureLimit = (slices.Min(values) + slices.Max(values)) / 2
}

// fitProcess also returns the warped losses.
func fitProcess(sides []Side, trials []Trial, isWary bool) (_ *process, warped []float64) {
	positions := make([][]float64, len(trials))
	losses := make([]float64, len(trials))
	for i, t := range trials {
		positions[i] = t.Position
		losses[i] = t.Loss
	}
	excess := measureExcess(losses)
	fitted := fitSettings(sides, spreadOut(positions, maxFitted), spreadOut(excess, maxFitted))
	// The variances are in units of the fitted trials' deviation, which is about that of all.
	warped, _ = warp(excess, math.Exp(fitted[warpOffset]))
	return newProcess(fitted.newKernel(sides), math.Exp(fitted[noiseVariance]), positions, warped, isWary), warped
}

// selectTrials returns at most so many: the best, the newest, which keep the search from returning to where it has just
// been, and some from all the rest.
func selectTrials(trials []Trial, most int) []Trial {
	if len(trials) <= most {
		return trials
	}
	older := trials[:len(trials)-most/3]
	ranked := slices.SortedStableFunc(slices.Values(older), compareLosses)
	return slices.Concat(ranked[:most/3], spreadOut(ranked[most/3:], most/3), trials[len(older):])
}

func newest[E any](all []E, most int) []E { return all[max(0, len(all)-most):] }

// spreadOut returns at most so many elements, at even distances.
func spreadOut[E any](all []E, most int) []E {
	if len(all) <= most {
		return all
	}
	some := make([]E, most)
	for i := range some {
		some[i] = all[i*len(all)/most]
	}
	return some
}

func compareLosses(a, b Trial) int { return cmp.Compare(a.Loss, b.Loss) }
