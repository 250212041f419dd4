// SPDX-License-Identifier: Apache-2.0

package sharding

import (
	"math"
	"strings"
	"testing"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Programs may have stored these identities: they are those of the first release.
func TestHasherKeepsReleasedIdentities(t *testing.T) {
	t.Parallel()
	h := NewHasher(goldenSpec())
	for text, got := range map[string]ID{
		"116d12483a93eed128451890bcb5b613": h.Point(goldenPoint(t)),
		"7b776c9f759492bb2b34eb6d4d7f0e26": h.Point(Point{}),
		"e1e51e30232f844ed9715d6536aaea49": h.Index(12345678901),
		"447002ff31a4da47fab3826e13510ad2": h.Material([]byte("rows")),
		"c8832411e85f73fc09d20ee21d330f4e": NewHasher(&volleyv1.JobSpec{}).Point(Point{}),
	} {
		if want, err := ParseID(text); err != nil || got != want {
			t.Errorf("identity is %s, want %s (%v)", got, text, err)
		}
	}
}

func TestParseIDRefusesOtherText(t *testing.T) {
	t.Parallel()
	for _, text := range []string{"", "00", strings.Repeat("0", 34), strings.Repeat("g", 32)} {
		if id, err := ParseID(text); err == nil {
			t.Errorf("ParseID(%q) = %s, want an error", text, id)
		}
	}
}

func TestDeclares(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]bool{"lr": true, "gone": true, "other": false} {
		if got := goldenPoint(t).Declares(name); got != want {
			t.Errorf("Declares(%q) = %v, want %v", name, got, want)
		}
	}
	if (Point{}).Declares("lr") {
		t.Error("the zero Point declares a parameter")
	}
}

func TestFuseCount(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		target, perRecord time.Duration
		last, limit, want uint64
	}{
		"first process":    {time.Minute, time.Millisecond, 0, 0, 1},
		"at most doubles":  {time.Minute, time.Millisecond, 1, 0, 2},
		"shrinks at once":  {time.Minute, time.Millisecond, 1 << 20, 0, 60_000},
		"slow record":      {time.Minute, time.Hour, 50, 0, 1},
		"limit":            {time.Minute, time.Second, 50, 20, 20},
		"nothing measured": {time.Minute, 0, 8, 0, 8},
		"no target":        {0, time.Second, 8, 0, 1},
		"no overflow":      {math.MaxInt64, 1, math.MaxUint64, 0, math.MaxInt64},
	} {
		if got := FuseCount(tt.target, tt.perRecord, tt.last, tt.limit); got != tt.want {
			t.Errorf("%s: %d records, want %d", name, got, tt.want)
		}
	}
}
