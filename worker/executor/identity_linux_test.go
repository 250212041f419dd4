// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/volley-batch/volley/internal/testing/waittest"
	"github.com/volley-batch/volley/worker/runner"
)

// leave starts a process as a task of h would, and makes it nobody's child.
func leave(t *testing.T, h *identity) int {
	t.Helper()
	mark := workerVariable + "=" + h.local()
	cmd := exec.Command("/bin/sh", "-c", "sleep 600 </dev/null >/dev/null 2>&1 & echo $!")
	cmd.Env = []string{mark}
	out, err := cmd.Output()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		if found, err := runner.KillStrays(ctx, []string{mark}); err != nil || len(found.Left) > 0 {
			t.Errorf("processes of the test still run: %+v %v", found, err)
		}
	})
	pid, err := strconv.Atoi(strings.TrimSpace(string(out)))
	if err != nil {
		t.Fatal(err)
	}
	// During its execve a process shows no environment.
	waittest.Until(t, "sleep runs", func() bool {
		line, _ := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/cmdline")
		return bytes.HasPrefix(line, []byte("sleep")) && livesAsTask(pid)
	})
	return pid
}

// livesAsTask says whether the process is alive and was started by a worker.
func livesAsTask(pid int) bool {
	b, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/environ")
	return err == nil && bytes.Contains(b, []byte(workerVariable+"="))
}

var lastEpoch atomic.Uint64

// startProcess does what a new agent of the directory does. One that does not call markStopped has
// crashed.
func startProcess(t *testing.T, dir string, log *slog.Logger) *identity {
	t.Helper()
	h := newIdentity(&Config{DataDir: dir, NodeID: "node-" + strconv.Itoa(os.Getpid()), Epoch: lastEpoch.Add(1)})
	if err := h.markRunning(log); err != nil {
		t.Fatal(err)
	}
	return h
}

func TestLeftoversAreThoseOfTheDirectory(t *testing.T) {
	t.Parallel()
	quiet := slog.New(slog.DiscardHandler)
	one, other, copied := t.TempDir(), t.TempDir(), filepath.Join(t.TempDir(), "copy")
	a, b := startProcess(t, one, quiet), startProcess(t, other, quiet)
	ofA, ofB := leave(t, a), leave(t, b)

	// The note of a copy is about processes of the original.
	if err := os.CopyFS(copied, os.DirFS(one)); err != nil {
		t.Fatal(err)
	}
	c := startProcess(t, copied, quiet)
	if !livesAsTask(ofA) {
		t.Fatal("the worker of a copied directory has killed the task of the original")
	}
	if c.local() == a.local() {
		t.Fatalf("the worker of a copied directory calls itself as the original does: %s", c.local())
	}

	var log bytes.Buffer
	a2 := startProcess(t, one, slog.New(slog.NewTextHandler(&log, nil)))
	if livesAsTask(ofA) {
		t.Error("the process of a killed worker is alive after the next start")
	}
	if !strings.Contains(log.String(), "processes=1") {
		t.Errorf("log: %s", log.String())
	}
	if !livesAsTask(ofB) {
		t.Error("the process of another worker was killed")
	}

	// After a clean end, what a task left was left on purpose.
	daemon := leave(t, a2)
	if err := a2.markStopped(); err != nil {
		t.Fatal(err)
	}
	startProcess(t, one, quiet) // crashes, with nothing running
	a4 := startProcess(t, one, quiet)
	if !livesAsTask(daemon) {
		t.Error("what a cleanly ended worker's task left was killed")
	}
	for _, h := range []*identity{a4, b} {
		if err := h.markStopped(); err != nil {
			t.Error(err)
		}
	}
}

// TestNoteOfUncleanEnds: what could not be killed is looked for again; what
// cannot be read is nobody's.
func TestNoteOfUncleanEnds(t *testing.T) {
	t.Parallel()
	quiet := slog.New(slog.DiscardHandler)
	h := startProcess(t, t.TempDir(), quiet)
	notes := func() []string {
		t.Helper()
		ids, err := h.readRunning()
		if err != nil {
			t.Fatal(err)
		}
		return ids
	}
	if diff := cmp.Diff([]string{h.local()}, notes()); diff != "" {
		t.Error(diff)
	}
	h.survived = []string{"node/1", "node/2"}
	if err := h.markStopped(); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(h.survived, notes()); diff != "" {
		t.Error(diff)
	}
	// Nothing of them is found any more.
	if err := h.markRunning(quiet); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff([]string{h.local()}, notes()); diff != "" {
		t.Error(diff)
	}
	for _, damaged := range []string{"", "\n", "7:7", "7:7\nnode/1\n", "\x00\x00\x00 \x00"} {
		if err := os.WriteFile(h.path, []byte(damaged), 0o600); err != nil {
			t.Fatal(err)
		}
		if ids, err := h.readRunning(); err == nil || len(ids) > 0 {
			t.Errorf("note %q: %q, %v", damaged, ids, err)
		}
		if err := h.markRunning(quiet); err != nil || len(notes()) != 1 {
			t.Errorf("start with the note %q: %v", damaged, err)
		}
	}
	for range 2 { // also when it is gone already
		if err := h.markStopped(); err != nil {
			t.Fatal(err)
		}
		if _, err := os.Stat(h.path); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("note after a clean end: %v", err)
		}
	}
}

// BenchmarkNote is what every start and clean end pay.
func BenchmarkNote(b *testing.B) {
	h := newIdentity(&Config{DataDir: b.TempDir(), NodeID: "node", Epoch: uint64(time.Now().UnixNano())})
	log := slog.New(slog.DiscardHandler)
	for b.Loop() {
		if err := errors.Join(h.markRunning(log), h.markStopped()); err != nil {
			b.Fatal(err)
		}
	}
}
