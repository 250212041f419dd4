// SPDX-License-Identifier: Apache-2.0

package planner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/coordinator/blob"
	"github.com/volley-batch/volley/coordinator/internal/jobresults"
	"github.com/volley-batch/volley/coordinator/internal/reuse"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/data/filelist"
	"github.com/volley-batch/volley/internal/data/metrichistory"
	"github.com/volley-batch/volley/internal/data/results"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/finding/legacy"
	"github.com/volley-batch/volley/internal/text/spelling"
	"github.com/volley-batch/volley/internal/text/why"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

var errInCheckpoint = errors.New(why.ResumesForOutputs)

// scannedStreams are in the order in which a worker reads them.
var scannedStreams = []volleyv1.LogStream{volleyv1.LogStream_LOG_STREAM_STDERR, volleyv1.LogStream_LOG_STREAM_STDOUT}

// taskRereader makes of one result what the new job would have recorded.
type taskRereader struct {
	planner   *Planner
	now       *comparison
	before    *volleyv1.JobSpec
	reuse     *journalv1.Reuse
	checkOnly bool
	// lacksEarlierValues: the task has resumed from a job that did not find its metric.
	lacksEarlierValues bool

	// task has the result, and origin has run for it.
	task, origin state.TaskRef
	attempts     []*volleyv1.Attempt
	chain        attemptChain
	wasStopped   bool

	files  []*volleyv1.OutputFile
	values *results.Object
	series []*volleyv1.MetricSeries
	// reason is the released text of findings.
	reason   string
	findings []*volleyv1.Finding

	hasNewSeries bool
	// lacksOutputs says that the added outputs cannot be had without a run.
	lacksOutputs bool
}

// load reads the recorded result, without the parts that are lost.
func (t *taskRereader) load(ctx context.Context) error {
	t.task = state.TaskRef{Job: t.reuse.GetFromJob(), Index: t.reuse.GetFromFirst()}
	var reported []state.Reported
	var history jobresults.HistorySource
	err := t.planner.engine.View(ctx, func(st *state.State) {
		if j := st.Job(t.task.Job); j != nil {
			child := st.Task(j, t.task.Index)
			t.attempts, t.wasStopped = child.GetAttempts(), child.GetStopped() != nil
			if len(t.attempts) > 0 {
				t.chain = findAttemptChain(st, j, t.task.Index)
			}
			t.findings = state.StoredFindings(j, t.task.Index)
			t.origin, _ = producerOf(st, j, t.task.Index)
			reported, _ = j.AppendReported(nil, sharding.Run{First: t.task.Index, Count: 1}, "")
			history = jobresults.HistorySourceOf(st, j, t.task.Index, nil)
		}
	})
	if len(t.attempts) == 0 {
		return cmp.Or(err, status.Errorf(codes.Aborted, "job %d was removed or run again meanwhile: try again", t.task.Job))
	}
	blobs := t.planner.outputs.NewReader()
	defer blobs.Close()
	var output []byte
	for _, r := range reported {
		output = r.Output
		if r.Stored.Length > 0 {
			output, err = blobs.Read(ctx, r.Stored)
		}
	}
	h, historyErr := history.Read(ctx, blobs, nil)
	if err := cmp.Or(err, historyErr); err != nil && !errors.Is(err, blob.ErrNotFound) {
		return err
	}
	if h != nil {
		t.series = h.Series()
	}
	t.files, output = filelist.Cut(output)
	values, _, _ := results.Parse(output) // a worker has written it, unless it is empty
	t.values = cmp.Or(values, new(results.Object))
	t.reason = t.lastAttempt().GetReason()
	return nil
}

func (t *taskRereader) lastAttempt() *volleyv1.Attempt { return t.attempts[len(t.attempts)-1] }

