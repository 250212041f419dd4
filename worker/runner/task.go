// SPDX-License-Identifier: Apache-2.0

package runner

import (
	"errors"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/volley-batch/volley/internal/sys/clock"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Task is a started task.
type Task struct {
	box OwnerConfinement // is told of its end; may be nil

	pid        int
	slot       *Slot       // nil: the sampler does not look at it
	group      cgroup      // nil: none
	groupOwner *slotCgroup // takes group back
	pipes      *pipes      // nil: none
	orphans    *orphans
	standby    *standby // that it may leave; nil: none
	sharer     Sharer   // nil: it does not share its sandbox
	starter    Starter  // nil: it runs in no image
	holdsCPU   bool     // the thread of its slot does: see cpuHold
	startedAt  time.Time
	// clock measures the timeout, from clockStart.
	clock      *clock.Pausable
	clockStart time.Time
	grace      time.Duration
	stopSignal syscall.Signal
	user       *syscall.Credential // nil: the worker's

	// command is Spec.Args, if the task has Spec.AwaitBackground.
	command []string

	// isSparing is set while terminateSparingLoaders runs.
	spareLoaders bool
	isSparing    atomic.Bool

	// besides counts the programs that run beside the task.
	besides sync.WaitGroup
	thread  waitingThread

	mu sync.Mutex
	// The programs beside the task, and their environment and directory. env is the slot's again once it has exited.
	beside map[*Task]struct{}
	env    []string
	dir    string
	// Invariant: signals are sent only while exited is false, under mu.
	exited      bool
	killed      bool        // SIGKILL was sent
	stopTimeout func() bool // nil: it has no timeout
	escalate    *time.Timer
	// outlastedGrace: a process of the group still ran at the end of the grace.
	outlastedGrace bool
	// The peak memory in bytes that the sampler has seen, and when it reads it again.
	sampledPeak int64
	nextSample  time.Time
	samplePause time.Duration
	executed    bool // the sampler has seen that the process has memory of its own
	guard       memoryGuard
	// The outcome and reason of the first stop, which determine the Result.
	stopOutcome volleyv1.Outcome
	stopReason  string
}

// backgroundFailure is how a process has ended that a task's script left in the background. The zero value is no failure.
type backgroundFailure struct {
	program string
	status  syscall.WaitStatus
}

// exitCodeOf returns the status as a shell gives it.
func exitCodeOf(ws syscall.WaitStatus) int {
	if ws.Signaled() {
		return 128 + int(ws.Signal())
	}
	return ws.ExitStatus()
}

// PID is the process id, and the process group id, of the task.
func (t *Task) PID() int { return t.pid }

// StartedAt is when the process was started.
func (t *Task) StartedAt() time.Time { return t.startedAt }

// Stop sends SIGTERM to the task's process group, or Spec.StopSignal, and, after the grace, SIGKILL
// to everything of the task. The Result will be OUTCOME_KILLED with the reason.
// It does not block. A second call changes nothing.
func (t *Task) Stop(reason string) {
	t.whereSignalsReach(func() { t.stop(volleyv1.Outcome_OUTCOME_KILLED, reason) })
}

// whereSignalsReach runs f, which signals the task, and waits for it. The thread of a slot can signal only
// its own sandbox, so for a shared one f gets a new goroutine, which never runs on a pinned thread.
func (t *Task) whereSignalsReach(f func()) {
	if t.sharer == nil {
		f()
		return
	}
	var wg sync.WaitGroup
	wg.Go(f)
	wg.Wait()
}

// Kill sends SIGKILL to everything of the task at once, also within the grace
// of an earlier Stop, whose reason stays. It does not block.
func (t *Task) Kill(reason string) { t.whereSignalsReach(func() { t.kill(reason) }) }

func (t *Task) kill(reason string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.exited {
		return
	}
	if t.stopOutcome == volleyv1.Outcome_OUTCOME_UNSPECIFIED {
		t.stopOutcome, t.stopReason = volleyv1.Outcome_OUTCOME_KILLED, reason
	}
	t.killLocked()
}

// Signal sends a signal to the task's process group: a notice, say. It does
// not change the Result.
func (t *Task) Signal(sig syscall.Signal) { t.whereSignalsReach(func() { t.signal(sig) }) }

func (t *Task) signal(sig syscall.Signal) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.exited {
		_ = syscall.Kill(-t.pid, sig)
		for b := range t.beside {
			b.Signal(sig)
		}
	}
}

