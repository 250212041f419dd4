// SPDX-License-Identifier: Apache-2.0

package inherited

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestDifferences(t *testing.T) {
	t.Parallel()
	wanted := Settings{PID: 1, CPUs: []int{0, 1, 2, 3}, Umask: 0o022, Limits: map[string]uint64{"-n": 1 << 20, "-v": 8 << 30}}
	for want, change := range map[string]func(*Settings){
		"":                                  func(s *Settings) { s.Limits = map[string]uint64{"-n": 1 << 19, "-v": 9 << 30} },
		"niceness 10 instead of 0":          func(s *Settings) { s.Niceness = 10 },
		"CPUs 0,2-3,8 instead of 0-3":       func(s *Settings) { s.CPUs = []int{0, 2, 3, 8} },
		"umask 077 instead of 022":          func(s *Settings) { s.Umask = 0o077 },
		"user 7 instead of 0":               func(s *Settings) { s.UID = 7 },
		"`ulimit -n 256`; `ulimit -v 4096`": func(s *Settings) { s.Limits = map[string]uint64{"-n": 256, "-v": 4 << 20} },
	} {
		got := wanted
		change(&got)
		if got := strings.Join(got.Differences(wanted), "; "); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestRecordCountsWhileItsProcessLives(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "settings.json")
	if err := Record(path); err != nil {
		t.Fatal(err)
	}
	got, isAlive := Read(path)
	if diff := cmp.Diff(Current(), got); diff != "" || !isAlive {
		t.Errorf("alive: %v; (-want +got):\n%s", isAlive, diff)
	}
	for _, text := range []string{`{"pid": 2147483647}`, `{}`, `{"pid":`} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, isAlive := Read(path); isAlive {
			t.Errorf("%s counts as a live process", text)
		}
	}
}