// reread enters the new result in the Reuse. After an error, which is for users, that has all that could be done.
func (t *taskRereader) reread(ctx context.Context) error {
	spec := t.now.Spec
	var metricErr, outputsErr error
	switch {
	case reuse.HasOtherPattern(spec, t.before) || hasOtherMetricName(spec, t.before):
		metricErr = t.applyMetric(ctx)
	case addsPrinted(spec, t.before) && !t.values.Has(spec.GetMetric().GetName()):
		t.addPrinted(ctx)
	case t.lacksEarlierValues && spec.GetMetric().GetPattern() != "":
		t.addEarlierLogs(ctx)
	case t.lacksEarlierValues:
		t.addEarlierFiles(ctx)
		t.addEarlierPrinted(ctx)
	}
	if metricErr != nil {
		t.addRemark(finding.MetricChangeNotApplied.New("", "metric.pattern: its change is not applied: "+metricErr.Error()))
	}
	if reuse.AddsOutputs(spec, t.before) {
		outputsErr = t.addOutputs(ctx)
	}
	t.lacksOutputs = outputsErr != nil
	if t.lacksOutputs && t.now.keepsAllResults() { // the metric alone would run nothing again
		return outputsErr
	}
	if !needsReread(spec, t.before) && !t.hasNewSeries && t.reason == t.lastAttempt().GetReason() {
		return nil
	}
	t.enterResult()
	return cmp.Or(metricErr, outputsErr)
}

func (t *taskRereader) enterResult() {
	spec := t.now.Spec
	result := &journalv1.RereadResult{Remark: t.reason, Findings: t.findings}
	if !t.values.Empty() {
		result.Output = t.values.Append(nil)
	}
	if t.hasNewSeries {
		result.History = append([]byte{}, metrichistory.Encode(t.series)...) // nil would keep the old one
	}
	all := metrichistory.History{Main: spec.GetMetric().GetName()}
	all.Continue(t.series)
	t.reuse.Reread, t.reuse.Metric = result, []float64{jobresults.ScoreOf(spec.GetMetric(), result.Output, all.MainSeries())}
	result.Output = filelist.Prepend(t.files, result.Output)
}

func (t *taskRereader) addRemark(f *volleyv1.Finding) {
	t.findings = append(t.findings, f) // the state keeps each once
	t.reason = legacy.AppendRemark(t.reason, f)
}

// dropRemarks reports whether there was a finding of one of these kinds.
func (t *taskRereader) dropRemarks(kinds ...*finding.Kind) bool {
	isDropped := func(f *volleyv1.Finding) bool { return slices.Contains(kinds, finding.KindNamed(f.GetKind())) }
	before := len(t.findings)
	t.findings = slices.DeleteFunc(t.findings, isDropped)
	t.reason = legacy.KeepRemarks(t.reason, func(f *volleyv1.Finding) bool { return !isDropped(f) })
	return len(t.findings) < before
}

func (t *taskRereader) applyMetric(ctx context.Context) error {
	metric, hasOtherPattern := t.now.Spec.GetMetric(), reuse.HasOtherPattern(t.now.Spec, t.before)
	isStale := t.dropRemarks(finding.MetricChangeNotApplied)
	t.dropRemarks(finding.MetricPatternFailed, finding.MetricFilesUnclear, finding.PrintedMetricUnclear, finding.StopWithoutMetric)
	if hasOtherPattern {
		if t.wasStopped && !t.now.keepsAllResults() {
			return errors.New("the earlier values have stopped it early")
		}
		if t.findRecordedInLogs(ctx) != nil {
			t.values.Remove(metric.GetName())
		}
		if err := t.applyPattern(ctx, isStale); err != nil {
			return err
		}
	}
	if metric == nil || metric.GetPattern() != "" || t.values.Has(metric.GetName()) {
		return nil
	}
	t.readMetricFiles(ctx)
	if metric.GetPrinted() && !t.values.Has(metric.GetName()) {
		t.addPrinted(ctx)
	}
	if hasOtherPattern && !t.values.Has(metric.GetName()) {
		return fmt.Errorf("no file that is left has %s", metric.GetName())
	}
	return nil
}

// readPrinted searches the logs of all attempts behind the result for the name of the new job's metric.
func (t *taskRereader) readPrinted(ctx context.Context) (values *volleyv1.MetricSeries, doubt *volleyv1.Finding) {
	name := t.now.Spec.GetMetric().GetName()
	var scanners []*metrichistory.NameScanner
	var unread *volleyv1.Finding
	for n, attempt := range t.chain.attempts {
		for _, stream := range scannedStreams {
			scanner := metrichistory.NewNameScanner(name)
			if err := t.planner.Tasks.ReadLog(ctx, attempt.task, attempt.number, stream, scanner); err != nil {
				unread = metrichistory.UnreadLogFinding(name, err)
				if n == len(t.chain.attempts)-1 {
					return nil, unread
				}
			}
			scanner.EndLine()
			scanners = append(scanners, scanner)
		}
	}
	values, doubt = metrichistory.ChoosePrinted(scanners)
	return values, cmp.Or(doubt, unread)
}

