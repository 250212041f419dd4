// SPDX-License-Identifier: Apache-2.0

package render

import (
	"math"
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestStartRange(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		median, p90 int64
		want        string
	}{
		{0, 1, "in about 1s, 9 times out of 10 within 1s"},
		{41_000, 301_000, "in about 40s, 9 times out of 10 within 6m"},
		{89_000, 89_000, "in about 90s, 9 times out of 10 within 90s"},
		{100_000, 120_000, "in about 2m, 9 times out of 10 within 2m"},
		{62 * 60_000, 91 * 60_000, "in about 60m, 9 times out of 10 within 2h"},
		{30 * 3_600_000, 49 * 3_600_000, "in about 30h, 9 times out of 10 within 3d"},
		{-5, math.MaxInt64, "in about 1s, 9 times out of 10 within 1000d"},
	} {
		if got := StartRange(&volleyv1.Turn{StartMedianMs: &tt.median, StartP90Ms: &tt.p90}); got != tt.want {
			t.Errorf("%d, %d: %q, want %q", tt.median, tt.p90, got, tt.want)
		}
	}
	for _, turn := range []*volleyv1.Turn{nil, {}, {StartMedianMs: new(int64(5))}, {StartP90Ms: new(int64(5))}} {
		if got := StartRange(turn); got != "" {
			t.Errorf("%v: %q, want nothing without both numbers", turn, got)
		}
	}
}

func TestPlaceInLine(t *testing.T) {
	t.Parallel()
	for want, turn := range map[string]*volleyv1.Turn{
		"first":                                 {},
		"place 2":                               {UsersAhead: 1, NextUsers: []string{""}},
		"place 2, after a\uFFFD[2J":             {UsersAhead: 1, NextUsers: []string{"a\x1b[2J"}},
		"place 4, after ann, bob and cy":        {UsersAhead: 3, NextUsers: []string{"ann", "bob", "cy"}},
		"place 10, after ann, bob and 7 others": {UsersAhead: 9, NextUsers: []string{"ann", "bob"}},
	} {
		if got := PlaceInLine(turn); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

func TestTurnUse(t *testing.T) {
	t.Parallel()
	info := &volleyv1.ShareInfo{Cpu: &volleyv1.ShareUse{Ratio: 0.031, HeldMilli: 500}, Gpu: &volleyv1.ShareUse{Ratio: 12.3, HeldMilli: 8000}}
	if got, want := TurnUse(info, false), "0.03 times an equal share of the CPUs, 0.5 held now"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
	if got, want := TurnUse(info, true), "12 times an equal share of the GPUs, 8 held now"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}
