// SPDX-License-Identifier: Apache-2.0

package table

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/data/xlsx"
)

// sheetReader reads the cells of one sheet of a workbook, as JSON.
type sheetReader struct {
	file  string
	book  *xlsx.Workbook
	sheet xlsx.Sheet
	// formats has those seen so far.
	formats  map[xlsx.NumberFormat]numberFormat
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
	sheets := s.book.Sheets
	if name != "" {
		i := slices.IndexFunc(sheets, func(sheet xlsx.Sheet) bool { return strings.EqualFold(sheet.Name, name) })
		if i < 0 {
			return &Error{Name: s.file, Msg: "there is no sheet " + clip(name), Hint: "the sheets are " + listSheets(sheets)}
		}
		s.sheet = sheets[i]
		return nil
	}
	filled := slices.DeleteFunc(slices.Clone(sheets), func(sheet xlsx.Sheet) bool { return !sheet.Visible || !s.book.HasCells(sheet) })
	switch {
	case len(sheets) == 0:
		return &Error{Name: s.file, Msg: "this workbook has no sheet"}
	case len(filled) == 0:
		filled = sheets[:1]
	case len(filled) > 1:
		s.warn(0, "sheet", fmt.Sprintf("only the sheet %s is read, not %s", clip(filled[0].Name), listSheets(filled[1:])), "name the one that you mean with `sheet`")
	}
	s.sheet = filled[0]
	return nil
}

func listSheets(sheets []xlsx.Sheet) string {
	const most = 10
	var names []string
	for _, sheet := range sheets[:min(len(sheets), most)] {
		names = append(names, clip(sheet.Name))
	}
	if len(sheets) > most {
		names = append(names, "…")
	}
	return strings.Join(names, ", ")
}

// readRows returns the cells of each row, up to its last value; "" is an empty cell. The first `skip` rows are empty.
func (s *sheetReader) readRows(skip int64) (all [][]string, err error) {
	size := 0
	merged, err := s.book.ReadRows(s.sheet, func(row xlsx.Row) error {
		if int64(row.Number) <= skip {
			return nil
		}
		cells, err := s.typeRow(row)
		if err != nil {
			return err
		}
		for _, cell := range cells {
			size += len(cell) + len(`"a":,`) // as in a record
		}
		if size > maxUnpackedWorkbook {
			return workbookTooLarge(s.file)
		}
		all = append(all, make([][]string, row.Number-len(all))...)
		all[row.Number-1] = cells
		if row.Hidden && len(cells) > 0 {
			s.warn(row.Number, "sheet", "this row is hidden or filtered out, but is read like the others", "delete the rows that are not to run; if all are, name the sheet with `sheet`")
		}
		return nil
	})
	fillMergedCells(all, merged)
	return all, err
}

// fillMergedCells gives the value of a cell that spans rows to each of them that has other values.
func fillMergedCells(rows [][]string, merged []string) {
	for _, cells := range merged {
		first, last, _ := strings.Cut(cells, ":")
		column, top, err := xlsx.ParseCellName(first)
		_, bottom, _ := xlsx.ParseCellName(last) // without one, it is no range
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

// typeRow returns the stored values of a row as JSON. A row of nothing but spaces has no cells.
func (s *sheetReader) typeRow(row xlsx.Row) (cells []string, err error) {
	blank := true
	for _, stored := range row.Cells {
		if stored.Column > MaxColumns {
			return nil, &Error{Name: s.file, Line: int64(row.Number), Msg: fmt.Sprintf("more than %d columns", MaxColumns)}
		}
		blank = blank && strings.TrimSpace(stored.Value) == ""
		cell, err := s.typeCell(row.Number, stored)
		if err != nil {
			return nil, err
		}
		if cell != "" {
			cells = append(cells, make([]string, max(0, stored.Column-len(cells)))...)
			cells[stored.Column-1] = cell
		}
	}
	if blank {
		return nil, nil
	}
	return cells, nil
}

// typeCell returns the JSON for the stored value of a cell, which for a formula is its last result.
func (s *sheetReader) typeCell(row int, cell xlsx.Cell) (string, error) {
	const saveHint = "open the workbook in Excel or LibreOffice, and save it"
	name := func() string { return xlsx.CellName(cell.Column, row) }
	computesNumber := cell.Kind == xlsx.Number && cell.HasFormula
	switch {
	case computesNumber && cell.Value == "": // as openpyxl writes it
		return "", &Error{Name: s.file, Line: int64(row), Msg: fmt.Sprintf("the formula in %s was never computed", name()), Hint: saveHint}
	case computesNumber && cell.Value == "0" && s.book.Uncomputed: // as XlsxWriter does
		s.warn(row, "", fmt.Sprintf("the formula in %s may never have been computed: tasks get 0", name()), saveHint)
	case cell.Value == "":
		return "", nil
	case cell.Kind == xlsx.Bool:
		return strconv.FormatBool(cell.Value == "1" || cell.Value == "true"), nil
	case cell.Kind == xlsx.Error:
		s.warn(row, "sheet", fmt.Sprintf("the cell %s has the error %s, which tasks get as text", name(), clip(cell.Value)),
			"mend its formula; if it is meant so, name the sheet with `sheet`")
	}
	if cell.Kind != xlsx.Number {
		return string(appendString(nil, cell.Value)), nil
	}
	format, known := s.formats[cell.Format]
	if !known {
		format = toNumberFormat(cell.Format)
		s.formats[cell.Format] = format
	}
	return format.toJSON(cell.Value, s.book.Date1904), nil
}
