// SPDX-License-Identifier: Apache-2.0

package table

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/xuri/excelize/v2"
)

// sheetReader reads the cells of one sheet of a workbook, as JSON.
type sheetReader struct {
	file  string
	book  *excelize.File
	sheet string
	// date1904: dates count from 1904, as in old workbooks of the Mac.
	date1904 bool
	// uncomputed: the writer has left it to Excel to compute the formulas.
	uncomputed bool
	// formats has those of the styles seen so far, by their number.
	formats  map[int]numberFormat
	warnings []Warning
	// warned has the hints of warnings, of which each is given once.
	warned []string
}

func (s *sheetReader) warn(row int, key, msg, hint string) {
	if !slices.Contains(s.warned, hint) {
		s.warned, s.warnings = append(s.warned, hint), append(s.warnings, Warning{Error{Name: s.file, Line: int64(row), Msg: msg, Hint: hint}, key})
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
		s.warn(0, "sheet", fmt.Sprintf("only the sheet %s is read, not %s", clip(filled[0]), listSheets(filled[1:])), "name the one that you mean with `sheet`")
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
	rows, err := s.book.Rows(s.sheet) // first: once the sheet is loaded, this would write it out again
	if err != nil {
		return nil, err
	}
	defer func() { _ = rows.Close() }() // opened for reading
	merged, err := s.book.GetMergeCells(s.sheet, true)
	if err == nil { // or the library searches them for each cell
		err = s.book.UnmergeCell(s.sheet, "A1", "XFD"+strconv.Itoa(excelize.TotalRows))
	}
	if err != nil {
		return nil, err
	}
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
		if cells, err = s.typeRow(number, cells); err != nil {
			return nil, err
		}
		for _, cell := range cells {
			size += len(cell) + 1
		}
		if size > maxUnpackedWorkbook {
			return nil, workbookTooLarge(s.file)
		}
		if all = append(all, cells); hidden && len(cells) > 0 {
			s.warn(number, "sheet", "this row is hidden or filtered out, but is read like the others", "delete the rows that are not to run; if all are, name the sheet with `sheet`")
		}
	}
	fillMergedCells(all, merged)
	return all, rows.Error()
}

// fillMergedCells gives the value of a cell that spans rows to each of them that has other values.
func fillMergedCells(rows [][]string, merged []excelize.MergeCell) {
	for _, m := range merged {
		column, top, _ := excelize.CellNameToCoordinates(m.GetStartAxis()) // the library has parsed them before
		_, bottom, _ := excelize.CellNameToCoordinates(m.GetEndAxis())
		if top > len(rows) || column > len(rows[top-1]) || rows[top-1][column-1] == "" {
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

// typeRow replaces the stored values of a row with JSON. A row of nothing but spaces has no cells.
func (s *sheetReader) typeRow(row int, cells []string) (_ []string, err error) {
	if len(cells) > MaxColumns {
		return nil, &Error{Name: s.file, Line: int64(row), Msg: fmt.Sprintf("more than %d columns", MaxColumns)}
	}
	filled, blank := 0, true
	for i, stored := range cells {
		blank = blank && strings.TrimSpace(stored) == ""
		if cells[i], err = s.typeCell(i+1, row, stored); err != nil {
			return nil, err
		}
		if cells[i] != "" {
			filled = i + 1
		}
	}
	if blank {
		return nil, nil
	}
	return cells[:filled], nil
}

// typeCell returns the JSON for the stored value of a cell, which for a formula is its last result.
func (s *sheetReader) typeCell(column, row int, stored string) (string, error) {
	cell, err := excelize.CoordinatesToCellName(column, row)
	if err != nil {
		return "", err
	}
	kind, err := s.book.GetCellType(s.sheet, cell)
	if err != nil {
		return "", err
	}
	switch kind {
	case excelize.CellTypeUnset, excelize.CellTypeNumber:
		return s.typeNumber(cell, row, stored)
	case excelize.CellTypeBool:
		return strconv.FormatBool(stored == "1" || stored == "true"), nil
	case excelize.CellTypeError:
		s.warn(row, "sheet", fmt.Sprintf("the cell %s has the error %s, which tasks get as text", cell, clip(stored)), "mend its formula; if it is meant so, name the sheet with `sheet`")
	default:
	}
	if stored == "" {
		return "", nil
	}
	return string(appendString(nil, stored)), nil
}

func (s *sheetReader) typeNumber(cell string, row int, stored string) (string, error) {
	if stored == "" || stored == "0" && s.uncomputed { // what openpyxl and XlsxWriter store for a formula
		const hint = "open the workbook in Excel or LibreOffice, and save it"
		formula, err := s.book.GetCellFormula(s.sheet, cell)
		switch {
		case err != nil || formula == "" && stored == "":
			return "", err
		case stored == "":
			return "", &Error{Name: s.file, Line: int64(row), Msg: fmt.Sprintf("the formula in %s was never computed", cell), Hint: hint}
		case formula != "":
			s.warn(row, "", fmt.Sprintf("the formula in %s may never have been computed: tasks get 0", cell), hint)
		}
	}
	id, err := s.book.GetCellStyle(s.sheet, cell)
	if err != nil {
		return "", err
	}
	format, known := s.formats[id]
	if !known {
		style, _ := s.book.GetStyle(id) // a workbook need not have styles
		format = formatOfStyle(cmp.Or(style, &excelize.Style{}))
		s.formats[id] = format
	}
	return format.toJSON(stored, s.date1904), nil
}
