// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"os"
	"path/filepath"
	"testing"

	"google.golang.org/protobuf/proto"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestLoadSchedule(t *testing.T) {
	t.Parallel()
	for reuse, reuseRecords := range map[string]bool{"": true, "reuse: false": false} {
		path := filepath.Join(t.TempDir(), "nightly.yaml")
		text := "run: echo\nschedule: {every: 1s, zone: asia/tokyo, overlap: Queue, missed: all, within: 1m}\n" + reuse
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		loaded, err := Load(t.Context(), path, Options{CacheDir: t.TempDir()})
		if err != nil {
			t.Fatal(err)
		}
		loaded.Close()
		want := &volleyv1.Schedule{
			Name: "nightly", Overlap: volleyv1.Overlap_OVERLAP_QUEUE, Missed: volleyv1.Missed_MISSED_ALL, WithinMs: 60_000, ReuseRecords: reuseRecords,
			Timetable: &volleyv1.Timetable{EveryMs: 1000, Calendar: &volleyv1.BusinessCalendar{Zone: "Asia/Tokyo"}},
		}
		if !proto.Equal(loaded.Schedule, want) {
			t.Errorf("got %v, want %v", loaded.Schedule, want)
		}
	}
}
