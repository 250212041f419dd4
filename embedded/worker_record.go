// SPDX-License-Identifier: Apache-2.0

package embedded

import (
	"context"
	"os"
	"sync"

	"github.com/volley-batch/volley/internal/sys/dirlock"
	"github.com/volley-batch/volley/internal/sys/inherited"
	"github.com/volley-batch/volley/worker"
	"github.com/volley-batch/volley/worker/executor"
)

// workerRecord is a file that says which process takes the directory's tasks, and what they inherit from it. That
// process may be a guest, of which neither the owner nor other guests would know otherwise.
const workerRecord = "worker.json"

// recordWorker writes the workerRecord. The caller has the worker's directory until it has called withdraw.
func recordWorker(d directory) (withdraw func()) {
	_ = inherited.Record(d.path(workerRecord)) // without it, other commands say that no worker runs
	return sync.OnceFunc(func() { _ = os.Remove(d.path(workerRecord)) })
}

// hasRecordedWorker tests the worker's lock too, since a killed process leaves its record.
func hasRecordedWorker(d directory) bool {
	if _, err := os.Stat(d.path(workerRecord)); err != nil {
		return false
	}
	ended, cancel := context.WithCancel(context.Background())
	cancel() // a lock of another machine would be watched for seconds, and its worker is out of reach anyway
	_, isHeld, _ := dirlock.FindHolder(ended, worker.LockPaths(d.path("worker"))[0])
	return isHeld
}

// TaskParents returns the live processes that start the tasks of a state directory: its worker and its supervisor.
func TaskParents(dir string) (parents []inherited.Settings) {
	d := directory(dir)
	for _, path := range []string{d.path(workerRecord), executor.SupervisorSettingsPath(d.path("worker"))} {
		if settings, isAlive := inherited.Read(path); isAlive {
			parents = append(parents, settings)
		}
	}
	return parents
}
