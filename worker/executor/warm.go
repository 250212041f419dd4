// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/volley-batch/volley/internal/sys/clock"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
	"github.com/volley-batch/volley/worker/runner"
	"github.com/volley-batch/volley/worker/supervisor"
	"github.com/volley-batch/volley/worker/warm"
)

// askTimeout is how long a warm program may take to ask for records, which includes loading its model, unless
// the job's timeout is longer.
const askTimeout = 10 * time.Minute

// A program that buffers its output would never answer its first record on standard output. So its input is
// closed after flushProbes[0]. If the row then comes within flushTime, and again in a second process after
// flushProbes[1], it buffers. Otherwise it is only slow. These times and skipProbe begin anew with each request to the proxy.
var flushProbes = [...]time.Duration{2 * time.Second, 6 * time.Second}

const flushTime = time.Second

// A program that prints no line for a record would wait for the next one until askTimeout. So without a timeout in
// the job its input is closed after skipProbe, and then it exits without the row. If it was only slow, the row
// comes, and later probes wait skipProbeFactor times as long as that took, since each costs a start of the program.
const (
	skipProbe       = 5 * time.Second
	skipProbeFactor = 4
)

// lastRowTimeout is how long a program whose rows are in doubt may take to exit after its input has ended, unless
// the job has a timeout.
const lastRowTimeout = time.Minute

// stallTime is how long a program may look as if it waited for the worker, which waits for it, before a note says so.
const stallTime = 5 * time.Second

// lastPartTime is how long a program whose task is stopped may take to close its part and have it staged, before
// it gets the signal. It is at most half of the job's grace.
const lastPartTime = 5 * time.Second

// exitMisconfigured is EX_CONFIG. With it a program that writes parts says that no record is to blame.
const exitMisconfigured = 78

// functionFile is among the inputs of a job that runs a Python function.
const functionFile = ".volley-function/function.pickle"

// Hints for programs that do not follow the protocol.
const (
	socketHint = `with "serve: true" the program connects to the unix socket VOLLEY_SOCKET, writes the line {"next": 16}, ` +
		`reads {"first": id, "records": [record, …]} and answers {"first": id, "rows": [row, …], "next": 16}`
	linesHint = `with "serve: lines" the program reads a record as a line of JSON from its standard input, ` +
		`prints its row as one line of JSON, and flushes its output`
	flushHint    = "the program prints its rows only when its input ends; flush after each row: " + flushWays
	skippedError = `the program printed no line for this record: print one for each, such as null or {"error": "why"}; ` +
		`if it was still at work when its input was closed, give the job a timeout`
	idleNote = `the program holds no records and has not asked for more: send "next" with each answer, or after it`
	exitNote = "waiting for the program to exit, since its input has ended: only that shows that no log line was taken for a row. " +
		"Rows that repeat the record's `id` or `path` need no such wait"
	restartNote = "the warm program was started again: "
	midLineNote = "the program has not finished its line on VOLLEY_SOCKET: end each line with a newline, and flush"
	flushWays   = "print(…, flush=True) or python -u, fflush() in awk, mawk -W interactive, jq --unbuffered, sed -u"
)

// warmHistory is what the processes of a warm program have shown on this worker.
type warmHistory struct {
	hasWorked atomic.Bool  // one has done a record
	flushes   atomic.Bool  // one has printed a row while its input was open, or is slow
	lateRows  atomic.Int32 // how many of flushProbes have found a row waiting, each in any number of processes
	slowRow   atomic.Int64 // nanoseconds: the longest that a row has taken which came after a probe
	shapes    warm.RowShapes
}

