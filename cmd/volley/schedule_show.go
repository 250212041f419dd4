// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/job/binding"
	"github.com/volley-batch/volley/internal/job/calendar"
	"github.com/volley-batch/volley/internal/job/overrides"
	"github.com/volley-batch/volley/internal/text/failure"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/finding/terminal"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func newScheduleLsCommand(a *app) *cobra.Command {
	c := &cobra.Command{
		Use:   "ls",
		Short: "List schedules",
		Long:  "List the schedules of all users with their next and last run. A FAILING one could not\nsubmit its last job, or does not know its next time.",
		Args:  cobra.NoArgs,
	}
	var hold string
	listing := func(now time.Time) render.Listing[*volleyv1.ScheduleStatus] { return scheduleListing(now, hold) }
	return listCommand(a, c, "schedules", listing, func(ctx context.Context, s *session, _ []string) ([]*volleyv1.ScheduleStatus, error) {
		list, err := s.Schedules(ctx)
		if err == nil && len(list) > 0 {
			hold, err = describeScheduleHold(ctx, s)
		}
		return list, err
	})
}

func scheduleListing(now time.Time, hold string) render.Listing[*volleyv1.ScheduleStatus] {
	type row = *volleyv1.ScheduleStatus
	reason := func(s row) string {
		own := cmp.Or(s.GetTimetableError(), render.LastScheduleRun(s).GetReason())
		if s.GetSchedule().GetPaused() {
			return own
		}
		return cmp.Or(own, hold)
	}
	return render.Listing[row]{
		Name: render.FullScheduleName,
		Columns: []render.Column[row]{
			{Name: "SCHEDULE", Cell: func(s row) string { return s.GetSchedule().GetName() }},
			{Name: "USER", Varied: true, Cell: func(s row) string { return cmp.Or(s.GetUser(), "-") }},
			{Name: "STATE", Cell: render.ScheduleState},
			{Name: "NEXT", Cell: func(s row) string { return scheduleTime(s, s.GetNextTime()) }},
			{Name: "LAST", Cell: func(s row) string { return render.Ago(render.LastScheduleRun(s).GetTime(), now) }},
			{Name: "JOB", Sparse: true, Cell: func(s row) string { return numberUnlessZero(render.LastScheduleRun(s).GetJob()) }},
			{Name: "OUTCOME", Sparse: true, Cell: func(s row) string { return scheduleRunOutcome(render.LastScheduleRun(s)) }},
			{Name: "QUEUED", Sparse: true, Right: true, Cell: func(s row) string { return numberUnlessZero(uint64(s.GetQueuedCount())) }},
			{Name: "REASON", Sparse: true, Cell: reason},
		},
	}
}

func scheduleRunListing(s *volleyv1.ScheduleStatus) render.Listing[*volleyv1.ScheduleRun] {
	type row = *volleyv1.ScheduleRun
	job := func(r row) string { return numberUnlessZero(r.GetJob()) }
	return render.Listing[row]{
		Name: func(r row) string { return cmp.Or(job(r), r.GetDay()) },
		Columns: []render.Column[row]{
			{Name: "DAY", Cell: row.GetDay},
			{Name: "TIME", Cell: func(r row) string { return scheduleTime(s, r.GetTime()) }},
			{Name: "CAUSE", Cell: func(r row) string { return enumWord(r.GetCause(), "timetable") }},
			{Name: "JOB", Sparse: true, Cell: job},
			{Name: "OUTCOME", Cell: scheduleRunOutcome},
			{Name: "REASON", Sparse: true, Cell: func(r row) string { return cmp.Or(r.GetReason(), describeAttempts(s, r)) }},
		},
	}
}

// describeAttempts tells of the other attempts of a run; "": it has had none.
func describeAttempts(s *volleyv1.ScheduleStatus, run *volleyv1.ScheduleRun) string {
	switch last, earlier := state.FindRun(s, run).GetJob(), run.GetEarlierJobs(); {
	case run.GetJob() != 0 && last > run.GetJob():
		return fmt.Sprintf("run anew as job %d", last)
	case len(earlier) > 0:
		return fmt.Sprintf("attempt %d, continues job %d", run.GetRepairs()+1, earlier[len(earlier)-1])
	case run.GetRepairs() > 0:
		return fmt.Sprintf("attempt %d", run.GetRepairs()+1)
	}
	return ""
}

