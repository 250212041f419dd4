// SPDX-License-Identifier: Apache-2.0

package soak

import (
	"slices"
	"testing"
)

// curve has the samples of one figure, at even intervals.
type curve []float64

// medianOfPart returns the median of part i of n, which ignores the peaks of single jobs and faults.
func (c curve) medianOfPart(i, n int) float64 {
	first := len(c) * i / n
	part := slices.Sorted(slices.Values(c[first:max(len(c)*(i+1)/n, first+1)]))
	return part[len(part)/2]
}

// levelsOff reports whether the last third is at most a tenth, or else noise, above the second. In the first third,
// slots and caches fill.
func (c curve) levelsOff(noise float64) bool {
	second := c.medianOfPart(1, 3)
	return c.medianOfPart(2, 3)-second <= max(noise, second/10)
}

func TestLevelsOff(t *testing.T) {
	t.Parallel()
	const noise = 4
	for name, tc := range map[string]struct {
		samples curve
		want    bool
	}{
		"flat":                 {curve{50, 50, 50, 50, 50, 50, 50, 50, 50}, true},
		"warms up":             {curve{10, 30, 45, 50, 51, 51, 52, 52, 52}, true},
		"saw teeth":            {curve{20, 40, 60, 20, 40, 60, 20, 40, 60}, true},
		"ends with a peak":     {curve{50, 50, 50, 50, 50, 50, 50, 50, 500}, true},
		"small and noisy":      {curve{1, 1, 1, 2, 1, 2, 5, 4, 5}, true},
		"leaks steadily":       {curve{52, 55, 58, 61, 64, 67, 70, 73, 76}, false},
		"leaks late":           {curve{50, 50, 50, 50, 50, 50, 55, 60, 65}, false},
		"leaks below a peak":   {curve{52, 55, 58, 61, 64, 500, 70, 73, 76}, false},
		"saw teeth that climb": {curve{20, 40, 60, 30, 50, 70, 40, 60, 80}, false},
	} {
		if got := tc.samples.levelsOff(noise); got != tc.want {
			t.Errorf("%s: levelsOff = %v, want %v", name, got, tc.want)
		}
	}
}
