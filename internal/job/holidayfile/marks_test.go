// SPDX-License-Identifier: Apache-2.0

package holidayfile

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/xuri/excelize/v2"
	"golang.org/x/text/encoding/simplifiedchinese"
	"golang.org/x/text/encoding/traditionalchinese"

	"github.com/volley-batch/volley/internal/text/finding"
)

func TestMarkOfWords(t *testing.T) {
	t.Parallel()
	for want, names := range map[dayMark][]string{
		markedOpen:     {"WORKDAY", "Spring Festival (make-up working day)", "Stocktaking - open", "Arbeitstag", "上班(补春节假期)", "春节（班）", "国庆节补班", "振替出勤日"},
		markedOrdinary: {"Christmas Eve (early close)", "Half-day", "closes at 13:00"},
		markedUnclear:  {"observed on the next working day", "Open;Closed", "Closed;Early close", "調整放假，於2月18日補行上班"},
		markedClosed:   {"Workers' Day", "Non-working day", "非営業日", "勤労感謝の日", "Tag der Arbeit", "停止上班", "春节调休", "不补班"},
	} {
		for _, name := range names {
			if got := markOfWords(name); got != want {
				t.Errorf("%q has the mark %d, want %d", name, got, want)
			}
		}
	}
}

// The 3rd and 4th of January 2026 are a weekend.
func TestWorkdaysInFiles(t *testing.T) {
	t.Parallel()
	const taiwan, named = "西元日期,星期,是否放假,備註\n20260101,四,2,開國紀念日\n20260102,五,0,\n20260103,六,0,\n20260104,日,2,\n", "are not holidays"
	book := excelize.NewFile()
	for cell, value := range map[string]any{"A1": "Date", "B1": "Note", "C1": "Open", "A2": "2026-01-01", "B2": "Rest", "C2": false, "A3": "2026-01-03", "C3": true} {
		if err := book.SetCellValue("Sheet1", cell, value); err != nil {
			t.Fatal(err)
		}
	}
	workbook, err := book.WriteToBuffer()
	if err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct{ name, content, closedAndOpen, warning string }{
		{"words.csv", "2026-01-01,holiday\n2026-01-02,early close\n2026-01-03,workday", "[01] [03]", named},
		{"taiwan.csv", taiwan, "[01 04] [02 03]", named},
		{"big5.csv", encode(traditionalchinese.Big5, taiwan), "[01 04] [02 03]", named},
		{"gbk.csv", encode(simplifiedchinese.GBK, "2026-01-01,元旦\n2026-01-04,补班"), "[01] [04]", named},
		{"empty cells.tsv", "date\tname\tIs Working Day\n2026-01-01\tRest\tNo\n2026-01-03\t\tYes", "[01] [03]", named},
		{"empty cells.xlsx", workbook.String(), "[01] [03]", named},
		{"weekends are no holidays.csv", "date,is_holiday\n2026-01-01,1\n2026-01-03,0\n2026-01-04,0", "[01] []", named},
		{"weekends are holidays.csv", "date,is_holiday\n2026-01-01,1\n2026-01-03,0\n2026-01-04,1", "[01 04] [03]", named},
		{"unknown column.csv", "date,paid\n2026-01-01,1\n2026-01-02,0", "[01 02] []", "column 2 is ignored"},
		{"spaces.txt", "2026-01-01 Open Day", "[01] []", `"Open Day" is taken for a holiday`},
		{"only workdays.csv", "2026-01-03,workday", "[] [03]", named},
		{"china.ics", ics("DTSTART:20260101|SUMMARY:元旦", "DTSTART:20260103|SUMMARY:上班", "DTSTART:20260104T090000|DURATION:PT9H|SUMMARY:元旦 补班", "DTSTART:20260110T090000|DURATION:PT1H|SUMMARY:Work"), "[01] [03 04]", named},
	} {
		list, warnings, err := parse(tt.name, []byte(tt.content), time.UTC)
		warning := strings.Join(finding.Sentences(warnings), "; ")
		var closed []string
		for _, holiday := range list.GetHolidays() {
			closed = append(closed, holiday.GetDay())
		}
		if got := strings.ReplaceAll(fmt.Sprint(closed, list.GetWorkdays()), "2026-01-", ""); got != tt.closedAndOpen || !strings.Contains(warning, tt.warning) {
			t.Errorf("%s: got %s, %q, %v; want %s, %q", tt.name, got, warning, err, tt.closedAndOpen, tt.warning)
		}
	}
}

func TestTableOfAllDaysWithUnknownMarks(t *testing.T) {
	t.Parallel()
	var rows []byte
	for date := range 31 {
		rows = fmt.Appendf(rows, "2026-01-%02d,%c\n", date+1, "AABBAAA"[date%7])
	}
	if got := describe("days.csv", rows); !strings.Contains(got, "closes every day") {
		t.Errorf("got %s", got)
	}
}
