// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/volley-batch/volley/internal/data/dataset"
	"github.com/volley-batch/volley/internal/data/rows"
	"github.com/volley-batch/volley/internal/text"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/why"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
	"github.com/volley-batch/volley/worker/fetch"
	"github.com/volley-batch/volley/worker/output"
	"github.com/volley-batch/volley/worker/records"
	"github.com/volley-batch/volley/worker/selfreport"
)

const (
	// stderrTail is how many bytes at the end of a process's standard error are searched for its last line.
	stderrTail = 4 << 10
	// maxErrorLine limits that line in the error of a record, and maxNamedError an error in a reason, in bytes.
	maxErrorLine  = 1000
	maxNamedError = 200
	// exitSignalBase plus the number of a signal is the exit code of a process that it has ended.
	exitSignalBase = 128
	// maxNamedRecords is how many records a reason names.
	maxNamedRecords = 3
)

// printedResult is the output of a task whose result is what it has printed. With it, a later job runs the
// task's other records again if it has lost one.
const printedResult = "{}"

// writeRowsRemedy is for a results.jsonl that is not read.
const writeRowsRemedy = "write rows to the file $VOLLEY_RESULTS"

// lostOutputWarning takes the name of one such file.
const lostOutputWarning = "files written beside the copy of an input, such as %q, are deleted with it"

// failedAfterRows is the reason of a task that no record has made fail. Its rows are reported while it runs, and
// cannot be taken back.
const failedAfterRows = "it failed after it had reported a row for each record: a retry or another run repeats only the last of them, " +
	"so run the job with --fresh if the others need the step that failed, such as an upload"

// mapTask runs one task of a map with Map.data, in as many processes as it takes to find its bad records,
// and derives the task's result from theirs. It belongs to the goroutine of its slot.
type mapTask struct {
	slot      *Slot
	task      *Task
	spec      *volleyv1.Map
	reader    *dataset.Reader // the slot's
	tracker   *records.Tracker
	outputs   *taskOutputs // nil: the job has none
	written   shardFiles
	search    records.Search
	postponer postponer
	part      *shardPart // nil: the program is warm, or reports rows
	units     *taskUnits // nil: the data set has none

	// adopted is the process that an earlier agent started, until it has been waited for.
	adopted *adoptedProcess
	ended   []endedProcess // only the last one, unless the task is fused
	total   Result         // the times and sizes of all processes
	first   Result         // of the first process that did not succeed
	// failure is the result of the last process that failed with one record.
	failure *Result
	// errorLine is the row's error, or else the last line of standard error, of the last process that failed.
	errorLine string
	// stderrFrom is the size of the attempt's standard error before the current process.
	stderrFrom int64

	// Of the current process.
	offsets   []sharding.Run
	collector *records.Collector // nil: it has not started, or its rows have been collected
	rows      records.Summary
	marks     []*fileMark
	// notes are for the beginning of its log.
	notes []string
}

// endedProcess is a process of a mapTask.
type endedProcess struct {
	offsets []sharding.Run
	result  Result
}

// adoptedProcess is the process of a mapTask that an earlier agent started.
type adoptedProcess struct {
	*Adopted
	process process
}

func newMapTask(s *Slot, t *Task) *mapTask {
	m := &mapTask{slot: s, task: t, spec: t.Spec.GetSpace().GetMap(), reader: s.dataReader(), outputs: s.outputs}
	m.postponer.m = m
	if writesParts(t.Spec) && !m.spec.GetServe() {
		m.part = &shardPart{m: m}
	}
	return m
}

// run runs the task and stores in r how it ended.
func (m *mapTask) run(r *Result) {
	if err := m.newTracker(); err != nil {
		r.SetNotStarted(err)
		return
	}
	defer m.close(r)
	if m.postponer.holdBack(r) {
		return
	}
	m.task.noteWorkSaved()
	if err := m.failRecordsWithoutFiles(); err != nil {
		r.SetNotStarted(err)
		return
	}
	if err := m.awaitObjects(m.tracker.Pending(), !m.tracker.Task().Whole); err != nil {
		r.SetNotStarted(err)
		return
	}
	m.runProcesses(nil, r)
	m.slot.blamer.blameShard(m, r)
}

