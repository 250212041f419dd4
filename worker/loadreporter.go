// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"context"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/diskspace"
	"github.com/volley-batch/volley/worker/internal/jobload"
	"github.com/volley-batch/volley/worker/stage"
)

const (
	// Loads are measured every loadEvery, or less often where that would take more than a hundredth of a core.
	loadEvery      = 500 * time.Millisecond
	loadCostFactor = 100
	// longestLoadPause keeps a measurement that was held up from delaying the next for long.
	longestLoadPause = time.Second
)

// loadReporter tells the coordinator what the tasks of jobs that take permits do, so that it can choose how many run.
type loadReporter struct {
	sched *scheduler

	// Guarded by the state lock.
	// measured are the jobs that have taken a permit or have Resources.auto_cpu, until they are forgotten. The value is
	// jobload.Use.CopyBytes.
	measured map[*job]int64
	// unsent is lost if the next measurement overtakes it, which only delays a choice.
	unsent []*volleyv1.JobLoad
}

// follow has a job measured from now on. Called under the state lock.
func (lr *loadReporter) follow(j *job) {
	if lr.sched.procs == nil || j.load.IsMeasured() {
		return
	}
	if lr.measured == nil {
		lr.measured = map[*job]int64{}
	}
	lr.measured[j] = stage.BytesOfTree(j.Spec.GetInputs())
	j.load.BeginMeasuring(time.Now())
}

// run measures until ctx ends. It takes the lock.
func (lr *loadReporter) run(ctx context.Context) {
	sc := lr.sched
	meter := jobload.NewMeter(jobload.Node{
		CPUMilli: sc.total.cpu, MemoryBytes: sc.total.memory, Slots: sc.cfg.MaxSlots,
		ReadFreeMemory: func() int64 { return int64(parseMemAvailable(systemLimits.read("/proc/meminfo"))) },
		ReadFreeDisk: func() int64 {
			free, _ := diskspace.Stat(sc.cfg.DataDir) // after an error it is not known
			return free.Bytes
		},
	}, time.Now())
	timer := time.NewTimer(loadEvery)
	defer timer.Stop()
	for {
		select {
		case <-timer.C:
		case <-ctx.Done():
			return
		}
		began := time.Now()
		if loads := meter.Measure(lr.takeUses(began), began); len(loads) > 0 {
			sc.mu.Lock()
			lr.unsent = loads
			sc.link.wakeWriterLocked()
			sc.mu.Unlock()
		}
		timer.Reset(min(max(loadEvery, loadCostFactor*time.Since(began)), longestLoadPause))
	}
}

// takeUses returns what the measured jobs have done since the last call, if anything. It takes the lock.
func (lr *loadReporter) takeUses(now time.Time) (uses []jobload.Use) {
	sc := lr.sched
	callsOf := sc.permits.client.TakeCallTimes()
	sc.mu.Lock()
	defer sc.mu.Unlock()
	for number := range callsOf {
		if j := sc.jobs[number]; j != nil {
			lr.follow(j)
		}
	}
	if len(lr.measured) == 0 {
		return nil
	}
	for _, s := range sc.slots {
		if s.lease != nil && s.lease.job != nil && s.lease.job.load.IsMeasured() {
			isStarting := s.lease.job.warm && s.host == nil && !s.task.HasAskedForPermit()
			s.lease.job.load.NoteRunningTask(s.task.PID(), isStarting)
		}
	}
	for j, copyBytes := range lr.measured {
		calls := callsOf[j.Number]
		use := j.load.TakeUse(now)
		use.Job = j.Number
		use.CopyBytes = copyBytes
		use.Waiting = calls.Waiting
		use.Calling = calls.Calling
		use.Calls = calls.Calls
		if !use.IsIdle() {
			uses = append(uses, use)
		} else if sc.jobs[j.Number] != j {
			delete(lr.measured, j)
		}
	}
	return uses
}

// takeNews returns what the coordinator has not been told. It takes the lock.
func (lr *loadReporter) takeNews() []*volleyv1.JobLoad {
	lr.sched.mu.Lock()
	defer lr.sched.mu.Unlock()
	loads := lr.unsent
	lr.unsent = nil
	return loads
}
