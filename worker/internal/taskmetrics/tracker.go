// SPDX-License-Identifier: Apache-2.0

package taskmetrics

import (
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/volley-batch/volley/internal/data/metrichistory"
	"github.com/volley-batch/volley/internal/job/score"
	"github.com/volley-batch/volley/internal/job/stoprule"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/internal/metricfiles"
	"github.com/volley-batch/volley/worker/output"
	"github.com/volley-batch/volley/worker/selfreport"
	"github.com/volley-batch/volley/worker/tasksocket"
)

// maxAppended is the bytes of updates at checkpoints after which the thinned history replaces them.
const maxAppended = 64 << 10

// Interruptible is a task whose end may be awaited by a user or a node that shuts down.
type Interruptible interface{ IsInterrupted() bool }

// Attempt is what a Tracker follows.
type Attempt struct {
	Task   Interruptible
	Spec   *volleyv1.JobSpec
	Lease  uint64
	Ref    output.Ref
	Logs   *output.Store
	Socket *tasksocket.Socket  // nil: it has none
	Files  *metricfiles.Reader // nil: they are not read
	// Resumed: it has begun with a checkpoint.
	Resumed bool
}

// Tracker follows the attempts of one slot, one after the other. The zero Tracker follows none. It is safe for
// concurrent use, and its methods may block while a log or a file is read.
type Tracker struct {
	mu      sync.Mutex
	current trackedAttempt // Spec is nil if there is none
	// selfReporting is the job of the last attempt if that has reported its metric without files, and usingSocket if it
	// has done so on its socket.
	selfReporting, usingSocket *volleyv1.JobSpec
	fileSteps                  atomic.Int64 // see StampOfFiles
}

// HasReportedItself reports whether the last attempt was of this job, and needed no metric files. Probably the next
// needs none either.
func (t *Tracker) HasReportedItself(spec *volleyv1.JobSpec) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.selfReporting == spec
}

// Begin follows an attempt whose process has started. The tasks of maps have no histories.
func (t *Tracker) Begin(a Attempt) {
	if a.Spec.GetSpace().GetMap() != nil {
		return
	}
	if a.Socket != nil {
		a.Socket.LockHistory().Main = a.Spec.GetMetric().GetName()
		a.Socket.UnlockHistory()
	}
	if a.Files != nil {
		a.Files.Score = score.Of(a.Spec.GetMetric())
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.current = trackedAttempt{Attempt: a, log: newLogMetrics(&a), rungs: stoprule.Of(a.Spec).Rungs()}
	t.current.expectsSocket = t.usingSocket == a.Spec
	t.fileSteps.Store(0)
}

// FinishFiles reads the rest of the metric files of a process that has ended. It is for those in a checkpoint
// directory, which is removed before End.
func (t *Tracker) FinishFiles(began time.Time, succeeded bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.current.needsFiles() {
		t.current.Files.Finish(began, succeeded)
	}
}

// Forget ends an attempt that has no result.
func (t *Tracker) Forget() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.current = trackedAttempt{}
}

// End adds what the attempt has printed or logged to its report, and returns its whole history; nil: it has none.
// isCutShort says that the task was interrupted while much of its log was unread, so that its values are unknown.
func (t *Tracker) End(report *selfreport.Report, began time.Time, succeeded bool) (_ *volleyv1.HistoryUpdate, isCutShort bool) {
	t.mu.Lock()
	a := t.current
	t.current = trackedAttempt{}
	t.mu.Unlock()
	if a.Spec == nil {
		return nil, false
	}
	if a.log != nil {
		a.log.finish(report)
	}
	report.History.Main = a.Spec.GetMetric().GetName()
	var remarkOnFiles *volleyv1.Finding
	if a.Files != nil {
		remarkOnFiles = a.reportFiles(report, began, succeeded)
		t.noteSource(&a, report)
	}
	a.reportPrinted(report, succeeded)
	if a.printedSeries == nil {
		report.Warn(remarkOnFiles)
	}
	if a.isCutShort() {
		return nil, true
	}
	if succeeded && a.Spec.GetStop() != nil && !a.hasCurveForStop(report) {
		report.Warn(finding.StopWithoutMetric.New("stop", "stop needs the metric while the task runs"))
	}
	return a.takeWholeHistory(report), false
}

