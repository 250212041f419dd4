// SPDX-License-Identifier: Apache-2.0

package query

import (
	"iter"
	"maps"
	"math"
	"slices"

	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// StepColumn is the column of the step in the rows of histories.
const StepColumn = "step"

// HistoryRows yields a row for each task and step. They are of the kind export.Records, which has no times and exit codes.
func HistoryRows(histories iter.Seq2[*volleyv1.ListHistoriesResponse, error]) iter.Seq2[*volleyv1.Child, error] {
	return func(yield func(*volleyv1.Child, error) bool) {
		for h, err := range histories {
			if err != nil {
				yield(nil, err)
				return
			}
			task := h.GetTask()
			byStep := valuesByStep(h.GetSeries())
			for _, step := range slices.Sorted(maps.Keys(byStep)) {
				values, err := byStep[step].Compact()
				row := &volleyv1.Child{
					Index: task.GetIndex(), State: task.GetState(), Stopped: task.GetStopped(), Params: task.GetParams(), Output: string(values),
					Metric: task.Metric, ReusedFrom: task.GetReusedFrom(), ReusedIndex: task.ReusedIndex,
				}
				if !yield(row, err) {
					return
				}
			}
		}
	}
}

// valuesByStep returns, for each step, an object with "step" and the metrics that have a value there.
func valuesByStep(list []*volleyv1.MetricSeries) map[uint64]render.Object {
	byStep := map[uint64]render.Object{}
	for _, s := range list {
		name := s.GetName()
		if name == StepColumn {
			name = "metrics.step"
		}
		for i, step := range s.GetSteps() {
			if byStep[step] == nil {
				byStep[step] = render.Object{{Name: StepColumn, Value: step}}
			}
			var value any
			if !math.IsNaN(s.Values[i]) {
				value = s.Values[i]
			}
			byStep[step] = append(byStep[step], render.Field{Name: name, Value: value})
		}
	}
	return byStep
}
