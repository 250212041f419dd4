// SPDX-License-Identifier: Apache-2.0

package jobresults

import (
	"context"
	"log/slog"
	"math"
	"slices"
	"time"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/job/score"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// historyTimeout bounds the wait for histories that only another coordinator has: the worker's session waits too.
const historyTimeout = 5 * time.Second

// resumedResult is the end of an attempt that began with a checkpoint.
type resumedResult struct {
	lease     *volleyv1.LeaseReport
	update    *volleyv1.HistoryUpdate
	row, rows int // in the columns of lease
	// metric is nil if the job has none, or the lease has ended.
	metric *volleyv1.Metric
	before []state.HistoryPart
}

// ScoreResumed corrects, in a report that state.CheckReport accepts, the scores of attempts that began with a
// checkpoint. A worker knows only its own attempt, and the state cannot read the histories that are in blobs.
// Other reports cost no view. The error is that of the engine.
func ScoreResumed(ctx context.Context, outputs *OutputStore, log *slog.Logger, report *volleyv1.Report) error {
	results := findResumedResults(report)
	if len(results) == 0 {
		return nil
	}
	if err := outputs.engine.ViewLocal(ctx, func(st *state.State) {
		for _, r := range results {
			l := st.Lease(r.lease.GetLeaseId())
			if l != nil && l.Holds(r.update.GetIndex()) {
				j := st.Job(l.Job)
				r.metric, r.before = j.Spec.GetMetric(), state.HistoryBefore(st, j, r.update.GetIndex(), l.ID)
			}
		}
	}); err != nil {
		return err
	}
	reading, cancel := context.WithTimeout(ctx, historyTimeout)
	defer cancel()
	files := outputs.NewReader()
	defer files.Close()
	for _, r := range results {
		if err := r.correctScore(reading, files); err != nil {
			log.Warn("a resumed task is scored by its last attempt alone", "lease", r.lease.GetLeaseId(), "index", r.update.GetIndex(), "error", err)
		}
	}
	return ctx.Err()
}

func (r *resumedResult) correctScore(ctx context.Context, files *OutputReader) error {
	hasValue := len(r.lease.Metric) > 0 && !math.IsNaN(r.lease.Metric[r.row])
	if r.metric == nil || len(r.before) == 0 || hasValue && score.Of(r.metric).IsLast() {
		return nil
	}
	h, err := RecordedHistory(r.metric.GetName(), append(r.before, state.HistoryPart{Held: r.update.GetHistory()})).Read(ctx, files, nil)
	if err != nil {
		return err
	}
	var output []byte
	if len(r.lease.Output) > 0 {
		output = r.lease.Output[r.row]
	}
	if len(r.lease.Metric) == 0 {
		r.lease.Metric = slices.Repeat([]float64{math.NaN()}, r.rows)
	}
	r.lease.Metric[r.row] = ScoreOf(r.metric, output, h.MainSeries())
	return nil
}

// findResumedResults may return a task twice. Its last update, which is that of its end, comes last.
func findResumedResults(report *volleyv1.Report) (results []*resumedResult) {
	for _, lr := range report.GetLeases() {
		for _, u := range lr.GetHistories() {
			if !u.GetResumed() || !u.GetWhole() {
				continue
			}
			r := &resumedResult{lease: lr, update: u}
			for run := range slices.Chunk(lr.GetFinished(), 2) { // first and count
				if u.GetIndex()-run[0] < run[1] {
					r.row, results = r.rows+int(u.GetIndex()-run[0]), append(results, r)
				}
				r.rows += int(run[1])
			}
		}
	}
	return results
}
