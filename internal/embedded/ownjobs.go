// SPDX-License-Identifier: Apache-2.0

package embedded

import (
	"strconv"
	"sync"
)

// OwnJobs are the jobs of this command: their tasks run in this process, where it runs any, and end
// with it. Those of other commands run apart from it, and go on when it ends. It outlasts an
// Instance. The zero value is ready; its methods may be called concurrently.
type OwnJobs struct {
	mu     sync.Mutex
	jobs   map[uint64]bool
	submit sync.RWMutex // held for writing while a job is submitted
}

// Add takes jobs by their ids.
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

// Submit calls submit, which answers the id of a new job of this command. The first of its tasks
// may be here before the answer is: it waits for that.
func (o *OwnJobs) Submit(submit func() (id string, err error)) error {
	o.submit.Lock()
	defer o.submit.Unlock()
	id, err := submit()
	if err == nil {
		o.Add(id)
	}
	return err
}

// runsApart says whether the tasks of the job have to outlive this process. It blocks while one is
// submitted.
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