// SetTimeout replaces Spec.Timeout. It counts from the start, so a task that has run for longer is stopped now.
func (t *Task) SetTimeout(timeout time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.stopTimeout != nil {
		t.stopTimeout()
		t.stopTimeout = nil
	}
	if timeout > 0 && !t.exited {
		t.stopTimeout = t.clock.AfterFunc(timeout-t.clock.Now().Sub(t.clockStart), t.onTimeout)
	}
}

func (t *Task) onTimeout() { t.stop(volleyv1.Outcome_OUTCOME_TIMED_OUT, ReasonTimeout) }

func (t *Task) stop(outcome volleyv1.Outcome, reason string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.exited || t.stopOutcome != volleyv1.Outcome_OUTCOME_UNSPECIFIED {
		return
	}
	t.stopOutcome, t.stopReason = outcome, reason
	if t.grace < 0 {
		t.killLocked()
		return
	}
	// A suspended process handles a signal only after SIGCONT. That comes second, or the process would work on.
	switch {
	case t.stopSignal != 0:
		_ = syscall.Kill(t.pid, t.stopSignal)
		_ = syscall.Kill(-t.pid, syscall.SIGCONT)
	case t.spareLoaders:
		t.isSparing.Store(true)
		go terminateSparingLoaders(t)
	default:
		_ = syscall.Kill(-t.pid, syscall.SIGTERM)
		_ = syscall.Kill(-t.pid, syscall.SIGCONT)
	}
	for b := range t.beside {
		b.Stop(reason)
	}
	t.escalate = time.AfterFunc(t.grace, t.onGraceEnd)
}

func (t *Task) onGraceEnd() {
	// Checked here, since on a busy machine Wait may see the first process exit only after the kill.
	running := t.isSparing.Load() || othersRun(t.pid)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.outlastedGrace = running
	t.killLocked()
}

func (t *Task) killLocked() {
	if t.exited {
		return
	}
	t.killed = true
	_ = syscall.Kill(-t.pid, syscall.SIGKILL)
	for b := range t.beside {
		b.Kill("killed with the task beside which it ran")
	}
	if t.group != nil {
		t.group.kill()
	}
}

// awaitGroup lets the other processes of a stopped task use the grace period after the first has
// exited: a wrapper shell exits at once while its program still saves. killed reports that the grace
// period ran out.
func (t *Task) awaitGroup() (killed bool) {
	waited := false
	for backoff := clock.NewBackoff(time.Millisecond, 50*time.Millisecond); ; {
		t.mu.Lock()
		graceful := t.stopOutcome != volleyv1.Outcome_OUTCOME_UNSPECIFIED && !t.killed && t.stopSignal == 0
		outlasted := t.outlastedGrace
		t.mu.Unlock()
		switch {
		case !graceful:
			return waited || outlasted
		case !t.isSparing.Load() && !othersRun(t.pid):
			t.mu.Lock()
			outlasted = t.outlastedGrace // the grace may have ended meanwhile
			t.mu.Unlock()
			return outlasted
		}
		waited = true
		if t.pipes == nil {
			time.Sleep(backoff.Next())
		} else {
			t.pipes.copyFor(backoff.Next()) // a full pipe would block the save
		}
	}
}

// Wait blocks until the task has ended and is reaped. It must be called once,
// by the slot's goroutine.
func (t *Task) Wait() Result {
	if t.box != nil {
		defer t.box.EndTask()
	}
	if t.sharer == nil {
		return t.wait()
	}
	defer t.sharer.Part()
	var res Result
	t.whereSignalsReach(func() { res = t.wait() })
	return res
}

