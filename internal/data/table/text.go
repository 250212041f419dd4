// SPDX-License-Identifier: Apache-2.0

package table

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"unicode/utf8"

	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/jsonscan"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// textReader cuts the text of a file into records, and checks them.
type textReader struct {
	d  *Dialect
	in input

	// Line ends are counted from the last seek, which went to origin.
	origin  int64
	before  int64 // line ends before origin; -1: not counted yet
	passed  int64 // from origin to the next record
	current int64 // from origin to the last record

	warnings []*volleyv1.Finding
	// header is set until a row repeats it; nil after Reopen, when nobody asks for warnings.
	header []byte
	// findsTotals is set by Open for a table with a header. totalsLine is then the line of the last row
	// if that looks like totals, else 0.
	findsTotals bool
	totalsLine  int64
	// warnedOfQuotes is set once quotes of TSV that may join lines were read as text.
	warnedOfQuotes bool

	// checked: the file has been read whole before, without an error.
	checked bool
	// defersChecks: see Reader.DeferChecks.
	defersChecks bool
	// The text up to the offset aheadEnd has been checked in one piece, and aheadOK is the result.
	aheadEnd int64
	aheadOK  bool

	keys    keySet
	compact []byte // the last element of a JSON list
}

func (t *textReader) mark() uint64  { return uint64(t.in.offset()) }
func (t *textReader) canSeek() bool { return t.in.isSeekable() }
func (t *textReader) close()        { t.in.close() }

func (t *textReader) seek(mark uint64) error {
	offset := max(int64(mark), t.d.start)
	if offset == t.in.offset() && offset != t.d.start && !t.in.failed() {
		return nil
	}
	t.origin, t.before, t.passed, t.current, t.aheadEnd = offset, -1, 0, 0, 0
	if offset == t.d.start {
		t.before = t.d.startLine
	}
	err := t.in.seek(offset)
	if errors.Is(err, io.EOF) {
		return &Error{Name: t.in.src.Name, Msg: errShrunk.Error()}
	}
	return err
}

func (t *textReader) line() int64 {
	if t.before < 0 {
		n, err := t.in.linesBefore(t.origin, t.d.loneCR)
		if err != nil {
			return 0
		}
		t.before = n
	}
	return t.before + t.current + 1
}

// errorAfter is an error in the current record, after the given text of it.
func (t *textReader) errorAfter(after []byte, msg, hint string) error {
	line := t.line()
	if line > 0 {
		line += t.lineEnds(after)
	}
	return &Error{Name: t.in.src.Name, Line: line, Msg: msg, Hint: hint}
}

// warn adds a warning about the current record.
func (t *textReader) warn(f *volleyv1.Finding) {
	t.warnings = append(t.warnings, AtLine(t.line(), f))
}

func (t *textReader) warned() []*volleyv1.Finding { return t.warnings }

func (t *textReader) lineEnds(text []byte) int64 {
	n := bytes.Count(text, []byte{'\n'})
	if t.d.loneCR {
		n += bytes.Count(text, []byte{'\r'}) - bytes.Count(text, []byte("\r\n"))
	}
	return int64(n)
}

// readError gives errTooLong its place.
func (t *textReader) readError(err error) error {
	if !errors.Is(err, errTooLong) {
		return err
	}
	if rest := t.in.unread(); bytes.IndexByte(rest, 0) >= 0 {
		return t.checkText(rest)
	}
	return t.errorAfter(nil, fmt.Sprintf("a record of more than %d MiB", MaxRecord>>20), "")
}

