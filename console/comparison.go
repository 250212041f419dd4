// SPDX-License-Identifier: Apache-2.0

package console

import (
	"cmp"
	"errors"
	"net/url"
	"slices"
	"strings"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/data/export"
	"github.com/volley-batch/volley/internal/data/metrichistory"
	"github.com/volley-batch/volley/internal/job/query"
	"github.com/volley-batch/volley/internal/text/plot"
	"github.com/volley-batch/volley/internal/text/render"
	"github.com/volley-batch/volley/internal/text/why"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

const (
	maxComparedJobs = 20
	// usualColumns is how many values a comparison shows until the user chooses.
	usualColumns = 5
	// Curves are read of up to maxCurveTasks, with about maxCurveRows values of all tasks together.
	maxCurveTasks = 2000
	maxCurveRows  = 50_000
)

// A comparison is several jobs in one table, as `volley results JOB JOB --by` makes it. Its address has the
// parameters job, by, column and curve, which repeat, where and merge, and those of a curveView.
type comparison struct {
	*request
	Jobs []*jobHeader
	// tasks are those that the filter keeps.
	tasks *query.Table
	// experiments are set if the jobs are merged.
	experiments []*volleyv1.Experiment
	// By are those of Params that make a group, and Columns those of Values that are shown.
	Params, By, Values, Columns []string
	// Chosen are those of Series that are drawn.
	Series, Chosen []string
	View           curveView
}

// newComparison finds the jobs of the address. It must be closed.
func newComparison(r *request) (*comparison, error) {
	view, err := parseCurveView(r)
	if err != nil {
		return nil, err
	}
	c := &comparison{request: r, View: view}
	names := slices.DeleteFunc(r.URL.Query()["job"], func(name string) bool { return strings.TrimSpace(name) == "" })
	if len(names) > maxComparedJobs {
		return nil, r.invalid("At most %d jobs can be compared.", maxComparedJobs)
	}
	for _, name := range names {
		if err := c.addJob(strings.TrimSpace(name)); err != nil {
			return nil, err
		}
	}
	return c, nil
}

func (c *comparison) close() {
	if c.tasks != nil {
		c.tasks.Close()
	}
}

// isComparable reports whether a job's results are those of its tasks, and the user may read them.
func isComparable(j *volleyv1.Job) bool {
	return !j.GetHidden() && !j.GetFlow() && j.GetRecords() == nil
}

func (c *comparison) addJob(name string) error {
	ref, err := c.client.Resolve(c.Context(), name)
	if err != nil {
		return err
	}
	d, err := c.client.Job(c.Context(), client.Ref{ID: ref.ID})
	switch job := d.GetJob(); {
	case err != nil:
		return err
	case job.GetHidden():
		return &client.Error{Kind: client.Unauthenticated, Msg: why.Hidden(job)}
	case !isComparable(job):
		return c.invalid("Job %s is a map or a flow, which this page does not compare. Use volley results.", job.GetId())
	case !slices.Contains(c.jobIDs(), job.GetId()):
		c.Jobs = append(c.Jobs, &jobHeader{request: c.request, Job: job, Spec: d.GetSpec()})
	}
	return nil
}

func (c *comparison) jobIDs() (ids []string) {
	for _, h := range c.Jobs {
		ids = append(ids, h.Job.GetId())
	}
	return ids
}

func (c *comparison) countTasks() (total uint64) {
	for _, h := range c.Jobs {
		total += h.Job.GetSize()
	}
	return total
}

func (c *comparison) IsMerged() bool { return c.Query("merge") != "" }

// KeptApart says why jobs are not merged.
func (c *comparison) KeptApart() []string { return query.DescribeExperiments(c.experiments) }

func (c *comparison) grouping() query.Grouping {
	g := query.Grouping{MergesJobs: c.IsMerged()}
	for _, name := range c.By {
		g.By = append(g.By, "param."+name)
	}
	return g
}

// loadTasks reads and filters the tasks of all jobs, and settles by what they are grouped.
func (c *comparison) loadTasks() (err error) {
	if len(c.Jobs) == 0 {
		return queryError{errors.New(c.T("Tick some jobs in the list of jobs, or add them here."))}
	}
	if c.countTasks() > maxQueriedRows {
		return errTooManyRows(c.request, maxQueriedRows, strings.Join(c.jobIDs(), " "))
	}
	if c.IsMerged() && len(c.Jobs) > 1 {
		c.experiments, err = c.client.GroupJobs(c.Context(), c.jobIDs())
		if err != nil {
			return err
		}
	}
	var sources []query.JobRows
	for _, h := range c.Jobs {
		sources = append(sources, query.JobRows{Job: h.Job, Rows: resultQuery{jobHeader: h, maxRows: maxQueriedRows}.listRows, Experiments: c.experiments})
	}
	c.tasks, err = query.LoadJobs(sources, export.Tasks)
	if err != nil {
		return err
	}
	c.chooseGroups()
	return applyFilter(c.request, c.tasks)
}

// chooseGroups averages over seeds and the parameters of metric.over, until the form has been sent.
func (c *comparison) chooseGroups() {
	c.Params = slices.DeleteFunc(columnNames(c.tasks.Params()), func(name string) bool {
		isJobColumn := name == query.JobColumn && len(c.Jobs) > 1
		return isJobColumn || (name == query.ExperimentColumn && len(c.experiments) > 1)
	})
	address := c.URL.Query()
	isAveraged := func(name string) bool {
		if address.Has("where") || address.Has("by") {
			return !slices.Contains(address["by"], name)
		}
		isOver := func(h *jobHeader) bool { return slices.Contains(h.Job.GetMetric().GetOver(), name) }
		return strings.Contains(strings.ToLower(name), "seed") || slices.ContainsFunc(c.Jobs, isOver)
	}
	c.By = slices.DeleteFunc(slices.Clone(c.Params), isAveraged)
}

// loadGroups returns the groups with the chosen columns, the best first if the jobs share a metric. The table must be closed.
func (c *comparison) loadGroups() (*query.Table, error) {
	groups, err := c.grouping().Apply(c.tasks)
	if err != nil {
		return nil, queryError{err}
	}
	defer groups.Close()
	if groups.HasMetric() {
		if err := groups.Sort(query.MetricName); err != nil {
			return nil, err
		}
	}
	c.Values = groups.AveragedNames()
	c.Columns = slices.DeleteFunc(slices.Clone(c.Values), func(name string) bool { return !slices.Contains(c.URL.Query()["column"], name) })
	if len(c.Columns) == 0 {
		c.Columns = chooseUsualColumns(c.Values, groups.MetricNames())
	}
	return query.SelectColumns(groups, c.Columns)
}

// chooseUsualColumns puts the values at the best step before the last ones, since only they belong beside a best score.
func chooseUsualColumns(values, metrics []string) []string {
	var atBest, others []string
	for _, name := range values {
		switch {
		case slices.Contains(metrics, name):
		case name == export.BestStepName, strings.HasSuffix(name, export.AtBestSuffix):
			atBest = append(atBest, name)
		default:
			others = append(others, name)
		}
	}
	return firstRows(slices.Concat(metrics, atBest, others), max(usualColumns, len(metrics)))
}

// readCurves averages the histories of the tasks that the filter keeps.
func (c *comparison) readCurves() (*query.Curves, error) {
	if c.countTasks() > maxCurveTasks {
		return nil, queryError{errors.New(c.T("The console draws the curves of at most %s tasks. Use volley results with --history and --plot.", render.Count(maxCurveTasks)))}
	}
	histories, err := c.readHistories()
	if err != nil {
		return nil, err
	}
	if len(c.Series) == 0 {
		return nil, queryError{errors.New(c.T("No task has reported values step by step."))}
	}
	c.Chosen = chooseCurves(c.request, c.Series, []string{c.usualCurve()})
	drawn := c.listDrawable(histories)
	if len(drawn) == 0 {
		return nil, queryError{errors.New(c.T("No values at these steps."))}
	}
	var sources []query.JobRows
	for i, h := range c.Jobs {
		for _, history := range histories[i] {
			history.Series = slices.DeleteFunc(history.Series, func(s *volleyv1.MetricSeries) bool { return !slices.Contains(drawn, s.GetName()) })
		}
		sources = append(sources, query.JobRows{Job: h.Job, Rows: query.HistoryRows(render.Slice(histories[i])), Experiments: c.experiments})
	}
	steps, err := query.LoadJobs(sources, export.Records)
	if err != nil {
		return nil, err
	}
	defer steps.Close()
	// A parameter may belong only to tasks that have no such history.
	grouping := c.grouping()
	params := columnNames(steps.Params())
	grouping.By = slices.DeleteFunc(grouping.By, func(key string) bool { return !slices.Contains(params, strings.TrimPrefix(key, "param.")) })
	asked := query.CurveQuery{Grouping: grouping}
	for _, name := range drawn {
		asked.Values = append(asked.Values, "output."+name)
	}
	if steps.HasMetric() {
		asked.RankBy = query.MetricName
	}
	curves, err := query.MeanCurves(steps, asked)
	if err != nil {
		return nil, queryError{err}
	}
	return curves, nil
}

// listDrawable returns as many of Chosen as a figure holds, without those that have no value at the chosen steps.
func (c *comparison) listDrawable(histories [][]*volleyv1.ListHistoriesResponse) []string {
	hasValues := map[string]bool{}
	for _, history := range slices.Concat(histories...) {
		for _, s := range history.GetSeries() {
			hasValues[s.GetName()] = true
		}
	}
	return firstRows(slices.DeleteFunc(slices.Clone(c.Chosen), func(name string) bool { return !hasValues[name] }), plot.MaxPanels)
}

// readHistories returns those of the kept tasks of each job as View shows them, and sets Series.
func (c *comparison) readHistories() (byJob [][]*volleyv1.ListHistoriesResponse, _ error) {
	isKept := map[string]bool{}
	if err := c.tasks.VisitRows(func(_ int, row query.Row) { isKept[taskAddress(c.tasks.JobOf(row), row.GetIndex())] = true }); err != nil {
		return nil, err
	}
	maxValues := int(maxCurveRows / max(c.countTasks(), 1))
	for _, h := range c.Jobs {
		var kept []*volleyv1.ListHistoriesResponse
		req := &volleyv1.ListHistoriesRequest{JobId: h.Job.GetId()}
		if !c.View.IsZoomed() && c.View.Smoothing == 0 { // which both need all values
			req.MaxValues = uint32(maxValues)
		}
		for history, err := range c.client.Histories(c.Context(), req) {
			if err != nil {
				return nil, err
			}
			if isKept[taskAddress(h.Job, history.GetTask().GetIndex())] {
				c.addSeriesNames(history)
				history.Series = c.viewSeries(history.GetSeries(), maxValues)
				kept = append(kept, history)
			}
		}
		byJob = append(byJob, kept)
	}
	return byJob, nil
}

func (c *comparison) addSeriesNames(history *volleyv1.ListHistoriesResponse) {
	for _, s := range history.GetSeries() {
		if name := s.GetName(); name != query.StepColumn && len(c.Series) < maxFields && !slices.Contains(c.Series, name) {
			c.Series = append(c.Series, name)
		}
	}
}

// viewSeries leaves out those without a value at the chosen steps.
func (c *comparison) viewSeries(all []*volleyv1.MetricSeries, maxValues int) (viewed []*volleyv1.MetricSeries) {
	for _, s := range all {
		c.View.apply(s)
		if len(s.GetSteps()) > 0 {
			viewed = append(viewed, metrichistory.Sample(s, maxValues))
		}
	}
	return viewed
}

// usualCurve is the first job's metric that has a history.
func (c *comparison) usualCurve() string {
	for _, h := range c.Jobs {
		if name := h.Job.GetMetric().GetName(); slices.Contains(c.Series, name) {
			return name
		}
	}
	return c.Series[0]
}

// Parameters spells out all choices, so that the address shows the same later.
func (c *comparison) Parameters() string {
	values := url.Values{"job": c.jobIDs(), "by": c.By, "column": c.Columns, "curve": c.Chosen, "where": {c.Query("where")}}
	for _, name := range curveParameters {
		if c.Query(name) != "" {
			values.Set(name, c.Query(name))
		}
	}
	if c.IsMerged() {
		values.Set("merge", "1")
	}
	return values.Encode()
}

// Command writes the same table. It is empty if no flag says that nothing is grouped by.
func (c *comparison) Command() string {
	by := strings.Join(c.By, ",")
	if len(c.Jobs) > 1 && !c.IsMerged() {
		by = cmp.Or(by, query.JobColumn)
	}
	if by == "" {
		return ""
	}
	words := append([]string{"volley", "results"}, c.jobIDs()...)
	for _, flag := range [][2]string{{"--where", c.Query("where")}, {"--by", by}, {"--columns", strings.Join(c.Columns, ",")}} {
		if flag[1] != "" {
			words = append(words, flag[0], sharding.ShellQuote(flag[1]))
		}
	}
	if c.IsMerged() {
		words = append(words, "--merge")
	}
	return strings.Join(append(words, "-o", "markdown"), " ")
}
