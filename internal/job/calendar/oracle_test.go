// SPDX-License-Identifier: Apache-2.0

package calendar_test

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/job/calendar"
	"github.com/volley-batch/volley/internal/testing/longtest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// The oracle shares no code with the engine, and parses nothing: it draws the meaning of a
// rule together with its text, marks days in a table, and moves them one by one. It
// learns a zone by reading its clock every quarter of an hour.
//
// Days are indexes from oracleStart, moments and clock readings minutes from it.
const (
	firstCompared = 100
	lastCompared  = firstCompared + 30*366
	oracleDays    = lastCompared + 100
	dayMinutes    = 24 * 60
)

var oracleStart = time.Date(2010, 1, 1, 0, 0, 0, 0, time.UTC)

func timeOf(minute int) time.Time { return oracleStart.Add(time.Duration(minute) * time.Minute) }

type oracleDate struct {
	year, month, date, weekday, monthLength int
	text                                    string
}

type almanac struct {
	zone  string
	dates []oracleDate
	// By quarter of an hour: the reading at each moment, and the moments of each reading.
	readings []int
	moments  [][]int
}

func newAlmanac(zone *time.Location) *almanac {
	a := &almanac{zone: zone.String(), readings: make([]int, oracleDays*96), moments: make([][]int, (oracleDays+1)*96)}
	for day := range oracleDays {
		t := timeOf(day * dayMinutes)
		a.dates = append(a.dates, oracleDate{t.Year(), int(t.Month()), t.Day(), int(t.Weekday()), t.AddDate(0, 1, -t.Day()).Day(), t.Format(time.DateOnly)})
	}
	for quarter := 96; quarter < len(a.readings); quarter++ {
		_, offset := timeOf(quarter * 15).In(zone).Zone()
		reading := quarter*15 + offset/60
		a.readings[quarter], a.moments[reading/15] = reading, append(a.moments[reading/15], quarter*15)
	}
	return a
}

func (a *almanac) firstMoment(reading int) int {
	for a.moments[reading/15] == nil {
		reading++
	}
	return a.moments[reading/15][0] + reading%15
}

type randomRule struct {
	*almanac
	*rand.Rand
	spec                   *volleyv1.Timetable
	closed, named          [oracleDays]bool
	dayStarts, monthStarts int
	from, until            int
	clocks                 []int
	every, anchor          int
	hourly, wildcard       bool
}

func pick[T any](r *randomRule, choices ...T) T { return choices[r.IntN(len(choices))] }

func clockText(minute int) string { return fmt.Sprintf("%d:%02d", minute/60, minute%60) }

func weekdayText(weekday int) string { return time.Weekday(weekday % 7).String()[:3] }

func drawRule(a *almanac, seed int) *randomRule {
	r := &randomRule{almanac: a, Rand: rand.New(rand.NewPCG(uint64(seed), 1)), spec: &volleyv1.Timetable{}, until: oracleDays}
	r.drawCalendar()
	r.anchor = slices.IndexFunc(a.dates, func(d oracleDate) bool { return d.text == "2024-01-01" })
	if r.IntN(8) == 0 {
		r.from, r.until = firstCompared+r.IntN(999), lastCompared-r.IntN(999)
		r.spec.From, r.spec.Until, r.anchor = a.dates[r.from].text, a.dates[r.until].text, r.from
	}
	kind := r.IntN(10)
	if kind < 4 {
		r.drawCron(kind < 2)
		return r
	}
	for range pick(r, 1, 1, 2, 3) {
		r.spec.Days = append(r.spec.Days, r.drawDays())
	}
	if kind == 4 {
		r.every = pick(r, 187, 360, 1440, 1450, 2160, 10080)
		r.spec.EveryMs = int64(r.every) * 60_000
		return r
	}
	for range pick(r, 1, 1, 2, 3) {
		clock := pick(r, r.IntN(dayMinutes), 15*r.IntN(14), 1410) + pick(r, 0, 0, dayMinutes)
		r.clocks, r.spec.At = append(r.clocks, clock), append(r.spec.At, clockText(clock))
	}
	return r
}

