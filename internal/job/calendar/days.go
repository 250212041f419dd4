// SPDX-License-Identifier: Apache-2.0

package calendar

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

// maxDayTerms bounds the work for each day that a search looks at.
const maxDayTerms = 100

// dayKind is what is counted in "last fri" or "workday 3": a time.Weekday, or one of these.
type dayKind int

const (
	anyDay dayKind = iota + 7
	mondayToFriday
	workday
	closedDay
)

// bitSet holds numbers from 0 to 63.
type bitSet uint64

const allBits = ^bitSet(0)

func (s bitSet) has(n int) bool { return s>>n&1 != 0 }

// ranks picks among the days of one kind in a business month, which count from 1.
type ranks struct {
	kind               dayKind
	fromStart, fromEnd bitSet
}

// Days is a set of days that was given in words. The zero value has every day.
type Days struct {
	// dates need no calendar.
	dates []func(Day) bool
	// ranked has each kind once, so that a month is counted once for it.
	ranked []ranks
}

var (
	dayWordsRE = lazyregexp.New(`\b(work|working|business) day`)
	// "2nd last workday", "last fri", "workday -2"
	rankRE   = lazyregexp.New(`^(?:(first|second|third|fourth|fifth|[1-9]\d?(?:st|nd|rd|th)) )?(last )?(closed days?|[a-z]+)(?: (-?[1-9]\d?))?$`)
	cycleRE  = lazyregexp.New(`^every (?:([1-9]\d{0,3}) )?(day|week|month|year)s?(?: from (.+))?$`)
	dayOfRE  = lazyregexp.New(`^(?:([a-z]+) )?(\d\d?)(?:st|nd|rd|th)?(?: ([a-z]+))?$`)
	rangeRE  = lazyregexp.New(`^(.+?) ?\.\. ?(.+)$|^(.+) to (.+)$|^(.+?) ?- ?([a-z].*)$`)
	ordinals = []string{"first", "second", "third", "fourth", "fifth"}
)

// ParseDays reads days in words. Each text may have several, with commas between them.
func ParseDays(texts []string) (Days, error) {
	var days Days
	if len(texts) == 0 {
		return days, nil
	}
	terms := strings.SplitN(strings.ToLower(strings.Join(texts, ",")), ",", maxDayTerms+1)
	if len(terms) > maxDayTerms {
		return days, fmt.Errorf("it has more than %d entries; use ranges, or a holiday file", maxDayTerms)
	}
	for _, term := range terms {
		term = dayWordsRE.ReplaceAllString(strings.Join(strings.Fields(term), " "), "workday")
		if err := days.addTerm(term); err != nil {
			return Days{}, err
		}
	}
	return days, nil
}

func (d *Days) addTerm(term string) error {
	switch term {
	case "daily", "every day":
		term = "day"
	case "weekend", "weekends":
		term = "sat..sun"
	case "first", "last":
		term += " day"
	}
	if r, ok := parseRanks(term); ok {
		if i := slices.IndexFunc(d.ranked, func(other ranks) bool { return other.kind == r.kind }); i >= 0 {
			d.ranked[i].fromStart |= r.fromStart
			d.ranked[i].fromEnd |= r.fromEnd
		} else {
			d.ranked = append(d.ranked, r)
		}
		return nil
	}
	parse := parseRange
	if cycleRE.MatchString(term) {
		parse = parseCycle
	}
	matches, err := parse(term)
	d.dates = append(d.dates, matches)
	return err
}

func (d *Days) isZero() bool { return len(d.dates)+len(d.ranked) == 0 }