// addPrinted is for a result that lacks the metric. It only remarks on a failure, so nothing runs again.
func (t *taskRereader) addPrinted(ctx context.Context) {
	values, doubt := t.readPrinted(ctx)
	if doubt != nil {
		t.addRemark(doubt)
	}
	if values != nil {
		t.dropRemarks(finding.MetricFilesUnclear)
		t.replaceSeries(values)
		t.addLastValues([]*volleyv1.MetricSeries{values})
	}
}

// findRecordedInLogs returns the printed values of the metric, if its recorded value was found by name; otherwise nil.
func (t *taskRereader) findRecordedInLogs(ctx context.Context) *volleyv1.MetricSeries {
	recorded, isNumber, _ := t.values.Metric(t.now.Spec.GetMetric().GetName())
	if !isNumber || !metrichistory.ReadsByName(t.before.GetMetric()) {
		return nil
	}
	values, _ := t.readPrinted(ctx)
	if values == nil || values.Values[len(values.Values)-1] != recorded {
		return nil
	}
	return values
}

// addEarlierPrinted replaces the printed curve of the last attempts with that of all.
func (t *taskRereader) addEarlierPrinted(ctx context.Context) {
	if t.hasNewSeries || t.values.Member("metrics") != nil { // files and the socket win
		return
	}
	if values := t.findRecordedInLogs(ctx); values != nil {
		t.replaceSeries(values)
	}
}

func (t *taskRereader) replaceSeries(values *volleyv1.MetricSeries) {
	t.series = append(slices.DeleteFunc(t.series, func(s *volleyv1.MetricSeries) bool { return s.Name == values.Name }), values)
	t.hasNewSeries = true
}

// addEarlierLogs only remarks on a failure, since the result has all that its own job has found.
func (t *taskRereader) addEarlierLogs(ctx context.Context) {
	if err := t.applyPattern(ctx, false); err != nil {
		t.addRemark(metrichistory.PatternFinding("the values from before its resume are missing: " + err.Error()))
	}
}

// applyPattern replaces what the earlier pattern has found with what the new one finds. Values of results.json stay: they
// are those that are not the end of a curve. isStale says that the values are of a still earlier pattern.
func (t *taskRereader) applyPattern(ctx context.Context, isStale bool) error {
	was, is := newLogScan(t.before.GetMetric()), newLogScan(t.now.Spec.GetMetric())
	warn := func(format string, job uint64) {
		if is.pattern != nil { // else the logs only tell which values to remove
			t.addRemark(metrichistory.PatternFinding(fmt.Sprintf(format, job)))
		}
	}
	for _, job := range t.chain.removedJobs {
		warn("job %d is removed, so its values are missing if this result resumed from it", job)
	}
	for n, attempt := range t.chain.attempts {
		for _, stream := range scannedStreams {
			err := t.planner.Tasks.ReadLog(ctx, attempt.task, attempt.number, stream, io.MultiWriter(was.nextStream(), is.nextStream()))
			if err != nil && n == len(t.chain.attempts)-1 {
				return fmt.Errorf("the log cannot be read: %w", err)
			}
			if err != nil {
				warn("the log of an earlier attempt, in job %d, cannot be read, and its values are missing", attempt.task.Job)
			}
		}
		was.endAttempt()
		is.endAttempt()
	}
	for _, s := range slices.Concat(was.history.Series(), t.series) {
		v, isNumber, _ := t.values.Metric(s.Name)
		if (was.finds(s.Name) || is.finds(s.Name)) && (!isNumber || v == s.Values[len(s.Values)-1]) {
			t.values.Remove(s.Name)
		}
	}
	if isStale {
		t.values.Remove(t.before.GetMetric().GetName())
	}
	t.series = slices.DeleteFunc(t.series, func(s *volleyv1.MetricSeries) bool { return was.finds(s.Name) || is.finds(s.Name) })
	t.series, t.hasNewSeries = append(is.history.Series(), t.series...), true
	printed, remarks := metrichistory.PrintedResults(&is.history, is.lastScanners)
	t.addLastValues(printed)
	for _, remark := range remarks {
		t.addRemark(remark)
	}
	return nil
}

