// SPDX-License-Identifier: Apache-2.0

package gp

import (
	"cmp"
	"math"
	"math/rand/v2"
	"slices"

	"gonum.org/v1/gonum/floats"
)

const (
	// A minimum is found when the expected improvement is below leastGain. From then on, half of the suggestions polish it, and
	// the others aim to beat it by boldMargin, so they look elsewhere. Margins and gains are in standard deviations of the warped losses.
	leastGain  = 1e-4
	boldMargin = 0.2
	// pendingMargin is by how much a pending trial has to be beaten. Without it, its twin would be worth trying.
	pendingMargin = 1e-3
	// maxPending trials that still run are kept away from, the newest ones.
	maxPending = 200
	// randomCandidates are drawn from the whole cube.
	randomCandidates = 100
	// So many mutations are drawn near each of the best mutatedLeaders trials, and as many again near the best of all.
	mutatedLeaders = 5
	mutations      = 20
	// climbedCandidates, the best ones, are improved by a local search.
	climbedCandidates = 4
	// climbRounds bounds how often a climb turns from continuous sides to those with levels.
	climbRounds = 3
	// maxLevelChanges are tried in a round.
	maxLevelChanges = 48
)

// Request says which positions may be suggested.
type Request struct {
	// Pending are the positions of the trials that wait or run.
	Pending [][]float64
	// Fixed has, by side, a position that the suggestion must have. It only has to beat the trials that have them too.
	Fixed map[int]float64
	// Admit reports whether a position may be tried. It moves it, on the sides that its point lacks, to where trials lie then.
	Admit func(position []float64) bool
}

// Suggest returns the position with the highest expected improvement that it finds; nil: none was admitted.
func (m *Model) Suggest(random *rand.Rand, request Request) []float64 {
	best := newSuggester(m, random, request, 0).findBest()
	if best.promise < math.Log(leastGain) && random.IntN(2) == 0 {
		best = newSuggester(m, random, request, boldMargin).findBest()
	}
	return best.position
}

// candidate is an admitted position.
type candidate struct {
	position []float64
	// promise is the logarithm of its expected improvement, times its chance not to fail.
	promise float64
}

// suggester looks for one suggestion.
type suggester struct {
	model   *Model
	request Request
	random  *rand.Rand
	// losses believes that pending trials will give their mean (Kriging believer), so little is left to gain near them.
	losses      *process
	improvement criterion
	// leaders are the positions of the best trials among those with the fixed ones.
	leaders [][]float64
}

func newSuggester(m *Model, random *rand.Rand, request Request, margin float64) *suggester {
	pending := newest(request.Pending, maxPending)
	s := &suggester{model: m, request: request, random: random, losses: m.losses.believing(pending)}
	best := m.leaders[len(m.leaders)-1].Loss
	for _, t := range m.leaders {
		if len(s.leaders) < mutatedLeaders && s.hasFixed(t.Position) {
			s.leaders = append(s.leaders, t.Position)
			best = min(best, t.Loss)
		}
	}
	for _, position := range pending {
		if s.hasFixed(position) {
			best = min(best, m.losses.meanAt(position)-pendingMargin)
		}
	}
	s.improvement = logExpectedImprovement(best - margin)
	return s
}

// findBest returns the zero candidate if none is admitted.
func (s *suggester) findBest() candidate {
	var candidates []candidate
	for range randomCandidates {
		candidates = s.appendAdmitted(candidates, s.drawAnywhere())
	}
	for _, leader := range s.leaders {
		for range mutations {
			candidates = s.appendAdmitted(candidates, s.mutate(leader))
			candidates = s.appendAdmitted(candidates, s.mutate(s.leaders[0]))
		}
	}
	slices.SortStableFunc(candidates, func(a, b candidate) int { return cmp.Compare(b.promise, a.promise) })
	if len(candidates) == 0 {
		return candidate{}
	}
	best := candidates[0]
	starts := candidates[:min(len(candidates), climbedCandidates)]
	if len(s.leaders) > 0 { // late in a search, the peak beside the best trial is too narrow for candidates to hit
		starts = append(starts, candidate{s.nudge(s.leaders[0]), math.Inf(-1)})
	}
	for _, start := range starts {
		best = better(best, s.climb(start))
	}
	return best
}

func (s *suggester) hasFixed(position []float64) bool {
	for d, x := range s.request.Fixed {
		if position[d] != x {
			return false
		}
	}
	return true
}

// promiseAt adds the gradient, unless that is nil.
func (s *suggester) promiseAt(position, gradient []float64) float64 {
	promise := s.losses.rate(position, s.improvement, gradient)
	if failures := s.model.failures; failures != nil {
		promise += failures.rate(position, logChanceBelow(s.model.failureLimit, failures.noise), gradient)
	}
	return promise
}

