// SPDX-License-Identifier: Apache-2.0

package holidayfile

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/xuri/excelize/v2"
	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/japanese"
	"golang.org/x/text/encoding/unicode"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/job/calendar"
	"github.com/volley-batch/volley/internal/text/finding"
)

func encode(e encoding.Encoding, text string) string {
	encoded, _ := e.NewEncoder().String(text) // a failure shows as a wrong result
	return encoded
}

// ics makes a file of events that have | between their lines.
func ics(events ...string) string {
	const head = "BEGIN:VCALENDAR|BEGIN:VTIMEZONE|BEGIN:STANDARD|DTSTART:16010101T000000|END:STANDARD|END:VTIMEZONE|BEGIN:VEVENT|"
	return strings.ReplaceAll(head+strings.Join(events, "|END:VEVENT|BEGIN:VEVENT|")+"|END:VEVENT|END:VCALENDAR|", "|", "\r\n")
}

var utf16 = unicode.UTF16(unicode.LittleEndian, unicode.UseBOM)

// In want, the year 2026 is left out. Of an error it has the beginning.
var files = []struct{ name, content, want string }{
	{"Cabinet Office", encode(japanese.ShiftJIS, "国民の祝日・休日月日,国民の祝日・休日名称\r\n2026/1/1,元日\r\n2026/1/12,成人の日\r\n"), "01-01元日 01-12成人の日"},
	{"UTF-16", encode(utf16, "Neujahr\t2026-01-01\r\n"), "01-01Neujahr"},
	{"Windows", "sep=;\r\nCong\xe9s 2026\r\n;\r\n01.05.2026;F\xeate, travail\r\n14.07.2026\r\n", "05-01Fête, travail 07-14"},
	{"BOM and comments", "\ufeff2026-01-02\n\n# more\n20260101\n2026-01-02", "01-01 01-02"},
	{"month first", "Name,Date\nA,7/4/2026\nB,12/25/2026 12:00:00 AM", "07-04A 12-25B"},
	{"words", "\"Thursday, January 1st, 2026\"\n2 FEB 2026\n3-Mar-26\n２０２６年４月４日（土）\nSept. 5 2026\n2026-10-06T00:00:00Z", "01-01 02-02 03-03 04-04 09-05 10-06"},
	{"spaces", "2026-01-01 New Year", "01-01New Year"},
	{"ambiguous", "1/1/2026\n\n1/5/2026", `error: line 3: "1/5/2026" may be 05-01 or 01-05`},
	{"both orders", "13/1/2026\n1/14/2026", "error: line 2: cannot read"},
	{"bad first date", "2026-02-30,a\n2026-03-01,b", "error: line 1: cannot read"},
	{"short year", "26/1/2", "error: line 1: cannot read"},
	{"no date", "2026-01-01,a\nTBD,b", "error: line 2 has no date"},
	{"range", "2026-01-01,2026-01-03", "error: line 1 has several dates"},
	{"open quote", "2026-01-01,\"a\n2026-01-02,b\n", "error: line 1 has several dates"},
	{"no header", "2026-01-01..03,a\n2026-05-01,b", "error: line 1 has no date"},
	{"empty", "", "error: it has no holidays"},

	{"fold in a character", ics("DTSTART;VALUE=DATE:20260101|SUMMARY;ALTREP=\"a:b\":\xe5\x85| \x83日\\, x|BEGIN:VALARM|SUMMARY:no|END:VALARM"), "01-01元日, x"},
	{"ICS in UTF-16", encode(utf16, ics("DTSTART:2026|\t0101")), "01-01"},
	{"several days", ics("DTSTART:20260101|DTEND:20260103", "DTSTART:20260201|DURATION:P2D", "DTSTART:20260301|DTEND:20260301"), "01-01 01-02 02-01 02-02 03-01"},
	{"not holidays", ics("DTSTART:20260101|DESCRIPTION:Public holiday", "DTSTART:20260102|STATUS:CANCELLED",
		`DTSTART:20261031|DESCRIPTION:Observance\nTo hide observances\, go to Google Calendar Settings > Holidays in United States`,
		`DTSTART:20260203|DESCRIPTION:祭日\n祭日を非表示にするには、Google カレンダーの [設定] > [日本の祝日] に移動してください`), "01-01"},
	{
		"timed", ics(`DTSTART;TZID="Tokyo Standard Time":20260101T000000|DTEND;TZID="Tokyo Standard Time":20260101T235900`,
			"DTSTART:20260201T150000Z|DTEND:20260202T150000Z", "DTSTART:20260301T090000|DURATION:PT1H|SUMMARY:Talk"),
		`01-01 02-02 events that cover no whole day are not holidays; it has 1, such as "Talk"`,
	},
	{"Thanksgiving", ics("DTSTART:20261126|RRULE:FREQ=YEARLY;COUNT=2;BYDAY=+4TH;BYMONTH=11"), "11-26 2027-11-25"},
	{"position", ics("DTSTART:20260525|RRULE:FREQ=YEARLY;UNTIL=20270531;BYDAY=MO;BYMONTH=05;BYSETPOS=-1"), "05-25 2027-05-31"},
	{"endless", ics("DTSTART:20920229|RRULE:FREQ=YEARLY"), "2092-02-29 2096-02-29"},
	{"week start", ics("DTSTART:19970805|RRULE:FREQ=WEEKLY;INTERVAL=2;COUNT=4;BYDAY=TU,SU;WKST=SU"), "1997-08-05 1997-08-17 1997-08-19 1997-08-31"},
	{"exceptions", ics("UID:a|DTSTART:20260131|RRULE:FREQ=MONTHLY;BYMONTHDAY=-1;COUNT=5|EXDATE:20260131|EXDATE:20260331|RDATE:20260707",
		"UID:a|RECURRENCE-ID:20260430|DTSTART:20260501"), "02-28 05-01 05-31 07-07"},
	{"lunar", ics("DTSTART:20260217|RRULE:RSCALE=CHINESE;FREQ=YEARLY"), `error: event "": RRULE: "RSCALE=CHINESE" is not supported`},
	{"too many", ics("DTSTART:20260101|RRULE:FREQ=DAILY"), `error: event "": the file has more than 10000`},
	{"cut off", "BEGIN:VCALENDAR\nBEGIN:VEVENT\nDTSTART:20260101", "error: it is cut off"},
}

