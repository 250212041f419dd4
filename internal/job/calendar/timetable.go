// SPDX-License-Identifier: Apache-2.0

package calendar

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// searchYears is how far Next looks. A leap day has a given weekday once in 40 years at worst.
	searchYears = 50
	// warningDays is how long before a calendar runs out Check warns of it.
	warningDays = 90
	// never is the moment of a run that does not come.
	never int64 = math.MaxInt64
)

// ErrEnded says that a timetable has no more runs.
var ErrEnded = errors.New("the schedule has no more runs")

// Run is one firing of a timetable.
type Run struct {
	// Time is in the calendar's zone.
	Time time.Time
	// Day is the business day. For a run that was moved it is the day it was moved to.
	Day Day
	// Reason says why the run is not on the day or at the time that the rule names; else it is empty.
	// It may hold any text of a holiday file.
	Reason string
}

// Timetable says when a schedule fires. Within it, moments are Unix milliseconds.
type Timetable struct {
	calendar *Calendar
	text     string
	days     Days
	cron     *cron // may be nil
	closed   ClosedRule
	bounds   bounds
	// It has either clocks, ascending from the start of the day, or everyMs.
	clocks  []Clock
	everyMs int64
}

// Calendar returns the calendar that the timetable counts in.
func (t *Timetable) Calendar() *Calendar { return t.calendar }

// String describes the timetable in one line, which names the zone.
func (t *Timetable) String() string { return t.text }

// Next returns the first run that is later than after. The error is ErrEnded, or
// an *Error if the answer depends on holidays that the calendar does not know.
func (t *Timetable) Next(after time.Time) (Run, error) {
	earliest := max(after.UnixMilli()+1, t.bounds.first)
	// A date's runs lie within 48 hours, in a zone that is less than a day from UTC.
	first := Day(earliest/dayMs) - 2
	return t.findRun(earliest, first, first+searchYears*366)
}

// FirstRunOn returns the first run of a business day. The error is ErrEnded if it has none.
func (t *Timetable) FirstRunOn(day Day) (Run, error) { return t.findRun(t.bounds.first, day, day) }

// RunsOn returns the runs that belong to a business day, in order.
func (t *Timetable) RunsOn(day Day) ([]Run, error) {
	var runs []Run
	for earliest := t.bounds.first; ; {
		run, err := t.findRun(earliest, day, day)
		if errors.Is(err, ErrEnded) {
			return runs, nil
		} else if err != nil {
			return nil, err
		}
		runs, earliest = append(runs, run), run.Time.UnixMilli()+1
	}
}

// TimeOfManualRun returns the time that a run stands for which is started by hand. On a day with one time, or none,
// all manual runs are the same run. On a day with several, each is a run of its own, at the present time of day.
func (t *Timetable) TimeOfManualRun(day Day, now time.Time) time.Time {
	first, err := t.FirstRunOn(day)
	if err != nil {
		return t.calendar.At(day, 0)
	}
	if _, err := t.findRun(first.Time.UnixMilli()+1, day, day); err != nil {
		return first.Time
	}
	return t.calendar.SameTimeOn(day, now)
}

// HasSeveralRunsOn reports whether the timetable has more than one time for a day.
func (t *Timetable) HasSeveralRunsOn(day Day) bool {
	run, err := t.FirstRunOn(day)
	if err == nil {
		run, err = t.Next(run.Time)
	}
	return err == nil && run.Day == day
}

// Check fails if no run follows now. The warning, if not nil, is about holidays
// that are missing for the days to come.
func (t *Timetable) Check(now time.Time) (warning *volleyv1.Finding, err error) {
	run, err := t.Next(now)
	if errors.Is(err, ErrEnded) {
		return nil, t.explainNoRun(now)
	} else if err != nil {
		return nil, err
	}
	lists := t.calendar.lists
	for _, list := range lists {
		if list.knownUntil < min(run.Day+warningDays, t.bounds.lastDay) {
			message := fmt.Sprintf("calendar %q has no holidays after %s, and the schedule stops there", list.source, list.knownUntil)
			return finding.CalendarIncomplete.New(list.source, message), nil
		}
		isSequel := slices.ContainsFunc(lists, func(other holidayList) bool { return other.knownUntil == afterAllDays && other.first < list.first })
		if year := list.first.utc().Year(); year > run.Day.utc().Year() && !isSequel {
			message := fmt.Sprintf("calendar %q has no holidays before %d, but the first run is for %s", list.source, year, run.Day)
			return finding.CalendarIncomplete.NewWithRemedy(list.source, message, ""), nil
		}
	}
	return nil, nil
}

func (t *Timetable) explainNoRun(now time.Time) error {
	alwaysOpen := *t
	alwaysOpen.closed = ClosedRule{runs: true}
	if _, err := alwaysOpen.Next(now); err == nil {
		return errors.New("it never fires: all of its days are closed; `closed: run` fires on them, `before` and `after` move the runs")
	}
	if t.bounds.lastDay != afterAllDays {
		return errors.New("it never fires: it has ended, or ends before its next run")
	}
	return fmt.Errorf("it never fires: none of its days comes in the next %d years", searchYears)
}

