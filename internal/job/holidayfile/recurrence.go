// SPDX-License-Identifier: Apache-2.0

package holidayfile

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/volley-batch/volley/internal/job/calendar"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

// recurrence is an RRULE of RFC 5545, as far as calendar programs write them for whole days.
type recurrence struct {
	start, until    time.Time
	frequency       string
	interval, count int
	weekStart       string
	// As written: "12", "-1", "2MO".
	months, monthDays, weekdays, positions []string
}

var (
	rulePartRE = lazyregexp.New(`^(FREQ=(YEAR|MONTH|WEEK|DAI)LY|(INTERVAL|COUNT)=[1-9]\d{0,4}|UNTIL=.+|WKST=(MO|TU|WE|TH|FR|SA|SU)|` +
		`BY(MONTH|MONTHDAY|SETPOS)=(-?\d{1,3},?)+|BYDAY=((-?\d\d?)?(MO|TU|WE|TH|FR|SA|SU),?)+|BY(HOUR|MINUTE|SECOND)=0|)$`)
	// numberPrefixRE matches plus signs and leading zeros.
	numberPrefixRE = lazyregexp.New(`([=,]-?)\+?0*(\d)`)
)

func parseRecurrence(text string, start time.Time, parseTime func(string) (time.Time, error)) (*recurrence, error) {
	parts := map[string]string{}
	for part := range strings.SplitSeq(numberPrefixRE.ReplaceAllString(strings.ToUpper(text), "$1$2"), ";") {
		if !rulePartRE.MatchString(part) {
			return nil, fmt.Errorf("%.40q is not supported; list the days one by one", part)
		}
		key, value, _ := strings.Cut(part, "=")
		parts[key] = value
	}
	if parts["FREQ"] == "" {
		return nil, fmt.Errorf("%.40q has no FREQ", text)
	}
	listOf := func(key string) []string { return strings.Fields(strings.ReplaceAll(parts[key], ",", " ")) }
	if parts["BYMONTHDAY"]+parts["BYDAY"] == "" { // what the rule leaves open is as at the start
		switch parts["FREQ"] {
		case "YEARLY":
			parts["BYMONTH"], parts["BYMONTHDAY"] = cmp.Or(parts["BYMONTH"], start.Format("1")), start.Format("2")
		case "MONTHLY":
			parts["BYMONTHDAY"] = start.Format("2")
		case "WEEKLY":
			parts["BYDAY"] = weekdayCode(start)
		}
	}
	r := &recurrence{
		start: start, frequency: parts["FREQ"], weekStart: cmp.Or(parts["WKST"], "MO"),
		months: listOf("BYMONTH"), monthDays: listOf("BYMONTHDAY"), weekdays: listOf("BYDAY"), positions: listOf("BYSETPOS"),
	}
	r.interval, _ = strconv.Atoi(cmp.Or(parts["INTERVAL"], "1")) // rulePartRE has checked both
	r.count, _ = strconv.Atoi(parts["COUNT"])
	var err error
	r.until, err = parseTime(cmp.Or(parts["UNTIL"], "99991231"))
	return r, err
}

func weekdayCode(t time.Time) string { return "SUMOTUWETHFRSA"[2*t.Weekday():][:2] }

// addDays adds the occurrences to days, which has the start.
func (r *recurrence) addDays(days map[calendar.Day]bool) {
	day := r.start
	for !r.beginsPeriod(day) {
		day = day.Add(-oneDay)
	}
	for period := 0; day.Year() <= calendar.LastYear; period++ {
		var matches []time.Time
		for first := day; day.Equal(first) || !r.beginsPeriod(day); day = day.Add(oneDay) {
			if period%r.interval == 0 && r.hasDay(day) {
				matches = append(matches, day)
			}
		}
		for i, match := range matches {
			if match.After(r.until) || len(days) == r.count {
				return
			}
			if match.After(r.start) && allowsRank(r.positions, i, len(matches)-1-i, "") {
				days[dayOf(match)] = true
			}
		}
	}
}

func (r *recurrence) beginsPeriod(day time.Time) bool {
	switch r.frequency {
	case "YEARLY":
		return day.YearDay() == 1
	case "MONTHLY":
		return day.Day() == 1
	case "WEEKLY":
		return weekdayCode(day) == r.weekStart
	}
	return true
}

func (r *recurrence) hasDay(day time.Time) bool {
	year, month, date := day.Date()
	if len(r.months) > 0 && !slices.Contains(r.months, strconv.Itoa(int(month))) {
		return false
	}
	before, after := date-1, int(calendar.NewDay(year, month+1, 0)-dayOf(day))
	if !allowsRank(r.monthDays, before, after, "") {
		return false
	}
	if r.frequency == "YEARLY" && len(r.months) == 0 {
		before, after = day.YearDay()-1, int(calendar.NewDay(year, time.December, 31)-dayOf(day))
	}
	return slices.Contains(r.weekdays, weekdayCode(day)) || allowsRank(r.weekdays, before/7, after/7, weekdayCode(day))
}

// allowsRank reports whether list is empty, or names the item that has so many others before or after it.
func allowsRank(list []string, before, after int, suffix string) bool {
	return len(list) == 0 || slices.Contains(list, strconv.Itoa(before+1)+suffix) || slices.Contains(list, strconv.Itoa(-after-1)+suffix)
}
