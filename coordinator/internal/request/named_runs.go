// SPDX-License-Identifier: Apache-2.0

package request

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/job/calendar"
	"github.com/volley-batch/volley/internal/job/provenance"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// runMatcher finds the run of a schedule that another run means by its name: the last one at or before its own time.
type runMatcher struct {
	timetable *calendar.Timetable
	// own is the run that has the name in its spec.
	own *volleyv1.ScheduleRun
	// isOwnSchedule: the name is that of own's schedule, and so means the run before.
	isOwnSchedule bool
	// takesWholeDay: any time of own's day will do, because own has no time or the schedule has only one.
	takesWholeDay bool
}

// newRunMatcher returns nil unless spec has a day, and named is a job of a schedule's name and project that has one.
func newRunMatcher(st *state.State, named *state.Job, spec *volleyv1.JobSpec) *runMatcher {
	s := findScheduleOfName(st, named.User, named.Name())
	own := FiringOf(st, spec)
	haveDays := own.GetDay() != "" && FiringOf(st, named.Spec).GetDay() != ""
	if s == nil || !haveDays || !provenance.SameProject(named.Spec, s.GetSchedule().GetSpec()) {
		return nil
	}
	return newMatcherOfSchedule(s, own)
}

// newMatcherOfSchedule returns nil if the timetable or the day is invalid.
func newMatcherOfSchedule(s *volleyv1.ScheduleStatus, own *volleyv1.Firing) *runMatcher {
	timetable, err := calendar.Compile(s.GetSchedule().GetTimetable())
	day, dayErr := calendar.ParseDay(own.GetDay())
	if err != nil || dayErr != nil {
		return nil
	}
	m := &runMatcher{timetable: timetable, own: state.RunOfFiring(own), isOwnSchedule: state.KeyOfFiring(own) == state.KeyOfSchedule(s)}
	m.own.Day, m.takesWholeDay = day.String(), !hasTimeOfTimetable(m.own) || !timetable.HasSeveralRunsOn(day)
	return m
}

// isInTime reports whether a run of the schedule is not later than the own one.
func (m *runMatcher) isInTime(run *volleyv1.ScheduleRun) bool {
	switch {
	case m.isOwnSchedule && hasTimeOfTimetable(m.own):
		return state.CompareRuns(run, m.own) < 0
	case run.GetDay() == m.own.GetDay() && m.takesWholeDay:
		return true
	case run.GetTime() == 0 || !hasTimeOfTimetable(m.own):
		return run.GetDay() <= m.own.GetDay()
	}
	return state.NominalTime(run) <= m.own.GetTime()
}

// findMissingRun returns a time of the timetable after that of a run which the own run should rather have taken, or nil.
func (m *runMatcher) findMissingRun(taken *volleyv1.ScheduleRun, now time.Time) *volleyv1.ScheduleRun {
	after := time.UnixMilli(state.NominalTime(taken))
	day, err := calendar.ParseDay(taken.GetDay())
	standsForDay := err == nil && (!hasTimeOfTimetable(taken) || !m.timetable.HasSeveralRunsOn(day))
	if standsForDay {
		if runs, _ := m.timetable.RunsOn(day); len(runs) > 0 {
			after = runs[len(runs)-1].Time
		} else {
			after = m.timetable.Calendar().At(day, 0)
		}
	}
	next, err := m.timetable.Next(after)
	missing := &volleyv1.ScheduleRun{Day: next.Day.String(), Time: next.Time.UnixMilli()}
	if err != nil || next.Time.After(now) || !m.isInTime(missing) || m.isOwnSchedule && missing.Day == m.own.GetDay() {
		return nil
	}
	return missing
}

func (m *runMatcher) describeRun(run *volleyv1.ScheduleRun) string {
	if m.takesWholeDay || run.GetTime() == 0 {
		return run.GetDay()
	}
	return run.GetDay() + time.UnixMilli(state.NominalTime(run)).In(m.timetable.Calendar().Location()).Format(" 15:04:05")
}

