// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"iter"
	"maps"
	"math"
	"slices"

	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// historyRows yields a row for each task and step, of the job, states and limit of req.
func historyRows(ctx context.Context, a *app, s *session, req *volleyv1.ListResultsRequest) iter.Seq2[*volleyv1.Child, error] {
	return func(yield func(*volleyv1.Child, error) bool) {
		count := uint64(0)
		for h, err := range s.Histories(ctx, &volleyv1.ListHistoriesRequest{JobId: req.GetJobId()}) {
			if err != nil {
				yield(nil, err)
				return
			}
			task := h.GetTask()
			if len(req.GetStates()) > 0 && !slices.Contains(req.GetStates(), task.GetState()) {
				continue
			}
			byStep := valuesByStep(h.GetSeries())
			for _, step := range slices.Sorted(maps.Keys(byStep)) {
				values, err := byStep[step].Compact()
				row := &volleyv1.Child{Index: task.GetIndex(), State: task.GetState(), Stopped: task.GetStopped(), Params: task.GetParams(), Output: string(values)}
				count++
				if !yield(row, err) || count == req.GetLimit() {
					return
				}
			}
		}
		if count == 0 && len(req.GetStates()) == 0 {
			fmt.Fprintf(a.err, `no task of job %s has a history: set metric.name to a metric of its log files, set metric.pattern, or write {"metrics": {…}, "step": N} to VOLLEY_SOCKET`+"\n", req.GetJobId())
		}
	}
}

// valuesByStep returns, for each step, an object with "step" and the metrics that have a value there.
func valuesByStep(list []*volleyv1.MetricSeries) map[uint64]render.Object {
	byStep := map[uint64]render.Object{}
	for _, s := range list {
		name := s.GetName()
		if name == "step" {
			name = "metrics.step"
		}
		for i, step := range s.GetSteps() {
			if byStep[step] == nil {
				byStep[step] = render.Object{{Name: "step", Value: step}}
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
