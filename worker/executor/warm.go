// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/volley-batch/volley/internal/sys/clock"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
	"github.com/volley-batch/volley/worker/runner"
	"github.com/volley-batch/volley/worker/selfreport"
	"github.com/volley-batch/volley/worker/supervisor"
	"github.com/volley-batch/volley/worker/warm"
)

// askTimeout is how long a warm program may take to ask for records, which includes loading its model, unless
// the job's timeout is longer.
const askTimeout = 10 * time.Minute

// A program that buffers its output would never answer its first record on standard output. So its input is
// closed after flushProbes[0]. If the row then comes within flushTime, and again in a second process after
// flushProbes[1], it buffers. Otherwise it is only slow.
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

// Hints for programs that do not follow the protocol.
const (
	socketHint = `with "serve: true" the program connects to the unix socket VOLLEY_SOCKET, writes the line {"next": 16}, ` +
		`reads {"first": id, "records": [record, …]} and answers {"first": id, "rows": [row, …], "next": 16}`
	linesHint = `with "serve: lines" the program reads a record as a line of JSON from its standard input, ` +
		`prints its row as one line of JSON, and flushes its output`
	flushHint   = "the program prints its rows only when its input ends; flush after each row: " + flushWays
	lateRowHint = "a row came only after the program's input was closed, which costs seconds; " +
		"if it buffers its output, flush after each row: " + flushWays
	uncheckedWarning = "the program did not exit with 0, so a log line on its standard output may have been taken for a row: " +
		"print logs to standard error"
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
	lateRows  atomic.Int32 // how many flushProbes have found a row waiting
	slowRow   atomic.Int64 // nanoseconds: the longest that a row has taken which came after a probe
	shapes    warm.RowShapes
}

// warmTask runs one task of a map with `serve` on the warm program of its slot. It starts that if there is none,
// and again after each crash.
type warmTask struct {
	*mapTask
	queue   *warm.Queue
	source  *warmRecords // of queue
	history *warmHistory
	lines   bool // the program uses standard input and output
	report  selfreport.Report
	// note tells the user something while the task runs.
	note func(text string)
	// hadLateRow is set if one of flushProbes has found a row waiting during this task.
	hadLateRow bool
	// probedSince is when the program got the record that it held at the last probe.
	probedSince time.Time
	// hasUnchecked is set if a line counts as a row, although the end of its process has not confirmed that.
	hasUnchecked bool
	// crash is the cause of the first crash after which this task has started the program again; empty: none.
	crash string
	// What the program has used during this task.
	cpuTime   time.Duration
	peakBytes int64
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
}