// appendAdmitted moves a position to the nearest that has a point, and appends it if it is admitted.
func (s *suggester) appendAdmitted(list []candidate, position []float64) []candidate {
	for d, side := range s.model.sides {
		position[d] = min(max(position[d], 0), 1)
		if side.Levels != nil {
			position[d] = side.Levels[nearestLevel(side.Levels, position[d])]
		}
	}
	for d, x := range s.request.Fixed {
		position[d] = x
	}
	if !s.request.Admit(position) {
		return list
	}
	return append(list, candidate{position, s.promiseAt(position, nil)})
}

func nearestLevel(levels []float64, x float64) int {
	i, _ := slices.BinarySearch(levels, x)
	if i == len(levels) || (i > 0 && x-levels[i-1] < levels[i]-x) {
		return i - 1
	}
	return i
}

func (s *suggester) drawAnywhere() []float64 {
	position := make([]float64, len(s.model.sides))
	for d := range position {
		position[d] = s.random.Float64()
	}
	return position
}

// mutate returns a position that differs on a few sides, by steps of any size.
func (s *suggester) mutate(from []float64) []float64 {
	position := slices.Clone(from)
	for range 1 + s.random.IntN(min(len(position), 4)) {
		d := s.random.IntN(len(position))
		if s.model.sides[d].IsCategorical || s.random.IntN(2) == 0 {
			position[d] = s.random.Float64()
		} else {
			position[d] += s.random.NormFloat64() * 0.2 * math.Pow(0.05, s.random.Float64())
		}
	}
	return position
}

// nudge returns a position just beside a trial's, at which the variance has no slope.
func (s *suggester) nudge(from []float64) []float64 {
	position := slices.Clone(from)
	for d := range position {
		if s.isOrdered(d) {
			position[d] = min(max(position[d]+s.random.NormFloat64()*0.005, 0), 1)
		}
	}
	return position
}

func (s *suggester) isFree(d int) bool {
	_, isFixed := s.request.Fixed[d]
	return !isFixed
}

func (s *suggester) isOrdered(d int) bool { return s.isFree(d) && !s.model.sides[d].IsCategorical }

func (s *suggester) isContinuous(d int) bool { return s.isFree(d) && s.model.sides[d].Levels == nil }

// climb improves a candidate as far as it can. At first, integers move as if they were continuous.
func (s *suggester) climb(c candidate) candidate {
	c = s.ascend(c, s.isOrdered)
	hasLevels := slices.ContainsFunc(s.model.sides, func(side Side) bool { return side.Levels != nil })
	for round := range climbRounds {
		changed := s.changeLevels(c)
		if changed.promise <= c.promise && (round > 0 || !hasLevels) {
			break
		}
		c = s.ascend(changed, s.isContinuous)
	}
	return c
}

// ascend follows the gradient on some sides.
func (s *suggester) ascend(from candidate, moves func(side int) bool) candidate {
	within := box{slices.Clone(from.position), slices.Clone(from.position)}
	for d := range from.position {
		if moves(d) {
			within.low[d] = 0
			within.high[d] = 1
		}
	}
	cost := func(position, gradient []float64) float64 {
		clear(gradient)
		promise := s.promiseAt(position, gradient)
		floats.Scale(-1, gradient)
		return -promise
	}
	top, _ := minimize(cost, from.position, within, descent{maxSteps: 25, firstStep: 0.05, leastGain: 1e-3})
	for range 4 { // the top may be excluded or drawn already
		if admitted := s.appendAdmitted(nil, slices.Clone(top)); admitted != nil {
			return better(from, admitted[0])
		}
		floats.Add(top, from.position)
		floats.Scale(0.5, top)
	}
	return from
}

// changeLevels tries, one after the other, the other categories and the neighbouring integers.
func (s *suggester) changeLevels(best candidate) candidate {
	type change struct {
		side  int
		level float64
	}
	var changes []change
	for d, side := range s.model.sides {
		if side.Levels == nil || !s.isFree(d) {
			continue
		}
		own := nearestLevel(side.Levels, best.position[d])
		for i, level := range side.Levels {
			isNeighbour := i == own-1 || i == own+1
			if isNeighbour || (side.IsCategorical && i != own) {
				changes = append(changes, change{d, level})
			}
		}
	}
	s.random.Shuffle(len(changes), func(i, j int) { changes[i], changes[j] = changes[j], changes[i] })
	for _, c := range changes[:min(len(changes), maxLevelChanges)] {
		position := slices.Clone(best.position)
		position[c.side] = c.level
		for _, other := range s.appendAdmitted(nil, position) {
			best = better(best, other)
		}
	}
	return best
}

func better(a, b candidate) candidate {
	if b.promise > a.promise {
		return b
	}
	return a
}
