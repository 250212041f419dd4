// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"
	"fmt"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/internal/flows"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/internal/schedules"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/job/flow"
	"github.com/volley-batch/volley/internal/job/overrides"
	"github.com/volley-batch/volley/internal/text/render"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// jobRerunner runs jobs again. An order for a job that another has continued goes to the last attempt of their run.
type jobRerunner struct {
	engine         Engine
	scheduleDriver *schedules.Driver
}

// RerunJob implements JobService.
func (r *jobRerunner) RerunJob(ctx context.Context, req *volleyv1.RerunJobRequest) (*volleyv1.RerunJobResponse, error) {
	op := &journalv1.Rerun{FailedOnly: req.GetFailedOnly(), IgnoresOverlap: req.GetIgnoreOverlap()}
	var refused error
	var schedule *volleyv1.ScheduleStatus
	if err := request.ViewJobFor(ctx, r.engine, request.ChangeJob, req.GetJobId(), func(st *state.State, j *state.Job, task *uint64) {
		op.Job, op.Task, schedule = j.ID, task, st.Schedules().Get(state.KeyOfFiring(j.Spec.GetFiring()))
		refused = checkRerunRequest(st, j, task, req)
	}); err != nil {
		return nil, err
	}
	if refused != nil {
		return nil, refused
	}
	if req.GetNewest() {
		return r.rerunWithNewest(ctx, op.GetJob(), schedule, req)
	}
	out := &volleyv1.RerunJobResponse{}
	return out, journalRerun(engine.WithResponse(ctx, out), r.engine, op.GetJob(), out, func(st *state.State, j *state.Job) (_ *journalv1.Rerun, err error) {
		op.Job, op.IsAttempt = j.ID, schedule != nil
		switch isFresh := !req.GetFailedOnly() && len(req.GetFrom())+len(req.GetOnly()) == 0; {
		case !j.IsFlow(), req.GetIgnoreOverlap() && state.RunAwaitedBy(st, j) != nil:
			return op, nil
		case j.Live() && !isFresh:
			return flows.PlanRepair(flows.NewView(st, j), flow.Repair{Choice: req})
		}
		op.FlowRun, err = flows.NewView(st, j).PlanRerun(req)
		return op, err
	})
}

// rerunWithNewest continues the run of a job with the spec that its schedule has now.
func (r *jobRerunner) rerunWithNewest(ctx context.Context, job uint64, schedule *volleyv1.ScheduleStatus, req *volleyv1.RerunJobRequest) (*volleyv1.RerunJobResponse, error) {
	var refused error
	var earlier, lastSpec *volleyv1.JobSpec
	var last *volleyv1.Job
	if err := request.ViewJobByNumber(ctx, r.engine, job, func(st *state.State, j *state.Job) {
		earlier = j.Spec
		j, refused = findAttemptToRerun(ctx, st, job)
		if refused == nil {
			last, lastSpec = j.Proto(), j.Spec
			_, refused = findSchedule(ctx, st, state.KeyOfSchedule(schedule).String(), request.ChangeJob)
		}
	}); err != nil {
		return nil, err
	}
	if refused != nil {
		return nil, refused
	}
	if last.GetState() == volleyv1.JobState_JOB_STATE_SUCCEEDED && req.GetFailedOnly() && len(req.GetFrom())+len(req.GetOnly()) == 0 {
		return &volleyv1.RerunJobResponse{JobId: last.GetId()}, nil
	}
	describe := func(st *state.State, j *state.Job) *volleyv1.RerunJobResponse {
		note := fmt.Sprintf("job %d continues the run for %s with the newest code and secrets of schedule %s", j.ID, earlier.GetFiring().GetDay(), schedule.GetSchedule().GetName())
		differences := overrides.Differences(schedule.GetSchedule().GetSpec().GetOverrides(), earlier.GetOverrides())
		notes := []string{strings.Join(append([]string{note}, differences...), ", ")}
		return &volleyv1.RerunJobResponse{JobId: j.IDString(), Children: countOwnWork(j), Notes: appendHoldNote(appendKeptEditsNote(notes, j, lastSpec), st, j)}
	}
	withReceipt := engine.WithResponder(ctx, func(st *state.State, result state.Result) proto.Message { return describe(st, st.Job(result.Job)) })
	next, err := r.scheduleDriver.ContinueRun(withReceipt, schedule, state.RunOfFiring(earlier.GetFiring()), req, nil)
	if err != nil {
		return nil, err
	}
	if next.GetExisted() {
		return nil, refuseRerunOfLiveFlow(next.GetJobId())
	}
	var out *volleyv1.RerunJobResponse
	if err := request.ViewWholeJob(ctx, r.engine, next.GetJobId(), func(st *state.State, j *state.Job) { out = describe(st, j) }); err != nil {
		return nil, err
	}
	return out, nil
}