// checkConsumed is checkText for the record that was consumed last. Where the whole file is read, it checks the
// lines that follow in the buffer too, which is several times faster than one by one.
func (t *textReader) checkConsumed(record []byte) error {
	switch offset := t.in.offset(); {
	case offset <= t.aheadEnd && t.aheadOK:
		return nil
	case offset > t.aheadEnd && !t.checked:
		lines := t.in.unread()
		lines = lines[:bytes.LastIndexByte(lines, '\n')+1]
		t.aheadEnd, t.aheadOK = offset+int64(len(lines)), bytes.IndexByte(lines, 0) < 0 && utf8.Valid(lines)
		if len(lines) == 0 { // lines end with CR: do not search the buffer again for each
			t.aheadEnd, t.aheadOK = offset+int64(len(t.in.unread())), false
		}
	}
	return t.checkText(record)
}

// checkText refuses a record that is not UTF-8, or has a NUL.
func (t *textReader) checkText(record []byte) error {
	if before, _, found := bytes.Cut(record, []byte{0}); found {
		return t.errorAfter(before, "a NUL byte: this is a binary file, or UTF-16 without a byte order mark",
			"if it is UTF-16, write `encoding: utf-16le`")
	}
	if utf8.Valid(record) {
		return nil
	}
	at := 0
	for {
		c, size := utf8.DecodeRune(record[at:])
		if c == utf8.RuneError && size == 1 {
			break
		}
		at += size
	}
	if t.d.encoding != "" {
		return t.errorAfter(record[:at], "the text is not "+t.d.encoding, "check `encoding`")
	}
	return t.errorAfter(record[:at], fmt.Sprintf("the text is not UTF-8 (byte 0x%02X)", record[at]),
		"name its encoding: for Excel in Western Europe and America write `encoding: windows-1252`")
}

// consume returns and passes a record of so many lines that ends at unread()[end].
func (t *textReader) consume(end, next int, lines int64) []byte {
	record := t.in.unread()[:end:end]
	t.in.pos += next
	t.passed += lines
	return record
}

func (t *textReader) next() ([]byte, error) {
	switch t.d.Format {
	case CSV, TSV:
		return t.nextRow()
	case JSON:
		return t.nextElement()
	}
	for {
		t.current = t.passed
		end, next, err := t.in.findLineEnd(0, t.d.loneCR)
		if err != nil {
			return nil, t.readError(err)
		}
		record := t.consume(end, next, 1)
		if len(record) == 0 {
			continue
		}
		if t.checked && record[0] == '{' && record[len(record)-1] == '}' {
			return record, nil
		}
		if err := t.checkConsumed(record); err != nil {
			return nil, err
		}
		if t.d.Format == Lines {
			return record, nil
		}
		if s := (jsonscan.Scanner{Text: record}); s.AtEnd() {
			continue
		}
		if t.defersChecks {
			return record, nil
		}
		if err := t.checkObject(record); err != nil {
			return nil, t.errorAfter(nil, err.Msg, err.Hint)
		}
		return record, nil
	}
}

// checkObject checks a line of JSON, and collects its keys. The error has no place.
func (t *textReader) checkObject(record []byte) *Error {
	s := jsonscan.Scanner{Text: record}
	if t.keys.begin(); !s.WholeObject(t.keys.add) {
		return &Error{Msg: objectFault(&s), Hint: `write one object in each line, as in {"a": 1}, or a list of objects`}
	}
	if err := t.keys.end(); err != nil {
		return &Error{Msg: err.Error()}
	}
	return nil
}

// nextRow returns the next row that has a value, if it fits the header.
func (t *textReader) nextRow() ([]byte, error) {
	d := t.d
	for {
		row, cells, err := t.cutRow()
		if err != nil {
			if errors.Is(err, io.EOF) {
				warnOfTotals(t)
			}
			return nil, err
		}
		if d.syntax.isBlank(row) && (len(d.names) != 1 || cells > 1) {
			continue
		}
		if err := t.checkConsumed(row); err != nil {
			return nil, err
		}
		if more := len(row) - len(t.header); t.header != nil && (more == 0 || more == len(utf8BOM) && string(row[:more]) == utf8BOM) && bytes.Equal(row[more:], t.header) {
			t.header = nil
			t.warn(finding.RowNotData.NewWithRemedy(t.in.src.Name, "this row repeats the header, and runs as a record",
				"if files were joined, remove it, or name them by a glob with `format`; if it is a record, write `header: true`"))
		}
		if t.totalsLine = 0; t.findsTotals && isTotalsRow(d.syntax, row) {
			t.totalsLine = t.line()
		}
		if cells == d.columns && d.allowsCells(cells) {
			return row, nil
		}
		cells, filled := d.syntax.countCells(row, d.quotesAreText(row))
		if !d.allowsCells(cells) || filled > len(d.names) {
			return nil, t.errorAfter(nil, d.describeMisfit(cells), misfitHint(d, row, cells))
		}
		d.columns = max(d.columns, filled)
		return row, nil
	}
}

