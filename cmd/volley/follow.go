// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/cmd/internal/progress"
	"github.com/volley-batch/volley/cmd/internal/script"
	"github.com/volley-batch/volley/cmd/internal/tasklog"
	"github.com/volley-batch/volley/internal/job/jobfile"
	"github.com/volley-batch/volley/internal/job/query"
	"github.com/volley-batch/volley/internal/job/score"
	"github.com/volley-batch/volley/internal/text/failure"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/render"
	"github.com/volley-batch/volley/internal/text/why"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/executor"
)

// followOptions configure how a command follows jobs.
type followOptions struct {
	// view creates the view for each job. If it is nil, nothing is shown.
	view func() progress.View
	// style is the style of the view's stream.
	style render.Style
	// stopping shows the job as stopping, and suppresses reports of failed tasks.
	stopping bool
	// pool is that of --on. A job that it can never run is ended, although other nodes may join.
	pool string
	// stop ends the follow when it returns true.
	stop func(*volleyv1.Job) bool
	// output prints the output of the tasks, unless it is nil.
	output *tasklog.Follower
	// ordered takes the place of output, unless it is nil.
	ordered *orderedOutput
	// shown is as in progress.Follower.
	shown *progress.ShownErrors
	// takeWarnings is as in progress.Follower.
	takeWarnings func([]*volleyv1.Finding) []*volleyv1.Finding
	// warnings is as in progress.Follower.
	warnings <-chan *volleyv1.Finding
	// script is that of the app.
	script *scriptLink
}

// silentView shows nothing.
type silentView struct{}

func (silentView) Update(progress.State, time.Time) {}
func (silentView) Note(string)                      {}
func (silentView) Close()                           {}

// liveView returns a constructor of views that redraw in place if w is a terminal, and print lines
// otherwise.
func liveView(a *app, w io.Writer) func() progress.View {
	if a.script != nil {
		return func() progress.View { return script.NewView(a.script.Link) }
	}
	if !a.terminal(w) {
		return func() progress.View { return &progress.Plain{W: w} }
	}
	ascii := a.ascii()
	return func() progress.View {
		return &progress.Live{W: w, Width: func() int { return cmp.Or(a.width(w), 80) }, Style: a.style(w), ASCII: ascii}
	}
}

// followJob watches a job to its end. A job that no node can run is terminated if no other node can join.
func followJob(ctx context.Context, stderr io.Writer, s *session, id string, f followOptions) (*volleyv1.Job, error) {
	if f.view != nil {
		f.view = sync.OnceValue(f.view) // a new one would repeat its lines
	}
	var job *volleyv1.Job
	for {
		j, err := followUntilStuck(ctx, s, id, f)
		if j != nil {
			job = j
		}
		if never, ok := errors.AsType[*progress.UnschedulableError](err); ok {
			// No other worker can join, so the job would wait forever.
			if err := s.Terminate(ctx, never.Job, never.Reason); err != nil && client.Kind(err) != client.Refused {
				return job, err
			}
			if never.Job == id && f.script == nil {
				f.view = nil // the summary says why
			}
			if remedy := cmp.Or(adviseOnOtherGPUs(ctx, s, never.Job), never.Remedy); remedy != "" {
				fmt.Fprintf(stderr, "job %s: %s\n", never.Job, render.Clean(remedy))
			}
			continue
		}
		return job, err
	}
}

func followUntilStuck(ctx context.Context, s *session, id string, f followOptions) (*volleyv1.Job, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() {
		select {
		case err := <-s.Failed():
			cancel(err)
		case <-ctx.Done():
		}
	}()
	view := progress.View(silentView{})
	if f.view != nil && !f.ordered.hasLostReader() {
		view = f.view()
	}
	p := progress.Follower{Client: s.Client, View: view, Style: f.style, Stopping: f.stopping, StopWhen: f.stop, Pool: f.pool, WorkRoot: s.WorkRoot()}
	p.Shown = f.shown
	p.Warnings = f.warnings
	p.OnlyNode = func() bool { return f.pool != "" || s.OnlyNode() }
	if f.view != nil {
		p.TakeWarnings = f.takeWarnings
	}
	printed := func(bool) {}
	switch {
	case f.ordered != nil:
		printed = f.ordered.start(ctx)
	case f.output != nil:
		f.output.ReadLogs = s.FollowTaskLogs
		printed = f.output.Start(ctx, s.Client, id)
	case f.script != nil && f.script.onFollow != nil:
		printed = f.script.onFollow(ctx, s, id)
	}
	job, err := p.Follow(ctx, id)
	printed(err == nil)
	// The context's cause is more informative than its error.
	if cause := context.Cause(ctx); err != nil && cause != nil && !errors.Is(cause, context.Canceled) {
		err = cause
	}
	return job, err
}

