// SPDX-License-Identifier: Apache-2.0

package table

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// LineValue names the value of a finding that has its line in the table, from 1. Its subject is the table's file.
const LineValue = "line"

// AtLine adds the line to a new finding. 0 stands for the whole file.
func AtLine(line int64, f *volleyv1.Finding) *volleyv1.Finding {
	if line > 0 {
		f.Values = append(f.Values, &volleyv1.FindingValue{Name: LineValue, Value: strconv.FormatInt(line, 10)})
	}
	return f
}

var (
	digitRun  = lazyregexp.New(`[0-9]+`)
	extension = lazyregexp.New(`[^.]\.[a-zA-Z][a-zA-Z0-9]{1,4}$`)
	// missingValue is what programs write for an empty cell.
	missingValue = lazyregexp.New(`(?i)^(n/?a|null|none|#n/a)$`)
	// totalsLabel is the first cell of the last row in English and German spreadsheets. "sum" is a common parameter value.
	totalsLabel = lazyregexp.New(`^((?i:(grand )?totals?)|Sum|SUM|Summe|Gesamt(ergebnis)?):?["\t,;|]`)
	// amount is a number as a spreadsheet shows it, with separators and a currency or percent sign.
	amount = lazyregexp.New(`^[^\pL]*[0-9][^\pL]*$`)
)

// warnOfHeader warns if the row that was just read, with these cells, seems to be no header.
func warnOfHeader(t *textReader, s sample, header []string) {
	const rows = 20 // few, since a table may have very many files
	columns := make([][]string, len(header))
	for _, r := range s.rows[:min(len(s.rows), rows)] {
		for i, cell := range s.syntax.split(r.text) {
			if cell = strings.TrimSpace(cell); i < len(columns) && cell != "" && !bytes.Equal(r.text, s.header.text) {
				columns[i] = append(columns[i], cell)
			}
		}
	}
	switch {
	case every(header, isFinite):
		t.warn(finding.DoubtfulHeader.New(t.in.src.Name, "the first row of the table is all numbers, but is read as its header and does not run"))
	case len(s.rows) > 1 && s.rows[0].filled > s.header.filled && s.isWords(s.rows[0]) && slices.ContainsFunc(columns, isNamedNumbers),
		!s.hasTitleAboveGap() && s.hasTitleAboveWords(header):
		t.warn(finding.DoubtfulHeader.NewWithRemedy(t.in.src.Name, "this line looks like a title above the table, but is read as its header",
			fmt.Sprintf("if it is a title, write `skip: %d`; if not, `header: true`", t.passed)))
	case s.hasTitleAboveGap():
		t.warn(finding.DoubtfulHeader.NewWithRemedy(t.in.src.Name, "this line looks like a title above the table, but is read as its header",
			fmt.Sprintf("if it is a title, write `skip: %d`; if not, `header: true`", t.passed+int64(s.gaps[0]))))
	case isLikeRecords(header, columns):
		t.warn(finding.DoubtfulHeader.New(t.in.src.Name, "the first row of the table looks like the others, but is read as its header and does not run"))
	case len(header) > 1 && hasUnitsRow(s, columns):
		t.warn(finding.RowNotData.NewWithRemedy(t.in.src.Name, "the row below this header looks like units, but runs as a record",
			fmt.Sprintf("if it is no record, name the columns with `header: [a, b, …]` and write `skip: %d`; if it is one, `header: true`", t.passed+1)))
	}
}

// hasUnitsRow reports whether the first row below the header has words only above columns of numbers, and no number.
// columns has the values of the first rows, without empty cells.
func hasUnitsRow(s sample, columns [][]string) (found bool) {
	if len(s.rows) == 0 {
		return false
	}
	cells := s.syntax.split(s.rows[0].text)
	for i, cell := range cells[:min(len(cells), len(columns))] {
		switch cell = strings.TrimSpace(cell); {
		case cell != "" && isNamedNumbers(columns[i]) && !missingValue.MatchString(cell):
			found = true
		case cell != "" && cell != "-":
			return false
		}
	}
	return found
}

