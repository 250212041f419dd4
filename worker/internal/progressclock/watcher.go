// SPDX-License-Identifier: Apache-2.0

package progressclock

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/proctree"
)

const (
	tickEvery = time.Second
	// maxTick is the most that one tick counts. After a longer one, the tasks were probably suspended with the worker.
	maxTick = 2 * tickEvery
	// repeatEvery is how often silences are reported that have not changed. That also tells a new leader.
	repeatEvery = 5 * time.Second
	// filePatience is how long a tick waits for looks at files. A dead file server must not stop the clocks.
	filePatience = time.Second
)

// Key names a process of the Count tasks from Index on.
type Key struct {
	Lease, Index, Count uint64
	PID                 int
}

// Task is a task whose process runs.
type Task struct {
	Key
	// Timeout is its job's silenceTimeout; 0: none.
	Timeout time.Duration
	Signs   Signs
	// Folders are those in which any change is its progress.
	Folders []string
}

// Watcher has the clocks of a worker's tasks. The zero value has none. It is safe for concurrent use.
type Watcher struct {
	news atomic.Pointer[volleyv1.TaskSilences]

	mu          sync.Mutex
	clocks      map[Key]*clock
	reported    int // how many tasks the last report had
	sinceReport time.Duration
}

// Run advances the clocks until ctx ends. It calls wake when TakeNews has something.
func (w *Watcher) Run(ctx context.Context, listTasks func() []Task, wake func()) {
	ticker := time.NewTicker(tickEvery)
	defer ticker.Stop()
	last := time.Now()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		elapsed := time.Since(last).Round(tickEvery / 10) // else jitter would often cost a whole tick at a threshold
		last = last.Add(elapsed)
		if w.checkTasks(listTasks(), elapsed) {
			wake()
		}
	}
}

// TakeNews returns ConnectRequest.silences, or nil. It does not block.
func (w *Watcher) TakeNews() *volleyv1.TaskSilences { return w.news.Swap(nil) }

// SilenceOf returns for how long a task has been silent by now.
func (w *Watcher) SilenceOf(t Task) time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	if c := w.clocks[t.Key]; c != nil && c.signs == t.Signs {
		return c.silent
	}
	return 0
}

func (w *Watcher) checkTasks(tasks []Task, elapsed time.Duration) (hasNews bool) {
	if due := w.advanceClocks(tasks, min(elapsed, maxTick)); len(due) > 0 {
		done := make(chan struct{})
		go func() {
			defer close(done)
			w.lookAtFiles(due)
		}()
		select {
		case <-done:
		case <-time.After(filePatience):
		}
	}
	return w.prepareReport()
}

// advanceClocks returns the tasks whose files are to be looked at.
func (w *Watcher) advanceClocks(tasks []Task, elapsed time.Duration) (due []Task) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.sinceReport += elapsed
	clocks := make(map[Key]*clock, len(tasks))
	for _, t := range tasks {
		c := w.clocks[t.Key]
		if c == nil {
			c = &clock{timeout: t.Timeout}
			c.advanceBy(0, t.Signs)
		} else {
			c.advanceBy(elapsed, t.Signs)
		}
		if c.isFileLookDue() {
			c.isLooking = true
			due = append(due, t)
		}
		clocks[t.Key] = c
	}
	w.clocks = clocks
	return due
}

func (w *Watcher) lookAtFiles(tasks []Task) {
	var pids []int
	for _, t := range tasks {
		pids = append(pids, t.PID)
	}
	var looks sync.WaitGroup
	for i, processes := range proctree.ListTrees(pids) {
		looks.Go(func() {
			var stamp fileStamp
			for _, dir := range tasks[i].Folders {
				stamp.addFolder(dir)
			}
			for _, p := range processes {
				stamp.addOpenFiles(p)
			}
			w.mu.Lock()
			defer w.mu.Unlock()
			if c := w.clocks[tasks[i].Key]; c != nil {
				c.noteFiles(stamp, time.Now())
			}
		})
	}
	looks.Wait()
}

func (w *Watcher) prepareReport() (hasNews bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	var list []*volleyv1.TaskSilence
	for key, c := range w.clocks {
		hasNews = hasNews || c.currentStage() != c.reportedStage
		c.reportedStage = c.currentStage()
		if c.reportedStage > 0 {
			list = append(list, &volleyv1.TaskSilence{
				LeaseId: key.Lease, Index: key.Index, Count: key.Count,
				SilentMs: c.silent.Milliseconds(), LongestPauseMs: c.longestPause.Milliseconds(), Signs: c.signCount,
			})
		}
	}
	isRepeatDue := len(list) > 0 && w.sinceReport >= repeatEvery
	if !hasNews && !isRepeatDue && len(list) == w.reported {
		return false
	}
	w.reported = len(list)
	w.sinceReport = 0
	w.news.Store(&volleyv1.TaskSilences{Tasks: list})
	return true
}
