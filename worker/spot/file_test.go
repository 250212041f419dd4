// SPDX-License-Identifier: Apache-2.0

package spot

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"
)

func TestForms(t *testing.T) {
	t.Parallel()
	now := time.Date(2026, 1, 2, 15, 0, 0, 0, time.UTC)
	told := time.Date(2026, 1, 2, 15, 4, 5, 0, time.UTC)
	tests := []struct {
		text string
		kind Kind // zero: no notice
		at   time.Time
		bad  bool
	}{
		{"", Deadline, time.Time{}, false},
		{"\n", Deadline, time.Time{}, false},
		{"90s\n", Deadline, now.Add(90 * time.Second), false},
		{"0s", Deadline, now, false},
		{"2026-01-02T15:04:05Z", Deadline, told, false},
		{"2026-01-02T16:04:05+01:00", Deadline, told, false},
		{"2020-01-01T00:00:00Z", Deadline, time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC), false},
		{`{"action": "terminate", "time": "2026-01-02T15:04:05Z"}`, Preempt, told, false},
		{"none\n", 0, time.Time{}, false},
		{"90", Deadline, now, true},
		{"-90s", Deadline, now, true},
		{"tomorrow", Deadline, now, true},
		{`{"action": "terminate"}`, Deadline, now, true},
		{`{"action": "termi`, Deadline, now, true},
		{"<html>", Deadline, now, true},
	}
	for _, tt := range tests {
		list, err := parseNoticeText(tt.text, now)
		if (err != nil) != tt.bad {
			t.Errorf("%q: error %v", tt.text, err)
		}
		if tt.kind == 0 {
			if len(list) != 0 {
				t.Errorf("%q: told %+v, want nothing", tt.text, list)
			}
			continue
		}
		if len(list) != 1 || list[0].Kind != tt.kind || !list[0].At.Equal(tt.at) || list[0].ID != "end" {
			t.Errorf("%q: told %+v, want one %v at %v", tt.text, list, tt.kind, tt.at)
		}
	}
}

func TestFile(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "leave")
	write := func(text string) {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	synctest.Test(t, func(t *testing.T) {
		w := watch(t, Config{Cloud: "none", File: path, Grace: time.Hour})
		w.none(time.Minute)
		write("")
		first := w.next(soon)
		wantEnd(t, first, Deadline, time.Now().Add(time.Hour))
		write("90s\n")
		wantEnd(t, w.next(soon), Deadline, time.Now().Add(90*time.Second))
		w.none(time.Minute) // 90 s from when it was written, not from now
		if err := os.Remove(path); err != nil {
			t.Fatal(err)
		}
		if n := w.next(soon); !n.Withdrawn || n.ID != first.ID {
			t.Errorf("removed: told %+v", n)
		}
		write("soon")
		wantEnd(t, w.next(soon), Deadline, time.Now())
		w.none(time.Minute)
		if n := w.log.count("level=ERROR"); n != 1 {
			t.Errorf("%d errors, want 1:\n%s", n, w.log.String())
		}
		w.end()
	})
}

// TestFileHalfWritten has a writer that is slower than two looks of ours are apart.
func TestFileHalfWritten(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "leave")
	synctest.Test(t, func(t *testing.T) {
		w := watch(t, Config{Cloud: "none", File: path})
		time.Sleep(fileInterval / 2)
		f, err := os.Create(path)
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		for _, part := range []string{`{"action": `, `"terminate", `, `"time": "2000-01-01T01:00:00Z"}`} {
			if _, err := f.WriteString(part); err != nil {
				t.Fatal(err)
			}
			time.Sleep(fileInterval)
		}
		wantEnd(t, w.next(soon), Preempt, time.Date(2000, 1, 1, 1, 0, 0, 0, time.UTC))
		w.none(time.Minute)
		w.end()
	})
}

// TestFileOdd has what is no file in its place: something is there, so somebody means it.
func TestFileOdd(t *testing.T) {
	t.Parallel()
	path := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		w := watch(t, Config{Cloud: "none", File: path})
		wantEnd(t, w.next(soon), Deadline, time.Now())
		w.end()
		w = watch(t, Config{Cloud: "none", File: filepath.Join("/dev/null", "leave")})
		w.none(time.Minute)
		if w.log.count("level=WARN") != 1 {
			t.Errorf("want one warning of a path that leads nowhere:\n%s", w.log.String())
		}
		w.end()
	})
}
