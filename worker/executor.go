// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"sync"
	"sync/atomic"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/core"
	"github.com/volley-batch/volley/worker/devices"
	"github.com/volley-batch/volley/worker/limit"
	"github.com/volley-batch/volley/worker/runner"
	"github.com/volley-batch/volley/worker/saver"
)

// Executor runs tasks in place of processes.
type Executor interface {
	// Execute runs the task to its end and says in r, which is zero, how it
	// ended. It is called by many goroutines at once, keeps neither pointer,
	// and returns soon after t.Stopped() is closed.
	Execute(t *Task, r *Result)
}

// Task is one execution: of one index, or of Count successive ones in one
// process. It is valid until Execute returns.
type Task struct {
	Job     uint64
	JobID   string
	Spec    *volleyv1.JobSpec
	Size    uint64
	Index   uint64
	Count   uint64
	Attempt uint32
	Lease   uint64

	job        *job
	supervised bool // it runs under the supervisor and outlives this process
	prep       *preparedJob
	multiNode  *multiNode // nil: it starts by itself
	devices    devices.Assignment
	started    atomic.Bool
	// permit is for tasks of jobs with limits, and stays while the task runs. Guarded by
	// Agent.mu. permitOver ends the goroutine that watches it. permitDenied is why no permit will
	// come. permitMissed: the time of the permit has passed and the task has not started.
	permit       *limit.Reservation
	permitOver   chan struct{}
	permitDenied error
	permitMissed bool
	// pid is of its first process; 0: not known, or it is none.
	pid   atomic.Int64
	agent *Agent
	// knownCheckpoint is the number of the checkpoint with which the task has to begin; 0: none.
	knownCheckpoint uint64
	// saver is for reading its Status; nil: the task has no checkpoints.
	saver atomic.Pointer[saver.Saver]

	mu      sync.Mutex
	stopped bool
	killed  bool
	reason  string
	stopC   chan struct{}
	// onStop is called once, under mu, when the task is to stop. It must not
	// block.
	onStop func(reason string)
	// onKill is called under mu, after onStop, when the task is to end at once.
	onKill func(reason string)
	// host runs others beside its process; nil: it is of no multi-node job, or does not run.
	host host
	// shells is how many programs it runs on other nodes; cut says why some of them
	// were ended by workers.
	shells int
	cut    string
}

// MarkStarted says that the process runs. An executor that does not call it
// has its tasks reported by their results alone.
func (t *Task) MarkStarted() {
	t.started.Store(true)
	if a := t.agent; a != nil && !a.startedNews.Load() && a.startedNews.CompareAndSwap(false, true) {
		a.wakeFlusher()
	}
}

// Stopped is closed when the task is to stop.
func (t *Task) Stopped() <-chan struct{} {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.stopC == nil {
		t.stopC = make(chan struct{})
		if t.stopped {
			close(t.stopC)
		}
	}
	return t.stopC
}

// setOnStop registers both; stop is called at once when the stop came before.
func (t *Task) setOnStop(stop, kill func(reason string)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.onStop, t.onKill = stop, kill
	if t.stopped && stop != nil {
		stop(t.reason)
	}
	if t.killed && kill != nil {
		kill(t.reason)
	}
}

// kill ends a task that was told to stop and is not to have the rest of its
// grace.
func (t *Task) kill(reason string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.killed = true
	if t.onKill != nil {
		t.onKill(reason)
	}
}

func (t *Task) stop(reason string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.stopped {
		return
	}
	t.stopped, t.reason = true, reason
	if t.stopC != nil {
		close(t.stopC)
	}
	if t.onStop != nil {
		t.onStop(reason)
	}
}

// halted reports whether the task was told to stop.
func (t *Task) halted() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.stopped
}