func (t *Tracker) noteSource(a *trackedAttempt, report *selfreport.Report) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.selfReporting, t.usingSocket = nil, nil
	if len(a.fileSeries) == 0 && report.Has(report.History.Main) {
		t.selfReporting = a.Spec
	}
	if report.History.MainSeries() != nil {
		t.usingSocket = a.Spec
	}
}

// AtCheckpoint returns what to report with a checkpoint; nil: nothing.
func (t *Tracker) AtCheckpoint() *volleyv1.HistoryUpdate {
	t.mu.Lock()
	defer t.mu.Unlock()
	a := &t.current
	if a.Spec == nil {
		return nil
	}
	a.readLog()
	a.readFiles((*metricfiles.Reader).CatchUp)
	a.followPrinted()
	u := a.takeUpdate(metrichistory.Journal, a.appendable <= 0)
	if u.GetWhole() {
		a.appendable = max(maxAppended, len(u.GetHistory()))
	} else {
		a.appendable -= len(u.GetHistory())
	}
	return u
}

// StampOfFiles returns a number that changes when the attempt's metric files have new steps. It never blocks.
func (t *Tracker) StampOfFiles() int64 { return t.fileSteps.Load() }

func (t *Tracker) noteFileSteps() {
	var sum uint64
	for _, s := range t.current.fileSeries {
		sum += metrichistory.LastStep(s) + 1
	}
	t.fileSteps.Store(int64(sum))
}

// takeLive returns what a session lacks; nil: nothing. Unless it is due, only a rung is worth an update.
func (t *Tracker) takeLive(session uint64, due bool) *volleyv1.HistoryUpdate {
	t.mu.Lock()
	defer t.mu.Unlock()
	a := &t.current
	if a.Spec == nil || !due && len(a.rungs) == 0 {
		return nil
	}
	a.readLog()
	a.readFiles((*metricfiles.Reader).Poll)
	a.followPrinted()
	t.noteFileSteps()
	whole, reached := a.session != session, a.rungsReached()
	atRung := reached > 0 && (whole || reached != a.sentRungs)
	if !due && !atRung {
		return nil
	}
	u := a.takeUpdate(metrichistory.Leader, whole)
	if u == nil && atRung { // the value at the rung came in while the last update was taken
		u = &volleyv1.HistoryUpdate{LeaseId: a.Lease, Index: a.Ref.Index, Resumed: a.Resumed}
	}
	if u != nil {
		u.AtRung, a.session, a.sentRungs = atRung, session, reached
	}
	return u
}

type trackedAttempt struct {
	Attempt
	log   *logMetrics // nil: the job has no pattern
	rungs []uint64
	// session got the last live update, and sentRungs is what rungsReached was then.
	session, sentRungs uint64
	// appendable is how many more bytes may follow the last whole update in the journal.
	appendable int

	// expectsSocket keeps the files, which may count steps differently, from getting ahead of the socket's first value.
	expectsSocket bool
	// fileSeries are the metrics from its files that count now, and sentFileSeries those that each Receiver has.
	fileSeries     []*volleyv1.MetricSeries
	sentFileSeries [2][]*volleyv1.MetricSeries

	printed *printedMetric // nil until it is needed
	// printedSeries is sent with fileSeries, since another source may replace it too. nil: none counts now.
	printedSeries *volleyv1.MetricSeries
}

func (a *trackedAttempt) isCutShort() bool {
	if a.log != nil && a.log.isCutShort {
		return true
	}
	return a.printed != nil && a.printed.isCutShort
}

func (a *trackedAttempt) hasCurveForStop(report *selfreport.Report) bool {
	if a.log != nil || a.Resumed {
		return true
	}
	return len(a.fileSeries) > 0 || a.printedSeries != nil || report.History.MainSeries() != nil
}

