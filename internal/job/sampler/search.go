// SPDX-License-Identifier: Apache-2.0

package sampler

import (
	"math/rand/v2"
	"slices"

	"github.com/volley-batch/volley/internal/job/sampler/tpe"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// DefaultStartupPoints is Sweep.startup_points unless a job file says otherwise.
const DefaultStartupPoints = 10

// maxRandomTries bounds the search for a point that is neither excluded nor drawn already.
const maxRandomTries = 10_000

// strategy is what the samplers differ in.
type strategy interface {
	// propose returns a new point for the next trial; false: it finds none, and leaves the choice to chance.
	propose(s *Search, random *rand.Rand, outcomes []outcome) (sharding.Point, bool)
}

// Search draws the points of one sweep. A trial is a point with all its repeats.
type Search struct {
	sweep    *volleyv1.Sweep
	space    sharding.SearchSpace
	strategy strategy
	// per is metric.per.
	per []string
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
	s := &Search{sweep: sweep, space: sharding.SearchSpace{Space: space}, strategy: tpeStrategy{}, drawn: map[sharding.ID]bool{}}
	if sweep.GetSampler() == volleyv1.Sampler_SAMPLER_GP {
		s.strategy = &gpStrategy{cube: newCube(sweep, s.space)}
	}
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

// SetPer names the parameters of metric.per, each of whose values is to get its own best point.
func (s *Search) SetPer(names []string) { s.per = names }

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
	point, found := s.strategy.propose(s, random, combineRepeats(results, int(s.space.Repeats()), len(s.trials)))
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

// isStarting reports whether the next trial is one of the startup points, which no result may influence.
func (s *Search) isStarting() bool { return uint64(len(s.trials)) < s.sweep.GetStartupPoints() }

// randomPoint repeats a point only if it finds no other.
func (s *Search) randomPoint(random *rand.Rand) sharding.Point {
	uniform := tpe.NewDensity(nil, s.space.Categorical())
	for range maxRandomTries {
		if point, ok := s.newPointAt(uniform.DrawPosition(random)); ok {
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
