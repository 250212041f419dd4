// SPDX-License-Identifier: Apache-2.0

package xlsx

import (
	"archive/zip"
	"bytes"
	"encoding/xml"
	"fmt"
	"io"
	"math"
	"strconv"
	"time"
)

const (
	xmlHeader     = `<?xml version="1.0" encoding="UTF-8" standalone="yes"?>` + "\n"
	schemas       = "http://schemas.openxmlformats.org/"
	mainNamespace = schemas + "spreadsheetml/2006/main"
	relationTypes = schemas + "officeDocument/2006/relationships"
	contentTypes  = "application/vnd.openxmlformats-officedocument.spreadsheetml."

	contentTypesPart = `<Types xmlns="` + schemas + `package/2006/content-types">` +
		`<Default Extension="rels" ContentType="application/vnd.openxmlformats-package.relationships+xml"/>` +
		`<Default Extension="xml" ContentType="application/xml"/>` +
		`<Override PartName="/xl/workbook.xml" ContentType="` + contentTypes + `sheet.main+xml"/>` +
		`<Override PartName="/xl/worksheets/sheet1.xml" ContentType="` + contentTypes + `worksheet+xml"/>` +
		`<Override PartName="/xl/styles.xml" ContentType="` + contentTypes + `styles+xml"/></Types>`
	packageRelationsPart = `<Relationships xmlns="` + schemas + `package/2006/relationships">` +
		`<Relationship Id="rId1" Type="` + relationTypes + `/officeDocument" Target="xl/workbook.xml"/></Relationships>`
	workbookRelationsPart = `<Relationships xmlns="` + schemas + `package/2006/relationships">` +
		`<Relationship Id="rId1" Type="` + relationTypes + `/worksheet" Target="worksheets/sheet1.xml"/>` +
		`<Relationship Id="rId2" Type="` + relationTypes + `/styles" Target="styles.xml"/></Relationships>`
	// workbookPart takes the name of the sheet.
	workbookPart = `<workbook xmlns="` + mainNamespace + `" xmlns:r="` + relationTypes + `"><bookViews><workbookView/></bookViews>` +
		`<sheets><sheet name="%s" sheetId="1" r:id="rId1"/></sheets></workbook>`
	// In stylesPart, style 1 is that of times.
	stylesPart = `<styleSheet xmlns="` + mainNamespace + `">` +
		`<numFmts count="1"><numFmt numFmtId="164" formatCode="yyyy-mm-dd hh:mm:ss"/></numFmts>` +
		`<fonts count="1"><font><sz val="11"/><name val="Calibri"/><family val="2"/></font></fonts>` +
		`<fills count="2"><fill><patternFill patternType="none"/></fill><fill><patternFill patternType="gray125"/></fill></fills>` +
		`<borders count="1"><border><left/><right/><top/><bottom/><diagonal/></border></borders>` +
		`<cellStyleXfs count="1"><xf numFmtId="0" fontId="0" fillId="0" borderId="0"/></cellStyleXfs>` +
		`<cellXfs count="2"><xf numFmtId="0" fontId="0" fillId="0" borderId="0" xfId="0"/>` +
		`<xf numFmtId="164" fontId="0" fillId="0" borderId="0" xfId="0" applyNumberFormat="1"/></cellXfs>` +
		`<cellStyles count="1"><cellStyle name="Normal" xfId="0" builtinId="0"/></cellStyles></styleSheet>`
	// sheetStart freezes the first row.
	sheetStart = `<worksheet xmlns="` + mainNamespace + `"><sheetViews><sheetView tabSelected="1" workbookViewId="0">` +
		`<pane ySplit="1" topLeftCell="A2" activePane="bottomLeft" state="frozen"/></sheetView></sheetViews>`
)

// Writer writes a workbook of one sheet, whose first row stays in view. Its methods add the next cell of the present row.
// The caller keeps within MaxRows and MaxTextLength.
type Writer struct {
	files *zip.Writer
	sheet io.Writer
	// row and column are those of the last cell. cells is the XML of the row so far.
	row, column int
	cells       bytes.Buffer
}