func (a *trackedAttempt) takeWholeHistory(report *selfreport.Report) *volleyv1.HistoryUpdate {
	hasJournaledPrinted := a.printed != nil && len(a.sentFileSeries[metrichistory.Journal]) > 0
	all, _ := a.takeChanges(&report.History, metrichistory.Journal, true)
	if report.HasDiverged(report.History.Main) {
		endWithNaN(all, report.History.Main)
	}
	// An empty history keeps the score of earlier attempts, and takes back printed values that a result has overruled.
	needsHistory := (a.Resumed && a.Spec.GetMetric() != nil) || hasJournaledPrinted
	if len(all) == 0 && needsHistory {
		all = append(all, &volleyv1.MetricSeries{Name: report.History.Main})
	}
	isCurve := func(s *volleyv1.MetricSeries) bool { return !s.GetCounted() || len(s.GetSteps()) > 1 }
	if !slices.ContainsFunc(all, isCurve) && a.Spec.GetStop() == nil && a.Spec.GetCheckpoint() == nil {
		return nil // single values are results, and a million tasks may have them
	}
	return a.updateOf(all, true)
}

// endWithNaN lets scores and charts know of a result that is not finite, although the curve of the metric ends well.
func endWithNaN(list []*volleyv1.MetricSeries, metric string) {
	for _, s := range list {
		isMetric := s.GetName() == metric || "metrics."+s.GetName() == metric
		if last := len(s.GetValues()) - 1; isMetric && last >= 0 && !math.IsNaN(s.Values[last]) {
			s.Steps = append(slices.Clip(s.Steps), s.Steps[last]+1)
			s.Values = append(slices.Clip(s.Values), math.NaN())
		}
	}
}

// needsFiles is false once the job's metric has come from the socket.
func (a *trackedAttempt) needsFiles() bool {
	if a.Files == nil || a.Socket == nil {
		return a.Files != nil
	}
	defer a.Socket.UnlockHistory()
	return a.Socket.LockHistory().MainSeries() == nil
}

func (a *trackedAttempt) readFiles(read func(*metricfiles.Reader)) {
	a.fileSeries = nil
	if !a.expectsSocket && a.needsFiles() {
		read(a.Files)
		a.fileSeries = a.Files.Series()
	}
}

// reportFiles adds the last values in the files to a report that lacks the job's metric. Beside a reported result, files
// only give the curves. They are not searched for that alone, since short tasks would be slower.
func (a *trackedAttempt) reportFiles(report *selfreport.Report, began time.Time, succeeded bool) (remark *volleyv1.Finding) {
	a.fileSeries = nil
	metric := a.Spec.GetMetric()
	hasResult := report.Has(metric.GetName())
	needsCurve := a.Spec.GetStop() != nil || metric.GetScore() != volleyv1.Score_SCORE_UNSPECIFIED || a.Files.MainSeries() != nil
	if report.History.MainSeries() != nil || hasResult && !needsCurve {
		return nil
	}
	a.Files.Finish(began, succeeded)
	hasCurve := a.Files.MainSeries() != nil
	if hasCurve || !hasResult {
		a.fileSeries = a.Files.Series()
	}
	if hasResult {
		return nil
	}
	if succeeded && (hasCurve || !a.Resumed) { // a resumed attempt may have had nothing left to do
		remark = a.Files.Remark()
	}
	report.MergeLogged(a.fileSeries, metric.GetName())
	return remark
}

// followPrinted updates printedSeries while the task runs.
func (a *trackedAttempt) followPrinted() {
	a.printedSeries = nil
	if !a.expectsSocket && a.needsFiles() && a.Files.MainSeries() == nil {
		a.printedSeries, _ = a.readPrinted(false) // doubts are remarked on at the end
	}
}

