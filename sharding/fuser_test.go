// SPDX-License-Identifier: Apache-2.0

package sharding

import (
	"slices"
	"testing"
	"time"
)

func TestFuserReachesTarget(t *testing.T) {
	t.Parallel()
	const ms = time.Millisecond
	for _, tt := range []struct {
		name                       string
		target, startUp, perRecord time.Duration
		want                       []uint64
	}{
		{"quick start", 20 * time.Second, 0, 100 * ms, []uint64{1, 8, 64, 200, 200}},
		{"slow start", 20 * time.Second, 2 * time.Second, 10 * ms, []uint64{1, 8, 64, 512, 1800, 1800}},
		{"start-up is most of the target", 3 * time.Second, 2 * time.Second, 10 * ms, []uint64{1, 2, 5, 19, 72, 100, 100}},
		{"two records are too many", time.Second, 0, 600 * ms, []uint64{1, 2, 1, 1, 1}},
		{"one record is too many", time.Second, 0, time.Hour, []uint64{1, 1, 1}},
		{"records cost nothing", time.Hour, ms, 0, []uint64{1, 8, 64, 512, 4096, 32768, MaxFuse, MaxFuse}},
		{"no target", 0, ms, ms, []uint64{1, 1, 1}},
	} {
		f := Fuser{Target: tt.target}
		var got []uint64
		for range tt.want {
			n := f.Count(1<<30, 2)
			got = append(got, n)
			f.Note(n, tt.startUp+time.Duration(n)*tt.perRecord)
		}
		if !slices.Equal(got, tt.want) {
			t.Errorf("%s: processes get %v records, want %v", tt.name, got, tt.want)
		}
	}
}

func TestFuserFollowsChanges(t *testing.T) {
	t.Parallel()
	f := Fuser{Target: 21 * time.Second}
	run := func(n uint64, perRecord time.Duration) { f.Note(n, time.Second+time.Duration(n)*perRecord) }
	expect := func(what string, left, slots, least, most uint64) {
		t.Helper()
		if n := f.Count(left, slots); n < least || n > most {
			t.Errorf("%s: %d records, want %d to %d", what, n, least, most)
		}
	}
	for range 6 {
		run(f.Count(1<<30, 1), 10*time.Millisecond)
	}
	expect("settled", 1<<30, 4, 2000, 2000)
	expect("near the end each slot gets a share", 1000, 4, 250, 250)
	expect("a share is worth a start-up", 120, 4, 99, 100)
	expect("no more than are left", 7, 4, 7, 7)
	run(7, 10*time.Millisecond)
	expect("after a small rest", 1<<30, 4, 2000, 2000)
	run(2000, 100*time.Millisecond)
	expect("after slow records", 1<<30, 4, 195, 205)
	run(200, 20*time.Millisecond)
	expect("after quicker ones", 1<<30, 4, 990, 1010)
}
