// SPDX-License-Identifier: Apache-2.0

package console

import (
	"html/template"
	"slices"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/text/plot"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// maxCurves bounds the trials in a chart of curves.
	maxCurves = 64
	// usualCurveCharts is how many metrics are drawn until the user chooses.
	usualCurveCharts = 4
	// maxSweepMarks bounds the dots and lines of scatter plots and parallel coordinates together.
	maxSweepMarks = 700
)

// sweepCharts are the pictures of a sweep's page.
type sweepCharts struct {
	page *sweepPage
	View curveView
	// Series are the metrics that have a history. Chosen are those to draw, and Curves the charts of the first of them.
	Series, Chosen fieldNames
	Curves         []template.HTML
	// Color is the one of Colors that the trials are coloured by, and Legend explains it. Empty: they are coloured by rank.
	Colors fieldNames
	Color  string
	Legend []plot.LegendEntry
	// Drawn counts the trials in Scatters and Parallel.
	Drawn              int
	Scatters, Parallel template.HTML
}

// seriesByTask has the history of one metric, by index.
type seriesByTask map[uint64]*volleyv1.MetricSeries

// drawSweepCharts also gives the trials of the page their colours.
func drawSweepCharts(p *sweepPage) (*sweepCharts, error) {
	view, err := parseCurveView(p.request)
	if err != nil {
		return nil, err
	}
	c := &sweepCharts{page: p, View: view, Colors: slices.DeleteFunc(slices.Clone(p.AllParams), p.IsAveraged)}
	histories, err := c.readHistories()
	if err != nil {
		return nil, err
	}
	c.Chosen = chooseCurves(p.request, c.Series, c.usualCurves())
	drawn := c.chooseTrials(histories)
	sweep := plot.Sweep{Metric: p.Metric, Params: p.Params}
	for i, t := range drawn {
		if i > 0 && t.Rank == 1 && t.tier() == 0 {
			sweep.OtherWinners++
		}
	}
	for i, t := range drawn {
		t.Class = plot.RankClass(max(i-sweep.OtherWinners, 0), len(drawn))
	}
	if err := c.colorByParam(drawn); err != nil {
		return nil, err
	}
	for _, t := range drawn {
		sweep.Trials = append(sweep.Trials, plot.Trial{Params: p.Params.Cells(t.Params), Value: t.Value, Unfinished: t.tier() > 0, Link: taskAddress(p.Job, t.Index), Class: t.Class})
	}
	c.Drawn = len(drawn)
	c.drawParams(sweep)
	for _, name := range firstRows(c.Chosen, maxCurveCharts) {
		c.drawCurves(name, sweep, drawn, histories[name])
	}
	return c, nil
}

// readHistories returns, by metric, those of all tasks of a small sweep, or else of the best and some that run. It sets Series.
func (c *sweepCharts) readHistories() (map[string]seriesByTask, error) {
	p := c.page
	requests := []*volleyv1.ListHistoriesRequest{{JobId: p.Job.GetId(), Limit: maxCurves}}
	isSelection := len(p.Over) > 0 || p.isQueried
	if len(p.Trials) > maxCurves || (isSelection && p.Job.GetSize() > maxCurves) {
		requests[0].RunningOnly = true
		requests[0].Limit = maxCurves - maxRanked
		for _, t := range p.Ranking {
			requests = append(requests, &volleyv1.ListHistoriesRequest{JobId: client.ChildRef(p.Job, t.Index).String()})
		}
	}
	histories := map[string]seriesByTask{}
	for _, req := range requests {
		for h, err := range p.client.Histories(p.Context(), req) {
			if err != nil {
				return nil, err
			}
			for _, s := range h.GetSeries() {
				if histories[s.GetName()] == nil {
					histories[s.GetName()] = seriesByTask{}
					c.Series = append(c.Series, s.GetName())
				}
				histories[s.GetName()][h.GetTask().GetIndex()] = s
			}
		}
	}
	if at := slices.Index(c.Series, p.Metric); at > 0 {
		c.Series = slices.Insert(slices.Delete(c.Series, at, at+1), 0, p.Metric)
	}
	c.Series = firstRows(c.Series, maxFields)
	return histories, nil
}