func (r *randomRule) drawCalendar() {
	r.dayStarts, r.monthStarts = pick(r, 0, 0, 0, 90, 150, 480), pick(r, 1, 1, 21, 28)
	weekend, list := pick(r, 6, 6, 5, 2), &volleyv1.HolidayList{}
	for day := 0; day < oracleDays; day += pick(r, 1, 1, 1+r.IntN(90)) {
		r.closed[day], list.Holidays = true, append(list.Holidays, &volleyv1.Holiday{Day: r.dates[day].text})
	}
	for day, d := range r.dates {
		yearEnd := d.month == 12 && d.date >= 30 || d.month == 1 && d.date <= 2
		r.closed[day] = (r.closed[day] || yearEnd || d.weekday == weekend || d.weekday == (weekend+1)%7) && d.date != 13
	}
	r.spec.Calendar = &volleyv1.BusinessCalendar{
		Zone: r.zone, DayStarts: clockText(r.dayStarts), MonthStarts: uint32(r.monthStarts), Lists: []*volleyv1.HolidayList{list},
		Weekend: []string{weekdayText(weekend) + "-" + weekdayText(weekend+1)}, Holidays: []string{"dec 30..jan 2"}, Workdays: []string{"13"},
	}
	r.spec.Closed = pick(r, "", "skip", "run", "run", "before", "before", "after", "after")
	if r.spec.Closed == "before" || r.spec.Closed == "after" {
		r.spec.ShiftDays = pick[uint32](r, 0, 0, 1, 2, 4)
	}
}

func (r *randomRule) markDays(isNamed func(day int, d oracleDate) bool) {
	for day, d := range r.dates {
		r.named[day] = r.named[day] || isNamed(day, d)
	}
}

// markNth marks the nth day that counts in each month; from its end if n is negative.
func (r *randomRule) markNth(n, monthStarts int, counts func(day int) bool) {
	var month []int
	for day, d := range r.dates {
		if d.date == monthStarts {
			if n < 0 {
				slices.Reverse(month)
			}
			if i := max(n, -n) - 1; i < len(month) {
				r.named[month[i]] = true
			}
			month = month[:0]
		}
		if counts(day) {
			month = append(month, day)
		}
	}
}

func (r *randomRule) drawDays() string {
	weekday, n, start := r.IntN(7), 1+r.IntN(31), r.IntN(3000)
	first := r.dates[start]
	kinds := map[string]func(int) bool{
		"day":                func(int) bool { return true },
		"workday":            func(day int) bool { return !r.closed[day] },
		"closed day":         func(day int) bool { return r.closed[day] },
		weekdayText(weekday): func(day int) bool { return r.dates[day].weekday == weekday },
	}
	switch kind := pick(r, "day", "workday", "workday", "closed day", weekdayText(weekday), weekdayText(weekday)); r.IntN(9) {
	case 0:
		r.markDays(func(day int, _ oracleDate) bool { return kinds[kind](day) })
		return kind
	case 1:
		r.markDays(func(_ int, d oracleDate) bool { return d.date == n })
		return fmt.Sprint(n)
	case 2:
		r.markDays(func(day int, _ oracleDate) bool { return day >= start && day <= start+n })
		return first.text + ".." + r.dates[start+n].text
	case 3:
		for day := start; day < oracleDays; day += n {
			r.named[day] = true
		}
		return fmt.Sprintf("every %d days from %s", n, first.text)
	case 4:
		for day, months := start, 0; day < oracleDays; day++ {
			if d := r.dates[day]; d.date == first.date || d.date == d.monthLength && d.date < first.date {
				r.named[day] = r.named[day] || months%n == 0
				months++
			}
		}
		return fmt.Sprintf("every %d months from %s", n, first.text)
	case 5:
		r.markNth(-1, r.monthStarts, kinds[kind])
		return "last " + kind
	default:
		if kind != "day" && kind != "workday" {
			n = 1 + n%5
		}
		n *= pick(r, 1, -1)
		r.markNth(n, r.monthStarts, kinds[kind])
		return fmt.Sprint(kind, " ", n)
	}
}

