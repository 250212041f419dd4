// SPDX-License-Identifier: Apache-2.0

package console

import (
	"cmp"
	"math"
	"net/url"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/job/query"
	"github.com/volley-batch/volley/internal/job/score"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
	"github.com/volley-batch/volley/internal/text/plot"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	maxSweepTasks = 1000
	maxRanked     = 25
)

// Guesses for values that the job file does not name as its metric.
var (
	higherIsBetter = lazyregexp.New(`(?i)acc(?:ur|[^a-z]|$)|score|auc|f1|reward|precision|recall|bleu|iou|r2`)
	lowerIsBetter  = lazyregexp.New(`(?i)loss|err|mse|mae|perplexity`)
	heldOut        = lazyregexp.New(`(?i)val|test|dev`)
)

type sweepPage struct {
	*jobHeader
	// Metric is the one of Metrics that ranks. Goal is "min" or "max".
	Metric, Goal    string
	Metrics, Params fieldNames
	Trials, Ranking []*sweepTrial
	IsPartial       bool
	Charts          *sweepCharts
	// Over are those of AllParams that are averaged over.
	AllParams, Over []string
	// isQueried: the console reads all tasks, to filter or average them. Problem says why it could not.
	isQueried bool
	Problem   string
	// Ranked counts the trials with a value, Unscored the tasks that have succeeded without one, and Matching those that the filter keeps.
	Ranked, Unscored, Matching int
}

func readSweep(r *request) (*page, error) {
	header, err := readJobHeader(r, "sweep")
	if err != nil {
		return nil, err
	}
	p := &sweepPage{jobHeader: header}
	if err := p.readTrials(); err != nil {
		return nil, err
	}
	if err := p.chooseMetric(); err != nil {
		return nil, err
	}
	p.chooseMeans()
	if p.isQueried {
		if p.Problem, err = splitQueryError(p.queryTrials()); err != nil {
			return nil, err
		}
	}
	p.setValues()
	if !p.isQueried {
		p.countTrials()
	}
	p.rankTrials()
	p.Charts, err = drawSweepCharts(p)
	return &page{Template: "sweep.html", Title: p.Job.GetName(), Data: p, Static: p.isQueried && p.Job.GetSize() > maxLiveQueriedRows}, err
}

// readTrials reads the first tasks that have started, and if there are more, also the best.
func (p *sweepPage) readTrials() error {
	const running = volleyv1.JobState_JOB_STATE_RUNNING
	seen := map[uint64]bool{}
	started := []volleyv1.JobState{running, volleyv1.JobState_JOB_STATE_SUCCEEDED, volleyv1.JobState_JOB_STATE_FAILED}
	err := p.addTrials(&volleyv1.ListResultsRequest{JobId: p.Job.GetId(), States: started, Limit: maxSweepTasks + 1}, seen)
	hasRanking := p.Job.GetBest() != nil || score.IsPerValue(p.Job.GetMetric())
	if err == nil && p.IsPartial && hasRanking {
		share := uint64(max(maxRanked/max(len(p.Job.GetBestPerValue()), 1), 1))
		err = p.addTrials(&volleyv1.ListResultsRequest{JobId: p.Job.GetId(), Order: volleyv1.ResultOrder_RESULT_ORDER_METRIC, Limit: share, LimitPerValue: true, OnePerScoreGroup: true}, seen)
	}
	if n := p.Job.GetCounts().GetRunning(); err == nil && p.IsPartial && n > 0 {
		err = p.addTrials(&volleyv1.ListResultsRequest{JobId: p.Job.GetId(), States: started[:1], Limit: min(n, maxRanked)}, seen)
	}
	return err
}

func (p *sweepPage) addTrials(req *volleyv1.ListResultsRequest, seen map[uint64]bool) error {
	req.WithScoreStep = true
	tasks, hasMore, err := readResults(p.request, req, maxSweepTasks)
	p.IsPartial = p.IsPartial || hasMore
	for _, c := range tasks {
		if seen[c.GetIndex()] {
			continue
		}
		seen[c.GetIndex()] = true
		t := newSweepTrial(c, p.Job.GetMetric())
		p.Trials, p.Params, p.Metrics = append(p.Trials, t), p.Params.withNamesOf(t.Params, maxFields), p.Metrics.withNamesOf(t.Values, maxFields)
	}
	return err
}