func newScheduleShowCommand(a *app) *cobra.Command {
	c := &cobra.Command{
		Use:               "show NAME",
		Short:             "Describe a schedule and its last runs",
		Long:              "Describe a schedule, and list its last 30 runs: their jobs, or why they have none.",
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: remoteCompleter(a, 1, offerSchedules),
	}
	var recent *volleyv1.ListScheduleRunsResponse
	var hold string
	ask := func(ctx context.Context, s *session, args []string) (*volleyv1.ScheduleStatus, error) {
		found, err := s.Schedule(ctx, args[0])
		if err != nil {
			return nil, err
		}
		recent, _ = s.ScheduleRuns(ctx, &volleyv1.ListScheduleRunsRequest{Name: args[0], Limit: state.MaxHistoryLen}) // the history is of use without them
		_ = s.AddWarningsToRuns(ctx, recent.GetRuns())                                                                // as above
		completeCauses(ctx, s, latestCauses(recent.GetRuns())...)
		a.takeWarnings("", checkCalendar(found.GetSchedule())) // for JSON; the table has them among its facts
		hold, err = describeScheduleHold(ctx, s)
		return found, err
	}
	return showCommand(a, c, "table, json or yaml", ask, func(s *volleyv1.ScheduleStatus, _ render.Format) error {
		f := scheduleFacts(s, hold, a.outStyle())
		schedule := s.GetSchedule()
		addDescriptionFacts(f, schedule.GetSpec())
		f.add("command", "%s", commandLine(schedule.GetSpec()))
		f.add("folder", "%s", render.Clean(schedule.GetSpec().GetSubmitDir()))
		var steps []string
		for _, step := range schedule.GetSpec().GetFlow().GetSteps() {
			steps = append(steps, step.GetName())
		}
		f.add("steps", "%s", render.Truncate(render.Clean(strings.Join(steps, ", ")), 400))
		f.add("notify", "%s", render.Clean(strings.Join(receiversOfSchedule(s), ", ")))
		f.add("AWS rule", "%s", schedule.GetAws().GetJson())
		f.add("overlap", "%s", enumWord(schedule.GetOverlap(), "skip"))
		if schedule.GetDependsOnPast() {
			f.add("past", "each run waits until the one before it has succeeded")
		}
		f.add("missed", "%s", enumWord(schedule.GetMissed(), "last"))
		if ms := schedule.GetWithinMs(); ms > 0 {
			f.add("within", "%s", render.Duration(time.Duration(ms)*time.Millisecond))
		}
		f.add("created", "%s by %s", render.Time(s.GetCreatedAt()), render.Clean(cmp.Or(s.GetUser(), s.GetSubmitter().GetUser(), "an operator")))
		fmt.Fprintf(a.out, "%s  %s\n%s", a.outStyle().Bold(schedule.GetName()), render.ScheduleState(s), f)
		if len(s.GetHistory()) == 0 {
			return nil
		}
		fmt.Fprintln(a.out)
		addCausesToHistory(s, recent.GetRuns())
		addWarningsToHistory(s, recent.GetRuns())
		return printList(a, render.FormatTable, "runs", scheduleRunListing(s), render.Slice(s.GetHistory()))
	})
}

// latestCauses returns those of as many runs as a history shows.
func latestCauses(details []*volleyv1.ScheduleRunDetail) (causes []*volleyv1.Cause) {
	for _, detail := range details[:min(len(details), state.ShortHistoryLen)] {
		causes = append(causes, detail.GetJob().GetFailure())
	}
	return causes
}

// addCausesToHistory begins the reason of each failed run's row with its error.
func addCausesToHistory(s *volleyv1.ScheduleStatus, details []*volleyv1.ScheduleRunDetail) {
	for _, detail := range details {
		row := state.FindRun(s, detail.GetRun())
		if cause := detail.GetJob().GetFailure(); cause != nil && row.GetJob() == detail.GetRun().GetJob() {
			cause.Error = render.Truncate(render.Clean(cause.GetError()), 80)
			row.Reason = strings.TrimSuffix(failure.CauseLine(cause)+"; "+describeAttempts(s, row), "; ")
		}
	}
}

