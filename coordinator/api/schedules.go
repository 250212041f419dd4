// SPDX-License-Identifier: Apache-2.0

package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/internal/causes"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/internal/schedules"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/job/calendar"
	"github.com/volley-batch/volley/internal/job/flow"
	"github.com/volley-batch/volley/internal/job/inputtree"
	"github.com/volley-batch/volley/internal/text"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	maxScheduleBytes = 8 << 20
	maxWithin        = 366 * 24 * time.Hour
	schedulesPerPage = 1000
	maxStepsOfRuns   = 20_000
)

// scheduleService implements ScheduleService.
type scheduleService struct {
	volleyv1.UnimplementedScheduleServiceServer

	engine    Engine
	submitter *submitter
	driver    *schedules.Driver
	isHeld    bool
}

// PutSchedule implements ScheduleService.
func (s *scheduleService) PutSchedule(ctx context.Context, req *volleyv1.PutScheduleRequest) (*volleyv1.PutScheduleResponse, error) {
	schedule := proto.CloneOf(req.GetSchedule())
	if err := unfoldInputs(ctx, s.engine, schedule.GetSpec()); err != nil {
		return nil, err
	}
	op, err := s.prepareSchedule(ctx, schedule)
	if err != nil {
		return nil, err
	}
	op.TracksAttempts = true
	var old, stored *volleyv1.ScheduleStatus
	ctx = engine.WithResponder(ctx, func(*state.State, state.Result) proto.Message {
		return &volleyv1.PutScheduleResponse{Status: presentSchedule(inputtree.ShallowCopy(stored)), Replaced: old != nil}
	})
	key, entry := state.KeyOfSchedule(op), &journalv1.Entry{Op: &journalv1.Entry_SchedulePut{SchedulePut: op}}
	outcomes := s.engine.DoAll(ctx, []engine.Command{{Entry: entry, Views: engine.Views{
		Before: func(st *state.State) error {
			old = st.Schedules().Get(key)
			op.Schedule.Paused = op.Schedule.Paused || req.GetKeepPaused() && old.GetSchedule().GetPaused()
			anchorRate(op.Schedule.Timetable, cmp.Or(old.GetCreatedAt(), entry.GetTimeMs()))
			return nil
		},
		After: func(st *state.State, _ state.Result) {
			stored = describeSchedule(st, request.RightsOf(ctx), st.Schedules().Copy(key))
		},
	}}})
	if err := outcomes[0].Err; err != nil {
		return nil, request.ToStatus(err)
	}
	return &volleyv1.PutScheduleResponse{Status: presentSchedule(stored), Replaced: old != nil}, nil
}

// anchorRate makes AWS's rate(…) count from the creation of its schedule, in Unix milliseconds.
func anchorRate(t *volleyv1.Timetable, createdAt int64) {
	if t.GetFrom() == "" && strings.HasPrefix(strings.ToLower(strings.TrimSpace(t.GetCron())), "rate") {
		t.From = time.UnixMilli(createdAt).UTC().Format(time.RFC3339)
	}
}

// prepareSchedule checks a schedule, seals its secrets, and gives it its owner.
func (s *scheduleService) prepareSchedule(ctx context.Context, schedule *volleyv1.Schedule) (*volleyv1.ScheduleStatus, error) {
	if err := checkSchedule(schedule); err != nil {
		return nil, err
	}
	if schedule.GetAws() == nil {
		if err := request.RightsOf(ctx).ChooseGroup(schedule.GetSpec()); err != nil { // its members may read the schedule
			return nil, err
		}
		by, err := s.submitter.CheckStored(ctx, schedule.GetSpec())
		return &volleyv1.ScheduleStatus{Schedule: schedule, User: by.GetUser(), Submitter: by}, err
	}
	who, err := request.CallerOf(ctx)
	if !who.IsOperator() {
		return nil, status.Error(codes.PermissionDenied, "only operators may store a rule of AWS")
	}
	return &volleyv1.ScheduleStatus{Schedule: schedule, Submitter: submitterOf(ctx, who)}, err
}

