// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/volley-batch/volley/cmd/internal/folder"
	"github.com/volley-batch/volley/cmd/internal/submit"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func newScheduleCreateCommand(a *app) *cobra.Command {
	var from jobSource
	from.Stored = true
	c := &cobra.Command{
		Use:   "create FILE...",
		Short: "Create or replace schedules",
		Long: `Create a schedule from each job file, under the name of its job, with its files and
secrets as they are now. A schedule of that name is replaced: it keeps its history and
its queued runs, stays paused if it is, and fires no time twice.`,
		Example:           "  volley schedule create nightly.yaml\n  volley schedule create report.yaml --set schedule.every=1h",
		Args:              cobra.MinimumNArgs(1),
		ValidArgsFunction: completeFile,
		RunE:              func(cmd *cobra.Command, files []string) error { return createSchedules(cmd.Context(), a, &from, files) },
	}
	from.register(c)
	c.Flags().BoolVar(&from.Accept, "accept", false, "declare that what has changed in a map so far does not matter: its records stay done")
	return c
}

func createSchedules(ctx context.Context, a *app, from *jobSource, files []string) (err error) {
	var jobs []*submit.Job // all are read first, so that a mistake in one creates none
	defer func() {
		for _, j := range jobs {
			j.Close()
		}
	}()
	fileByName := map[string]string{}
	for _, from.File = range files {
		j, err := newLauncher(a).LoadJob(ctx, &from.Source)
		if err != nil {
			return err
		}
		jobs = append(jobs, j)
		if j.Schedule == nil {
			return usagef("%s has no schedule: add a line such as `schedule: {at: \"02:00\"}`", from.File)
		}
		if other := fileByName[j.Spec.GetName()]; other != "" {
			return usagef("%s and %s are both named %s, and one would replace the other", other, from.File, j.Spec.GetName())
		}
		fileByName[j.Spec.GetName()] = from.File
		j.AddUnstoredWarnings(checkYearAhead(from.File, j.Schedule.GetTimetable(), j.Spec.GetFlow(), time.Now())...)
	}
	if err := newLauncher(a).CheckWarnings(jobs...); err != nil {
		return err
	}
	s, err := opener(a).Open(ctx, folder.Needs{Create: true, Placement: folder.Placement{IsLocal: true, StartsMachines: true}})
	if err != nil {
		return err
	}
	defer s.CloseWithError(&err)
	hold, err := describeScheduleHold(ctx, s)
	if err != nil {
		return err
	}
	submitter := newLauncher(a).NewSubmitter(s)
	for _, j := range jobs {
		if err := newLauncher(a).PrepareJob(ctx, submitter, j); err != nil {
			return err
		}
		old, _ := s.Schedule(ctx, j.Spec.GetName()) // there may be none
		submit.CompareScheduledMaps(j, old.GetSchedule().GetSpec())
		if err := newLauncher(a).CheckWarnings(j); err != nil {
			return err
		}
		r, err := submitter.Schedule(ctx, j)
		if err != nil {
			return err
		}
		verb := "created"
		if r.GetReplaced() {
			verb = "replaced"
			if dir := old.GetSchedule().GetSpec().GetSubmitDir(); dir != "" && dir != j.Spec.GetSubmitDir() {
				verb += "; the old one was from another folder, " + render.Clean(dir)
			}
		}
		fmt.Fprintf(a.out, "schedule %s %s\n%s", j.Spec.GetName(), verb, scheduleFacts(r.GetStatus(), hold, a.outStyle()))
	}
	return nil
}

// describeScheduleHold says what all schedules of a session wait for, or returns "".
func describeScheduleHold(ctx context.Context, s *session) (string, error) {
	if !s.IsLocal() {
		return "", nil
	}
	if isHeld, err := s.HoldsSchedules(ctx); !isHeld {
		return "", err
	}
	return "nothing fires until `volley dev` runs in this directory", nil
}

// changeSchedulesCommand makes c change each schedule that it names, and print what change says of it.
func changeSchedulesCommand(a *app, c *cobra.Command, change func(ctx context.Context, s *session, name string) (string, error)) *cobra.Command {
	c.Args, c.ValidArgsFunction = cobra.MinimumNArgs(1), remoteCompleter(a, 0, offerSchedules)
	c.RunE = func(cmd *cobra.Command, names []string) error {
		return a.withSession(cmd.Context(), func(s *session) error {
			for _, name := range names {
				outcome, err := change(cmd.Context(), s, name)
				if err != nil {
					return err
				}
				fmt.Fprintf(a.out, "schedule %s %s\n", render.Clean(name), outcome)
			}
			return nil
		})
	}
	return c
}

func newSchedulePauseCommand(a *app) *cobra.Command {
	return changeSchedulesCommand(a, &cobra.Command{
		Use:   "pause NAME...",
		Short: "Keep schedules from firing",
		Long:  "Keep schedules from firing, and drop the runs that they have queued. Their jobs and a\nbackfill go on. With dependsOnPast, queued runs wait until the schedule is resumed.",
	}, func(ctx context.Context, s *session, name string) (string, error) {
		_, err := s.PauseSchedule(ctx, name, true)
		return "paused", err
	})
}

