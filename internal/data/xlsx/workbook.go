// SPDX-License-Identifier: Apache-2.0

package xlsx

import (
	"archive/zip"
	"cmp"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
)

// Workbook is an open workbook. It holds no resources but its archive.
type Workbook struct {
	Sheets []Sheet
	// Date1904 says that dates count from 1904, as in old workbooks of the Mac.
	Date1904 bool
	// Uncomputed says that the writer has left it to Excel to compute the formulas.
	Uncomputed bool

	archive archive
	// texts are those that cells share, and formats those of the styles, by their numbers.
	texts   []string
	formats []NumberFormat
}

// Sheet is a sheet of cells, or a chart, which has no rows.
type Sheet struct {
	Name    string
	Visible bool
	part    string
}

// Row has the cells with a value or a formula.
type Row struct {
	// Number counts from 1.
	Number int
	Hidden bool
	Cells  []Cell
}

// Kind is the type of a cell's value.
type Kind int

// Dates and times are numbers, whose format tells them from others.
const (
	Text Kind = iota
	Number
	Bool
	Error
)

// Cell is a cell as it is stored.
type Cell struct {
	// Column counts from 1.
	Column int
	Kind   Kind
	// Value is the last result if the cell has a formula.
	Value      string
	HasFormula bool
	Format     NumberFormat
}

// NumberFormat says how Excel shows a number.
type NumberFormat struct {
	// ID is the number of a built-in format in ECMA-376, part 1, 18.8.30, unless there is a Code such as yyyy-mm-dd.
	ID   int
	Code string
}

// Open reads what the sheets of a workbook have in common.
func Open(files *zip.Reader) (*Workbook, error) {
	w := &Workbook{archive: newArchive(files)}
	var list struct {
		Relationships []struct {
			ID     string `xml:"Id,attr"`
			Type   string `xml:",attr"`
			Target string `xml:",attr"`
		} `xml:"Relationship"`
	}
	if err := w.archive.decodePart("_rels/workbook.xml.rels", &list); err != nil {
		return nil, err
	}
	partsByID := map[string]string{}
	partsByType := map[string]string{}
	for _, r := range list.Relationships {
		partsByID[r.ID] = r.Target
		partsByType[r.Type[strings.LastIndexByte(r.Type, '/')+1:]] = r.Target
	}
	if err := w.readSheetList(partsByID); err != nil {
		return nil, err
	}
	if err := w.readTexts(cmp.Or(partsByType["sharedStrings"], "sharedStrings.xml")); !isReadOrAbsent(err) {
		return nil, err
	}
	if err := w.readFormats(cmp.Or(partsByType["styles"], "styles.xml")); !isReadOrAbsent(err) {
		return nil, err
	}
	return w, nil
}

// isReadOrAbsent judges the error of an optional part, which may also be empty.
func isReadOrAbsent(err error) bool {
	return err == nil || errors.Is(err, errMissingPart) || errors.Is(err, io.EOF)
}

func (w *Workbook) readSheetList(partsByID map[string]string) error {
	var book struct {
		Properties struct {
			Date1904 bool `xml:"date1904,attr"`
		} `xml:"workbookPr"`
		Calculation struct {
			OnLoad bool `xml:"fullCalcOnLoad,attr"`
		} `xml:"calcPr"`
		Sheets []struct {
			Name  string `xml:"name,attr"`
			State string `xml:"state,attr"`
			ID    string `xml:"id,attr"`
		} `xml:"sheets>sheet"`
	}
	if err := w.archive.decodePart("workbook.xml", &book); err != nil {
		return err
	}
	w.Date1904 = book.Properties.Date1904
	w.Uncomputed = book.Calculation.OnLoad
	for _, s := range book.Sheets {
		w.Sheets = append(w.Sheets, Sheet{Name: s.Name, Visible: s.State == "" || s.State == "visible", part: partsByID[s.ID]})
	}
	return nil
}

func (w *Workbook) readTexts(part string) error {
	return w.archive.walkPart(part, func(d *xml.Decoder, start xml.StartElement) error {
		if start.Name.Local != "si" {
			return nil
		}
		var text richText
		err := d.DecodeElement(&text, &start)
		w.texts = append(w.texts, text.String())
		return err
	})
}