func checkSchedule(s *volleyv1.Schedule) error {
	size := state.ScheduleSize(s)
	switch within := s.GetWithinMs(); {
	case !text.IsJobName(s.GetName()):
		return request.Invalid("name %q: want up to 128 letters, digits and _.-, the first a letter or digit", request.Clip(s.GetName()))
	case size > maxScheduleBytes:
		return request.Invalid("schedule: with its job it has %d bytes, at most %d are allowed: put long tables into a file and map over it", size, maxScheduleBytes)
	case (s.GetSpec() == nil) == (s.GetAws() == nil):
		return request.Invalid("schedule: want either spec or aws")
	case volleyv1.Overlap_name[int32(s.GetOverlap())] == "", volleyv1.Missed_name[int32(s.GetMissed())] == "":
		return request.Invalid("schedule: overlap %d or missed %d is not known", s.GetOverlap(), s.GetMissed())
	case within != 0 && (within < time.Second.Milliseconds() || within > maxWithin.Milliseconds()):
		return request.Invalid("schedule.within is %d ms: want a second to 366 days", within)
	}
	timetable, err := calendar.Compile(s.GetTimetable())
	if err == nil {
		_, err = timetable.Check(time.Now())
	}
	if e, ok := errors.AsType[*calendar.Error](err); ok {
		return request.Invalid("schedule.%s: %v", e.Key, e.Err)
	} else if err != nil {
		return request.Invalid("schedule: %v", err)
	}
	return nil
}

// GetSchedule implements ScheduleService.
func (s *scheduleService) GetSchedule(ctx context.Context, req *volleyv1.GetScheduleRequest) (*volleyv1.GetScheduleResponse, error) {
	found, err := s.readSchedule(ctx, req.GetName(), request.SeeJob)
	if err != nil {
		return nil, err
	}
	return &volleyv1.GetScheduleResponse{Status: presentSchedule(found)}, nil
}

// ListSchedules implements ScheduleService.
func (s *scheduleService) ListSchedules(ctx context.Context, req *volleyv1.ListSchedulesRequest) (*volleyv1.ListSchedulesResponse, error) {
	var list []*volleyv1.ScheduleStatus
	if err := s.engine.View(ctx, func(st *state.State) { list = st.Schedules().All() }); err != nil {
		return nil, request.ToStatus(err)
	}
	first, _ := parseScheduleName(req.GetPageToken())
	list = state.SortSchedules(slices.DeleteFunc(list, func(one *volleyv1.ScheduleStatus) bool { return state.KeyOfSchedule(one).Compare(first) < 0 }))
	out := &volleyv1.ListSchedulesResponse{Held: s.isHeld}
	if size := int(min(cmp.Or(req.GetPageSize(), schedulesPerPage), schedulesPerPage)); len(list) > size {
		list, out.NextPageToken = list[:size], state.KeyOfSchedule(list[size]).String()
	}
	if err := s.engine.View(ctx, func(st *state.State) {
		for _, listed := range list {
			if one := st.Schedules().Copy(state.KeyOfSchedule(listed)); one != nil {
				one.History, one.Active = one.History[max(0, len(one.History)-1):], nil
				out.Schedules = append(out.Schedules, describeSchedule(st, request.RightsOf(ctx), one))
			}
		}
	}); err != nil {
		return nil, request.ToStatus(err)
	}
	for _, one := range out.Schedules {
		one.NextTime = schedules.NextTime(one, time.Now())
		one.Schedule, one.Queued = withoutTarget(one.Schedule), nil
		for _, holidays := range one.Schedule.GetTimetable().GetCalendar().GetLists() {
			holidays.Holidays = nil
		}
	}
	return out, nil
}