// drawField returns a field of cron and its values.
func (r *randomRule) drawField(low, high int) (text string, has [64]bool) {
	first := low + r.IntN(high-low+1)
	last, step := first+r.IntN(high-first+1), 2+r.IntN(3)
	switch r.IntN(5) {
	case 0:
		text, first, last, step = "*", low, high, 1
	case 1:
		text, first, last = fmt.Sprint("*/", step), low, high
	case 2:
		text = fmt.Sprintf("%d-%d/%d", first, last, step)
	case 3:
		text, step = fmt.Sprintf("%d,%d", last, first), max(1, last-first)
	default:
		text, step = fmt.Sprintf("%d-%d", first, last), 1
	}
	for n := first; n <= last; n += step {
		has[n] = true
	}
	return text, has
}

func (r *randomRule) drawCronTimes() string {
	minute, hour := pick(r, 0, 15, 30, r.IntN(60)), pick(r, 0, 1, 2, 23, r.IntN(24))
	switch r.IntN(8) {
	case 0, 1:
		text, hours := r.drawField(0, 23)
		for h := range 24 {
			if hours[h] {
				r.clocks = append(r.clocks, h*60+minute)
			}
		}
		r.hourly, r.wildcard = len(r.clocks) == 24, text[0] == '*'
		return fmt.Sprint(minute, " ", text)
	case 2:
		r.clocks, r.wildcard = []int{hour * 60, hour*60 + 20, hour*60 + 40}, true
		return fmt.Sprint("*/20 ", hour)
	}
	r.clocks = []int{hour*60 + minute}
	return fmt.Sprint(minute, " ", hour)
}

func (r *randomRule) drawCron(aws bool) {
	monthText, months := r.drawField(1, 12)
	yearStep := 1
	if aws {
		dates, weekdays := r.drawAWSDays()
		yearStep = pick(r, 1, 1, 3)
		r.spec.Cron = fmt.Sprintf("cron(%s %s %s %s 2001/%d)", r.drawCronTimes(), dates, monthText, weekdays, yearStep)
	} else {
		dateText, dates := r.drawField(1, 31)
		dayText, weekdays := r.drawField(0, 7)
		weekdays[0] = weekdays[0] || weekdays[7]
		hasStar := strings.Contains(dateText+dayText, "*")
		r.markDays(func(_ int, d oracleDate) bool {
			if hasStar {
				return dates[d.date] && weekdays[d.weekday]
			}
			return dates[d.date] || weekdays[d.weekday]
		})
		r.spec.Cron = strings.Join([]string{r.drawCronTimes(), dateText, monthText, dayText}, " ")
	}
	for day, d := range r.dates {
		r.named[day] = r.named[day] && months[d.month] && (d.year-2001)%yearStep == 0
	}
}

func (r *randomRule) drawAWSDays() (dates, weekdays string) {
	weekday, n := r.IntN(7), pick(r, 1, 30, 31, 1+r.IntN(31))
	isThatWeekday := func(day int) bool { return r.dates[day].weekday == weekday }
	isMidweek := func(day int) bool { return r.dates[day].weekday%6 != 0 }
	switch r.IntN(6) {
	case 0:
		r.markNth(-n, 1, func(int) bool { return true })
		return strings.TrimSuffix(fmt.Sprint("L-", n-1), "-0"), "?"
	case 1:
		r.markNth(-1, 1, isMidweek)
		return "LW", "?"
	case 2:
		for day := 2; day < oracleDays-2; day++ {
			for _, near := range []int{day, day - 1, day + 1, day - 2, day + 2} {
				if r.dates[day].date == n && isMidweek(near) && r.dates[near].month == r.dates[day].month {
					r.named[near] = true
					break
				}
			}
		}
		return fmt.Sprint(n, "W"), "?"
	case 3:
		r.markNth(-1, 1, isThatWeekday)
		return "?", fmt.Sprint(weekday+1, "L")
	case 4:
		r.markNth(1+n%5, 1, isThatWeekday)
		return "?", fmt.Sprint(weekdayText(weekday), "#", 1+n%5)
	}
	text, has := r.drawField(1, 7)
	r.markDays(func(_ int, d oracleDate) bool { return has[d.weekday+1] })
	return "?", text
}

