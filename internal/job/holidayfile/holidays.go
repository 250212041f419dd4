// SPDX-License-Identifier: Apache-2.0

package holidayfile

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/job/calendar"
	"github.com/volley-batch/volley/internal/text"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// suspectClosedDays in a row suggest a table of all days whose marks were not understood.
const suspectClosedDays = 28

type markedDay struct {
	name string
	mark dayMark
}

// holidays collects the days of a file.
type holidays struct {
	days map[calendar.Day]markedDay
	// unreadColumn is as in markRows.
	unreadColumn int
}

// addDays adds count days from first on. A workday is an exception, so it wins over a holiday of the same file.
func (h *holidays) addDays(first, count calendar.Day, name string, mark dayMark) error {
	name = text.Clip(strings.Join(strings.Fields(name), " "), maxNameBytes)
	for day := first; day < first+count; day++ {
		old, isKnown := h.days[day]
		if !isKnown || mark == markedOpen || old.mark == markedOrdinary || old.mark == mark && old.name == "" {
			h.days[day] = markedDay{name, mark}
		}
		if len(h.days) > calendar.MaxHolidays {
			return fmt.Errorf("the file has more than %d holidays", calendar.MaxHolidays)
		}
	}
	return nil
}

func (h *holidays) daysMarked(marks ...dayMark) []calendar.Day {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(h.days)), func(day calendar.Day) bool { return !slices.Contains(marks, h.days[day].mark) })
}

func (h *holidays) toList(source string) *volleyv1.HolidayList {
	list := &volleyv1.HolidayList{Source: source}
	for _, day := range h.daysMarked(markedClosed, markedUnclear) {
		list.Holidays = append(list.Holidays, &volleyv1.Holiday{Day: day.String(), Name: h.days[day].name})
	}
	for _, day := range h.daysMarked(markedOpen, markedOrdinary) {
		if h.days[day].mark == markedOpen || len(list.Holidays) == 0 && day.IsMondayToFriday() { // an empty list is invalid
			list.Workdays = append(list.Workdays, day.String())
		}
	}
	return list
}

// listWarnings names the days that are not plain holidays, so that a wrong guess is seen.
func (h *holidays) listWarnings(file string) (warnings []*volleyv1.Finding) {
	if days := h.daysMarked(markedOpen, markedOrdinary); len(days) > 0 {
		warnings = append(warnings, finding.DoubtfulHolidays.New(file, "days that it marks as workdays or short days are not holidays: "+calendar.DescribeDays(days)))
	}
	if days := h.daysMarked(markedUnclear); len(days) > 0 {
		message := fmt.Sprintf("%q is taken for a holiday (%s)", h.days[days[0]].name, calendar.DescribeDays(days))
		warnings = append(warnings, finding.DoubtfulHolidays.NewWithRemedy(file, message, `if it is none, call it "workday"`))
	}
	const advice = `to mark workdays, give a column of yes and no the header "workday" or "closed"`
	closed := h.daysMarked(markedClosed, markedUnclear)
	for i := suspectClosedDays - 1; i < len(closed); i++ {
		if first := closed[i-suspectClosedDays+1]; closed[i]-first < suspectClosedDays {
			return append(warnings, finding.DoubtfulHolidays.NewWithRemedy(file, fmt.Sprintf("it closes every day for four weeks or more from %s on", first), advice))
		}
	}
	if h.unreadColumn > 0 {
		warnings = append(warnings, finding.DoubtfulHolidays.NewWithRemedy(file, fmt.Sprintf("column %d is ignored", h.unreadColumn), advice))
	}
	return warnings
}
