// SPDX-License-Identifier: Apache-2.0

package tpe

import (
	"math"
	"math/rand/v2"

	"github.com/volley-batch/volley/sharding"
)

// kernel is a density on one side of the cube, around the value of a trial. The zero kernel is uniform.
type kernel struct {
	value sharding.Interval
	// width is the standard deviation of a normal kernel; 0: it is categorical.
	width float64
	// stays is the probability that a categorical kernel gives its value, and no uniform draw.
	stays float64
	// logPeak is the logarithm of the density at the value, and logElsewhere that at other categories.
	logPeak, logElsewhere float64
}

// newNormalKernel returns a normal distribution that is cut off at 0 and 1.
func newNormalKernel(value sharding.Interval, width float64) kernel {
	inside := (math.Erf((1-middle(value))/width/math.Sqrt2) + math.Erf(middle(value)/width/math.Sqrt2)) / 2
	return kernel{value: value, width: width, logPeak: -math.Log(inside * width * math.Sqrt2 * math.SqrtPi)}
}

// newCategoricalKernel returns a kernel that keeps to its value the more, the more trials there are for each category.
func newCategoricalKernel(value sharding.Interval, trials int) kernel {
	expected := (value.High - value.Low) * float64(trials+1)
	return kernel{value: value, stays: expected / (expected + 1), logPeak: math.Log(float64(trials+2) / (expected + 1)), logElsewhere: -math.Log1p(expected)}
}

func (k kernel) drawPosition(random *rand.Rand) float64 {
	for k.width > 0 { // at least a third of the draws lie inside
		x := middle(k.value) + k.width*random.NormFloat64()
		if 0 <= x && x < 1 {
			return x
		}
	}
	if random.Float64() < k.stays {
		return middle(k.value)
	}
	return random.Float64()
}

func (k kernel) logAt(at sharding.Interval) float64 {
	switch {
	case k.width > 0:
		z := (middle(at) - middle(k.value)) / k.width
		return k.logPeak - z*z/2
	case at == k.value:
		return k.logPeak
	}
	return k.logElsewhere
}

func middle(i sharding.Interval) float64 { return (i.Low + i.High) / 2 }
