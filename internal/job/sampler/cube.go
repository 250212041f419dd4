// SPDX-License-Identifier: Apache-2.0

package sampler

import (
	"cmp"
	"math"
	"math/rand/v2"
	"slices"

	"github.com/volley-batch/volley/internal/job/sampler/gp"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

const (
	// maxLevels is the number of values above which a range counts as continuous.
	maxLevels = 256
	// absentNumber and absentCategory are where a point lies on the side of a parameter that it lacks. No category lies at 0.
	absentNumber   = 0.5
	absentCategory = 0
	// rarestTries is the number of random values of metric.per among which the rarest is taken.
	rarestTries = 200
)

// cube has the parameters of a sweep that vary from trial to trial, as the sides of a Gaussian process.
type cube struct {
	sweep *volleyv1.Sweep
	sides []gp.Side
	// params has, by side, the number of its parameter.
	params []int
	// intervals has, by side, that of each level.
	intervals [][]sharding.Interval
}

func newCube(sweep *volleyv1.Sweep, space sharding.SearchSpace) *cube {
	c := &cube{sweep: sweep}
	for p, isList := range space.Categorical() {
		param := sweep.GetParams()[p]
		if param.GetRepeat() > 0 {
			continue
		}
		side := gp.Side{IsCategorical: isList && !areSortedNumbers(param.GetChoices().GetValues())}
		intervals := space.Levels(p, maxLevels)
		for _, at := range intervals {
			side.Levels = append(side.Levels, middle(at))
		}
		c.sides = append(c.sides, side)
		c.params = append(c.params, p)
		c.intervals = append(c.intervals, intervals)
	}
	return c
}

// areSortedNumbers is true for a list such as 16, 32, 64, whose neighbours are likely to give similar results.
func areSortedNumbers(values []*volleyv1.Value) bool {
	var numbers []float64
	for _, v := range values {
		value := sharding.ValueOf(v)
		if value.Kind() != sharding.KindInt && value.Kind() != sharding.KindFloat {
			return false
		}
		numbers = append(numbers, value.Float())
	}
	return slices.IsSorted(numbers) || slices.IsSortedFunc(numbers, func(a, b float64) int { return cmp.Compare(b, a) })
}

func middle(at sharding.Interval) float64 { return (at.Low + at.High) / 2 }

// positionOf returns the position of a trial, from what Locate says of it.
func (c *cube) positionOf(trial []sharding.Interval) []float64 {
	position := make([]float64, len(c.sides))
	for d, p := range c.params {
		position[d] = middle(trial[p])
		if trial[p] == (sharding.Interval{}) {
			position[d] = c.absentAt(d)
		}
	}
	return position
}

func (c *cube) absentAt(d int) float64 {
	if c.sides[d].IsCategorical {
		return absentCategory
	}
	return absentNumber
}

// markAbsent moves the position of a point to where positionOf puts it, on the sides that it lacks.
func (c *cube) markAbsent(position []float64, point sharding.Point) {
	for d, p := range c.params {
		if param := c.sweep.GetParams()[p]; param.GetWhen() != "" {
			if _, ok := point.Get(param.GetName()); !ok {
				position[d] = c.absentAt(d)
			}
		}
	}
}

// inSpace returns a position as PointAt takes it, with a side for each repeat.
func (c *cube) inSpace(position []float64) []float64 {
	all := make([]float64, len(c.sweep.GetParams()))
	for d, p := range c.params {
		all[p] = position[d]
	}
	return all
}

// spreadPosition returns a position that lies, on each side, where trials are missing. So many of them as there are strata
// make a Latin hypercube, also if some were given or adopted.
func (c *cube) spreadPosition(random *rand.Rand, trials [][]float64, strata int) []float64 {
	position := make([]float64, len(c.sides))
	for d, parts := range c.intervals {
		if parts == nil || len(parts) > strata {
			parts = make([]sharding.Interval, strata)
			for i := range parts {
				parts[i] = sharding.Interval{Low: float64(i) / float64(strata), High: float64(i+1) / float64(strata)}
			}
		}
		part := drawLackingPart(random, parts, trials, d, strata)
		position[d] = part.Low + random.Float64()*(part.High-part.Low)
	}
	return position
}

// drawLackingPart draws a part of side d, by how many trials it lacks of its share of a total.
func drawLackingPart(random *rand.Rand, parts []sharding.Interval, trials [][]float64, d, total int) (drawn sharding.Interval) {
	counts := make([]float64, len(parts))
	for _, position := range trials {
		i, _ := slices.BinarySearchFunc(parts, position[d], func(part sharding.Interval, x float64) int { return cmp.Compare(part.High, x) })
		counts[min(i, len(parts)-1)]++
	}
	sum := 0.0
	for i, part := range parts {
		lack := max((part.High-part.Low)*float64(total)-counts[i], 0)
		sum += lack
		if random.Float64()*sum < lack {
			drawn = part
		}
	}
	return drawn
}

// rarestValues returns positions, by side, for those of the named parameters that have levels. Few trials have them all,
// and some admitted position does.
func (c *cube) rarestValues(random *rand.Rand, trials [][]float64, names []string, admit func([]float64) bool) (rarest map[int]float64) {
	var named []int
	for d, p := range c.params {
		if c.sides[d].Levels != nil && slices.Contains(names, sharding.WrittenName(c.sweep.GetParams()[p])) {
			named = append(named, d)
		}
	}
	fewest := math.MaxInt
	for range rarestTries {
		values := make([]float64, len(c.sides))
		for d, side := range c.sides {
			values[d] = random.Float64()
			if side.Levels != nil {
				values[d] = side.Levels[random.IntN(len(side.Levels))]
			}
		}
		if !admit(values) {
			continue
		}
		count := 0
		for _, position := range trials {
			if !slices.ContainsFunc(named, func(d int) bool { return position[d] != values[d] }) {
				count++
			}
		}
		if count < fewest {
			fewest = count
			rarest = map[int]float64{}
			for _, d := range named {
				rarest[d] = values[d]
			}
		}
	}
	return rarest
}
