// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"slices"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/selfreport"
	"github.com/volley-batch/volley/worker/warm"
)

// warmNotes is what the next task that ends has to tell about the program.
type warmNotes struct {
	report selfreport.Report
	// hadLateRow is set if one of flushProbes has found a row waiting.
	hadLateRow bool
	// crash tells of the first crash after which the program was started again; nil: none.
	crash *volleyv1.Finding
}

// warmTasks are the open tasks of a warmRun. The oldest has the program's log, and stands for it at the GPU monitor.
// Tasks that end share the time and the use since the last end, so that their sums are those of the slot.
// The oldest task can end at any time, so a line that the program writes in pieces may be divided between two logs.
type warmTasks struct {
	slot    *Slot
	overlap Overlap     // nil: there is only the first task
	open    []*warmTask // the oldest first
	last    *Result     // for the task that ends last
	seq     uint64      // see Result.Seq

	// Since the last end of a task.
	since      time.Time
	cpuTime    time.Duration
	peakBytes  int64
	notes      warmNotes
	stageTimes *volleyv1.StageTimes
}

func (ts *warmTasks) oldest() *warmTask { return ts.open[0] }

// add opens a task. It returns nil if that has ended at once.
func (ts *warmTasks) add(task *Task) *warmTask {
	var r Result
	ts.slot.reads.beginTask(ts.slot.p, task)
	t := newWarmTask(ts.slot, task, &r)
	if t == nil {
		ts.report(task, &r)
		return nil
	}
	t.isDrawn = len(ts.open) > 0
	if t.isDrawn {
		ts.slot.p.Output.Announce(task.outputRef())
	}
	ts.open = append(ts.open, t)
	return t
}

// beginLog gives what the program prints from now on to the oldest task.
func (ts *warmTasks) beginLog() error {
	s := ts.slot
	if s.warm == nil {
		return nil // the next process begins it
	}
	return s.out.Continue(ts.oldest().task.outputRef())
}

// endLog ends the log of a task, which is empty unless the task is the oldest.
func (ts *warmTasks) endLog(t *warmTask, r *Result) {
	s := ts.slot
	s.out.StopKeepingOpen()
	if t != ts.oldest() || t.isDrawn && !s.out.IsOpen() {
		_ = s.p.Output.AddSilent(t.task.outputRef()) // without it there is just nothing to show
		return
	}
	if r.Lost && s.out.IsOpen() {
		s.closeOutput(&execution{task: t.task, index: t.task.Index}, r, true)
	}
	s.endKeptOutput(t.task, r)
}

// beginDevices begins to account for what w uses. It is repeated when the pid is known.
func (ts *warmTasks) beginDevices(w *WarmProgram) {
	t := ts.oldest().task
	beginDevices(ts.slot.p.cfg.Devices, t, t.Index, int(w.pid.Load()))
	t.setProcessPlace(placeOfProcess(ts.slot, &w.exec, w.proc, w.session))
}

func (ts *warmTasks) addUsage(cpuTime time.Duration, peakBytes int64) {
	ts.cpuTime, ts.peakBytes = ts.cpuTime+cpuTime, max(ts.peakBytes, peakBytes)
}

func (ts *warmTasks) addStageTimes(more warm.StageTimes) {
	if more == (warm.StageTimes{}) {
		return
	}
	ts.stageTimes = &volleyv1.StageTimes{
		ReadingUs:   ts.stageTimes.GetReadingUs() + uint64(more.Reading.Microseconds()),
		PreparingUs: ts.stageTimes.GetPreparingUs() + uint64(more.Preparing.Microseconds()),
		ModelUs:     ts.stageTimes.GetModelUs() + uint64(more.Model.Microseconds()),
		WritingUs:   ts.stageTimes.GetWritingUs() + uint64(more.Writing.Microseconds()),
	}
}

