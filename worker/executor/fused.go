// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"slices"
	"sync"

	"github.com/volley-batch/volley/worker/output"
)

// fusedRuns remembers which processes ran several indexes, because their output is stored under the first
// index. The zero value is empty; it is safe for concurrent use.
type fusedRuns struct {
	mu    sync.Mutex
	byJob map[uint64][]output.Run // in the order of starting
}

// add notes the task if it is fused.
func (f *fusedRuns) add(t *Task) {
	if t.Count <= 1 {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.byJob == nil {
		f.byJob = make(map[uint64][]output.Run)
	}
	f.byJob[t.Job] = append(f.byJob[t.Job], output.Run{First: t.Index, Count: t.Count})
}

func (f *fusedRuns) list(job uint64) []output.Run {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.byJob[job])
}

// firstIndex returns the first index of the process that ran index.
func (f *fusedRuns) firstIndex(job, index uint64) uint64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, run := range f.byJob[job] {
		if index >= run.First && index-run.First < run.Count {
			return run.First
		}
	}
	return index
}

func (f *fusedRuns) forget(job uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.byJob, job)
}
