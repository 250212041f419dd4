// SPDX-License-Identifier: Apache-2.0

package progress

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/job/bill"
	"github.com/volley-batch/volley/internal/job/rankerrors"
	"github.com/volley-batch/volley/internal/text/failure"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/finding/terminal"
	"github.com/volley-batch/volley/internal/text/render"
	"github.com/volley-batch/volley/internal/text/why"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// frameInterval is the time between two redraws.
	frameInterval = 100 * time.Millisecond
	// detailsInterval is the minimum time between fetches of details beyond the counts, and the
	// timeout of each.
	detailsInterval = time.Second
	// maxKinds is how many kinds of failures are reported as they happen.
	maxKinds = 5
	// explainAfter is how long nothing runs before the view says why.
	explainAfter = 2 * time.Second
	// tailLines and tailBytes bound what is quoted of a failed task's stderr.
	tailLines = 6
	tailBytes = failure.TailBytes
	// maxRanksSearched bounds the ranks that are searched for the cause of a restart.
	maxRanksSearched = 1024
)

// ErrStopped is returned by Follow when StopWhen returns true.
var ErrStopped = errors.New("stopped following")

// UnschedulableError is returned by Follow, with OnlyNode set, for a job that can never start.
type UnschedulableError struct {
	// Job is the one that is followed, or a step of it.
	Job string
	// Reason is a sentence with numbers, Remedy what would change it.
	Reason, Remedy string
}

func (e *UnschedulableError) Error() string { return e.Reason }

// Follower follows jobs.
type Follower struct {
	Client *client.Client
	View   View
	Style  render.Style
	// Stopping is shown in the view, and suppresses reports of failures, which the stop itself
	// causes.
	Stopping bool
	// StopWhen makes Follow return ErrStopped when it returns true. It may be nil.
	StopWhen func(*volleyv1.Job) bool
	// OnlyNode, unless nil, reports whether no further node can join. Follow then returns an UnschedulableError for a
	// job that no node can run, instead of waiting.
	OnlyNode func() bool
	// Pool is the one whose machines are reported, or empty.
	Pool string
	// WorkRoot is where the worker keeps the directories of tasks; they are left out of the paths
	// in the notice of a failure. Empty: not known.
	WorkRoot string
	// Shown learns of the failures that the view prints. It may be nil.
	Shown *ShownErrors
	// TakeWarnings returns those of a list that the view has to show. Without it, the view shows none.
	TakeWarnings func([]*volleyv1.Finding) []*volleyv1.Finding
	// Warnings are shown like those of the job. It may be nil.
	Warnings <-chan *volleyv1.Finding

	wait          waitTracker
	stall         stallTracker
	silences      silenceWarner
	curves        curveCache
	machines      machineTracker
	reportedKinds map[string]bool
	best          *volleyv1.Child
	// seenFailed is the number of failed tasks at the last fetch.
	seenFailed uint64
	// seenAttempt is the attempt of a multi-node job that is being followed; 0: not known yet.
	seenAttempt uint32
	nextFetch   time.Time
	// rulesByJob has the rules of the job and its steps, from their first warning on.
	rulesByJob  map[string]*volleyv1.WarningRules
	shownAlarms []string
	// steps know why the steps of a flow wait, by the ids of their jobs.
	steps map[string]*Follower
}