// takeShare gives r one of n equal shares of what the program has used since the last call.
func (ts *warmTasks) takeShare(r *Result, n uint64) {
	s, t, now := ts.slot, ts.oldest().task, time.Now()
	if s.warm != nil {
		s.sock.TakeReport(&ts.notes.report)
		ts.addStageTimes(s.warm.session.TakeStageTimes())
		pause := usagePause
		if t.job.IsCrawl() {
			pause = crawlUsagePause
		}
		ts.addUsage(s.warm.usage.measure(int(s.warm.pid.Load()), pause))
	}
	all := Result{Duration: now.Sub(ts.since)}
	if r.Outcome != volleyv1.Outcome_OUTCOME_DEVICE_FAILED {
		s.gpuRemark = remarkOnGPUs(s.p.cfg.Devices, t, t.Index, r)
		endDevices(s.p.cfg.Devices, t, t.Index, &all)
		r.gpu = all.gpu
	}
	r.gpu.Millis, r.gpu.Millijoules = r.gpu.Millis/n, r.gpu.Millijoules/n
	r.StartedAt, r.Duration, r.Seq = ts.since, all.Duration/time.Duration(n), ts.seq
	r.CPUMillis, r.PeakKiB = uint64(ts.cpuTime.Milliseconds())/n, uint64(ts.peakBytes)>>10
	ts.since, ts.cpuTime, ts.peakBytes = now, 0, 0
}

func (ts *warmTasks) endAll(how Result) { ts.end(func(*warmTask) bool { return true }, how) }

// endQueues ends the tasks of queues that the session has given back.
func (ts *warmTasks) endQueues(queues []*warm.Queue) {
	if len(queues) > 0 {
		ts.end(func(t *warmTask) bool { return slices.Contains(queues, t.queue) }, Result{})
	}
}

// end ends some tasks, whose queues are in no session. If how is a success, their records decide.
func (ts *warmTasks) end(which func(*warmTask) bool, how Result) {
	s := ts.slot
	ending := slices.DeleteFunc(slices.Clone(ts.open), func(t *warmTask) bool { return !which(t) })
	if len(ending) == 0 {
		return
	}
	if len(ending) == len(ts.open) && slices.ContainsFunc(ending, func(t *warmTask) bool { return t.queue.Err() != nil }) {
		for _, t := range ending {
			t.outputs.awaitRecords()
		}
		s.endWarm() // it may hold records
	}
	for _, t := range ending {
		t.task.setOnStop(nil, nil)
		t.task.setProcessPlace(processPlace{})
		if _, failed := t.tracker.Counts(); failed > 0 && s.warm != nil {
			s.warm.noteFailedRecord(t.task.Attempt)
		}
	}
	ts.takeShare(&how, uint64(len(ending)))
	if how.succeeded() {
		how.noteChangedInput(s.prep.inputChecks.findChange(s.startCheck, s.reads.observer))
	}
	for _, t := range ending {
		r := how
		how.StartedAt = how.StartedAt.Add(how.Duration)
		ts.endLog(t, &r)
		t.judge(&r, &ts.notes)
		t.close(&r)
		addGPURemark(s, t.task, &r)
		r.stageTimes, ts.stageTimes = ts.stageTimes, nil // only the sum for the job is kept
		position := slices.Index(ts.open, t)
		ts.open, ts.notes = slices.Delete(ts.open, position, position+1), warmNotes{}
		if position == 0 && len(ts.open) > 0 {
			_ = ts.beginLog() // an earlier run of its attempt is still stopping, and the task after it gets the lines
		}
		ts.report(t.task, &r)
	}
	if s.warm != nil && len(ts.open) > 0 {
		ts.beginDevices(s.warm)
	}
}

// report gives the agent the result of a task that is not open any more.
func (ts *warmTasks) report(t *Task, r *Result) {
	ts.slot.reads.endTask(t, r)
	if len(ts.open) == 0 {
		*ts.last = *r
		return
	}
	ts.overlap.Finish(t, r)
}