// resume is run for a task whose current process an earlier agent has started.
func (m *mapTask) resume(x *Adopted, proc process, r *Result) {
	t, s := m.task, m.slot
	m.adopted = &adoptedProcess{x, proc}
	var err error
	if log := s.p.recordLogs.newestOf(x); log != nil {
		var found *records.Recovered
		if found, err = records.Recover(log.path, t.ReportRecords); err == nil {
			m.setTracker(found.Tracker)
			m.collector = found.Collector(m.source())
		}
	} else {
		err = m.newTracker()
	}
	if err == nil {
		defer m.close(r)
	}
	isAdded := t.Index >= m.spec.GetData().GetTasks()
	if err == nil && m.collector == nil && m.tracker.Len() == 1 && !m.spec.GetServe() && !isAdded { // such a process is not written ahead
		c := execution{task: t, index: t.Index, dir: x.dir, ownDir: x.ownDir}
		m.offsets, c.resultsPath = []sharding.Run{{Count: 1}}, c.resultsPathFor()
		m.collector = records.NewCollector(m.tracker, m.describeProcess(&c, x.Seq), m.source())
	}
	// The earlier agent may have ended between two processes, and x is then the first of them.
	if m.collector == nil || m.collector.Process().Seq != x.Seq {
		s.p.log.Warn("the records of an adopted task are not known; it is queued again", "job", t.JobID, "index", t.Index, "error", err)
		s.dropAdopted(t, x, proc, r)
		return
	}
	m.runProcesses(m.collector.Process().Offsets, r)
}

// failRecordsWithoutFiles fails those whose cells name a file that is missing or has changed. In a shard that runs
// as a whole, that is an error.
func (m *mapTask) failRecordsWithoutFiles() error {
	data := m.slot.prep.data
	if !data.HasCellFiles() {
		return nil
	}
	for offset := range records.All(slices.Clone(m.tracker.Pending())) {
		err := data.CheckCellFiles(m.tracker.Record(offset))
		if err != nil && m.tracker.Task().Whole {
			return err
		}
		if err != nil {
			m.tracker.Fail(offset, err.Error())
		}
	}
	return nil
}

// awaitObjects blocks until the records at some offsets are local files, if they are objects in S3. With
// failAlone, a record whose object cannot be had any more fails by itself, and is no error.
func (m *mapTask) awaitObjects(offsets []sharding.Run, failAlone bool) error {
	t := m.task
	if t.Objects == nil {
		return nil
	}
	failed := map[uint64]error{} // by record
	err := t.Objects.Await(m.tracker.Records(offsets), t.Stopped(), func(record uint64, err error) { failed[record] = err })
	if err != nil && t.IsStopped() {
		return ErrStoppedBeforeStart
	}
	if err != nil || len(failed) == 0 {
		return err
	}
	for offset := range records.All(offsets) {
		if err := failed[m.tracker.Record(offset)]; err != nil && !failAlone {
			return err
		} else if err != nil {
			m.tracker.Fail(offset, fetch.ObjectError(err).Error())
		}
	}
	return nil
}

func (m *mapTask) listRecords() ([]sharding.Run, error) {
	if m.units != nil {
		return m.units.records, nil
	}
	return m.slot.prep.records.recordsOf(m.task.Index, m.task.Count)
}

func (m *mapTask) newTracker() error {
	t, prep := m.task, m.slot.prep
	runs, err := m.listRecords()
	if err != nil {
		return err
	}
	task := records.Task{
		Job: t.Job, Lease: t.Lease, Index: t.Index, Records: runs, Done: t.DoneRecords, DataSet: prep.encodedData,
		Retried: t.Attempt > 1, Fused: t.Count > 1, HasOutputs: prep.outputs != nil && prep.outputs.OfRecords, InParts: writesParts(t.Spec),
		KeepsAllRows: slices.Contains(t.Spec.GetWarningRules().GetError(), finding.RowLeftOut.Name),
	}
	if m.spec.GetGrow() != nil {
		task.GrowColumns, task.AddedRecord = m.spec.GetData().GetColumns(), t.AddedRecord
	}
	isOnePage := t.job.IsCrawl() && records.Count(runs) == 1
	task.EndsWithAnswer = isOnePage && m.spec.GetServe() && !task.HasOutputs
	if prep.FetchesObjects() {
		task.FetchDir = fetchDirName
	}
	if task.Whole = !prep.tracksRecords && !task.Fused && !m.spec.GetServe() && records.Count(runs) > 1; task.Whole {
		task.Done = nil
	}
	if prep.written.hasFiles.Load() { // those of the done records were in the directory of an earlier attempt
		task.Done = nil
	}
	m.setTracker(records.NewTracker(task, m.slot.p.recordLogs.newPath(t), t.ReportRecords))
	return nil
}

