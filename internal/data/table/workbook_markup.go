// SPDX-License-Identifier: Apache-2.0

package table

import (
	"archive/zip"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/xuri/excelize/v2"
)

// sheetMarkup is what the XML of a sheet says beside the values. The library's stream of rows has only those;
// to tell the rest it would load the sheet with a struct for every cell up to the last one that has a style,
// which for a file of a few kilobytes can be gigabytes.
type sheetMarkup struct {
	// cells are those that have content, in the order of rows.
	cells []cellMarkup
	// merged has ranges such as B2:B4.
	merged []string
}

type cellMarkup struct {
	// row and column count from 1.
	row, column, style int32
	kind               excelize.CellType
	hasFormula         bool
}

// readSheetMarkup reads the sheet that the workbook knows under the id of a relationship.
func readSheetMarkup(archive *zip.Reader, relationshipID string) (m sheetMarkup, err error) {
	name, err := sheetPartName(archive, relationshipID)
	if err != nil {
		return m, err
	}
	part, _, err := openPart(archive, name)
	if err != nil {
		return m, err
	}
	defer func() { _ = part.Close() }() // opened for reading
	var cell cellMarkup
	inCell, listed := false, false
	for d := xml.NewDecoder(part); ; {
		token, err := d.Token()
		if errors.Is(err, io.EOF) {
			return m, nil
		} else if err != nil {
			return m, err
		}
		if end, ok := token.(xml.EndElement); ok && end.Name.Local == "c" {
			inCell = false
		}
		switch start, ok := token.(xml.StartElement); {
		case !ok:
		case inCell:
			if !listed {
				m.cells, listed = append(m.cells, cell), true
			}
			last := &m.cells[len(m.cells)-1]
			last.hasFormula = last.hasFormula || start.Name.Local == "f"
		case start.Name.Local == "row":
			row, err := strconv.ParseInt(attribute(start, "r"), 10, 32)
			if err != nil { // it may be left out
				row = int64(cell.row) + 1
			}
			if row <= int64(cell.row) || row > excelize.TotalRows {
				return m, fmt.Errorf("row %d follows row %d", row, cell.row)
			}
			cell = cellMarkup{row: int32(row)}
		case start.Name.Local == "c":
			cell, inCell, listed = nextCell(cell, start), true, false
		case start.Name.Local == "mergeCell":
			m.merged = append(m.merged, attribute(start, "ref"))
		}
	}
}

// nextCell reads the start tag of the cell that follows another in its row.
func nextCell(before cellMarkup, start xml.StartElement) cellMarkup {
	cell := cellMarkup{row: before.row, column: before.column + 1, kind: excelize.CellTypeSharedString}
	if column, _, err := excelize.CellNameToCoordinates(attribute(start, "r")); err == nil { // it may be left out
		cell.column = int32(column)
	}
	if style, err := strconv.ParseInt(attribute(start, "s"), 10, 32); err == nil {
		cell.style = int32(style)
	}
	switch attribute(start, "t") {
	case "", "n":
		cell.kind = excelize.CellTypeNumber
	case "b":
		cell.kind = excelize.CellTypeBool
	case "e":
		cell.kind = excelize.CellTypeError
	}
	return cell
}

func attribute(start xml.StartElement, name string) string {
	if i := slices.IndexFunc(start.Attr, func(a xml.Attr) bool { return a.Name.Local == name }); i >= 0 {
		return start.Attr[i].Value
	}
	return ""
}

// sheetPartName returns the name in the archive of what a relationship of the workbook points to.
func sheetPartName(archive *zip.Reader, relationshipID string) (string, error) {
	part, name, err := openPart(archive, "_rels/workbook.xml.rels")
	if err != nil {
		return "", err
	}
	defer func() { _ = part.Close() }() // opened for reading
	var list struct {
		Relationships []struct {
			ID     string `xml:"Id,attr"`
			Target string `xml:",attr"`
		} `xml:"Relationship"`
	}
	if err := xml.NewDecoder(part).Decode(&list); err != nil {
		return "", err
	}
	for _, r := range list.Relationships {
		switch target := strings.ReplaceAll(r.Target, `\`, "/"); {
		case r.ID != relationshipID:
		case path.IsAbs(target):
			return target[1:], nil
		default:
			return path.Join(path.Dir(path.Dir(name)), target), nil
		}
	}
	return "", errors.New("a sheet has no file in the archive")
}

// openPart opens the file of the archive whose name ends so, in any case, and returns its whole name.
func openPart(archive *zip.Reader, suffix string) (io.ReadCloser, string, error) {
	for _, f := range archive.File {
		if name := strings.ReplaceAll(f.Name, `\`, "/"); strings.HasSuffix(strings.ToLower(name), strings.ToLower(suffix)) {
			part, err := f.Open()
			return part, name, err
		}
	}
	return nil, "", fmt.Errorf("the archive lacks %s", suffix)
}