type oracleRun struct{ moment, day int }

func (r *randomRule) listRuns() []oracleRun {
	var runs []oracleRun
	step := map[string]int{"before": -1, "after": 1}[r.spec.Closed]
	for named := firstCompared - 40; named < lastCompared+40; named++ {
		day := named
		for left := cmp.Or(r.spec.ShiftDays, 31); step != 0 && left > 0 && r.closed[day]; left-- {
			day += step
		}
		if r.named[named] && (!r.closed[day] || r.spec.Closed == "run") && day >= r.from && day <= r.until {
			r.visitMoments(named, day, func(moment int) { runs = append(runs, oracleRun{moment, day}) })
		}
	}
	runs = slices.DeleteFunc(runs, func(run oracleRun) bool {
		return run.moment <= firstCompared*dayMinutes || run.moment > lastCompared*dayMinutes
	})
	slices.SortFunc(runs, func(a, b oracleRun) int { return cmp.Or(a.moment-b.moment, a.day-b.day) })
	return slices.CompactFunc(runs, func(a, b oracleRun) bool { return a.moment == b.moment })
}

func (r *randomRule) visitMoments(named, day int, visit func(int)) {
	for _, clock := range r.clocks {
		reading := day*dayMinutes + clock
		if clock < r.dayStarts {
			reading += dayMinutes
		}
		if !r.hourly {
			visit(r.firstMoment(reading))
		}
		if r.hourly || r.wildcard {
			for _, moment := range r.moments[reading/15] {
				visit(moment + reading%15)
			}
		}
	}
	if r.every <= dayMinutes {
		named = day
	}
	if r.every == 0 || named < r.from {
		return
	}
	startOf := func(day int) int { return r.firstMoment(day*dayMinutes + r.dayStarts) }
	for tick := startOf(named) - (startOf(named)-startOf(r.anchor))%r.every; tick < startOf(named+1); tick += r.every {
		if tick >= startOf(named) && named == day {
			visit(tick)
		} else if tick >= startOf(named) {
			visit(r.firstMoment(r.readings[tick/15] + tick%15 + (day-named)*dayMinutes))
		}
	}
}

//test:system
func TestNextEqualsBruteForce(t *testing.T) {
	t.Parallel()
	// Lord Howe changes by half an hour, Santiago at midnight, and Apia left out 2011-12-30.
	for i, name := range []string{"America/New_York", "Europe/Berlin", "Australia/Lord_Howe", "America/Santiago", "Pacific/Apia"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			zone, err := time.LoadLocation(name)
			if err != nil {
				t.Fatal(err)
			}
			a, rules, runs := newAlmanac(zone), longtest.Size(60, 2000), 0
			for n := range rules {
				runs += compareWithOracle(t, drawRule(a, n*5+i))
			}
			t.Logf("%d rules, %d runs", rules, runs)
		})
	}
}

func compareWithOracle(t *testing.T, r *randomRule) (runs int) {
	t.Helper()
	timetable, err := calendar.Compile(r.spec)
	if err != nil {
		t.Fatal(err)
	}
	after, list := timeOf(firstCompared*dayMinutes), r.listRuns()
	for _, want := range list {
		moment := timeOf(want.moment)
		starts := []time.Time{after, moment.Add(-1 - time.Duration(r.Int64N(int64(moment.Sub(after)))))}
		for _, start := range starts[:1+r.IntN(10)/9] {
			got, err := timetable.Next(start)
			if err != nil || !got.Time.Equal(moment) || int(got.Day) != int(oracleStart.Unix()/86400)+want.day {
				t.Fatalf("%s\nafter %v: got %v, %v; want %v for %s", timetable, start, got, err, moment, r.dates[want.day].text)
			}
		}
		after = moment
	}
	got, err := timetable.Next(after)
	if err == nil && !got.Time.After(timeOf(lastCompared*dayMinutes)) || err != nil && !errors.Is(err, calendar.ErrEnded) && !strings.Contains(err.Error(), "run out") {
		t.Fatalf("%s\nafter the last run, %v: got %v, %v", timetable, after, got, err)
	}
	return len(list)
}
