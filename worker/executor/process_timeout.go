// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/volley-batch/volley/internal/job/timelimit"
	"github.com/volley-batch/volley/worker/limit"
	"github.com/volley-batch/volley/worker/saver"
	"github.com/volley-batch/volley/worker/supervisor"
)

// processTimeout keeps all that depends on the time limit of one process in step with its JobTimeout, under whose lock
// change and arm are called.
type processTimeout struct {
	job   *Job
	proc  process
	saver *saver.Saver // nil: it has no checkpoints
	waits *limit.Waits
	log   *slog.Logger
	// clockStart is the start of the process by waits.Clock.
	clockStart time.Time

	cancelSave     func() bool // nil: no save is due
	forwardsPauses bool
}

// followTimeout begins the processTimeout of a process that started at began, which is zero if not known. Call end after it.
func followTimeout(s *Slot, t *Task, proc process, began time.Time) *processTimeout {
	pt := &processTimeout{job: t.job, proc: proc, saver: s.saver, waits: s.waits, log: s.p.log, clockStart: s.waits.Clock.Now()}
	if !began.IsZero() {
		pt.clockStart = pt.clockStart.Add(-time.Since(began))
	}
	t.timeLeft.process.Store(pt)
	t.job.Timeout.follow(pt)
	return pt
}

// change gives the process another limit.
func (pt *processTimeout) change(timeout time.Duration) {
	if err := pt.proc.setTimeout(timeout); err != nil && !errors.Is(err, supervisor.ErrGone) {
		pt.log.Warn("a task keeps the timeout with which it was started", "job", pt.job.ID, "error", err)
	}
	pt.arm(timeout)
}

// arm has the task save shortly before the limit, and the supervisor leave out its waits.
func (pt *processTimeout) arm(timeout time.Duration) {
	if pt.cancelSave != nil {
		pt.cancelSave()
	}
	if pt.saver != nil {
		pt.cancelSave = pt.saver.BeforeTimeLimit(&pt.waits.Clock, timeout, pt.elapsed())
	}
	if p, isSupervised := pt.proc.(*supervisedProcess); isSupervised && timeout > 0 && !pt.forwardsPauses {
		pt.forwardsPauses = true
		pt.waits.ForwardPauses(p.pauseTimeout)
	}
}

func (pt *processTimeout) elapsed() time.Duration { return pt.waits.Clock.Now().Sub(pt.clockStart) }

// end is called when the process has ended.
func (pt *processTimeout) end() {
	pt.job.Timeout.unfollow(pt)
	if pt.cancelSave != nil {
		pt.cancelSave()
	}
	if pt.forwardsPauses {
		pt.waits.ForwardPauses(nil)
	}
}

// timeLeft answers a task that asks for its time limit.
type timeLeft struct {
	// process is nil until the task's process is waited for, by when a fast one may have asked.
	process atomic.Pointer[processTimeout]
}

var errTimeoutNotKnown = errors.New("the worker was restarted and has not heard from its coordinator yet: ask again")

// read may be called from any goroutine.
func (tl *timeLeft) read(j *Job) (timelimit.Status, error) {
	timeout, isConfirmed := j.Timeout.getConfirmed()
	if !isConfirmed {
		return timelimit.Status{}, errTimeoutNotKnown
	}
	status := timelimit.Status{Limit: timeout, Left: timeout}
	if pt := tl.process.Load(); pt != nil {
		status.Left = max(timeout-pt.elapsed(), 0)
	}
	return status, nil
}
