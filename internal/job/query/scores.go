// SPDX-License-Identifier: Apache-2.0

package query

import (
	"iter"
	"strings"

	"github.com/volley-batch/volley/internal/job/score"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// The columns of a task's score and of its group's mean score have the name of the metric with these endings.
const (
	ScoreSuffix      = "_score"
	groupScoreSuffix = "_group_score"
)

// WithScores adds the columns of metric.score and metric.over to the reported values of tasks. metric may be nil.
// Tasks that were listed with ListResultsRequest.with_score_step also have the export.ScoreStepColumns in a Table.
func WithScores(tasks iter.Seq2[*volleyv1.Child, error], metric *volleyv1.Metric) iter.Seq2[*volleyv1.Child, error] {
	if score.Of(metric).IsLast() && len(metric.GetOver()) == 0 {
		return tasks
	}
	return func(yield func(*volleyv1.Child, error) bool) {
		for task, err := range tasks {
			if err == nil {
				task.Output = outputWithScores(task, metric)
			}
			if !yield(task, err) {
				return
			}
		}
	}
}

func outputWithScores(task *volleyv1.Child, metric *volleyv1.Metric) string {
	var output objectBuilder
	if len(metric.GetOver()) > 0 {
		output.addCell(metric.GetName()+groupScoreSuffix, groupScoreCell(task.GetScoreGroup()))
	}
	if !score.Of(metric).IsLast() {
		var cell Cell
		if task.Metric != nil {
			cell = Cell(sharding.FloatValue(task.GetMetric()).AppendJSON(nil))
		}
		output.addCell(metric.GetName()+ScoreSuffix, cell)
	}
	reported := strings.TrimSuffix(strings.TrimPrefix(task.GetOutput(), "{"), "}")
	if reported != "" {
		output = append(append(output, ','), reported...)
	}
	return output.String()
}

func groupScoreCell(g *volleyv1.ScoreGroup) Cell {
	if g.GetScored() == 0 {
		return ""
	}
	return numberCell(g.GetMean())
}
