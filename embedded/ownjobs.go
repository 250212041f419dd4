// SPDX-License-Identifier: Apache-2.0

package embedded

import (
	"strconv"
	"sync"
)

// OwnJobs is the set of this command's jobs. If this process has a worker, their tasks run in it
// and end with it; tasks of other commands run under the supervisor and survive it. An OwnJobs
// outlives an Instance. The zero value is ready, and it is safe for concurrent use.
type OwnJobs struct {
	mu     sync.Mutex
	jobs   map[uint64]bool
	submit sync.RWMutex // held for writing while a job is submitted
}

// Add adds jobs by id.
func (o *OwnJobs) Add(ids ...string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.jobs == nil {
		o.jobs = make(map[uint64]bool)
	}
	for _, id := range ids {
		if n, err := strconv.ParseUint(id, 10, 64); err == nil {
			o.jobs[n] = true
		}
	}
}

// Submit calls submit and adds the job whose id it returns. The job's first task may reach the
// worker before that reply, so tasks wait to start meanwhile.
func (o *OwnJobs) Submit(submit func() (id string, err error)) error {
	o.submit.Lock()
	defer o.submit.Unlock()
	id, err := submit()
	if err == nil {
		o.Add(id)
	}
	return err
}

// runsApart reports whether the job's tasks must outlive this process. It blocks during Submit.
func (o *OwnJobs) runsApart(job uint64) bool {
	if o == nil {
		return false
	}
	o.submit.RLock()
	defer o.submit.RUnlock()
	o.mu.Lock()
	defer o.mu.Unlock()
	return !o.jobs[job]
}
