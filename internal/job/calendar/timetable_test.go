// SPDX-License-Identifier: Apache-2.0

package calendar_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/prototext"

	"github.com/volley-batch/volley/internal/job/calendar"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/finding/findingtest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

var newYear2026 = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

func compile(text string) (*calendar.Timetable, error) {
	spec := &volleyv1.Timetable{}
	if err := prototext.Unmarshal([]byte(text), spec); err != nil {
		return nil, err
	}
	return calendar.Compile(spec)
}

func mustCompile(tb testing.TB, text string) *calendar.Timetable {
	tb.Helper()
	timetable, err := compile(text)
	if err != nil {
		tb.Fatalf("%s: %v", text, err)
	}
	return timetable
}

// checkRuns compares the first runs with want, which has them in layout; "end" stands for an error.
func checkRuns(t *testing.T, spec, layout, want string) {
	t.Helper()
	timetable, after := mustCompile(t, spec), newYear2026
	if strings.Contains(spec, "from:") {
		after = time.Time{}
	}
	var got []string
	for range strings.FieldsSeq(want) {
		run, err := timetable.Next(after)
		if err != nil {
			got = append(got, "end")
			break
		}
		got, after = append(got, run.Time.Format(layout)), run.Time
	}
	if strings.Join(got, " ") != want {
		t.Errorf("%s\n got %v\nwant [%s]", spec, got, want)
	}
}

func TestDaysInWords(t *testing.T) {
	t.Parallel()
	for words, want := range map[string]string{
		"Mondays, THURS": "1/1 1/5 1/8", "fri - mon": "1/2 1/3 1/4 1/5 1/9", "tues to wed": "1/6 1/7 1/13",
		"weekdays": "1/1 1/2 1/5", "weekend": "1/3 1/4 1/10", "every day": "1/1 1/2 1/3", "31st": "1/31 3/31",
		"first, last": "1/1 1/31 2/1 2/28", "30..1": "1/1 1/30 1/31 2/1 3/1", "last  Friday": "1/30 2/27",
		"second tue": "1/13 2/10", "2nd last business day": "1/29 2/26", "3rd working day": "1/5 2/4",
		"feb 29": "2/29 2/29", "3 March": "3/3", "dec 31-jan 1": "1/1 12/31", "2026/5/6": "5/6 end",
		"every 2 weeks from 2026-01-09": "1/9 1/23", "every month from 2025-12-31": "1/31 2/28 3/31", "every year from 2024-02-29": "2/28 2/28 2/29",
	} {
		checkRuns(t, fmt.Sprintf(`days:%q at:"2 PM"`, words), "1/2", want)
	}
}

func TestExpressions(t *testing.T) {
	t.Parallel()
	for expression, want := range map[string]string{
		"@Weekly":                 "1/4,00:00 1/11,00:00",
		"0 2 * FEB 7":             "2/1,02:00 2/8,02:00",
		"0 23-1 * * sat-sun":      "1/3,00:00 1/3,01:00 1/3,23:00 1/4,00:00",
		"0 2 */2 * fri":           "1/9,02:00 1/23,02:00",
		"0 2 1-31/2 * fri":        "1/1,02:00 1/2,02:00 1/3,02:00 1/5,02:00",
		"cron(5/30 8 ? * 2 *)":    "1/5,08:05 1/5,08:35",
		"cron(0 8 ? * L *)":       "1/3,08:00",
		"cron(0 8 ? * 6L *)":      "1/30,08:00",
		"cron(0 8 1W AUG ? 2026)": "8/3,08:00 end",
		"rate(5 minutes)":         "1/1,00:05 1/1,00:10",
		"rate(7 days)":            "1/5,00:00 1/12,00:00",
		"at(2026-11-20T13:00:00)": "11/20,13:00 end",
	} {
		checkRuns(t, fmt.Sprintf("cron:%q", expression), "1/2,15:04", want)
	}
	checkRuns(t, `cron:"0 9 * * *" days:"workday 3"`, "1/2", "1/5 2/4")
	checkRuns(t, `cron:"at(2026-01-03T09:00:00)" closed:"after"`, "1/2,15:04", "1/5,09:00 end")
	checkRuns(t, `every_ms:1000 from:"2026-05-01T09:00:07+09:00" until:"2026-05-01 00:00:08"`, time.TimeOnly, "00:00:07 00:00:08 end")
}

func TestDaylightSaving(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ zone, from, rule, want string }{
		{"america/new_york", "2026-03-08", `at:"2:15,2:30"`, "03:00-0400 02:15-0400"},
		{"America/New_York", "2026-03-08", `cron:"30 * * * *"`, "00:30-0500 01:30-0500 03:30-0400"},
		{"America/New_York", "2026-11-01", `cron:"30 1,2 * * *"`, "01:30-0400 02:30-0500"},
		{"America/New_York", "2026-11-01", `cron:"cron(30 0/1 * * ? *)"`, "00:30-0400 01:30-0400 01:30-0500"},
		{"Europe/Berlin", "2026-03-29", `every_ms:86400000`, "00:00+0100 01:00+0200"},
		{"Australia/Lord_Howe", "2026-10-04", `at:"2:10"`, "02:30+1100 02:10+1100"},
		{"America/Santiago", "2026-09-06", `cron:"@daily"`, "01:00-0300 00:00-0300"},
	} {
		checkRuns(t, fmt.Sprintf("%s from:%q calendar{zone:%q}", c.rule, c.from, c.zone), "15:04-0700", c.want)
	}
}

