// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"context"
	"time"

	"github.com/volley-batch/volley/worker/devices"
	"github.com/volley-batch/volley/worker/executor"
	"github.com/volley-batch/volley/worker/internal/gpuwatch"
)

// watchGPUUse gives the waitWatcher the warnings about unused and hidden GPUs, until ctx ends.
func watchGPUUse(ctx context.Context, sc *scheduler, devs *devices.Manager) {
	if devs.Count() == 0 {
		return
	}
	inspector := gpuwatch.NewInspector("/proc")
	ticker := time.NewTicker(gpuwatch.Interval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case now := <-ticker.C:
			warnings := inspector.Inspect(listWatchedTasks(sc, devs), now) // it reads files, so not under the lock
			sc.mu.Lock()
			sc.waits.warnings = warnings
			sc.mu.Unlock()
		}
	}
}

func listWatchedTasks(sc *scheduler, devs *devices.Manager) (tasks []gpuwatch.Task) {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	for _, s := range sc.slots {
		if s.lease == nil || s.lease.Dropped() {
			continue
		}
		if t := executor.WatchedTask(devs, &s.task, s.task.Index); t.Job != nil {
			tasks = append(tasks, t)
		}
	}
	return tasks
}