// addWarningsToHistory puts the first warning of each run's job into the reason of its row.
func addWarningsToHistory(s *volleyv1.ScheduleStatus, details []*volleyv1.ScheduleRunDetail) {
	for _, detail := range details {
		warnings := slices.DeleteFunc(detail.GetJob().GetWarnings(), func(f *volleyv1.Finding) bool { return f.GetSeverity() == finding.Info })
		row := state.FindRun(s, detail.GetRun())
		if len(warnings) == 0 || row == nil || row.GetJob() != detail.GetRun().GetJob() {
			continue
		}
		text := render.Plural(len(warnings), "warning") + ": " + render.Truncate(terminal.FormatWithoutLabel(warnings[0], render.Style{}), 80)
		row.Reason = strings.TrimPrefix(cmp.Or(row.GetReason(), describeAttempts(s, row))+"; "+text, "; ")
	}
}

// scheduleFacts says when a schedule fires next, and with which files and records. hold is from describeScheduleHold.
func scheduleFacts(s *volleyv1.ScheduleStatus, hold string, style render.Style) *facts {
	f, spec := &facts{style: style}, s.GetSchedule().GetSpec()
	addNextRunFacts(f, s)
	f.add("held", "%s", hold)
	f.add("cannot fire", "%s", render.Clean(s.GetTimetableError()))
	if runs := s.GetQueued(); len(runs) > 0 {
		f.add("queued", "%s, from %s to %s", render.Plural(len(runs), "run"), runs[0].GetDay(), runs[len(runs)-1].GetDay())
		f.add("", "%s", render.Clean(runs[0].GetReason()))
	}
	f.add("flags", "%s", render.Clean(strings.Join(overrides.Flags(spec.GetOverrides()), " ")))
	addNamedJobFacts(f, spec)
	var copied []*volleyv1.Input
	hasMap, hasIncrementalMap := false, false
	hasIncrementalCrawl := false
	for _, step := range slices.Concat([]*volleyv1.FlowStep{{Spec: spec}}, spec.GetFlow().GetSteps()) {
		if m := step.GetSpec().GetSpace().GetMap(); m != nil {
			isDaily := step.GetNoReuse() || m.GetEachDay() || binding.ChangesDaily(step.GetSpec())
			hasMap, hasIncrementalMap = true, hasIncrementalMap || !isDaily
			hasIncrementalCrawl = hasIncrementalCrawl || (!isDaily && m.GetGrow().GetIncremental())
		}
		if step.GetSpec().GetWorkdir() == "" {
			copied = append(copied, step.GetSpec().GetInputs()...)
		}
	}
	copied = slices.DeleteFunc(copied, func(in *volleyv1.Input) bool { return in.GetExternal() != "" })
	if len(copied) > 0 {
		f.add("files", "a snapshot of %s; after a change, create the schedule again", inputNames(copied))
	}
	switch reuses := s.GetSchedule().GetReuseRecords(); {
	case hasIncrementalCrawl && reuses:
		f.add("records", `read anew for each run, which leaves out those that are done, unless their rows have "reuse": false`)
	case hasIncrementalMap && reuses:
		f.add("records", "read anew for each run, which leaves out those that are done; with `map.eachDay: true`, each day runs all")
	case hasMap && reuses:
		f.add("records", "read anew for each run; each day runs all of its records")
	case hasMap:
		f.add("records", "read anew for each run, which runs all of them")
	}
	return f
}

// addNamedJobFacts says whose jobs the names in a schedule mean.
func addNamedJobFacts(f *facts, spec *volleyv1.JobSpec) {
	var lines []string
	for _, part := range state.SpecAndSteps(spec) {
		for _, named := range part.GetNamedJobs() {
			line := "the newest job " + named.GetName()
			if named.GetUser() != "" {
				line += " of " + named.GetUser()
			}
			lines = append(lines, line+" from "+named.GetSubmitDir())
		}
	}
	slices.Sort(lines)
	for _, line := range slices.Compact(lines) {
		f.add("needs", "%s", render.Clean(line))
	}
	if len(lines) > 0 {
		f.add("", "the name of a schedule means its last run up to the day and time of this one")
	}
}

