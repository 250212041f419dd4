// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/volley-batch/volley/coordinator/internal/jobwarnings"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/internal/taskwaits"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/cluster/secret"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// warningReader makes the complete list of warnings, for a response about one job.
type warningReader struct {
	engine  Engine
	waits   *taskwaits.Registry
	permits Permits // may be nil
	// mayReadProjects: the coordinator runs inside its user's command.
	mayReadProjects bool
}

// viewedWarnings is the part of the list that a view gives.
type viewedWarnings struct {
	list *jobwarnings.List
	job  uint64
	// limits are those whose refusals may have caused the job's failures.
	limits []string
}

// view is called inside a view of the state. task may be nil.
func (r warningReader) view(st *state.State, j *state.Job, task *uint64) *viewedWarnings {
	collector := jobwarnings.Collector{State: st, Waits: r.waits, WalksAllTasks: true}
	if task != nil {
		return &viewedWarnings{list: collector.OfTask(j, *task)}
	}
	v := &viewedWarnings{list: collector.OfJob(j), job: j.ID}
	if !j.IsFlow() {
		v.list.Add("", describeSpotAdvice(spotAdvice(st, j, st.SpotPools(time.Now().UnixMilli()))))
	}
	if j.Counts().GetFailed() > 0 || j.RecordCounts().GetFailed() > 0 {
		v.limits = limitNames(st)
	}
	return v
}

// complete adds what a view must not wait for, and returns the fields warnings and found_kinds.
func (r warningReader) complete(ctx context.Context, v *viewedWarnings) ([]*volleyv1.Finding, []string) {
	v.list.Add("", r.listRefusals(ctx, v)...)
	if r.mayReadProjects {
		v.list.AddMissedReads()
	}
	return v.list.Fields()
}

// listRefusals quotes the last refusal of each limit, if it was the job's: programs often print only the status.
func (r warningReader) listRefusals(ctx context.Context, v *viewedWarnings) (found []*volleyv1.Finding) {
	if r.permits == nil {
		return nil
	}
	for _, name := range v.limits {
		if last := readLimitInfo(ctx, r.engine, r.permits, name).GetLastRefusal(); last.GetJob() == v.job && last.GetReason() != "" {
			found = append(found, finding.RequestRefused.New(name, fmt.Sprintf("a request under limit %s was refused with %q", name, last.GetReason())))
		}
	}
	return found
}

// fillCheapWarnings gives a job the warnings of a listing or a watch.
func fillCheapWarnings(p *volleyv1.Job, collector jobwarnings.Collector, j *state.Job) {
	p.Warnings, p.FoundKinds = collector.OfJob(j).Fields()
	for _, w := range collector.LiveWarnings(j) {
		for _, f := range finding.ApplyRules(j.Spec.GetWarningRules(), []*volleyv1.Finding{w.GetFinding()}) {
			w.Finding = f
			p.TaskWarnings = append(p.TaskWarnings, w)
		}
	}
}

// presentPlanWarnings fills the released hints of a plan from its findings, and applies the job's rules to those.
func presentPlanWarnings(plan *volleyv1.PlanJobResponse, spec *volleyv1.JobSpec) {
	for _, f := range plan.GetWarnings() {
		plan.Hints = append(plan.Hints, finding.PlanHint(f))
	}
	list := jobwarnings.NewList(spec)
	list.Add("", plan.GetWarnings()...)
	plan.Warnings, plan.FoundKinds = list.Fields()
}

// refuseFatalWarnings returns an error if the rules of a job or a step make one of its stored findings an error.
func refuseFatalWarnings(spec *volleyv1.JobSpec) error {
	switch f := jobwarnings.OfSpec(spec).FirstError(); {
	case f == nil:
		return nil
	case f.GetStep() != "":
		return request.Invalid("steps.%s: %s", f.GetStep(), finding.DescribeError(f))
	default:
		return request.Invalid("%s", finding.DescribeError(f))
	}
}

// describeSubmitted returns SubmitJobResponse.job.
func describeSubmitted(st *state.State, keeper *secret.Keeper, id uint64) *volleyv1.Job {
	j := st.Job(id)
	p := j.Proto()
	list := jobwarnings.OfSpec(j.Spec)
	list.Add("", slices.Concat(state.FindingsOfOutcome(j), state.BillHints(j))...)
	p.Warnings, p.FoundKinds = list.Fields()
	maskOfSpec(keeper, j.Spec).maskJob(p)
	return p
}
