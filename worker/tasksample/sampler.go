// SPDX-License-Identifier: Apache-2.0

package tasksample

import (
	"context"
	"os"
	"slices"
	"sync"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/gpu"
	"github.com/volley-batch/volley/worker/proctree"
	"github.com/volley-batch/volley/worker/saver"
)

const (
	// Interval is the shortest time between two measurements.
	Interval = time.Second
	// costFactor is the minimum ratio of the pause after a measurement to the time that it took.
	costFactor = 400
)

// Task is a task that has a slot.
type Task struct {
	Key gpu.Key
	// PID is that of its first process; 0: it has none yet.
	PID int
	// Saving is nil for a task without checkpoints.
	Saving *saver.Status
	// Reports is nil for a task without a socket.
	Reports InterimSource
}

// InterimSource returns what a task has reported so far. Implementations must be comparable, as Task is.
type InterimSource interface {
	Interim() InterimResult
}

// waitsForStore says that the task cannot start because the store of its checkpoints does not work.
func (t Task) waitsForStore() bool { return t.PID == 0 && t.Saving != nil && t.Saving.Trouble != 0 }

// Config configures a Sampler.
type Config struct {
	// AppendTasks appends the tasks of the worker.
	AppendTasks func([]Task) []Task
	// GPUs is nil on a node without devices.
	GPUs *gpu.Monitor
	// Wake is called when TakeNews may have something. It must not block.
	Wake func()
}

// Sampler measures the tasks of one worker.
type Sampler struct {
	cfg Config

	// These belong to the goroutine of Run.
	table     proctree.Table
	lastAt    time.Time
	lastTicks map[taskProcess]uint64 // CPU time at lastAt

	mu      sync.Mutex
	samples []sample
	unsent  bool
}

// taskProcess includes the pid because a task may run several processes, one after the other.
type taskProcess struct {
	key gpu.Key
	pid int
}

// New returns a sampler, which Run starts.
func New(cfg Config) *Sampler {
	return &Sampler{cfg: cfg, table: proctree.Table{Dir: "/proc"}}
}

// Run measures until ctx ends.
func (s *Sampler) Run(ctx context.Context) {
	timer := time.NewTimer(Interval)
	defer timer.Stop()
	var tasks []Task
	for {
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
		}
		began := time.Now()
		tasks = slices.DeleteFunc(s.cfg.AppendTasks(tasks[:0]), func(t Task) bool { return t.PID == 0 && !t.waitsForStore() })
		if len(tasks) > 0 || len(s.lastTicks) > 0 {
			samples := s.measure(tasks, began)
			s.mu.Lock()
			s.samples, s.unsent = samples, true
			s.mu.Unlock()
			s.cfg.Wake()
		}
		timer.Reset(max(Interval, min(costFactor*time.Since(began), validFor/4)))
	}
}

// TakeNews returns what has changed for the session that diff belongs to; nil: nothing.
func (s *Sampler) TakeNews(diff *Diff) *volleyv1.TaskSamples {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.unsent {
		return nil
	}
	s.unsent = false
	return diff.next(s.samples, time.Now())
}

// measure returns what the tasks have used since its last call. It leaves out processes that are new since
// then: most of them will be gone by the next call.
func (s *Sampler) measure(tasks []Task, at time.Time) (samples []sample) {
	var running []Task
	var pids []int
	for _, t := range tasks {
		if t.PID > 0 {
			running, pids = append(running, t), append(pids, t.PID)
		} else if t.waitsForStore() {
			samples = append(samples, sample{key: t.Key})
			samples[len(samples)-1].setSaving(t.Saving)
		}
	}
	sums := make([]struct {
		ticks, pages uint64
		found        bool
	}, len(running))
	for i, p := range s.table.Scan(pids) {
		sums[i].ticks += p.Ticks
		sums[i].pages += p.Pages
		sums[i].found = true
	}
	var gpus []gpu.Current
	if s.cfg.GPUs != nil {
		gpus = s.cfg.GPUs.Current(nil)
	}
	seconds, lastTicks := at.Sub(s.lastAt).Seconds(), s.lastTicks
	s.lastAt, s.lastTicks = at, make(map[taskProcess]uint64, len(running))
	for i, t := range running {
		sum, id := sums[i], taskProcess{t.Key, t.PID}
		if !sum.found {
			continue
		}
		s.lastTicks[id] = sum.ticks
		before, known := lastTicks[id]
		if !known || seconds <= 0 {
			continue
		}
		// The sum shrinks when a process exits and no process of the task reaps it.
		used := sum.ticks - min(before, sum.ticks)
		f := figures{
			cpuMilli:  uint64(float64(used)*1000/proctree.TicksPerSecond/seconds+0.5) + 1,
			memoryMiB: sum.pages*uint64(os.Getpagesize())>>20 + 1,
		}
		f.setSaving(t.Saving)
		if t.Reports != nil {
			f.interim = t.Reports.Interim()
		}
		if g, ok := slices.BinarySearchFunc(gpus, t.Key, func(c gpu.Current, k gpu.Key) int { return compareKeys(c.Task.Key, k) }); ok {
			f.setGPU(&gpus[g])
		}
		samples = append(samples, sample{t.Key, f})
	}
	return samples
}
