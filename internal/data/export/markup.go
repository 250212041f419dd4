// SPDX-License-Identifier: Apache-2.0

package export

import (
	"encoding/json"
	"io"

	"github.com/volley-batch/volley/internal/text/papertable"
)

// WritePaperTable writes up to MaxTableRows of a table as Markdown or LaTeX. fileName is Options.FileName.
func WritePaperTable(w io.Writer, f Format, t *papertable.Table, fileName string) (Info, error) {
	shown := &papertable.Table{Headings: t.Headings, Rows: t.Rows[:min(len(t.Rows), MaxTableRows)]}
	info := Info{Rows: uint64(len(t.Rows)), Omitted: uint64(len(t.Rows) - len(shown.Rows))}
	compressed, err := compressFor(fileName, w)
	if err != nil {
		return info, err
	}
	if err := writeMarkup(compressed, f, shown); err != nil {
		return info, err
	}
	return info, compressed.Close()
}

func writeMarkup(w io.Writer, f Format, t *papertable.Table) error {
	if f == LaTeX {
		return papertable.WriteLaTeX(w, t)
	}
	return papertable.WriteMarkdown(w, t)
}

// markupCell takes what tableText has made of a value. In a column of numbers that may have a unit, as in "3 MiB".
func markupCell(text string, isNumericColumn bool) papertable.Cell {
	switch {
	case text == "-":
		return papertable.Cell{}
	case isNumericColumn && json.Valid([]byte(text)):
		return papertable.Cell{Number: text}
	}
	return papertable.Cell{Text: text}
}