// Follow shows the job until it is terminal, and returns its last state. If the context ends first,
// it returns the last state seen and the error.
func (f *Follower) Follow(ctx context.Context, id string) (*volleyv1.Job, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type event struct {
		job *volleyv1.Job
		err error
	}
	events := make(chan event)
	go func() {
		defer close(events)
		for j, err := range f.Client.Watch(ctx, id, frameInterval) {
			select {
			case events <- event{j, err}:
			case <-ctx.Done():
				return
			}
		}
	}()
	tick := time.NewTicker(frameInterval)
	defer tick.Stop()
	defer f.View.Close()
	var job *volleyv1.Job
	var warnings <-chan *volleyv1.Finding // they need the job's rules
	for {
		select {
		case e, ok := <-events:
			switch {
			case !ok && job != nil && client.Terminal(job.State):
				f.fetchDetails(context.WithoutCancel(ctx), job, time.Now(), true)
				return job, nil
			case !ok:
				return job, context.Cause(ctx)
			case e.err != nil:
				return job, e.err
			}
			if failure := e.job.GetCompanionError(); failure != job.GetCompanionError() && !client.Terminal(e.job.GetState()) && !f.Stopping {
				f.showWarnings(ctx, e.job, finding.CompanionFailed.New("", failure+"; the tasks run on, and their results are kept"))
			}
			job = e.job
			warnings = f.Warnings
			f.showTaskWarnings(ctx, job)
			f.showAlarms(ctx, job)
			f.Stopping = f.Stopping || (job.GetBill().GetStoppedAtBudget() && job.GetCancelled()) // else a flow cleans up
			if f.StopWhen != nil && !client.Terminal(job.State) && f.StopWhen(job) {
				f.fetchDetails(ctx, job, time.Now(), true)
				return job, ErrStopped
			}
		case w := <-warnings:
			f.showWarnings(ctx, job, w)
		case <-tick.C:
		}
		if job == nil {
			continue
		}
		now := time.Now()
		news, ofPool := f.machines.fetchNews(ctx, f.Client, f.Pool, job, now)
		f.showWarnings(ctx, job, ofPool...)
		if news != "" && !f.Stopping {
			f.View.Note(news)
		}
		f.silences.warnOfJob(ctx, f, job, now)
		if job.GetFlow() {
			if err := f.showFlow(ctx, job, now); err != nil {
				return job, err
			}
			continue
		}
		f.fetchDetails(ctx, job, now, false)
		if err := f.explainWait(ctx, job, now); err != nil {
			return job, err
		}
		f.checkLimitStall(ctx, job, now)
		curves := f.curves.get(ctx, f.Client, job, time.Now())
		f.View.Update(State{Job: job, Best: f.best, Curves: curves, Stopping: f.Stopping, Wait: cmp.Or(f.wait.explanation, f.stall.explanation, explainTaskWaits(job, now))}, now)
		f.Shown.countProgressLines(f.View)
	}
}

// showFlow fetches and shows the steps of a flow, less often while none runs.
func (f *Follower) showFlow(ctx context.Context, job *volleyv1.Job, now time.Time) error {
	if now.Before(f.nextFetch) && !client.Terminal(job.GetState()) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, detailsInterval)
	defer cancel()
	flow, err := f.Client.Flow(ctx, job.GetId())
	if err != nil {
		return nil //nolint:nilerr // the watch reports a lasting error
	}
	pause, running := detailsInterval, map[string]*Follower{}
	for _, step := range flow.GetSteps() {
		if step.GetState() != stepRunning || step.GetJob() == nil {
			continue
		}
		f.showTaskWarnings(ctx, step.GetJob())
		follower := cmp.Or(f.steps[step.GetJob().GetId()], &Follower{Client: f.Client, OnlyNode: f.OnlyNode, Stopping: f.Stopping})
		pause, running[step.GetJob().GetId()] = frameInterval, follower
		if err := follower.explainWait(ctx, step.GetJob(), now); err != nil {
			return err
		}
		step.Reason = cmp.Or(ExplanationText(follower.wait.explanation), step.GetReason())
		if wait := step.GetJob().GetImageWait(); wait != nil {
			step.Reason = render.ImageWait(wait, now)
		}
		step.Reason = cmp.Or(render.Waits(step.GetJob().GetWaits(), now), step.GetReason())
	}
	if f.steps == nil || len(f.steps) > 0 { // the next step may be about to start
		pause = frameInterval
	}
	f.steps, f.nextFetch = running, now.Add(max(pause, 10*time.Since(now)))
	f.View.Update(State{Job: job, Flow: flow, Stopping: f.Stopping}, now)
	return nil
}

// takeWarnings returns those of a running job's warnings that the view has to show. They may pass, so the job's rules
// only ignore them, and make none an error.
func (f *Follower) takeWarnings(ctx context.Context, job *volleyv1.Job, list ...*volleyv1.Finding) []*volleyv1.Finding {
	list = finding.Append(nil, list...)
	if len(list) == 0 || f.TakeWarnings == nil || f.Stopping {
		return nil
	}
	rules := f.fetchRules(ctx, job.GetId())
	return f.TakeWarnings(slices.DeleteFunc(list, func(w *volleyv1.Finding) bool { return finding.ActionFor(rules, w) == finding.Ignore }))
}

func (f *Follower) fetchRules(ctx context.Context, id string) *volleyv1.WarningRules {
	if f.rulesByJob == nil {
		f.rulesByJob = map[string]*volleyv1.WarningRules{}
	}
	if _, isKnown := f.rulesByJob[id]; !isKnown {
		if d, err := f.Client.Job(ctx, client.Ref{ID: id}); err == nil { // the watch reports a lasting error
			f.rulesByJob[id] = d.GetSpec().GetWarningRules()
		}
	}
	return f.rulesByJob[id]
}

