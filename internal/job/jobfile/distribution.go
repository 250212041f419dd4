// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"math"
	"slices"
	"sort"
	"strconv"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// quantileParts is the number of equally likely parts by which a spec describes a distribution.
	quantileParts = 256
	// normalReach is how many standard deviations from its mean a normal distribution ends.
	normalReach = 3.5
	// maxBetaShape keeps the series of betaCDF short.
	maxBetaShape = 1e4
)

func readPositive(d *decoder, n *node, path string) float64 {
	v, ok := d.number(n, path)
	if ok && v <= 0 {
		d.errorf(n, path, "", "%s must be above 0, not %s", path, n.describe())
	}
	return v
}

func readNormal(d *decoder, n *node, path string, a *axisReader) {
	setQuantiles(a.p, volleyv1.Scale_SCALE_LINEAR, readNormalQuantile(d, n, path))
}

func readLogNormal(d *decoder, n *node, path string, a *axisReader) {
	normal := readNormalQuantile(d, n, path)
	setQuantiles(a.p, volleyv1.Scale_SCALE_LOG, func(p float64) float64 { return math.Exp(normal(p)) })
}

// readNormalQuantile returns the quantile function for a list of mean and standard deviation.
func readNormalQuantile(d *decoder, n *node, path string) func(p float64) float64 {
	var mean, deviation float64
	if d.tuple(n, path, 2, 2, "[0, 1]") {
		mean, _ = d.number(n.items[0], indexPath(path, 0))
		deviation = readPositive(d, n.items[1], indexPath(path, 1))
	}
	return func(p float64) float64 {
		return mean + deviation*min(max(math.Sqrt2*math.Erfinv(2*p-1), -normalReach), normalReach)
	}
}

func readBeta(d *decoder, n *node, path string, axis *axisReader) {
	if !d.tuple(n, path, 2, 2, "[2, 5]") {
		return
	}
	a, b := readPositive(d, n.items[0], indexPath(path, 0)), readPositive(d, n.items[1], indexPath(path, 1))
	if max(a, b) > maxBetaShape {
		d.errorf(n, path, "use a normal distribution", "%s: a and b may be at most %.0f", path, maxBetaShape)
	}
	if d.failed() {
		return
	}
	setQuantiles(axis.p, volleyv1.Scale_SCALE_LINEAR, func(p float64) float64 {
		const steps, tail = 1 << 30, 0.0002 // as much is cut off as of a normal distribution
		p = min(max(p, tail), 1-tail)
		return float64(sort.Search(steps, func(i int) bool { return betaCDF(float64(i)/steps, a, b) >= p })) / steps
	})
}

// betaCDF is the regularized incomplete beta function, by its hypergeometric series.
func betaCDF(x, a, b float64) float64 {
	isMirrored := x > (a+1)/(a+b+2) // the terms shrink from the start only below that
	if isMirrored {
		x, a, b = 1-x, b, a
	}
	sum := 0.0
	for n, term := 0.0, 1.0; term > 1e-15*sum; n++ {
		sum += term
		term *= x * (a + b + n) / (a + 1 + n)
	}
	gammaA, _ := math.Lgamma(a)
	gammaB, _ := math.Lgamma(b)
	gammaAB, _ := math.Lgamma(a + b)
	p := sum / a * math.Exp(a*math.Log(x)+b*math.Log1p(-x)+gammaAB-gammaA-gammaB)
	if isMirrored {
		return 1 - p
	}
	return p
}

// setQuantiles gives a parameter the distribution with this quantile function.
func setQuantiles(p *volleyv1.Param, scale volleyv1.Scale, quantile func(p float64) float64) {
	all := make([]float64, quantileParts+1)
	for i := range all {
		all[i] = withoutLastDigits(quantile(float64(i) / quantileParts))
	}
	p.Axis = &volleyv1.Param_FloatRange{FloatRange: &volleyv1.FloatRange{Min: all[0], Max: all[quantileParts], Scale: scale, Quantiles: all[1:quantileParts]}}
}

// withoutLastDigits rounds a computed number, so that a file has the same points on all machines.
func withoutLastDigits(f float64) float64 {
	rounded, _ := strconv.ParseFloat(strconv.FormatFloat(f, 'g', 10, 64), 64) // it reads all that FormatFloat writes
	return rounded
}

// refuseDistributions reports the keys of parameters that mean nothing to a sampler that does not draw.
func refuseDistributions(d *decoder, params *node, path string) {
	if params == nil {
		return
	}
	for _, param := range params.entries {
		for _, key := range param.val.keys() {
			if slices.Contains([]string{"normal", "logNormal", "beta", "multipleOf", "weights"}, key.text) {
				at := keyPath(keyPath(path, param.key.text), key.text)
				d.errorf(key, at, "write `sampler: random`, `sobol`, `lhs`, `gp` or `tpe`", "%s needs a sampler that draws its points", at)
			}
		}
	}
}
