// SPDX-License-Identifier: Apache-2.0

package progressclock

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// passSeconds returns the last report about the task, which is nil if it is not silent.
func passSeconds(w *Watcher, task Task, seconds int) (last *volleyv1.TaskSilence) {
	for range seconds {
		w.checkTasks([]Task{task}, time.Second)
	}
	if tasks := w.TakeNews().GetTasks(); len(tasks) > 0 {
		return tasks[0]
	}
	return nil
}

func TestEachSignEndsASilence(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for _, signs := range []Signs{{Output: 1}, {Reports: 1}, {Records: 1}} {
			w := &Watcher{}
			task := Task{Key: Key{PID: -1}}
			if got := passSeconds(w, task, 11); got.GetSilentMs() != 10_000 || got.GetSigns() != 0 {
				t.Errorf("at the start: %v", got)
			}
			task.Signs = signs
			if got := passSeconds(w, task, 4); got != nil {
				t.Errorf("after %+v: %v", signs, got)
			}
			task.Signs.Output++
			if got := passSeconds(w, task, 11); got.GetSilentMs() != 10_000 || got.GetLongestPauseMs() != 4000 {
				t.Errorf("after a pause of 4 s, beside which the start does not count: %v", got)
			}
		}
	})
}

func TestWaitAndSuspensionAreNoSilence(t *testing.T) {
	t.Parallel()
	w := &Watcher{}
	task := Task{Key: Key{PID: -1}, Signs: Signs{Waits: true}}
	if got := passSeconds(w, task, 100); got != nil {
		t.Errorf("while it waits: %v", got)
	}
	task.Signs.Waits = false
	passSeconds(w, task, 1)
	w.checkTasks([]Task{task}, time.Hour)
	if got := w.SilenceOf(task); got != maxTick {
		t.Errorf("silent for %v after the machine's sleep", got)
	}
}

func TestSlowSaveIsProgress(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for name, wantOverdue := range map[string]bool{"step-9/model.pt": false, "wandb/run-1/system.log": true} {
			w := &Watcher{}
			task := Task{Key: Key{PID: -1}, Timeout: 6 * time.Second, Folders: []string{t.TempDir()}}
			path := filepath.Join(task.Folders[0], name)
			if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
				t.Fatal(err)
			}
			wasOverdue := false
			for size := range 10 {
				if err := os.WriteFile(path, make([]byte, size), 0o600); err != nil {
					t.Fatal(err)
				}
				if passSeconds(w, task, 4).GetSilentMs() >= 6000 {
					wasOverdue = true
				}
			}
			if wasOverdue != wantOverdue {
				t.Errorf("while %s grew: overdue %v", name, wasOverdue)
			}
			if got := passSeconds(w, task, 20); got.GetSilentMs() < 6000 {
				t.Errorf("after %s has stopped growing: %v", name, got)
			}
		}
	})
}