// setTracker also gives the slot's readers the task's record, if that is not in the data set.
func (m *mapTask) setTracker(tracker *records.Tracker) {
	m.tracker = tracker
	if task := tracker.Task(); task.AddedRecord != "" {
		m.reader.SetAdded(task.Index, task.AddedRecord)
		m.slot.matchingReader().SetAdded(task.Index, task.AddedRecord)
		m.slot.namingReader().SetAdded(task.Index, task.AddedRecord)
	}
	if m.slot.prep.data.HasCellFiles() {
		tracker.SetCellPaths(m.reader.CellPaths)
	}
	tracker.SetNoteOfFailure(func(offset uint64) string { return m.slot.blamer.blameRecord(m, offset) })
	m.outputs.followRecords(tracker)
}

// close reports the last answers. The write-ahead file stays until they are in the spool.
func (m *mapTask) close(r *Result) {
	m.outputs.checkRecords(r)
	m.postponer.settle(r)
	m.written.addToResult(m, r)
	if r.succeeded() && m.tracker.Task().Whole {
		m.tracker.ReportAll()
	}
	if objects := m.task.Objects; objects != nil && r.succeeded() && !r.Abandoned {
		if name := objects.TakeLostOutput(); name != "" {
			r.addRemark(finding.WrittenFilesDiscarded.New(name, fmt.Sprintf(lostOutputWarning, name)))
		}
	}
	if m.tracker.HasDroppedRecords() {
		r.addRemark(finding.RowLeftOut.New("add", fmt.Sprintf("a link or other record under `add` is larger than %d KiB, and was left out", rows.MaxAddedRecord>>10)))
	}
	if path := m.tracker.Close(); path != "" && !r.Abandoned {
		m.task.AfterSpooled(func() { _ = os.Remove(path) }) // if it stays, its reports are repeated
	}
}

// runProcesses runs the pending records, beginning with those of the adopted process if there is one.
func (m *mapTask) runProcesses(adopted []sharding.Run, r *Result) {
	t, s := m.task, m.slot
	m.search = records.Search{
		Tracker: m.tracker, Run: m.runProcess, MayDivide: m.mayDivide, SpareHalves: m.spareHalves, MayLeaveOut: m.mayLeaveOut, KeepResult: m.part.keepWhole,
		Successive: !s.prep.tracksRecords, OneResult: t.Count == 1, Quiet: !dataset.HasShards(m.spec) && t.Attempt <= 1 && s.outputs == nil,
		RowsRequired: m.spec.GetOnError() != volleyv1.OnError_ON_ERROR_UNSPECIFIED && !m.tracker.Task().Whole,
		// The shards of a second run may have only the records that the first has skipped.
		HasWorked: m.spec.GetOnError() == volleyv1.OnError_ON_ERROR_SKIP && len(m.spec.GetData().GetEarlierRows()) > 0,
	}
	s.out.KeepOpen()
	verdict, err := m.search.Do(adopted)
	for err == nil && verdict == records.AsLastProcess && m.failUnreadableFiles() {
		verdict, err = m.search.Do(nil)
	}
	m.setResult(verdict, r)
	if err != nil && r.succeeded() {
		r.Outcome = volleyv1.Outcome_OUTCOME_FAILED
		r.addReason("its rows cannot be read back: " + err.Error())
	}
	if !r.Abandoned {
		s.endKeptOutput(t, r)
	}
}

