// SPDX-License-Identifier: Apache-2.0

package planner

import (
	"context"
	"errors"
	"math"
	"slices"

	"github.com/volley-batch/volley/coordinator/blob"
	"github.com/volley-batch/volley/coordinator/internal/jobresults"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/job/score"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// maxRanked bounds the reused results in one range whose metric is recomputed.
const maxRanked = 4 << 20

// recomputeReusedMetrics computes the new job's score for reused results from
// what their tasks reported, since the earlier job may have had another metric or score.
func recomputeReusedMetrics(ctx context.Context, eng request.Engine, outputs *jobresults.OutputStore, metric *volleyv1.Metric, reuse []*journalv1.Reuse) error {
	if metric == nil {
		return nil
	}
	files := outputs.NewReader()
	defer files.Close()
	changed := make([]bool, len(reuse)) // some values differ from the earlier job's
	var list []state.Reported
	var of []int                        // for each element of list, its index in reuse
	var histories [][]state.HistoryPart // and its history
	for at, done := 0, uint64(0); at < len(reuse); {
		list, of, histories = list[:0], of[:0], histories[:0]
		if err := eng.View(ctx, func(st *state.State) {
			for n := 0; n < jobresults.BlocksPerView && at < len(reuse); n++ {
				r := reuse[at]
				j := st.Job(r.GetFromJob()) // if nil, the submit reports the error
				if j == nil || r.GetCount() > maxRanked || done == r.GetCount() {
					at, done = at+1, 0
					continue
				}
				var next uint64
				list, next = j.AppendReported(list, sharding.Run{First: r.GetFromFirst() + done, Count: r.GetCount() - done}, metric.GetName())
				done = next - r.GetFromFirst()
				before, now := score.Of(j.Spec.GetMetric()), score.Of(metric)
				for len(of) < len(list) {
					c := &list[len(of)]
					c.OfMetric = c.OfMetric && (before == now || before.IsLast() && now.IsLast())
					of, histories = append(of, at), append(histories, state.HistoryOf(j, c.Index))
				}
			}
		}); err != nil {
			return err
		}
		for i := range list {
			c, r := &list[i], reuse[of[i]]
			v := c.Value
			if !c.OfMetric {
				var err error
				if v, err = scoreReused(ctx, files, metric, *c, histories[i]); err != nil {
					return err
				}
				changed[of[i]] = changed[of[i]] || v != c.Value && !(math.IsNaN(v) && math.IsNaN(c.Value))
			}
			if r.Metric == nil {
				r.Metric = slices.Repeat([]float64{math.NaN()}, int(r.GetCount()))
			}
			r.Metric[c.Index-r.GetFromFirst()] = v
		}
	}
	for i, r := range reuse {
		if !changed[i] {
			r.Metric = nil // unchanged
		}
	}
	return nil
}

// scoreReused leaves out what is lost of a task's results and history.
func scoreReused(ctx context.Context, files *jobresults.OutputReader, metric *volleyv1.Metric, task state.Reported, history []state.HistoryPart) (_ float64, err error) {
	if task.Stored.Length > 0 {
		task.Output, err = files.Read(ctx, task.Stored)
		if err != nil && !errors.Is(err, blob.ErrNotFound) {
			return 0, err
		}
	}
	last := jobresults.MetricOf(task.Output, metric.GetName())
	if len(history) == 0 || score.Of(metric).IsLast() && !math.IsNaN(last) {
		return last, nil
	}
	h, err := jobresults.RecordedHistory(metric.GetName(), history).Read(ctx, files, nil)
	switch {
	case errors.Is(err, blob.ErrNotFound):
		return last, nil
	case err != nil:
		return 0, err
	}
	return jobresults.ScoreOf(metric, task.Output, h.MainSeries()), nil
}