// appendKeptEditsNote names the steps that j has kept although they differ from those of the attempt before it.
func appendKeptEditsNote(notes []string, j *state.Job, earlier *volleyv1.JobSpec) []string {
	was := map[string]*volleyv1.JobSpec{}
	for _, step := range earlier.GetFlow().GetSteps() {
		was[step.GetName()] = step.GetSpec()
	}
	var edited []string
	for i, outcome := range j.FlowRun().GetSteps() {
		step := j.Spec.GetFlow().GetSteps()[i]
		before := was[step.GetName()]
		if before != nil && outcome.GetKept() && outcome.GetState() == flow.Succeeded && len(flow.FindEdits(step.GetSpec(), before)) > 0 {
			edited = append(edited, step.GetName())
		}
	}
	if len(edited) == 0 {
		return notes
	}
	return append(notes, fmt.Sprintf("changed, but done for this day: %s; `volley rerun %d --from %s` repeats that step", render.FirstNames(edited), j.ID, edited[0]))
}

// countOwnWork counts the steps or tasks that a job has not taken from an earlier one.
func countOwnWork(j *state.Job) uint64 {
	count := j.Size - j.Counts().GetSkipped()
	for _, s := range j.FlowRun().GetSteps() {
		if s.GetKept() {
			count--
		}
	}
	return count
}

func checkRerunRequest(st *state.State, j *state.Job, task *uint64, req *volleyv1.RerunJobRequest) error {
	switch {
	case task != nil && (!req.GetFailedOnly() || j.IsFlow() || j.MultiNode() != nil || req.GetNewest()):
		return request.Invalid("job_id %q names one %s, and only a failed task of an array runs again alone: name the job, %d", request.Clip(req.GetJobId()), request.TaskNoun(j), j.ID)
	case task != nil && state.LastAttempt(st, j.ID) != j.ID:
		return status.Errorf(codes.FailedPrecondition, "job %d was continued by job %d: name a task of that job", j.ID, state.LastAttempt(st, j.ID))
	case !j.IsFlow() && len(req.GetFrom())+len(req.GetOnly())+len(req.GetSkip()) > 0:
		return request.Invalid("--from, --only and --skip choose steps, and job %d is not a flow", j.ID)
	case req.GetNewest() && req.GetIgnoreOverlap():
		return request.Invalid("--newest and --ignore-overlap: use --newest first, and --ignore-overlap for the job that it makes")
	case req.GetNewest() && (st.Schedules().Get(state.KeyOfFiring(j.Spec.GetFiring())) == nil || state.IsPartOfJob(st, j)):
		return request.Invalid("--newest is for the run of a schedule that still exists, and job %d is none: run its job file again", j.ID)
	}
	return nil
}

// findAttemptToRerun returns the last attempt of a job's run, if the caller may run that again.
func findAttemptToRerun(ctx context.Context, st *state.State, job uint64) (*state.Job, error) {
	who, err := request.CallerOf(ctx)
	last := state.LastAttempt(st, job)
	j := st.Job(last)
	switch {
	case err != nil:
		return nil, err
	case st.Job(job) == nil:
		return nil, request.NotFound(st, who, request.FormatID(job))
	case j == nil:
		return nil, refuseDeletedAttempt(last, st.Job(job).Spec.GetFiring())
	}
	if err := who.AccessTo(st, j).RequireAccess(request.ChangeJob, j); err != nil {
		return nil, err
	}
	return j, who.CheckMayRerun(st, j)
}