// ListScheduleRuns implements ScheduleService.
func (s *scheduleService) ListScheduleRuns(ctx context.Context, req *volleyv1.ListScheduleRunsRequest) (*volleyv1.ListScheduleRunsResponse, error) {
	found, err := s.readSchedule(ctx, req.GetName(), request.SeeJob)
	if err != nil {
		return nil, err
	}
	found.History = append(found.History, found.Queued...)
	runs, err := schedules.SelectDays(state.DistinctRuns(found), req.GetFrom(), req.GetUntil())
	if err != nil {
		return nil, err
	}
	out := &volleyv1.ListScheduleRunsResponse{Total: uint32(len(runs))}
	runs = runs[min(req.GetOffset(), out.Total):]
	runs = runs[:min(uint32(len(runs)), cmp.Or(req.GetLimit(), state.ShortHistoryLen), state.MaxHistoryLen)]
	specs := map[*volleyv1.ScheduleRunDetail]*volleyv1.JobSpec{}
	err = s.engine.View(ctx, func(st *state.State) {
		finder := causes.Finder{State: st, Caller: request.RightsOf(ctx), Secrets: s.submitter.secrets}
		for steps := 0; len(out.Runs) < len(runs) && steps < maxStepsOfRuns; {
			detail := describeScheduleRun(st, finder, runs[len(out.Runs)], req.GetWithSteps())
			out.Runs, steps = append(out.Runs, detail), steps+len(detail.Steps)
			if detail.Job != nil && !detail.Job.GetHidden() {
				specs[detail] = st.Job(detail.Run.GetJob()).Spec
			}
		}
	})
	if err != nil {
		return nil, request.ToStatus(err)
	}
	for detail, spec := range specs {
		maskOfSpec(s.submitter.secrets, spec).maskFlow(&volleyv1.GetFlowResponse{Job: detail.Job, Steps: detail.Steps})
	}
	return out, nil
}

func describeScheduleRun(st *state.State, finder causes.Finder, run *volleyv1.ScheduleRun, withSteps bool) *volleyv1.ScheduleRunDetail {
	detail, j := &volleyv1.ScheduleRunDetail{Run: run}, st.Job(run.GetJob())
	if j == nil {
		return detail
	}
	job := j.Proto()
	job.Summary = state.Summarize(st, j)
	job.Failure = finder.OfJob(j)
	detail.Job = presentJob(finder.Caller.AccessTo(st, j), job)
	if !withSteps || detail.Job.GetHidden() {
		return detail
	}
	detail.Bill = billOfRun(st, finder.Caller, run)
	progress := flow.Run{State: j.FlowRun()}
	for i, s := range progress.State.GetSteps() {
		step := &volleyv1.StepStatus{
			Name: j.Spec.GetFlow().GetSteps()[i].GetName(), State: s.GetState(), Reason: s.GetReason(), Kept: s.GetKept(), Late: s.GetLate(),
			Tolerated: progress.IsTolerated(i), Mark: s.GetMark(), StartedAt: s.GetStartedAt(), StoppedAt: s.GetStoppedAt(), Failure: finder.OfStep(j, i),
		}
		if s.GetJob() != 0 {
			step.Job = &volleyv1.Job{Id: request.FormatID(s.GetJob())}
		}
		detail.Steps = append(detail.Steps, step)
	}
	return detail
}

// PauseSchedule implements ScheduleService.
func (s *scheduleService) PauseSchedule(ctx context.Context, req *volleyv1.PauseScheduleRequest) (*volleyv1.PauseScheduleResponse, error) {
	if err := s.changeSchedule(ctx, req.GetName(), &journalv1.ScheduleChange{Paused: new(req.GetPaused())}); err != nil {
		return nil, err
	}
	after, err := s.GetSchedule(ctx, &volleyv1.GetScheduleRequest{Name: req.GetName()})
	return &volleyv1.PauseScheduleResponse{Status: after.GetStatus()}, err
}