// reset makes the task ready for the next execution. It is called under the
// agent's mutex, as stop is; the lock is taken only when the last execution
// left something.
func (t *Task) reset() {
	t.started.Store(false)
	t.pid.Store(0)
	t.saver.Store(nil)
	t.permitDenied, t.permitMissed = nil, false
	t.mu.Lock()
	t.stopped, t.killed, t.reason, t.onStop, t.onKill, t.stopC = false, false, "", nil, nil, nil
	t.shells, t.cut = 0, ""
	t.mu.Unlock()
}

// Result is how a task ended. The zero Result is a success.
type Result struct {
	Outcome   volleyv1.Outcome
	ExitCode  int
	StartedAt time.Time
	Duration  time.Duration
	PeakKiB   uint64
	CPUMillis uint64
	// Reason says more than the outcome, when there is more to say.
	Reason string
	// Output is what the task reported, a JSON object. The agent keeps it.
	Output []byte
	// Metric holds when HasMetric.
	Metric    float64
	HasMetric bool
	// gpu is of tasks with devices.
	gpu core.GPUUse
	// Isolated: the indexes of a fused process that failed by themselves, all
	// others succeeded. Unset: the outcome is that of every index.
	isolated []isolated
	// asked: it has asked to be queued again, and Outcome is the answer.
	asked bool
	// signalled: a signal has ended its process, and ExitCode says which.
	signalled bool
	// lost: nobody knows how it ended, through no fault of its own.
	lost bool
	// abandoned: it runs on without this agent.
	abandoned bool
	// seq is the supervisor's number of its last process; 0: there is none.
	seq uint64
}

// toReport fills in what the coordinator is told of the result. to is zero.
func (r *Result) toReport(to *core.Result) {
	to.Outcome, to.ExitCode, to.Reason, to.Lost = r.Outcome, uint32(r.ExitCode), r.Reason, r.lost
	to.StartedAt, to.Duration, to.CPUMillis, to.PeakKiB, to.GPU = r.StartedAt, r.Duration, r.CPUMillis, r.PeakKiB, r.gpu
	to.Output, to.Metric, to.HasMetric = r.Output, r.Metric, r.HasMetric
	if len(r.isolated) > 0 {
		to.Parts = make([]core.PartResult, len(r.isolated))
		for i := range r.isolated {
			p := &r.isolated[i]
			to.Parts[i].First, to.Parts[i].Count = p.first, p.count
			p.result.toReport(&to.Parts[i].Result)
		}
	}
}

// isolated is the outcome of a part of a fused task.
type isolated struct {
	first, count uint64
	result       Result
}

// slotMaker makes what a slot goroutine runs its tasks with.
type slotMaker interface {
	// newSlot is called in the goroutine of the slot.
	newSlot() slotRunner
	// prepare begins to make j ready and calls a.jobReady when it is; it does
	// not block. Called under the agent's mutex; true: it is ready already.
	prepare(j *job) bool
}

type slotRunner interface {
	run(t *Task, r *Result)
	// idle is called when no task follows the one that has run.
	idle()
	close()
}

type custom struct{ Executor }

func (c custom) newSlot() slotRunner { return customSlot(c) }
func (c custom) prepare(*job) bool   { return true }

type customSlot struct{ Executor }

func (c customSlot) run(t *Task, r *Result) {
	if t.multiNode != nil {
		if err := t.awaitStart(); err != nil {
			notStarted(r, err)
			return
		}
	}
	if err := t.waitForPermit(); err != nil {
		notStarted(r, err)
		return
	}
	c.Execute(t, r)
}

func (c customSlot) idle()  {}
func (c customSlot) close() {}

// takeResult takes what the runner knows.
func takeResult(r *Result, res *runner.Result) {
	r.Outcome, r.ExitCode, r.signalled = res.Outcome, res.ExitCode, res.Signal != 0
	r.StartedAt, r.Duration = res.StartedAt, res.Duration
	r.PeakKiB, r.CPUMillis = uint64(res.PeakMemoryBytes)>>10, uint64(res.CPUTime.Milliseconds())
	if res.Reason != "" {
		r.Reason = res.Reason
	}
}
