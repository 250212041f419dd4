// SPDX-License-Identifier: Apache-2.0

package runner

import (
	"slices"
	"syscall"
	"time"

	"github.com/volley-batch/volley/internal/sys/clock"
	"github.com/volley-batch/volley/worker/proctree"
)

// terminateSparingLoaders sends SIGTERM for Spec.SpareLoaders. It blocks until the task's trainers have ended, or the
// task is killed, and then clears t.isSparing.
func terminateSparingLoaders(t *Task) {
	defer t.isSparing.Store(false)
	plan := proctree.PlanStop(t.pid)
	if plan == nil {
		t.mu.Lock()
		defer t.mu.Unlock()
		if !t.exited {
			_ = syscall.Kill(-t.pid, syscall.SIGTERM)
			_ = syscall.Kill(-t.pid, syscall.SIGCONT)
		}
		return
	}
	terminateEach(plan.First)
	for _, p := range plan.Last {
		p.Signal(syscall.SIGCONT) // a trainer may wait for it
	}
	for backoff := clock.NewBackoff(time.Millisecond, 20*time.Millisecond); slices.ContainsFunc(plan.Trainers, proctree.Process.IsRunning); {
		t.mu.Lock()
		isOver := t.killed || t.exited
		t.mu.Unlock()
		if isOver {
			return
		}
		time.Sleep(backoff.Next())
	}
	terminateEach(plan.Last)
}

func terminateEach(processes []proctree.Process) {
	for _, p := range processes {
		p.Signal(syscall.SIGTERM, syscall.SIGCONT)
	}
}