// rateMetric is highest for a measure of quality on data that was not trained on.
func rateMetric(name string) int {
	switch {
	case !higherIsBetter.MatchString(name) && !lowerIsBetter.MatchString(name):
		return 0
	case heldOut.MatchString(name):
		return 3
	case higherIsBetter.MatchString(name):
		return 2
	}
	return 1
}

// RankedBy is the heading of RankedValues.
func (p *sweepPage) RankedBy() string { return score.Describe(p.chosenMetric()) }

// chosenMetric is what ranks on this page.
func (p *sweepPage) chosenMetric() *volleyv1.Metric {
	m := &volleyv1.Metric{Name: p.Metric, Over: p.Over, Goal: volleyv1.Goal_GOAL_MIN}
	m.Per = rankedAcross(p.Job.GetMetric(), p.Over).GetPer()
	if p.Goal == "max" {
		m.Goal = volleyv1.Goal_GOAL_MAX
	}
	if named := p.Job.GetMetric(); p.Metric == named.GetName() {
		m.Score, m.MeanOfLast = named.GetScore(), named.GetMeanOfLast()
	}
	return m
}

// chooseMeans follows the job's metric.over, until the form has been sent.
func (p *sweepPage) chooseMeans() {
	named, address := p.Job.GetMetric(), p.URL.Query()
	p.AllParams, p.Over = slices.Clone(p.Params), named.GetOver()
	if address.Has("where") || address.Has("over") {
		p.Over = address["over"]
	}
	var computed []string // by the coordinator, and only for the metric
	if p.Metric == named.GetName() {
		computed = named.GetOver()
	}
	averagesAll := len(p.Over) > 0 && p.Job.GetSize() <= maxLiveQueriedRows && p.HasEnded()
	p.isQueried = p.Metric != "" && (p.Query("where") != "" || averagesAll || !slices.Equal(p.Over, computed))
	p.Params = slices.DeleteFunc(p.Params, p.IsAveraged)
}

func (p *sweepPage) IsAveraged(param string) bool { return slices.Contains(p.Over, param) }

// queryTrials replaces the first tasks with the best of all that the filter keeps, or of their means.
func (p *sweepPage) queryTrials() error {
	p.Trials, p.IsPartial = nil, false
	tasks, err := resultQuery{jobHeader: p.jobHeader, maxRows: maxQueriedRows}.loadTable(p.chosenMetric())
	if err != nil {
		return err
	}
	defer tasks.Close()
	if err := tasks.Sort(query.MetricName); err != nil {
		return err
	}
	var s trialSelection
	if len(p.Over) > 0 {
		s, err = selectMeans(p.request, tasks, p.chosenMetric(), p.Metrics)
	} else {
		s, err = selectTasks(tasks, p.Job.GetMetric())
	}
	p.Trials, p.Ranked, p.Unscored, p.Matching = s.trials, s.ranked, s.unscored, tasks.Len()
	return err
}

// DownloadAddress is that of the filtered tasks as CSV, or of their means.
func (p *sweepPage) DownloadAddress(over []string) string {
	return "jobs/" + p.Job.GetId() + "/results.csv?" + url.Values{"where": {p.Query("where")}, "over": over}.Encode()
}

// UnfilteredAddress keeps the means as they are, which an address without "where" would not.
func (p *sweepPage) UnfilteredAddress() string {
	parameters := p.URL.Query()
	parameters.Set("where", "")
	parameters["over"] = p.Over
	return "jobs/" + p.Job.GetId() + "/sweep?" + parameters.Encode()
}

// Link lacks the console's secret path, and opens in the reader's own console; see deep_link.js.
func (p *sweepPage) Link() string {
	return strings.TrimSuffix("http://"+p.Host+"/jobs/"+p.Job.GetId()+"/sweep?"+p.URL.Query().Encode(), "?")
}

// RankedValues has a text for each of Ranking.
func (p *sweepPage) RankedValues() []string {
	const usualDigits = 6
	var values []float64
	for _, t := range p.Ranking {
		values = append(values, t.Value)
	}
	labels := plot.LabelNumbers(values, usualDigits)
	for i, v := range values {
		if isAmount(v) {
			labels[i] = formatNumber(v)
		}
	}
	return labels
}