// skipHint is for lines that may stand above a table.
const skipHint = "write `skip: N` to leave out N lines above the table"

func misfitHint(d *Dialect, row []byte, cells int) string {
	switch {
	case len(d.names) == 1:
		return skipHint + "; if there is one column only, set `delimiter` to a character that the file does not have"
	case cells > len(d.names) && bytes.Contains(row, []byte{d.syntax.delimiter, ' ', '"'}):
		return "remove the space before the quote: only a quote right after the delimiter begins a quoted cell"
	case cells < len(d.names):
		return fmt.Sprintf("every row needs all its fields, divided by %q, even if they are empty", d.syntax.delimiter)
	}
	return fmt.Sprintf("put a cell that contains %q in quotes, or %s", d.syntax.delimiter, skipHint)
}

// cutRow returns the next row that is not an empty line, and its number of cells.
func (t *textReader) cutRow() (row []byte, cells int, err error) {
	var end, next int
	for end == 0 {
		t.current = t.passed
		if end, next, err = t.in.findLineEnd(0, t.d.loneCR); err != nil {
			return nil, 0, t.readError(err)
		}
		if end == 0 {
			t.consume(0, next, 1)
		}
	}
	var (
		d                   = t.d
		p                   rowScan
		firstEnd, firstNext = end, next
		lines               = int64(1)
		state               = d.syntax.scan(t.in.unread()[:end], &p)
	)
	for state == quoteOpen {
		if end, next, err = t.in.findLineEnd(next, d.loneCR); err != nil {
			if !errors.Is(err, io.EOF) && !errors.Is(err, errTooLong) {
				return nil, 0, err
			}
			break
		}
		lines++
		state = d.syntax.scan(t.in.unread()[:end], &p)
	}
	rest := t.in.unread()
	switch cells = p.delimiters + 1; {
	case state == quotesClosed && (!d.syntax.strayQuotes || lines == 1 || t.isOneRow(rest[:end], cells)):
		return t.consume(end, next, lines), cells, nil
	case d.syntax.strayQuotes:
		if state == quotesClosed && d.allowsCells(cells) && !t.checked && !t.warnedOfQuotes {
			t.warnedOfQuotes = true
			t.warn(finding.DoubtfulTableFormat.NewWithRemedy(t.in.src.Name,
				fmt.Sprintf("quotes could make %d lines from here on one row, but are read as text, and each line as a row", lines),
				"if they enclose a cell, write `format: csv`; if not, `format: tsv`"))
		}
		cells, _ = d.syntax.countCells(rest[:firstEnd], false)
		return t.consume(firstEnd, firstNext, 1), cells, nil
	}
	if err := t.checkText(rest[:max(firstEnd, end)]); err != nil {
		return nil, 0, err
	}
	const hint = `put the whole cell in quotes, and write each quote in it as ""`
	switch {
	case state == textAfterQuote && lines == 1:
		return nil, 0, t.errorAfter(nil, fmt.Sprintf("field %d has text after its closing quote", cells), hint)
	case state == textAfterQuote:
		return nil, 0, t.errorAfter(nil, fmt.Sprintf("a quoted field starts here, and has text after its closing quote in line %d", t.line()+lines-1), hint)
	case errors.Is(err, errTooLong):
		return nil, 0, t.errorAfter(nil, fmt.Sprintf("a record of more than %d MiB: a quoted field starts here and is never closed", MaxRecord>>20), hint)
	}
	return nil, 0, t.errorAfter(nil, "a quoted field starts here and is never closed", hint)
}

