// SPDX-License-Identifier: Apache-2.0

package gp

import "math"

// farTail is the standard score below which the normal distribution is taken from its asymptotic series.
const farTail = -20

// logExpectedImprovement is the logarithm of how far a value is expected to lie below best. Unlike the improvement itself,
// it has a slope everywhere (Ament et al.: Unexpected improvements to expected improvement, 2023).
func logExpectedImprovement(best float64) criterion {
	return func(mean, variance float64) (value, byMean, byVariance float64) {
		deviation := math.Sqrt(variance)
		z := (best - mean) / deviation
		logScale, below, density := normalAt(z)
		gain := z*below + density // in deviations
		if z < farTail {          // the sum has cancelled
			gain = (1 - 3/(z*z)) / (z * z)
		}
		return logScale + math.Log(gain*deviation), -below / (gain * deviation), density / (2 * gain * variance)
	}
}

// logChanceBelow is the logarithm of the probability that a value with so much noise is below a limit.
func logChanceBelow(limit, noise float64) criterion {
	return func(mean, variance float64) (value, byMean, byVariance float64) {
		deviation := math.Sqrt(variance + noise)
		z := (limit - mean) / deviation
		logScale, below, density := normalAt(z)
		return logScale + math.Log(below), -density / (below * deviation), -z * density / (2 * below * (variance + noise))
	}
}

// normalAt returns the standard normal distribution function and density, both divided by exp(logScale) lest they underflow.
func normalAt(z float64) (logScale, below, density float64) {
	logDensity := -z*z/2 - math.Log(math.Sqrt2*math.SqrtPi)
	if z < farTail {
		return logDensity, -(1 - 1/(z*z)) / z, 1
	}
	return 0, math.Erfc(-z/math.Sqrt2) / 2, math.Exp(logDensity)
}