// journalRerun journals what plan returns for the last attempt of a job's run, and fills in out, which must not be read
// after an error. plan sees the state right before the entry, since the steps of a live flow may end at any moment. It
// returns nil if such a flow has nothing to repair.
func journalRerun(ctx context.Context, eng Engine, job uint64, out *volleyv1.RerunJobResponse, plan func(*state.State, *state.Job) (*journalv1.Rerun, error)) error {
	op := &journalv1.Entry_Rerun{Rerun: &journalv1.Rerun{}}
	outcomes := eng.DoAll(ctx, []engine.Command{{Entry: &journalv1.Entry{Op: op}, Views: engine.Views{
		Before: func(st *state.State) error {
			j, err := findAttemptToRerun(ctx, st, job)
			if err != nil {
				return err
			}
			if err := checkQueueLimitsOfRerun(st, j); err != nil {
				return err
			}
			op.Rerun, err = plan(st, j)
			if err == nil && op.Rerun == nil {
				return refuseRerunOfLiveFlow(j.IDString())
			}
			return err
		},
		After: func(st *state.State, result state.Result) {
			j := st.Job(op.Rerun.GetJob())
			out.JobId, out.Children, out.Notes = j.IDString(), result.Count, describeRerun(st, job, j)
		},
	}}})
	return request.ToStatus(outcomes[0].Err)
}

func refuseRerunOfLiveFlow(id string) error {
	return status.Errorf(codes.FailedPrecondition, "flow %s has not ended yet, and no step has failed it: wait for it or terminate it first", id)
}

// describeRerun returns RerunJobResponse.notes for j, which has run again in place of the job that the user has named.
func describeRerun(st *state.State, named uint64, j *state.Job) (notes []string) {
	if j.ID != named {
		notes = append(notes, fmt.Sprintf("job %d was continued by job %d, which takes its place", named, j.ID))
	}
	if key := state.KeyOfFiring(j.Spec.GetFiring()); st.Schedules().Get(key) != nil && !j.Terminal() {
		notes = append(notes, fmt.Sprintf("job %d keeps its own code and secrets; `volley rerun %[1]d --newest` takes those that schedule %s has now", j.ID, key.Name))
	}
	return appendHoldNote(notes, st, j)
}

func appendHoldNote(notes []string, st *state.State, j *state.Job) []string {
	if hold := explainHold(st, j); hold != nil {
		return append(notes, hold.GetReason()+"; "+hold.GetRemedy())
	}
	return notes
}

// explainHold says which run of its schedule a job waits for; nil: none.
func explainHold(st *state.State, j *state.Job) *volleyv1.ExplainJobResponse {
	awaited := state.RunAwaitedBy(st, j)
	if awaited == nil {
		return nil
	}
	return &volleyv1.ExplainJobResponse{
		State: j.State(), Tier: volleyv1.WaitTier_WAIT_TIER_DEPENDENCY,
		Reason: fmt.Sprintf("job %d waits for the end of job %d, its schedule's run for %s", j.ID, awaited.GetJob(), awaited.GetDay()),
		Remedy: fmt.Sprintf("`volley rerun %d --ignore-overlap` starts it now", j.ID),
	}
}

// pointToLastAttempt is the remedy for a failed job that another has continued; "" for any other job.
func pointToLastAttempt(st *state.State, j *state.Job) string {
	if j.State() != volleyv1.JobState_JOB_STATE_FAILED {
		return ""
	}
	if last := state.LastAttempt(st, j.ID); last != j.ID {
		return fmt.Sprintf("job %d has continued this run: see `volley show %[1]d`", last)
	}
	return ""
}