// warmRun runs a task of a map with `serve` on the warm program of its slot, and those that the program draws
// before all have ended. It starts the program if there is none, and again after each crash.
type warmRun struct {
	slot    *Slot
	tasks   *warmTasks
	history *warmHistory
	lines   bool // the program uses standard input and output
	// note tells the user something while the tasks run.
	note func(text string)
	// probedSince is when the program got the record that it held at the last probe.
	probedSince time.Time
	// lateRowsAtProbe is warmHistory.lateRows at the last probe.
	lateRowsAtProbe int32
	// stopReason is that of the first task that was stopped on the current process; nil: none was. stopNews gets a
	// value for each.
	stopReason atomic.Pointer[string]
	stopNews   chan struct{}
	// answered are the queues that the session has given back, and whose tasks wait for the program's files.
	answered []*warm.Queue
	// awaitsExit: the current process was told to end, so that those files become whole.
	awaitsExit bool
}

// processEnd is why a process ended during a task.
type processEnd struct {
	Result
	status warm.Status
	// droppedRows: the task was stopped, and rows that were not confirmed yet do not count.
	droppedRows bool
	// probed: its input was closed to see whether a row comes.
	probed bool
	// checked: its input was closed after its last row, to see whether a line too many comes.
	checked bool
	// replaced: it was told to end because it had failed record after record.
	replaced bool
}

// describe is for the task that starts the next process.
func (e *processEnd) describe() warmEnd {
	switch {
	case e.status.Wrong != nil:
		return warmEnd{cause: "it wrote a wrong line", isCrash: true}
	case e.replaced:
		return warmEnd{cause: "it failed record after record, so those are tried in a new process", isCrash: true, repeatsRecords: true}
	case e.Outcome == volleyv1.Outcome_OUTCOME_KILLED && !e.checked:
		return warmEnd{cause: "its task was stopped"}
	case e.checked:
		return warmEnd{cause: "its input was closed to check that it prints one line for each record"}
	case e.probed && e.succeeded():
		return warmEnd{cause: "its input was closed because no row came"}
	}
	return warmEndOf(&e.Result)
}

func (e *processEnd) isClean() bool { return e.Outcome == volleyv1.Outcome_OUTCOME_UNSPECIFIED }

// failure is the result of a task that ends unfinished with the process.
func (e *processEnd) failure() Result {
	r := e.Result
	if e.isClean() {
		r.Outcome = volleyv1.Outcome_OUTCOME_FAILED
	}
	return r
}

// afterLastAnswer is the result of the tasks that have only waited for the exit. line is the last of its standard error.
func (e *processEnd) afterLastAnswer(line string) Result {
	if e.isClean() {
		return Result{}
	}
	r := e.failure()
	r.Reason = e.explain("the program did not exit in order, so the files that it was still writing may be cut", line)
	return r
}

// explain returns the reason of such a task. That is shown with its exit code, and retry rules match its beginning.
func (e *processEnd) explain(what, line string) string {
	if e.Reason != "" && !e.isClean() {
		return e.Reason + "; " + what
	}
	return strings.TrimSuffix(what+": "+line, ": ")
}

// recordError is the error of a record on which the process ended. line is the last of its standard error.
func (e *processEnd) recordError(line string) string {
	switch {
	case e.Outcome == volleyv1.Outcome_OUTCOME_UNSPECIFIED && e.probed:
		return strings.TrimSuffix(skippedError+"; its last message: "+line, "; its last message: ")
	case e.Outcome == volleyv1.Outcome_OUTCOME_UNSPECIFIED:
		return strings.TrimSuffix("exit code 0 without an answer: "+line, ": ")
	case e.status.Wrong != nil || e.Outcome == volleyv1.Outcome_OUTCOME_TIMED_OUT || e.Outcome == volleyv1.Outcome_OUTCOME_GPU_OUT_OF_MEMORY:
		return e.Reason
	}
	return describeFailure(&e.Result, line)
}

