// SPDX-License-Identifier: Apache-2.0

package runner

import (
	"sync"
	"sync/atomic"
	"time"
)

const (
	// firstSample is the age at which a task's memory is first read. To
	// shorter tasks the 20 µs of a sample would matter.
	firstSample = 10 * time.Millisecond
	// maxSamplePause is the longest time between two samples of a task. The kernel keeps
	// the peak, and pauses grow by half: a sample at two thirds of the task's life
	// or later sees all that came before.
	maxSamplePause = time.Second
	// idleTicks is after how many ticks without a task the sampler sleeps.
	idleTicks = 100
)

// memorySampler reads the peak memory of the tasks of all slots. A timer for each task
// would cost every short task some microseconds.
type memorySampler struct {
	mu    sync.Mutex
	slots map[*Slot]struct{}
	// asleep: no task runs. To miss no task, run checks the slots after it sets this, and a
	// slot reads this after it has published its task.
	asleep atomic.Bool
	wake   chan struct{}
	stop   chan struct{}
}

func newMemorySampler() *memorySampler {
	m := &memorySampler{slots: make(map[*Slot]struct{}), wake: make(chan struct{}, 1), stop: make(chan struct{})}
	m.asleep.Store(true)
	return m
}

func (m *memorySampler) add(s *Slot) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.slots[s] = struct{}{}
}

func (m *memorySampler) remove(s *Slot) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.slots, s)
}

// taskStarted wakes the sampler for a task that its slot holds already.
func (m *memorySampler) taskStarted() {
	if m.asleep.Load() && m.asleep.CompareAndSwap(true, false) {
		select {
		case m.wake <- struct{}{}:
		default:
		}
	}
}

// run samples until stop is closed. It calls eachSecond while tasks run.
func (m *memorySampler) run(eachSecond func()) {
	timer := time.NewTimer(firstSample)
	defer timer.Stop()
	var tasks []*Task
	looked := time.Now()
	for idle := idleTicks; ; {
		if idle >= idleTicks {
			m.asleep.Store(true)
			if len(m.runningTasks(tasks)) == 0 {
				select {
				case <-m.wake:
				case <-m.stop:
					return
				}
			}
			m.asleep.Store(false)
			idle = 0
			timer.Reset(firstSample)
		}
		select {
		case <-timer.C:
		case <-m.stop:
			return
		}
		tasks = m.runningTasks(tasks)
		now := time.Now()
		for _, t := range tasks {
			t.sampleMemory(now)
		}
		if now.Sub(looked) >= time.Second {
			looked = now
			eachSecond()
		}
		if idle++; len(tasks) > 0 {
			idle = 0
		}
		clear(tasks)
		timer.Reset(firstSample)
	}
}

// runningTasks returns the tasks of all slots. It reuses the slice that it is given.
func (m *memorySampler) runningTasks(tasks []*Task) []*Task {
	m.mu.Lock()
	defer m.mu.Unlock()
	tasks = tasks[:0]
	for s := range m.slots {
		if t := s.current.Load(); t != nil {
			tasks = append(tasks, t)
		}
	}
	return tasks
}
