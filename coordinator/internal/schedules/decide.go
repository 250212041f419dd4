// SPDX-License-Identifier: Apache-2.0

package schedules

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/job/calendar"
	"github.com/volley-batch/volley/internal/text/render"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	submitted = volleyv1.RunOutcome_RUN_OUTCOME_SUBMITTED
	queued    = volleyv1.RunOutcome_RUN_OUTCOME_QUEUED
	skipped   = volleyv1.RunOutcome_RUN_OUTCOME_SKIPPED
	missed    = volleyv1.RunOutcome_RUN_OUTCOME_MISSED
	refused   = volleyv1.RunOutcome_RUN_OUTCOME_REFUSED
)

const (
	defaultWithin = 24 * time.Hour
	// lateTolerance is how late a run may be under `missed: none`: longer than a change of leader takes.
	lateTolerance = time.Minute
	// maxActiveRuns bounds `overlap: all`, whose jobs would pile up for ever in a cluster without workers.
	maxActiveRuns = 1000
	// maxMissedInChange bounds the work of one decision.
	maxMissedInChange = 100_000
)

// NextTime returns the next time of a schedule in Unix milliseconds; 0: it is paused, or none is known.
func NextTime(s *volleyv1.ScheduleStatus, now time.Time) int64 {
	timetable, err := calendar.Compile(s.GetSchedule().GetTimetable())
	if err != nil || s.GetSchedule().GetPaused() {
		return 0
	}
	run, err := timetable.Next(time.UnixMilli(max(s.GetLastTime(), now.UnixMilli())))
	if err != nil {
		return 0
	}
	return run.Time.UnixMilli()
}

func newChange(s *volleyv1.ScheduleStatus, runs ...*volleyv1.ScheduleRun) *journalv1.ScheduleChange {
	return &journalv1.ScheduleChange{User: s.GetUser(), Name: s.GetSchedule().GetName(), Revision: s.GetRevision(), Runs: runs, TracksAttempts: !s.GetTracksAttempts()}
}

func newRun(run calendar.Run, outcome volleyv1.RunOutcome) *volleyv1.ScheduleRun {
	return &volleyv1.ScheduleRun{Time: run.Time.UnixMilli(), Day: run.Day.String(), Outcome: outcome}
}

// decideDueTimes returns what becomes of the first times that are due. If none is, it returns the next time, or zero.
func decideDueTimes(s *volleyv1.ScheduleStatus, now time.Time) (*journalv1.ScheduleChange, time.Time) {
	if s.GetSchedule().GetPaused() {
		return nil, time.Time{}
	}
	var first calendar.Run
	timetable, err := calendar.Compile(s.GetSchedule().GetTimetable())
	if err == nil {
		first, err = timetable.Next(time.UnixMilli(s.GetLastTime()))
	}
	switch {
	case errors.Is(err, calendar.ErrEnded), err != nil && s.GetTimetableError() != "":
		return nil, time.Time{}
	case err != nil:
		change := newChange(s)
		change.TimetableError = err.Error()
		return change, time.Time{}
	case first.Time.After(now):
		return nil, first.Time
	}
	runs := dueRuns(s.GetSchedule(), timetable, first, now)
	skipSecondRunOfDay(s, timetable, first.Day, runs[0])
	if len(runs) == 1 && runs[0].Outcome == queued {
		return decideOverlap(s, runs[0]), time.Time{}
	}
	return newChange(s, runs...), time.Time{}
}

// skipSecondRunOfDay keeps a daily schedule that was moved to a later time from doing the work of a day twice. A run by
// hand does not count: it may have been a try.
func skipSecondRunOfDay(s *volleyv1.ScheduleStatus, timetable *calendar.Timetable, day calendar.Day, run *volleyv1.ScheduleRun) {
	if run.Outcome != queued || s.GetSchedule().GetAws() != nil {
		return
	}
	i := slices.IndexFunc(s.GetHistory(), func(row *volleyv1.ScheduleRun) bool {
		return row.GetDay() == run.GetDay() && row.GetJob() != 0 && row.GetCause() != volleyv1.RunCause_RUN_CAUSE_MANUAL
	})
	if i >= 0 && !timetable.HasSeveralRunsOn(day) {
		run.Outcome = skipped
		run.Reason = fmt.Sprintf("the day has had its run, job %d", s.GetHistory()[i].GetJob())
	}
}