// jobExitError is nil when the job succeeded, unless an error that only a client can find is among its warnings.
func jobExitError(j *volleyv1.Job) error {
	if j.GetState() == volleyv1.JobState_JOB_STATE_SUCCEEDED && !slices.ContainsFunc(j.GetWarnings(), finding.IsError) {
		return nil
	}
	return errTaskFailed
}

// commandExitError is jobExitError for a single COMMAND: volley exits with the command's status,
// so that scripts keep working with `volley run --` in front.
func commandExitError(ctx context.Context, s *session, j *volleyv1.Job) error {
	const notFound = 127 // as in shells
	err := jobExitError(j)
	if err == nil {
		return nil
	}
	for c, lerr := range s.Children(ctx, &volleyv1.ListChildrenRequest{JobId: j.Id}) {
		if lerr != nil || len(c.Attempts) == 0 {
			break
		}
		switch last := c.Attempts[len(c.Attempts)-1]; {
		case last.GetExitCode() != 0:
			return fmt.Errorf("%w: %w", err, &commandExit{int(last.GetExitCode())})
		case last.ExitCode == nil && last.StatusReason == why.NotStarted:
			return fmt.Errorf("%w: %w", err, &commandExit{notFound})
		}
	}
	return err
}

// buildReport gathers what the summary shows beyond the job itself. It ignores errors, because the
// job has ended either way.
func buildReport(ctx context.Context, a *app, s *session, job *volleyv1.Job, spec *volleyv1.JobSpec) progress.Report {
	r := progress.Report{
		Job: job, Table: spec.GetResults(), Noun: progress.Noun(spec),
		Style: a.outStyle(), Width: a.width(a.out), Inputs: spec.GetJobInputs().GetSources(), Outputs: outputsHint(job, spec),
	}
	r.GPUs = fetchGPUUse(ctx, s, job, spec)
	if mayLeaveFiles(job, spec) {
		isLocal := runsHere(s, spec)
		r.Files = taskFiles(ctx, s, job, isLocal)
		if !isLocal {
			task := findTaskWithFilesInPool(ctx, s, job)
			if task.GetPlace().GetLogin() != nil {
				r.Files = fmt.Sprintf("the tasks' directories, for up to 14 days: `volley get %s --left` fetches them", job.GetId())
			}
		}
	}
	if e, err := s.Explain(ctx, client.Ref{ID: job.Id}); err == nil {
		addFailures(ctx, a, s, &r, spec, e)
	}
	addFailedRecords(ctx, s, &r, spec)
	const most = 10
	if r.RanksRecords = job.GetMetric().GetName() != "" && job.GetBest() == nil && hasRows(ctx, s, job); r.RanksRecords {
		r.Top, r.Ranked, _ = s.BestRecords(ctx, job.Id, most)
	}
	mayRankWithoutBest := job.GetCounts().GetStopped() > 0 || len(job.GetMetric().GetOver()) > 0 || score.IsPerValue(job.GetMetric())
	if job.GetMetric().GetName() != "" && (job.GetBest() != nil || mayRankWithoutBest) {
		r.Top, r.Ranked, _ = s.Best(ctx, job.Id, most) // a partial ranking is still shown
		r.Top = score.Shorten(job.GetMetric(), r.Top, most)
		spec = withScoreGroups(ctx, s, job, spec)
		r.TopSteps = query.ReadRankingSteps(r.Top, spec, func(index uint64) (*volleyv1.Child, error) { return s.TaskResult(ctx, job.Id, index) })
		r.ScoreNote = progress.ReadScoreNote(ctx, s.Client, job, spec)
	}
	return r
}