// runProcess is the Run of the search.
func (m *mapTask) runProcess(offsets []sharding.Run) records.Outcome {
	t, s := m.task, m.slot
	m.offsets, m.rows = offsets, records.Summary{}
	var r Result
	switch x := m.adopted; {
	case x != nil:
		m.adopted = nil
		m.awaitAdopted(x, &r)
	case len(m.ended) > 0 && t.IsStopped():
		r = Result{Outcome: volleyv1.Outcome_OUTCOME_KILLED, Reason: t.stopReason()}
	default:
		s.current = execution{task: t, index: t.Index, count: t.Count, runs: m.tracker.Records(offsets), mapTask: m, hasPermit: !m.total.StartedAt.IsZero()}
		if t.Count > 1 {
			s.current.indexOffset = offsets[0].First
		}
		if err := m.awaitObjects(offsets, false); err != nil { // they are here, unless the task was adopted or has changed them
			r.SetNotStarted(err)
			break
		}
		s.runCurrent(&r)
	}
	if m.collector != nil && r.Abandoned {
		m.collector.Abandon()
	} else if m.collector != nil { // it was lost, or did not start
		m.endRows(records.Interrupted, true)
	}
	m.collector = nil
	if t.Objects != nil {
		t.Objects.NextProcess()
	}

	m.failForFindings(&r)
	if len(m.marks) > 0 {
		m.endMarks(r)
	}
	m.written.takeFrom(t.Spec, &r)
	out := records.Outcome{Ending: m.endingOf(&r), Summary: m.rows, HasResult: r.hasOwnResult()}
	alone := records.Count(offsets) == 1
	if out.Ending == records.Failed {
		line := m.lastErrorLine()
		m.errorLine = cmp.Or(m.rows.Error, line)
		if out.Message = cmp.Or(m.rows.Error, describeFailure(&r, line)); alone {
			m.failure = &r
		}
	} else if records.Count(offsets) < m.tracker.Len() {
		m.stderrFrom = m.stderrSize()
	}
	m.part.answerRecords(offsets, &r, &out)
	m.noteEnded(offsets, &r)
	return out
}

func (m *mapTask) awaitAdopted(x *adoptedProcess, r *Result) {
	s := m.slot
	c := s.adoptExecution(m.task, x.Adopted)
	c.mapTask, c.runs, c.resultsPath = m, m.tracker.Records(m.offsets), m.collector.Process().Path
	adoptPlacedFiles(s, c)
	m.marks = s.prep.unfinished.adopt(s, c)
	s.answers.BeginProcess(describeProgram(c)) // its records are known now
	s.outputs.addProcess(c, m.offsets)
	m.followRows()
	s.awaitExit(c, x.process, cmp.Or(s.resumeSaver(c), x.RunsSince), r)
	m.part.stage(c, r, true)
	if x.Result == nil {
		s.outputs.saveOfTask(c, r)
	}
	saved := s.endSaving(c, r)
	if r.Abandoned {
		return
	}
	s.collectResult(c, r, saved)
	if x.Result != nil && !r.Lost { // the earlier agent had read its files
		applyTaskResult(x.Result, r)
	}
	s.endRequests()
	s.blamer.excuseIfKilled(r)
	s.leaveDir(c)
}

// markFiles is called when the command of c is built: see unfinishedFiles.
func (m *mapTask) markFiles(c *execution) (err error) {
	m.marks, m.notes, err = m.slot.prep.unfinished.begin(m.slot, c)
	return err
}

// endMarks is called when the process of one record has ended with r. Its row may have failed the record.
func (m *mapTask) endMarks(r Result) {
	if r.succeeded() && m.tracker.HasFailed(m.offsets[0].First) {
		r.Outcome = volleyv1.Outcome_OUTCOME_FAILED
	}
	m.slot.prep.unfinished.end(m.marks, &r)
	m.marks = nil
}

// failForFindings fails the records of a process that has succeeded with a finding which is an error, as far as they
// have no row. Otherwise they would be done, and the next attempt would succeed without them.
func (m *mapTask) failForFindings(r *Result) {
	f := m.findError(r)
	if f == nil {
		return
	}
	m.tracker.FailUnanswered(m.offsets, finding.DescribeError(f))
	if records.Count(m.offsets) == 1 {
		m.failure = new(*r)
		m.failure.FailForFindings(m.task.Spec.GetWarningRules())
	}
}

// findError returns nil unless a process has succeeded with a finding which the job's rules make an error.
func (m *mapTask) findError(r *Result) *volleyv1.Finding {
	if !r.succeeded() {
		return nil
	}
	return finding.FirstError(m.task.Spec.GetWarningRules(), r.findings)
}