func parseRanks(term string) (ranks, bool) {
	m := rankRE.FindStringSubmatch(term)
	if m == nil {
		return ranks{}, false
	}
	ordinal, last, noun, number := m[1], m[2], m[3], m[4]
	r, most := ranks{}, 31
	if weekday, ok := lookupWeekday(noun); ok {
		r.kind, most = dayKind(weekday), 5
	} else if i := slices.Index([]string{"day", "weekday", "workday", "closed day"}, strings.TrimSuffix(noun, "s")); i >= 0 {
		r.kind = anyDay + dayKind(i)
	} else {
		return r, false
	}
	rank := cmp.Or(numberOrZero(number), slices.Index(ordinals, ordinal)+1, numberOrZero(strings.TrimRight(ordinal, "stndrh")))
	switch {
	case number != "" && ordinal+last != "", rank > most, -rank > most:
		return r, false
	case last != "" || rank < 0:
		r.fromEnd = 1 << max(rank, -rank, 1)
	case rank > 0:
		r.fromStart = 1 << rank
	default:
		r.fromStart = allBits
	}
	return r, true
}

// parseCycle reads "every 3 days from 2026-12-01".
func parseCycle(term string) (func(Day) bool, error) {
	m := cycleRE.FindStringSubmatch(term)
	first, err := ParseDay(m[3])
	if err != nil {
		return nil, fmt.Errorf("%.60q needs a date to count from, as in `every 3 days from 2026-12-01`", term)
	}
	unit := m[2]
	step := max(numberOrZero(m[1]), 1) * map[string]int{"day": 1, "week": 7, "month": 1, "year": 12}[unit]
	if unit == "day" || unit == "week" {
		return func(day Day) bool { return day >= first && int(day-first)%step == 0 }, nil
	}
	firstYear, firstMonth, firstDate := first.utc().Date()
	return func(day Day) bool {
		year, month, date := day.utc().Date()
		months := (year-firstYear)*12 + int(month-firstMonth)
		return months >= 0 && months%step == 0 && date == min(firstDate, daysInMonth(year, month))
	}, nil
}

// period is how often a day such as "mon", "25" or "dec 31" comes back.
type period int

const (
	notADay period = iota
	once
	weekly
	monthly
	yearly
)

// position numbers the days of a period in ascending order.
func (p period) position(day Day) int {
	switch p {
	case weekly:
		return int(day.weekday())
	case monthly:
		return day.utc().Day()
	case yearly:
		_, month, date := day.utc().Date()
		return int(month)*32 + date
	default:
		return int(day)
	}
}

func parsePosition(text string) (period, int) {
	if day, err := ParseDay(text); err == nil {
		return once, int(day)
	}
	if weekday, ok := lookupWeekday(text); ok {
		return weekly, int(weekday)
	}
	if m := dayOfRE.FindStringSubmatch(text); m != nil {
		const leapYear = 2000
		date, name := numberOrZero(m[2]), m[1]+m[3]
		if name == "" && date >= 1 && date <= 31 {
			return monthly, date
		}
		if month, ok := lookupMonth(name); ok && date >= 1 && date <= daysInMonth(leapYear, month) {
			return yearly, yearly.position(NewDay(leapYear, month, date))
		}
	}
	return notADay, 0
}

// parseRange reads a day, or a range that may wrap around: "fri-mon", "dec 29..jan 3".
// A hyphen between numbers makes no range, since 12-25 may be meant as a date.
func parseRange(term string) (func(Day) bool, error) {
	from, to := term, term
	if m := rangeRE.FindStringSubmatch(term); m != nil {
		from, to = m[1]+m[3]+m[5], m[2]+m[4]+m[6]
	}
	p, low := parsePosition(from)
	other, high := parsePosition(to)
	switch {
	case p == notADay || p != other:
		return nil, fmt.Errorf("%.60q is not a day such as mon-fri, 25, 1..7, last, last fri, workday 3, last workday, dec 31 or 2026-12-28", term)
	case low <= high:
		return func(day Day) bool { n := p.position(day); return n >= low && n <= high }, nil
	case p == once:
		return nil, fmt.Errorf("%.60q ends before it begins", term)
	}
	return func(day Day) bool { n := p.position(day); return n >= low || n <= high }, nil
}

func isMondayToFriday(day Day) bool {
	return day.weekday() != time.Saturday && day.weekday() != time.Sunday
}
