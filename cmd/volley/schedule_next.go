// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/volley-batch/volley/internal/job/calendar"
	"github.com/volley-batch/volley/internal/job/flow"
	"github.com/volley-batch/volley/internal/job/jobfile"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const maxPreviewRuns = 100_000

// schedulePreview is `volley schedule next`.
type schedulePreview struct {
	*app
	count int
	from  string
	// steps and graph are nil unless the schedule runs a flow.
	steps *volleyv1.Flow
	graph *flow.Graph
}

func newScheduleNextCommand(a *app) *cobra.Command {
	p := &schedulePreview{app: a}
	cmd := &cobra.Command{
		Use:   "next FILE|NAME",
		Short: "Show when a schedule will fire",
		Long: `Show the next runs of a job file's schedule, or of one that has been created: the time in
the schedule's zone, the business day that {day} stands for, and why a run was moved.

For a flow, STEPS lists the steps that run on each day if nothing fails. A step with "?"
depends on a value of another step. Like create, the command warns of days and times
that do not fit the next year's runs.

Only the job file and its holiday files are read, and no coordinator is needed for a file.

A schedule that never fires, or whose calendar has run out, is an error.`,
		Example: "  volley schedule next nightly.yaml\n  volley schedule next nightly -n 50 --from 2027-04-01 -o json",
		Args:    cobra.ExactArgs(1),
		RunE:    func(cmd *cobra.Command, args []string) error { return p.run(cmd.Context(), args[0]) },
	}
	cmd.ValidArgsFunction = func(cmd *cobra.Command, args []string, prefix string) ([]cobra.Completion, cobra.ShellCompDirective) {
		names, _ := remoteCompleter(a, 1, offerSchedules)(cmd, args, prefix)
		return names, cobra.ShellCompDirectiveDefault // files if no name fits
	}
	cmd.Flags().IntVarP(&p.count, "count", "n", 20, "`number` of runs to show")
	cmd.Flags().StringVar(&p.from, "from", "", "begin at this date or `time`, such as \"2027-04-01 09:00\" in the schedule's zone (default now)")
	a.outputFlag(cmd, "table", "table, json or yaml")
	return cmd
}

func (p *schedulePreview) run(ctx context.Context, source string) error {
	format, err := p.format()
	if err != nil {
		return err
	}
	if p.count < 1 || p.count > maxPreviewRuns {
		return usagef("-n must be from 1 to %d, not %d", maxPreviewRuns, p.count)
	}
	spec, err := p.loadTimetable(ctx, source)
	if err != nil {
		return err
	}
	timetable, err := calendar.Compile(spec)
	if err != nil {
		return usagef("%s: %w", source, err)
	}
	from := time.Now()
	if p.from != "" {
		if from, err = timetable.Calendar().ParseTime(p.from); err != nil {
			return usagef("--from: %w", err)
		}
	}
	runs, warning, err := p.listRuns(timetable, from.Add(-time.Nanosecond))
	if err != nil {
		return usagef("%s: %w", source, err)
	}
	p.graph, _ = flow.Compile(p.steps) // the times are worth showing without it
	if format == render.FormatJSON || format == render.FormatYAML {
		err = p.writeObjects(runs, format)
	} else {
		err = p.writeTable(runs, timetable)
	}
	p.showWarnings(checkYearAhead(source, spec, p.steps, from)...)
	p.showWarnings(warning)
	if warning == nil && len(runs) < p.count {
		fmt.Fprintln(p.err, "no runs after these")
	}
	return err
}

func (p *schedulePreview) loadTimetable(ctx context.Context, source string) (timetable *volleyv1.Timetable, err error) {
	if hasJobFileName(strings.ToLower(source)) || strings.HasPrefix(source, ".") || filepath.IsAbs(source) {
		timetable, warnings, err := jobfile.LoadTimetable(source)
		p.showWarnings(warnings...)
		if err == nil {
			p.loadSteps(source, timetable.GetCalendar())
		}
		return timetable, err
	}
	err = p.withSession(ctx, func(s *session) error {
		status, err := s.Schedule(ctx, source)
		if status.GetSchedule().GetPaused() {
			fmt.Fprintf(p.err, "%s is paused: these runs need `volley schedule resume %[1]s`\n", source)
		}
		timetable, p.steps = status.GetSchedule().GetTimetable(), status.GetSchedule().GetSpec().GetFlow()
		return err
	})
	return timetable, err
}

func (p *schedulePreview) loadSteps(file string, days *volleyv1.BusinessCalendar) {
	steps, err := jobfile.LoadFlowRules(file)
	if err != nil {
		p.showWarnings(finding.CheckIncomplete.New(file, "the steps are not shown: "+err.Error()))
	} else if steps != nil {
		p.steps, steps.Calendar = steps, days
	}
}

// listSteps returns the names of a day's steps, with a mark after those that depend on a value.
func (p *schedulePreview) listSteps(day calendar.Day, mark string) (all, conditional []string) {
	all, conditional = []string{}, []string{} // lists in JSON, also if empty
	for _, step := range flow.ForecastSteps(p.graph, day) {
		if step.IsConditional {
			conditional = append(conditional, step.Name)
			step.Name += mark
		}
		all = append(all, step.Name)
	}
	return all, conditional
}

// listRuns returns at least one run. The warning, which may be nil, is of the calendar's end.
func (p *schedulePreview) listRuns(timetable *calendar.Timetable, after time.Time) (runs []calendar.Run, warning *volleyv1.Finding, err error) {
	warning, err = timetable.Check(after)
	if err != nil {
		return nil, nil, err
	}
	for range p.count {
		run, err := timetable.Next(after)
		if errors.Is(err, calendar.ErrEnded) {
			return runs, warning, nil
		} else if err != nil {
			return runs, finding.CalendarIncomplete.NewWithRemedy("", "no runs after these: "+err.Error(), ""), nil
		}
		runs, after = append(runs, run), run.Time
	}
	return runs, warning, nil
}

func (p *schedulePreview) writeTable(runs []calendar.Run, timetable *calendar.Timetable) error {
	p.printf("%s\n", render.Clean(timetable.String()))
	table := render.Table{Header: []string{"TIME", "DAY", "REASON"}, Style: p.outStyle()}
	if p.graph != nil {
		table.Header = append(table.Header, "STEPS")
	}
	for _, run := range runs {
		cells := []string{run.Time.Format("Mon 2006-01-02 15:04:05 MST"), run.Day.String(), render.Clean(run.Reason)}
		if p.graph != nil {
			steps, _ := p.listSteps(run.Day, "?")
			cells = append(cells, cmp.Or(strings.Join(steps, ", "), "-"))
		}
		table.Add(cells...)
	}
	return table.Write(p.out)
}

func (p *schedulePreview) writeObjects(runs []calendar.Run, format render.Format) error {
	array := render.NewArray(p.out, format)
	for _, run := range runs {
		object := render.Object{
			{Name: "time", Value: run.Time.Format(time.RFC3339Nano)},
			{Name: "zone", Value: run.Time.Location().String()},
			{Name: "day", Value: run.Day.String()},
			{Name: "reason", Value: run.Reason},
		}
		if p.graph != nil {
			steps, conditional := p.listSteps(run.Day, "")
			object = append(object, render.Object{{Name: "steps", Value: steps}, {Name: "conditional_steps", Value: conditional}}...)
		}
		if err := array.Add(object); err != nil {
			return err
		}
	}
	return array.Close()
}
