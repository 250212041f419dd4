// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/volley-batch/volley/internal/sys/ballast"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/devices"
	"github.com/volley-batch/volley/worker/internal/taskdisk"
	"github.com/volley-batch/volley/worker/warm"
	"github.com/volley-batch/volley/worker/workdir"
)

// endPatience is how long a warm program has to exit after it was told that no more records come. Then it is
// stopped like any task.
const endPatience = 2 * time.Second

// WarmProgram is the process of a warm program, which stays in its slot from task to task. The exported methods
// are for the agent: they do not block, and may be called under its lock.
type WarmProgram struct {
	job     uint64
	prep    *Prepared
	devices devices.Assignment
	// exec has its directory. Its task is a copy of the one for which it was started.
	exec   execution
	guests workdir.Guests // the later tasks that it has served there
	// failedAttempt is the lowest number of an attempt in which it has failed a record; 0: none.
	failedAttempt uint32

	session *warm.Session
	pipes   *warm.Pipes // nil: it uses the socket
	proc    process
	pid     atomic.Int64
	hasPID  chan struct{} // gets a value when a supervisor has told the pid
	usage   warmUsage
	// ballast is only held. A fast program turns over 200 MB a second in a heap of 10 MB. Each collection stops the
	// goroutines that serve records twice, and a program has only a fraction of a millisecond of work in hand.
	ballast *ballast.Ballast
	// stallNote is the last that was written about it, so that it is not repeated.
	stallNote string

	exited  chan struct{} // closed when exit and waitErr are set
	exit    processExit
	waitErr error

	disk      *diskUse
	diskBlame taskdisk.Blame // set with exit

	dismiss   sync.Once
	dismissed chan struct{}
	gone      chan struct{}

	written warmFiles
}

func newWarmProgram(t *Task) *WarmProgram {
	return &WarmProgram{
		job: t.Job, prep: t.Prepared, devices: t.Devices, session: warm.NewSession(), ballast: ballast.Shared(),
		hasPID: make(chan struct{}, 1), exited: make(chan struct{}), dismissed: make(chan struct{}), gone: make(chan struct{}),
	}
}

// Job returns the number of its job.
func (w *WarmProgram) Job() uint64 { return w.job }

// Devices returns the devices that it was started with.
func (w *WarmProgram) Devices() devices.Assignment { return w.devices }

// Serves reports whether it can take a task of a job on these devices.
func (w *WarmProgram) Serves(prep *Prepared, on devices.Assignment) bool {
	return w.prep == prep && slices.Equal(w.devices.Positions, on.Positions) && !w.IsDismissed() && !isClosed(w.exited)
}

// noteFailedRecord records that it has answered a record with an error.
func (w *WarmProgram) noteFailedRecord(attempt uint32) {
	if w.failedAttempt == 0 || attempt < w.failedAttempt {
		w.failedAttempt = attempt
	}
}

// isSuspectFor reports whether it has failed records in an earlier attempt than this, of any task, and the cause may
// be its own state, such as a lost device. Then a retry in it would be none.
func (w *WarmProgram) isSuspectFor(attempt uint32) bool {
	return w.failedAttempt != 0 && w.failedAttempt < attempt && w.session.IsUnfitForRetry()
}

// goOnWithoutTask ends all waiting for records that no task will bring now.
func (w *WarmProgram) goOnWithoutTask() {
	w.session.NoMore()
	w.session.SettleFailures()
	if st := w.session.Status(); st.WantsMore && st.Holds == 0 {
		w.session.Flush()
	}
}

// Dismiss has its slot end it, as soon as that has no task.
func (w *WarmProgram) Dismiss() { w.dismiss.Do(func() { close(w.dismissed) }) }

// Dismissed returns a channel that is closed by Dismiss.
func (w *WarmProgram) Dismissed() <-chan struct{} { return w.dismissed }

// IsDismissed reports whether Dismiss was called.
func (w *WarmProgram) IsDismissed() bool { return isClosed(w.dismissed) }

// Gone returns a channel that is closed when it has ended, and its slot has cleaned up.
func (w *WarmProgram) Gone() <-chan struct{} { return w.gone }

// IsGone reports whether Gone is closed.
func (w *WarmProgram) IsGone() bool { return isClosed(w.gone) }

// wait copies the output of the process until it ends. It has a goroutine of its own, since the slot's goes on
// to other tasks. The thread that has forked stays pinned, so the process lives no longer than this one.
func (w *WarmProgram) wait() {
	defer close(w.exited)
	w.exit, w.waitErr = w.proc.wait(func(pid int) {
		w.pid.Store(int64(pid))
		w.hasPID <- struct{}{}
	})
	w.diskBlame = w.disk.end(&w.exit, w.waitErr)
}

// end tells the program that no more records come, and blocks until it has ended.
func (w *WarmProgram) end() {
	w.Dismiss()
	w.session.End()
	timer := time.AfterFunc(endPatience, func() { w.proc.stop("it has no more records") })
	defer timer.Stop()
	<-w.exited
}

// warmEnd is why the process of a warm program had to be replaced.
type warmEnd struct {
	cause string
	// isCrash: nobody wanted it, so it is worth a warning and not only a line in the log.
	isCrash bool
	// repeatsRecords: those that have failed in it run again.
	repeatsRecords bool
}

// warmEndOf describes a process that has ended with r, although the worker had more records for it.
func warmEndOf(r *Result) warmEnd {
	return warmEnd{cause: describeFailure(r, ""), isCrash: r.Outcome != volleyv1.Outcome_OUTCOME_UNSPECIFIED}
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