// beginRows is called right before the process of c starts. seq is its number at the supervisor; 0: none.
func (m *mapTask) beginRows(c *execution, seq uint64) {
	for _, note := range m.notes {
		m.writeNote(note)
	}
	p := m.describeProcess(c, seq)
	if !c.ownDir {
		c.removeFile(p.Path) // an earlier process of the task may have left it
	} else if m.slot.prep.hasInput(records.FileName) {
		p.Before = records.StampOf(p.Path)
	}
	m.collector = records.NewCollector(m.tracker, p, m.source())
	m.outputs.addProcess(c, m.offsets)
	m.followRows()
}

func (m *mapTask) describeProcess(c *execution, seq uint64) records.Process {
	prep := m.slot.prep
	return records.Process{
		Seq: seq, Offsets: m.offsets, Path: c.resultsPath, Rights: c.rights, Files: prep.data.files,
		ErrorsInFile:  m.spec.GetOnError() != volleyv1.OnError_ON_ERROR_UNSPECIFIED,
		AllOrNothing:  !prep.tracksRecords && m.task.Count > 1,
		DistrustOrder: !prep.tracksRecords || m.search.DistrustsOrder() || prep.orderRefuted.Load(),
	}
}

// source returns the records for matching. A task may well have moved or changed its files by then.
func (m *mapTask) source() records.Source { return m.slot.matchingReader() }

func (m *mapTask) followRows() {
	m.collector.Follow()
	if sock := m.slot.sock; sock != nil {
		sock.SetRows(m.collector)
	}
}

// collectRows takes the rows of a process that has ended with r, and reports whether its results.jsonl is
// recorded entirely.
func (m *mapTask) collectRows(r *Result, mayHaveFile bool, remarks *selfreport.Report) bool {
	if m.collector == nil {
		return false
	}
	how := m.endingOf(r)
	if m.findError(r) != nil {
		how = records.Failed
	}
	m.endRows(how, mayHaveFile)
	for _, list := range m.rows.Findings {
		remarks.WarnTogether(list)
	}
	return m.rows.FileRecorded
}

// endRows ends the collector, and shares what its rows show of the program with the job's other tasks.
func (m *mapTask) endRows(how records.Ending, mayHaveFile bool) {
	prep := m.slot.prep
	if prep.orderRefuted.Load() {
		m.collector.DistrustOrder()
	}
	m.rows, m.collector = m.collector.End(how, mayHaveFile), nil
	if m.rows.Rows > 0 {
		prep.reportsRows.Store(true)
	}
	if m.rows.OrderRefuted {
		prep.orderRefuted.Store(true)
	}
}

func (m *mapTask) endingOf(r *Result) records.Ending {
	switch {
	case r.succeeded():
		return records.Succeeded
	case r.mayBeOneRecord() && !r.requeueRequested && !m.task.IsStopped():
		return records.Failed
	}
	return records.Interrupted
}

func (m *mapTask) noteEnded(offsets []sharding.Run, r *Result) {
	if len(m.ended) == 0 || m.first.succeeded() { // an adopted part of a search may have succeeded
		m.first = *r
	}
	if m.task.Count == 1 {
		m.ended = m.ended[:0]
	}
	m.ended = append(m.ended, endedProcess{offsets, *r})
	total := &m.total
	if total.StartedAt.IsZero() && r.Outcome != volleyv1.Outcome_OUTCOME_NOT_STARTED {
		total.StartedAt = r.StartedAt
	}
	total.Duration += r.Duration
	total.CPUMillis += r.CPUMillis
	total.PeakKiB, total.Seq = max(total.PeakKiB, r.PeakKiB), max(total.Seq, r.Seq)
	millis, millijoules, peak := total.gpu.Millis+r.gpu.Millis, total.gpu.Millijoules+r.gpu.Millijoules, max(total.gpu.PeakMiB, r.gpu.PeakMiB)
	total.gpu = r.gpu
	total.gpu.Millis, total.gpu.Millijoules, total.gpu.PeakMiB = millis, millijoules, peak
	if r.succeeded() {
		total.Output, total.Metric, total.HasMetric = r.Output, r.Metric, r.HasMetric
		total.Reason = cmp.Or(total.Reason, r.Reason)
		total.addFinding(r.findings...)
	}
}

// isPlainShard reports whether the task is a shard of a job that does not ask for records to fail one by one.
func (m *mapTask) isPlainShard() bool {
	return m.task.Count == 1 && m.tracker.Len() > 1 && m.spec.GetOnError() == volleyv1.OnError_ON_ERROR_UNSPECIFIED
}

