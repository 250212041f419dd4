// SPDX-License-Identifier: Apache-2.0

package export

import (
	"fmt"
	"io"
	"time"
	"unicode/utf16"

	"github.com/volley-batch/volley/internal/data/xlsx"
)

// maxSheetRows is the number of rows that Excel has below a header.
const maxSheetRows = xlsx.MaxRows - 1

var errTooManySheetRows = fmt.Errorf("a sheet of Excel holds %d rows, and there are more: use --limit, or write CSV or Parquet", maxSheetRows)

// maxSheetInteger is the largest of 15 digits. Excel replaces further ones with zeros.
const maxSheetInteger = 1e15 - 1

const sheetName = "results"

// sheetEncoder writes an Excel workbook of one sheet.
type sheetEncoder struct {
	sheet *xlsx.Writer
	cols  []*column
	rows  int // written, with the header
}

func newSheet(w io.Writer, cols []*column) (*sheetEncoder, error) {
	names := make([]value, len(cols))
	var timeColumns []int
	for i, c := range cols {
		names[i] = textValue(c.name)
		if c.kind == kindTime {
			timeColumns = append(timeColumns, i+1)
		}
	}
	sheet, err := xlsx.NewWriter(w, sheetName, timeColumns)
	if err != nil {
		return nil, err
	}
	e := &sheetEncoder{sheet: sheet, cols: cols}
	return e, e.row(names)
}

func (e *sheetEncoder) row(cells []value) error {
	e.rows++
	for i, v := range cells {
		switch {
		case v.kind == kindNone:
			e.sheet.Skip()
		case v.kind == kindInt && -maxSheetInteger <= v.int() && v.int() <= maxSheetInteger:
			e.sheet.Number(float64(v.int()))
		case v.kind == kindFloat, v.kind == kindLiteral:
			e.sheet.Number(v.float())
		case v.kind == kindBool:
			e.sheet.Bool(v.bits != 0)
		case v.kind == kindTime:
			e.sheet.Time(time.UnixMilli(v.int()))
		default:
			text := v.String()
			if len(text) > xlsx.MaxTextLength && len(utf16.Encode([]rune(text))) > xlsx.MaxTextLength {
				return fmt.Errorf("row %d, column %.60q: a cell of Excel holds %d characters, and this value has more: write CSV, JSON lines or Parquet",
					e.rows, e.cols[i].name, xlsx.MaxTextLength)
			}
			e.sheet.Text(text)
		}
	}
	return e.sheet.EndRow()
}

func (e *sheetEncoder) close() error { return e.sheet.Close() }
