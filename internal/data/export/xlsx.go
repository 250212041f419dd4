// SPDX-License-Identifier: Apache-2.0

package export

import (
	"fmt"
	"io"
	"time"
	"unicode/utf16"

	"github.com/xuri/excelize/v2"

	"github.com/volley-batch/volley/internal/sys/atomicfile"
)

// maxSheetRows is the number of rows that Excel has below a header.
const maxSheetRows = excelize.TotalRows - 1

var errTooManySheetRows = fmt.Errorf("a sheet of Excel holds %d rows, and there are more: use --limit, or write CSV or Parquet", maxSheetRows)

// maxSheetInteger is the largest of 15 digits. Excel replaces further ones with zeros.
const maxSheetInteger = 1e15 - 1

const sheetName = "results"

// sheetEncoder writes an Excel workbook of one sheet. The library keeps a large one in a temporary file until close.
type sheetEncoder struct {
	w      io.Writer
	book   *excelize.File
	stream *excelize.StreamWriter
	cols   []*column
	// timeStyle is the number of the style for a date with its time.
	timeStyle int
	rows      int // written, with the header
	cells     []any
	// removeScratch removes the directory of the temporary files.
	removeScratch func()
}

func newSheet(w io.Writer, cols []*column) (*sheetEncoder, error) {
	scratch, remove, _ := atomicfile.MakeScratchDir("volley-xlsx-") // only a large sheet needs it, and reports the error
	e := &sheetEncoder{w: w, book: excelize.NewFile(excelize.Options{TmpDir: scratch}), cols: cols, cells: make([]any, len(cols)), removeScratch: remove}
	if err := e.writeHeader(); err != nil {
		e.removeTemporaryFiles()
		return nil, err
	}
	return e, nil
}

func (e *sheetEncoder) writeHeader() (err error) {
	if err = e.book.SetSheetName(e.book.GetSheetName(0), sheetName); err != nil {
		return err
	}
	if e.timeStyle, err = e.book.NewStyle(&excelize.Style{CustomNumFmt: new("yyyy-mm-dd hh:mm:ss")}); err != nil {
		return err
	}
	if e.stream, err = e.book.NewStreamWriter(sheetName); err != nil {
		return err
	}
	names := make([]value, len(e.cols))
	for i, c := range e.cols {
		if names[i] = textValue(c.name); c.kind == kindTime {
			const timeWidth = 20 // characters; Excel shows ### for a date that does not fit
			if err = e.stream.SetColWidth(i+1, i+1, timeWidth); err != nil {
				return err
			}
		}
	}
	if err = e.stream.SetPanes(&excelize.Panes{Freeze: true, YSplit: 1, TopLeftCell: "A2", ActivePane: "bottomLeft"}); err != nil {
		return err
	}
	return e.row(names)
}

func (e *sheetEncoder) row(cells []value) error {
	e.rows++
	for i, v := range cells {
		switch {
		case v.kind == kindNone:
			e.cells[i] = nil
		case v.kind == kindInt && -maxSheetInteger <= v.int() && v.int() <= maxSheetInteger:
			e.cells[i] = v.int()
		case v.kind == kindFloat, v.kind == kindLiteral:
			e.cells[i] = v.float()
		case v.kind == kindBool:
			e.cells[i] = v.bits != 0
		case v.kind == kindTime:
			e.cells[i] = excelize.Cell{StyleID: e.timeStyle, Value: time.UnixMilli(v.int()).UTC()}
		default:
			text := v.String()
			if len(text) > excelize.TotalCellChars && len(utf16.Encode([]rune(text))) > excelize.TotalCellChars { // the library would cut it
				return fmt.Errorf("row %d, column %.60q: a cell of Excel holds %d characters, and this value has more: write CSV, JSON lines or Parquet",
					e.rows, e.cols[i].name, excelize.TotalCellChars)
			}
			e.cells[i] = text
		}
	}
	return e.stream.SetRow(fmt.Sprintf("A%d", e.rows), e.cells)
}

func (e *sheetEncoder) close() error {
	if err := e.stream.Flush(); err != nil {
		return err
	}
	return e.book.Write(e.w)
}

func (e *sheetEncoder) removeTemporaryFiles() {
	_ = e.book.Close() // what is left there does no harm to the output
	e.removeScratch()
}