// hasPrinted reports whether a process of the task has written to its standard output.
func (m *mapTask) hasPrinted() bool {
	info, _ := m.slot.p.Output.Lookup(m.task.outputRef()) // after an error it is 0
	return info.Bytes[output.Stdout] > 0
}

// printsItsResult reports whether what the task has printed speaks for several records.
func (m *mapTask) printsItsResult() bool {
	return m.tracker.Len() > 1 && m.spec.GetOnError() == volleyv1.OnError_ON_ERROR_UNSPECIFIED && m.rows.Rows == 0 && m.outputs == nil &&
		(m.task.Count == 1 || !m.spec.GetServe() && !m.slot.prep.reportsRows.Load()) && m.hasPrinted()
}

// mayDivide is the MayDivide of the search. What a plain shard prints or reports is one result, such as a sum,
// which the results of parts must not replace. And a retry rule may say that a failure is final.
func (m *mapTask) mayDivide(out *records.Outcome) bool {
	if out.HasFile || m.slot.prep.reportsRows.Load() {
		return true // it has failed before its first row
	}
	return !m.isPlainShard() || !out.HasResult && !m.hasPrinted() && !m.mayBeFinal(m.first.ExitCode)
}

// spareHalves is the SpareHalves of the search.
func (m *mapTask) spareHalves(offsets []sharding.Run, message string) bool {
	if !sparesHalves(m.task.Spec) {
		return false
	}
	return m.slot.answers.SpareRepeat(m.handoutsOf(offsets, 0), message)
}

func (m *mapTask) handoutsOf(offsets []sharding.Run, id uint64) (handouts []*volleyv1.Handout) {
	for _, run := range offsets {
		handouts = append(handouts, newHandout(m.task.indexes(), m.tracker.Len(), run, id))
	}
	return handouts
}

// failUnreadableFiles is called when the search has ended early. If that was because files have changed or
// gone since the submit, it makes them fail, and reports whether the others are to run.
func (m *mapTask) failUnreadableFiles() (again bool) {
	last := &m.ended[len(m.ended)-1]
	if last.result.Outcome != volleyv1.Outcome_OUTCOME_NOT_STARTED || !m.slot.prep.data.files || m.tracker.Task().Whole || m.task.IsStopped() {
		return false
	}
	_, before := m.tracker.Counts()
	for offset := range records.All(last.offsets) {
		if _, err := m.reader.Point(m.tracker.Record(offset)); err != nil {
			m.tracker.Fail(offset, err.Error())
		}
	}
	_, after := m.tracker.Counts()
	if after > before && m.tracker.Len() == 1 {
		m.failure = &last.result
	}
	return after > before
}

// setResult stores the result of the task in r.
func (m *mapTask) setResult(verdict records.Verdict, r *Result) {
	*r = m.total
	if verdict == records.Answered {
		m.judgeRecords(r)
		if r.succeeded() && len(r.Output) == 0 && m.printsItsResult() {
			r.Output = []byte(printedResult)
		}
		return
	}
	last := &m.ended[len(m.ended)-1].result
	if verdict == records.AsFirstProcess {
		last = &m.first
	}
	r.takeEnd(last)
	r.Lost, r.Abandoned, r.requeueRequested = last.Lost, last.Abandoned, last.requeueRequested
	if verdict == records.Broken {
		broken := fmt.Sprintf("the program seems broken: no record has succeeded, and %d failed alone", records.BrokenAfter)
		r.addReason(strings.TrimSuffix(broken+": "+text.Clip(m.errorLine, maxNamedError), ": "))
	} else if m.rows.AnswersAll && last.mayBeOneRecord() && !m.tracker.Task().Whole {
		r.addReason(failedAfterRows)
	}
	if r.StartedAt.IsZero() {
		r.StartedAt = last.StartedAt
	}
}

