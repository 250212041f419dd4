// SPDX-License-Identifier: Apache-2.0

package gp

import (
	"math"
	"slices"

	"gonum.org/v1/gonum/floats"
)

const (
	// leastVariance, as a part of the kernel's, keeps rounding errors from making a variance negative.
	leastVariance = 1e-12
	// beliefNoise is the most noise of a believed value. With that of real ones, noisy trials that run together would crowd.
	beliefNoise = 1e-9
)

// process is a Gaussian process that has seen values at some sites.
type process struct {
	kernel *kernel
	noise  float64 // the variance of a value that was seen
	// level is the mean far from all sites.
	level float64
	// sites begin with those of the values. At the others it believes its own mean, which only lowers the variance.
	sites []site
	// factor has the rows of the lower Cholesky factor of the covariances of the sites.
	factor [][]float64
	// weights has one for each value.
	weights []float64
}

// newProcess takes the worst value for its level if it is wary, and otherwise the most likely one.
func newProcess(k *kernel, noise float64, positions [][]float64, values []float64, isWary bool) *process {
	p := &process{kernel: k, noise: noise, level: slices.Max(values)}
	for _, position := range positions {
		p.addSite(position, noise)
	}
	p.weights = p.solveUpper(p.solveLower(slices.Clone(values)))
	ofOnes := p.solveUpper(p.solveLower(ones(len(values))))
	if !isWary {
		p.level = sum(p.weights) / sum(ofOnes)
	}
	floats.AddScaled(p.weights, -p.level, ofOnes)
	return p
}

// believing returns the process as if it had also seen its own mean at some positions.
func (p *process) believing(positions [][]float64) *process {
	more := *p
	more.sites = slices.Clip(p.sites)
	more.factor = slices.Clip(p.factor)
	for _, position := range positions {
		more.addSite(position, min(p.noise, beliefNoise))
	}
	return &more
}

func (p *process) addSite(position []float64, noise float64) {
	at := p.kernel.newSite(position)
	row := p.solveLower(p.covariances(&at))
	p.factor = append(p.factor, append(row, math.Sqrt(p.varianceLeft(row)+noise)))
	p.sites = append(p.sites, at)
}

func (p *process) covariances(at *site) []float64 {
	list := make([]float64, len(p.sites), len(p.sites)+1)
	for i := range p.sites {
		list[i] = p.kernel.covariance(at, &p.sites[i])
	}
	return list
}

// varianceLeft is the variance at a site, from solveLower of its covariances.
func (p *process) varianceLeft(explained []float64) float64 {
	return max(p.kernel.variance()-floats.Dot(explained, explained), leastVariance*p.kernel.variance())
}

// solveLower divides v by the factor, in place.
func (p *process) solveLower(v []float64) []float64 {
	for i, row := range p.factor {
		v[i] = (v[i] - floats.Dot(row[:i], v[:i])) / row[i]
	}
	return v
}

// solveUpper divides v by the transposed factor, in place.
func (p *process) solveUpper(v []float64) []float64 {
	for i, row := range slices.Backward(p.factor) {
		v[i] /= row[i]
		floats.AddScaled(v[:i], -v[i], row[:i])
	}
	return v
}

func (p *process) meanOf(covariances []float64) float64 {
	return p.level + floats.Dot(p.weights, covariances[:len(p.weights)])
}

func (p *process) meanAt(position []float64) float64 {
	at := p.kernel.newSite(position)
	return p.meanOf(p.covariances(&at))
}

// criterion rates a normal distribution. It also returns its derivatives by the two arguments.
type criterion func(mean, variance float64) (value, byMean, byVariance float64)

// rate applies a criterion to the belief about a position, without noise. It adds the gradient, unless that is nil.
func (p *process) rate(position []float64, judge criterion, gradient []float64) float64 {
	at := p.kernel.newSite(position)
	covariances := p.covariances(&at)
	mean := p.meanOf(covariances)
	explained := p.solveLower(covariances)
	value, byMean, byVariance := judge(mean, p.varianceLeft(explained))
	if gradient == nil {
		return value
	}
	byCovariance := p.solveUpper(explained)
	floats.Scale(-2*byVariance, byCovariance)
	floats.AddScaled(byCovariance[:len(p.weights)], byMean, p.weights)
	for i := range p.sites {
		p.kernel.addPositionGradient(gradient, byCovariance[i], &at, &p.sites[i])
	}
	return value
}
