// SPDX-License-Identifier: Apache-2.0

package notify

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/volley-batch/volley/coordinator/auth"
	"github.com/volley-batch/volley/coordinator/internal/jobwarnings"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/cluster/pki"
	"github.com/volley-batch/volley/internal/cluster/secret"
	"github.com/volley-batch/volley/internal/job/bill"
	"github.com/volley-batch/volley/internal/job/calendar"
	"github.com/volley-batch/volley/internal/text"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/render"
	"github.com/volley-batch/volley/internal/text/why"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// maxFailureGroups is how many kinds of failure a report names.
const maxFailureGroups = 3

// These keep the warnings of a report from filling its message.
const (
	maxWarnings     = 10
	maxWarningBytes = 300
)

// markWarnings finds the jobs that have succeeded with warnings, so that a digest shows them before other good news.
func markWarnings(ctx context.Context, cfg *Config, reports []*report) {
	_ = cfg.Engine.View(ctx, func(st *state.State) { // as with details, the message goes out without
		for _, r := range reports {
			j := st.Job(r.occurrence.GetJob())
			if j != nil && r.Type == "job.succeeded" && j.Terminal() && j.Stopped <= r.occurrence.GetTime() {
				r.noteWarnings(listWarnings(jobwarnings.Collector{State: st}, j))
			}
		}
	})
}

// addDetails adds what can still be learned of a report's job. The message goes out without what cannot: the job may
// have been deleted or run again, and its node may be gone.
func addDetails(ctx context.Context, cfg *Config, r *report) {
	if r.JobID == "" || r.change() == "started" {
		return
	}
	var job *volleyv1.Job
	var spec *volleyv1.JobSpec
	var timetable *volleyv1.Timetable
	hasEnded := r.occurrence.GetEvent().GetState() >= volleyv1.JobState_JOB_STATE_SUCCEEDED
	err := cfg.Engine.View(ctx, func(st *state.State) {
		j := st.Job(r.occurrence.GetJob())
		if j != nil && (!hasEnded || r.Index != nil || j.Terminal() && j.Stopped <= r.occurrence.GetTime()) {
			job, spec = j.Proto(), j.Spec
			timetable = st.Schedules().Get(state.KeyOfFiring(spec.GetFiring())).GetSchedule().GetTimetable()
			job.Warnings = nil
			if subject := findEndedSubject(st, j, r); subject != nil {
				job.Summary = state.SummarizeWithRemarks(st, subject)
				r.failedNotRun, r.skippedNotRun = state.StepsNotRun(subject)
				job.Warnings = listWarnings(jobwarnings.Collector{State: st, WalksAllTasks: true}, subject)
			}
		}
	})
	if err != nil || job == nil {
		return
	}
	if firing := spec.GetFiring(); firing != nil {
		r.Schedule = firing.GetSchedule() + ", for " + firing.GetDay()
	}
	r.runTime = describeRunTime(timetable, spec.GetFiring())
	if hasEnded && r.Index == nil {
		addTotals(r, job)
	}
	if r.change() == "cancelled" {
		return
	}
	// With the owner's rights: the cause may be a job that is hidden from them.
	ctx = auth.WithIdentity(ctx, pki.Identity{Role: pki.Viewer, Name: job.GetUser()})
	target := r.target()
	if i := slices.IndexFunc(spec.GetFlow().GetSteps(), func(s *volleyv1.FlowStep) bool { return s.GetName() == r.Name }); i >= 0 {
		target = fmt.Sprintf("%s:%d", r.JobID, i)
	}
	var explanation *volleyv1.ExplainJobResponse
	if !r.isGoodNews() {
		explanation, _ = cfg.ExplainJob(ctx, &volleyv1.ExplainJobRequest{JobId: target})
	}
	mask, err := newMask(ctx, cfg, spec, explanation.GetCause().GetJobId(), explanation.GetFailure().GetJobId())
	if err != nil {
		return
	}
	r.Reason, r.Summary = mask.Replace(r.Reason), job.GetSummary()
	for _, w := range r.Summary.GetWarnings() {
		w.Text = text.Clip(cleanLine(mask.Replace(w.GetText())), maxWarningBytes)
	}
	r.warningCount = len(job.GetWarnings())
	r.Warnings = jobwarnings.Mask(job.GetWarnings()[:min(r.warningCount, maxWarnings)], func(s string) string {
		return text.Clip(cleanLine(mask.Replace(s)), maxWarningBytes)
	})
	target = addExplanation(r, target, explanation, job, mask)
	tails := &tailReader{cfg: cfg, mask: mask}
	if r.change() == "failed" || hasEnded && (!r.isGoodNews() || job.GetSize() == 1 || r.Count == 1) {
		r.LastOutput = tails.readLastLine(ctx, target, r.isGoodNews())
	}
	if r.change() == "failed" {
		addFailure(ctx, tails, r, explanation, job)
	}
	if r.Type == "job.failed" && job.GetBill().GetStoppedAtBudget() {
		addBudgetStop(r, job)
	}
}

