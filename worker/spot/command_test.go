// SPDX-License-Identifier: Apache-2.0

package spot

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

// patient is for tests with real processes, on machines that are busy.
const patient = 30 * time.Second

func TestCommandLines(t *testing.T) {
	t.Parallel()
	// Each line is sent when the test has seen what became of the one before.
	path := filepath.Join(t.TempDir(), "lines")
	if err := syscall.Mkfifo(path, 0o600); err != nil {
		t.Fatal(err)
	}
	w := watch(t, Config{Cloud: "none", Command: "echo looking >&2; exec cat '" + path + "'", Grace: time.Hour})
	lines, err := os.OpenFile(path, os.O_WRONLY, 0) // waits for cat
	if err != nil {
		t.Fatal(err)
	}
	defer lines.Close()
	say := func(line string) Notice {
		t.Helper()
		if _, err := io.WriteString(lines, line+"\n"); err != nil {
			t.Fatal(err)
		}
		return w.next(patient)
	}
	if n := say("90s"); n.Kind != Deadline || n.Source != "command" || time.Until(n.Deadline) > 90*time.Second {
		t.Errorf("told %+v, want an end in 90 s", n)
	}
	if n := say(`{"action": "stop", "time": "2000-01-01T00:00:00Z"}`); n.Kind != Preempt || time.Until(n.Deadline) > 0 {
		t.Errorf("told %+v, want a preemption in the past", n)
	}
	if n := say("what?"); n.Kind != Deadline || time.Until(n.Deadline) > 0 {
		t.Errorf("told %+v, want an end now", n)
	}
	if _, err := io.WriteString(lines, "what?\nwhat?\n"); err != nil {
		t.Fatal(err)
	}
	if n := say("none"); !n.Withdrawn {
		t.Errorf("told %+v, want it taken back", n)
	}
	if n := say(""); time.Until(n.Deadline) < 50*time.Minute {
		t.Errorf("told %+v, want an end in an hour", n)
	}
	w.end()
	if n := w.log.count("level=ERROR"); n != 1 {
		t.Errorf("%d errors for the same nonsense, want 1:\n%s", n, w.log.String())
	}
}

func TestCommandExits(t *testing.T) {
	t.Parallel()
	tests := []struct {
		name, command string
		left          time.Duration
	}{
		{"silent", "exit 0", time.Hour},
		{"with a time", "printf 90s", 90 * time.Second},
		{"a child keeps its output", "sleep 1000 & exit 0", time.Hour},
		// Fails at first, after a notice that it takes no time to finish.
		{"restarted", "[ -e tried ] || { touch tried; printf 1s; exit 1; }", time.Hour},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			w := watch(t, Config{Cloud: "none", Command: "cd '" + t.TempDir() + "' && " + tt.command, Grace: time.Hour})
			n := w.next(patient)
			if left := time.Until(n.Deadline); left > tt.left || left < tt.left-patient {
				t.Errorf("%v left, want %v", left, tt.left)
			}
			select {
			case <-w.done:
			case <-time.After(patient):
				t.Error("still watching after the command said all")
			}
		})
	}
}

// TestCommandKilled has children that hold a pipe open for as long as one of them lives.
func TestCommandKilled(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "alive")
	if err := syscall.Mkfifo(path, 0o600); err != nil {
		t.Fatal(err)
	}
	w := watch(t, Config{Cloud: "none", Command: "exec 3>'" + path + "'; trap '' TERM; sleep 1000 & sleep 1000 & echo alive >&3; wait"})
	alive, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer alive.Close()
	word := make([]byte, len("alive\n"))
	if _, err := io.ReadFull(alive, word); err != nil || strings.TrimSpace(string(word)) != "alive" {
		t.Fatalf("the command said %q, %v", word, err)
	}
	w.end()
	if err := alive.SetReadDeadline(time.Now().Add(patient)); err != nil {
		t.Fatal(err)
	}
	if _, err := alive.Read(word); err != io.EOF {
		t.Errorf("%v: something of the command lives on", err)
	}
}
