// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"

	"github.com/volley-batch/volley/coordinator/internal/points"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/job/score"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// rankWithinValues orders ranked tasks by their values of Metric.per, and keeps the best of each.
func rankWithinValues(p *points.Points, ranked []state.Best, limit uint64) (kept []state.Best) {
	describe := func(task state.Best) (string, uint64) { return p.RankingValue(task.Index), task.Index }
	for _, part := range score.SplitByValue(ranked, describe) {
		kept = append(kept, part[:min(uint64(len(part)), limit)]...)
	}
	return kept
}

// readBestPerValue returns Job.best_per_value, in time linear in the size of the job. Like Job.best, it names no task
// that was stopped early, and no group that is incomplete.
func readBestPerValue(ctx context.Context, l *resultLister, job uint64) (all []*volleyv1.Best, _ error) {
	r, err := l.newReader(ctx, request.ReadJob, request.FormatID(job), 0, nil)
	if err != nil {
		return nil, err
	}
	defer r.points.Close()
	r.limitPerValue = 1
	winners, err := r.rankByMetric(ctx, score.MaxListedValues)
	for _, task := range winners {
		best := &volleyv1.Best{Index: r.points.IndexAt(task.Index), Value: task.Value, Params: new(r.points.RankingValue(task.Index))}
		isComplete := !task.Stopped
		if group := r.groups[task.Index]; group != nil {
			best.Value = group.GetMean()
			isComplete = group.GetComplete()
		}
		if isComplete {
			all = append(all, best)
		}
	}
	return all, err
}