// newWarmRun returns the run that begins with t, and stores in r how the last of its tasks ended.
func newWarmRun(s *Slot, t *Task, r *Result) *warmRun {
	x := &warmRun{
		slot: s, tasks: &warmTasks{slot: s, last: r, since: time.Now()}, history: &t.job.warmHistory,
		lines: t.Spec.GetSpace().GetMap().GetServeLines(), stopNews: make(chan struct{}, 1),
	}
	// The readers of a slot know one added record, and a crawl gives up its process for a pause of one site.
	if !x.lines && t.Spec.GetSpace().GetMap().GetGrow() == nil && t.job.crawlLimit == "" {
		x.tasks.overlap = t.Overlap
	}
	x.note = func(text string) { x.tasks.oldest().writeStallNote(text) }
	return x
}

// run returns when all tasks have ended. What became of single records is in their trackers.
func (x *warmRun) run(first *Task) {
	s, tasks := x.slot, x.tasks
	if tasks.add(first) == nil {
		return
	}
	if tasks.beginLog() != nil {
		s.endWarm() // the next process waits until the output can begin
	}
	tasks.end((*warmTask).hasEnded, Result{})
	for len(tasks.open) > 0 {
		isNew := s.warm == nil
		if isNew {
			if err := x.start(); err != nil {
				r := Result{Lost: errors.Is(err, supervisor.ErrLeaving)}
				if !r.Lost {
					r.SetNotStarted(err)
				}
				tasks.endAll(r)
				return
			}
		}
		if end := x.serveWithProcess(s.warm); end != nil {
			x.settleTasks(end, isNew)
		}
	}
}

// settleTasks ends the tasks that do not go on after the end of a process. isNew says that this run has started it.
func (x *warmRun) settleTasks(end *processEnd, isNew bool) {
	tasks := x.tasks
	if !end.replaced && !end.checked { // else it has answered for its records
		x.slot.blamer.excuseIfKilled(&end.Result)
	}
	tasks.seq, x.slot.lastWarmEnd = max(tasks.seq, end.Seq), end.describe()
	line := tasks.oldest().lastErrorLine()
	if x.awaitsExit {
		x.slot.lastWarmEnd = warmEnd{cause: "it had to exit, so that its files are whole"}
		tasks.endAll(end.afterLastAnswer(line))
		return
	}
	rowsCount := end.status.Wrong == nil && !end.droppedRows
	tasks.end(func(t *warmTask) bool { return t.queue.Err() != nil || rowsCount && t.hasEnded() }, Result{})
	wasStopped := x.stopReason.Load() != nil
	if wasStopped {
		tasks.end(func(t *warmTask) bool { return t.task.IsStopped() }, end.Result)
	}
	if len(tasks.open) == 0 {
		return
	}
	wasWanted := (wasStopped || end.replaced) && !end.Lost && rowsCount
	if !wasWanted && x.giveUp(end, line, isNew) {
		tasks.endAll(end.failure())
		return
	}
	// One that exits in order after some records has not failed on the next.
	blame := !wasWanted && (!end.isClean() || !end.status.HasAnswered)
	for _, t := range slices.Clone(tasks.open) {
		broken := t.takeBack(end.recordError(line), blame)
		if broken && t.queue.Err() == nil {
			r := end.failure()
			r.Reason = end.explain(t.describeBroken(), line)
			if end.isClean() || end.status.Wrong != nil {
				r.Reason += "; " + x.protocolHint()
			}
			tasks.end(func(other *warmTask) bool { return other == t }, r)
		}
	}
	tasks.end((*warmTask).hasEnded, Result{})
}

