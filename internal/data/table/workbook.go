// SPDX-License-Identifier: Apache-2.0

package table

import (
	"archive/zip"
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/xuri/excelize/v2"

	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/jsonscan"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// maxUnpackedWorkbook is in bytes, and bounds both the XML and the records. Both are held in memory.
const maxUnpackedWorkbook = 128 << 20

const hintLargeWorkbook = "save the sheet as CSV UTF-8"

// IsWorkbook reports whether a file with this name is to be read by [ReadSheet], and not by [Open].
func (o Options) IsWorkbook(name string) bool {
	return o.Format == Workbook || o.Format == Auto && DetectFormat(name) == Workbook
}

// ReadSheet returns the records of a sheet of an Excel workbook as JSON lines. Each stands in the line that
// has the number of its row, so that messages about it name the row. The header is found, and checked, as in CSV.
func ReadSheet(src Source, o Options) (jsonLines []byte, warnings []*volleyv1.Finding, err error) {
	if o.Delimiter != "" || o.Encoding != "" {
		return nil, nil, &Error{Name: src.Name, Msg: "a workbook has cells, and no text to divide or decode", Hint: "remove `delimiter` and `encoding`"}
	}
	defer func() {
		if cause := recover(); cause != nil { // the library has some for damaged files
			err = damagedWorkbook(src.Name, fmt.Errorf("%v", cause))
		}
	}()
	book, archive, err := openWorkbook(src)
	if err != nil {
		return nil, nil, err
	}
	defer func() { _ = book.Close() }() // opened for reading
	s := &sheetReader{file: src.Name, book: book, archive: archive, formats: map[int]numberFormat{}}
	if err := s.chooseSheet(o.Sheet); err != nil {
		return nil, nil, err
	}
	rows, err := s.readRows(o.Head.Skip)
	if _, named := errors.AsType[*Error](err); err != nil && !named {
		err = damagedWorkbook(src.Name, err)
	}
	if err != nil {
		return nil, nil, err
	}
	jsonLines, warnings, err = sheetRecords(src.Name, rows, o.Head)
	return jsonLines, append(s.warnings, warnings...), err
}

func damagedWorkbook(name string, cause error) error {
	return &Error{Name: name, Msg: fmt.Sprintf("this workbook is damaged: %v", cause), Hint: "was the file copied whole?"}
}

func openWorkbook(src Source) (*excelize.File, *zip.Reader, error) {
	head, err := (&input{src: src}).head()
	if err != nil {
		return nil, nil, err
	}
	if !bytes.HasPrefix(head, []byte(zipMagic)) {
		if err := refuseForeign(src.Name, head); err != nil {
			return nil, nil, err
		}
		return nil, nil, &Error{Name: src.Name, Msg: "this is not an Excel workbook (.xlsx)", Hint: "say what it is with `format`"}
	}
	archive, err := zip.NewReader(src, src.Size)
	if err != nil {
		return nil, nil, damagedWorkbook(src.Name, err)
	}
	if !slices.ContainsFunc(archive.File, func(f *zip.File) bool { return strings.HasSuffix(f.Name, "workbook.xml") }) {
		return nil, nil, &Error{Name: src.Name, Msg: "this is a zip archive or a workbook of another kind than .xlsx", Hint: "save it as .xlsx or as CSV UTF-8"}
	}
	var unpacked uint64
	for _, f := range archive.File {
		unpacked += min(f.UncompressedSize64, maxUnpackedWorkbook+1)
	}
	if unpacked > maxUnpackedWorkbook {
		return nil, nil, workbookTooLarge(src.Name)
	}
	book, err := excelize.OpenReader(io.NewSectionReader(src, 0, src.Size),
		excelize.Options{RawCellValue: true, UnzipSizeLimit: maxUnpackedWorkbook, UnzipXMLSizeLimit: maxUnpackedWorkbook})
	if err != nil {
		return nil, nil, damagedWorkbook(src.Name, err)
	}
	return book, archive, nil
}

func workbookTooLarge(name string) error {
	return &Error{Name: name, Msg: fmt.Sprintf("unpacked, this workbook has more than %d MiB", maxUnpackedWorkbook>>20), Hint: hintLargeWorkbook}
}

// sheetRecords turns the rows of a sheet, whose cells are JSON or empty, into JSON lines. A rendering of them
// as CSV, one line for each, goes through the reader of CSV, which so finds the header and the records.
func sheetRecords(name string, rows [][]string, head Head) (jsonLines []byte, warnings []*volleyv1.Finding, err error) {
	// A table may begin in any column.
	margin, width := MaxColumns, 0
	for _, row := range rows {
		if len(row) > 0 {
			margin, width = min(margin, slices.IndexFunc(row, func(cell string) bool { return cell != "" })), max(width, len(row))
		}
	}
	var text []byte
	for _, row := range rows {
		for i := margin; i < width && len(row) > 0; i++ {
			if i > margin {
				text = append(text, ',')
			}
			if i < len(row) && row[i] != "" {
				text = appendAsCSV(text, row[i])
			}
		}
		if text = append(text, '\n'); len(text) > maxUnpackedWorkbook {
			return nil, nil, workbookTooLarge(name)
		}
	}
	r, err := Open(Source{Name: name, Data: bytes.NewReader(text), Size: int64(len(text))}, Options{Format: CSV, Delimiter: ",", Head: head})
	if err != nil {
		return nil, nil, err
	}
	defer func() { _ = r.Close() }() // opened for reading
	var recordLines []int64
	for _, err = r.Next(); err == nil; _, err = r.Next() {
		recordLines = append(recordLines, r.Line())
	}
	if !errors.Is(err, io.EOF) {
		return nil, nil, err
	}
	warnings = append(r.Warnings(), warnOfNumbersAsText(name, rows, recordLines)...)
	written := int64(1)
	for _, line := range recordLines {
		jsonLines = append(jsonLines, strings.Repeat("\n", int(line-written))...)
		row, before := rows[line-1][margin:], byte('{')
		for i, column := range r.Columns() {
			cell := "null"
			if i < len(row) && row[i] != "" {
				cell = row[i]
			}
			jsonLines, before = append(append(appendString(append(jsonLines, before), column), ':'), cell...), ','
		}
		if jsonLines, written = append(jsonLines, '}'), line; len(jsonLines) > maxUnpackedWorkbook {
			return nil, nil, workbookTooLarge(name)
		}
	}
	return jsonLines, warnings, nil
}

// warnOfNumbersAsText warns of the first text such as 1,200 in a column that has numbers, among the given rows.
func warnOfNumbersAsText(name string, rows [][]string, lines []int64) []*volleyv1.Finding {
	var hasNumbers [MaxColumns]bool
	for _, line := range lines {
		for i, cell := range rows[line-1] {
			hasNumbers[i] = hasNumbers[i] || cell != "" && (cell[0] == '-' || cell[0]-'0' <= 9)
		}
	}
	for _, line := range lines {
		for i, cell := range rows[line-1] {
			if hasNumbers[i] && strings.HasPrefix(cell, `"`) && amount.MatchString(cell) {
				column, _ := excelize.ColumnNumberToName(i + 1) // it is below MaxColumns
				return []*volleyv1.Finding{AtLine(line, finding.SheetMisread.NewWithRemedy(name,
					fmt.Sprintf("the cell %s%d is the text %.60s, in a column of numbers", column, line, cell),
					"convert it to a number; if it is meant so, name the sheet with `sheet`"))}
			}
		}
	}
	return nil
}

// appendAsCSV appends a cell, which is JSON, as a cell of CSV without line ends and spaces around it.
func appendAsCSV(dst []byte, cell string) []byte {
	if cell[0] != '"' {
		return append(dst, cell...)
	}
	text := jsonscan.Unquote([]byte(cell))
	dst = append(dst, '"')
	for _, c := range bytes.TrimSpace(bytes.ReplaceAll(text, []byte("\r\n"), []byte{' '})) {
		switch {
		case c == '"':
			dst = append(dst, c)
		case c < ' ':
			c = ' '
		}
		dst = append(dst, c)
	}
	return append(dst, '"')
}