func (f *Follower) showWarnings(ctx context.Context, job *volleyv1.Job, list ...*volleyv1.Finding) {
	for _, w := range f.takeWarnings(ctx, job, list...) {
		noteBesideLogs(f.View, terminal.Format(w, f.Style)+"\n")
	}
}

// showTaskWarnings prints each warning of workers once, however many tasks it is about.
func (f *Follower) showTaskWarnings(ctx context.Context, job *volleyv1.Job) {
	for _, ofTask := range job.GetTaskWarnings() {
		f.showWarnings(ctx, job, ofTask.GetFinding())
	}
}

// showAlarms prints each alarm of a running job's bill once, although its count grows. An error stops the job, which says why.
func (f *Follower) showAlarms(ctx context.Context, job *volleyv1.Job) {
	for _, w := range job.GetWarnings() {
		key := w.GetKind() + " " + w.GetSubject()
		isUrgent := bill.IsAlarm(w) && !finding.IsError(w)
		if finding.UsageEstimated.Is(w) { // it stops no job, and a budget does not hold
			w = bill.WarnOfEstimates(w.GetSubject())
			isUrgent = true
		}
		isNews := isUrgent && !slices.Contains(f.shownAlarms, key)
		if isNews && !client.Terminal(job.GetState()) {
			f.shownAlarms = append(f.shownAlarms, key)
			f.showWarnings(ctx, job, w)
		}
	}
}

// fetchDetails fetches the best task and new failures if the counts show that they have changed.
func (f *Follower) fetchDetails(ctx context.Context, job *volleyv1.Job, now time.Time, last bool) {
	f.seenFailed = min(f.seenFailed, job.GetCounts().GetFailed()) // a retry of ranks lowers the count
	best := job.Best != nil && (f.best == nil || f.best.Index != job.Best.Index || f.best.GetMetric() != job.Best.Value)
	failed := job.GetCounts().GetFailed() > f.seenFailed && !f.Stopping && !job.GetFlow()
	failed = failed && !job.GetBill().GetStoppedAtBudget()
	if f.seenAttempt == 0 {
		f.seenAttempt = job.GetGangAttempt()
		if c := job.GetCounts(); c.GetStarting()+c.GetRunning() == 0 {
			f.seenAttempt++ // that one has ended already, perhaps before a rerun
		}
	}
	restarted := job.GetGangAttempt() > f.seenAttempt && !f.Stopping
	if !best && !failed && !restarted || now.Before(f.nextFetch) && !last {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, detailsInterval)
	defer cancel()
	// The larger the job, the more the answer costs the coordinator.
	defer func() { f.nextFetch = now.Add(max(detailsInterval, 50*time.Since(now))) }()
	if best {
		d, err := f.Client.Describe(ctx, false, client.ChildRef(job, job.Best.Index).String())
		if err == nil && len(d) == 1 && d[0].Child != nil {
			f.best = d[0].Child
			f.best.Metric = &job.Best.Value // with metric.over, the mean of its group
		}
	}
	if restarted {
		f.reportRestart(ctx, job)
	}
	if failed {
		f.reportNewFailures(ctx, job)
	}
}

// reportRestart prints why the previous attempt of a multi-node job ended. Ranks that stop at once are
// queued again before any count shows them as failed.
func (f *Follower) reportRestart(ctx context.Context, job *volleyv1.Job) {
	f.seenAttempt = job.GetGangAttempt()
	var ranks []*volleyv1.Child
	for c, err := range f.Client.Children(ctx, &volleyv1.ListChildrenRequest{JobId: job.Id}) {
		if err != nil || len(ranks) == maxRanksSearched {
			break
		}
		ranks = append(ranks, c)
	}
	rank, cause, neverCommitted := restartCause(ranks, f.seenAttempt-1)
	if cause != nil {
		f.reportFailure(ctx, job, rank, cause.GetAttempt(), &volleyv1.FailureGroup{ExitCode: cause.ExitCode, Reason: cause.GetReason(), StatusReason: cause.GetStatusReason()})
	}
	if neverCommitted {
		f.showWarnings(ctx, job, finding.RanksNeverCommitted.NewWithRemedy("", NeverCommittedText,
			finding.RanksNeverCommitted.Remedy+"; if only rank 0 saves, write `checkpoint: {ranks: rank0}`"))
	}
}

