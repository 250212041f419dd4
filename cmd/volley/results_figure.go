// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/volley-batch/volley/cmd/internal/outfile"
	"github.com/volley-batch/volley/internal/job/query"
	"github.com/volley-batch/volley/internal/text/plot"
	"github.com/volley-batch/volley/internal/text/render"
)

// maxBarRows is how many groups fit on a page.
const maxBarRows = 40

// rankingKey returns the first key of --sort, or else the metric that all jobs have, or "".
func rankingKey(t *query.Table, o resultsOptions) string {
	key, _, _ := strings.Cut(o.sort, ",")
	name := strings.TrimPrefix(key, "-")
	switch {
	case !slices.Contains(o.by, name) && !slices.Contains([]string{"index", query.StepColumn, query.JobColumn}, name):
		return key
	case t.HasMetric():
		return query.MetricName
	}
	return ""
}

// valuesToDraw returns those of --columns, or else the one that ranks, or else the metric of each job.
func valuesToDraw(t *query.Table, o resultsOptions) ([]string, error) {
	key := rankingKey(t, o)
	metrics := t.MetricNames()
	switch {
	case len(o.columns) > 0:
		return o.columns, nil
	case key != "":
		return []string{key}, nil
	case len(metrics) == 0:
		return nil, errNothingToPlot(o)
	}
	return metrics[:min(len(metrics), plot.MaxPanels)], nil
}

// plotMeanCurves draws the histories of each group as a mean curve with a band.
func plotMeanCurves(a *app, jobs []*jobResults, o resultsOptions) error {
	t, err := loadResults(jobs)
	if err != nil {
		return err
	}
	defer t.Close()
	if err := applyWhere(a, t, o.where); err != nil {
		return err
	}
	values, err := valuesToDraw(t, o)
	if err != nil {
		return err
	}
	curves, err := query.MeanCurves(t, query.CurveQuery{Grouping: o.grouping(), Values: values, RankBy: rankingKey(t, o), Limit: o.limit})
	if err != nil {
		return fmt.Errorf("--plot: %w", err)
	}
	if err := outfile.Write(o.plot, func(w io.Writer) error { return plot.WriteMeanCurves(w, curves.Figure) }); err != nil {
		return err
	}
	if curves.LeftOut > 0 {
		fmt.Fprintf(a.err, "left out: %s (failed, stopped early or not ended)\n", render.Plural(curves.LeftOut, "task"))
	}
	noteDrawnGroups(a.err, len(curves.Figure.Groups), curves.Groups, o.plot)
	return nil
}

// plotErrorBars draws a table of groups, in its order.
func plotErrorBars(a *app, t *query.Table, o resultsOptions) error {
	values, err := valuesToDraw(t, o)
	if err != nil {
		return err
	}
	groups := t.Len()
	t.Limit(min(cmp.Or(o.limit, maxBarRows), uint64(max(maxBarRows/t.RankingCount(), 1))))
	summary, err := query.Summarize(t)
	if err != nil {
		return err
	}
	figure, err := summary.ErrorBars(values)
	if err != nil {
		return fmt.Errorf("--plot: %w", err)
	}
	if err := outfile.Write(o.plot, func(w io.Writer) error { return plot.WriteErrorBars(w, figure) }); err != nil {
		return err
	}
	noteDrawnGroups(a.err, t.Len(), groups, o.plot)
	return nil
}

func noteDrawnGroups(stderr io.Writer, drawn, groups int, file string) {
	if drawn == groups {
		fmt.Fprintf(stderr, "%s drawn in %s\n", render.Plural(groups, "group"), file)
		return
	}
	fmt.Fprintf(stderr, "%d of %s drawn in %s; --sort and --where choose others\n", drawn, render.Plural(groups, "group"), file)
}