// findJobOfSameRun returns the namesake of a job that belongs to the day and time of spec. If there is none, it returns
// newest, and WarnOfOtherRuns tells of that.
func findJobOfSameRun(st *state.State, newest *state.Job, spec *volleyv1.JobSpec) *state.Job {
	m := newRunMatcher(st, newest, spec)
	if m == nil {
		return newest
	}
	best := newest
	var bestRun *volleyv1.ScheduleRun
	for _, id := range st.JobsNamed(newest.Name()) { // oldest first, so that the last attempt wins
		j := st.Job(id)
		run := state.RunOfFiring(FiringOf(st, j.Spec))
		isLater := state.CompareRuns(run, bestRun) >= 0 || run.Day == bestRun.GetDay() && !hasTimeOfTimetable(run)
		if run.Day != "" && isLater && m.isInTime(run) && j.User == newest.User && provenance.SameProject(j.Spec, newest.Spec) {
			best, bestRun = j, run
		}
	}
	return best
}

// WarnOfOtherRuns tells of each name in spec that means a later or an older run of a schedule than it should.
func WarnOfOtherRuns(st *state.State, who Caller, spec *volleyv1.JobSpec, now time.Time) (warnings []*volleyv1.Finding) {
	for _, name := range state.ReferencedJobs(spec) {
		id, _, _, ok := LookupJobInProject(st, who, name, spec)
		if !ok || st.Job(id).Name() != name {
			continue
		}
		m := newRunMatcher(st, st.Job(id), spec)
		taken := state.RunOfFiring(FiringOf(st, st.Job(id).Spec))
		if m == nil {
			continue
		}
		missing := m.own
		if m.isInTime(taken) {
			missing = m.findMissingRun(taken, now)
		}
		if missing != nil {
			text := fmt.Sprintf("%s has no job for %s, so this run takes its job %d, which is for %s", name, m.describeRun(missing), id, m.describeRun(taken))
			warnings = append(warnings, finding.DependencyOfOtherRun.New(name, text, "job", FormatID(id)))
		}
	}
	return warnings
}

// SchedulesNamedBy returns the other schedules whose jobs a schedule names.
func SchedulesNamedBy(st *state.State, s *volleyv1.ScheduleStatus) (named []*volleyv1.ScheduleStatus) {
	for _, part := range state.SpecAndSteps(s.GetSchedule().GetSpec()) {
		for _, meaning := range part.GetNamedJobs() {
			other := findScheduleOfName(st, cmp.Or(meaning.GetUser(), s.GetUser()), meaning.GetName())
			if other != nil && state.KeyOfSchedule(other) != state.KeyOfSchedule(s) && !slices.Contains(named, other) {
				named = append(named, other)
			}
		}
	}
	return named
}

// FindQueuedRunMeant returns the run of s that another run means by the name of s, if that run is still queued.
func FindQueuedRunMeant(s *volleyv1.ScheduleStatus, own *volleyv1.Firing) (meant *volleyv1.ScheduleRun) {
	if len(s.GetQueued()) == 0 {
		return nil
	}
	m := newMatcherOfSchedule(s, own)
	if m == nil {
		return nil
	}
	for _, run := range s.GetQueued() {
		if m.isInTime(run) && state.CompareRuns(run, meant) > 0 {
			meant = run
		}
	}
	for _, run := range s.GetHistory() {
		if run.GetJob() != 0 && m.isInTime(run) && state.CompareRuns(run, meant) > 0 {
			return nil
		}
	}
	return meant
}

// findScheduleOfName returns the user's schedule that makes jobs, or steps, of a name; nil: there is none.
func findScheduleOfName(st *state.State, user, name string) *volleyv1.ScheduleStatus {
	flow := name[:max(0, strings.LastIndexByte(name, '.'))]
	return cmp.Or(st.Schedules().Get(state.ScheduleKey{User: user, Name: name}), st.Schedules().Get(state.ScheduleKey{User: user, Name: flow}))
}

// FiringOf returns the firing of a job, or of its flow. That of a job which no schedule has made has at most a day.
func FiringOf(st *state.State, spec *volleyv1.JobSpec) *volleyv1.Firing {
	if flow := st.Job(spec.GetStepOf().GetJob()); flow != nil {
		spec = flow.Spec
	}
	if spec.GetFiring() != nil {
		return spec.GetFiring()
	}
	day := spec.GetFlow().GetDay()
	for _, variable := range spec.GetEnv() {
		if variable.GetName() == sharding.DayVariable {
			day = variable.GetValue()
		}
	}
	return &volleyv1.Firing{Day: day}
}

// hasTimeOfTimetable is false for a run that was made by hand, for a day.
func hasTimeOfTimetable(run *volleyv1.ScheduleRun) bool {
	return run.GetTime() != 0 && run.GetStandsFor() == 0
}