// start starts the program in the slot.
func (x *warmRun) start() (err error) {
	s, t := x.slot, x.tasks.oldest().task
	if s.sock == nil {
		return errors.New("this worker has no socket for its tasks")
	}
	s.out.KeepOpen() // the log of a task has all its processes
	w := newWarmProgram(t)
	w.session.Clock = &s.waits.Clock
	s.waits.BeginProcess()
	w.exec = execution{task: t, index: t.Index, count: t.Count, socket: s.sock.Path, needsPID: true}
	c := &w.exec
	defer func() {
		if err != nil {
			var r Result
			r.SetNotStarted(err)
			if cause := s.unreachableProgramRemark(c, &r); cause != "" {
				err = fmt.Errorf("%w: %s", err, cause)
			}
			s.cleanUpWarm(w, &x.tasks.notes.report, w.session.AwaitParts)
		}
	}()
	s.sock.Begin(false)
	s.setSocketTask(t)
	if err := s.enterDir(c); err != nil {
		return err
	}
	if s.prep.data.HasCellFiles() || (s.prep.data.files && !s.prep.FetchesObjects()) {
		c.runs = []sharding.Run{{Count: t.Spec.GetSpace().GetMap().GetData().GetRecords()}} // its sandbox must show those of later tasks too
	}
	if err := s.buildCommand(c); err != nil {
		return err
	}
	s.notes.begin(s, c)
	s.setUpSession(w, t)
	if x.tasks.overlap != nil {
		w.session.Draws, w.session.Replacements = fillsBatches(t), &s.replacements
	}
	s.spec.Timeout = 0 // it is for each record
	if !x.lines {
		s.sock.SetSession(w.session)
	} else if err := x.usePipes(w); err != nil {
		return err
	}
	if err := s.prepareLaunch(c); err != nil {
		return err
	}
	x.tellRestart()
	s.startCheck = s.prep.inputChecks.checkAtStart()
	if w.proc, err = s.launcher.start(); err != nil {
		return err
	}
	w.disk = beginDiskUse(s, c, w.proc, &w.pid)
	c.task = &Task{JobID: t.JobID, Lease: t.Lease, Attempt: t.Attempt} // t is reused; these name the files of the process
	w.pid.Store(int64(w.proc.pid()))
	runner.LeaveCPU() // which Wait cannot do for this thread
	s.p.wg.Go(w.wait)
	s.warm = w
	return nil
}

// fillsBatches reports whether a batch may have records of several tasks. A job that sets only `shard` has chosen
// its largest batch. A function that takes single items asks for many only to save messages, however long they take.
func fillsBatches(t *Task) bool {
	m := t.Spec.GetSpace().GetMap()
	return m.GetBatch() > 0 || m.GetShard().GetRows()+m.GetShard().GetBytes() == 0 && !t.Prepared.hasInput(functionFile)
}

// tellRestart says why the program is started again, if it is: that costs the loading of a model, and the records
// that it held are repeated. The task's output must have begun.
func (x *warmRun) tellRestart() {
	last := x.slot.lastWarmEnd
	if last.cause == "" {
		return
	}
	x.slot.lastWarmEnd = warmEnd{}
	t := x.tasks.oldest()
	t.writeNote(restartNote + last.cause)
	t.stderrFrom = t.stderrSize() // the note is not the program's last message
	if last.isCrash {
		x.tasks.notes.crash = cmp.Or(x.tasks.notes.crash, finding.ProgramRestarted.New("", restartNote+last.cause,
			"ending", last.cause, "repeats_records", strconv.FormatBool(last.repeatsRecords)))
	}
}

// usePipes changes the command so that records come on its standard input.
func (x *warmRun) usePipes(w *WarmProgram) (err error) {
	spec := &x.slot.spec
	w.session.ShareShapes(&x.history.shapes)
	if w.pipes, err = warm.OpenPipes(w.session, filepath.Dir(x.slot.sock.Path)); err != nil {
		return err
	}
	spec.Owner.Given = append(spec.Owner.Given, w.pipes.Path()+".in", w.pipes.Path()+".out")
	// A shell is preferred: it runs scripts without #!.
	if !hasEntry(cmp.Or(spec.Container, &runner.Container{Root: "/"}).Root, warm.Shell) {
		spec.NamedPipes = w.pipes.Path()
		return nil
	}
	args, variable := w.pipes.Command(spec.Path, spec.Args[1:])
	spec.Path, spec.Args, spec.Env = warm.Shell, args, append(slices.Clip(spec.Env), variable)
	return nil
}

