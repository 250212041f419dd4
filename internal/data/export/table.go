// SPDX-License-Identifier: Apache-2.0

package export

import (
	"io"
	"strings"
	"time"

	"github.com/volley-batch/volley/internal/text/papertable"
	"github.com/volley-batch/volley/internal/text/render"
)

// MaxTableRows is where a table ends. Nobody reads a longer one, and it is the
// only format that is held in memory.
const MaxTableRows = 10_000

// maxCell is the width of the widest cell of a table whose lines are cut.
const maxCell = 60

type tableEncoder struct {
	w    io.Writer
	t    render.Table
	cols []*column
	used []bool
	rows [][]string
	// markup is Options.markup.
	markup Format
}

func newTable(w io.Writer, cols []*column, o Options) *tableEncoder {
	return &tableEncoder{w: w, markup: o.markup, cols: cols, used: make([]bool, len(cols)), t: render.Table{Style: o.Style, MaxWidth: o.Width}}
}

func (e *tableEncoder) row(cells []value) error {
	if len(e.rows) == MaxTableRows {
		return nil
	}
	r := make([]string, len(cells))
	for i, v := range cells {
		repeatsDuration := e.cols[i] == totalDuration && v == cells[i-1]
		e.used[i] = e.used[i] || v.kind != kindNone && !repeatsDuration
		r[i] = tableText(e.cols[i], v)
		if e.t.MaxWidth > 0 && e.cols[i].name != "reason" && e.cols[i].name != "error" { // one long value would hide the columns behind it
			r[i] = render.Truncate(r[i], maxCell)
		}
	}
	e.rows = append(e.rows, r)
	return nil
}

// tableText formats a cell for a table, with units and rounded numbers.
func tableText(c *column, v value) string {
	if v.kind == kindNone {
		return "-"
	}
	switch c.fixedName() {
	case "gpus":
		return render.Devices(strings.Fields(v.text))
	case "gpuUtilization", "gpuSmActive", "gpuTensor", "gpuDram", "gpuMemoryBusy":
		return render.Percent(v.float())
	case "gpuPeakMemory":
		return render.Bytes(v.int())
	case "gpuMs":
		return render.Duration(time.Duration(v.int()) * time.Millisecond)
	case "gpuEnergyJ":
		return render.Energy(v.float())
	case "durationMs", "totalDurationMs":
		return render.Duration(time.Duration(v.float() * float64(time.Millisecond)))
	case "peakMemory":
		return render.Bytes(v.int())
	}
	switch v.kind {
	case kindTime:
		return render.Time(v.int())
	case kindFloat:
		return render.Number(v.float())
	default:
		return v.String()
	}
}

// close writes the table without the columns that are empty everywhere.
func (e *tableEncoder) close() error {
	headers := map[string]string{
		"exitCode": "exit", "durationMs": "duration", "totalDurationMs": "all attempts", "peakMemory": "memory", "startedAt": "started", "reusedFrom": "reused",
		"gpus": "gpu", "gpuUtilization": "gpu busy", "gpuSmActive": "sm", "gpuTensor": "tensor", "gpuDram": "dram", "gpuMemoryBusy": "memory busy", "gpuPeakMemory": "gpu memory", "gpuMs": "gpu time", "gpuEnergyJ": "energy",
	}
	var keep []int
	for i, c := range e.cols {
		if !e.used[i] && len(e.rows) > 0 {
			continue
		}
		keep = append(keep, i)
		name := c.name
		if h, ok := headers[c.fixedName()]; ok {
			name = h
		}
		e.t.Header = append(e.t.Header, render.Clean(name))
		e.t.Right = append(e.t.Right, c.kind == kindInt || c.kind == kindFloat)
	}
	if e.markup != "" {
		return writeMarkup(e.w, e.markup, e.paperTable(keep))
	}
	for _, r := range e.rows {
		row := make([]string, len(keep))
		for i, k := range keep {
			row[i] = r[k]
		}
		e.t.Add(row...)
	}
	return e.t.Write(e.w)
}

// paperTable takes the positions of the columns that have a header.
func (e *tableEncoder) paperTable(keep []int) *papertable.Table {
	var t papertable.Table
	for i, k := range keep {
		cells := make([]papertable.Cell, len(e.rows))
		for n, r := range e.rows {
			cells[n] = markupCell(r[k], e.t.Right[i])
		}
		t.AddColumn(e.t.Header[i], cells)
	}
	return &t
}
