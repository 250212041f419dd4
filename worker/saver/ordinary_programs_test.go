// SPDX-License-Identifier: Apache-2.0

package saver

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func writeBelow(t *testing.T, dir, name, text string) {
	t.Helper()
	must(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o700))
	must(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
}

func wantBelow(t *testing.T, dir string, files map[string]string) {
	t.Helper()
	for name, want := range files {
		if got, _ := os.ReadFile(filepath.Join(dir, name)); string(got) != want {
			t.Errorf("%s has %q, want %q", name, got, want)
		}
	}
}

// TestWholeDirAfterKilledWorker: what a task or rank 0 has written comes back, and no unchanged file of the project.
func TestWholeDirAfterKilledWorker(t *testing.T) {
	t.Parallel()
	for _, isRank := range []bool{false, true} {
		data := t.TempDir()
		start := func(lease uint64, version string, project ...string) *Saver {
			m := openManager(t, data, nil)
			task := Task{
				ClusterID: "test", JobID: "1", Lease: lease, WorkDir: filepath.Join(m.cfg.WorkRoot, version),
				Spec: &volleyv1.JobSpec{Checkpoint: &volleyv1.Checkpoint{Dir: ".", WholeDir: true, Rank0Saves: isRank}},
			}
			if isRank {
				task.Index, task.MultiNode = lease-1, &MultiNode{Ranks: 2, Fence: lease, AllHere: true}
			}
			for _, name := range project {
				writeBelow(t, task.WorkDir, name, version)
				must(t, os.Chtimes(filepath.Join(task.WorkDir, name), time.Time{}, time.Unix(1, 0)))
			}
			s := m.NewSaver(task)
			must(t, s.Restore(t.Context()))
			s.Stop()
			return s
		}
		killed := start(1, "old", "src/train.py", "dropped.py", "notes")
		for _, name := range []string{"src/out/last.pt", "notes", "src/__pycache__/a.pyc", ".volley-requeue"} {
			writeBelow(t, killed.Dir(), name, "written")
		}
		killed.manager.Close()
		wantBelow(t, start(2, "new", "src/train.py", "notes").Dir(), map[string]string{
			"src/out/last.pt": "written", "notes": "written", "src/train.py": "new", "dropped.py": "", "src/__pycache__/a.pyc": "", ".volley-requeue": "",
		})
	}
}

// TestKillInFirstSave: with resumeArgs, a first save that may be partial is not restored.
func TestKillInFirstSave(t *testing.T) {
	t.Parallel()
	for name, text := range map[string]string{"step-5/model": "the first of two files", "last.pkl": strings.Repeat("\x00", 8192)} {
		m := openManager(t, t.TempDir(), nil)
		for lease := range uint64(2) {
			s := m.NewSaver(Task{JobID: "1", Lease: 1 + lease, WorkDir: t.TempDir(), Spec: &volleyv1.JobSpec{Checkpoint: &volleyv1.Checkpoint{ResumeArgs: []string{"-r"}}}})
			must(t, s.Restore(t.Context()))
			if words, err := s.ResolveResumeArgs([]string{"-r"}, ""); words != nil || err != nil {
				t.Errorf("resumes from %s: %v", name, err)
			}
			s.Stop() // first, so that the file is of its last second
			writeBelow(t, s.Dir(), name, text)
			s.Finish(End{ExitCode: 137})
		}
	}
}

// TestKillAmongRapidSaves: a program that has never paused loses only the step that it was saving.
func TestKillAmongRapidSaves(t *testing.T) {
	t.Parallel()
	m := openManager(t, t.TempDir(), nil)
	start := func(lease uint64) *Saver {
		s := m.NewSaver(Task{JobID: "1", Lease: lease, WorkDir: t.TempDir(), Spec: &volleyv1.JobSpec{Checkpoint: &volleyv1.Checkpoint{ResumeArgs: []string{"-r"}}}})
		must(t, s.Restore(t.Context()))
		s.Stop()
		return s
	}
	killed, model := start(1), strings.Repeat("\x00", 8192)
	writeBelow(t, killed.Dir(), "run/step-9/model", model)
	writeBelow(t, killed.Dir(), "run/step-10/model", model[:5000])
	killed.Finish(End{ExitCode: 137})
	wantBelow(t, start(2).Dir(), map[string]string{"run/step-9/model": model, "run/step-10/model": ""})
}