// findRun returns the first run from earliest on among those of the days first to last.
// If two days have a run at that moment, it belongs to the earlier one.
func (t *Timetable) findRun(earliest int64, first, last Day) (Run, error) {
	best, run, err := t.bounds.last+1, Run{}, ErrEnded
	var buffer [8]Day
	for day := max(first, t.bounds.firstDay); day <= min(last, t.bounds.lastDay); day++ {
		origins, unknown := t.appendOrigins(buffer[:0], day)
		if len(origins) == 0 {
			continue
		}
		wall := newWallClock(t.calendar.zone, day)
		for _, origin := range origins {
			if moment, note := t.findMoment(wall, day, origin, earliest); moment < best {
				run = Run{time.UnixMilli(moment).In(t.calendar.zone), day, t.explainMove(day, origin, note)}
				best, err = moment, unknown
			}
		}
		if best <= wall.first(t.calendar.dayStarts+Clock(dayLength)) {
			break
		} else if best <= t.bounds.last {
			last = min(last, run.Day+2) // they may have an earlier run than this day's 47:00
		}
	}
	if err != nil {
		return Run{}, err
	}
	return run, nil
}

// appendOrigins appends the days whose runs take place on day: itself, then the
// closed days beside it. With an error, they are those whose runs might.
func (t *Timetable) appendOrigins(origins []Day, day Day) (_ []Day, unknown error) {
	for distance := range t.closed.most + 1 {
		origin := day - distance*t.closed.step
		if !t.closed.runs {
			why, err := t.calendar.whyClosed(origin)
			if err == nil && (why == "") != (origin == day) || err != nil && len(origins) > 0 {
				break
			}
			unknown = cmp.Or(unknown, err)
		}
		if named, err := t.namesDay(origin); named || err != nil && len(origins) == 0 {
			origins, unknown = append(origins, origin), cmp.Or(unknown, err)
		}
	}
	return origins, unknown
}

// namesDay reports whether the rule has runs on a day, be it open or closed.
func (t *Timetable) namesDay(day Day) (bool, error) {
	if t.cron != nil && !t.cron.hasDay(day) {
		return false, nil
	}
	return t.calendar.Matches(t.days, day)
}

// findMoment returns the first run from earliest on that origin gives to day, whose clock is wall.
func (t *Timetable) findMoment(wall wallClock, day, origin Day, earliest int64) (moment int64, note string) {
	if t.everyMs == 0 {
		return t.findClock(wall, earliest)
	}
	// Short intervals go on in their own rhythm, or a Monday would have the runs of three days.
	if origin == day || t.everyMs <= dayMs {
		return t.findTick(wall, earliest), ""
	}
	originWall := newWallClock(t.calendar.zone, origin)
	for tick := t.findTick(originWall, t.bounds.first); tick != never; tick = t.findTick(originWall, tick+1) {
		if moved := wall.first(originWall.read(tick)); moved >= earliest {
			return moved, ""
		}
	}
	return never, ""
}

// findTick returns the first multiple of the interval from earliest on within a business day.
func (t *Timetable) findTick(wall wallClock, earliest int64) int64 {
	earliest = max(earliest, wall.first(t.calendar.dayStarts))
	tick := earliest + ((t.bounds.anchor-earliest)%t.everyMs+t.everyMs)%t.everyMs
	if tick >= wall.first(t.calendar.dayStarts+Clock(dayLength)) {
		return never
	}
	return tick
}

// findClock returns the first of a day's times from earliest on, and what daylight saving has done to it.
func (t *Timetable) findClock(wall wallClock, earliest int64) (moment int64, note string) {
	clocksFrom := func(momentOf func(Clock) int64) []Clock {
		return t.clocks[sort.Search(len(t.clocks), func(i int) bool { return momentOf(t.clocks[i]) >= earliest }):]
	}
	hourly := t.cron != nil && t.cron.hourly
	repeats := hourly || t.cron != nil && t.cron.wildcard
	clocks := clocksFrom(wall.first)
	for hourly && len(clocks) > 0 && wall.skips(clocks[0]) {
		clocks = clocks[1:]
	}
	moment = never
	if len(clocks) > 0 {
		moment = wall.first(clocks[0])
		if wall.skips(clocks[0]) {
			note = fmt.Sprintf("the clocks skip %s", clocks[0])
		} else if wall.last(clocks[0]) != moment && !repeats {
			note = fmt.Sprintf("%s comes twice; this is the first", clocks[0])
		}
	}
	if repeats && wall.after < wall.before {
		if again := clocksFrom(wall.last); len(again) > 0 {
			moment = min(moment, wall.last(again[0]))
		}
	}
	return moment, note
}

// explainMove names the day that a run was moved from, and what is closed on the way.
func (t *Timetable) explainMove(day, origin Day, note string) string {
	if origin == day {
		return note
	}
	var causes []string
	for closed := origin; closed != day; closed += t.closed.step {
		if why, _ := t.calendar.whyClosed(closed); !slices.Contains(causes, why) {
			causes = append(causes, why)
		}
	}
	if note != "" {
		causes = append(causes, note)
	}
	return "moved from " + origin.WithWeekday() + ": " + strings.Join(causes, "; ")
}
