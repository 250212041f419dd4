// SPDX-License-Identifier: Apache-2.0

package core

import (
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Task is one attempt at one index, or at Count consecutive indexes in one process. The driver owns its
// memory, which Start and Adopt fill in, and may reuse it after Finish or Requeue.
type Task struct {
	First, Count uint64
	Attempt      uint32

	position      int // in Lease.tasks
	startReported bool
	stopCause     StopCause
}

// StopCause is why a task was told to stop. It decides how its end is reported.
type StopCause uint8

const (
	// NotStopped tasks are reported with their own result.
	NotStopped StopCause = iota
	// Killed tasks were revoked by the coordinator, and are reported as OUTCOME_KILLED.
	Killed
	// Preempted tasks are queued again without using up an attempt, unless they succeed first.
	Preempted
	// Moved is Preempted because the machine ends or the worker leaves. The coordinator does not limit how
	// often that happens to a task.
	Moved
	// Returned tasks are ranks that were still waiting to start. They are handed back as not started.
	Returned
	// TimedOut tasks have used up their time, and are reported as OUTCOME_TIMED_OUT unless they succeed first.
	TimedOut
)

// Stop notes why the driver stops the task. The first cause stays: a task that the coordinator
// has killed is not queued again because the worker leaves.
func (t *Task) Stop(cause StopCause) {
	if t.stopCause == NotStopped {
		t.stopCause = cause
	}
}

// ForgetMove has a task that was stopped as Moved reported with its own result after all.
func (t *Task) ForgetMove() {
	if t.stopCause == Moved {
		t.stopCause = NotStopped
	}
}

// Stopping reports whether Stop was called.
func (t *Task) Stopping() bool { return t.stopCause != NotStopped }

// Result is how a task ended. The zero Result is a success.
type Result struct {
	Outcome   volleyv1.Outcome
	ExitCode  uint32
	StartedAt time.Time
	// Duration, CPUMillis and the GPU's time and energy are shared equally by the task's indexes.
	Duration  time.Duration
	CPUMillis uint64
	PeakKiB   uint64
	Reason    string
	// Findings are the warnings in Reason, and any others. The report keeps them.
	Findings []*volleyv1.Finding
	// Output is a JSON object, which the report keeps. Output and Metric go with the first index.
	Output    []byte
	Metric    float64
	HasMetric bool
	GPU       GPUUse
	// Reads is all that its job has read on this node; nil: that is not recorded. Its paths only grow from task to task.
	Reads *volleyv1.Reads
	// SharedFiles are kept by the report.
	SharedFiles []*volleyv1.SharedFileUse
	// StageTimes is nil unless a warm program has reported them.
	StageTimes *volleyv1.StageTimes
	// History has its metrics, also if it was preempted; nil: none.
	History *volleyv1.HistoryUpdate
	// Parts, if any, are reported instead of this result. They come from bisecting a fused task that failed.
	Parts []PartResult
	// Lost: the outcome is unknown, through no fault of the task. It is reported as preempted.
	Lost bool
	// EndedBeforeStop: it was to be stopped, but got no signal. So a success is a real one.
	EndedBeforeStop bool
	// With OUTCOME_POSTPONED, Pause is what the task has to wait for; nil: nothing. If Unstarted is set, it is
	// handed back without an attempt.
	Pause     *volleyv1.Pause
	Unstarted bool
	// EndedAgo is how long ago the process of a preempted task ended. The time since was spent storing its
	// files, and does not count as work.
	EndedAgo time.Duration
}

func (r *Result) hasReason() bool { return r.Reason != "" || len(r.Findings) > 0 }

// PartResult is the result of some consecutive indexes of a task.
type PartResult struct {
	First, Count uint64
	Result       Result
}

// GPUUse is an attempt's usage of its devices, in the units of the gpu_* columns of LeaseReport.
type GPUUse struct {
	PeakMiB, Millis, Millijoules                      uint64
	UtilizationMilli, SMMilli, DRAMMilli, TensorMilli uint32
	Flags                                             uint32
}

// isZero is several times as fast as a comparison with the zero value, and is called for every result.
func (u *GPUUse) isZero() bool {
	return u.PeakMiB|u.Millis|u.Millijoules == 0 && u.UtilizationMilli|u.SMMilli|u.DRAMMilli|u.TensorMilli|u.Flags == 0
}

// Checkpoint is the newest checkpoint that a task has made.
type Checkpoint struct {
	Index, Number uint64
	// Until is the time up to which it contains the task's work.
	Until time.Time
	// Took is how long it took to store; 0: not known.
	Took time.Duration
	// Local: it is in a store that only this node has.
	Local bool
	// History has the metrics that the task has reported since the checkpoint before; nil: none.
	History *volleyv1.HistoryUpdate
}
