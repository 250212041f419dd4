// SPDX-License-Identifier: Apache-2.0

package console

import (
	"html/template"
	"net/http"
	"slices"

	"github.com/volley-batch/volley/internal/data/export"
	"github.com/volley-batch/volley/internal/job/query"
	"github.com/volley-batch/volley/internal/text/papertable"
	"github.com/volley-batch/volley/internal/text/plot"
)

// maxComparedGroups is how many rows the page shows.
const maxComparedGroups = 200

type comparisonPage struct {
	*comparison
	// Table has the first of so many Groups.
	Table  *papertable.Table
	Groups int
	Curves *query.Curves
	Charts []template.HTML
	// Problem says why there is no table, and ChartProblem why there is no chart.
	Problem, ChartProblem string
}

func readComparison(r *request) (*page, error) {
	c, err := newComparison(r)
	if err != nil {
		return nil, err
	}
	defer c.close()
	p := &comparisonPage{comparison: c}
	p.Problem, err = splitQueryError(p.readTable())
	if err == nil && p.Problem == "" {
		p.ChartProblem, err = splitQueryError(p.drawCharts())
	}
	isRunning := slices.ContainsFunc(c.Jobs, func(h *jobHeader) bool { return !h.HasEnded() })
	return &page{Template: "comparison.html", Title: r.T("Comparison"), Data: p, Static: !isRunning || c.countTasks() > maxLiveQueriedRows}, err
}

func (p *comparisonPage) readTable() error {
	if err := p.loadTasks(); err != nil {
		return err
	}
	groups, err := p.loadGroups()
	if err != nil {
		return err
	}
	defer groups.Close()
	p.Groups = groups.Len()
	groups.Limit(maxComparedGroups)
	summary, err := query.Summarize(groups)
	if err != nil {
		return err
	}
	p.Table = summary.PaperTable()
	return nil
}

func (p *comparisonPage) drawCharts() (err error) {
	p.Curves, err = p.readCurves()
	if err != nil {
		return err
	}
	for i := range p.Curves.Figure.Metrics {
		p.Charts = append(p.Charts, drawStepChart(p.language, plot.InlineMeanCurves(p.Curves.Figure, i)))
	}
	return nil
}

// Link lacks the console's secret path, and opens in the reader's own console; see deep_link.js.
func (p *comparisonPage) Link() string { return "http://" + p.Host + "/jobs/compare?" + p.Parameters() }

// DownloadAddress takes the extension of the file.
func (p *comparisonPage) DownloadAddress(extension string) string {
	return "comparison/results." + extension + "?" + p.Parameters()
}

// writeComparison answers with the table or the figure, as the name of the file says.
func writeComparison(w http.ResponseWriter, r *request) error {
	name := r.PathValue("file")
	format, isTable := map[string]export.Format{"results.md": export.Markdown, "results.tex": export.LaTeX, "results.csv": export.CSV}[name]
	if !isTable && name != "results.svg" {
		return r.notFound("There is no page at this address.")
	}
	c, err := newComparison(r)
	if err != nil {
		return err
	}
	defer c.close()
	if err := c.loadTasks(); err != nil {
		return err
	}
	setFileHeaders(w, name)
	if !isTable {
		curves, err := c.readCurves()
		if err != nil {
			return err
		}
		return plot.WriteMeanCurves(w, curves.Figure)
	}
	groups, err := c.loadGroups()
	if err != nil {
		return err
	}
	defer groups.Close()
	if format == export.CSV {
		return writeCSV(w, groups.Results(), export.Options{DataOnly: true})
	}
	if _, err := query.WriteGroups(w, format, groups, ""); err != nil {
		return queryError{err}
	}
	return nil
}
