// SPDX-License-Identifier: Apache-2.0

package submit

import (
	"cmp"
	"fmt"
	"time"

	"github.com/volley-batch/volley/client"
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
	case j.Spec.GetFlow() != nil:
		j.runOnceNote = describeRunOnce(j, "now")
		return nil
	}
	days, err := calendar.New(j.Schedule.GetTimetable().GetCalendar())
	if err != nil {
		return err
	}
	day, err := calendar.ParseDay(cmp.Or(j.options.Day, days.DayOf(time.Now()).String()))
	if err != nil {
		return &client.Error{Kind: client.Invalid, Msg: "--day: " + err.Error()}
	}
	j.runOnceNote = describeRunOnce(j, "now, for "+day.String())
	j.Spec, err = binding.Bind(j.Spec, binding.DayValues(day.String()))
	return err
}

func describeRunOnce(j *Job, when string) string {
	return fmt.Sprintf("%s runs once %s; to set or update its schedule: volley schedule create %s", j.Spec.GetName(), when, render.Clean(j.options.File))
}