// isOneRow decides whether lines of TSV that quotes would join are a row with
// line ends in a cell. They are not if each is a row by itself, unless a doubled
// quote shows that the writer quotes.
func (t *textReader) isOneRow(text []byte, cells int) bool {
	d := t.d
	switch {
	case d.names == nil: // detection
		return true
	case !d.allowsCells(cells):
		return false
	case len(d.names) == 1, bytes.Contains(text, []byte(`""`)):
		return true
	}
	for line := range bytes.FieldsFuncSeq(text, func(c rune) bool { return c == '\n' || c == '\r' }) {
		if !d.allowsCells(d.syntax.countDelimiters(line) + 1) {
			return true
		}
	}
	return false
}

// peek returns the first byte from unread()[at] on that is not white space, and
// its place.
func (t *textReader) peek(at int) (c byte, place int, err error) {
	for {
		s := jsonscan.Scanner{Text: t.in.unread(), At: at}
		if !s.AtEnd() {
			return s.Peek(), s.At, nil
		}
		if at = s.At; at > MaxRecord {
			return 0, at, t.readError(errTooLong)
		}
		if err := t.in.fill(); err != nil {
			return 0, at, t.readError(err)
		}
	}
}

// nextElement returns the next object of a JSON list. The input stands after the
// opening bracket or after an element, also at the end.
func (t *textReader) nextElement() ([]byte, error) {
	t.current = t.passed
	c, at, err := t.peek(0)
	if err == nil && c == ']' {
		if _, at, err = t.peek(at + 1); err != nil {
			return nil, err
		}
		return nil, t.errorAfter(t.in.unread()[:at], "text after the end of the JSON list", `write one list, or one object in each line, as in {"a": 1}`)
	}
	if err == nil && t.in.offset() > t.d.start {
		if c != ',' {
			return nil, t.errorAfter(t.in.unread()[:at], "invalid JSON: a comma or ] is missing", "")
		}
		c, at, err = t.peek(at + 1)
	}
	switch {
	case errors.Is(err, io.EOF):
		return nil, t.errorAfter(nil, "invalid JSON: the list is never closed", "was the file copied whole?")
	case err != nil:
		return nil, err
	case c == ']':
		return nil, t.errorAfter(t.in.unread()[:at], "invalid JSON: a comma before the end of the list", "")
	case c != '{':
		return nil, t.errorAfter(t.in.unread()[:at], "an element of the list is not a JSON object", `every record must be one, as in {"a": 1}`)
	}
	t.consume(0, at, t.lineEnds(t.in.unread()[:at]))
	t.current = t.passed
	for {
		s := jsonscan.Scanner{Text: t.in.unread()}
		if t.keys.begin(); s.Object(jsonscan.MaxDepth, t.keys.add) {
			if s.At > MaxRecord {
				return nil, t.readError(errTooLong)
			}
			record := t.consume(s.At, s.At, t.lineEnds(s.Text[:s.At]))
			if err := t.checkText(record); err != nil {
				return nil, err
			}
			if err := t.keys.end(); err != nil {
				return nil, t.errorAfter(nil, err.Error(), "")
			}
			t.compact = appendCompact(t.compact[:0], record, false)
			return t.compact, nil
		}
		if s.At == len(s.Text) { // the buffer may end inside of the element
			if err := t.in.fill(); err == nil {
				continue
			} else if !errors.Is(err, io.EOF) {
				return nil, t.readError(err)
			}
			s.Text = t.in.unread()
		}
		return nil, t.errorAfter(s.Text[:s.At], "invalid JSON: "+describeUnexpected(&s), "")
	}
}