// mayLeaveFiles reports whether a job has ended, and its tasks had directories of their own. A warm program may still
// run, so its directory exists even if it leaves nothing there.
func mayLeaveFiles(job *volleyv1.Job, spec *volleyv1.JobSpec) bool {
	if spec.GetKeepsWritten() && job.GetState() == volleyv1.JobState_JOB_STATE_SUCCEEDED {
		return false // only caches, and what a warning names
	}
	hasTaskDirs := spec.GetWorkdir() == "" && !spec.GetSpace().GetMap().GetServe()
	return client.Terminal(job.GetState()) && !job.GetHidden() && hasTaskDirs
}

func runsHere(s *session, spec *volleyv1.JobSpec) bool {
	return s.IsLocal() && spec.GetPlacement().GetPool() == ""
}

// withScoreGroups returns the stored spec in place of a submitted one that lacks the groups, which the coordinator finds.
func withScoreGroups(ctx context.Context, s *session, job *volleyv1.Job, spec *volleyv1.JobSpec) *volleyv1.JobSpec {
	if len(spec.GetMetric().GetOver()) == 0 || len(spec.GetNextInScoreGroup()) > 0 {
		return spec
	}
	d, _ := s.Job(ctx, client.Ref{ID: job.GetId()}) // the summary does without
	if d.GetSpec() == nil {
		return spec
	}
	return d.GetSpec()
}

// addFailures adds the table of failures, from the explanation of the whole job.
func addFailures(ctx context.Context, a *app, s *session, r *progress.Report, spec *volleyv1.JobSpec, e *volleyv1.ExplainJobResponse) {
	r.Failures, r.LastLines = e.GetFailures(), readLastLines(ctx, s, r.Job, e.GetFailures())
	r.Hint = failureHint(ctx, a.getenv, s, r.Job, spec, e.GetFailures())
	if len(r.Failures) == 1 && why.IsDependency(r.Failures[0].GetStatusReason()) && e.GetState() == volleyv1.JobState_JOB_STATE_FAILED {
		r.Hint = e.GetReason() // it names the dependency
	}
}

// hasRows reports whether the results of a job are those of records. Only the job's description tells
// rows from mere errors.
func hasRows(ctx context.Context, s *session, job *volleyv1.Job) bool {
	if !job.GetRecords().GetHasRows() {
		return false
	}
	d, err := s.Job(ctx, client.Ref{ID: job.Id})
	return err != nil || d.GetJob().GetRecords().GetHasRows()
}

// addFailedRecords adds the first records of a map that failed or were skipped.
func addFailedRecords(ctx context.Context, s *session, r *progress.Report, spec *volleyv1.JobSpec) {
	r.SkipsRecords = spec.GetSpace().GetMap().GetOnError() == volleyv1.OnError_ON_ERROR_SKIP
	r.FailedRecords = firstFailedRecords(ctx, s, r.Job)
}

// firstFailedRecords returns the few records that a summary names, or those of them that can be listed.
func firstFailedRecords(ctx context.Context, s *session, job *volleyv1.Job) (list []*volleyv1.Child) {
	const most = 5
	if job.GetRecords().GetFailed() == 0 {
		return nil
	}
	for c, err := range s.Results(ctx, &volleyv1.ListResultsRequest{JobId: job.Id, Records: true, OnlyRecordErrors: true, Limit: most}) {
		if err == nil {
			list = append(list, c)
		}
	}
	return list
}

// taskFiles describes where a job's tasks have left files, or is empty if there are none.
func taskFiles(ctx context.Context, s *session, job *volleyv1.Job, isLocal bool) string {
	if isLocal && !job.GetMultiNodeSweep() {
		return localFiles(ctx, s, job)
	}
	d, err := s.Job(ctx, refAt(job, 0))
	if isLocal && s.TaskFiles(cmp.Or(d.GetChild().GetPointJob(), job.Id)) == "" {
		return ""
	}
	dir, attempts := d.GetChild().GetWorkdir(), d.GetChild().GetAttempts()
	switch {
	case err != nil || dir == "" || len(attempts) == 0 || isInLaunchDir(dir):
		return ""
	case job.GetSize() > 1:
		return fmt.Sprintf("a directory for each task: `volley results %s --dirs` lists them", job.Id)
	}
	return dir + " on " + attempts[len(attempts)-1].GetNode()
}

func isInLaunchDir(path string) bool { return strings.Contains(path, "/"+launchDirPrefix) }

