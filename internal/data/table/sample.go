// SPDX-License-Identifier: Apache-2.0

package table

import (
	"bytes"
	"io"
	"slices"
	"strconv"
	"strings"
)

// sampleRows is how many rows detection looks at.
const sampleRows = 200

// sample is the beginning of a table, as one delimiter divides it.
type sample struct {
	syntax rowSyntax
	header sampleRow
	rows   []sampleRow // up to the first with bad quotes, which has no cells
	gaps   []int       // the places in rows of those that follow an empty row
}

type sampleRow struct {
	text []byte
	// filled is cells without the empty ones at the end.
	cells, filled int
}

func takeSample(text []byte, syntax rowSyntax, loneCR bool) sample {
	s := sample{syntax: syntax}
	d := Dialect{Format: CSV, syntax: syntax, loneCR: loneCR}
	t := textReader{d: &d, in: input{buf: text, err: io.EOF}}
	var afterLast int64 // lines up to the end of the last row
	for len(s.rows) < sampleRows {
		row, _, err := t.cutRow()
		if err != nil {
			// An open quote may be closed after the sample.
			if rest := t.in.unread(); syntax.scan(rest[:max(0, bytes.IndexAny(rest, "\r\n"))], new(rowScan)) == textAfterQuote {
				s.rows = append(s.rows, sampleRow{})
			}
			break
		}
		if syntax.isBlank(row) {
			continue
		}
		r := sampleRow{text: row}
		r.cells, r.filled = syntax.countCells(row, d.quotesAreText(row))
		if s.header.cells == 0 {
			s.header, afterLast = r, t.passed
			d.names, d.minCells, d.maxCells = make([]string, min(r.cells, 2)), r.cells, r.cells+1
			continue
		}
		if t.current > afterLast {
			s.gaps = append(s.gaps, len(s.rows))
		}
		s.rows, afterLast = append(s.rows, r), t.passed
	}
	return s
}

// all says that there are rows, and that each is so.
func (s sample) all(is func(sampleRow) bool) bool {
	return len(s.rows) > 0 && !slices.ContainsFunc(s.rows, func(r sampleRow) bool { return !is(r) })
}

// countMisfits counts the rows that do not fit the header.
func (s sample) countMisfits() int {
	if s.hasRowNames() || s.paddedCells(s.header.cells) > 0 {
		return 0
	}
	n := 0
	for _, r := range s.rows {
		switch {
		case r.cells == 0: // stands for all that follow
			n += sampleRows
		case r.cells < s.header.filled || r.cells > s.header.cells:
			n++
		}
	}
	return n
}

// countOtherWidths counts the rows of a table without a header that do not have so many cells. Empty ones
// beyond those are allowed if the first row has them too.
func (s sample) countOtherWidths(columns int) int {
	n := 0
	for _, r := range append([]sampleRow{s.header}, s.rows...) {
		if r.cells != columns && (r.cells < columns || r.filled > columns || r.cells != s.header.cells) {
			n++
		}
	}
	return n
}

// cutsQuotes says that a cell of the first row has a quote which neither encloses it nor is doubled.
func (s sample) cutsQuotes() bool {
	for at := 0; at <= len(s.header.text) && !s.syntax.strayQuotes; {
		text, doubled, next := s.syntax.cell(s.header.text, at, false)
		if at = next; !doubled && bytes.IndexByte(text, '"') >= 0 {
			return true
		}
	}
	return false
}

// lastFilledColumn is the last column that has a value, from 1.
func (s sample) lastFilledColumn() int {
	n := 0
	for _, r := range s.rows {
		n = max(n, r.filled)
	}
	return n
}

// paddedCells returns the cells of the rows if all have the same empty ones
// beyond the header's, else 0. In some rows only they are a sign of a delimiter
// in a cell, which has moved the others.
func (s sample) paddedCells(header int) int {
	if s.all(func(r sampleRow) bool { return r.cells > header && r.cells == s.rows[0].cells && r.filled <= header }) {
		return s.rows[0].cells
	}
	return 0
}

// hasRowNames recognizes R's write.table, whose header has no cell for the first
// column. A decimal comma in every row must not pass for that, so quotes or tabs
// have to confirm it.
func (s sample) hasRowNames() bool {
	n := s.header.cells
	if !s.all(func(r sampleRow) bool { return r.cells == n+1 }) || s.lastFilledColumn() <= n {
		return false
	}
	if s.header.text[0] == '"' && s.all(func(r sampleRow) bool { return r.text[0] == '"' }) {
		return true
	}
	names := map[string]bool{}
	for _, r := range s.rows {
		name, _, _ := s.syntax.cell(r.text, 0, false)
		names[string(name)] = true
	}
	return s.syntax.delimiter == '\t' && n > 1 && len(names) > 1 && len(names) == len(s.rows)
}