// DeleteSchedule implements ScheduleService.
func (s *scheduleService) DeleteSchedule(ctx context.Context, req *volleyv1.DeleteScheduleRequest) (*volleyv1.DeleteScheduleResponse, error) {
	found, err := s.readSchedule(ctx, req.GetName(), request.ChangeJob)
	if err != nil {
		return nil, err
	}
	files := map[string]bool{}
	for _, digest := range blobsOfJob(found.GetSchedule().GetSpec()) {
		files[string(digest)] = true
	}
	s.submitter.blobs.claims.NoteReferenced(files)
	defer s.submitter.blobs.sweeper.SweepSoon()
	return &volleyv1.DeleteScheduleResponse{}, s.changeSchedule(ctx, req.GetName(), &journalv1.ScheduleChange{Delete: true})
}

// changeSchedule journals a change for whichever revision the schedule has.
func (s *scheduleService) changeSchedule(ctx context.Context, name string, change *journalv1.ScheduleChange) error {
	addressChange := func(st *state.State) error {
		found, err := findSchedule(ctx, st, name, request.ChangeJob)
		change.User, change.Name, change.Revision = found.GetUser(), found.GetSchedule().GetName(), found.GetRevision()
		return err
	}
	entry := &journalv1.Entry{Op: &journalv1.Entry_ScheduleChange{ScheduleChange: change}}
	return request.ToStatus(s.engine.DoAll(ctx, []engine.Command{{Entry: entry, Views: engine.Views{Before: addressChange}}})[0].Err)
}

// RunSchedule implements ScheduleService.
func (s *scheduleService) RunSchedule(ctx context.Context, req *volleyv1.RunScheduleRequest) (*volleyv1.RunScheduleResponse, error) {
	var refusal error
	var refusedRevision int64
	for { // again if a firing has changed the schedule meanwhile
		found, err := s.readSchedule(ctx, req.GetName(), request.ChangeJob)
		if err != nil || found.GetRevision() == refusedRevision {
			return nil, cmp.Or(err, refusal)
		}
		change, err := schedules.DecideRequest(found, req, time.Now())
		if err != nil {
			return nil, err
		}
		out := &volleyv1.RunScheduleResponse{Runs: proto.CloneOf(change).Runs}
		if change.Stop {
			out.Runs = found.Queued
		}
		switch {
		case req.GetDryRun(), req.GetFailed() && len(out.Runs) == 0:
			return out, nil
		case change.Stop:
			return out, s.changeSchedule(engine.WithResponse(ctx, out), req.GetName(), change)
		}
		stored := proto.CloneOf(out)
		withReceipt := engine.WithResponder(ctx, func(_ *state.State, result state.Result) proto.Message {
			stored.Runs[0].Job = result.Job
			return stored
		})
		job, err := s.driver.Journal(withReceipt, found, change)
		if status.Code(err) != codes.FailedPrecondition {
			out.Runs[0].Job, _ = strconv.ParseUint(job.GetJobId(), 10, 64) // 0 without a job
			return out, err
		}
		refusal, refusedRevision = err, found.GetRevision()
	}
}

func (s *scheduleService) readSchedule(ctx context.Context, name string, need request.Access) (*volleyv1.ScheduleStatus, error) {
	var found *volleyv1.ScheduleStatus
	var refusal error
	if err := s.engine.View(ctx, func(st *state.State) { found, refusal = findSchedule(ctx, st, name, need) }); err != nil {
		return nil, request.ToStatus(err)
	}
	return found, refusal
}

func parseScheduleName(name string) (key state.ScheduleKey, hasUser bool) {
	slash := strings.LastIndexByte(name, '/')
	return state.ScheduleKey{User: name[:max(slash, 0)], Name: name[slash+1:]}, slash >= 0
}