func addNextRunFacts(f *facts, s *volleyv1.ScheduleStatus) {
	timetable, err := calendar.Compile(s.GetSchedule().GetTimetable())
	if err != nil { // the coordinator may know zones and calendars that this program lacks
		f.add("next", "%s", scheduleTime(s, s.GetNextTime()))
		return
	}
	f.add("when", "%s", render.Clean(timetable.String()))
	f.addWarnings(checkCalendar(s.GetSchedule()))
	if s.GetSchedule().GetPaused() {
		f.add("next", "none until `volley schedule resume %s`", s.GetSchedule().GetName())
	}
	run := calendar.Run{Time: time.UnixMilli(s.GetNextTime() - 1)}
	for _, label := range []string{"next", "", ""} {
		run, err = timetable.Next(run.Time)
		if err != nil || s.GetNextTime() == 0 {
			return
		}
		text := scheduleTime(s, run.Time.UnixMilli())
		if run.Day.String() != run.Time.Format(time.DateOnly) {
			text += ", for " + run.Day.String()
		}
		f.add(label, "%s", strings.TrimSuffix(text+", "+render.Clean(run.Reason), ", "))
	}
}

// scheduleTime writes Unix milliseconds in the zone of the schedule.
func scheduleTime(s *volleyv1.ScheduleStatus, ms int64) string {
	if ms == 0 {
		return "-"
	}
	at := time.UnixMilli(ms)
	if c, err := calendar.New(&volleyv1.BusinessCalendar{Zone: s.GetSchedule().GetTimetable().GetCalendar().GetZone()}); err == nil {
		at = at.In(c.Location())
	}
	return at.Format("Mon 2006-01-02 15:04:05 MST")
}

func scheduleRunOutcome(r *volleyv1.ScheduleRun) string {
	switch {
	case r == nil:
		return ""
	case r.GetJobState() != volleyv1.JobState_JOB_STATE_UNSPECIFIED:
		return render.Enum(r.GetJobState())
	case r.GetRepeats() > 0:
		return fmt.Sprintf("%s, and %s before", render.Enum(r.GetOutcome()), render.Count(r.GetRepeats()))
	}
	return render.Enum(r.GetOutcome())
}

func enumWord(value protoreflect.Enum, ifUnset string) string {
	if value.Number() == 0 {
		return ifUnset
	}
	return strings.ToLower(render.Enum(value))
}

func numberUnlessZero(n uint64) string {
	if n == 0 {
		return ""
	}
	return strconv.FormatUint(n, 10)
}

// offerSchedules offers names, and USER/NAME once a slash is typed.
func offerSchedules(ctx context.Context, s *session, args []string, prefix string) (names []cobra.Completion, _ error) {
	list, err := s.Schedules(ctx)
	for _, one := range list {
		name := one.GetSchedule().GetName()
		if strings.Contains(prefix, "/") {
			name = render.FullScheduleName(one)
		}
		if strings.HasPrefix(name, prefix) && !slices.Contains(args, name) {
			names = append(names, name)
		}
	}
	return names, err
}

// checkCalendar warns if the holidays run out. If the schedule cannot fire at all, its state says so.
func checkCalendar(schedule *volleyv1.Schedule) []*volleyv1.Finding {
	timetable, err := calendar.Compile(schedule.GetTimetable())
	if err != nil {
		return nil
	}
	warning, _ := timetable.Check(time.Now())
	return finding.ApplyRules(schedule.GetSpec().GetWarningRules(), finding.Append(nil, warning))
}

// receiversOfSchedule returns those that its job or one of its steps names, sorted.
func receiversOfSchedule(s *volleyv1.ScheduleStatus) (names []string) {
	spec := s.GetSchedule().GetSpec()
	for _, step := range slices.Concat([]*volleyv1.FlowStep{{Spec: spec}}, spec.GetFlow().GetSteps()) {
		for _, ask := range step.GetSpec().GetNotify() {
			names = append(names, ask.GetTo())
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
