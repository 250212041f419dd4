// SPDX-License-Identifier: Apache-2.0

package render

import (
	"testing"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestTaken(t *testing.T) {
	t.Parallel()
	rate := 0.4
	for want, p := range map[string]*volleyv1.SpotPool{
		"":                   nil,
		"none in 12m00s":     {ObservedMs: 12 * 60_000},
		"2 in 31h":           {ObservedMs: 31*3600_000 + 59*60_000, Taken: 2},
		"0.40/h (12 in 30h)": {ObservedMs: 30 * 3600_000, Taken: 12, TakenPerHour: &rate},
		"1,200 in 3,000h":    {ObservedMs: 3000 * 3600_000, Taken: 1200},
		"1 in 0s":            {Taken: 1},
	} {
		if got := ReclaimRate(p); got != want {
			t.Errorf("%v is %q, want %q", p, got, want)
		}
	}
}

func TestMoney(t *testing.T) {
	t.Parallel()
	for want, v := range map[string]float64{"0.00": 0, "0.000055": 5.512e-5, "0.0031": 0.0031, "0.08": 0.08, "0.41": 0.41, "31.20": 31.2, "1234.50": 1234.5} {
		if got := Money(v); got != want {
			t.Errorf("%v is %q, want %q", v, got, want)
		}
	}
}

func TestLeft(t *testing.T) {
	t.Parallel()
	now := time.UnixMilli(1_000_000)
	for want, at := range map[string]int64{"": 0, "in 0s": 1, "in 12m00s": 1_000_000 + 12*60_000 + 1} {
		if got := TimeLeft(&volleyv1.Node{EndsAt: at}, now); got != want {
			t.Errorf("%d is %q, want %q", at, got, want)
		}
	}
}
