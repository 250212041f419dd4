// SPDX-License-Identifier: Apache-2.0

package taskusage

import (
	"cmp"
	"context"
	"math"
	"sync"
	"time"

	"github.com/volley-batch/volley/coordinator/dispatch"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	interval = 2 * time.Second
	// maxAttempts is how many attempts are sampled at once, and the size of a generation.
	maxAttempts = 2048
)

// Key names an attempt.
type Key struct {
	Job, Index uint64
	Attempt    uint32
	// Created is that of the job: after a restore from a backup, its number may have been used before.
	Created int64
}

// Recorder has the usage of recent attempts. The zero value is ready.
type Recorder struct {
	// Path is the file that keeps it between runs. It is read on first use.
	Path string

	mu         sync.Mutex
	hasChanged bool
	// A full newer generation replaces the older. Attempts that still run move on to the next.
	newer, older map[Key]*series
}

// runningAttempt says where the samples of an attempt are.
type runningAttempt struct {
	Key
	worker uint32
	lease  uint64
	// devices has the UUIDs of those that it does not share.
	devices []string
}

// Run samples until ctx ends.
func (r *Recorder) Run(ctx context.Context, engine request.Engine, workers *dispatch.Dispatcher) {
	for ticks := time.Tick(interval); ; {
		select {
		case <-ctx.Done():
			return
		case now := <-ticks:
			var running []runningAttempt
			if err := engine.View(ctx, func(st *state.State) { running = listRunning(st) }); err != nil {
				continue // another coordinator leads
			}
			for _, a := range running {
				if m, isMeasured := measureAttempt(workers, a, now); isMeasured {
					r.addMeasurement(a.Key, m)
				}
			}
		}
	}
}

func listRunning(st *state.State) (running []runningAttempt) {
	for _, w := range st.Workers() {
		for _, lease := range w.Leases() {
			for t := range st.TasksOf(st.Lease(lease)) {
				a := runningAttempt{Key: Key{t.Job.ID, t.Index, t.Lease.Attempt, t.Job.Created}, worker: w.Num, lease: lease}
				for _, place := range t.Devices {
					if t.Need.Share == state.WholeDevice {
						a.devices = append(a.devices, w.Devices()[place].Info.GetUuid())
					}
				}
				running = append(running, a)
				if len(running) == maxAttempts {
					return running
				}
			}
		}
	}
	return running
}

func measureAttempt(workers *dispatch.Dispatcher, a runningAttempt, now time.Time) (_ sample, isMeasured bool) {
	t := workers.Task(a.worker, dispatch.TaskRef{Lease: a.lease, Index: a.Index})
	m := sample{now.UnixMilli(), orNaN(t.CPUMilli) / 1000, orNaN(t.MemoryBytes), orNaN(t.GPUMilli) / 1000, orNaN(t.GPUMemoryBytes)}
	if t.GPUMilli == nil && len(a.devices) > 0 {
		devices := workers.Activity(a.worker).Devices
		for _, uuid := range a.devices {
			if d := devices[uuid]; d != nil {
				m.GPU = orElse(m.GPU, 0) + float32(d.GetUtilizationMilli())/float32(1000*len(a.devices))
				m.GPUMemory = orElse(m.GPUMemory, 0) + float32(d.GetMemoryUsedBytes())
			}
		}
	}
	return m, m.CPUs >= 0 || m.Memory >= 0 || m.GPU >= 0
}

func orNaN[N uint32 | int64](n *N) float32 {
	if n == nil {
		return float32(math.NaN())
	}
	return float32(*n)
}

func (r *Recorder) addMeasurement(key Key, m sample) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.loadOnce()
	r.hasChanged = true
	if r.newer[key] == nil {
		s := cmp.Or(r.older[key], &series{})
		if len(r.newer) >= maxAttempts {
			r.older, r.newer = r.newer, map[Key]*series{}
		}
		r.newer[key] = s
	}
	r.newer[key].addMeasurement(m)
}

func (r *Recorder) loadOnce() {
	if r.newer == nil {
		r.newer, r.older = readGenerations(r.Path)
	}
}

// Save writes the file, if there are new samples.
func (r *Recorder) Save() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.hasChanged {
		return nil
	}
	return writeGenerations(r.Path, r.newer, r.older)
}

// Samples returns those of an attempt, oldest first.
func (r *Recorder) Samples(key Key) (samples []*volleyv1.UsageSample) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.loadOnce()
	for _, s := range cmp.Or(r.newer[key], r.older[key], &series{}).samples {
		samples = append(samples, &volleyv1.UsageSample{At: s.At, Cpus: s.CPUs, MemoryBytes: s.Memory, GpuUtilization: s.GPU, GpuMemoryBytes: s.GPUMemory})
	}
	return samples
}