func (t *Task) wait() Result {
	err := t.copyOutputUntilExit()
	t.thread.isDone.Store(true)
	background := awaitBackground(t)
	killed := t.awaitGroup()
	ended := time.Now()
	if t.slot != nil {
		t.slot.current.Store(nil)
	}
	// From here to the reap the process id is a zombie's and cannot be recycled; no
	// signal is sent any more.
	t.mu.Lock()
	t.exited = true
	if t.stopTimeout != nil {
		t.stopTimeout()
	}
	if t.escalate != nil {
		t.escalate.Stop()
	}
	outcome, reason, sampled, sentKill := t.stopOutcome, t.stopReason, t.sampledPeak, t.killed
	t.mu.Unlock()
	if t.pipes != nil && outcome == volleyv1.Outcome_OUTCOME_UNSPECIFIED {
		t.pipes.copyLateOutput()
	}
	var ws syscall.WaitStatus
	var ru syscall.Rusage
	var remark string
	if err == nil {
		_ = syscall.Kill(-t.pid, syscall.SIGKILL)
		remark, err = t.reap(&ws, &ru)
	}

	res := Result{StartedAt: t.startedAt, Duration: ended.Sub(t.startedAt)}
	t.endBeside()
	res.Stragglers = !groupGone(t.pid)
	res.Stragglers = !t.orphans.end(t) || res.Stragglers
	if t.pipes != nil {
		if loss := t.pipes.finish(); loss != "" {
			res.addRemark(finding.LogIncomplete.New("", "output lost: "+loss))
		}
		if cut := t.pipes.describeCut(); cut != nil {
			res.addFinding(cut) // not in the reason, which retry rules match
		}
	}
	var group cgroupEnd
	groupIsKept := t.standby.keep(t.group, sentKill || res.Stragglers)
	if t.group != nil && !groupIsKept {
		group = t.groupOwner.release(t.group, sentKill)
		res.Stragglers = res.Stragglers || group.stragglers
	}
	if err != nil {
		// Someone else reaped our child (a foreign wait for any process).
		res.Outcome = volleyv1.Outcome_OUTCOME_FAILED
		res.ExitCode = 255
		res.Reason = "exit status lost: " + err.Error()
		return res
	}
	res.CPUTime = time.Duration(ru.Utime.Nano() + ru.Stime.Nano())
	if res.PeakMemoryBytes = max(peakMemory(&ru), sampled); res.PeakMemoryBytes == 0 {
		res.PeakMemoryBytes = group.peak
	}
	if ws == 0 && background.status != 0 {
		ws = background.status
		res.Reason = strings.TrimSuffix(background.program+" has failed in the background; "+res.Reason, "; ")
	}
	res.ExitCode = exitCodeOf(ws)
	switch {
	case killed:
		res.Signal = syscall.SIGKILL
		res.ExitCode = 128 + int(syscall.SIGKILL)
	case ws.Signaled():
		res.Signal = ws.Signal()
	}
	switch {
	case outcome != volleyv1.Outcome_OUTCOME_UNSPECIFIED:
		res.Outcome, res.Reason = outcome, reason
	case res.ExitCode != 0 && group.oom == oomOwnLimit:
		res.Outcome, res.Reason = volleyv1.Outcome_OUTCOME_OUT_OF_MEMORY, ReasonOutOfMemory
		// The limit also counts memory that no process has mapped, such as files in /dev/shm.
		res.PeakMemoryBytes = max(res.PeakMemoryBytes, group.peak)
	case res.ExitCode != 0 && group.oom == oomOutside:
		res.Outcome, res.Reason = volleyv1.Outcome_OUTCOME_OUT_OF_MEMORY, ReasonNodeOutOfMemory
	case res.ExitCode != 0:
		res.Outcome = volleyv1.Outcome_OUTCOME_FAILED
	}
	if remark != "" && res.Outcome == volleyv1.Outcome_OUTCOME_UNSPECIFIED {
		res.addRemark(finding.WrittenFilesDiscarded.NewWithRemedy("image", remark, ""))
	}
	return res
}

