// SPDX-License-Identifier: Apache-2.0

package flow

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/volley-batch/volley/internal/job/calendar"
	"github.com/volley-batch/volley/internal/text"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// CheckYear plays a year of firings through a flow, and warns of days and times of steps that do not fit them.
func CheckYear(g *Graph, year *calendar.Year) (warnings []*volleyv1.Finding) {
	c := yearChecker{graph: g, year: year, forecasts: map[calendar.Day]*dayForecast{}, runDays: make([][]calendar.Day, len(g.steps))}
	for day := range year.FirstRuns {
		c.forecasts[day] = newDayForecast(g, day, succeeded|failed)
	}
	for _, i := range g.order {
		s := g.steps[i]
		c.runDays[i] = year.DaysWhere(func(day calendar.Day) bool { return year.Fires(day) && c.forecasts[day].mayRun(i) })
		warnings = finding.Append(warnings,
			c.warnOfLostDays(i),
			c.warnOfBlockedDays(i),
			c.warnOfPassedTime(i, "notBefore", s.NotBefore),
			c.warnOfPassedTime(i, "late.start", s.LateStart),
			c.warnOfPassedTime(i, "late.end", s.LateEnd),
		)
	}
	return warnings
}

// yearChecker finds the problems of steps. Its methods return a warning about step i, or nil.
type yearChecker struct {
	graph *Graph
	year  *calendar.Year
	// forecasts has the days with a firing.
	forecasts map[calendar.Day]*dayForecast
	// runDays has the days on which each step can run, for the steps checked so far.
	runDays [][]calendar.Day
}

func (c *yearChecker) isDayOfStep(i int, day calendar.Day) bool {
	isItsDay, _ := c.graph.isDayOf(c.graph.steps[i], day) // false beyond the end of the calendar
	return isItsDay
}

// warnOfLostDays is about days of the step on which the schedule does not fire.
func (c *yearChecker) warnOfLostDays(i int) *volleyv1.Finding {
	s := c.graph.steps[i]
	if len(s.Days) == 0 {
		return nil
	}
	isItsDay := func(day calendar.Day) bool { return c.isDayOfStep(i, day) }
	isOpen := func(day calendar.Day) bool {
		isClosed, _ := c.graph.Calendar.Closed(day)
		return !isClosed
	}
	written, days, missed := text.Clip(strings.Join(s.Days, ", "), 100), c.year.DaysWhere(isItsDay), c.year.MissedDays(isItsDay)
	switch {
	case !slices.ContainsFunc(days, c.year.Fires):
		message := fmt.Sprintf("step %s never runs from %s to %s: the schedule fires on none of its days (%s)", s.Name, c.year.First, c.year.Last, written)
		return finding.DaysLeftOut.NewWithRemedy(s.Name, message, "")
	case slices.ContainsFunc(missed, isOpen):
		message := fmt.Sprintf("step %s (days: %s) misses %s, when the schedule does not fire", s.Name, written, calendar.DescribeDays(missed))
		return finding.DaysLeftOut.NewWithRemedy(s.Name, message, "add these days to the schedule")
	case len(missed) > 0:
		message := fmt.Sprintf("step %s (days: %s) misses %s, when the schedule does not fire", s.Name, written, calendar.DescribeDays(missed))
		return finding.DaysLeftOut.NewWithRemedy(s.Name, message, "give the step `closed: before` or `after`, or `closed: skip` if that is meant")
	}
	return c.year.WarnOfShortMonths(s.Name, func(day calendar.Day) bool {
		isNamed, _ := c.graph.Calendar.Matches(s.days, day) // as in isDayOfStep
		return isNamed
	})
}

// warnOfBlockedDays is about days on which the step is skipped because of the days of a step before it.
func (c *yearChecker) warnOfBlockedDays(i int) *volleyv1.Finding {
	s := c.graph.steps[i]
	if slices.ContainsFunc(s.named, func(n int) bool { return len(c.runDays[n]) == 0 }) {
		return nil // that step has the warning
	}
	var blocker string
	blocked := c.year.DaysWhere(func(day calendar.Day) bool {
		f := c.forecasts[day]
		if f == nil || f.mayRun(i) || !c.isDayOfStep(i, day) {
			return false
		}
		at := slices.IndexFunc(s.operands, func(o operand) bool { return o.namesStep() && o.outcomes&skipped == 0 && f.endsOf(o) == skipped })
		// A step that follows only monthly steps is meant to be monthly too.
		if at < 0 || len(s.Days) == 0 && !slices.ContainsFunc(s.named, f.mayRun) {
			return false
		}
		blocker = cmp.Or(blocker, s.operands[at].owner)
		return true
	})
	hasFiring := func(day calendar.Day) bool { return c.year.Fires(day) && c.isDayOfStep(i, day) }
	switch {
	case len(c.runDays[i]) == 0 && len(c.year.DaysWhere(hasFiring)) > 0:
		message := fmt.Sprintf("step %s never runs from %s to %s: on none of its days can `after: %s` be true", s.Name, c.year.First, c.year.Last, text.Clip(s.After, 100))
		return finding.DaysLeftOut.NewWithRemedy(s.Name, message, "")
	case len(blocked) > 0:
		message := fmt.Sprintf("step %s is skipped whenever %s is: on %s", s.Name, blocker, calendar.DescribeDays(blocked))
		return finding.DaysLeftOut.NewWithRemedy(s.Name, message, fmt.Sprintf("write `%[1]s or %[1]s.skipped` in its `after`, or give it the same `days`", blocker))
	}
	return nil
}

// warnOfPassedTime is about a time that is over when the flow starts. `notBefore` has a purpose as long as it holds
// back some run, while a deadline must be ahead of every run.
func (c *yearChecker) warnOfPassedTime(i int, key, written string) *volleyv1.Finding {
	if written == "" || len(c.runDays[i]) == 0 {
		return nil
	}
	clock, day := c.graph.steps[i].clocks[written], c.runDays[i][0]
	start, effect := c.year.FirstRuns[day], "does not wait"
	if key == "notBefore" {
		isAhead := func(day calendar.Day) bool { return !c.graph.Calendar.At(day, clock).Before(c.year.FirstRuns[day]) }
		if slices.ContainsFunc(c.runDays[i], isAhead) {
			return nil
		}
	} else {
		run, err := c.year.Timetable.Next(c.graph.Calendar.At(day, clock).Add(-time.Millisecond))
		if err == nil && run.Day == day {
			start = run.Time
		}
		if start.Before(c.graph.Calendar.At(day, clock)) {
			return nil
		}
		effect = "is late at once"
	}
	name := c.graph.steps[i].Name
	problem := fmt.Sprintf("step %s %s: its %s, %s, has passed when the flow starts at %s", name, effect, key, written, start.Format("15:04"))
	remedy := ""
	const oneDay = calendar.Clock(24 * time.Hour)
	if clock < oneDay && c.graph.Calendar.At(day, clock+oneDay).After(start) {
		remedy = fmt.Sprintf("for the next day's %s write %q", clock, clock+oneDay)
	}
	return finding.StepTimePassed.NewWithRemedy(name, problem, remedy)
}