// judgeRecords makes r, a success so far, the result of a task whose records all have an answer.
func (m *mapTask) judgeRecords(r *Result) {
	_, failed := m.tracker.Counts()
	leaveOut := failed > 0 && m.mayLeaveOut()
	hasSeveralResults := len(m.ended) > 1 && r.Output != nil
	var parts []partResult
	if m.task.Count > 1 && (failed > 0 || hasSeveralResults) {
		parts = m.partsOfFused(leaveOut, r)
	}
	switch {
	case failed == 0:
	case leaveOut:
		r.prependRemark(m.nameFailures(finding.RecordsSkipped, m.tracker.Failures(), failed, m.tracker.Len()))
	case m.failure != nil && m.tracker.Len() == 1:
		r.takeEnd(m.failure) // the reason of a task that is one process stays as it is, since retry rules match it
	default:
		r.Outcome = volleyv1.Outcome_OUTCOME_FAILED
		if m.failure != nil {
			r.takeEnd(m.failure)
		}
		r.addRemark(m.nameFailures(finding.RecordsFailed, m.tracker.Failures(), failed, m.tracker.Len()))
	}
	r.parts = parts // last, since each names only its own record
}

// nameFailures says which of a total of records have failed, and why. kind is RecordsFailed or RecordsSkipped.
func (m *mapTask) nameFailures(kind *finding.Kind, failures []records.Failure, failed, total uint64) *volleyv1.Finding {
	var items []string
	var firstName, firstError string
	for i, f := range failures[:min(len(failures), maxNamedRecords)] {
		name := m.reader.Describe(m.tracker.Record(f.Offset))
		cause := strings.Join(strings.Fields(text.Clip(why.RecordSummary(f.Message), maxNamedError)), " ")
		items = append(items, name+" ("+cause+")")
		if i == 0 {
			firstName = name
			firstError = cause
		}
	}
	message := "failed: "
	if kind == finding.RecordsSkipped {
		message = "skipped: "
	}
	if total > 1 {
		message = fmt.Sprintf("%d of %d records %s", failed, total, message)
	}
	message += strings.Join(items, ", ")
	if more := failed - uint64(len(items)); more > 0 {
		message += fmt.Sprintf(" and %d more", more)
	}
	return kind.New(firstName, message, "count", strconv.FormatUint(failed, 10), "error", firstError)
}

// partsOfFused returns the results of the indexes of a fused task. The indexes that a result speaks for get
// equal shares of one process, by which the coordinator finds them: see state.ProcessKey.
func (m *mapTask) partsOfFused(leaveOut bool, whole *Result) (parts []partResult) {
	// Each index gets the result of the last process that had it.
	processes := make([]*Result, m.tracker.Len())
	for i := range m.ended {
		r := m.ended[i].result
		if !r.succeeded() && records.Count(m.ended[i].offsets) > 1 {
			r.takeEnd(&Result{}) // it stays with the records for which it reported a row
		}
		for offset := range records.All(m.ended[i].offsets) {
			processes[offset] = &r
		}
	}
	results, indexes := slices.Clone(processes), map[*Result]uint64{}
	for _, p := range processes {
		indexes[p]++
	}
	for _, f := range m.tracker.Failures() {
		r := Result{Outcome: volleyv1.Outcome_OUTCOME_FAILED, StartedAt: m.total.StartedAt}
		r.addRemark(m.nameFailures(finding.RecordsFailed, []records.Failure{f}, 1, 1))
		if alone := results[f.Offset]; alone != nil && !alone.succeeded() {
			r = *alone
		}
		if leaveOut {
			r.takeEnd(&Result{})
			r.addRemark(m.nameFailures(finding.RecordsSkipped, []records.Failure{f}, 1, 1))
		}
		results[f.Offset] = &r
	}
	earlier := &Result{StartedAt: cmp.Or(m.total.StartedAt, time.Now())} // of records that were done before
	if m.spec.GetServe() {
		earlier.findings = whole.findings // a warm program has no result for each process
	}
	for offset, r := range results {
		if offset > 0 && r == results[offset-1] {
			parts[len(parts)-1].count++
			continue
		}
		parts = append(parts, partResult{m.task.Index + uint64(offset), 1, *cmp.Or(r, earlier)})
		if r != nil { // a result counts once, also if a failed record lies between those of its process
			r.Output, r.HasMetric = nil, false
		}
	}
	printed := m.printsItsResult()
	for i := range parts {
		p := &parts[i]
		if process := processes[p.first-m.task.Index]; printed { // all processes have one log
			p.setShare(&m.total, m.tracker.Len())
		} else if process != nil {
			p.setShare(process, indexes[process])
		}
		if printed && p.result.succeeded() && len(p.result.Output) == 0 {
			p.result.Output = []byte(printedResult)
		}
	}
	return parts
}