func newScheduleResumeCommand(a *app) *cobra.Command {
	return changeSchedulesCommand(a, &cobra.Command{
		Use:   "resume NAME...",
		Short: "Let paused schedules fire again",
		Long:  "Let paused schedules fire again from now on. The times of the pause are not made up\nfor: volley schedule run --from does that.",
	}, func(ctx context.Context, s *session, name string) (string, error) {
		resumed, err := s.PauseSchedule(ctx, name, false)
		return "resumed; next run: " + scheduleTime(resumed, resumed.GetNextTime()), err
	})
}

func newScheduleRmCommand(a *app) *cobra.Command {
	return changeSchedulesCommand(a, &cobra.Command{
		Use:   "rm NAME...",
		Short: "Remove schedules",
		Long:  "Remove schedules with their queued runs. The jobs that they have submitted go on.",
	}, func(ctx context.Context, s *session, name string) (string, error) {
		err := s.DeleteSchedule(ctx, name)
		if err == nil {
			err = s.RemoveDeletedFiles(ctx)
		}
		return "removed", err
	})
}

func newScheduleRunCommand(a *app) *cobra.Command {
	req := &volleyv1.RunScheduleRequest{}
	c := &cobra.Command{
		Use:   "run NAME",
		Short: "Run a schedule now, or for past days",
		Long: `Run a schedule once now, even if it is paused. Its overlap applies.

With --from, make the runs that it had or would have had on past days: a backfill of at
most 1,000 runs. The coordinator submits them in order, one at a time unless overlap is
all, and goes on after one has failed.

With --failed, continue only the runs that have failed or were refused, with the code and
secrets that the schedule has now. Steps that have succeeded do not run again.`,
		Example:           "  id=$(volley schedule run nightly -o name) && volley wait $id\n  volley schedule run nightly --day 2026-12-24\n  volley schedule run nightly --from 2026-11-01 --until 2026-11-30 --dry-run",
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: remoteCompleter(a, 1, offerSchedules),
	}
	c.Flags().StringVar(&req.Day, "day", "", "the `date` that {day} stands for (default: today)")
	c.Flags().StringVar(&req.From, "from", "", "the first `date` of a backfill")
	c.Flags().StringVar(&req.Until, "until", "", "the last `date` of the backfill (default: today)")
	c.Flags().BoolVar(&req.Failed, "failed", false, "continue the failed runs: all, or those of --day or --from")
	c.Flags().BoolVar(&req.IgnorePast, "ignore-past", false, "with dependsOnPast, start the next run although the one before has not succeeded")
	c.Flags().BoolVar(&req.Stop, "stop", false, "drop all queued runs, as those of a backfill; jobs go on")
	c.Flags().BoolVar(&req.DryRun, "dry-run", false, "list the runs, and change nothing")
	var schedule *volleyv1.ScheduleStatus
	listing := func(time.Time) render.Listing[*volleyv1.ScheduleRun] { return scheduleRunListing(schedule) }
	return listCommand(a, c, "queued runs", listing, func(ctx context.Context, s *session, args []string) (runs []*volleyv1.ScheduleRun, err error) {
		for flag, value := range map[string]string{"day": req.Day, "from": req.From, "until": req.Until} {
			if c.Flags().Changed(flag) && value == "" { // an unset variable must not run today's job
				return nil, usagef("--%s is empty", flag)
			}
		}
		req.Name = args[0]
		schedule, err = s.Schedule(ctx, req.Name)
		if err != nil {
			return nil, err
		}
		if req.GetFailed() || req.GetStop() {
			return runSchedule(ctx, a, s, req)
		}
		earlier := listEarlierRuns(ctx, s, schedule, req)
		runs, err = runSchedule(ctx, a, s, req)
		addRepeatedJobs(earlier, runs)
		return runs, err
	})
}

// runSchedule makes the call, and says what keeps its runs from starting.
func runSchedule(ctx context.Context, a *app, s *session, req *volleyv1.RunScheduleRequest) ([]*volleyv1.ScheduleRun, error) {
	runs, err := s.RunSchedule(ctx, req)
	switch {
	case err != nil:
	case req.GetFailed() && len(runs) == 0:
		fmt.Fprintln(a.err, "no failed run is left to continue")
	case req.GetDryRun():
		fmt.Fprintln(a.err, "dry run: nothing was changed")
	case req.GetStop():
		for _, run := range runs {
			run.Outcome = volleyv1.RunOutcome_RUN_OUTCOME_SKIPPED
		}
	case slices.ContainsFunc(runs, func(run *volleyv1.ScheduleRun) bool { return run.GetJob() == 0 }):
		hold, err := describeScheduleHold(ctx, s)
		for _, run := range runs {
			if run.GetJob() == 0 {
				run.Reason = cmp.Or(run.GetReason(), hold)
			}
		}
		return runs, err
	case s.LacksWorker():
		fmt.Fprintf(a.err, "no worker runs in %s: `volley wait %d` runs it\n", s.Dir(), runs[0].GetJob())
	}
	return runs, err
}