func (p *sweepPage) chooseMetric() error {
	named := p.Job.GetMetric()
	p.Metric = cmp.Or(p.Query("metric"), named.GetName())
	if p.Metric == "" && len(p.Metrics) > 0 {
		p.Metric = slices.MaxFunc(p.Metrics, func(a, b string) int { return rateMetric(a) - rateMetric(b) })
	}
	wantsHigh := higherIsBetter.MatchString(p.Metric) && !lowerIsBetter.MatchString(p.Metric)
	if p.Metric == named.GetName() {
		wantsHigh = named.GetGoal() == volleyv1.Goal_GOAL_MAX
	}
	switch goal := p.Query("goal"); {
	case goal == "max", goal == "" && wantsHigh:
		p.Goal = "max"
	case goal == "min", goal == "":
		p.Goal = "min"
	default:
		return p.invalid("The goal %q is neither min nor max.", goal)
	}
	return nil
}

func (p *sweepPage) setValues() {
	for _, t := range p.Trials {
		t.Value = findField(t.Values, p.Metric).Number
		if t.State == "FAILED" {
			t.Value = math.NaN()
		}
		if t.Members == nil && (len(p.Over) == 0 || t.Group.GetScored() == 0 || math.IsNaN(t.Value)) {
			t.Group = nil
		} else {
			t.Value = t.Group.GetMean()
		}
	}
	// Its best task stands for a group, beside those that still run.
	p.Trials = slices.DeleteFunc(p.Trials, func(t *sweepTrial) bool {
		return t.Group != nil && t.Group.GetBestIndex() != t.Index && t.State != "RUNNING"
	})
}

func (p *sweepPage) countTrials() {
	for _, t := range p.Trials {
		if !math.IsNaN(t.Value) {
			p.Ranked++
		} else if t.State == "SUCCEEDED" || t.State == "STOPPED" {
			p.Unscored++
		}
	}
}

func (p *sweepPage) rankTrials() {
	slices.SortFunc(p.Trials, func(a, b *sweepTrial) int {
		byValue := cmp.Compare(a.Value, b.Value)
		if p.Goal == "max" {
			byValue = -byValue
		}
		return cmp.Or(a.tier()-b.tier(), byValue, cmp.Compare(a.Index, b.Index))
	})
	per := p.chosenMetric().GetPer()
	rankings := score.SplitByValue(p.Trials, func(t *sweepTrial) (string, uint64) { return t.valueOf(per), t.Index })
	for number, ranking := range rankings {
		for i, t := range ranking {
			t.Rank = i + 1
			isShown := i < max(maxRanked/len(rankings), 1) && number < score.MaxListedValues
			if isShown && !math.IsNaN(t.Value) {
				p.Ranking = append(p.Ranking, t)
			}
		}
	}
	slices.SortStableFunc(p.Trials, func(a, b *sweepTrial) int { return cmp.Or(a.tier()-b.tier(), a.Rank-b.Rank) }) // charts color them in this order
	if len(p.Params) > maxFieldColumns && len(p.Trials) > 0 {
		p.Params = slices.DeleteFunc(p.Params, p.isConstant)
		p.Params = p.Params[:min(len(p.Params), maxFieldColumns)]
	}
}

func (p *sweepPage) isConstant(param string) bool {
	first := findField(p.Trials[0].Params, param).Text
	return !slices.ContainsFunc(p.Trials, func(t *sweepTrial) bool { return findField(t.Params, param).Text != first })
}

// OtherMetrics are the further columns of the ranking. Beside the coordinator's means there are none, since they would be of single tasks.
func (p *sweepPage) OtherMetrics() fieldNames {
	if len(p.Over) > 0 && !p.isQueried {
		return nil
	}
	return firstRows(p.allOtherMetrics(), maxFieldColumns/2)
}

func (p *sweepPage) allOtherMetrics() fieldNames {
	return slices.DeleteFunc(slices.Clone(p.Metrics), func(name string) bool { return name == p.Metric || slices.Contains(p.AllParams, name) })
}

// HiddenColumns counts the parameters and values that the ranking has no room for.
func (p *sweepPage) HiddenColumns() int {
	return max(len(p.AllParams)-len(p.Over)-len(p.Params), 0) + len(p.allOtherMetrics()) - len(p.OtherMetrics())
}