// copyOutputUntilExit blocks until the first process is a zombie.
func (t *Task) copyOutputUntilExit() error {
	if t.holdsCPU {
		if t.pipes.awaitExit(firstGather) {
			return nil
		}
		LeaveCPU()
	}
	if t.pipes != nil && t.pipes.copyUntilExit(t.pid, &t.thread) {
		return nil
	}
	if t.starter != nil && t.starter.HelperThread() != 0 {
		return awaitExitOfOther(t.pid)
	}
	return waitExited(t.pid)
}

func (t *Task) reap(ws *syscall.WaitStatus, ru *syscall.Rusage) (remark string, err error) {
	if t.starter == nil {
		return "", reap(t.pid, ws, ru)
	}
	// Copies, so that the caller's stay on its stack for tasks without an image.
	var status syscall.WaitStatus
	var usage syscall.Rusage
	remark, err = t.starter.Reap(t.pid, &status, &usage)
	*ws, *ru = status, usage
	return remark, err
}

// sampleMemory samples the task's memory when it is time to.
func (t *Task) sampleMemory(now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	peakIsDue, guardIsDue := !now.Before(t.nextSample), t.guard.isDue(now)
	if t.exited || !peakIsDue && !guardIsDue {
		return // once it has ended the id may be another's
	}
	if t.executed = t.executed || hasExecuted(t.pid); !t.executed {
		return // it would be the memory of this process
	}
	if guardIsDue {
		t.enforceMemoryLimit()
	}
	if !peakIsDue {
		return
	}
	t.sampledPeak = max(t.sampledPeak, treePeak(t.pid))
	t.samplePause = min(t.samplePause+t.samplePause/2, maxSamplePause)
	t.nextSample = now.Add(t.samplePause)
}

// enforceMemoryLimit kills the task if it uses more than its guard allows. It is called under t.mu.
func (t *Task) enforceMemoryLimit() {
	began := time.Now()
	used := treeMemory(append(t.orphans.leftBy(t.pid), t.pid), t.guard.exactAbove())
	mustKill := t.guard.record(used, began, time.Now())
	t.sampledPeak = max(t.sampledPeak, t.guard.peakAbove)
	if !mustKill {
		return
	}
	if t.stopOutcome == volleyv1.Outcome_OUTCOME_UNSPECIFIED {
		t.stopOutcome, t.stopReason = volleyv1.Outcome_OUTCOME_OUT_OF_MEMORY, ReasonOutOfMemory
	}
	t.killLocked()
}

// besideSpec is the program as the runner starts it.
func (t *Task) besideSpec(b *Beside) (*Spec, string, error) {
	t.mu.Lock()
	if t.exited {
		t.mu.Unlock()
		return nil, "", ErrEnded
	}
	env := slices.Clone(t.env)
	dir := t.dir
	t.mu.Unlock()
	mark := besideVariable + "=" + strconv.Itoa(t.PID()) + "." + strconv.Itoa(syscall.Getpid()) + "." + strconv.FormatUint(besideNumber.Add(1), 10)
	e := NewEnvBuilder(append(append(env, b.Env...), mark))
	spec := &Spec{Env: e.Env(), Dir: dir, Args: b.Args, Stdin: b.Stdin, Stdout: b.Stdout, Stderr: b.Stderr, Grace: besideGrace}
	if b.Line != "" {
		spec.Path, spec.Args = besideShell, []string{besideShell, "-c", b.Line}
		return spec, mark, nil
	}
	if len(b.Args) == 0 {
		return nil, "", errors.New("there is no program to run")
	}
	if t.starter != nil {
		spec.Path = b.Args[0] // looked for in the image
		return spec, mark, nil
	}
	var look Lookup
	var err error
	spec.Path, err = look.LookPath(b.Args[0], dir, pathVariable(spec.Env))
	return spec, mark, err
}

// endBeside kills what runs beside the task, and waits for it. No program starts
// beside it after that.
func (t *Task) endBeside() {
	t.mu.Lock()
	for b := range t.beside {
		b.Kill("the task beside which it ran has ended")
	}
	t.mu.Unlock()
	t.besides.Wait()
}