// describe is for the task that starts the next process.
func (e *processEnd) describe() warmEnd {
	switch {
	case e.status.Wrong != nil:
		return warmEnd{cause: "it wrote a wrong line", isCrash: true}
	case e.Outcome == volleyv1.Outcome_OUTCOME_KILLED && !e.checked:
		return warmEnd{cause: "its task was stopped"}
	case e.checked:
		return warmEnd{cause: "its input was closed to check that it prints one line for each record"}
	case e.probed && e.succeeded():
		return warmEnd{cause: "its input was closed because no row came"}
	}
	return warmEndOf(&e.Result)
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

func newWarmTask(m *mapTask) *warmTask {
	history := &m.task.job.warmHistory
	done, _ := m.tracker.Counts()
	if done > 0 || len(m.spec.GetData().GetEarlierRows()) > 0 {
		history.hasWorked.Store(true)
	}
	queue, source := newWarmQueue(m, history.hasWorked.Load())
	return &warmTask{mapTask: m, queue: queue, source: source, history: history, lines: m.spec.GetServeLines(), note: m.writeStallNote}
}

// run stores in r how the task ended. What became of single records is in the tracker.
func (x *warmTask) run(r *Result) {
	s, t := x.slot, x.task
	began := time.Now()
	if s.warm != nil && s.out.Continue(t.outputRef()) != nil {
		s.endWarm() // the next process waits until the output can begin
	}
	if w := s.warm; w != nil && w.exec.ownDir {
		if err := s.workdir.AddGuest(&w.guests, w.exec.attemptDir, t.JobID, t.Size, t.Index, t.Attempt); err != nil {
			s.p.log.Warn("cannot record the working directory of a task", "job", t.JobID, "index", t.Index, "error", err)
		}
	}
	s.out.KeepOpen()
	x.serve(r)
	if s.warm != nil {
		if _, failed := x.tracker.Counts(); failed > 0 {
			s.warm.noteFailedRecord(t.Attempt)
		}
		s.sock.TakeReport(&x.report)
		x.addUsage(s.warm.usage.measure(int(s.warm.pid.Load())))
	}
	if s.out.StopKeepingOpen(); r.Lost && s.out.IsOpen() {
		s.closeOutput(&execution{task: t, index: t.Index}, r, true)
	}
	s.endKeptOutput(t, r)
	r.StartedAt, r.Duration = began, time.Since(began)
	r.CPUMillis, r.PeakKiB = uint64(x.cpuTime.Milliseconds()), uint64(x.peakBytes)>>10
	if r.Outcome != volleyv1.Outcome_OUTCOME_DEVICE_FAILED {
		var usage Result
		usage.Duration = r.Duration
		endDevices(s.p.cfg.Devices, t, t.Index, &usage)
		r.gpu = usage.gpu
	}
	if x.hadLateRow && r.succeeded() && !x.history.flushes.Load() {
		r.addReason(lateRowHint)
	}
	if x.hasUnchecked {
		r.addReason(uncheckedWarning)
	}
	x.report.Remark(x.queue.Warning())
	if x.source.hadNonUTF8Name {
		x.report.Remark(nonUTF8Warning)
	}
	r.setSelfReport(&x.report, t)
	if !r.succeeded() {
		return
	}
	x.judgeRecords(r)
	if x.crash != "" { // last, since retry rules match the beginning of a reason
		r.addReason(restartNote + x.crash)
	}
}

func (x *warmTask) addUsage(cpuTime time.Duration, peakBytes int64) {
	x.cpuTime, x.peakBytes = x.cpuTime+cpuTime, max(x.peakBytes, peakBytes)
}

// serve returns when all records are answered, or r says why not.
func (x *warmTask) serve(r *Result) {
	s, t := x.slot, x.task
	for !x.queue.IsComplete() {
		isNew := s.warm == nil
		if isNew {
			if err := x.start(); err != nil {
				if r.Lost = errors.Is(err, supervisor.ErrLeaving); !r.Lost {
					r.SetNotStarted(err)
				}
				return
			}
		}
		t.MarkStarted()
		end := x.serveWithProcess(s.warm)
		if err := x.queue.Err(); err != nil {
			s.endWarm() // it may hold records
			r.Outcome, r.Reason = volleyv1.Outcome_OUTCOME_FAILED, err.Error()
			if t.IsStopped() {
				r.Outcome = volleyv1.Outcome_OUTCOME_KILLED
			}
			return
		}
		if end == nil {
			return
		}
		if t.Objects != nil {
			t.Objects.NextProcess()
		}
		r.Seq, s.lastWarmEnd = max(r.Seq, end.Seq), end.describe()
		if x.queue.IsComplete() && end.status.Wrong == nil && !end.droppedRows {
			return
		}
		if x.giveUp(end, isNew) {
			end.Seq = r.Seq
			*r = end.Result
			return
		}
	}
}

// start starts the program in the slot.
func (x *warmTask) start() (err error) {
	s, t := x.slot, x.task
	if s.sock == nil {
		return errors.New("this worker has no socket for its tasks")
	}
	w := newWarmProgram(t)
	w.session.Clock = &s.waits.Clock
	w.exec = execution{task: t, index: t.Index, count: t.Count, socket: s.sock.Path, needsPID: true}
	c := &w.exec
	defer func() {
		if err != nil {
			var r Result
			r.SetNotStarted(err)
			if cause := s.unreachableProgramRemark(c, &r); cause != "" {
				err = fmt.Errorf("%w: %s", err, cause)
			}
			s.cleanUpWarm(w, &x.report)
		}
	}()
	s.sock.Begin(false)
	s.setSocketTask(t)
	if err := s.enterDir(c); err != nil {
		return err
	}
	if s.prep.data.files && !s.prep.FetchesObjects() {
		c.runs = []sharding.Run{{Count: x.spec.GetData().GetRecords()}} // its sandbox must show those of later tasks too
	}
	if err := s.buildCommand(c); err != nil {
		return err
	}
	s.spec.Timeout = 0 // it is for each record
	s.setUpSession(w, t)
	if !x.lines {
		s.sock.SetSession(w.session)
	} else if err := x.usePipes(w); err != nil {
		return err
	}
	if err := s.prepareLaunch(c); err != nil {
		return err
	}
	x.tellRestart()
	if w.proc, err = s.launcher.start(); err != nil {
		return err
	}
	c.task = &Task{JobID: t.JobID, Lease: t.Lease} // t is reused; these name the files of the process
	w.pid.Store(int64(w.proc.pid()))
	runner.LeaveCPU() // which Wait cannot do for this thread
	s.p.wg.Go(w.wait)
	s.warm = w
	return nil
}

// tellRestart says why the program is started again, if it is: that costs the loading of a model, and the records
// that it held are repeated. The task's output must have begun.
func (x *warmTask) tellRestart() {
	last := x.slot.lastWarmEnd
	if last.cause == "" {
		return
	}
	x.slot.lastWarmEnd = warmEnd{}
	x.writeNote(restartNote + last.cause)
	x.stderrFrom = x.stderrSize() // the note is not the program's last message
	if last.isCrash {
		x.crash = cmp.Or(x.crash, last.cause)
	}
}

// usePipes changes the command so that records come on its standard input.
func (x *warmTask) usePipes(w *WarmProgram) (err error) {
	spec := &x.slot.spec
	w.session.ShareShapes(&x.history.shapes)
	if w.pipes, err = warm.OpenPipes(w.session, filepath.Dir(x.slot.sock.Path)); err != nil {
		return err
	}
	// A shell is preferred: it works with an older supervisor, and runs scripts without #!.
	if !hasEntry(cmp.Or(spec.Container, &runner.Container{Root: "/"}).Root, warm.Shell) {
		spec.NamedPipes = w.pipes.Path()
		return nil
	}
	args, variable := w.pipes.Command(spec.Path, spec.Args[1:])
	spec.Path, spec.Args, spec.Env = warm.Shell, args, append(slices.Clip(spec.Env), variable)
	return nil
}

// serveWithProcess gives the records to w until the queue has ended, and returns nil, or until the process has ended.
func (x *warmTask) serveWithProcess(w *WarmProgram) *processEnd {
	s, t := x.slot, x.task
	beginDevices(s.p.cfg.Devices, t, t.Index, int(w.pid.Load()))
	t.setOnStop(w.proc.stop, w.proc.kill)
	defer t.setOnStop(nil, nil)
	s.outputs.addProcess(&w.exec, nil)
	w.session.Begin(x.queue)
	var (
		timedOut time.Duration
		probedAt time.Time
		stopping bool
		checking bool // its input is closed, to see whether a line too many comes
		stopped  = t.Stopped()
		timer    = time.NewTimer(time.Hour)
	)
	defer timer.Stop()
	for {
		st := w.session.Status()
		if st.WantsMore && st.Holds == 0 {
			w.session.Flush()
		}
		if x.lines && st.HasAnswered && probedAt.IsZero() {
			x.history.flushes.Store(true)
		}
		limit, probe := x.waitLimit(st, !probedAt.IsZero())
		switch left := limit - w.session.Clock.Now().Sub(st.Since); {
		case stopping:
		case st.Wrong != nil || t.IsStopped():
			stopping = true
			w.session.Halt()
			w.proc.stop("it does not follow the protocol") // a stopped task has given its reason first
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
			return nil
		case st.Ended:
			stopping = true
			w.end()
		case left > 0:
			// Without records it may get some at any time, and then has the job's timeout, or is probed.
			if x.lines && s.prep.timeout == 0 {
				left = min(left, skipProbe)
			}
			if !x.lines {
				x.noteStall(w, st)
				left = min(left, stallTime/2) // the session does not tell when a stall begins
			}
			timer.Reset(min(max(left, clock.RecheckPause), cmp.Or(s.prep.timeout, askTimeout)))
		case probe:
			probedAt, x.probedSince = w.session.Clock.Now(), st.Since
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
		case <-stopped:
			stopped = nil
		case <-w.hasPID:
			beginDevices(s.p.cfg.Devices, t, t.Index, int(w.pid.Load()))
		case <-w.exited:
			end := x.collectEnd(w, timedOut, probedAt)
			end.checked = checking
			return end
		}
	}
}

// noteStall tells the user if the program seems to wait for the worker in vain. It may only be slow, and goes on.
func (x *warmTask) noteStall(w *WarmProgram, st warm.Status) {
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
func (x *warmTask) waitLimit(st warm.Status, probed bool) (limit time.Duration, probe bool) {
	timeout := x.slot.prep.timeout
	switch {
	case st.Ended && st.InDoubt: // it may still be working on the last record
		return cmp.Or(timeout, lastRowTimeout), false
	case st.Holds == 0 || !st.HasAsked:
		return max(timeout, askTimeout), false
	case !x.lines:
		return cmp.Or(timeout, forever), false
	}
	timeout = cmp.Or(timeout, askTimeout) // a filter may print nothing for a record
	if n := int(x.history.lateRows.Load()); !probed && !st.HasAnswered && !x.history.flushes.Load() {
		if wait := flushProbes[min(n, len(flushProbes)-1)]; wait < timeout {
			return wait, true
		}
	}
	if !probed && x.slot.prep.timeout == 0 && x.history.flushes.Load() {
		if wait := max(skipProbe, skipProbeFactor*time.Duration(x.history.slowRow.Load())); wait < timeout {
			return wait, true
		}
	}
	return timeout, false
}

// forever is a time that no program takes.
const forever = 100 * 365 * 24 * time.Hour

// collectEnd takes the last answers of a process that has ended, and says how it ended. timedOut is the limit
// that it has exceeded; 0: none.
func (x *warmTask) collectEnd(w *WarmProgram, timedOut time.Duration, probedAt time.Time) *processEnd {
	s, t := x.slot, x.task
	w.session.Halt()
	end := &processEnd{probed: !probedAt.IsZero()}
	end.setExit(&w.exit.Result)
	s.awaitSharedSignal(t, &end.Result)
	end.addCause(s.unreachableProgramRemark(&w.exec, &end.Result)) // while its directory is there
	s.cleanUpWarm(w, &x.report)
	end.status = w.session.Status()
	if took := int64(end.status.Since.Sub(x.probedSince)); end.probed && end.status.Holds == 0 && took > x.history.slowRow.Load() {
		x.history.slowRow.Store(took) // if another slot overwrites it, that costs one more probe
	}
	end.Seq, end.Lost = w.exit.seq, w.exit.lost || w.waitErr != nil
	x.addUsage(w.usage.update(w.exit.CPUTime, w.exit.PeakMemoryBytes))
	switch st := &end.status; {
	case !st.Unconfirmed || errors.Is(st.Wrong, warm.ErrExtraLine):
	case t.IsStopped() || end.Lost:
		w.session.DropDoubtful()
		end.droppedRows = true
	case st.InDoubt && st.Holds > 0:
		w.session.DropDoubtful() // nothing can confirm their order any more
		st.Wrong = fmt.Errorf("it ended before its rows could be checked; perhaps %w", warm.ErrExtraLine)
	case !end.succeeded() && !st.RepeatsID: // it may have died between a log line and its row, or only of the end of its input
		x.hasUnchecked = true
	}
	w.session.Finish()
	switch {
	case end.Lost || t.IsStopped():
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
		x.history.lateRows.Add(1)
		x.hadLateRow = true
	case !probedAt.IsZero() && end.status.HasAnswered:
		x.history.flushes.Store(true)
	}
	s.p.explainFailure(t, t.outputRef(), &end.Result)
	if end.Outcome == volleyv1.Outcome_OUTCOME_FAILED || end.Outcome == volleyv1.Outcome_OUTCOME_GPU_OUT_OF_MEMORY {
		endDevices(s.p.cfg.Devices, t, t.Index, &end.Result)
	}
	return end
}

// describeBroken says why the program counts as broken. It is also the error of the records that have not run.
func (x *warmTask) describeBroken() string {
	if err := x.queue.Err(); err != nil {
		return err.Error()
	}
	inARow, unproven := x.queue.CrashesInARow()
	var names []string
	for _, c := range unproven {
		names = append(names, x.reader.Describe(x.tracker.Record(c.Offset)))
	}
	list := strings.Join(names, ", ")
	if len(names) < inARow { // the others have their own errors
		list = "lastly " + list
	}
	return fmt.Sprintf("the program seems broken, so the rest of the shard has not run: %d records in a row failed alone (%s)", inARow, list)
}

// giveUp takes the records back from a process that has ended, and reports whether the task ends with it. Then
// end is the task's result. isNew says that the process was started for this task.
func (x *warmTask) giveUp(end *processEnd, isNew bool) bool {
	st := &end.status
	if end.Lost || end.Outcome == volleyv1.Outcome_OUTCOME_KILLED || end.Outcome == volleyv1.Outcome_OUTCOME_NOT_STARTED ||
		end.Outcome == volleyv1.Outcome_OUTCOME_DEVICE_FAILED {
		return true
	}
	clean := end.Outcome == volleyv1.Outcome_OUTCOME_UNSPECIFIED
	line := x.lastErrorLine()
	// The reason of a task is shown with its exit code, and retry rules match its beginning.
	reason := func(what string) string {
		if end.Reason != "" && !clean {
			return end.Reason + "; " + what
		}
		return strings.TrimSuffix(what+": "+line, ": ")
	}
	hint := socketHint
	if x.lines {
		hint = linesHint
	}
	switch {
	case int(x.history.lateRows.Load()) >= len(flushProbes) && !x.history.flushes.Load():
		end.Reason = flushHint
	case errors.Is(st.Wrong, warm.ErrRowOrder): // records that come alone would hide it, at a start for each batch
	case st.Wrong != nil && (st.Holds == 0 || !st.HasAsked), errors.Is(st.Wrong, warm.ErrExtraLine),
		end.Outcome == volleyv1.Outcome_OUTCOME_TIMED_OUT && (st.Holds == 0 || !st.HasAsked):
		end.Reason += "; " + hint
	case isNew && !st.HasAnswered && (st.Holds == 0 || !st.HasAsked):
		if end.Reason = reason("the program ended before it took a record"); clean {
			end.Reason += "; " + hint
		}
	default:
		// One that exits in order after some records has not failed on the next.
		if broken := x.queue.TakeBack(end.recordError(line), !clean || !st.HasAnswered); !broken {
			return false
		}
		end.Reason = reason(x.describeBroken())
		if clean || st.Wrong != nil {
			end.Reason += "; " + hint
		}
	}
	if clean {
		end.Outcome = volleyv1.Outcome_OUTCOME_FAILED
	}
	return true
}