// dueRuns returns the times from first to now as queued runs. If the first ones are missed, it returns one run for those.
func dueRuns(schedule *volleyv1.Schedule, timetable *calendar.Timetable, first calendar.Run, now time.Time) (runs []*volleyv1.ScheduleRun) {
	within := cmp.Or(time.Duration(schedule.GetWithinMs())*time.Millisecond, defaultWithin)
	if schedule.GetMissed() == volleyv1.Missed_MISSED_NONE {
		within = min(within, lateTolerance)
	}
	var lastMissed calendar.Run
	var missedCount uint64
	for run, isDue := first, true; isDue && missedCount < maxMissedInChange && len(runs) < state.MaxQueuedRuns; {
		next, err := timetable.Next(run.Time) // a later decision reports the error
		isDue = err == nil && !next.Time.After(now)
		if now.Sub(run.Time) > within || isDue && schedule.GetMissed() != volleyv1.Missed_MISSED_ALL {
			lastMissed = run
			missedCount++
		} else {
			runs = append(runs, newRun(run, queued))
		}
		run = next
	}
	if missedCount == 0 {
		return runs
	}
	run := newRun(lastMissed, missed)
	run.Repeats, run.Reason = missedCount-1, "no coordinator fired it before the next time"
	if now.Sub(lastMissed.Time) > within {
		run.Reason = "no coordinator fired it within " + render.Duration(within)
	}
	return []*volleyv1.ScheduleRun{run}
}

// decideOverlap sets the outcome of a new run, and returns its change.
func decideOverlap(s *volleyv1.ScheduleStatus, run *volleyv1.ScheduleRun) *journalv1.ScheduleChange {
	change, overlap := newChange(s, run), s.GetSchedule().GetOverlap()
	// A backfill or a repair is not replaced, and costs no day its run.
	isBackfilling := slices.ContainsFunc(s.Queued, isBackfill) || slices.ContainsFunc(s.Active, isBackfill) || slices.ContainsFunc(s.Active, isRepair)
	isDayQueued := slices.ContainsFunc(s.Queued, func(other *volleyv1.ScheduleRun) bool { return other.Day == run.Day && !isBackfill(other) })
	switch {
	case s.GetSchedule().GetDependsOnPast():
		decideByPast(s, run)
	case mayStartRun(s) && len(s.Queued) == 0:
		run.Outcome = submitted
	case mayStartRun(s), overlap == volleyv1.Overlap_OVERLAP_QUEUE, isBackfilling && !isDayQueued:
		run.Outcome = queued
	case overlap == volleyv1.Overlap_OVERLAP_REPLACE && !isBackfilling:
		run.Outcome, change.Replace = queued, true
	default:
		run.Outcome, run.Reason = skipped, fmt.Sprintf("job %d had not ended", s.Active[0].GetJob())
	}
	return change
}

// decideQueuedRun returns the change that starts the first queued run; nil: none may start.
func decideQueuedRun(s *volleyv1.ScheduleStatus) *journalv1.ScheduleChange {
	if len(s.Queued) == 0 || !mayStartRun(s) || isHeldByPause(s, s.Queued[0]) || findUnsuccessfulPast(s, s.Queued[0]) != nil {
		return nil
	}
	change := newChange(s, proto.CloneOf(s.Queued[0]))
	change.Dequeue, change.Runs[0].Outcome, change.Runs[0].Reason = true, submitted, ""
	if run := change.Runs[0]; run.Continues && !hasFailed(state.FindRun(s, run)) {
		run.Outcome, run.Reason = skipped, "it was repaired meanwhile"
	}
	return change
}

// isHeldByPause is for the queued runs that a pause keeps under Schedule.depends_on_past.
func isHeldByPause(s *volleyv1.ScheduleStatus, run *volleyv1.ScheduleRun) bool {
	return s.GetSchedule().GetPaused() && !isBackfill(run) && run.GetCause() != volleyv1.RunCause_RUN_CAUSE_MANUAL && !run.GetIgnoresPast()
}

func mayStartRun(s *volleyv1.ScheduleStatus) bool {
	return len(s.Active) == 0 || s.GetSchedule().GetOverlap() == volleyv1.Overlap_OVERLAP_ALL && len(s.Active) < maxActiveRuns
}

func isBackfill(run *volleyv1.ScheduleRun) bool {
	return run.GetCause() == volleyv1.RunCause_RUN_CAUSE_BACKFILL
}

func isRepair(run *volleyv1.ScheduleRun) bool { return run.GetRepairs() > 0 }

func submitsJob(change *journalv1.ScheduleChange) bool {
	return len(change.Runs) == 1 && change.Runs[0].Outcome == submitted
}
