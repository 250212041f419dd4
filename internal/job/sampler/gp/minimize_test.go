// SPDX-License-Identifier: Apache-2.0

package gp

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
)

func TestMinimizeStaysInItsBox(t *testing.T) {
	t.Parallel()
	rosenbrock := func(x, gradient []float64) float64 {
		valley := x[1] - x[0]*x[0]
		gradient[0] = -400*valley*x[0] - 2*(1-x[0])
		gradient[1] = 200 * valley
		return 100*valley*valley + (1-x[0])*(1-x[0])
	}
	for name, tt := range map[string]struct {
		within box
		want   []float64
	}{
		"inside":     {box{[]float64{-2, -2}, []float64{2, 2}}, []float64{1, 1}},
		"at a bound": {box{[]float64{-2, -2}, []float64{0.5, 2}}, []float64{0.5, 0.25}},
		"one fixed":  {box{[]float64{-0.5, -2}, []float64{-0.5, 2}}, []float64{-0.5, 0.25}},
		"all fixed":  {box{[]float64{-0.5, 1}, []float64{-0.5, 1}}, []float64{-0.5, 1}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			got, _ := minimize(rosenbrock, []float64{-0.5, 1}, tt.within, descent{maxSteps: 200, firstStep: 0.1, leastGain: 1e-12})
			if diff := cmp.Diff(tt.want, got, cmpopts.EquateApprox(0, 1e-3)); diff != "" {
				t.Error(diff)
			}
		})
	}
}
