// SPDX-License-Identifier: Apache-2.0

package batchscript

import (
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/volley-batch/volley/internal/job/sbatch"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

const (
	day = 24 * time.Hour
	// maxTime is far from the overflow of a time.Duration.
	maxTime = 100 * 365 * day
)

var (
	timeLimit = lazyregexp.New(`^(\d{1,9}-)?\d{1,9}(:\d{1,9}){0,2}$`)

	delayUnits = map[string]time.Duration{"": time.Second, "second": time.Second, "minute": time.Minute, "hour": time.Hour, "day": day, "week": 7 * day}
	namedHours = strings.NewReplacer("midnight", "00:00", "elevenses", "11:00", "noon", "12:00", "fika", "15:00", "teatime", "16:00")
	beginClock = lazyregexp.New(`(?:^|[t\s-])(\d\d?:\d\d(?::\d\d)?\s*(?:[ap]m)?|\d\d?\s*[ap]m)`)

	errBegin = errors.New("want a time such as now+1hour, 16:00, tomorrow or 2030-01-20T12:34:00")
)

// parseTimeLimit reads M, M:S, H:M:S, D-H, D-H:M and D-H:M:S, and rounds up to minutes as Slurm does. No limit is 0.
func parseTimeLimit(text string) (time.Duration, error) {
	if slices.Contains([]string{"-1", "infinite", "unlimited"}, strings.ToLower(text)) {
		return 0, nil
	}
	if !timeLimit.MatchString(text) {
		return 0, errors.New("want MINUTES, MINUTES:SECONDS, HOURS:MINUTES:SECONDS or DAYS-HOURS[:MINUTES[:SECONDS]]")
	}
	seconds := sbatch.ParseTime(text)
	if seconds > int64(maxTime/time.Second) {
		return 0, errors.New("that is more than 100 years")
	}
	return time.Duration(seconds) * time.Second, nil
}

// ParseBegin reads the value of --begin in the time zone of now. A time of day that has passed means tomorrow.
func ParseBegin(text string, now time.Time) (time.Time, error) {
	text = strings.ToLower(strings.TrimSpace(text))
	if delay, found := strings.CutPrefix(text, "now"); found {
		return addDelay(now, strings.ReplaceAll(delay, " ", ""))
	}
	text = namedHours.Replace(text)
	if text == "" {
		return time.Time{}, errBegin
	}
	var clock time.Time
	if match := beginClock.FindStringSubmatch(text); match != nil {
		var err error
		if clock, err = parseAnyLayout(strings.ReplaceAll(match[1], " ", ""), "15:04", "15:04:05", "3:04pm", "3:04:05pm", "3pm"); err != nil {
			return time.Time{}, err
		}
		text = strings.TrimSpace(strings.Replace(text, match[0], "", 1))
	}
	on := func(date time.Time) time.Time {
		return time.Date(date.Year(), date.Month(), date.Day(), clock.Hour(), clock.Minute(), clock.Second(), 0, now.Location())
	}
	switch text {
	case "":
		if on(now).Before(now) {
			return on(now.AddDate(0, 0, 1)), nil
		}
		return on(now), nil
	case "today":
		return on(now), nil
	case "tomorrow":
		return on(now.AddDate(0, 0, 1)), nil
	}
	date, err := parseAnyLayout(text, "2006-01-02", "01/02/06", "01.02.06", "010206", "01/02", "01.02", "0102")
	if err != nil {
		return time.Time{}, err
	}
	if date.Year() == 0 { // the next such day
		date = date.AddDate(now.Year(), 0, 0)
		if on(date.AddDate(0, 0, 1)).Before(now) {
			date = date.AddDate(1, 0, 0)
		}
	}
	return on(date), nil
}

func parseAnyLayout(text string, layouts ...string) (time.Time, error) {
	for _, layout := range layouts {
		if parsed, err := time.Parse(layout, text); err == nil {
			return parsed, nil
		}
	}
	return time.Time{}, errBegin
}

// addDelay reads what follows "now", such as +90 or +2hours.
func addDelay(now time.Time, delay string) (time.Time, error) {
	if delay == "" {
		return now, nil
	}
	digits, unitName := cutDigits(delay[1:])
	unit := delayUnits[strings.TrimSuffix(unitName, "s")]
	sign := map[byte]time.Duration{'+': 1, '-': -1}[delay[0]]
	if unit == 0 || sign == 0 {
		return time.Time{}, errBegin
	}
	count, err := parseNumber(digits, 0, int64(maxTime/unit))
	if err != nil {
		return time.Time{}, errBegin
	}
	return now.Add(sign * time.Duration(count) * unit), nil
}
