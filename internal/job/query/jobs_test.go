// SPDX-License-Identifier: Apache-2.0

package query

import (
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/data/export"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

var lowestLoss = &volleyv1.Metric{Name: "loss", Goal: volleyv1.Goal_GOAL_MIN}

func doneTask(index uint64, params, output string) *volleyv1.Child {
	return &volleyv1.Child{Index: index, Params: params, Output: output, State: volleyv1.JobState_JOB_STATE_SUCCEEDED, Attempts: []*volleyv1.Attempt{{DurationUs: 7}}}
}

func reusedTask(task *volleyv1.Child, from string, newIndex uint64) *volleyv1.Child {
	reused := proto.CloneOf(task)
	reused.Index = newIndex
	reused.ReusedFrom = from
	reused.ReusedIndex = new(task.GetIndex())
	return reused
}

func jobRows(id, name string, metric *volleyv1.Metric, tasks ...*volleyv1.Child) JobRows {
	return JobRows{Job: &volleyv1.Job{Id: id, Name: name, Metric: metric}, Rows: func(yield func(*volleyv1.Child, error) bool) {
		for _, task := range tasks {
			if !yield(proto.CloneOf(task), nil) {
				return
			}
		}
	}}
}

func loadJobs(t *testing.T, kind export.RowKind, jobs ...JobRows) *Table {
	t.Helper()
	table, err := LoadJobs(jobs, kind)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(table.Close)
	return table
}

// summaryLines returns the paper's table of a grouping, with "|" between cells.
func summaryLines(t *testing.T, table *Table, g Grouping) []string {
	t.Helper()
	groups, err := g.Apply(table)
	if err != nil {
		t.Fatal(err)
	}
	defer groups.Close()
	summary, err := Summarize(groups)
	if err != nil {
		t.Fatal(err)
	}
	paper := summary.PaperTable()
	lines := []string{strings.Join(paper.Headings, "|")}
	for _, row := range paper.Rows {
		var cells []string
		for _, c := range row {
			cells = append(cells, c.String())
		}
		lines = append(lines, strings.Join(cells, "|"))
	}
	return lines
}

func TestGroupsOfSeveralJobs(t *testing.T) {
	one := doneTask(0, `{"v":"a"}`, `{"loss":1}`)
	three := doneTask(1, `{"v":"a"}`, `{"loss":3}`)
	five := doneTask(0, `{"v":"a"}`, `{"loss":5}`)
	first := jobRows("1", "fit", lowestLoss, one, three)
	second := jobRows("2", "fit", lowestLoss, five, reusedTask(one, "1", 1))
	rerun := proto.CloneOf(one)
	failed := proto.CloneOf(three)
	rerun.Attempts[0].DurationUs++
	failed.State = volleyv1.JobState_JOB_STATE_FAILED
	apart := Grouping{By: []string{"v"}}
	merged := Grouping{By: []string{"v"}, MergesJobs: true}
	for _, c := range []struct {
		rule     string
		jobs     []JobRows
		grouping Grouping
		want     []string
	}{
		{"jobs stay apart", []JobRows{first, second}, apart, []string{"job|v|count|loss", "fit (1)|a|2|2.0 ± 1.4", "fit (2)|a|2|3.0 ± 2.8"}},
		{"a reused result counts once", []JobRows{first, second}, merged, []string{"v|count|loss", "a|3|3.0 ± 2.0"}},
		{"also if its copy comes first", []JobRows{second, first}, merged, []string{"v|count|loss", "a|3|3.0 ± 2.0"}},
		{"also without the job that ran it", []JobRows{second, jobRows("3", "c", nil, reusedTask(one, "1", 7))}, merged, []string{"v|count|loss", "a|2|3.0 ± 2.8"}},
		{"a rerun is another result", []JobRows{jobRows("1", "fit", lowestLoss, rerun), second}, merged, []string{"v|count|loss", "a|3|2.3 ± 2.3"}},
		{
			"one name for results.json and the socket",
			[]JobRows{first, jobRows("2", "b", lowestLoss, doneTask(0, `{}`, `{"metrics":{"loss":9}}`))},
			apart,
			[]string{"job|v|count|loss", "fit|a|2|2.0 ± 1.4", "b|-|1|9.0"},
		},
		{
			"a parameter called job",
			[]JobRows{first, jobRows("2", "b", nil, doneTask(0, `{"job":0.00123456789}`, `{"acc":1}`))},
			Grouping{By: []string{"param.job"}},
			[]string{"job|param.job|count|loss|acc", "fit|-|2|2.0 ± 1.4|-", "b|0.00123|1|-|1"},
		},
		{
			"missing seeds show",
			[]JobRows{jobRows("1", "fit", lowestLoss, one, failed, doneTask(2, `{"v":"a"}`, `{"loss":"NaN"}`))},
			apart,
			[]string{"v|count|loss", "a|2 of 3|1 (n = 1)"},
		},
	} {
		if diff := cmp.Diff(c.want, summaryLines(t, loadJobs(t, export.Tasks, c.jobs...), c.grouping)); diff != "" {
			t.Errorf("%s: %s", c.rule, diff)
		}
	}
}

func TestJobsRankTogetherOnlyByTheSameMetric(t *testing.T) {
	task := doneTask(0, `{}`, `{"loss":1}`)
	for _, c := range []struct {
		other     *volleyv1.Metric
		areRanked bool
	}{
		{&volleyv1.Metric{Name: "loss", Goal: volleyv1.Goal_GOAL_MIN, Over: []string{"seed"}}, true},
		{&volleyv1.Metric{Name: "loss", Goal: volleyv1.Goal_GOAL_MAX}, false},
		{&volleyv1.Metric{Name: "loss", Goal: volleyv1.Goal_GOAL_MIN, Score: volleyv1.Score_SCORE_BEST}, false},
		{&volleyv1.Metric{Name: "error", Goal: volleyv1.Goal_GOAL_MIN}, false},
		{nil, false},
	} {
		err := loadJobs(t, export.Tasks, jobRows("1", "a", lowestLoss, task), jobRows("2", "b", c.other, task)).Sort(MetricName)
		if (err == nil) != c.areRanked {
			t.Errorf("beside %v: %v", c.other, err)
		}
	}
}

// historiesOf takes for each task its value of v, and its steps and losses in turn.
func historiesOf(t *testing.T, tasks ...[]float64) *Table {
	t.Helper()
	var list []*volleyv1.ListHistoriesResponse
	for i, numbers := range tasks {
		series := &volleyv1.MetricSeries{Name: "loss"}
		for n := 1; n < len(numbers); n += 2 {
			series.Steps = append(series.Steps, uint64(numbers[n]))
			series.Values = append(series.Values, numbers[n+1])
		}
		task := doneTask(uint64(i), fmt.Sprintf(`{"v":%g}`, numbers[0]), "")
		task.Metric = &numbers[len(numbers)-1]
		list = append(list, &volleyv1.ListHistoriesResponse{Task: task, Series: []*volleyv1.MetricSeries{series}})
	}
	return loadJobs(t, export.Records, JobRows{Job: &volleyv1.Job{Id: "1", Metric: lowestLoss}, Rows: HistoryRows(render.Slice(list))})
}

func TestMeanCurve(t *testing.T) {
	nan := math.NaN()
	for _, c := range []struct {
		rule, want string
		tasks      [][]float64
	}{
		{"one seed has no band", "1:4±0 2:2±0", [][]float64{{0, 1, 4, 2, 2}}},
		{"thinned steps are interpolated", "0:1±1.4 1:2±1.4 4:5±1.4", [][]float64{{0, 0, 0, 4, 4}, {0, 0, 2, 1, 3, 4, 6}}},
		{"a seed ends sooner", "1:2±1.4 2:3±0?", [][]float64{{0, 1, 1}, {0, 1, 3, 2, 3}}},
		{"a seed diverges", "1:2±1.4 2:3±0?", [][]float64{{0, 1, 1, 2, nan}, {0, 1, 3, 2, 3}}},
		{"a seed has no number at all", "1:3±0?", [][]float64{{0, 1, nan}, {0, 1, 3}}},
	} {
		curves, err := MeanCurves(historiesOf(t, c.tasks...), CurveQuery{Grouping: Grouping{By: []string{"v", "step"}}, Values: []string{MetricName}})
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, p := range curves.Figure.Groups[0].Curves[0] {
			got = append(got, fmt.Sprintf("%g:%g±%.2g%s", p.Step, p.Value, p.Deviation, map[bool]string{true: "?"}[p.IsPartial]))
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s: got %v, want %s", c.rule, got, c.want)
		}
	}
}

func TestBestOfManyGroupsAreDrawn(t *testing.T) {
	table := historiesOf(t, []float64{1, 1, 5}, []float64{2, 1, 9}, []float64{3, 1, 1}, []float64{4, 1, 7})
	for rankBy, want := range map[string]string{"": "v=1 v=2", MetricName: "v=1 v=3", "-loss": "v=2 v=4"} {
		curves, err := MeanCurves(table, CurveQuery{Grouping: Grouping{By: []string{"v"}}, Values: []string{"loss"}, RankBy: rankBy, Limit: 2})
		if err != nil {
			t.Fatal(err)
		}
		if got := curves.Figure.Groups[0].Label + " " + curves.Figure.Groups[1].Label; got != want || curves.Groups != 4 {
			t.Errorf("by %q: got %s of %d, want %s of 4", rankBy, got, curves.Groups, want)
		}
	}
}