// attach gives the records of a task to w. A stop of the task stops w, since nothing else ends a call that hangs.
func (x *warmRun) attach(t *warmTask, w *WarmProgram) {
	t.task.setOnStop(func(reason string) {
		x.stopReason.CompareAndSwap(nil, &reason)
		if w.session.StagePart == nil { // else it first closes its part
			w.proc.stop(reason)
		}
		select {
		case x.stopNews <- struct{}{}:
		default:
		}
	}, w.proc.kill)
	t.beginOn(w)
}

// turnOverTasks ends the tasks that a program on the socket has answered, and draws as many as it wants. It returns
// after what time it must be called again.
func (x *warmRun) turnOverTasks(w *WarmProgram) time.Duration {
	for {
		st := w.session.Status()
		if st.Wrong != nil || x.stopReason.Load() != nil {
			return forever
		}
		x.answered = append(x.answered, w.session.TakeEnded()...)
		if x.waitsForFiles(w) {
			if wait := x.drawOrEndProgram(w); wait > 0 {
				return wait
			}
			continue
		}
		x.tasks.endQueues(x.answered)
		x.answered = nil
		if len(x.tasks.open) == 0 || x.tasks.overlap == nil {
			return forever
		}
		if !st.WantsMore {
			if st.Idle && w.session.Clock.Now().Sub(st.Since) >= stallTime {
				w.session.SettleFailures()
			}
			return forever
		}
		next, wait := x.tasks.overlap.Draw()
		switch {
		case next != nil:
			if t := x.tasks.add(next); t != nil {
				x.attach(t, w)
			}
		case wait > 0:
			return wait
		default:
			w.goOnWithoutTask()
			return forever
		}
	}
}

// waitsForFiles reports whether all open tasks are answered by a program whose files are not whole yet.
func (x *warmRun) waitsForFiles(w *WarmProgram) bool {
	hasError := func(q *warm.Queue) bool { return q.Err() != nil }
	if len(x.answered) < len(x.tasks.open) || slices.ContainsFunc(x.answered, hasError) {
		return false
	}
	return w.session.Status().Writers != warm.Writers{} // an earlier status may be from before the last answer
}

// drawOrEndProgram opens a further task, which will get the unfinished files: that saves loading a model again. If there
// is none, or a file that looks finished may still change, it tells the program to end. It returns for how long nothing
// is left to do.
func (x *warmRun) drawOrEndProgram(w *WarmProgram) time.Duration {
	mayChangeClosedFile := w.session.Status().Writers.WritesLater && w.written.hasNewClosedFile(&w.exec, x.tasks.oldest().mapTask)
	if x.tasks.overlap != nil && !mayChangeClosedFile {
		next, wait := x.tasks.overlap.Draw()
		if next != nil {
			if t := x.tasks.add(next); t != nil {
				x.attach(t, w)
			}
			return 0
		}
		if wait > 0 {
			return wait
		}
	}
	x.awaitsExit = true
	w.Dismiss()
	w.session.End()
	return forever
}

// awaitLastPart lets a program that is to be stopped save what it has computed.
func (x *warmRun) awaitLastPart(w *WarmProgram) {
	timer := time.NewTimer(min(lastPartTime, Grace(x.tasks.oldest().task.Spec)/2))
	defer timer.Stop()
	for w.session.Status().Computed > 0 {
		w.session.Flush()
		select {
		case <-w.session.Changed():
		case <-w.exited:
			return
		case <-timer.C:
			return
		}
	}
}

