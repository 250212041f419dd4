// SPDX-License-Identifier: Apache-2.0

package query

import (
	"fmt"
	"io"
	"math"
	"slices"

	"github.com/volley-batch/volley/internal/data/export"
	"github.com/volley-batch/volley/internal/text/papertable"
	"github.com/volley-batch/volley/internal/text/plot"
)

// Summary has the rows of a table of groups in memory, for a paper's table or figure.
type Summary struct {
	table  *Table
	groups []Row
}

// Summarize takes what GroupBy has made, after any sorting, limit and SelectColumns. The table may be closed afterwards.
func Summarize(groups *Table) (*Summary, error) {
	s := &Summary{table: groups}
	return s, groups.VisitRows(func(_ int, r Row) { s.groups = append(s.groups, r) })
}

// WriteGroups writes the PaperTable of a table of groups in a format of markup. fileName is export.Options.FileName.
func WriteGroups(w io.Writer, f export.Format, groups *Table, fileName string) (export.Info, error) {
	s, err := Summarize(groups)
	if err != nil {
		return export.Info{}, err
	}
	return export.WritePaperTable(w, f, s.PaperTable(), fileName)
}

// meanColumns returns the columns of means in which some group has a number.
func (s *Summary) meanColumns() []*Column {
	return slices.DeleteFunc(s.table.columnsWithPrefix(outputPrefix), func(c *Column) bool {
		return !c.isMean() || !slices.ContainsFunc(s.groups, func(r Row) bool { return r.Cell(c) != "" })
	})
}

// countOfGroup is "5", or "4 of 5" if rows were left out.
func (s *Summary) countOfGroup(r Row) papertable.Cell {
	count := r.Cell(s.table.byKey[outputPrefix+countColumn])
	leftOut := r.Cell(s.table.byKey[outputPrefix+leftOutColumn])
	cell := papertable.Cell{Number: count.Text()}
	if leftOut.numberOrNaN() > 0 {
		cell.Text = fmt.Sprintf("of %.0f", count.numberOrNaN()+leftOut.numberOrNaN())
	}
	return cell
}

// lacksValues reports whether a group has a mean of fewer rows than it counts.
func (s *Summary) lacksValues(r Row, mean *Column) bool {
	averaged := r.Cell(s.table.countOf(mean)).numberOrNaN()
	return averaged > 0 && averaged < r.Cell(s.table.byKey[outputPrefix+countColumn]).numberOrNaN()
}

// PaperTable has the columns that name a group, its count, and a column of mean ± deviation for each value.
func (s *Summary) PaperTable() *papertable.Table {
	var t papertable.Table
	for _, c := range s.table.Params() {
		cells := make([]papertable.Cell, len(s.groups))
		for i, cell := range shortenNumbers(cellsOf(s.groups, c)) {
			cells[i].Text = cell.Text()
			if _, isNumber := cell.Number(); isNumber && !cell.isString() {
				cells[i] = papertable.Cell{Number: cell.Text()}
			}
		}
		t.AddColumn(c.Name(), cells)
	}
	var counts []papertable.Cell
	for _, r := range s.groups {
		counts = append(counts, s.countOfGroup(r))
	}
	t.AddColumn(countColumn, counts)
	for _, c := range s.meanColumns() {
		t.AddColumn(c.averagedName(), s.formatMeans(c))
	}
	return &t
}

func (s *Summary) formatMeans(c *Column) []papertable.Cell {
	var means []papertable.Mean
	for _, r := range s.groups {
		means = append(means, papertable.Mean{Value: r.Cell(c).numberOrNaN(), Deviation: r.Cell(s.table.SpreadOf(c)).numberOrNaN()})
	}
	cells := papertable.FormatMeans(means)
	for i, r := range s.groups {
		if s.lacksValues(r, c) {
			cells[i].Text = "(n = " + r.Cell(s.table.countOf(c)).Text() + ")"
		}
	}
	return cells
}

// ErrorBars returns a figure with a chart for each value, which are named like keys of Table.Sort.
func (s *Summary) ErrorBars(names []string) (figure plot.ErrorBars, _ error) {
	var columns []*Column
	for _, name := range names {
		c, _, err := s.table.SortColumn(name)
		if err != nil {
			return figure, err
		}
		if !slices.Contains(s.meanColumns(), c) {
			return figure, fmt.Errorf("no group has a mean of %q", name)
		}
		columns = append(columns, c)
		figure.Metrics = append(figure.Metrics, c.averagedName())
	}
	for i, label := range labelGroups(s.groups, s.table.Params()) {
		r := s.groups[i]
		count := s.countOfGroup(r)
		row := plot.BarRow{Label: fmt.Sprintf("%s (n = %s)", label, count), Color: s.table.jobPosition(r), IsIncomplete: count.Text != ""}
		for _, c := range columns {
			row.Means = append(row.Means, s.meanOf(r, c))
			row.IsIncomplete = row.IsIncomplete || s.lacksValues(r, c)
		}
		figure.Rows = append(figure.Rows, row)
	}
	return figure, nil
}

func (s *Summary) meanOf(r Row, c *Column) *plot.Mean {
	value := r.Cell(c).numberOrNaN()
	if math.IsNaN(value) {
		return nil
	}
	deviation, _ := r.Cell(s.table.SpreadOf(c)).Number()
	return &plot.Mean{Value: value, Deviation: deviation}
}