// hasTitle recognizes a spreadsheet with a title in its first cell, given the
// cells of that row: a whole row of words follows.
func (s sample) hasTitle(header []string) bool {
	if s.header.filled != 1 || len(header) < 2 || len(header) == 2 && !s.hasGapBelowHeader() {
		return false
	}
	i := slices.IndexFunc(s.rows, func(r sampleRow) bool { return r.filled > 2 || r.filled == len(header) })
	return i >= 0 && i+1 < len(s.rows) && s.isWords(s.rows[i])
}

func (s sample) hasGapBelowHeader() bool { return len(s.gaps) > 0 && s.gaps[0] == 0 }

// hasTitleAboveGap recognizes a title where the cells tell nothing, as above one column of words: up to three
// lines of one cell, the only empty row, and a row of words with more rows below it.
func (s sample) hasTitleAboveGap() bool {
	if len(s.gaps) != 1 || s.gaps[0] > 2 || s.gaps[0]+1 >= len(s.rows) || s.header.filled != 1 {
		return false
	}
	above, header := s.rows[:s.gaps[0]], s.rows[s.gaps[0]]
	isCaption := func(r sampleRow) bool { return r.filled == 1 && bytes.IndexByte(r.text, ' ') >= 0 }
	return s.isWords(header) && (len(above) == 0 || isCaption(s.header) && !isCaption(header) && !slices.ContainsFunc(above, func(r sampleRow) bool { return !isCaption(r) }))
}

// hasGroups recognizes a spreadsheet whose first row has headings over groups of
// columns: it has gaps, and a whole row of words stands between it and numbers.
func (s sample) hasGroups(header []string) bool {
	if len(s.rows) < 3 || s.header.filled < 2 || !slices.Contains(header[1:min(s.header.filled, len(header))], "") {
		return false
	}
	return s.rows[0].filled == len(header) && s.isWords(s.rows[0]) &&
		!slices.ContainsFunc(s.rows[1:], func(r sampleRow) bool { return !slices.ContainsFunc(s.syntax.split(r.text), isNumber) })
}

// isWords says that a row could be a header: it has no gap and no number.
func (s sample) isWords(r sampleRow) bool {
	cells := s.syntax.split(r.text)
	return !slices.ContainsFunc(cells[:min(r.filled, len(cells))], func(c string) bool { return c == "" || isNumber(c) })
}

func isNumber(text string) bool {
	_, err := strconv.ParseFloat(strings.Replace(strings.TrimSpace(text), ",", ".", 1), 64)
	return err == nil
}

// hidesTable says of a header of one cell that the rows have more, and are not
// one column with the delimiter in its text.
func (s sample) hidesTable() bool {
	first := slices.IndexFunc(s.rows, func(r sampleRow) bool { return r.cells > 1 })
	if first < 0 {
		return false
	}
	if s.hasRowNames() || s.paddedCells(1) > 0 {
		return s.syntax.delimiter != ' ' || s.header.text[0] == '"'
	}
	table, alike := s.rows[first:], 0
	for _, r := range table {
		if r.cells == table[len(table)/2].cells && r.cells > 1 {
			alike++
		}
	}
	regular := 2*alike > len(table)
	switch s.syntax.delimiter {
	case ',':
		// Where Excel divides by semicolons, it leaves 12,50 without quotes.
		return regular && !s.all(func(r sampleRow) bool { return r.cells == 1 || isNumber(string(r.text)) })
	case ' ':
		return false
	}
	// Lists such as a;b are common in a column, so it takes a header above numbers.
	return regular && len(table) > 1 && s.isWords(table[0]) &&
		(s.hasGapBelowHeader() || !slices.ContainsFunc(table[1:min(len(table), 4)], s.isWords))
}

// delimiterIsPunctuation says that every delimiter in the rows, or in the header
// if there is none, stands between digits or before a space.
func (s sample) delimiterIsPunctuation() bool {
	is := func(r sampleRow) bool {
		digit := func(i int) bool { return i >= 0 && i < len(r.text) && r.text[i]-'0' <= 9 }
		for i, c := range r.text {
			if c == s.syntax.delimiter && (!digit(i-1) || !digit(i+1)) && !bytes.HasPrefix(r.text[i+1:], []byte{' '}) {
				return false
			}
		}
		return true
	}
	return s.all(is) || len(s.rows) == 0 && is(s.header)
}
