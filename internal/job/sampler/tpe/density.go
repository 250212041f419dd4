// SPDX-License-Identifier: Apache-2.0

package tpe

import (
	"cmp"
	"math"
	"math/rand/v2"
	"slices"

	"github.com/volley-batch/volley/sharding"
)

const (
	// recentTrials count fully. Older ones count less and less, so that an early bad result closes no region for good.
	recentTrials = 25
	// narrowest is the least width of a kernel, as a fraction of its side.
	narrowest = 0.01
)

// Density is a mixture over the cube: one component around each trial, and a uniform one.
type Density struct {
	// components has a kernel for each parameter.
	components [][]kernel
	weights    []float64
	total      float64 // of weights
}

// NewDensity estimates where some trials lie, which are in the order of their drawing.
func NewDensity(trials [][]sharding.Interval, categorical []bool) Density {
	var d Density
	for t := range len(trials) + 1 {
		weight := min(1, float64(t+1)/float64(max(1, len(trials)-recentTrials)))
		d.components, d.weights, d.total = append(d.components, make([]kernel, len(categorical))), append(d.weights, weight), d.total+weight
	}
	for p := range categorical {
		var having []int // the trials with this parameter
		for t := range trials {
			if trials[t][p] != (sharding.Interval{}) {
				having = append(having, t)
			}
		}
		slices.SortFunc(having, func(a, b int) int { return cmp.Compare(trials[a][p].Low, trials[b][p].Low) })
		for n, t := range having {
			at := trials[t][p]
			if categorical[p] {
				d.components[t][p] = newCategoricalKernel(at, len(having))
				continue
			}
			// A kernel reaches to the farther of its neighbours, so it narrows where trials gather.
			left, right := trials[having[max(n-1, 0)]][p], trials[having[min(n+1, len(having)-1)]][p]
			least := max(narrowest, 1/float64(len(having)+2), (at.High-at.Low)/2)
			d.components[t][p] = newNormalKernel(at, max(least, middle(at)-middle(left), middle(right)-middle(at)))
		}
	}
	return d
}

// DrawPosition returns a random position in the cube.
func (d Density) DrawPosition(random *rand.Rand) []float64 {
	c := 0
	for left := random.Float64() * d.total; c < len(d.weights)-1 && left >= d.weights[c]; c++ {
		left -= d.weights[c]
	}
	position := make([]float64, len(d.components[c]))
	for p, k := range d.components[c] {
		position[p] = k.drawPosition(random)
	}
	return position
}

// LogAt is the logarithm of the density at a point, over the parameters that the point has.
func (d Density) LogAt(point []sharding.Interval) float64 {
	logs := make([]float64, len(d.components))
	for c, kernels := range d.components {
		for p, at := range point {
			if at != (sharding.Interval{}) {
				logs[c] += kernels[p].logAt(at)
			}
		}
	}
	largest, sum := slices.Max(logs), 0.0
	for c, l := range logs {
		sum += d.weights[c] * math.Exp(l-largest) // with many parameters, exp(l) would overflow
	}
	return largest + math.Log(sum/d.total)
}