// findTaskWithFilesInPool returns a task that has left files on a machine of a pool, or nil. It asks about a sample that begins with
// the last task: the first ones are often reused, or their machines have ended.
func findTaskWithFilesInPool(ctx context.Context, s *session, job *volleyv1.Job) *volleyv1.JobDetail {
	const sample, timeout = 16, 3 * time.Second
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	size := job.GetSize()
	for n := uint64(0); n < size; n += (size + sample - 1) / sample {
		if d, err := s.DescribePlaces(ctx, refAt(job, size-1-n).String()); err == nil && len(d) == 1 && isInLaunchDir(d[0].GetChild().GetWorkdir()) {
			return d[0]
		}
	}
	return nil
}

// localFiles is taskFiles for tasks of this machine: `.volley/worker/work/3`, or `…/{1,3}` if
// results of job 1 were reused.
func localFiles(ctx context.Context, s *session, job *volleyv1.Job) string {
	ids := append([]string{job.Id}, reusedJobs(ctx, s, job)...)
	var dir string
	ids = slices.DeleteFunc(ids, func(id string) bool {
		at := s.TaskFiles(id)
		dir = cmp.Or(at, dir)
		return at == ""
	})
	if here, err := os.Getwd(); err == nil && dir != "" {
		if rel, err := filepath.Rel(here, dir); err == nil && len(rel) < len(dir) {
			dir = rel
		}
	}
	if len(ids) < 2 {
		return dir
	}
	slices.Sort(ids)
	return fmt.Sprintf("%s/{%s}: `volley results %s --dirs` lists them", filepath.Dir(dir), strings.Join(ids, ","), job.Id)
}

// reusedJobs returns the jobs whose results the first thousand tasks of a job have reused.
func reusedJobs(ctx context.Context, s *session, job *volleyv1.Job) (ids []string) {
	const most = 1000
	if job.GetCounts().GetSkipped() == 0 {
		return nil
	}
	for c, err := range firstN(s.Children(ctx, &volleyv1.ListChildrenRequest{JobId: job.Id}), most, nil) {
		if err == nil && c.ReusedFrom != "" && !slices.Contains(ids, c.ReusedFrom) {
			ids = append(ids, c.ReusedFrom)
		}
	}
	return ids
}

// failureHint suggests a change to the job, based on the output of its first failed tasks.
func failureHint(ctx context.Context, getenv func(string) string, s *session, job *volleyv1.Job, spec *volleyv1.JobSpec, failures []*volleyv1.FailureGroup) string {
	const groups, tail = 3, failure.TailBytes
	timeout := time.Second // the hint is optional
	if job.GetMultiNode() || job.GetMultiNodeSweep() {
		timeout *= 3 // all ranks are read
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for _, g := range failures[:min(len(failures), groups)] {
		if hint := cmp.Or(jobfile.NotStartedHint(spec), jobfile.EntrypointHint(spec, g.Reason)); hint != "" && g.StatusReason == why.NotStarted {
			return hint
		}
		if limit := spec.GetResources().GetMemoryBytes(); limit > 0 && g.Reason == why.OutOfMemory {
			return "killed at the memory limit of " + render.Bytes(limit) + ": raise `resources.memory`, or use less"
		}
		if g.ExitCode == nil || len(g.Examples) == 0 {
			continue
		}
		var said strings.Builder
		if err := writeLogs(s.ReadLogs(ctx, findFirstToFail(ctx, s, job, g.Examples[0]), &volleyv1.ReadLogsRequest{TailBytes: tail, MaskSecrets: true}), &said, &said); err != nil {
			continue
		}
		if hint := jobfile.HubTokenHint(spec, said.String(), getenv); hint != "" {
			return hint
		}
		if hint := jobfile.FailureHint(spec, said.String(), func(name string) bool { return isWithheldFromTasks(getenv, name) }); hint != "" {
			return hint
		}
	}
	return ""
}

// isWithheldFromTasks reports whether this shell has a variable that tasks get only if their job names it.
func isWithheldFromTasks(getenv func(string) string, name string) bool {
	if name == "PWD" || strings.HasPrefix(name, "VOLLEY_") { // tasks have their own
		return false
	}
	return getenv(name) != "" && !slices.ContainsFunc(executor.BaseEnv(), func(v string) bool { return strings.HasPrefix(v, name+"=") })
}

// doneText describes the progress of an interrupted job.
func doneText(j *volleyv1.Job) string {
	return progress.Succeeded(j)
}