func (t *taskRereader) addLastValues(series []*volleyv1.MetricSeries) {
	for _, s := range series {
		if !slices.Contains(t.values.Keys(), s.Name) {
			t.values.SetNumber(s.Name, s.Values[len(s.Values)-1])
		}
	}
}

// readMetricFiles only remarks on a failure: a mistyped name must not run a sweep again.
func (t *taskRereader) readMetricFiles(ctx context.Context) {
	found, remarks, err := t.joinMetricFiles(ctx)
	if err != nil {
		t.addRemark(metrichistory.FilesFinding("they are not read again: " + err.Error()))
		return
	}
	for _, remark := range remarks {
		t.addRemark(remark)
	}
	if found.MainSeries() == nil {
		if t.before.GetWorkdir() != "" || t.before.GetCheckpoint() != nil || len(t.files) > 0 {
			t.addRemark(metrichistory.FilesFinding("those in a workdir, a checkpoint or the outputs are read only in a new run, with " + spelling.For(t.now.Spec).Option(spelling.Fresh)))
		}
		return
	}
	added := slices.DeleteFunc(found.Series(), func(s *volleyv1.MetricSeries) bool { return t.values.Has(s.Name) })
	t.series, t.hasNewSeries = append(t.series, added...), true
	t.addLastValues(added)
}

// addEarlierFiles replaces the curves of the last attempts with those of all, if the metric is one of files that are still there.
func (t *taskRereader) addEarlierFiles(ctx context.Context) {
	recorded := metrichistory.History{Main: t.now.Spec.GetMetric().GetName()}
	recorded.Continue(t.series)
	if socket := t.values.Member("metrics"); socket != nil && socket.Has(strings.TrimPrefix(recorded.Main, "metrics.")) {
		return // the socket has a history in any job
	}
	found, remarks, err := t.joinMetricFiles(ctx)
	if err != nil || found.MainSeries() == nil || metrichistory.LastStep(found.MainSeries()) < metrichistory.LastStep(recorded.MainSeries()) {
		return
	}
	for _, remark := range remarks {
		t.addRemark(remark)
	}
	isFound := func(s *volleyv1.MetricSeries) bool {
		return slices.ContainsFunc(found.Series(), func(other *volleyv1.MetricSeries) bool { return other.Name == s.Name })
	}
	t.series = append(found.Series(), slices.DeleteFunc(t.series, isFound)...)
	t.hasNewSeries = true
}

// joinMetricFiles reads the files of all attempts behind the result. The error is about those of the last.
func (t *taskRereader) joinMetricFiles(ctx context.Context) (found *metrichistory.History, remarks []*volleyv1.Finding, _ error) {
	req := t.newRequest()
	req.Metric = t.now.Spec.GetMetric()
	found = &metrichistory.History{Main: req.Metric.GetName()}
	lackingJobs := slices.Clone(t.chain.removedJobs)
	for n, attempt := range t.chain.attempts {
		own := metrichistory.History{Main: found.Main}
		answer, err := t.planner.Tasks.ReadFiles(ctx, attempt.task, attempt.number, req)
		err = cmp.Or(err, own.Merge(answer.GetHistory()))
		isLast := n == len(t.chain.attempts)-1
		mayBeOutputs := isLast && own.MainSeries() == nil && len(t.files) > 0 // those have left the node
		if mayBeOutputs {
			own.Continue(t.series)
		}
		switch {
		case isLast && err != nil:
			return nil, nil, err
		case mayBeOutputs && own.MainSeries() == nil: // the earlier attempts alone would give a wrong score
			return &metrichistory.History{Main: found.Main}, nil, nil
		case !isLast && own.MainSeries() == nil:
			lackingJobs = append(lackingJobs, attempt.task.Job)
		case own.MainSeries() != nil || found.MainSeries() == nil: // a resumed attempt may have had nothing left to do
			remarks = legacy.FindingsOfReread(answer)
		}
		if repeatsStart(own.MainSeries(), found.MainSeries()) {
			found = &metrichistory.History{Main: found.Main}
			lackingJobs = nil
		}
		found.Continue(own.Series())
	}
	if found.MainSeries() == nil {
		return found, remarks, nil
	}
	for _, job := range lackingJobs {
		remarks = append(remarks, metrichistory.FilesFinding(fmt.Sprintf("those of an earlier attempt, in job %d, are not found, so values may be missing", job)))
	}
	return found, remarks, nil
}