// addBudgetStop says what a job has spent until its stop, and how to go on.
func addBudgetStop(r *report, job *volleyv1.Job) {
	r.Bill = bill.DetailedText(job.GetBill().GetTotal())
	r.Remedy = "what is done stays done: `volley rerun " + cmp.Or(job.GetFlowId(), job.GetId()) + "` continues"
	if !bill.IsAlarmStopReason(job.GetStatusReason()) { // the reason of an alarm has its own remedy
		r.Remedy += " with a fresh budget; if each run needs more, raise `budget`"
	}
	if r.Failure != nil && job.GetFlow() {
		r.effect = r.Reason
	}
}

// describeRunTime tells a run from the others of its day; "": there are none. Both arguments may be nil.
func describeRunTime(spec *volleyv1.Timetable, firing *volleyv1.Firing) string {
	if spec == nil {
		return ""
	}
	timetable, err := calendar.Compile(spec)
	day, dayErr := calendar.ParseDay(firing.GetDay())
	if err != nil || dayErr != nil || !timetable.HasSeveralRunsOn(day) {
		return ""
	}
	return time.UnixMilli(state.NominalTime(state.RunOfFiring(firing))).In(timetable.Calendar().Location()).Format("15:04:05 MST")
}

// findEndedSubject returns what has ended: the job, or a step of it. Otherwise it returns nil.
func findEndedSubject(st *state.State, j *state.Job, r *report) *state.Job {
	switch {
	case r.change() != "succeeded" && r.change() != "failed", r.Index != nil && !j.IsFlow():
		return nil
	case r.Index != nil && *r.Index < j.Size:
		j = st.Job(j.FlowRun().GetSteps()[*r.Index].GetJob())
	}
	return j
}

// listWarnings returns Job.warnings without the hints.
func listWarnings(c jobwarnings.Collector, j *state.Job) []*volleyv1.Finding {
	warnings, _ := c.OfJob(j).Fields()
	return slices.DeleteFunc(warnings, func(f *volleyv1.Finding) bool { return f.GetSeverity() == finding.Info })
}

func addTotals(r *report, job *volleyv1.Job) {
	r.Records, r.CancelledBy = job.GetRecords(), job.GetCancelledBy()
	if job.GetStartedAt() > 0 {
		r.DurationMS = job.GetStoppedAt() - job.GetStartedAt()
	}
	if best := job.GetBest(); best != nil && !math.IsInf(best.GetValue(), 0) { // JSON has no infinity
		r.Best = &bestTask{Metric: cleanLine(job.GetMetric().GetName()), Value: best.GetValue(), Index: best.GetIndex()}
	}
	if job.GetFlow() { // its tasks are steps, which may be skipped or allowed to fail
		r.Counts = nil
	}
}

// addExplanation adds what `volley why` says of the target, and returns the task whose output tells most.
func addExplanation(r *report, target string, x *volleyv1.ExplainJobResponse, job *volleyv1.Job, mask secret.Mask) (task string) {
	if len(x.GetFailures()) == 0 || r.change() != "failed" || job.GetFlow() {
		r.Why, r.Remedy = cleanLine(mask.Replace(x.GetReason())), cleanLine(mask.Replace(x.GetRemedy()))
	}
	if cause := x.GetCause(); cause != nil {
		r.Cause = cleanLine(mask.Replace(render.Cause(cause)))
		target, x = cause.GetJobId(), cause.GetExplanation()
	}
	if r.change() == "failed" { // the report has the last output, and a command
		r.Remedy = ""
	}
	groups := x.GetFailures()
	if r.Why == "" && r.Cause == "" {
		r.FailureKinds = len(groups)
		for _, g := range groups[:min(len(groups), maxFailureGroups)] {
			failure := cleanLine(mask.Replace(why.Full(g.ExitCode, g.GetReason(), g.GetStatusReason())))
			if r.Counts != nil {
				failure = render.Plural(g.GetCount(), "task") + ": " + failure
			}
			r.Failures = append(r.Failures, failure)
		}
	}
	for _, g := range groups {
		if g.ExitCode != nil && len(g.GetExamples()) > 0 && !strings.ContainsAny(target, ":#") {
			return fmt.Sprintf("%s:%d", target, g.GetExamples()[0])
		}
	}
	return target
}

// newMask returns the mask for the secrets of a job, of its steps, and of the jobs that are its causes, whose ids may be empty.
// Messages leave the cluster, so even the shortest are masked.
func newMask(ctx context.Context, cfg *Config, spec *volleyv1.JobSpec, causes ...string) (secret.Mask, error) {
	specs := []*volleyv1.JobSpec{spec}
	for _, id := range causes {
		if id == "" {
			continue
		}
		err := request.ViewJob(ctx, cfg.Engine, id, func(_ *state.State, j *state.Job, _ *uint64) { specs = append(specs, j.Spec) })
		if err != nil {
			return nil, err
		}
	}
	return secret.NewStrictMask(cfg.Secrets, specs...)
}