// reportPrinted adds the last printed value to a report that still lacks the job's metric. Beside a reported result, a
// stop rule still gets the printed curve, with which it has to compare later tasks.
func (a *trackedAttempt) reportPrinted(report *selfreport.Report, succeeded bool) {
	a.printedSeries = nil
	hasLoggedCurve := a.Files != nil && a.Files.MainSeries() != nil
	switch {
	case !a.Spec.GetMetric().GetPrinted(), report.History.MainSeries() != nil:
	case !report.Has(report.History.Main):
		values, doubt := a.readPrinted(true)
		if succeeded {
			report.Warn(doubt)
		}
		if values != nil {
			a.printedSeries = values
			report.MergePrinted([]*volleyv1.MetricSeries{values})
		}
	case a.Spec.GetStop() != nil && !hasLoggedCurve:
		a.printedSeries, _ = a.readPrinted(true)
	}
}

func (a *trackedAttempt) readPrinted(ended bool) (values *volleyv1.MetricSeries, doubt *volleyv1.Finding) {
	if !metrichistory.ReadsByName(a.Spec.GetMetric()) {
		return nil, nil
	}
	if a.printed == nil {
		a.printed = newPrintedMetric(&a.Attempt)
	}
	return a.printed.readValues(ended)
}

func (a *trackedAttempt) readLog() {
	if a.log != nil {
		_ = a.log.read(false) // tried again, and remarked on, at the end
	}
}

// rungsReached returns a number that changes when the job's metric may have reached a rung; 0: it has reached none.
func (a *trackedAttempt) rungsReached() uint64 {
	var s *volleyv1.MetricSeries
	switch {
	case len(a.rungs) == 0:
	case a.log != nil:
		s = a.log.history.MainSeries()
	case a.printedSeries != nil:
		s = a.printedSeries
	case len(a.fileSeries) > 0:
		s = a.Files.MainSeries()
	case a.Socket != nil:
		s = a.Socket.LockHistory().MainSeries()
		defer a.Socket.UnlockHistory()
	}
	if s.GetCounted() && a.Resumed {
		return metrichistory.LastStep(s) // only the coordinator knows where the count began
	}
	n, _ := slices.BinarySearch(a.rungs, metrichistory.LastStep(s)+1)
	return uint64(n)
}

func (a *trackedAttempt) takeUpdate(to metrichistory.Receiver, whole bool) *volleyv1.HistoryUpdate {
	reported := &metrichistory.History{}
	if a.Socket != nil {
		reported = a.Socket.LockHistory()
		defer a.Socket.UnlockHistory()
	}
	return a.updateOf(a.takeChanges(reported, to, whole))
}

// takeChanges joins the changes from the socket, the log and the files, and says whether they are the whole history.
// The metrics of the pattern come from the log alone, and those of the socket from no file.
func (a *trackedAttempt) takeChanges(reported *metrichistory.History, to metrichistory.Receiver, whole bool) ([]*volleyv1.MetricSeries, bool) {
	if a.log != nil {
		list := slices.DeleteFunc(reported.TakeChanges(to, whole), func(s *volleyv1.MetricSeries) bool { return a.log.pattern.Finds(s.GetName()) })
		return append(a.log.history.TakeChanges(to, whole), list...), whole
	}
	fromFiles := slices.DeleteFunc(slices.Clone(a.fileSeries), func(s *volleyv1.MetricSeries) bool { return seriesNamed(reported.Series(), s.Name) != nil })
	if a.printedSeries != nil && reported.MainSeries() == nil {
		fromFiles = append(fromFiles, a.printedSeries)
	}
	changes, ok := changesSince(a.sentFileSeries[to], fromFiles)
	if whole || !ok {
		changes, whole = fromFiles, true
	}
	a.sentFileSeries[to] = fromFiles
	return append(reported.TakeChanges(to, whole), changes...), whole
}

func (a *trackedAttempt) updateOf(list []*volleyv1.MetricSeries, whole bool) *volleyv1.HistoryUpdate {
	if len(list) == 0 {
		return nil
	}
	return &volleyv1.HistoryUpdate{LeaseId: a.Lease, Index: a.Ref.Index, History: metrichistory.Encode(list), Whole: whole, Resumed: a.Resumed}
}