// awaitFiles blocks while outputs or parts of a process that has ended are being read. It gives up the parts
// when all tasks are stopped.
func (x *warmRun) awaitFiles(w *WarmProgram) {
	for _, t := range x.tasks.open {
		t.outputs.awaitRecords()
	}
	if w.session.StagePart == nil {
		return
	}
	staged := make(chan struct{})
	go func() {
		defer close(staged)
		w.session.AwaitParts()
	}()
	for {
		if !slices.ContainsFunc(x.tasks.open, func(t *warmTask) bool { return !t.task.IsStopped() }) {
			w.session.CancelParts()
		}
		select {
		case <-staged:
			return
		case <-x.stopNews:
		}
	}
}

// serveWithProcess gives the records to w until all tasks have ended, and returns nil, or until the process has ended.
func (x *warmRun) serveWithProcess(w *WarmProgram) *processEnd {
	s := x.slot
	x.stopReason.Store(nil)
	x.answered = nil
	x.awaitsExit = false
	x.tasks.beginDevices(w)
	for _, t := range x.tasks.open {
		x.attach(t, w)
	}
	var (
		timedOut time.Duration
		probedAt time.Time
		stopping bool
		checking bool // its input is closed, to see whether a line too many comes
		replaced bool
		granted  <-chan struct{}
		timer    = time.NewTimer(time.Hour)
	)
	defer timer.Stop()
	if x.tasks.overlap != nil {
		granted = x.tasks.overlap.Granted()
	}
	for {
		nextTurn := forever
		isEnding := stopping || x.awaitsExit
		if !x.lines && !isEnding && !isClosed(w.exited) {
			nextTurn = x.turnOverTasks(w)
		}
		if len(x.tasks.open) == 0 {
			return nil
		}
		st := w.session.Status()
		st.Ended = st.Ended && x.lines // the next turn takes the others
		if st.Spoilt {
			w.session.Flush()
		}
		if x.lines && st.HasAnswered && probedAt.IsZero() {
			x.history.flushes.Store(true)
		}
		limit, probe := x.waitLimit(st, !probedAt.IsZero())
		switch left := limit - w.session.Clock.Now().Sub(st.Since); {
		case stopping:
		case x.stopReason.Load() != nil:
			stopping = true
			w.session.Halt()
			x.awaitLastPart(w)
			w.proc.stop(*x.stopReason.Load())
		case st.Wrong != nil:
			stopping = true
			w.session.Halt()
			w.proc.stop("it does not follow the protocol")
		case st.Spoilt && st.Computed == 0:
			stopping, replaced = true, true
			w.end()
		case st.Ended && st.InDoubt && st.RepeatsID: // a log line with the id is rare, so the check is short
			checking, stopping = true, true
			w.end()
		case st.Ended && (st.InDoubt || checking) && left > 0:
			x.noteStall(w, st)
			if timer.Reset(min(max(left, clock.RecheckPause), stallTime/2)); !checking {
				checking = true
				w.session.End()
			}
		case st.Ended && probedAt.IsZero() && !checking && !st.InDoubt:
			w.session.Finish()
			x.tasks.endAll(Result{})
			return nil
		case st.Ended:
			stopping = true
			w.end()
		case left > 0:
			// Without records it may get some at any time, and then has the job's timeout, or is probed.
			if x.lines && s.prep.timeout.Get() == 0 {
				left = min(left, skipProbe)
			}
			if !x.lines {
				x.noteStall(w, st)
				left = min(left, stallTime/2) // the session does not tell when a stall begins
			}
			timer.Reset(min(max(left, clock.RecheckPause), cmp.Or(s.prep.timeout.Get(), askTimeout), nextTurn))
		case probe:
			probedAt, x.probedSince = w.session.Clock.Now(), st.Since
			x.lateRowsAtProbe = x.history.lateRows.Load()
			w.session.End()
			continue
		default:
			stopping, timedOut = true, limit
			w.session.Halt()
			w.proc.stop("timeout")
		}
		select {
		case <-w.session.Changed():
		case <-timer.C:
		case <-x.stopNews:
		case <-granted:
		case <-w.hasPID:
			x.tasks.beginDevices(w)
		case <-w.exited:
			end := x.collectEnd(w, timedOut, probedAt)
			end.checked, end.replaced = checking, replaced
			return end
		}
	}
}

