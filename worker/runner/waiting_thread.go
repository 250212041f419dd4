// SPDX-License-Identifier: Apache-2.0

package runner

import (
	"sync/atomic"
	"time"
)

const (
	// wakeEvery repeats the wake-up, which is lost if it comes just before the thread blocks.
	wakeEvery = 5 * time.Millisecond
	// wakePatience bounds the wait for a thread that does not wait for its task, as that of a warm program.
	wakePatience = 5 * time.Second
)

// waitingThread lends out the thread that has forked a task, while that waits for the task. Only what this thread
// forks is in the task's Landlock domain, and so can see, signal and trace the task.
type waitingThread struct {
	id      int // 0: it cannot be woken
	request atomic.Pointer[func()]
	isDone  atomic.Bool // it serves no more
}

// tryCall runs f on the thread and waits for it. It returns false if f has not run.
func (w *waitingThread) tryCall(f func()) bool {
	done := make(chan struct{})
	request := func() {
		defer close(done)
		f()
	}
	isPosted := false
	for end := time.Now().Add(wakePatience); w.id != 0 && !w.isDone.Load() && time.Now().Before(end); {
		if !isPosted {
			isPosted = w.request.CompareAndSwap(nil, &request)
		}
		wakeThread(w.id)
		select {
		case <-done:
			return true
		case <-time.After(wakeEvery):
		}
	}
	isWithdrawn := w.request.CompareAndSwap(&request, nil)
	if isWithdrawn || !isPosted {
		return false
	}
	<-done
	return true
}

// serveRequest is called by whoever waits for the task, each time that it wakes.
func (w *waitingThread) serveRequest() {
	if w.request.Load() == nil || currentThreadID() != w.id {
		return
	}
	if request := w.request.Swap(nil); request != nil {
		(*request)()
	}
}