func TestJapan(t *testing.T) {
	t.Parallel()
	const japan = ` at:"2:00" calendar{zone:"Asia/Tokyo" built_in:"jp"}`
	checkRuns(t, `days:"25" closed:"before"`+japan, "2", "23 25 25 24 25 25 24 25 25 23 25 25 25 25 25 23 25 25 23 25 24 25 25 24")
	checkRuns(t, `days:"workday 3" from:"2026-05-01"`+japan, "1/2", "5/8")
	checkRuns(t, `days:"workday 3" from:"2027-05-01"`+japan, "1/2", "5/10")
	checkRuns(t, `from:"2024-12-30" at:"2:00" calendar{built_in:"JP-Bank"}`, "1/2", "12/30 1/6")
	// The years of the enthronement and of the Olympic Games, and a day between two holidays.
	for from, want := range map[string]string{
		"2019-01-01": "1/1 1/14 2/11 3/21 4/29 4/30 5/1 5/2 5/3 5/4 5/5 5/6 7/15 8/11 8/12 9/16 9/23 10/14 10/22 11/3 11/4 11/23 1/1",
		"2020-01-01": "1/1 1/13 2/11 2/23 2/24 3/20 4/29 5/3 5/4 5/5 5/6 7/23 7/24 8/10 9/21 9/22 11/3 11/23 1/1",
		"2021-01-01": "1/1 1/11 2/11 2/23 3/20 4/29 5/3 5/4 5/5 7/22 7/23 8/8 8/9 9/20 9/23 11/3 11/23 1/1",
		"2037-09-01": "9/21 9/22 9/23",
	} {
		checkRuns(t, fmt.Sprintf(`from:%q days:"closed day" closed:"run" at:"2:00" calendar{built_in:"jp" weekend:"none"}`, from), "1/2", want)
	}
}

func TestBusinessDay(t *testing.T) {
	t.Parallel()
	timetable := mustCompile(t, `days:"11" at:["2:00","9:00"] closed:"after" calendar{zone:"Asia/Tokyo" built_in:"jp" day_starts:"8:00"}`)
	c, day := timetable.Calendar(), calendar.NewDay(2026, 1, 13)
	runs, err := timetable.RunsOn(day)
	if err != nil || len(runs) != 2 {
		t.Fatal(runs, err)
	}
	const want = "{2026-01-14 02:00:00 +0900 JST 2026-01-13 moved from Sun 2026-01-11: weekend; Coming of Age Day}"
	if last := runs[1]; fmt.Sprint(last) != want || c.DayOf(last.Time) != day || !c.At(day, calendar.Clock(2*time.Hour)).Equal(last.Time) {
		t.Errorf("got %v on %v, want %s", last, c.DayOf(last.Time), want)
	}
	if runs, err := timetable.RunsOn(day - 2); len(runs) > 0 || err != nil {
		t.Errorf("the closed day has %v, %v", runs, err)
	}
}