// noteStall tells the user if the program seems to wait for the worker in vain. It may only be slow, and goes on.
func (x *warmRun) noteStall(w *WarmProgram, st warm.Status) {
	note, isStalled := w.stallNote, w.session.Clock.Now().Sub(st.Since) >= stallTime
	switch {
	case st.InDoubt && isStalled:
		note = exitNote
	case !st.MidLineSince.IsZero() && time.Since(st.MidLineSince) >= stallTime:
		note = midLineNote
	case st.MidLineSince.IsZero() && st.Idle && isStalled:
		note = idleNote
	}
	if note != w.stallNote {
		w.stallNote = note
		x.note(note)
	}
}

// waitLimit returns how long the program may stay as it is. With probe, its input is closed after that time.
func (x *warmRun) waitLimit(st warm.Status, probed bool) (limit time.Duration, probe bool) {
	timeout := x.slot.prep.timeout.Get()
	switch {
	case st.Ended && st.InDoubt: // it may still be working on the last record
		return cmp.Or(timeout, lastRowTimeout), false
	case st.Holds == 0 || !st.HasAsked:
		return max(timeout, askTimeout), false
	case !x.lines:
		return cmp.Or(timeout, forever), false
	}
	timeout = cmp.Or(timeout, askTimeout) // a filter may print nothing for a record
	atServer := max(x.slot.waits.LastServedAt().Sub(st.Since), 0)
	if n := int(x.history.lateRows.Load()); !probed && !st.HasAnswered && !x.history.flushes.Load() {
		if wait := atServer + flushProbes[min(n, len(flushProbes)-1)]; wait < timeout {
			return wait, true
		}
	}
	if !probed && x.slot.prep.timeout.Get() == 0 && x.history.flushes.Load() {
		if wait := atServer + max(skipProbe, skipProbeFactor*time.Duration(x.history.slowRow.Load())); wait < timeout {
			return wait, true
		}
	}
	return timeout, false
}

// forever is a time that no program takes.
const forever = 100 * 365 * 24 * time.Hour

