// SPDX-License-Identifier: Apache-2.0

package flow

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/prototext"

	"github.com/volley-batch/volley/internal/job/calendar"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/finding/findingtest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const workdayNights = `days: "workday" at: "22:00" calendar {built_in: "de"}`

// compileYear returns a flow with the steps daily, monthly and more, and its firings from 2027 on.
func compileYear(tb testing.TB, timetable string, steps ...string) (*Graph, *calendar.Year) {
	tb.Helper()
	must := func(err error) {
		if err != nil {
			tb.Fatal(err)
		}
	}
	spec := &volleyv1.Timetable{}
	must(prototext.Unmarshal([]byte(timetable), spec))
	compiled, err := calendar.Compile(spec)
	must(err)
	year, err := calendar.NewYear(compiled, time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC))
	must(err)
	f := parseFlow(tb, slices.Concat([]string{"daily", `monthly | daily | days: "last" closed: "before"`}, steps)...)
	f.Calendar = spec.GetCalendar()
	g, err := Compile(f)
	must(err)
	return g, year
}

func TestCheckYear(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ timetable, step, want string }{
		{workdayNights, ` | days: "last"`, "misses Sun 2027-01-31, Sun 2027-02-28 and 2 more"},
		{workdayNights, ` | days: "25"`, "`closed: before`"},
		{workdayNights, ` | days: "25" closed: "after"`, ""},
		{workdayNights, ` | days: "fri" closed: "skip"`, ""},
		{workdayNights, ` | days: "mon-fri"`, ""},
		{workdayNights, ` | days: "sun"`, "never runs"},
		{workdayNights, ` | days: "31" closed: "before"`, "without a day 31, such as February 2027"},
		{workdayNights, "daily and monthly", "write `monthly or monthly.skipped`"},
		{workdayNights, "daily and monthly.rows > 0", "is skipped whenever monthly is"},
		{workdayNights, "daily and (monthly or monthly.skipped)", ""},
		{workdayNights, `daily and monthly | days: "last workday"`, ""},
		{workdayNights, "monthly", ""},
		{workdayNights, "daily and monthly.skipped", ""},
		{workdayNights, "daily.failed or monthly.failed or flow.failed", ""},
		{workdayNights, `monthly | days: "workday 1"`, "never runs"},
		{workdayNights, ` | not_before: "02:00"`, `write "26:00"`},
		{workdayNights, ` | late_end: "06:00"`, `write "30:00"`},
		{workdayNights, ` | not_before: "22:00" late_start: "26:00"`, ""},
		{`at: "22:00" calendar {day_starts: "08:00"}`, ` | not_before: "02:00" late_end: "06:00"`, ""},
		{`at: "25:00"`, ` | late_end: "23:00"`, "late at once"},
		{`every_ms: 1000`, ` | not_before: "02:00"`, ""},
		{`cron: "@hourly"`, ` | late_start: "06:30"`, "the flow starts at 07:00"},
		{`days: "mon,last workday" at: "02:00"`, ` | days: "1..7"`, ""},
		{`days: "mon,last workday" at: "02:00"`, ` | days: "15"`, "add these days to the schedule"},
	} {
		got := CheckYear(compileYear(t, tt.timetable, "x | "+tt.step))
		if len(got) != min(len(tt.want), 1) || !strings.Contains(findingtest.Lines(got...), tt.want) {
			t.Errorf("%s under %s:\n got %q\nwant %q", tt.step, tt.timetable, got, tt.want)
		}
	}
}

func TestWarningsOfTimetable(t *testing.T) {
	t.Parallel()
	for timetable, want := range map[string]string{
		`days: "last" at: "02:00" calendar {built_in: "de"}`:                "closed days: Sun 2027-01-31",
		`days: "last" at: "02:00" calendar {built_in: "de"} closed: "skip"`: "",
		`days: "mon" at: "02:00" calendar {built_in: "de"}`:                 "",
		`days: "last" at: "02:00"`:                                          "",
		`cron: "0 2 30 * *"`:                                                "without a day 30",
	} {
		_, year := compileYear(t, timetable)
		if got := year.Warnings(); len(got) != min(len(want), 1) || !strings.Contains(findingtest.Lines(got...), want) {
			t.Errorf("%s: got %q, want %q", timetable, got, want)
		}
	}
}

func TestForecastSteps(t *testing.T) {
	t.Parallel()
	g, _ := compileYear(t, workdayNights, "tidy | flow.ended", "pay | monthly.sum > 0 and event.go", "page | daily.failed", `next | not daily.failed | days: "last" closed: "after"`)
	for day, want := range map[calendar.Day]string{
		calendar.NewDay(2027, 7, 30): "[{daily false} {monthly false} {pay true} {tidy false}]",
		calendar.NewDay(2027, 7, 31): "[{daily false} {tidy false}]",
		calendar.NewDay(2027, 8, 2):  "[{daily false} {next false} {tidy false}]",
	} {
		if got := fmt.Sprint(ForecastSteps(g, day)); got != want {
			t.Errorf("%s: got %s, want %s", day, got, want)
		}
	}
}

func BenchmarkCheckYear(b *testing.B) {
	var steps []string
	for i := range MaxSteps - 2 {
		steps = append(steps, fmt.Sprintf(`s%d | daily and monthly | days: "last workday" late_end: "30:00"`, i))
	}
	g, year := compileYear(b, workdayNights, steps...)
	b.ReportAllocs()
	for b.Loop() {
		CheckYear(g, year)
	}
}

func TestKindsOfYearWarnings(t *testing.T) {
	t.Parallel()
	got := CheckYear(compileYear(t, workdayNights, `x |  | days: "25" not_before: "02:00"`))
	findingtest.WantKind(t, finding.DaysLeftOut, got...)
	findingtest.WantKind(t, finding.StepTimePassed, got...)
}