func TestErrorsAndWarnings(t *testing.T) {
	t.Parallel()
	withFiles := func(files ...string) string {
		var lists strings.Builder
		for _, days := range files {
			fmt.Fprintf(&lists, `lists{source:"f" holidays{day:"%s"}}`, strings.ReplaceAll(days, " ", `"} holidays{day:"`))
		}
		return ` at:"2:00" calendar{` + lists.String() + "}"
	}
	for _, c := range []struct{ spec, want string }{
		{``, "at: the schedule has no times"},
		{`at:"48:00"`, `at: "48:00" is not a time`},
		{`at:"2:00" every_ms:1000`, "every: it does not go with"},
		{`at:"2:00" cron:"@daily"`, "cron: it has its own times"},
		{`every_ms:999`, "from 1s"},
		{`days:"12-25"`, `days: "12-25" is not a day`},
		{`days:"6th fri"`, "is not a day"},
		{`days:"feb 30"`, "is not a day"},
		{`days:"every 3 days"`, "needs a date"},
		{`days:"` + strings.Repeat("1,", 100) + `1"`, "more than 100"},
		{`cron:"0 0 2 * * *"`, "five fields"},
		{`cron:"CRON_TZ=UTC 0 2 * * *"`, "zone: "},
		{`cron:"@every 1h"`, "every: "},
		{`cron:"*/90 * * * *"`, "step of the minute"},
		{`cron:"cron(0 2 * * * *)"`, "must be ?"},
		{`cron:"cron(0 2 ? * 0 *)"`, "from 1 to 7"},
		{`cron:"rate(0 minutes)"`, "is not a rate"},
		{`shift_days:2`, "shift: it has no effect"},
		{`from:"2026-02-02" until:"2026-02-01"`, "is before"},
		{`calendar{zone:"Local"}`, "zone: unknown"},
		{`calendar{built_in:"japan"}`, "jp, jp-bank"},
		{`calendar{holidays:"last workday"}`, "holidays: it defines"},
		{`cron:"0 0 30 2 *" closed:"before" calendar{built_in:"jp"}`, "never fires: none of its days"},
		{`cron:"0 0 * * sun" calendar{built_in:"jp"}`, "never fires: all of its days are closed"},
		{`cron:"at(2025-01-01T00:00:00)"`, "never fires: it has ended"},
		{`cron:"@daily" from:"2100-01-01" calendar{built_in:"us"}`, "has run out"},
		{withFiles("2025-11-03"), "has run out: it has no holidays after 2025-12-31"},
		{withFiles("2025-11-03", "2025-01-01 2027-11-03"), "has run out"},
		{withFiles("2025-11-03", "2027-01-01"), "has run out"},
		{withFiles("2025-11-03", "2026-01-01", "2027-01-01"), "warning: ,<nil>"},
		{withFiles("2025-05-01 2026-01-02"), `warning: calendar "f" has no holidays after 2026-01-31`},
		{withFiles("2027-01-01"), `warning: calendar "f" has no holidays before 2027`},
		{`from:"2026-12-31" until:"2026-12-31" closed:"before"` + withFiles("2026-05-01"), "warning: ,<nil>"},
		{`from:"2026-12-30" days:"1" closed:"before"` + withFiles("2026-05-01"), "has run out"},
	} {
		var warning *volleyv1.Finding
		timetable, err := compile(c.spec)
		if err == nil {
			warning, err = timetable.Check(newYear2026)
		}
		if warning != nil {
			findingtest.WantKind(t, finding.CalendarIncomplete, warning)
		}
		if got := fmt.Sprintf("warning: %s,%v", finding.Sentence(warning), err); !strings.Contains(got, c.want) {
			t.Errorf("%s\n got %s\nwant %s", c.spec, got, c.want)
		}
	}
}

func TestLocalZone(t *testing.T) {
	dir := t.TempDir()
	link, target := filepath.Join(dir, "localtime"), filepath.Join(dir, "zoneinfo/Europe/Paris")
	if err := errors.Join(os.MkdirAll(target, 0o700), os.Symlink(target, link)); err != nil {
		t.Fatal(err)
	}
	for tz, want := range map[string]string{"": "UTC", "Asia/Tokyo": "Asia/Tokyo", ":" + link: "Europe/Paris", link + ".missing": "UTC", "JST-9": ""} {
		t.Setenv("TZ", tz)
		if got, err := calendar.LocalZone(); got != want || (err != nil) != (want == "") {
			t.Errorf("TZ=%s: got %q, %v; want %q", tz, got, err, want)
		}
	}
}

func FuzzCompile(f *testing.F) {
	f.Add("2nd last workday,dec 29..jan 3", "25:30", "", "2026-12-01 09:00", "before")
	f.Add("every 3 days from 2026-12-01", "", "*/5 22-2 L-3,15W jan-jun 5L,fri#3", "", "after")
	f.Add("", "", "cron(0/5 8 ? * 6#3 2026-2030)", "", "run")
	f.Add("mon-fri", "", "at(2026-11-20T13:00:00)", "", "")
	f.Add("", "", "rate(3 days)", "2026-01-01", "after")
	f.Fuzz(func(t *testing.T, days, at, cron, from, closed string) {
		timetable, err := calendar.Compile(&volleyv1.Timetable{
			Days: strings.FieldsFunc(days, func(r rune) bool { return r == ';' }), At: strings.Fields(at), Cron: cron, From: from, Closed: closed,
			Calendar: &volleyv1.BusinessCalendar{Zone: "Europe/Berlin", BuiltIn: []string{"de"}},
		})
		if err != nil {
			return
		}
		run, err := timetable.Next(newYear2026)
		if err != nil {
			return
		}
		if again, err := timetable.Next(run.Time.Add(-1)); err != nil || again != run || !run.Time.After(newYear2026) {
			t.Errorf("%s: first %v, but just before it %v, %v", timetable, run, again, err)
		}
	})
}

func BenchmarkCompileAndNext(b *testing.B) {
	for name, rule := range map[string]string{"minutely": `cron:"* * * * *"`, "last-workday": `days:"last workday" at:"25:30"`, "never": `cron:"0 0 30 2 *"`} {
		b.Run("rule="+name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				if _, err := mustCompile(b, rule+` calendar{zone:"America/New_York" built_in:"us"}`).Next(newYear2026); (err != nil) != (name == "never") {
					b.Fatal(err)
				}
			}
		})
	}
}
