// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"iter"
	"slices"

	"github.com/volley-batch/volley/internal/job/query"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// historyRows yields a row for each task and step, of the job, states and limit of req.
func historyRows(ctx context.Context, a *app, s *session, req *volleyv1.ListResultsRequest) iter.Seq2[*volleyv1.Child, error] {
	return func(yield func(*volleyv1.Child, error) bool) {
		count := uint64(0)
		for row, err := range query.HistoryRows(s.Histories(ctx, &volleyv1.ListHistoriesRequest{JobId: req.GetJobId()})) {
			if err == nil && len(req.GetStates()) > 0 && !slices.Contains(req.GetStates(), row.GetState()) {
				continue
			}
			count++
			if !yield(row, err) || err != nil || count == req.GetLimit() {
				return
			}
		}
		if count == 0 && len(req.GetStates()) == 0 {
			fmt.Fprintf(a.err, `no task of job %s has a history: set metric.name to a metric of its log files, set metric.pattern, or write {"metrics": {…}, "step": N} to VOLLEY_SOCKET`+"\n", req.GetJobId())
		}
	}
}