func (w *Workbook) readFormats(part string) error {
	type format struct {
		ID   int    `xml:"numFmtId,attr"`
		Code string `xml:"formatCode,attr"`
	}
	var styles struct {
		Defined []format `xml:"numFmts>numFmt"`
		OfCells []format `xml:"cellXfs>xf"`
	}
	if err := w.archive.decodePart(part, &styles); err != nil {
		return err
	}
	codes := map[int]string{}
	for _, f := range styles.Defined {
		if !isBuiltInFormat(f.ID) {
			codes[f.ID] = f.Code
		}
	}
	for _, f := range styles.OfCells {
		w.formats = append(w.formats, NumberFormat{ID: f.ID, Code: codes[f.ID]})
	}
	return nil
}

// isBuiltInFormat reports whether the standard gives a format this number. It leaves gaps.
func isBuiltInFormat(id int) bool {
	for _, span := range [][2]int{{0, 4}, {9, 22}, {27, 62}, {67, 81}} {
		if id >= span[0] && id <= span[1] {
			return true
		}
	}
	return false
}

// ReadRows calls use for each row that has cells, in order, and stops at its first error. It returns the ranges of
// merged cells, such as B2:B4. A sheet without a part in the archive is an error.
func (w *Workbook) ReadRows(sheet Sheet, use func(Row) error) (merged []string, err error) {
	var row Row
	column := 0
	finishRow := func() error {
		if len(row.Cells) == 0 {
			return nil
		}
		return use(row)
	}
	err = w.archive.walkPart(sheet.part, func(d *xml.Decoder, start xml.StartElement) (err error) {
		switch start.Name.Local {
		case "row":
			if err := finishRow(); err != nil {
				return err
			}
			column = 0
			row, err = beginRow(row.Number, start)
		case "c":
			var cell Cell
			cell, err = w.readCell(d, start, column)
			column = cell.Column
			if row.Number > 0 && (cell.Value != "" || cell.HasFormula) {
				row.Cells = append(row.Cells, cell)
			}
		case "mergeCell":
			merged = append(merged, attribute(start, "ref"))
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return merged, finishRow()
}

// HasCells reports whether a sheet has a value or a formula, or is damaged before its first.
func (w *Workbook) HasCells(sheet Sheet) bool {
	errFound := errors.New("found")
	_, err := w.ReadRows(sheet, func(Row) error { return errFound })
	return err != nil && !errors.Is(err, errMissingPart)
}

func beginRow(previous int, start xml.StartElement) (Row, error) {
	number, err := strconv.Atoi(attribute(start, "r"))
	if err != nil { // it may be left out
		number = previous + 1
	}
	if number <= previous || number > MaxRows {
		return Row{}, fmt.Errorf("row %d follows row %d", number, previous)
	}
	hidden, _ := strconv.ParseBool(attribute(start, "hidden")) // it may be left out
	return Row{Number: number, Hidden: hidden}, nil
}

// readCell reads the cell that follows the one in a column.
func (w *Workbook) readCell(d *xml.Decoder, start xml.StartElement, previous int) (cell Cell, err error) {
	var content struct {
		Value   string    `xml:"v"`
		Formula *struct{} `xml:"f"`
		Inline  *richText `xml:"is"`
	}
	if err := d.DecodeElement(&content, &start); err != nil {
		return cell, err
	}
	cell = Cell{Column: previous + 1, Value: content.Value, HasFormula: content.Formula != nil}
	if name := attribute(start, "r"); name != "" {
		cell.Column, _, err = ParseCellName(name)
		if err != nil {
			return cell, err
		}
	}
	cell.Format = itemAt(w.formats, cmp.Or(attribute(start, "s"), "0"))
	switch attribute(start, "t") {
	case "", "n":
		cell.Kind = Number
	case "b":
		cell.Kind = Bool
	case "e":
		cell.Kind = Error
	case "s":
		cell.Value = itemAt(w.texts, content.Value)
	case "inlineStr":
		if content.Inline != nil {
			cell.Value = content.Inline.String()
		}
	}
	return cell, nil
}

// itemAt returns the item that has a number, or the zero value.
func itemAt[T any](list []T, number string) (item T) {
	if i, err := strconv.Atoi(strings.TrimSpace(number)); err == nil && uint(i) < uint(len(list)) {
		return list[i]
	}
	return item
}