// NeverCommittedText is the text of finding.RanksNeverCommitted.
const NeverCommittedText = "the ranks wrote files but never committed"

// restartCause finds the rank whose end tells best why an attempt failed: one that failed by itself, else
// one that was stopped. cause is nil if there is none. neverCommitted: a rank has finding.RanksNeverCommitted.
func restartCause(ranks []*volleyv1.Child, attempt uint32) (rank uint64, cause *volleyv1.Attempt, neverCommitted bool) {
	for _, c := range ranks {
		for _, a := range c.GetAttempts() {
			succeeded := a.ExitCode != nil && a.GetExitCode() == 0 && IsDefaultReason(a.GetStatusReason())
			if a.GetAttempt() != attempt || succeeded {
				continue
			}
			neverCommitted = neverCommitted || finding.RanksNeverCommitted.WasFound(a)
			if cause == nil || failure.IsStoppedRank(cause.GetStatusReason()) && !failure.IsStoppedRank(a.GetStatusReason()) {
				rank, cause = c.GetIndex(), a
			}
		}
	}
	return rank, cause, neverCommitted
}

// reportNewFailures prints the first failure of each new kind.
func (f *Follower) reportNewFailures(ctx context.Context, job *volleyv1.Job) {
	if len(f.reportedKinds) >= maxKinds {
		f.seenFailed = job.GetCounts().GetFailed()
		return
	}
	e, err := f.Client.Explain(ctx, client.Ref{ID: job.Id})
	if err != nil || len(e.Failures) == 0 {
		return
	}
	f.seenFailed = job.GetCounts().GetFailed()
	cause := slices.ContainsFunc(e.Failures, func(g *volleyv1.FailureGroup) bool { return !failure.IsSecondary(job, g.GetStatusReason()) })
	for _, g := range e.Failures {
		if job.MultiNode && cause && failure.IsSecondary(job, g.GetStatusReason()) {
			continue // report the rank that caused it instead
		}
		if len(g.Examples) > 0 {
			f.reportFailure(ctx, job, g.Examples[0], 0, g)
		}
	}
}

// reportFailure prints the failure of an attempt (0: the last) of a task, unless its kind was printed
// before.
func (f *Follower) reportFailure(ctx context.Context, job *volleyv1.Job, index uint64, attempt uint32, end *volleyv1.FailureGroup) {
	pattern := failure.ErrorPattern(end)
	if f.reportedKinds[pattern] || len(f.reportedKinds) >= maxKinds {
		return
	}
	if f.reportedKinds == nil {
		f.reportedKinds = map[string]bool{}
	}
	f.reportedKinds[pattern] = true
	kind := failure.Kind(end)
	ref := client.ChildRef(job, index)
	if first := f.findFirstError(ctx, job, attempt); first != nil && end.GetStatusReason() == why.Exited {
		ref.Index = first.FirstRank()
		kind = first.Ending()
	}
	stderr := f.stderrTail(ctx, ref, attempt)
	quoted := withoutTaskDirs(stderr, f.WorkRoot, job.Id)
	notice := FailureNotice(f.Style, ref, kind, quoted)
	noteFailure(f.View, notice)
	recordError, _ := failure.FirstRecordError(end.GetReason())
	_, words := failure.SplitEnding(render.Clean(recordError))
	shown := []string{kind, words}
	if strings.Contains(notice, render.Clean(failure.LastLine(nil, quoted))) { // it may stand before the quoted lines
		shown = append(shown, render.Clean(failure.LastLine(nil, stderr)))
	}
	f.Shown.addNotice(f.View, ref, shown...)
}

// findFirstError returns the error that came first in an attempt of a multi-node job, or nil.
func (f *Follower) findFirstError(ctx context.Context, job *volleyv1.Job, attempt uint32) *failure.RankError {
	if !job.GetMultiNode() {
		return nil
	}
	readLogs := func(ctx context.Context, _ rankerrors.Rank, req *volleyv1.ReadLogsRequest) iter.Seq2[*volleyv1.ReadLogsResponse, error] {
		return f.Client.Logs(ctx, req)
	}
	ctx, cancel := context.WithTimeout(ctx, detailsInterval/2) // the rest is for the output
	defer cancel()
	if found := (rankerrors.Reader{Tasks: f.Client, Logs: readLogs}).ReadErrors(ctx, job.GetId(), attempt); len(found) > 0 && ctx.Err() == nil {
		return found[0]
	}
	return nil
}

