// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"fmt"
	"slices"

	"github.com/volley-batch/volley/internal/job/calendar"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// trimWorkdays warns of the workdays of holiday files that another calendar closes. It drops those that are open
// anyway, so that most calendars need no new format of the journal.
func trimWorkdays(r *report, n *node, spec *volleyv1.BusinessCalendar) {
	whole, err := calendar.New(spec)
	if err != nil {
		return // checkTimetable reports it
	}
	onlyWeekend, _ := calendar.New(&volleyv1.BusinessCalendar{Weekend: spec.GetWeekend()}) // a part of a valid one
	for _, list := range spec.GetLists() {
		var overruled []calendar.Day
		list.Workdays = slices.DeleteFunc(list.Workdays, func(written string) bool {
			day, _ := calendar.ParseDay(written) // New has checked it
			if isClosed, _ := whole.Closed(day); isClosed {
				overruled = append(overruled, day)
			}
			isWeekend, _ := onlyWeekend.Closed(day)
			return !isWeekend && len(list.GetHolidays()) > 0
		})
		if len(overruled) > 0 {
			r.warn(n.location(), finding.WorkdayStaysClosed.New(list.GetSource(),
				fmt.Sprintf("workdays of %s stay closed, since they are holidays elsewhere in the schedule: %s", list.GetSource(), calendar.DescribeDays(overruled))))
		}
	}
}
