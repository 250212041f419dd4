// SPDX-License-Identifier: Apache-2.0

package gp

import (
	"math"
	"slices"

	"gonum.org/v1/gonum/blas"
	"gonum.org/v1/gonum/blas/blas64"
	"gonum.org/v1/gonum/floats"
	lapack "gonum.org/v1/gonum/lapack/gonum"
)

// fitSettings returns the most probable settings for losses, as measureExcess gives them.
func fitSettings(sides []Side, positions [][]float64, excess []float64) settings {
	e := newEvidence(sides, positions, excess)
	var start settings
	var within box
	for _, p := range e.priors {
		start = append(start, math.Log(p.median))
		within.low = append(within.low, math.Log(p.least))
		within.high = append(within.high, math.Log(p.most))
	}
	start[noiseVariance] = math.Log(0.01) // from little noise, it would rather explain noise by short length scales
	best, _ := minimize(e.cost, start, within, descent{maxSteps: 30, firstStep: 1, leastGain: 0.02})
	return best
}

// evidence says how well settings explain some losses.
type evidence struct {
	sides     []Side
	positions [][]float64
	excess    []float64
	priors    []prior
	// matrix is room for the covariances of the positions, then their Cholesky factor, then their inverse.
	matrix blas64.Symmetric
}

func newEvidence(sides []Side, positions [][]float64, excess []float64) *evidence {
	n := len(positions)
	return &evidence{sides, positions, excess, listPriors(sides), blas64.Symmetric{Uplo: blas.Upper, N: n, Stride: n, Data: make([]float64, n*n)}}
}

// cost is the negative logarithm of the posterior density of settings, but for a constant.
func (e *evidence) cost(logs, gradient []float64) float64 {
	k := settings(logs).newKernel(e.sides)
	noise := math.Exp(logs[noiseVariance])
	n := len(e.positions)
	sites := make([]site, n)
	for i, position := range e.positions {
		sites[i] = k.newSite(position)
	}
	for i := range sites {
		e.matrix.Data[i*n+i] = k.variance() + noise
		for j := i + 1; j < n; j++ {
			e.matrix.Data[i*n+j] = k.covariance(&sites[i], &sites[j])
		}
	}
	clear(gradient)
	var routines lapack.Implementation // through an interface, the program would link all of LAPACK
	if !routines.Dpotrf(blas.Upper, n, e.matrix.Data, n) {
		return math.Inf(1)
	}
	cost := 0.0
	for i := range n {
		cost += math.Log(e.matrix.Data[i*n+i])
	}
	routines.Dpotri(blas.Upper, n, e.matrix.Data, n) // it fails only for a zero on that diagonal
	inverse := e.matrix

	offset := math.Exp(logs[warpOffset])
	warped, logJacobian := warp(e.excess, offset)
	weights := weighResiduals(inverse, warped)
	cost += floats.Dot(weights, warped)/2 - logJacobian

	for i := range sites {
		own := (inverse.Data[i*n+i] - weights[i]*weights[i]) / 2
		gradient[noiseVariance] += own * noise
		k.addSettingGradient(gradient, own, &sites[i], &sites[i])
		for j := i + 1; j < n; j++ {
			k.addSettingGradient(gradient, inverse.Data[i*n+j]-weights[i]*weights[j], &sites[i], &sites[j])
		}
	}
	const nudge = 1e-5 // the warp is cheap, so a central difference will do
	higher, higherJacobian := warp(e.excess, offset*math.Exp(nudge))
	lower, lowerJacobian := warp(e.excess, offset*math.Exp(-nudge))
	gradient[warpOffset] = (floats.Dot(weights, higher) - floats.Dot(weights, lower) - higherJacobian + lowerJacobian) / (2 * nudge)

	for i, p := range e.priors {
		z := (logs[i] - math.Log(p.median)) / p.spread
		cost += z * z / 2
		gradient[i] += z / p.spread
	}
	return cost
}

// weighResiduals returns the inverse times the values less their most likely constant mean. The weights add up to zero.
func weighResiduals(inverse blas64.Symmetric, values []float64) []float64 {
	times := func(v []float64) []float64 {
		product := make([]float64, len(v))
		blas64.Symv(1, inverse, blas64.Vector{N: len(v), Inc: 1, Data: v}, 0, blas64.Vector{N: len(v), Inc: 1, Data: product})
		return product
	}
	weights := times(values)
	ofOnes := times(ones(len(values)))
	floats.AddScaled(weights, -sum(weights)/sum(ofOnes), ofOnes)
	return weights
}

func ones(n int) []float64 { return slices.Repeat([]float64{1}, n) }

// sum is repeatable. The last bits of floats.Sum depend on the address of the slice.
func sum(v []float64) float64 { return floats.SumCompensated(v) }
