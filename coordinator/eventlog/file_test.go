// SPDX-License-Identifier: Apache-2.0

package eventlog

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
)

// appendRecords gives each record one event, whose job and time are its index. That of record 2 is a purge.
func appendRecords(l *Log, first, last uint64) {
	for record := first; record <= last; record++ {
		m := &journalv1.SavedEvent{Job: record, Time: int64(record)}
		if record == 2 {
			m.Purged = &journalv1.PurgedJob{Name: "gone"}
		}
		l.Append(record, []state.Event{state.EventOfSaved(m)})
	}
}

func TestSavedEventsOutliveRestart(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		capacity, snapshot uint64
		damage             func([]byte) []byte
		// first is the oldest event of 8 after the restart.
		first uint64
	}{
		"all":               {capacity: 100, snapshot: 5, first: 1},
		"as many as fit":    {capacity: 6, snapshot: 5, first: 3},
		"no room":           {capacity: 3, snapshot: 5, first: 6},
		"dropped meanwhile": {capacity: 2, snapshot: 5, first: 7},
		"a later snapshot":  {capacity: 100, snapshot: 6, first: 7},
		"an older snapshot": {capacity: 100, snapshot: 4, first: 5},
		"cut off":           {capacity: 100, snapshot: 5, first: 6, damage: func(b []byte) []byte { return b[:len(b)-1] }},
		"empty":             {capacity: 100, snapshot: 5, first: 6, damage: func([]byte) []byte { return nil }},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			path := filepath.Join(t.TempDir(), "events", "saved")
			before := NewWithFile(100, path)
			appendRecords(before, 1, 7)
			err := before.SaveUpTo(5)
			if tt.damage != nil {
				data, _ := os.ReadFile(path)
				err = errors.Join(err, os.WriteFile(path, tt.damage(data), 0o600))
			}
			if err != nil {
				t.Fatal(err)
			}
			// The second start has saved at a new snapshot, before anybody read.
			for start, snapshot := range []uint64{tt.snapshot, 8} {
				l := NewWithFile(tt.capacity, path)
				l.Restored(snapshot, int64(snapshot))
				appendRecords(l, snapshot+1, 8)
				if err := l.SaveUpTo(8); err != nil {
					t.Fatal(err)
				}
				if purged := l.Purged(2); (purged != nil) != (tt.first <= 2) {
					t.Errorf("start %d: the purged job is %v", start, purged)
				}
				page, err := l.Read(Query{}, nil)
				var got []uint64
				for _, e := range page.Entries {
					got = append(got, e.Job)
				}
				if want := []uint64{1, 2, 3, 4, 5, 6, 7, 8}[tt.first-1:]; err != nil || !slices.Equal(got, want) || page.DroppedUntil != int64(tt.first-1) {
					t.Errorf("start %d: events %v, dropped until %d, %v; want %v", start, got, page.DroppedUntil, err, want)
				}
				for after := range uint64(8) {
					if _, err := l.Read(Query{After: new(endOf(after))}, nil); errors.Is(err, ErrGone) != (after+1 < tt.first) {
						t.Errorf("start %d, after %d: %v", start, after, err)
					}
				}
			}
		})
	}
}

func BenchmarkSaveUpTo(b *testing.B) {
	l := NewWithFile(DefaultCapacity, filepath.Join(b.TempDir(), "saved"))
	record := uint64(2 * maxSaved)
	appendRecords(l, 1, record)
	b.ReportAllocs()
	for b.Loop() {
		record++
		appendRecords(l, record, record)
		if err := l.SaveUpTo(record); err != nil {
			b.Fatal(err)
		}
	}
}
