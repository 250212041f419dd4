// SPDX-License-Identifier: Apache-2.0

package jobresults

import (
	"context"
	"fmt"

	"github.com/volley-batch/volley/coordinator/internal/livehistory"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/data/metrichistory"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// HistorySource is what a view copies of a task, so that its history can be read outside.
type HistorySource struct {
	metric   string
	recorded []state.HistoryPart
	// running is its attempt, if it has one, and before is what that continues if it has resumed.
	running livehistory.Key
	before  []state.HistoryPart
}

// HistorySourceOf is called in a view. l holds the task; nil: it does not run.
func HistorySourceOf(st *state.State, j *state.Job, index uint64, l *state.Lease) HistorySource {
	src := HistorySource{metric: j.Spec.GetMetric().GetName(), recorded: state.HistoryOf(j, index)}
	if l != nil {
		src.running, src.before = livehistory.Key{Worker: l.Worker, Lease: l.ID, Index: index}, state.HistoryBefore(st, j, index, l.ID)
	}
	return src
}

// RecordedHistory is the source of these parts, with any metric as the main one.
func RecordedHistory(metric string, parts []state.HistoryPart) HistorySource {
	return HistorySource{metric: metric, recorded: parts}
}

// Read joins the histories of the task's attempts.
func (src HistorySource) Read(ctx context.Context, files *OutputReader, live *livehistory.Store) (*metrichistory.History, error) {
	parts := src.recorded
	var running []*volleyv1.MetricSeries
	live.Read(src.running, src.metric, func(h *metrichistory.History, resumed bool) {
		for _, s := range h.Series() {
			running = append(running, metrichistory.Sample(s, 0))
		}
		parts = nil
		if resumed {
			parts = src.before
		}
	})
	all := &metrichistory.History{Main: src.metric}
	for _, p := range parts {
		attempt := metrichistory.History{Main: src.metric}
		var err error
		if p.Stored.Length > 0 {
			p.Held, err = files.Read(ctx, p.Stored)
		}
		if err == nil {
			err = attempt.Merge(p.Held)
		}
		if err != nil {
			return nil, fmt.Errorf("read the history of metrics: %w", err)
		}
		all.Continue(attempt.Series())
	}
	all.Continue(running)
	return all, nil
}