// usualCurves are the metric that ranks and the other measures of quality, or without those the first metrics.
func (c *sweepCharts) usualCurves() []string {
	usual := slices.DeleteFunc(slices.Clone(c.Series), func(name string) bool { return name != c.page.Metric && rateMetric(name) == 0 })
	if len(usual) == 0 {
		usual = c.Series
	}
	return firstRows(usual, usualCurveCharts)
}

// chooseTrials returns the best trials, those with a curve, and of too many others every nth.
func (c *sweepCharts) chooseTrials(histories map[string]seriesByTask) (drawn []*sweepTrial) {
	p := c.page
	stride := 1 + len(p.Trials)*(len(p.Params)+1)/maxSweepMarks
	for i, t := range p.Trials {
		isRanked := i < maxRanked || slices.Contains(p.Ranking, t)
		hasCurve := slices.ContainsFunc(c.Chosen, func(name string) bool { return histories[name][t.Index] != nil })
		if isRanked || hasCurve || i%stride == 0 {
			drawn = append(drawn, t)
		}
	}
	return drawn
}

// colorByParam does nothing if the parameter is averaged over, or no trial has started yet.
func (c *sweepCharts) colorByParam(trials []*sweepTrial) error {
	p := c.page
	name := p.Query("color")
	if name == "" || len(p.AllParams) == 0 || p.IsAveraged(name) {
		return nil
	}
	if !slices.Contains(c.Colors, name) {
		return p.invalid("%q is not one of: %s.", name, render.FirstNames(c.Colors))
	}
	var texts []string
	for _, t := range trials {
		texts = append(texts, findField(t.Params, name).Text)
	}
	classes, legend := plot.ColorByParam(texts)
	for i, t := range trials {
		t.Class = classes[i]
	}
	for _, rest := range []plot.LegendEntry{{Class: plot.OtherClass, Label: p.T("all others")}, {Class: plot.AbsentClass, Label: p.T("not set")}} {
		if slices.Contains(classes, rest.Class) {
			legend = append(legend, rest)
		}
	}
	c.Color = name
	c.Legend = legend
	return nil
}

func (c *sweepCharts) drawCurves(name string, sweep plot.Sweep, trials []*sweepTrial, history seriesByTask) {
	var chart []*volleyv1.MetricSeries
	for _, t := range trials {
		if s := history[t.Index]; s != nil {
			chart = append(chart, s)
		}
	}
	c.View.apply(chart...)
	for i, t := range trials {
		sweep.Trials[i].Curve = pointsOfSeries(history[t.Index])
	}
	c.Curves = append(c.Curves, drawStepChart(c.page.language, plot.InlineCurves(name, sweep)))
}

func (c *sweepCharts) drawParams(sweep plot.Sweep) {
	scatters, parallel := plot.InlineParams(sweep)
	for _, chart := range scatters {
		c.Scatters += drawChart(c.page.language, chart, dragToFilter, c.brushScales(chart))
	}
	if parallel.SVG != "" {
		c.Parallel = drawChart(c.page.language, parallel, dragUprightToFilter, c.brushScales(parallel))
	}
}

// A brushScale lets the script write the filter for a part of a parameter's axis.
type brushScale struct {
	plot.Scale
	// Choices has, in place of each text of the axis, how a filter writes the values that are shown so. It can write no list.
	Choices [][]string `json:"choices,omitzero"`
}

func (c *sweepCharts) brushScales(chart plot.Chart) (scales []brushScale) {
	for _, scale := range chart.Scales {
		literals := map[string][]string{}
		for _, t := range c.page.Trials {
			if f := findField(t.Params, scale.Name); f.literal != "" && !slices.Contains(literals[f.Text], f.literal) {
				literals[f.Text] = append(literals[f.Text], f.literal)
			}
		}
		brush := brushScale{Scale: scale}
		for _, text := range scale.Choices {
			brush.Choices = append(brush.Choices, append([]string{}, literals[text]...)) // not null
		}
		scales = append(scales, brush)
	}
	return scales
}