// findSchedule describes the schedule that a name means to the caller. A bare name never means that of another user:
// an operator who removes their own twice would remove somebody else's.
func findSchedule(ctx context.Context, st *state.State, name string, need request.Access) (*volleyv1.ScheduleStatus, error) {
	who, err := request.CallerOf(ctx)
	if err != nil {
		return nil, err
	}
	key, hasUser := parseScheduleName(name)
	if own := (state.ScheduleKey{User: who.User, Name: name}); !hasUser && st.Schedules().Get(own) != nil {
		key = own
	}
	found := st.Schedules().Copy(key)
	if found == nil {
		hint := "`volley schedule ls` lists them"
		if namesakes := slices.DeleteFunc(st.Schedules().All(), func(s *volleyv1.ScheduleStatus) bool { return s.GetSchedule().GetName() != key.Name }); len(namesakes) > 0 {
			hint = fmt.Sprintf("that of another user is %s", state.KeyOfSchedule(state.SortSchedules(namesakes)[0]))
		}
		return nil, status.Errorf(codes.NotFound, "there is no schedule %q: %s", request.Clip(name), hint)
	}
	if accessToSchedule(st, who, found) < need {
		return nil, status.Errorf(codes.PermissionDenied, "schedule %s is not yours: its owner, the leaders of its group and operators may change it", name)
	}
	return describeSchedule(st, who, found), nil
}

func accessToSchedule(st *state.State, who request.Caller, s *volleyv1.ScheduleStatus) request.Access {
	if s.GetUser() == "" && !who.IsOperator() {
		return request.SeeJob
	}
	return who.AccessTo(st, &state.Job{User: s.GetUser(), Spec: s.GetSchedule().GetSpec()})
}

// describeSchedule completes a copy of a schedule with what needs a view.
func describeSchedule(st *state.State, who request.Caller, s *volleyv1.ScheduleStatus) *volleyv1.ScheduleStatus {
	s.Hidden, s.QueuedCount = accessToSchedule(st, who, s) == request.SeeJob, uint32(len(s.Queued))
	if _, ok := st.Access().GroupsOfOwner(s.Submitter, time.Now().UnixMilli()); !ok {
		s.TimetableError = "the certificate of its owner was revoked"
	}
	if s.Hidden {
		s.Submitter = nil
	}
	for i, run := range s.History {
		s.History[i] = proto.CloneOf(run)
		if j := st.Job(run.GetJob()); j != nil {
			s.History[i].JobState = j.State()
		}
		if s.Hidden && run.GetOutcome() == volleyv1.RunOutcome_RUN_OUTCOME_REFUSED {
			s.History[i].Reason = "" // it may quote the job
		}
	}
	for i, run := range s.Queued { // what held a run back when it was queued may have changed
		s.Queued[i] = proto.CloneOf(run)
		s.Queued[i].Reason = ""
	}
	if len(s.Queued) > 0 {
		s.Queued[0].Reason = schedules.DescribeWait(st, s)
	}
	return s
}

// presentSchedule makes a described schedule fit for a response.
func presentSchedule(s *volleyv1.ScheduleStatus) *volleyv1.ScheduleStatus {
	stored := s.Schedule
	s.History = s.History[max(0, len(s.History)-state.ShortHistoryLen):]
	s.NextTime, s.Schedule = schedules.NextTime(s, time.Now()), withoutTarget(stored)
	switch {
	case !s.Hidden:
		s.Schedule.Spec = inputtree.ForResponse(withoutSecrets(stored.Spec))
		s.Schedule.Aws = stored.Aws
	case stored.Spec != nil:
		s.Schedule.Spec = redact(stored.Spec)
	}
	return s
}

// withoutTarget copies what everybody may see of a schedule: when it fires, but not what.
func withoutTarget(s *volleyv1.Schedule) *volleyv1.Schedule {
	return &volleyv1.Schedule{
		Name: s.Name, Timetable: proto.CloneOf(s.Timetable), Overlap: s.Overlap, Missed: s.Missed, WithinMs: s.WithinMs, Paused: s.Paused, ReuseRecords: s.ReuseRecords, DependsOnPast: s.DependsOnPast,
	}
}
