// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"context"
	"sync"
)

// stateLock is the one lock for the state of an agent and its parts. Comments call it mu. It is also a
// condition variable whose waits end with a context.
type stateLock struct {
	sync.Mutex
	changed chan struct{} // closed and replaced by notify
	waiting int           // number of goroutines in await
}

func newStateLock() *stateLock { return &stateLock{changed: make(chan struct{})} }

// await blocks until cond returns true or ctx ends. It takes the lock, and calls cond under it.
func (mu *stateLock) await(ctx context.Context, cond func() bool) error {
	mu.Lock()
	defer mu.Unlock()
	mu.waiting++
	defer func() { mu.waiting-- }()
	for !cond() {
		changed := mu.changed
		mu.Unlock()
		var err error
		select {
		case <-changed:
		case <-ctx.Done():
			err = ctx.Err()
		}
		mu.Lock()
		if err != nil {
			return err
		}
	}
	return nil
}

// notify makes every await check its condition again. Called under the lock.
func (mu *stateLock) notify() {
	if mu.waiting > 0 {
		close(mu.changed)
		mu.changed = make(chan struct{})
	}
}

func (mu *stateLock) lockAndNotify() {
	mu.Lock()
	defer mu.Unlock()
	mu.notify()
}
