// SPDX-License-Identifier: Apache-2.0

package tpe

import (
	"cmp"
	"math"
	"math/rand/v2"
	"slices"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// DefaultStartupPoints is Sweep.startup_points unless a job file says otherwise.
const DefaultStartupPoints = 10

const (
	// candidates are compared for each point.
	candidates = 24
	// maxGood and maxRest bound the two groups of trials, and so the time of a draw. The newest of the rest count.
	maxGood, maxRest = 25, 500
	// maxRandomTries bounds the search for a point that is neither excluded nor drawn already.
	maxRandomTries = 10_000
)

// Result is what has become of a task. It is zero while the task waits or runs, and if it has failed or reported no number.
type Result struct {
	HasLoss bool
	// Loss is its score, negated if higher is better.
	Loss float64
	// StoppedAt is the step at which a stop rule has ended it; 0: it has run to its end.
	StoppedAt uint64
	// Value is that of metric.per. Only losses of one value are compared.
	Value string
}

// Search draws the points of one sweep. A trial is a point with all its repeats.
type Search struct {
	sweep *volleyv1.Sweep
	space sharding.SearchSpace
	// starts are the points of the first trials.
	starts []sharding.Point
	trials [][]sharding.Interval
	drawn  map[sharding.ID]bool
}

// NewSearch returns a search that continues after the points of a job's first tasks.
func NewSearch(sweep *volleyv1.Sweep, points []string) (*Search, error) {
	space, err := sharding.NewSpace(sweep)
	if err != nil {
		return nil, err
	}
	s := &Search{sweep: sweep, space: sharding.SearchSpace{Space: space}, drawn: map[sharding.ID]bool{}}
	s.starts = s.space.StartPoints()
	for repeats := range slices.Chunk(points, int(s.space.Repeats())) {
		point, err := s.space.ParsePoint(repeats[0])
		if err != nil {
			return nil, err
		}
		s.addTrial(point)
	}
	return s, nil
}

// Tasks is the number of tasks that have a point.
func (s *Search) Tasks() int { return len(s.trials) * int(s.space.Repeats()) }

// HasStartPointLeft reports whether the next trial is a given one. Those have to be drawn before any is adopted.
func (s *Search) HasStartPointLeft() bool { return len(s.trials) < len(s.starts) }

// DrawTrial returns the points of the tasks of the next trial, as JSON objects. results are by task, and may end early.
func (s *Search) DrawTrial(results []Result) []string {
	if s.HasStartPointLeft() {
		start := s.starts[len(s.trials)]
		s.addTrial(start)
		return s.space.FormatRepeats(start)
	}
	random := rand.New(rand.NewPCG(s.sweep.GetSeed(), uint64(len(s.trials))))
	point, found := s.bestCandidate(random, results)
	if !found {
		point = s.randomPoint(random)
	}
	s.addTrial(point)
	return s.space.FormatRepeats(point)
}

// AdoptTrial is DrawTrial for a point of another search. It returns nothing if this one has the point, or could not draw it.
func (s *Search) AdoptTrial(text string) []string {
	point, err := s.space.ParsePoint(text)
	if err != nil {
		return nil
	}
	repeats := s.space.FormatRepeats(point)
	point, _ = s.space.ParsePoint(repeats[0]) // it has just been written
	if s.drawn[sharding.ParamsIdentity(point)] {
		return nil
	}
	if _, ok := s.space.Locate(point); !ok {
		return nil
	}
	s.addTrial(point)
	return repeats
}

func (s *Search) addTrial(point sharding.Point) {
	at, _ := s.space.Locate(point)
	s.trials = append(s.trials, at)
	s.drawn[sharding.ParamsIdentity(point)] = true
}

// bestCandidate finds none at the start, while no trial has a result, and if no candidate is new.
func (s *Search) bestCandidate(random *rand.Rand, results []Result) (best sharding.Point, found bool) {
	goodTrials, otherTrials := s.divideTrials(results)
	if uint64(len(s.trials)) < s.sweep.GetStartupPoints() || len(goodTrials) == 0 {
		return best, false
	}
	good, rest := newDensity(goodTrials, s.space.Categorical()), newDensity(otherTrials, s.space.Categorical())
	bestGain := math.Inf(-1)
	for range candidates {
		point, isNew := s.newPointAt(good.drawPosition(random))
		if !isNew {
			continue
		}
		at, _ := s.space.Locate(point)
		gain := good.logAt(at) - rest.logAt(at)
		if gain > bestGain {
			best, bestGain, found = point, gain, true
		}
	}
	return best, found
}

// randomPoint repeats a point only if it finds no other.
func (s *Search) randomPoint(random *rand.Rand) sharding.Point {
	uniform := newDensity(nil, s.space.Categorical())
	for range maxRandomTries {
		if point, ok := s.newPointAt(uniform.drawPosition(random)); ok {
			return point
		}
	}
	point, _ := s.space.At(uint64(s.Tasks()) % s.space.Len()) // the examples of a space are not excluded
	return point
}

func (s *Search) newPointAt(position []float64) (sharding.Point, bool) {
	point, ok := s.space.PointAt(position)
	return point, ok && !s.drawn[sharding.ParamsIdentity(point)]
}

// divideTrials returns the best tenth of the trials, but at most half of those with a result, and the others. Both keep their order.
// With several values, trials count by their rank within their own, and the best of each is good.
func (s *Search) divideTrials(results []Result) (good, rest [][]sharding.Interval) {
	type rankedTrial struct {
		number int
		// reached is the step to which it has come. Losses at different steps cannot be compared.
		reached uint64
		loss    float64
		value   string
		// share is the part of the trials of its value that are better.
		share float64
	}
	var ranked []rankedTrial
	for number, repeats := range slices.Collect(slices.Chunk(results, int(s.space.Repeats()))) {
		trial, count := rankedTrial{number: number, reached: math.MaxUint64}, 0.0
		for _, r := range repeats {
			if r.HasLoss {
				count++
				trial.value = r.Value
				trial.loss += (r.Loss - trial.loss) / count
				trial.reached = min(trial.reached, cmp.Or(r.StoppedAt, math.MaxUint64))
			}
		}
		if count > 0 {
			ranked = append(ranked, trial)
		}
	}
	slices.SortFunc(ranked, func(a, b rankedTrial) int {
		return cmp.Or(cmp.Compare(b.reached, a.reached), cmp.Compare(a.loss, b.loss), cmp.Compare(a.number, b.number))
	})
	sizes := map[string]float64{}
	better := map[string]float64{}
	for _, trial := range ranked {
		sizes[trial.value]++
	}
	for i, trial := range ranked {
		ranked[i].share = better[trial.value] / sizes[trial.value]
		better[trial.value]++
	}
	slices.SortFunc(ranked, func(a, b rankedTrial) int {
		return cmp.Or(cmp.Compare(a.share, b.share), cmp.Compare(a.number, b.number))
	})
	isGood := make([]bool, len(s.trials))
	for _, trial := range ranked[:min(max((len(s.trials)+9)/10, len(sizes)), (len(ranked)+1)/2, maxGood)] {
		isGood[trial.number] = true
	}
	for number, at := range s.trials {
		if isGood[number] {
			good = append(good, at)
		} else {
			rest = append(rest, at)
		}
	}
	return good, rest[max(0, len(rest)-maxRest):]
}