// NewWriter begins a workbook. timeColumns count from 1, and are made wide enough for a time.
func NewWriter(to io.Writer, sheetName string, timeColumns []int) (*Writer, error) {
	var name bytes.Buffer
	_ = xml.EscapeText(&name, []byte(sheetName)) // a buffer has no errors
	w := &Writer{files: zip.NewWriter(to), row: 1}
	for _, part := range []struct{ name, content string }{
		{"[Content_Types].xml", contentTypesPart},
		{"_rels/.rels", packageRelationsPart},
		{"xl/workbook.xml", fmt.Sprintf(workbookPart, &name)},
		{"xl/_rels/workbook.xml.rels", workbookRelationsPart},
		{"xl/styles.xml", stylesPart},
		{"xl/worksheets/sheet1.xml", sheetStart + columnWidths(timeColumns) + "<sheetData>"}, // the last, which stays open
	} {
		file, err := w.files.Create(part.name)
		if err != nil {
			return nil, err
		}
		if _, err := io.WriteString(file, xmlHeader+part.content); err != nil {
			return nil, err
		}
		w.sheet = file
	}
	return w, nil
}

func columnWidths(timeColumns []int) string {
	const timeWidth = 20 // characters; Excel shows ### for a date that does not fit
	if len(timeColumns) == 0 {
		return ""
	}
	widths := "<cols>"
	for _, column := range timeColumns {
		widths += fmt.Sprintf(`<col min="%d" max="%[1]d" width="%d" customWidth="1"/>`, column, timeWidth)
	}
	return widths + "</cols>"
}

// Skip leaves a cell empty.
func (w *Writer) Skip() { w.column++ }

// Text adds a text, which is never a formula. Characters that XML cannot hold become U+FFFD.
func (w *Writer) Text(text string) {
	w.beginCell(` t="inlineStr"`)
	w.cells.WriteString(`<is><t xml:space="preserve">`)
	_ = xml.EscapeText(&w.cells, []byte(escape(text))) // a buffer has no errors
	w.cells.WriteString("</t></is></c>")
}

// Number adds a number. NaN and the infinities, which Excel lacks, become texts.
func (w *Writer) Number(n float64) {
	if math.IsNaN(n) || math.IsInf(n, 0) {
		w.Text(fmt.Sprint(n))
		return
	}
	w.addValue("", strconv.FormatFloat(n, 'f', -1, 64))
}

// Bool adds TRUE or FALSE.
func (w *Writer) Bool(b bool) {
	value := "0"
	if b {
		value = "1"
	}
	w.addValue(` t="b"`, value)
}

// Time adds a time in UTC, to the millisecond. Before March 1900 Excel's calendar is wrong, so such a time becomes a text.
func (w *Writer) Time(t time.Time) {
	const (
		dayMs           = 24 * 60 * 60 * 1000
		daysAt1970      = 25569
		daysAtMarch1900 = 61
	)
	days := daysAt1970 + float64(t.UnixMilli())/dayMs
	if days < daysAtMarch1900 {
		w.Text(t.UTC().Format(time.RFC3339Nano))
		return
	}
	w.addValue(` s="1"`, strconv.FormatFloat(days, 'f', -1, 64))
}

func (w *Writer) beginCell(attributes string) {
	w.column++
	w.cells.WriteString(`<c r="` + CellName(w.column, w.row) + `"` + attributes + ">")
}

func (w *Writer) addValue(attributes, value string) {
	w.beginCell(attributes)
	w.cells.WriteString("<v>" + value + "</v></c>")
}

// EndRow writes the present row, and begins the next.
func (w *Writer) EndRow() error {
	if w.column > MaxColumns {
		return fmt.Errorf("a sheet of Excel holds %d columns, not %d", MaxColumns, w.column)
	}
	_, err := fmt.Fprintf(w.sheet, `<row r="%d">%s</row>`, w.row, w.cells.Bytes())
	w.cells.Reset()
	w.row++
	w.column = 0
	return err
}

// Close ends the workbook after its last row. It does not close the underlying writer.
func (w *Writer) Close() error {
	if _, err := io.WriteString(w.sheet, "</sheetData></worksheet>"); err != nil {
		return err
	}
	return w.files.Close()
}
