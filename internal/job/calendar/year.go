// SPDX-License-Identifier: Apache-2.0

package calendar

import (
	"errors"
	"fmt"
	"time"

	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const daysPerYear = 366

// Year has the days on which a timetable fires, for checks before it is stored.
type Year struct {
	Timetable *Timetable
	// First and Last are less than a year apart if the timetable or its calendar ends earlier.
	First, Last Day
	// FirstRuns has the time of each day's first run.
	FirstRuns map[Day]time.Time
}

// NewYear ends a year after the next run. It includes the days until that run, which may have lost theirs. The error is that of [Timetable.Next].
func NewYear(t *Timetable, now time.Time) (*Year, error) {
	next, err := t.Next(now)
	if err != nil {
		return nil, err
	}
	y := &Year{Timetable: t, FirstRuns: map[Day]time.Time{}}
	start := t.calendar.DayOf(time.UnixMilli(max(now.UnixMilli()+1, t.bounds.first)-1)) + 1
	y.First = min(next.Day, max(start, next.Day-2*daysPerYear))
	for day := next.Day; day < next.Day+daysPerYear && day <= t.bounds.lastDay; day++ {
		run, err := t.FirstRunOn(day)
		if err == nil {
			y.FirstRuns[day] = run.Time
		} else if !errors.Is(err, ErrEnded) {
			break // Timetable.Check warns of a calendar that runs out
		}
		y.Last = day
	}
	return y, nil
}

// Fires reports whether a day has a run.
func (y *Year) Fires(day Day) bool { return !y.FirstRuns[day].IsZero() }

// DaysWhere returns days of the year in order, with a run or without.
func (y *Year) DaysWhere(holds func(Day) bool) (days []Day) {
	for day := y.First; day <= y.Last; day++ {
		if holds(day) {
			days = append(days, day)
		}
	}
	return days
}

// MissedDays returns the wanted days that have no run. Three or more in a row, as with `mon-fri` or `1..7`, are
// a period in which to run, and no dates to keep.
func (y *Year) MissedDays(isWanted func(Day) bool) []Day {
	isMiddleOfThree := func(day Day) bool { return isWanted(day-1) && isWanted(day) && isWanted(day+1) }
	return y.DaysWhere(func(day Day) bool {
		return !y.Fires(day) && isWanted(day) && !isMiddleOfThree(day-1) && !isMiddleOfThree(day) && !isMiddleOfThree(day+1)
	})
}

// WarnOfShortMonths warns of a day such as the 31st, which some months lack; nil: none is wanted. step is empty
// for the schedule itself.
func (y *Year) WarnOfShortMonths(step string, isWanted func(Day) bool) *volleyv1.Finding {
	who := "the schedule"
	if step != "" {
		who = "step " + step
	}
	for date := 29; date <= 31; date++ {
		isDate := func(day Day) bool { return day.utc().Day() == date }
		all, wanted := y.DaysWhere(isDate), y.DaysWhere(func(day Day) bool { return isDate(day) && isWanted(day) })
		ends := y.DaysWhere(func(day Day) bool { return (day+1).utc().Day() == 1 && day.utc().Day() < date && !isWanted(day) })
		if len(all) > 3 && len(wanted) == len(all) && len(ends) > 0 && !isWanted(all[0]-7) {
			message := fmt.Sprintf("%s does not run in months without a day %d, such as %s", who, date, ends[0].utc().Format("January 2006"))
			return finding.DaysLeftOut.NewWithRemedy(step, message, "for the end of each month write `days: last`")
		}
	}
	return nil
}

// Warnings tells of the dates that a monthly or yearly timetable drops without having been told to.
func (y *Year) Warnings() (warnings []*volleyv1.Finding) {
	const mostDates = 40 // a weekly job that rests on holidays surprises nobody
	isNamed := func(day Day) bool {
		named, _ := y.Timetable.namesDay(day) // false if unknown
		return named
	}
	if y.Timetable.everyMs > dayMs || len(y.DaysWhere(isNamed)) > mostDates {
		return nil
	}
	if missed := y.MissedDays(isNamed); len(missed) > 0 && y.Timetable.closed.isDefault && !y.Timetable.closed.runs {
		warnings = append(warnings, finding.DaysLeftOut.NewWithRemedy("", "the schedule leaves out its closed days: "+DescribeDays(missed),
			"write `closed: before`, `after` or `run`, or `closed: skip` if that is meant"))
	}
	return finding.Append(warnings, y.WarnOfShortMonths("", isNamed))
}

// DescribeDays names the first two of at least one day, and counts the rest.
func DescribeDays(days []Day) string {
	switch len(days) {
	case 1:
		return days[0].WithWeekday()
	case 2:
		return days[0].WithWeekday() + " and " + days[1].WithWeekday()
	}
	return fmt.Sprintf("%s, %s and %d more", days[0].WithWeekday(), days[1].WithWeekday(), len(days)-2)
}