// warnOfSpaces warns if a space follows each delimiter of the header, and one of the first row.
func warnOfSpaces(t *textReader, s sample, header []string) {
	spaced := func(cell string) bool { return strings.HasPrefix(cell, " ") && strings.TrimSpace(cell) != "" }
	// Programs read numbers right with a space before them.
	spacedText := func(cell string) bool { return spaced(cell) && !isNumber(cell) }
	if len(s.rows) > 0 && every(header[1:], spaced) && slices.ContainsFunc(s.syntax.split(s.rows[0].text), spacedText) {
		t.warn(finding.CellMisread.NewWithRemedy(t.in.src.Name, "the space after each delimiter is part of the next cell's text",
			fmt.Sprintf("remove these spaces from the file; to keep them, write `delimiter: %q`", string(s.syntax.delimiter))))
	}
}

// isTotalsRow reports whether a row has a word such as Total, and else only numbers and empty cells. It
// runs for every row of a table, so the first letters rule out most.
func isTotalsRow(syntax rowSyntax, row []byte) bool {
	start := 0
	for start < len(row) && (row[start] == syntax.delimiter || row[start] == '"') {
		start++
	}
	if len(row) < start+3 {
		return false
	}
	switch string(row[start : start+3]) {
	case "Tot", "TOT", "tot", "Gra", "GRA", "Sum", "SUM", "Ges":
	default:
		return false
	}
	if !totalsLabel.Match(row[start:min(len(row), start+len("Gesamtergebnis:,"))]) {
		return false
	}
	cells := slices.DeleteFunc(syntax.split(row), func(cell string) bool { return strings.TrimSpace(cell) == "" })
	return every(cells[1:], func(cell string) bool { return amount.MatchString(cell) })
}

// warnOfTotals is called at the end of a table, and warns if its last row looked like totals.
func warnOfTotals(t *textReader) {
	if t.totalsLine > 0 {
		t.warnings = append(t.warnings, AtLine(t.totalsLine, finding.RowNotData.New(t.in.src.Name, "the last row looks like totals, but runs as a record")))
		t.totalsLine = 0
	}
}

// every says that there are cells, and that each is so.
func every(cells []string, is func(string) bool) bool {
	return len(cells) > 0 && !slices.ContainsFunc(cells, func(cell string) bool { return !is(cell) })
}

// isFinite is isNumber without words such as "inf" and "nan".
func isFinite(cell string) bool { return strings.ContainsAny(cell, "0123456789") && isNumber(cell) }

// isNamedNumbers recognizes a word above numbers.
func isNamedNumbers(column []string) bool {
	return len(column) > 1 && !isNumber(column[0]) && every(column[1:], isFinite)
}

// isLikeRecords says that a cell of the header is like the values below it, and that no word stands above numbers.
func isLikeRecords(header []string, columns [][]string) (like bool) {
	shape := func(cell string) string { return digitRun.ReplaceAllString(cell, "0") }
	for i, cell := range header {
		cell, below := strings.TrimSpace(cell), columns[i]
		sameShape := func(value string) bool { return shape(value) == shape(cell) }
		switch numbers := every(below, isFinite); {
		case cell == "" && i == 0: // pandas and R do not name their index
			return false
		case cell == "":
		case numbers && !isNumber(cell):
			return false
		case isNumber(cell):
			// Later columns may be named after years or doses, and pandas numbers those without a name: 0, 1 …
			numbered := cell == "0" && (len(header) > 1 && header[1] == "1" || !every(below, sameShape))
			like = like || i == 0 && numbers && !numbered
		case digitRun.MatchString(cell) && every(below, sameShape): // SRR001, 2024-03-01
			like = true
		case extension.MatchString(cell):
			suffix := cell[strings.LastIndexByte(cell, '.'):]
			like = like || every(below, func(value string) bool { return strings.HasSuffix(value, suffix) })
		default: // a label
			first := slices.Index(below, cell)
			like = like || first >= 0 && slices.Contains(below[first+1:], cell)
		}
	}
	return like
}

// warnOfUnicodeText warns if a file that is read as lines is what Excel saves as "Unicode Text".
func warnOfUnicodeText(t *textReader) {
	first, _, _ := bytes.Cut(t.in.unread(), []byte{'\n'})
	if t.d.encoding == "utf-16le" && bytes.IndexByte(first, '\t') >= 0 {
		t.warn(finding.DoubtfulTableFormat.NewWithRemedy(t.in.src.Name, "this looks like a table with tabs, as Excel saves Unicode Text, but is read as lines",
			"if it is a table, write `format: tsv`; if not, `format: lines`"))
	}
}
