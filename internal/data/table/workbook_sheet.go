// SPDX-License-Identifier: Apache-2.0

package table

import (
	"archive/zip"
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/xuri/excelize/v2"

	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// sheetReader reads the cells of one sheet of a workbook, as JSON.
type sheetReader struct {
	file string
	book *excelize.File
	// archive is the same file, for what the library does not tell.
	archive *zip.Reader
	sheet   string
	// date1904: dates count from 1904, as in old workbooks of the Mac.
	date1904 bool
	// uncomputed: the writer has left it to Excel to compute the formulas.
	uncomputed bool
	// formats has those of the styles seen so far, by their number.
	formats  map[int]numberFormat
	warnings []*volleyv1.Finding
}

// warn keeps the first warning for each remedy.
func (s *sheetReader) warn(row int, f *volleyv1.Finding) {
	if !slices.ContainsFunc(s.warnings, func(w *volleyv1.Finding) bool { return w.GetRemedy() == f.GetRemedy() }) {
		s.warnings = append(s.warnings, AtLine(int64(row), f))
	}
}

// chooseSheet takes the sheet of the given name, or without one the first that is visible and has a value.
func (s *sheetReader) chooseSheet(name string) error {
	sheets := s.book.GetSheetList()
	if name != "" {
		i := slices.IndexFunc(sheets, func(sheet string) bool { return strings.EqualFold(sheet, name) })
		if i < 0 {
			return &Error{Name: s.file, Msg: "there is no sheet " + clip(name), Hint: "the sheets are " + listSheets(sheets)}
		}
		s.sheet = sheets[i]
		return nil
	}
	filled := slices.DeleteFunc(slices.Clone(sheets), func(sheet string) bool {
		visible, _ := s.book.GetSheetVisible(sheet) // it is from the list
		return !visible || !s.hasValue(sheet)
	})
	switch {
	case len(sheets) == 0:
		return &Error{Name: s.file, Msg: "this workbook has no sheet"}
	case len(filled) == 0:
		filled = sheets[:1]
	case len(filled) > 1:
		s.warn(0, finding.SheetMisread.New(s.file, fmt.Sprintf("only the sheet %s is read, not %s", clip(filled[0]), listSheets(filled[1:]))))
	}
	s.sheet = filled[0]
	return nil
}

func listSheets(sheets []string) string {
	const most = 10
	var names []string
	for _, sheet := range sheets[:min(len(sheets), most)] {
		names = append(names, clip(sheet))
	}
	if len(sheets) > most {
		names = append(names, "…")
	}
	return strings.Join(names, ", ")
}

func (s *sheetReader) hasValue(sheet string) bool {
	rows, err := s.book.Rows(sheet)
	if err != nil {
		return false // a chart
	}
	defer func() { _ = rows.Close() }() // opened for reading
	for rows.Next() {
		if cells, err := rows.Columns(); len(cells) > 0 || err != nil {
			return true
		}
	}
	return false
}

// readRows returns the cells of each row, up to its last value; "" is an empty cell. The first `skip` rows are empty.
func (s *sheetReader) readRows(skip int64) (all [][]string, err error) {
	properties, err := s.book.GetWorkbookProps()
	if err != nil {
		return nil, err
	}
	calculation, err := s.book.GetCalcProps()
	if err != nil {
		return nil, err
	}
	s.date1904 = properties.Date1904 != nil && *properties.Date1904
	s.uncomputed = calculation.FullCalcOnLoad != nil && *calculation.FullCalcOnLoad
	markup, err := s.markup()
	if err != nil {
		return nil, err
	}
	rows, err := s.book.Rows(s.sheet)
	if err != nil {
		return nil, err
	}
	defer func() { _ = rows.Close() }() // opened for reading
	size := 0
	for rows.Next() {
		number, hidden := len(all)+1, rows.GetRowOpts().Hidden
		cells, err := rows.Columns()
		if err != nil {
			return nil, err
		}
		if int64(number) <= skip {
			cells = nil
		}
		inRow := 0
		for inRow < len(markup.cells) && int(markup.cells[inRow].row) <= number {
			inRow++
		}
		if cells, err = s.typeRow(number, cells, markup.cells[:inRow]); err != nil {
			return nil, err
		}
		markup.cells = markup.cells[inRow:]
		for _, cell := range cells {
			size += len(cell) + len(`"a":,`) // as in a record
		}
		if size > maxUnpackedWorkbook {
			return nil, workbookTooLarge(s.file)
		}
		if all = append(all, cells); hidden && len(cells) > 0 {
			s.warn(number, finding.SheetMisread.NewWithRemedy(s.file,
				"this row is hidden or filtered out, but is read like the others",
				"delete the rows that are not to run; if all are, name the sheet with `sheet`"))
		}
	}
	fillMergedCells(all, markup.merged)
	return all, rows.Error()
}

// fillMergedCells gives the value of a cell that spans rows to each of them that has other values.
func fillMergedCells(rows [][]string, merged []string) {
	for _, cells := range merged {
		first, last, _ := strings.Cut(cells, ":")
		column, top, err := excelize.CellNameToCoordinates(first)
		_, bottom, _ := excelize.CellNameToCoordinates(last) // without one, it is no range
		if err != nil || top > len(rows) || column > len(rows[top-1]) || rows[top-1][column-1] == "" {
			continue
		}
		for i := top; i < min(bottom, len(rows)); i++ {
			if len(rows[i]) > 0 {
				rows[i] = append(rows[i], make([]string, max(0, column-len(rows[i])))...)
				rows[i][column-1] = rows[top-1][column-1]
			}
		}
	}
}

// markup reads that of the sheet.
func (s *sheetReader) markup() (sheetMarkup, error) {
	for _, sheet := range s.book.WorkBook.Sheets.Sheet {
		if sheet.Name == s.sheet {
			return readSheetMarkup(s.archive, sheet.ID)
		}
	}
	return sheetMarkup{}, fmt.Errorf("the sheet %s is not listed", clip(s.sheet))
}

// typeRow returns the stored values of a row as JSON. A row of nothing but spaces has no cells.
func (s *sheetReader) typeRow(row int, stored []string, markup []cellMarkup) (cells []string, err error) {
	if len(stored) > MaxColumns {
		return nil, &Error{Name: s.file, Line: int64(row), Msg: fmt.Sprintf("more than %d columns", MaxColumns)}
	}
	cells = make([]string, len(stored))
	filled, blank := 0, true
	for _, m := range markup {
		i := int(m.column) - 1
		if i >= len(stored) {
			continue
		}
		blank = blank && strings.TrimSpace(stored[i]) == ""
		if cells[i], err = s.typeCell(m, stored[i]); err != nil {
			return nil, err
		}
		if cells[i] != "" {
			filled = max(filled, i+1)
		}
	}
	if blank {
		return nil, nil
	}
	return cells[:filled], nil
}

// typeCell returns the JSON for the stored value of a cell, which for a formula is its last result.
func (s *sheetReader) typeCell(m cellMarkup, stored string) (string, error) {
	name := func() string {
		cell, _ := excelize.CoordinatesToCellName(int(m.column), int(m.row)) // they are within its limits
		return cell
	}
	isNumber := m.kind == excelize.CellTypeNumber
	switch {
	case isNumber && m.hasFormula && stored == "": // as openpyxl writes it
		return "", &Error{Name: s.file, Line: int64(m.row), Msg: fmt.Sprintf("the formula in %s was never computed", name()), Hint: finding.FormulaNotComputed.Remedy}
	case isNumber && m.hasFormula && stored == "0" && s.uncomputed: // as XlsxWriter does
		s.warn(int(m.row), finding.FormulaNotComputed.New(s.file, fmt.Sprintf("the formula in %s may never have been computed: tasks get 0", name())))
	case stored == "":
		return "", nil
	case m.kind == excelize.CellTypeBool:
		return strconv.FormatBool(stored == "1" || stored == "true"), nil
	case m.kind == excelize.CellTypeError:
		s.warn(int(m.row), finding.SheetMisread.NewWithRemedy(s.file, fmt.Sprintf("the cell %s has the error %s, which tasks get as text", name(), clip(stored)),
			"mend its formula; if it is meant so, name the sheet with `sheet`"))
	}
	if !isNumber {
		return string(appendString(nil, stored)), nil
	}
	format, known := s.formats[int(m.style)]
	if !known {
		style, _ := s.book.GetStyle(int(m.style)) // a workbook need not have styles
		format = formatOfStyle(cmp.Or(style, &excelize.Style{}))
		s.formats[int(m.style)] = format
	}
	return format.toJSON(stored, s.date1904), nil
}