// stderrTail reads the end of the stderr of an attempt; 0: the last.
func (f *Follower) stderrTail(ctx context.Context, ref client.Ref, attempt uint32) []byte {
	var b bytes.Buffer
	req := &volleyv1.ReadLogsRequest{JobId: ref.String(), Attempt: attempt, TailBytes: tailBytes, MaskSecrets: true, Streams: []volleyv1.LogStream{volleyv1.LogStream_LOG_STREAM_STDERR}}
	for m, err := range f.Client.Logs(ctx, req) {
		if err != nil || b.Len() > 4*tailBytes {
			break
		}
		b.Write(m.Data)
	}
	return b.Bytes()
}

// withoutTaskDirs makes paths in the directories of a job's tasks relative, as the user wrote them.
func withoutTaskDirs(output []byte, workRoot, job string) []byte {
	if workRoot == "" {
		return output
	}
	dirs, err := regexp.Compile(regexp.QuoteMeta(workRoot) + "/(0|" + regexp.QuoteMeta(job) + `)/(\d+/)?\d+(\.\d+)+/`)
	if err != nil {
		return output // the path is not UTF-8
	}
	return dirs.ReplaceAll(output, nil)
}

// FailureNotice is the text about a first failure.
func FailureNotice(s render.Style, ref client.Ref, kind string, stderr []byte) string {
	return fmt.Sprintf("%s %s: %s\n", s.Red("failed"), ref, kind) + QuoteOutput(s, stderr, kind)
}

// explainWait asks why nothing runs. A terminal that shows "0 of 40 done" and
// nothing else for an hour looks as if it hung.
func (f *Follower) explainWait(ctx context.Context, job *volleyv1.Job, now time.Time) error {
	after := explainAfter
	isOnlyNode := f.OnlyNode != nil && f.OnlyNode()
	if isOnlyNode {
		after = frameInterval // there is nobody to wait for
	}
	if job.GetImageWait() != nil || len(job.GetWaits()) > 0 {
		f.wait = waitTracker{} // the views show that themselves
		return nil
	}
	if f.Stopping || !f.wait.observe(job, now, after) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, detailsInterval)
	defer cancel()
	e, err := f.Client.Explain(ctx, client.Ref{ID: job.Id})
	if err != nil {
		return nil // the watch reports a lasting error
	}
	if isOnlyNode && e.Tier == volleyv1.WaitTier_WAIT_TIER_MISCONFIGURED {
		return &UnschedulableError{Job: job.Id, Reason: e.Reason, Remedy: e.Remedy}
	}
	f.wait.explanation = nil
	if e.Tier != volleyv1.WaitTier_WAIT_TIER_NONE && now.Sub(f.wait.since) >= explainAfter {
		f.wait.explanation = e
	}
	return nil
}

// explainTaskWaits describes the main one of Job.waits; nil: there is none.
func explainTaskWaits(job *volleyv1.Job, now time.Time) *volleyv1.ExplainJobResponse {
	waits := slices.DeleteFunc(slices.Clone(job.GetWaits()), isPreparation) // the views show that themselves
	if len(waits) == 0 {
		return nil
	}
	reason := "job " + job.GetId() + ": " + render.Waits(waits[:1], now)
	return &volleyv1.ExplainJobResponse{Tier: render.WaitTier(waits[0]), Reason: reason, Remedy: render.WaitRemedy(waits[0])}
}

// isForSite reports whether a wait is for one key of a limit, of which explainTaskWaits says all.
func isForSite(w *volleyv1.Wait) bool { return w.GetKey() != "" }

// checkLimitStall asks whether running tasks are held up by a limit: a budget that is spent until
// midnight makes any estimate wrong.
func (f *Follower) checkLimitStall(ctx context.Context, job *volleyv1.Job, now time.Time) {
	if f.Stopping || !f.stall.observe(job, now) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, detailsInterval)
	defer cancel()
	f.stall.explanation = nil
	e, _ := f.Client.Explain(ctx, client.Ref{ID: job.Id}) // the watch reports a lasting error
	if e.GetTier() == volleyv1.WaitTier_WAIT_TIER_LIMIT && !slices.ContainsFunc(e.GetWaits(), isForSite) && !e.GetAtOwnConcurrency() {
		f.stall.explanation, f.stall.every = e, stallCheckAfter
	}
}
