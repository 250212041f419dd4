// SPDX-License-Identifier: Apache-2.0

package holidayfile

import (
	"encoding/csv"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/volley-batch/volley/internal/data/table"
	"github.com/volley-batch/volley/internal/job/calendar"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// row is a line of a table: its cells that look like dates, and those with words.
type row struct {
	line         int
	dates, words []string
	cells        []string
	// isData: it cannot be a title or a header.
	isData bool
}

// cellAt returns a cell in lower case; "" beyond the end of the row.
func (r row) cellAt(column int) string {
	if column >= len(r.cells) {
		return ""
	}
	return strings.ToLower(strings.Map(toHalfWidth, strings.TrimSpace(r.cells[column])))
}

// dateLikeRE also matches dates that are misspelt, so that they do not pass for a header.
var dateLikeRE = lazyregexp.New(`^([R令和]|(?i:mon|tue|wed|thu|fri|sat|sun|jan|feb|ma[ry]|apr|ju[nl]|aug|sep|oct|nov|dec)\pL*(, |[. ]+)){0,2}(\d{1,4}[-/. 年]+\d\d?[-/. 月]+\d{1,4}|\d\d?\pL*[-/., ]+(\pL+[-/., ]+)?\d{4}|\d\d?-\pL+-\d\d|\d{8})日?( ?\(\pL+\)|[ T]\d\d?:[\d:.+ APMZ-]+)?$`)

// dateStartRE matches the beginning of 2026-01-01..03, and 1/1.
var dateStartRE = lazyregexp.New(`^(\d{4}[-/.年])?\d\d?[-/.月]\d`)

// swallowedRowRE finds the date of a later row in a cell whose quote is not closed.
var swallowedRowRE = lazyregexp.New(`\n.*\d+[-/.]\d+[-/.]\d+`)

func appendRow(rows []row, line int, cells []string) []row {
	r := row{line: line, cells: cells}
	for _, cell := range cells {
		if swallowed := swallowedRowRE.FindString(cell); swallowed != "" {
			r.dates = append(r.dates, swallowed)
		}
		cell = strings.Join(strings.Fields(cell), " ")
		narrow := strings.Map(toHalfWidth, cell)
		r.isData = r.isData || dateStartRE.MatchString(narrow)
		if dateLikeRE.MatchString(narrow) {
			r.dates, r.isData = append(r.dates, narrow), true
		} else if strings.ContainsFunc(cell, unicode.IsLetter) {
			r.words = append(r.words, cell)
		}
	}
	if strings.TrimSpace(strings.Join(cells, "")) == "" {
		return rows
	}
	return append(rows, r)
}

func toHalfWidth(r rune) rune {
	if r >= '！' && r <= '～' {
		return r - '！' + '!'
	}
	return r
}

// splitCSV uses the delimiter that gives most rows a date. Rows may differ in length.
func splitCSV(content string) []row {
	var best []row
	most := 0
	for _, delimiter := range "\t;,| " {
		r := csv.NewReader(strings.NewReader(content))
		r.Comma, r.Comment, r.FieldsPerRecord, r.LazyQuotes, r.TrimLeadingSpace = delimiter, '#', -1, true, delimiter != '\t' // else it swallows empty cells
		var rows []row
		for cells, err := r.Read(); err == nil; cells, err = r.Read() { // so configured, it fails only at the end
			line, _ := r.FieldPos(0)
			rows = appendRow(rows, line, cells)
		}
		for i := 0; i < len(rows) && delimiter == ' '; i++ {
			rows[i].words = []string{strings.Join(rows[i].words, " ")}
		}
		dated := len(slices.DeleteFunc(slices.Clone(rows), func(r row) bool { return r.dates == nil }))
		if dated > most && (delimiter != ' ' || most == 0) {
			best, most = rows, dated
		}
	}
	return best
}

func readWorkbook(src table.Source) (rows []row, warnings []*volleyv1.Finding, err error) {
	lines, ofSheet, err := table.ReadSheet(src, table.Options{Head: table.Head{NoHeader: true}})
	if err != nil {
		return nil, nil, replaceHint(err)
	}
	for _, w := range ofSheet { // without their remedies, which are about keys of `map`
		warnings = append(warnings, finding.DoubtfulHolidays.New(src.Name, w.GetText()))
	}
	for i, line := range strings.Split(string(lines), "\n") {
		fields, _ := table.Dialect{Format: table.JSONLines}.Fields(nil, []byte(line)) // only an empty line fails
		var cells []string
		for _, field := range fields {
			cells = append(cells, string(field.Value))
		}
		rows = appendRow(rows, i+1, cells)
	}
	return rows, warnings, nil
}

// readRows takes a day from each row, from the first with a date on.
func readRows(into *holidays, rows []row) error {
	var header row
	for len(rows) > 0 && !rows[0].isData {
		header, rows = rows[0], rows[1:]
	}
	days, err := readDates(rows, "2 1 2006")
	switch monthFirst, otherErr := readDates(rows, "1 2 2006"); {
	case len(monthFirst) > len(days):
		days, err = monthFirst, otherErr
	case err == nil && otherErr == nil:
		for i, day := range days {
			if day != monthFirst[i] {
				return fmt.Errorf("line %d: %q may be %s or %s, and no other date in the file tells which; write the year first", rows[i].line, rows[i].dates[0], day, monthFirst[i])
			}
		}
	}
	if err != nil || len(rows) == 0 {
		return err
	}
	var marks []dayMark
	marks, into.unreadColumn = markRows(header, rows, days)
	for i := 0; i < len(days) && err == nil; i++ {
		err = into.addDays(days[i], 1, strings.Join(rows[i].words, " "), marks[i])
	}
	return err
}

// readDates returns the date of each row, up to the first that fails. yearLast is the layout for 1/2/2026.
func readDates(rows []row, yearLast string) ([]calendar.Day, error) {
	var days []calendar.Day
	for _, r := range rows {
		if r.dates == nil {
			return days, fmt.Errorf("line %d has no date such as 2026-12-28; begin it with # if it is a comment", r.line)
		}
		if slices.Min(r.dates) != slices.Max(r.dates) {
			return days, fmt.Errorf("line %d has several dates, or a quote that is not closed; write a row for each day, or export the calendar as ICS", r.line)
		}
		day, ok := parseDate(r.dates[0], yearLast)
		if !ok {
			return days, fmt.Errorf("line %d: cannot read the date %.60q; write it like 2026-12-28", r.line, r.dates[0])
		}
		days = append(days, day)
	}
	return days, nil
}

var (
	// dateExtrasRE matches a weekday, and a time unless its zone could change the date.
	dateExtrasRE    = lazyregexp.New(`(?i)^(mon|tue|wed|thu|fri|sat|sun)[a-z]*|\(\pL+\)$|[ T](00:00.*|\d\d?:[\d:. APM]+)$`)
	dateSeparatorRE = lazyregexp.New(`(?i)(\d)(?:st|nd|rd|th)|(sep)t\b|[-/.,年月日]`)
)

func parseDate(cell, yearLast string) (calendar.Day, bool) {
	words := strings.Fields(dateSeparatorRE.ReplaceAllString(dateExtrasRE.ReplaceAllString(cell, ""), "$1$2 "))
	for _, layout := range []string{"2006 1 2", yearLast, "20060102", "2 Jan 2006", "2 January 2006", "Jan 2 2006", "January 2 2006", "2 Jan 06"} {
		if t, err := time.Parse(layout, strings.Join(words, " ")); err == nil {
			return calendar.NewDay(t.Date()), t.Year() >= 1900 && t.Year() < 2200
		}
	}
	return 0, false
}
