// SPDX-License-Identifier: Apache-2.0

package gp

import "math"

const sqrt5 = 2.23606797749979

// Side is a parameter, as a side of the cube from 0 to 1.
type Side struct {
	// IsCategorical is set if its values have no order.
	IsCategorical bool
	// Levels are the positions of its values, ascending; nil: any position is one.
	Levels []float64
}

// kernel is the covariance of the losses at two positions. It is the sum of two Matérn 5/2 parts. The joint part is
// over all sides. The additive part has a term for each side, and lets a trial teach about each of its values alone.
type kernel struct {
	sides []Side
	// rates has, by side, √5 over its length scale in the joint part.
	rates []float64
	// additiveRatio turns a rate into that of the additive part.
	additiveRatio float64
	// jointVariance is that of its part, and termVariance that of one term of the additive part.
	jointVariance, termVariance float64
	// categoryDecay has, by side, the exponential factor of the additive term of two different categories.
	categoryDecay []float64
}

// site is a position with what makes its covariances cheap.
type site struct {
	position []float64
	// rise and fall are exp(±rate·position) of the additive part. With them a pair of sites needs no exp for each side.
	rise, fall []float64
}

func newKernel(sides []Side, rates []float64, additiveRatio, jointVariance, additiveVariance float64) *kernel {
	k := &kernel{sides: sides, rates: rates, additiveRatio: additiveRatio, jointVariance: jointVariance, termVariance: additiveVariance / float64(len(sides))}
	for _, rate := range rates {
		k.categoryDecay = append(k.categoryDecay, math.Exp(-rate*additiveRatio))
	}
	return k
}

func (k *kernel) newSite(position []float64) site {
	both := make([]float64, 2*len(position))
	s := site{position, both[:len(position)], both[len(position):]}
	for d, x := range position {
		s.rise[d] = math.Exp(k.rates[d] * k.additiveRatio * (x - 0.5))
		s.fall[d] = 1 / s.rise[d]
	}
	return s
}

// variance is the covariance of a site with itself.
func (k *kernel) variance() float64 { return k.jointVariance + k.termVariance*float64(len(k.sides)) }

// gap returns how far a lies above b on a side, and exp(-rate·distance) of the additive part. Different categories are 1 apart.
func (k *kernel) gap(a, b *site, d int) (gap, decay float64) {
	gap = a.position[d] - b.position[d]
	if gap != 0 && k.sides[d].IsCategorical {
		return 1, k.categoryDecay[d]
	}
	return gap, min(a.rise[d]*b.fall[d], a.fall[d]*b.rise[d])
}

func (k *kernel) covariance(a, b *site) float64 {
	var squares, terms float64
	for d, rate := range k.rates {
		gap, decay := k.gap(a, b, d)
		r := math.Abs(gap) * rate
		squares += r * r
		terms += maternFactor(r*k.additiveRatio) * decay
	}
	r := math.Sqrt(squares)
	return k.jointVariance*maternFactor(r)*math.Exp(-r) + k.termVariance*terms
}

// maternFactor times exp(-r) is the Matérn 5/2 correlation at the scaled distance r.
func maternFactor(r float64) float64 { return 1 + r + r*r*(1.0/3) }

// jointPart returns that part of the covariance, and its slope: the derivative by the scaled distance r is -r·slope.
func (k *kernel) jointPart(a, b *site) (part, slope float64) {
	squares := 0.0
	for d, rate := range k.rates {
		gap, _ := k.gap(a, b, d)
		squares += gap * gap * rate * rate
	}
	r := math.Sqrt(squares)
	decay := k.jointVariance * math.Exp(-r)
	return maternFactor(r) * decay, (1 + r) * decay * (1.0 / 3)
}

// addPositionGradient adds weight times the derivative of the covariance by the position of a. That of a category means nothing.
func (k *kernel) addPositionGradient(gradient []float64, weight float64, a, b *site) {
	_, jointSlope := k.jointPart(a, b)
	for d, rate := range k.rates {
		gap, decay := k.gap(a, b, d)
		termRate := rate * k.additiveRatio
		termSlope := k.termVariance * (1 + math.Abs(gap)*termRate) * decay * (1.0 / 3)
		gradient[d] -= weight * gap * (jointSlope*rate*rate + termSlope*termRate*termRate)
	}
}

// addSettingGradient adds weight times the derivatives of the covariance by the settings of the kernel.
func (k *kernel) addSettingGradient(gradient settings, weight float64, a, b *site) {
	joint, jointSlope := k.jointPart(a, b)
	var terms, termSlopes float64
	for d, rate := range k.rates {
		gap, decay := k.gap(a, b, d)
		r := math.Abs(gap) * rate
		termR := r * k.additiveRatio
		termSlope := k.termVariance * (1 + termR) * decay * termR * termR * (1.0 / 3)
		terms += maternFactor(termR) * decay
		termSlopes += termSlope
		gradient[firstLength+d] += weight * (jointSlope*r*r + termSlope)
	}
	gradient[jointVariance] += weight * joint
	gradient[additiveVariance] += weight * k.termVariance * terms
	gradient[additiveLength] += weight * termSlopes
}
