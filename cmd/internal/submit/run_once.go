// SPDX-License-Identifier: Apache-2.0

package submit

import (
	"cmp"
	"fmt"
	"time"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/job/binding"
	"github.com/volley-batch/volley/internal/job/calendar"
	"github.com/volley-batch/volley/internal/text/render"
)

// bindDay makes one run of a job with a schedule, unless it is to be stored. A flow has its day already.
func bindDay(j *Job) error {
	switch o := j.options; {
	case o.Stored, j.Schedule == nil && (o.Day == "" || j.Spec.GetFlow() != nil):
		return nil
	case j.Schedule == nil:
		return &client.Error{Kind: client.Invalid, Msg: "--day is for a job file with `schedule` or `steps`"}
	case o.Register:
		return &client.Error{Kind: client.Invalid, Msg: "a definition cannot have a schedule: use `volley schedule create`"}
	}
	timetable, err := calendar.Compile(j.Schedule.GetTimetable())
	if err != nil {
		return err
	}
	day, err := calendar.ParseDay(cmp.Or(j.options.Day, timetable.Calendar().DayOf(time.Now()).String()))
	if err != nil {
		return &client.Error{Kind: client.Invalid, Msg: "--day: " + err.Error()}
	}
	dates := binding.Dates{Calendar: timetable.Calendar(), Day: day, Time: timetable.TimeOfManualRun(day, time.Now())}
	if run := j.options.Run; run != nil && run.link != nil {
		dates.Time = time.UnixMilli(state.NominalTime(state.RunOfFiring(run.link.GetAttemptOf())))
	}
	if flow := j.Spec.GetFlow(); flow != nil {
		if binding.UsesTime(flow) {
			flow.Time = dates.Time.UnixMilli()
		}
		j.RunOnceNote = describeRunOnce(j, "now")
		return nil
	}
	j.RunOnceNote = describeRunOnce(j, "now, for "+day.String())
	j.Spec, err = dates.BindRun(j.Spec)
	return err
}

func describeRunOnce(j *Job, when string) string {
	return fmt.Sprintf("%s runs once %s; to set or update its schedule: volley schedule create %s", j.Spec.GetName(), when, render.Clean(j.options.File))
}
