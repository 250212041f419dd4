// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"fmt"
	"strings"

	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/warm"
)

// warmTask is a task that is open on the warm program of a slot.
type warmTask struct {
	*mapTask
	queue   *warm.Queue
	source  *warmRecords // of queue
	isDrawn bool         // it was opened beside others
}

// newWarmTask returns nil if the task needs no program. Then r says how it has ended.
func newWarmTask(s *Slot, task *Task, r *Result) *warmTask {
	t := &warmTask{mapTask: newMapTask(s, task)}
	t.outputs = newTaskOutputs(s, task)
	var err error
	t.units, err = openTaskUnits(s, task)
	if err == nil {
		err = t.newTracker()
	}
	if err != nil {
		r.SetNotStarted(err)
		t.outputs.close(r)
		return nil
	}
	isOver := t.postponer.holdBack(r)
	if isOver {
		t.close(r)
		return nil
	}
	task.noteWorkSaved()
	task.permitWaits.Store(s.waits)
	s.waits.SetTask(task)
	history := &task.job.warmHistory
	done, _ := t.tracker.Counts()
	isLaterRun := len(t.spec.GetData().GetEarlierRows()) > 0
	if done > 0 || isLaterRun {
		history.hasWorked.Store(true)
	}
	t.queue, t.source = newWarmQueue(t.mapTask, history.hasWorked.Load())
	t.queue.IsRetry, t.queue.IsLaterRun = task.Attempt > 1, isLaterRun
	t.reader = s.matchingReader() // to name records, while the session reads those of other tasks
	return t
}

// beginOn hands out the task's records to a process.
func (t *warmTask) beginOn(w *WarmProgram) {
	s, task := t.slot, t.task
	if w.exec.ownDir && (w.exec.index != task.Index || w.exec.task.Attempt != task.Attempt) {
		if err := s.workdir.AddGuest(&w.guests, w.exec.attemptDir, task.JobID, task.Size, task.Index, task.Attempt); err != nil {
			s.p.log.Warn("cannot record the working directory of a task", "job", task.JobID, "index", task.Index, "error", err)
		}
	}
	task.MarkStarted()
	task.answers.Store(&s.answers)
	t.outputs.addProcess(&w.exec, nil)
	w.written.begin(t.mapTask)
	w.session.Begin(t.queue)
}

// hasEnded reports whether no process has anything left to do for it. Like the methods below, it needs the queue
// back from the session.
func (t *warmTask) hasEnded() bool { return t.queue.IsComplete() || t.queue.Err() != nil }

// takeBack is warm.Queue.TakeBack.
func (t *warmTask) takeBack(cause string, blame bool) (broken bool) {
	if t.task.Objects != nil {
		t.task.Objects.NextProcess()
	}
	return t.queue.TakeBack(cause, blame)
}

// describeBroken says why the program counts as broken. It is also the error of the records that have not run.
func (t *warmTask) describeBroken() string {
	inARow, unproven := t.queue.CrashesInARow()
	var names []string
	for _, c := range unproven {
		names = append(names, t.reader.Describe(t.tracker.Record(c.Offset)))
	}
	list := strings.Join(names, ", ")
	if len(names) < inARow { // the others have their own errors
		list = "lastly " + list
	}
	return fmt.Sprintf("the program seems broken, so the rest of the shard has not run: %d records in a row failed alone (%s)", inARow, list)
}

// judge completes the task's result from its records and the notes.
func (t *warmTask) judge(r *Result, notes *warmNotes) {
	if err := t.queue.Err(); err != nil {
		r.Outcome, r.Reason = volleyv1.Outcome_OUTCOME_FAILED, err.Error()
		if t.task.IsStopped() {
			r.Outcome = volleyv1.Outcome_OUTCOME_KILLED
		}
	}
	if notes.hadLateRow && r.succeeded() && !t.task.job.warmHistory.flushes.Load() {
		r.addRemark(finding.RowsNotFlushed.New("", "a row came only after the program's input was closed, which costs seconds"))
	}
	notes.report.Warn(t.queue.Finding())
	if t.source.hadNonUTF8Name {
		notes.report.Warn(nonUTF8Warning)
	}
	r.setSelfReport(&notes.report, t.task)
	if !r.succeeded() {
		return
	}
	t.judgeRecords(r)
	r.addRemark(notes.crash) // last, since retry rules match the beginning of a reason
}

// close reports the last answers, and removes the outputs that are saved.
func (t *warmTask) close(r *Result) {
	if w := t.slot.warm; w != nil {
		w.written.collect(&w.exec, t.mapTask, r)
	}
	r.addFinding(t.total.findings...) // about the files of programs that have ended
	t.mapTask.close(r)
	t.units.close(r)
	t.outputs.close(r)
	t.slot.blamer.endTask(t.task)
}
