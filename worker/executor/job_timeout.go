// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"sync"
	"time"
)

// JobTimeout is the time limit of a job's attempts, which its coordinator may change. It is safe for concurrent use.
type JobTimeout struct {
	mu    sync.Mutex
	limit time.Duration // 0: none
	// isChanged: limit is not from the spec. isConfirmed: the coordinator has had the chance to change it, which it has
	// not for a job that was adopted from an earlier agent.
	isChanged, isConfirmed bool
	// followers are those of the processes that run.
	followers map[*processTimeout]struct{}
}

// Get returns the limit; 0: there is none, or jt is nil.
func (jt *JobTimeout) Get() time.Duration {
	if jt == nil {
		return 0
	}
	jt.mu.Lock()
	defer jt.mu.Unlock()
	return jt.limit
}

// Set changes the limit, also for the processes that run.
func (jt *JobTimeout) Set(limit time.Duration) {
	jt.mu.Lock()
	defer jt.mu.Unlock()
	jt.limit = limit
	jt.isChanged = true
	for f := range jt.followers {
		f.change(limit)
	}
}

// Confirm says that the coordinator would have told of a change by now.
func (jt *JobTimeout) Confirm() {
	jt.mu.Lock()
	defer jt.mu.Unlock()
	jt.isConfirmed = true
}

// getConfirmed is Get with whether Confirm was called.
func (jt *JobTimeout) getConfirmed() (limit time.Duration, isConfirmed bool) {
	jt.mu.Lock()
	defer jt.mu.Unlock()
	return jt.limit, jt.isConfirmed
}

// follow passes the limit on to f, now and whenever it changes, until unfollow.
func (jt *JobTimeout) follow(f *processTimeout) {
	jt.mu.Lock()
	defer jt.mu.Unlock()
	if jt.followers == nil {
		jt.followers = map[*processTimeout]struct{}{}
	}
	jt.followers[f] = struct{}{}
	if jt.isChanged { // perhaps since the process was prepared
		f.change(jt.limit)
	} else {
		f.arm(jt.limit)
	}
}

func (jt *JobTimeout) unfollow(f *processTimeout) {
	jt.mu.Lock()
	defer jt.mu.Unlock()
	delete(jt.followers, f)
}
