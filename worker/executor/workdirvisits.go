// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"slices"
	"sync"
	"sync/atomic"
)

// workdirVisit is the time that one process spends in its job's workdir.
type workdirVisit struct {
	dir            string
	job            uint64
	hasMetOtherJob atomic.Bool
}

// workdirVisits notices when tasks of different jobs run in one workdir at the same time, on this worker. It is safe
// for concurrent use.
type workdirVisits struct {
	mu      sync.Mutex
	current []*workdirVisit
}

func (w *workdirVisits) begin(dir string, job uint64) *workdirVisit {
	w.mu.Lock()
	defer w.mu.Unlock()
	visit := &workdirVisit{dir: dir, job: job}
	for _, other := range w.current {
		if other.job != job && other.dir == dir {
			other.hasMetOtherJob.Store(true)
			visit.hasMetOtherJob.Store(true)
		}
	}
	w.current = append(w.current, visit)
	return visit
}

func (w *workdirVisits) end(visit *workdirVisit) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.current = slices.DeleteFunc(w.current, func(v *workdirVisit) bool { return v == visit })
}