// collectEnd takes the last answers of a process that has ended, and says how it ended. timedOut is the limit
// that it has exceeded; 0: none.
func (x *warmRun) collectEnd(w *WarmProgram, timedOut time.Duration, probedAt time.Time) *processEnd {
	s, t := x.slot, x.tasks.oldest().task
	t.setProcessPlace(processPlace{})
	w.session.Halt()
	end := &processEnd{probed: !probedAt.IsZero()}
	end.setExit(&w.exit.Result)
	s.awaitSharedSignal(t, &end.Result)
	end.addCause(s.unreachableProgramRemark(&w.exec, &end.Result)) // while its directory is there
	s.cleanUpWarm(w, &x.tasks.notes.report, func() { x.awaitFiles(w) })
	for _, open := range x.tasks.open {
		open.task.setOnStop(nil, nil)
	}
	wasStopped := x.stopReason.Load() != nil
	end.status = w.session.Status()
	if took := int64(end.status.Since.Sub(x.probedSince)); end.probed && end.status.Holds == 0 && took > x.history.slowRow.Load() {
		x.history.slowRow.Store(took) // if another slot overwrites it, that costs one more probe
	}
	end.Seq, end.Lost = w.exit.seq, w.exit.lost || w.waitErr != nil
	x.tasks.addUsage(w.usage.update(w.exit.CPUTime, w.exit.PeakMemoryBytes))
	x.tasks.addStageTimes(w.session.TakeStageTimes())
	switch st := &end.status; {
	case !st.Unconfirmed || errors.Is(st.Wrong, warm.ErrExtraLine):
	case wasStopped || end.Lost:
		w.session.DropDoubtful()
		end.droppedRows = true
	case st.InDoubt && st.Holds > 0:
		w.session.DropDoubtful() // nothing can confirm their order any more
		st.Wrong = fmt.Errorf("it ended before its rows could be checked; perhaps %w", warm.ErrExtraLine)
	case st.InDoubt && !end.succeeded() && !st.RepeatsID: // it may have died between a log line and its row
		w.session.DropDoubtful()
		st.Wrong = errors.New("it did not exit with 0 at the end of its input, so its last lines may be no rows")
	}
	w.session.Finish()
	switch {
	case end.Lost || wasStopped:
		end.Outcome = volleyv1.Outcome_OUTCOME_KILLED
		return end
	case end.status.Wrong != nil:
		end.Outcome, end.Reason = volleyv1.Outcome_OUTCOME_FAILED, "wrong line from the program: "+end.status.Wrong.Error()
		return end
	case timedOut > 0 && end.status.Holds > 0 && end.status.HasAsked:
		end.Outcome, end.Reason = volleyv1.Outcome_OUTCOME_TIMED_OUT, fmt.Sprintf("no answer within the timeout of %v", timedOut)
		return end
	case timedOut > 0:
		end.Outcome, end.Reason = volleyv1.Outcome_OUTCOME_TIMED_OUT, fmt.Sprintf("the program has not asked for records in %v", timedOut)
		return end
	case !probedAt.IsZero() && end.status.HasAnswered && end.status.Since.Sub(probedAt) < flushTime:
		x.history.lateRows.CompareAndSwap(x.lateRowsAtProbe, x.lateRowsAtProbe+1)
		x.tasks.notes.hadLateRow = true
	case !probedAt.IsZero() && end.status.HasAnswered:
		x.history.flushes.Store(true)
	}
	s.p.explainFailure(t, t.outputRef(), &end.Result)
	if end.Outcome == volleyv1.Outcome_OUTCOME_FAILED || end.Outcome == volleyv1.Outcome_OUTCOME_GPU_OUT_OF_MEMORY {
		endDevices(s.p.cfg.Devices, t, t.Index, &end.Result)
	}
	excuseFullDisk(t, w.diskBlame, &end.Result)
	return end
}

func (x *warmRun) protocolHint() string {
	if x.lines {
		return linesHint
	}
	return socketHint
}

// giveUp reports whether all tasks end with a process, since no record is to blame, and then sets end.Reason. line is
// the last of its standard error.
func (x *warmRun) giveUp(end *processEnd, line string, isNew bool) bool {
	st := &end.status
	switch {
	case end.Lost, end.Outcome == volleyv1.Outcome_OUTCOME_KILLED, end.Outcome == volleyv1.Outcome_OUTCOME_NOT_STARTED,
		end.Outcome == volleyv1.Outcome_OUTCOME_DEVICE_FAILED:
	case int(x.history.lateRows.Load()) >= len(flushProbes) && !x.history.flushes.Load():
		end.Reason = flushHint
	case errors.Is(st.Wrong, warm.ErrRowOrder): // records that come alone would hide it, at a start for each batch
	case st.Wrong != nil && (st.Holds == 0 || !st.HasAsked), errors.Is(st.Wrong, warm.ErrExtraLine),
		end.Outcome == volleyv1.Outcome_OUTCOME_TIMED_OUT && (st.Holds == 0 || !st.HasAsked):
		end.Reason += "; " + x.protocolHint()
	case isNew && !st.HasAnswered && (st.Holds == 0 || !st.HasAsked):
		end.Reason = end.explain("the program ended before it took a record", line)
		if end.isClean() {
			end.Reason += "; " + x.protocolHint()
		}
	case end.ExitCode == exitMisconfigured && writesParts(x.tasks.oldest().task.Spec):
		end.Reason = joinReasons(end.Reason, line)
	default:
		return false
	}
	return true
}
