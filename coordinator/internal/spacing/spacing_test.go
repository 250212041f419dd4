// SPDX-License-Identifier: Apache-2.0

package spacing

import (
	"math"
	"testing"
	"time"
)

func near(a, b float64) bool { return math.Abs(a-b) <= 0.01*math.Abs(b) }

func TestBest(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		hold    time.Duration
		perHour float64
		want    time.Duration
	}{
		{30 * time.Second, 0.4, 12*time.Minute + 15*time.Second},
		{2 * time.Second, 0.4, 190 * time.Second},
		{5 * time.Minute, 0.01, 4*time.Hour + 5*time.Minute},
		{time.Hour, 1, time.Hour}, // all of it would be lost
		{time.Minute, 0, 0},
		{0, 1, 0},
		{time.Minute, 1e-30, math.MaxInt64},
	} {
		got := OptimalInterval(tt.hold, tt.perHour)
		if !near(float64(got), float64(tt.want)) {
			t.Errorf("%v and %v an hour: %v, want %v", tt.hold, tt.perHour, got, tt.want)
		}
		if tt.want == 0 || tt.hold.Hours()*tt.perHour > 0.5 || tt.want == math.MaxInt64 {
			continue
		}
		for _, other := range []time.Duration{got / 2, got * 2} {
			if Overhead(tt.hold, other, tt.perHour) <= Overhead(tt.hold, got, tt.perHour) {
				t.Errorf("%v and %v an hour: %v costs less than %v", tt.hold, tt.perHour, other, got)
			}
		}
	}
}

// TestRepeated has figures that were simulated for 0.4 losses in an hour.
func TestRepeated(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		length time.Duration
		want   float64
	}{{10 * time.Minute, 0.034}, {time.Hour, 0.23}, {4 * time.Hour, 1.47}, {0, 0}} {
		got := Rework(tt.length, 0.4)
		if math.Abs(got-tt.want) > 0.005 {
			t.Errorf("%v: %.3f, want %.3f", tt.length, got, tt.want)
		}
		if back := LengthForRework(got, 0.4); !near(float64(back), float64(tt.length)) {
			t.Errorf("%.3f is that of %v, want %v", got, back, tt.length)
		}
	}
	if d := LengthForRework(0.05, 0.4); d < 14*time.Minute || d > 15*time.Minute {
		t.Errorf("a twentieth is done again of tasks of %v, want 14.5m", d)
	}
	if LengthForRework(0.05, 0) != 0 || Rework(time.Hour, 0) != 0 {
		t.Error("without losses something is lost")
	}
	if r := Rework(1e6*time.Hour, 1); !math.IsInf(r, 1) {
		t.Errorf("a century: %v", r)
	}
}
