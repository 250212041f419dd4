// SPDX-License-Identifier: Apache-2.0

package query

import (
	"math"
	"slices"

	"github.com/volley-batch/volley/internal/data/export"
	"github.com/volley-batch/volley/internal/job/score"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// maxRankingColumns is how many columns of the score's step a short ranking has room for.
	maxRankingColumns = 4
	// maxGroupReads bounds the tasks that are read, one by one, for the means of a ranking.
	maxGroupReads = 500
)

// leadingNames match the columns that come first where room is short: the step, and then what a paper reports.
var leadingNames = []*lazyregexp.Regexp{
	lazyregexp.New(`^` + export.BestStepName + `$`),
	lazyregexp.New(`(?i)(^|[^a-z])test[^a-z]`),
	lazyregexp.New(`(?i)(^|[^a-z])(e?val|valid|validation|dev)[^a-z]`),
}

// StepValue is one of the export.ScoreStepColumns of a task.
type StepValue struct {
	Name  string
	Value float64
}

// StepValuesOf returns those that are finite, the most telling first.
func StepValuesOf(task *volleyv1.Child) (values []StepValue) {
	visitMembers("", export.ScoreStepColumns(task), 0, func(name string, cell Cell) {
		if v, isNumber := cell.Number(); isNumber {
			values = append(values, StepValue{name, v})
		}
	})
	slices.SortStableFunc(values, func(a, b StepValue) int { return placeOfName(a.Name) - placeOfName(b.Name) })
	return values
}

func placeOfName(name string) int {
	for i, leading := range leadingNames {
		if leading.MatchString(name) {
			return i
		}
	}
	return len(leadingNames)
}

// RankingSteps are the first columns of the score's step, for the few rows of a ranking. The zero value has none.
type RankingSteps struct {
	Names []string
	// byRow has, by the index of a row, the values of each task that it stands for.
	byRow map[uint64][][]StepValue
}

// ReadRankingSteps takes rows that were listed with their steps. A row that stands for a group gets the means of the tasks
// that make its score, which readTask reads. Groups that are too large, or cannot be read, get no values.
func ReadRankingSteps(rows []*volleyv1.Child, spec *volleyv1.JobSpec, readTask func(index uint64) (*volleyv1.Child, error)) RankingSteps {
	if !score.Of(spec.GetMetric()).ChoosesStep() {
		return RankingSteps{}
	}
	r := RankingSteps{byRow: map[uint64][][]StepValue{}}
	readsLeft := maxGroupReads
	for _, row := range rows {
		switch members := score.Groups(spec.GetNextInScoreGroup()).Members(row.GetIndex()); {
		case row.GetScoreGroup().GetTasks() <= 1:
			r.addRow(row.GetIndex(), [][]StepValue{StepValuesOf(row)})
		case len(members) > 1 && len(members) <= readsLeft:
			readsLeft -= len(members)
			r.addRow(row.GetIndex(), readScoredTasks(members, readTask))
		}
	}
	slices.SortStableFunc(r.Names, func(a, b string) int { return placeOfName(a) - placeOfName(b) })
	r.Names = r.Names[:min(len(r.Names), maxRankingColumns)]
	return r
}

func readScoredTasks(indexes []uint64, readTask func(index uint64) (*volleyv1.Child, error)) (tasks [][]StepValue) {
	for _, index := range indexes {
		task, err := readTask(index)
		if err != nil {
			return nil
		}
		if task.GetState() == volleyv1.JobState_JOB_STATE_SUCCEEDED && task.Metric != nil {
			tasks = append(tasks, StepValuesOf(task))
		}
	}
	return tasks
}

func (r *RankingSteps) addRow(index uint64, tasks [][]StepValue) {
	r.byRow[index] = tasks
	for _, v := range slices.Concat(tasks...) {
		if !slices.Contains(r.Names, v.Name) {
			r.Names = append(r.Names, v.Name)
		}
	}
}

// ValuesOf returns a number for each of Names. It is NaN unless all tasks behind the row have that value.
func (r *RankingSteps) ValuesOf(row *volleyv1.Child) (means []float64) {
	tasks := r.byRow[row.GetIndex()]
	for _, name := range r.Names {
		var found moments
		for _, v := range slices.Concat(tasks...) {
			if v.Name == name {
				found.addValue(v.Value)
			}
		}
		if found.count == 0 || int(found.count) < len(tasks) {
			found.mean = math.NaN()
		}
		means = append(means, found.mean)
	}
	return means
}
