// SPDX-License-Identifier: Apache-2.0

package dispatch

import (
	"fmt"
	"math"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TaskActivity is a task's current resource use. Nil fields are unknown.
type TaskActivity struct {
	CPUMilli    *uint32
	MemoryBytes *int64
	// GPUMilli and GPUMemoryBytes are the task's own part of shared devices.
	GPUMilli       *uint32
	GPUMemoryBytes *int64
	// Saving is set for tasks with checkpoints.
	Saving *volleyv1.Saving
}

// Bounds on the task samples kept for one worker.
const (
	maxTasks    = 4096
	maxTaskKeep = 10 * time.Minute
)

// taskSample stores each measurement plus 1; 0 means not measured.
type taskSample struct {
	until            time.Time
	cpu, mib         uint32
	gpuMilli, gpuMib uint32
	// Of tasks with checkpoints.
	savedAt, unsavedMib, saveSeconds, trouble uint32
}

// updateTasks applies one message. A malformed one is rejected as a whole.
func (s *samples) updateTasks(m *volleyv1.TaskSamples, now time.Time) error {
	n := len(m.GetLeaseId())
	if len(m.GetIndex()) != n {
		return fmt.Errorf("samples of %d tasks: %d indexes", n, len(m.GetIndex()))
	}
	for _, c := range [][]uint32{m.GetCpuMilli(), m.GetMemoryMib(), m.GetGpuUtilizationMilli(), m.GetGpuMemoryMib(), m.GetSavedAt(), m.GetUnsavedMib(), m.GetSaveSeconds(), m.GetStoreTrouble()} {
		if len(c) != 0 && len(c) != n {
			return fmt.Errorf("samples of %d tasks: a column has %d", n, len(c))
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for ref, t := range s.tasks {
		if now.After(t.until) {
			delete(s.tasks, ref)
		}
	}
	at := func(column []uint32, row int) uint32 {
		if len(column) == 0 {
			return 0
		}
		return column[row]
	}
	until := now.Add(min(time.Duration(m.GetKeepMs())*time.Millisecond, maxTaskKeep))
	for row := range n {
		ref := TaskRef{m.GetLeaseId()[row], m.GetIndex()[row]}
		if _, known := s.tasks[ref]; !known && len(s.tasks) >= maxTasks {
			continue
		}
		if s.tasks == nil {
			s.tasks = make(map[TaskRef]taskSample)
		}
		s.tasks[ref] = taskSample{
			until: until, cpu: at(m.GetCpuMilli(), row), mib: at(m.GetMemoryMib(), row),
			gpuMilli: at(m.GetGpuUtilizationMilli(), row), gpuMib: at(m.GetGpuMemoryMib(), row),
			savedAt: at(m.GetSavedAt(), row), unsavedMib: at(m.GetUnsavedMib(), row), saveSeconds: at(m.GetSaveSeconds(), row),
			trouble: at(m.GetStoreTrouble(), row),
		}
	}
	return nil
}

func (t *taskSample) activity() TaskActivity {
	milli := func(v uint32) *uint32 {
		if v == 0 {
			return nil
		}
		v--
		return &v
	}
	bytes := func(mib uint32) *int64 {
		if mib == 0 {
			return nil
		}
		v := min(int64(mib-1), math.MaxInt64>>20) << 20
		return &v
	}
	return TaskActivity{milli(t.cpu), bytes(t.mib), milli(t.gpuMilli), bytes(t.gpuMib), t.saving()}
}

func (t *taskSample) saving() *volleyv1.Saving {
	if t.unsavedMib == 0 && t.trouble == 0 {
		return nil
	}
	s := &volleyv1.Saving{UnsavedBytes: int64(max(t.unsavedMib, 1)-1) << 20, Trouble: volleyv1.StoreTrouble(min(t.trouble, math.MaxInt32))}
	if t.savedAt > 0 {
		s.SavedAt = int64(t.savedAt-1) * 1000
	}
	if t.saveSeconds > 0 {
		ms := int64(t.saveSeconds-1) * 1000
		s.NeedMs = &ms
	}
	return s
}

// Task returns a task's latest sample. It is empty for a disconnected
// worker.
func (d *Dispatcher) Task(worker uint32, ref TaskRef) TaskActivity {
	d.mu.Lock()
	s := d.sessions[worker]
	d.mu.Unlock()
	if s == nil {
		return TaskActivity{}
	}
	s.samples.mu.Lock()
	defer s.samples.mu.Unlock()
	t, ok := s.samples.tasks[ref]
	if !ok || time.Now().After(t.until) {
		return TaskActivity{}
	}
	return t.activity()
}

// handleTaskSamples is handleSamples for task samples.
func (s *session) handleTaskSamples(m *volleyv1.TaskSamples) {
	if err := s.samples.updateTasks(m, time.Now()); err != nil && !s.samplesRefused {
		s.samplesRefused = true
		s.d.log.Warn("ignoring malformed task samples", "worker", s.hello.GetName(), "node", s.hello.GetNodeId(), "error", err)
	}
}