// mayLeaveOut reports whether the task succeeds without its failed records: the job says so, and the task
// would not be tried again.
func (m *mapTask) mayLeaveOut() bool {
	if m.spec.GetOnError() != volleyv1.OnError_ON_ERROR_SKIP {
		return false
	}
	exitCode := 0
	if m.failure != nil {
		exitCode = m.failure.ExitCode
	}
	charged := int64(m.task.Attempt)
	if job := m.task.job; job != nil { // an adopted task may have none
		charged -= int64(job.postponedAttempts.countBefore(m.task))
	}
	return m.mayBeFinal(exitCode) || charged >= int64(m.task.Spec.GetRetry().GetAttempts())
}

// mayBeFinal reports whether a retry rule may end the task after an exit code.
func (m *mapTask) mayBeFinal(exitCode int) bool {
	code := strconv.Itoa(exitCode)
	for _, rule := range m.task.Spec.GetRetry().GetRules() {
		prefix, open := strings.CutSuffix(rule.GetOnExitCode(), "*")
		if prefix != "" && prefix != code && (!open || !strings.HasPrefix(code, prefix)) {
			continue
		}
		// Reasons are worded by the coordinator. In doubt a retry is missed, rather than the job failed.
		if rule.GetAction() == volleyv1.RetryAction_RETRY_ACTION_EXIT {
			return true
		}
		if rule.GetOnReason() == "" && rule.GetOnStatusReason() == "" {
			break
		}
	}
	return false
}

func (m *mapTask) stderrSize() int64 {
	info, _ := m.slot.p.Output.Lookup(m.task.outputRef()) // after an error it is 0
	return info.Bytes[output.Stderr]
}

// lastErrorLine returns the last line that the process wrote to its standard error.
func (m *mapTask) lastErrorLine() string {
	size := m.stderrSize()
	from := max(m.stderrFrom, size-stderrTail)
	m.stderrFrom = size
	var tail bytes.Buffer
	_, _ = m.slot.p.Output.Read(m.task.outputRef(), output.Stderr, from, &tail) // the error is then without it
	line := bytes.TrimSpace(tail.Bytes())
	return text.Clip(bytes.TrimSpace(line[bytes.LastIndexAny(line, "\r\n")+1:]), maxErrorLine)
}

// writeStallNote is writeNote, and tells the worker's log too.
func (m *mapTask) writeStallNote(note string) {
	m.slot.p.cfg.Logger.Warn("a task seems to be stuck", "job", m.task.Job, "index", m.task.Index, "reason", note)
	m.writeNote(note)
}

// writeNote adds a line to the standard error of the running task.
func (m *mapTask) writeNote(note string) {
	if f, err := os.OpenFile(m.slot.out.Path(output.Stderr), os.O_WRONLY|os.O_APPEND, 0); err == nil {
		_, _ = f.WriteString("[volley: " + note + "]\n") // the task goes on without it
		_ = f.Close()
	}
}

// describeFailure is the error of a record whose process ended with r, and wrote line last to standard error.
func describeFailure(r *Result, line string) string {
	what := "exit code " + strconv.Itoa(r.ExitCode)
	switch excess := findDiskExcess(r.Reason); {
	case r.Outcome == volleyv1.Outcome_OUTCOME_TIMED_OUT:
		what = "timed out"
	case r.Outcome == volleyv1.Outcome_OUTCOME_OUT_OF_MEMORY:
		what = "out of memory"
	case excess != "":
		what = excess
	case r.signalled:
		what = "killed by " + unix.SignalName(syscall.Signal(r.ExitCode-exitSignalBase))
	}
	if line == "" {
		return what
	}
	return what + ": " + line
}

func joinReasons(a, b string) string {
	if a == "" || b == "" {
		return a + b
	}
	return a + "; " + b
}

// isOnlyMetrics reports whether the output of a task has nothing but metrics, which say how it is getting on.
func isOnlyMetrics(output []byte) bool {
	var members map[string]json.RawMessage
	return bytes.HasPrefix(output, []byte(`{"metrics":`)) && json.Unmarshal(output, &members) == nil && len(members) == 1
}
