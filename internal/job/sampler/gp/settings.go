// SPDX-License-Identifier: Apache-2.0

package gp

import "math"

// settings are the logarithms of what is fitted to the losses: the hyperparameters of the process.
type settings []float64

// The indexes of settings. Variances are those of warped losses, whose own is 1.
const (
	jointVariance = iota
	additiveVariance
	// additiveLength is the length scale of a side in the additive part, over that in the joint part.
	additiveLength
	noiseVariance
	// warpOffset is the offset of warp.
	warpOffset
	// firstLength is followed by the length scale of each further side.
	firstLength
)

// prior is a log-normal belief about a setting, cut off at two values.
type prior struct {
	median float64
	// spread is the standard deviation of the logarithm.
	spread      float64
	least, most float64
}

// listPriors returns one for each setting.
func listPriors(sides []Side) []prior {
	priors := []prior{
		jointVariance:    {median: 0.6, spread: 1.5, least: 1e-4, most: 1e3},
		additiveVariance: {median: 0.6, spread: 1.5, least: 1e-6, most: 1e3},
		additiveLength:   {median: 1 / math.Sqrt(float64(len(sides))), spread: 0.7, least: 0.05, most: 2},
		noiseVariance:    {median: 1e-3, spread: 3, least: 1e-8, most: 2},
		warpOffset:       {median: 0.5, spread: 1.5, least: 0.01, most: 100},
	}
	for _, side := range sides {
		// Distances in a cube grow with the root of its dimensions, and so should length scales (Hvarfner et al.: Vanilla
		// Bayesian optimization performs great in high dimensions, 2024).
		length := prior{median: 0.35 * math.Sqrt(float64(len(sides))), spread: 0.8, least: 0.04, most: 100}
		if side.IsCategorical {
			length.median *= 2 // its values are as far apart as the ends of a range
		}
		priors = append(priors, length)
	}
	return priors
}

func (s settings) newKernel(sides []Side) *kernel {
	rates := make([]float64, len(sides))
	for d := range rates {
		rates[d] = sqrt5 * math.Exp(-s[firstLength+d])
	}
	return newKernel(sides, rates, math.Exp(-s[additiveLength]), math.Exp(s[jointVariance]), math.Exp(s[additiveVariance]))
}
