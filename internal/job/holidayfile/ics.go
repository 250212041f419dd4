// SPDX-License-Identifier: Apache-2.0

package holidayfile

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/volley-batch/volley/internal/job/calendar"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	oneDay = 24 * time.Hour
	// maxEventDays bounds one occurrence of an event.
	maxEventDays = 366
)

var (
	foldRE     = lazyregexp.New(`\r?\n[ \t]`)
	propertyRE = lazyregexp.New(`^([\w-]+)(?:;(?:"[^"]*"|[^":])*)?:(.*)$`)
	escapeRE   = lazyregexp.New(`\\([\\,;])`)
	durationRE = lazyregexp.New(`^\+?P(?:(\d{1,3})W)?(?:(\d{1,4})D)?(?:T(?:(\d{1,5})H)?(?:(\d{1,6})M)?(?:(\d{1,8})S)?)?$`)
	// Google's national calendars also list days such as Halloween. In every language, their
	// description has a second line on how to hide them under "Google Calendar Settings > …".
	observanceRE = lazyregexp.New(`^[^\\]{1,40}\\n[^\\<]*(\\,[^\\<]*)?Google[^<]*>`)
)

func unfold(content string) string { return foldRE.ReplaceAllString(content, "") }

// event has the values of a VEVENT by property, with commas between repeated ones.
type event map[string]string

func (e event) summary() string {
	return escapeRE.ReplaceAllString(strings.ReplaceAll(e["SUMMARY"], `\n`, " "), "$1")
}

func parseEvents(content string) ([]event, error) {
	var events []event
	var open []string // components, the innermost last
	for line := range strings.Lines(content) {
		m := propertyRE.FindStringSubmatch(strings.TrimSpace(line))
		if m == nil {
			continue
		}
		switch name, value := strings.ToUpper(m[1]), m[2]; {
		case name == "BEGIN":
			open = append(open, strings.ToUpper(value))
			if strings.EqualFold(value, "VEVENT") {
				events = append(events, event{})
			}
		case len(open) == 0:
		case name == "END":
			open = open[:len(open)-1]
		case open[len(open)-1] == "VEVENT":
			e := events[len(events)-1]
			e[name] = strings.TrimPrefix(e[name]+","+value, ",")
		}
	}
	if len(open) > 0 {
		return nil, fmt.Errorf("it is cut off within %.40q; export it again", open[len(open)-1])
	}
	return events, nil
}

// icsReader turns events into holidays. Its times are readings of a clock, kept as UTC.
type icsReader struct {
	into *holidays
	zone *time.Location
	// replaced has, by UID, the occurrences that another event moves or cancels.
	replaced map[string]string
	// partial are the names of events that cover no whole day.
	partial []string
}

func readICS(into *holidays, name, content string, zone *time.Location) (warnings []*volleyv1.Finding, err error) {
	events, err := parseEvents(content)
	if err != nil {
		return nil, err
	}
	r := icsReader{into: into, zone: zone, replaced: map[string]string{}}
	for _, e := range events {
		if id := e["RECURRENCE-ID"]; id != "" {
			r.replaced[e["UID"]] += "," + id
		}
	}
	for _, e := range events {
		if strings.EqualFold(e["STATUS"], "CANCELLED") || observanceRE.MatchString(e["DESCRIPTION"]) {
			continue
		}
		if err := r.addEvent(e); err != nil {
			return nil, fmt.Errorf("event %.60q: %w", e.summary(), err)
		}
	}
	if len(r.partial) > 0 {
		message := fmt.Sprintf("events that cover no whole day are not holidays; it has %d, such as %.60q", len(r.partial), r.partial[0])
		warnings = append(warnings, finding.DoubtfulHolidays.New(name, message))
	}
	return warnings, nil
}

func (r *icsReader) addEvent(e event) error {
	start, err := r.parseTime(e["DTSTART"])
	if err != nil {
		return fmt.Errorf("DTSTART: %w", err)
	}
	end, err := r.findEnd(e, start)
	if err != nil {
		return err
	}
	mark := markOfWords(e.summary())
	// Some programs end a whole day at 23:59.
	first, beyond := dayOf(start.Add(oneDay-time.Second)), dayOf(end.Add(time.Minute))
	switch {
	case end.Before(start):
		return errors.New("it ends before it begins")
	case beyond-first > maxEventDays:
		return errors.New("it lasts more than a year")
	case beyond <= first && mark == markedOpen && makeUpWordsRE.MatchString(e.summary()): // some calendars give the office hours
		first, beyond = dayOf(start), dayOf(start)+1
	case beyond <= first:
		r.partial = append(r.partial, e.summary())
		return nil
	}
	starts, err := r.findOccurrences(e, start)
	for day := range starts {
		err = cmp.Or(err, r.into.addDays(day+first-dayOf(start), beyond-first, e.summary(), mark))
	}
	return err
}

// findEnd returns the first moment after an event.
func (r *icsReader) findEnd(e event, start time.Time) (end time.Time, err error) {
	end = start
	if e["DTEND"] != "" {
		end, err = r.parseTime(e["DTEND"])
	} else if m := durationRE.FindStringSubmatch(e["DURATION"]); m != nil {
		for i, unit := range []time.Duration{7 * oneDay, oneDay, time.Hour, time.Minute, time.Second} {
			n, _ := strconv.Atoi(m[i+1]) // digits, or empty
			end = end.Add(time.Duration(n) * unit)
		}
	} else if e["DURATION"] != "" {
		err = fmt.Errorf("%.40q is not a duration such as P1D", e["DURATION"])
	}
	if end.Equal(start) && !strings.Contains(e["DTSTART"], "T") {
		end = end.Add(oneDay)
	}
	return end, err
}

// findOccurrences returns the days on which an event begins.
func (r *icsReader) findOccurrences(e event, start time.Time) (map[calendar.Day]bool, error) {
	days := map[calendar.Day]bool{dayOf(start): true}
	if e["RECURRENCE-ID"] != "" {
		return days, nil
	}
	if e["RRULE"] != "" {
		rule, err := parseRecurrence(e["RRULE"], start, r.parseTime)
		if err != nil {
			return nil, fmt.Errorf("RRULE: %w", err)
		}
		rule.addDays(days)
	}
	return days, cmp.Or(
		r.visitDays(e["RDATE"], func(day calendar.Day) { days[day] = true }),
		r.visitDays(e["EXDATE"]+r.replaced[e["UID"]], func(day calendar.Day) { delete(days, day) }),
	)
}

func (r *icsReader) visitDays(list string, visit func(calendar.Day)) error {
	for value := range strings.FieldsFuncSeq(list, func(c rune) bool { return c == ',' }) {
		t, err := r.parseTime(value)
		if err != nil {
			return err
		}
		visit(dayOf(t))
	}
	return nil
}

// parseTime takes a time with a TZID as it is written: a holiday has the date of its own zone.
func (r *icsReader) parseTime(value string) (time.Time, error) {
	const layout = "20060102T150405"
	value = strings.TrimSpace(value)
	if t, err := time.Parse(layout+"Z", value); err == nil {
		value = t.In(r.zone).Format(layout)
	}
	for _, layout := range []string{"20060102", layout, time.DateOnly} {
		if t, err := time.Parse(layout, value); err == nil {
			return t, nil
		}
	}
	return time.Time{}, fmt.Errorf("%.40q is not a date such as 20261228", value)
}

func dayOf(t time.Time) calendar.Day { return calendar.NewDay(t.Date()) }