func describe(name string, data []byte) string {
	list, warnings, err := parse(name, data, time.FixedZone("JST", 9*3600))
	warning := strings.Join(finding.Sentences(warnings), "; ")
	var words []string
	for _, holiday := range list.GetHolidays() {
		words = append(words, holiday.GetDay()+holiday.GetName())
	}
	if err != nil {
		warning = "error: " + err.Error()
	}
	return strings.ReplaceAll(strings.TrimSpace(strings.Join(words, " ")+" "+warning), "2026-", "")
}

func TestParse(t *testing.T) {
	t.Parallel()
	for _, f := range files {
		got := describe("holidays.csv", []byte(f.content))
		if got != f.want && (!strings.HasPrefix(f.want, "error") || !strings.HasPrefix(got, f.want)) {
			t.Errorf("%s:\n got %s\nwant %s", f.name, got, f.want)
		}
	}
}

func TestWorkbook(t *testing.T) {
	t.Parallel()
	book := excelize.NewFile()
	for cell, value := range map[string]any{"A1": "Holidays", "A3": time.Date(2026, 5, 4, 0, 0, 0, 0, time.UTC), "B3": "Rest"} {
		if err := book.SetCellValue("Sheet1", cell, value); err != nil {
			t.Fatal(err)
		}
	}
	data, err := book.WriteToBuffer()
	if err != nil {
		t.Fatal(err)
	}
	if got := describe("Days.XLSX", data.Bytes()); got != "05-04Rest" {
		t.Errorf("got %s", got)
	}
	_, err = book.NewSheet("2027")
	data.Reset()
	if err := errors.Join(err, book.SetCellValue("2027", "A1", "2027-01-04"), book.Write(data)); err != nil {
		t.Fatal(err)
	}
	if got := describe("days.xlsx", data.Bytes()); !strings.Contains(got, `is read, not "2027"`) {
		t.Errorf("with a second sheet: got %s", got)
	}
}

func FuzzParse(f *testing.F) {
	for _, file := range files {
		f.Add([]byte(file.content))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		list, _, err := parse("holidays", data, time.UTC)
		if err != nil {
			return
		}
		if _, err := proto.Marshal(list); err != nil || len(list.GetHolidays()) > calendar.MaxHolidays {
			t.Errorf("%d holidays cannot be stored: %v", len(list.GetHolidays()), err)
		}
	})
}