// repeatsStart reports whether an attempt's metric, which may be nil, has the earlier values too, as it does in a file
// that was restored with the checkpoint.
func repeatsStart(own, earlier *volleyv1.MetricSeries) bool {
	if own == nil || earlier == nil || len(own.GetValues()) < len(earlier.GetValues()) {
		return false
	}
	return own.Steps[0] == earlier.Steps[0] && cmp.Compare(own.Values[0], earlier.Values[0]) == 0
}

func (t *taskRereader) newRequest() *volleyv1.RereadRequest {
	last := t.lastAttempt()
	return &volleyv1.RereadRequest{
		CheckOnly: t.checkOnly, StartSubdir: sharding.StartSubdir(t.before), Workdir: reuse.WorkdirAfterMove(t.before, t.now.Spec),
		EndedMs: last.GetStartedAt() + last.GetDurationUs()/1000,
	}
}

func (t *taskRereader) addOutputs(ctx context.Context) error {
	if spec := t.now.Spec; spec.GetWorkdir() != "" && spec.GetConcurrency() == 1 && t.now.earlier[t.task.Job].Size > 1 {
		return errors.New("other tasks may have overwritten its files in the workdir") // in other jobs the names must differ
	}
	if m := t.now.Spec.GetMultiNode(); m.GetShareFiles() && m.GetNodes() > 1 {
		return errors.New("its files are spread over several nodes")
	}
	// A checkpoint brings only the files that its job keeps.
	hasResumed := len(t.chain.attempts) > 1
	if hasResumed && !t.before.GetKeepsWritten() && addsOutputsBesideCheckpoint(t.now.Spec, t.before) {
		return errors.New("it has resumed, and what it wrote to the added outputs before that is gone")
	}
	paths, err := t.now.OutputPaths(t.reuse.GetFirst())
	if err != nil {
		return err
	}
	req := t.newRequest()
	var inCheckpoint []string
	for i, name := range paths.Names {
		if slices.Contains(t.before.GetOutputs().GetFiles(), t.now.Spec.GetOutputs().GetFiles()[i]) {
			continue
		}
		if mayBeInCheckpoint(name.Path, t.before) {
			inCheckpoint = append(inCheckpoint, name.Path)
		}
		// The earlier outputs have left the directory.
		isKept := slices.ContainsFunc(t.files, func(f *volleyv1.OutputFile) bool { return mayOverlap(name.Path, f.GetName()) })
		req.Outputs = append(req.Outputs, &volleyv1.RereadOutput{Path: name.Path, Glob: name.Glob, MayBeMissing: isKept || t.wasStopped})
	}
	answer, err := t.planner.Tasks.ReadFiles(ctx, t.task, t.lastAttempt().GetAttempt(), req)
	for _, name := range inCheckpoint { // the node keeps only some of those files, so a folder or a glob may be incomplete
		if !slices.ContainsFunc(answer.GetFiles(), func(f *volleyv1.OutputFile) bool { return f.GetName() == name }) {
			if addsOutputsBesideCheckpoint(t.now.Spec, t.before) {
				return errors.New("only some of the added outputs can be in the last checkpoint")
			}
			return errInCheckpoint
		}
	}
	if err != nil {
		return err
	}
	files := slices.Concat(t.files, answer.GetFiles())
	slices.SortStableFunc(files, func(a, b *volleyv1.OutputFile) int { return cmp.Compare(a.GetName(), b.GetName()) })
	files = slices.CompactFunc(files, func(a, b *volleyv1.OutputFile) bool { return a.GetName() == b.GetName() })
	if len(files) > filelist.MaxFiles || len(filelist.Prepend(files, nil)) > filelist.MaxBytes {
		return errors.New("the result would have too many outputs")
	}
	t.files = files
	t.dropRemarks(finding.FilesLeftBehind, finding.FileNotInOutputs, finding.OutputsMatchNothing)
	return nil
}

func mayBeInCheckpoint(output string, spec *volleyv1.JobSpec) bool {
	c := spec.GetCheckpoint()
	return c != nil && mayOverlap(path.Clean(output), path.Clean(cmp.Or(c.GetDir(), "checkpoint")))
}

// mayOverlap reports whether a glob can match a path, something in it, or a folder above it.
func mayOverlap(glob, name string) bool {
	g := sharding.NewGlob(glob).OrAsText()
	return name == "." || g.Covers(name) || g.MayMatchBelow(name)
}
