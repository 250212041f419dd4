// SPDX-License-Identifier: Apache-2.0

package usagereport

import (
	"encoding/csv"
	"io"
	"math"
	"slices"
	"strconv"

	"github.com/volley-batch/volley/internal/data/table"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// WriteCSV writes rows with a header. A name that a spreadsheet would run as a formula gets an apostrophe.
func WriteCSV(w io.Writer, by []string, rows []*volleyv1.UsageRow) error {
	lines := [][]string{slices.Concat(by, []string{
		"gpu_held_hours", "gpu_measured_hours", "gpu_busy_hours", "cpu_held_hours", "cpu_busy_hours", "waited_hours", "cost", "attempts",
	})}
	for _, r := range rows {
		var cells []string
		for _, grouping := range by {
			name := NameOf(r, grouping)
			if table.IsFormula(name) {
				name = "'" + name
			}
			cells = append(cells, name)
		}
		for _, v := range []float64{r.GetGpuHeldHours(), r.GetGpuMeasuredHours(), r.GetGpuBusyHours(), r.GetCpuHeldHours(), r.GetCpuBusyHours(), r.GetWaitedHours(), r.GetCost()} {
			cells = append(cells, strconv.FormatFloat(math.Round(v*1e7)/1e7, 'f', -1, 64)) // finer than a millisecond
		}
		lines = append(lines, append(cells, strconv.FormatUint(r.GetAttempts(), 10)))
	}
	return csv.NewWriter(w).WriteAll(lines)
}

// FormatFigure writes hours or a cost for people: 31.20, 0.0031, and "-" for nothing.
func FormatFigure(v float64) string {
	if v == 0 {
		return "-"
	}
	return render.Money(max(v, 0.0001))
}

// FormatLoad writes the busy part of the GPU hours whose load is known.
func FormatLoad(row *volleyv1.UsageRow) string {
	if row.GetGpuMeasuredHours() == 0 {
		return "-"
	}
	return strconv.FormatFloat(100*row.GetGpuBusyHours()/row.GetGpuMeasuredHours(), 'f', 0, 64) + "%"
}
