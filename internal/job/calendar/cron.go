// SPDX-License-Identifier: Apache-2.0

package calendar

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

// cronField describes one field of an expression.
type cronField struct {
	name      string
	low, high int
	// cycle is the number of values after which a range such as fri-mon wraps around. 0: none does.
	cycle int
}

var (
	minuteField     = cronField{"minute", 0, 59, 60}
	hourField       = cronField{"hour", 0, 23, 24}
	dateField       = cronField{"day of the month", 1, 31, 31}
	monthField      = cronField{"month", 1, 12, 12}
	weekdayField    = cronField{"weekday", 0, 7, 7}
	awsWeekdayField = cronField{"weekday", 1, 7, 7}
	yearField       = cronField{"year", 1970, 2199, 0}
)

func (f cronField) parseValue(text string) (int, error) {
	if month, ok := lookupMonth(text); ok && f == monthField {
		return int(month), nil
	}
	if weekday, ok := lookupWeekday(text); ok && f.name == weekdayField.name {
		return f.low + int(weekday), nil
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < f.low || n > f.high {
		return 0, fmt.Errorf("the %s must be from %d to %d, not %.20q", f.name, f.low, f.high, text)
	}
	return n, nil
}

// parseList returns the values of a list of ranges with steps, in ascending order.
func (f cronField) parseList(text string) ([]int, error) {
	var values []int
	for item := range strings.SplitSeq(text, ",") {
		span, stepText, hasStep := strings.Cut(item, "/")
		step := 1
		if hasStep {
			step = numberOrZero(stepText)
		}
		if most := f.high - f.low + 1; step < 1 || step > most {
			return nil, fmt.Errorf("the step of the %s must be from 1 to %d, not %.20q; `every` takes any interval", f.name, most, stepText)
		}
		first, last, err := f.parseSpan(span, hasStep)
		if err != nil {
			return nil, err
		}
		for n := first; n <= last; n += step {
			if f.cycle > 0 {
				values = append(values, f.low+(n-f.low)%f.cycle)
			} else {
				values = append(values, n)
			}
		}
	}
	slices.Sort(values)
	return slices.Compact(values), nil
}

func (f cronField) parseSpan(text string, hasStep bool) (first, last int, err error) {
	if text == "*" {
		return f.low, f.high, nil
	}
	from, to, isRange := strings.Cut(text, "-")
	first, err = f.parseValue(from)
	switch {
	case err != nil || !isRange && !hasStep:
		return first, first, err
	case !isRange:
		return first, f.high, nil
	}
	last, err = f.parseValue(to)
	if last < first {
		last += f.cycle
	}
	if err == nil && last < first {
		err = fmt.Errorf("the range %.20q ends before it begins", text)
	}
	return first, last, err
}

// cron is a parsed expression.
type cron struct {
	minutes, hours, months, years []int
	dates, weekdays               []func(Day) bool
	// eitherDay: a day needs only one of dates and weekdays.
	eitherDay bool
	// hourly ones do not make up for times that the clocks skip. They and wildcard ones run
	// in both passes of an hour that comes twice.
	hourly, wildcard bool
}

// awsExpressionRE matches cron(…), rate(…) and at(…).
var awsExpressionRE = lazyregexp.New(`(?i)^\s*(cron|rate|at)\s*\(\s*(.*?)\s*\)\s*$`)

// IsAWSExpression reports whether text is cron(…), rate(…) or at(…), which AWS reads in UTC.
func IsAWSExpression(text string) bool { return awsExpressionRE.MatchString(text) }

// parseVixieCron reads five fields or a name such as @daily, in lower case.
func parseVixieCron(text string) (*cron, error) {
	named := map[string]string{
		"@yearly": "0 0 1 1 *", "@annually": "0 0 1 1 *", "@monthly": "0 0 1 * *", "@weekly": "0 0 * * 0",
		"@daily": "0 0 * * *", "@midnight": "0 0 * * *", "@hourly": "0 * * * *",
	}
	fields := strings.Fields(cmp.Or(named[text], text))
	switch {
	case strings.Contains(text, "tz="):
		return nil, errors.New(`the time zone has a key of its own, as in {cron: "0 2 * * *", zone: Asia/Tokyo}`)
	case strings.HasPrefix(text, "@every"):
		return nil, errors.New("an interval has a key of its own, as in {every: 90m}")
	case len(fields) != 5:
		return nil, fmt.Errorf("%.60q does not have the five fields minute, hour, day, month and weekday; other forms are @hourly, @daily, @weekly, @monthly, @yearly, and AWS's cron(…), rate(…) and at(…)", text)
	}
	return parseCronFields(fields, weekdayField)
}

// parseAWSCron reads what stands within cron(…), in lower case.
func parseAWSCron(text string) (*cron, error) {
	fields := strings.Fields(text)
	if len(fields) != 6 {
		return nil, fmt.Errorf("cron(…) has the six fields minute, hour, day, month, weekday and year, not %d", len(fields))
	}
	if (fields[2] == "?") == (fields[4] == "?") {
		return nil, errors.New("in cron(…) either the day of the month or the weekday must be ?, as in cron(0 2 * * ? *)")
	}
	c, err := parseCronFields(fields, awsWeekdayField)
	if err == nil && fields[5] != "*" {
		c.years, err = yearField.parseList(fields[5])
	}
	return c, err
}

func parseCronFields(fields []string, weekday cronField) (*cron, error) {
	dates, weekdays := strings.Replace(fields[2], "?", "*", 1), strings.Replace(fields[4], "?", "*", 1)
	// Vixie's cron looks only at the first character, so */2 counts as a star.
	c := &cron{eitherDay: dates[0] != '*' && weekdays[0] != '*', wildcard: fields[0][0] == '*' || fields[1][0] == '*'}
	var errs [5]error
	c.minutes, errs[0] = minuteField.parseList(fields[0])
	c.hours, errs[1] = hourField.parseList(fields[1])
	c.months, errs[3] = monthField.parseList(fields[3])
	for item := range strings.SplitSeq(dates, ",") {
		matches, err := parseCronDate(item)
		c.dates, errs[2] = append(c.dates, matches), cmp.Or(errs[2], err)
	}
	for item := range strings.SplitSeq(weekdays, ",") {
		matches, err := parseCronWeekday(item, weekday)
		c.weekdays, errs[4] = append(c.weekdays, matches), cmp.Or(errs[4], err)
	}
	c.hourly = len(c.hours) == 24
	return c, cmp.Or(errs[:]...)
}

// specialDateRE matches L, L-3, LW and 15W.
var specialDateRE = lazyregexp.New(`^(?:l(?:-([12]?\d|30))?w?|(0?[1-9]|[12]\d|3[01])w)$`)

func parseCronDate(item string) (func(Day) bool, error) {
	m := specialDateRE.FindStringSubmatch(item)
	if m == nil {
		dates, err := dateField.parseList(item)
		return func(day Day) bool { return slices.Contains(dates, day.utc().Day()) }, err
	}
	beforeLast, fixed := numberOrZero(m[1]), numberOrZero(m[2])
	return func(day Day) bool {
		year, month, date := day.utc().Date()
		length := daysInMonth(year, month)
		wanted := cmp.Or(fixed, length-beforeLast)
		if strings.HasSuffix(item, "w") && wanted >= 1 && wanted <= length {
			wanted = nearestWeekday(wanted, NewDay(year, month, wanted).weekday(), length)
		}
		return date == wanted
	}, nil
}

// nearestWeekday moves a date off the weekend without leaving its month.
func nearestWeekday(date int, weekday time.Weekday, monthLength int) int {
	switch {
	case weekday == time.Saturday && date == 1:
		return date + 2
	case weekday == time.Saturday:
		return date - 1
	case weekday == time.Sunday && date == monthLength:
		return date - 2
	case weekday == time.Sunday:
		return date + 1
	}
	return date
}

// rankedWeekdayRE matches 6L and FRI#3.
var rankedWeekdayRE = lazyregexp.New(`^(\w+)(?:l|#([1-5]))$`)

func parseCronWeekday(item string, field cronField) (func(Day) bool, error) {
	isInWeek := func(Day) bool { return true }
	switch m := rankedWeekdayRE.FindStringSubmatch(item); {
	case item == "l":
		item = "sat"
	case m != nil && m[2] == "":
		item, isInWeek = m[1], func(day Day) bool { return (day + 7).utc().Day() <= 7 }
	case m != nil:
		item, isInWeek = m[1], func(day Day) bool { return (day.utc().Day()+6)/7 == numberOrZero(m[2]) }
	}
	weekdays, err := field.parseList(item)
	return func(day Day) bool { return slices.Contains(weekdays, field.low+int(day.weekday())) && isInWeek(day) }, err
}

func (c *cron) hasDay(day Day) bool {
	year, month, _ := day.utc().Date()
	if !slices.Contains(c.months, int(month)) || c.years != nil && !slices.Contains(c.years, year) {
		return false
	}
	accepts := func(matches func(Day) bool) bool { return matches(day) }
	byDate, byWeekday := slices.ContainsFunc(c.dates, accepts), slices.ContainsFunc(c.weekdays, accepts)
	return byDate && byWeekday || c.eitherDay && (byDate || byWeekday)
}

func (c *cron) clocks() []Clock {
	clocks := make([]Clock, 0, len(c.hours)*len(c.minutes))
	for _, hour := range c.hours {
		for _, minute := range c.minutes {
			clocks = append(clocks, newClock(hour, minute, 0))
		}
	}
	return clocks
}

var rateRE = lazyregexp.New(`^([1-9]\d{0,6})\s+(minute|hour|day)s?$`)

// parseRate reads what stands within rate(…), and returns milliseconds.
func parseRate(text string) (int64, error) {
	m := rateRE.FindStringSubmatch(text)
	if m == nil {
		return 0, fmt.Errorf("%.60q is not a rate such as 5 minutes, 1 hour or 7 days", text)
	}
	unit := map[string]time.Duration{"minute": time.Minute, "hour": time.Hour, "day": dayLength}[m[2]]
	return int64(numberOrZero(m[1])) * unit.Milliseconds(), nil
}
