// SPDX-License-Identifier: Apache-2.0

package table

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/text/jsonscan"
)

// readHead completes the dialect of t, whose input has the first bytes of the
// file as they are, and leaves t at the first record.
func readHead(t *textReader, o Options) error {
	d, src := t.d, t.in.src
	delimiter, err := ParseDelimiter(o.Delimiter)
	if err != nil {
		return &Error{Name: src.Name, Msg: err.Error()}
	}
	head, err := decodeHead(t, o.Encoding)
	if err != nil {
		return err
	}
	switch {
	case d.Format == Parquet:
		return notParquet(src.Name, head)
	case d.Format == Auto && delimiter == '\t':
		d.Format = TSV
	case d.Format == Auto && delimiter != noDelimiter:
		d.Format = CSV
	case d.Format == Auto:
		d.Format = Lines
		warnOfUnicodeText(t)
	case delimiter != noDelimiter && !d.Format.isDelimited():
		return &Error{Name: src.Name, Msg: fmt.Sprintf("a delimiter is given, and the format is %s", d.Format), Hint: "remove `delimiter`, or write `format: csv`"}
	}
	if o.Head.NoHeader && !d.Format.isDelimited() {
		return &Error{Name: src.Name, Msg: fmt.Sprintf("`header` is for CSV and TSV, and the format is %s", d.Format), Hint: "remove `header`, or write `format: csv`"}
	}
	d.loneCR = endsLinesWithCR(head, d.Format.isDelimited())
	if err := skipLines(t, o.Head.Skip); err != nil {
		return err
	}
	switch d.Format {
	case CSV, TSV:
		err = readHeader(t, o, delimiter)
	case JSON, JSONLines:
		err = readJSONHead(t)
	}
	d.start, d.startLine = t.in.offset(), t.passed
	return err
}

// skipLines passes over the first n lines, whatever they hold. An empty file has none.
func skipLines(t *textReader, n int64) error {
	for t.passed < n {
		t.current = t.passed
		end, next, err := t.in.findLineEnd(0, t.d.loneCR)
		switch {
		case err == nil:
			t.consume(end, next, 1)
		case !errors.Is(err, io.EOF):
			return t.readError(err)
		case t.passed == 0:
			return nil
		default:
			return &Error{Name: t.in.src.Name, Msg: fmt.Sprintf("`skip` is %d, and the file ends with line %d", n, t.passed)}
		}
	}
	return nil
}

// decodeHead sets t's input up for compression and encoding, and returns the
// beginning of the text.
func decodeHead(t *textReader, encoding string) (head []byte, err error) {
	d, src := t.d, t.in.src
	restart := func() ([]byte, error) {
		t.in.close()
		t.in = input{src: src, compression: d.compression, encoding: d.encoding, buf: t.in.buf[:0]}
		return t.in.head()
	}
	if head = t.in.unread(); d.compression != uncompressed {
		if head, err = restart(); err != nil {
			return nil, err
		}
	}
	if err := refuseForeign(src.Name, head); err != nil {
		return nil, err
	}
	if d.encoding, err = detectEncoding(src.Name, head, encoding); err != nil {
		return nil, err
	}
	if d.encoding != "" {
		if head, err = restart(); err != nil {
			return nil, err
		}
	}
	for bytes.HasPrefix(t.in.unread(), []byte(utf8BOM)) {
		t.in.pos += len(utf8BOM)
	}
	if bytes.IndexByte(head, 0) >= 0 { // before any line is blamed for its encoding
		return nil, t.checkText(head)
	}
	return t.in.unread(), nil
}

// endsLinesWithCR says whether the text has the line ends of the old Mac OS. In
// other files a CR alone is text.
func endsLinesWithCR(head []byte, quotes bool) bool {
	if !quotes {
		return bytes.IndexByte(head, '\n') < 0 && bytes.IndexByte(bytes.TrimRight(head, "\r"), '\r') >= 0
	}
	// Cells may have a LF, so the end of the header decides.
	for at := 0; at < len(head); at++ {
		switch c := head[at]; {
		case c == '"' && (at == 0 || strings.IndexByte(likelyDelimiters, head[at-1]) >= 0):
			end, _ := closingQuote(head, at+1)
			at = max(at, end)
		case c == '\r', c == '\n':
			rest := bytes.TrimLeft(head[at:], "\r")
			return len(rest) > 0 && rest[0] != '\n'
		}
	}
	return false
}

// readJSONHead tells a list from lines, whatever the name says.
func readJSONHead(t *textReader) error {
	named := t.d.Format
	t.d.Format = JSONLines
	c, at, err := t.peek(0)
	switch {
	case errors.Is(err, io.EOF):
		return nil
	case err != nil:
		return err
	case c == '[':
		t.d.Format = JSON
		t.consume(0, at+1, t.lineEnds(t.in.unread()[:at]))
	case named == JSON && isColumnsOfPandas(t.in.unread()):
		return t.errorAfter(nil, "this is one object with a table's columns, as pandas writes by default, and not a list of records",
			`write it with to_json(orient="records"); if it is one record, write `+"`format: jsonl`")
	case c == '{':
		return checkFirstObject(t, at, named)
	}
	return nil
}

// isColumnsOfPandas recognizes {"a": {"0": …}, "b": {"0": …}} as a whole file,
// or the beginning of it.
func isColumnsOfPandas(head []byte) bool {
	s := jsonscan.Scanner{Text: head}
	if !s.Literal("{") || !s.Quoted() || !s.Literal(`:{"0":`) {
		return false
	}
	all := true
	s.At = 0
	whole := s.WholeObject(func(_, value []byte) { all = all && bytes.HasPrefix(value, []byte(`{"0":`)) })
	return all && (whole || s.At == len(head))
}

// readHeader reads a table's sep= line and header, and finds its delimiter
// unless it is given.
func readHeader(t *textReader, o Options, delimiter byte) error {
	d := t.d
	if end, next, err := t.in.findLineEnd(0, d.loneCR); err == nil {
		if c := separatorLine(t.in.unread()[:end]); c != noDelimiter {
			t.consume(end, next, 1)
			if delimiter == noDelimiter {
				delimiter = c
			}
		}
	}
	if delimiter == noDelimiter && (d.Format == TSV || DetectFormat(t.in.src.Name) == TSV) {
		delimiter = '\t'
	}
	syntax := func(c byte) rowSyntax { return rowSyntax{c, o.Format == TSV || (c == '\t' && o.Format != CSV)} }
	text, err := sampleText(t)
	if err != nil {
		return err
	}
	s, err := chooseSample(t.in.src.Name, o, delimiter, func(c byte) sample { return takeSample(text, syntax(c), d.loneCR) })
	if err != nil || o.guess != nil {
		return err
	}
	d.syntax = s.syntax

	start, startLine := t.in.offset(), t.passed
	var header []byte
	for header == nil || d.syntax.isBlank(header) {
		if header, _, err = t.cutRow(); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
	}
	if err := t.checkText(header); err != nil {
		return err
	}
	if o.Head.NoHeader {
		if err := nameColumns(t, o.Head.Names, header, s); err != nil {
			return err
		}
		t.passed = startLine
		return t.in.seek(start) // the row is a record
	}
	d.header = slices.Clone(header)
	if s.hasRowNames() {
		d.header = slices.Concat([]byte{'"', '"', d.syntax.delimiter}, header)
	}
	cells := d.syntax.split(d.header)
	if s.hasTitle(cells) || s.hasGroups(cells) {
		return t.errorAfter(nil, "this line looks like a title above the table", skipHint)
	}
	if d.names, err = columnNames(cells); err != nil {
		return t.errorAfter(nil, err.Error(), fmt.Sprintf("name the columns with `header: [a, b, …]`, and leave this line out with `skip: %d` unless it is a record", t.passed))
	}
	for i, name := range cells {
		if i == 0 || strings.TrimSpace(name) != "" {
			d.minCells = i + 1
		}
	}
	d.maxCells = max(len(cells), s.paddedCells(len(cells)))
	d.columns = min(len(cells), max(d.minCells, s.lastFilledColumn()))
	t.header = d.header
	t.findsTotals = true
	warnOfHeader(t, s, cells)
	warnOfSpaces(t, s, cells)
	return nil
}

// nameColumns sets the columns of a table without a header, whose first row is given.
func nameColumns(t *textReader, names []string, first []byte, s sample) (err error) {
	d := t.d
	cells, filled := d.syntax.countCells(first, false)
	if len(names) == 0 {
		names = make([]string, min(cells, MaxColumns+1))
	}
	if d.names, err = columnNames(names); err != nil {
		return t.errorAfter(nil, err.Error(), "")
	}
	d.columns, d.minCells, d.maxCells = len(names), len(names), len(names)
	if filled <= len(names) && (len(s.rows) == 0 || s.paddedCells(len(names)) == cells) {
		d.maxCells = max(cells, len(names))
	}
	return nil
}

// sampleText returns whole lines from the beginning of t's input: at least a few,
// if they are long.
func sampleText(t *textReader) ([]byte, error) {
	size := 0
	for lines := 0; lines < 4 || size < bufferSize/2; lines++ {
		_, next, err := t.in.findLineEnd(size, t.d.loneCR)
		if errors.Is(err, io.EOF) || errors.Is(err, errTooLong) {
			break
		} else if err != nil {
			return nil, err
		}
		size = next
	}
	return slices.Clone(t.in.unread()[:size]), nil
}

// separatorLine returns the delimiter that a line such as sep=; names for Excel.
func separatorLine(line []byte) byte {
	line = bytes.TrimPrefix(line, []byte{'"'})
	if len(line) < 5 || !bytes.EqualFold(line[:4], []byte("sep=")) {
		return noDelimiter
	}
	c, err := ParseDelimiter(string(line[4:5]))
	if err != nil || len(bytes.Trim(line[5:], `" `+string(line[4:5]))) > 0 {
		return noDelimiter
	}
	return c
}

// columnNames are those of the cells of a header.
func columnNames(cells []string) ([]string, error) {
	if len(cells) > MaxColumns {
		return nil, fmt.Errorf("more than %d columns", MaxColumns)
	}
	names := make([]string, len(cells))
	place := make(map[string]int, len(cells))
	for i, cell := range cells {
		name := strings.TrimSpace(cell)
		if name == "" {
			name = "_" + strconv.Itoa(i+1)
		}
		if first, ok := place[name]; ok {
			return nil, fmt.Errorf("columns %d and %d have the same name %s", first+1, i+1, clip(name))
		}
		names[i], place[name] = name, i
	}
	return names, nil
}
