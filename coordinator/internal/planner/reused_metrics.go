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
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	"github.com/volley-batch/volley/sharding"
)

// maxRanked bounds the reused results in one range whose metric is recomputed.
const maxRanked = 4 << 20

// recomputeReusedMetrics computes the new job's metric for reused results from
// what their tasks reported, since the earlier job may have had another metric.
func recomputeReusedMetrics(ctx context.Context, eng request.Engine, outputs *jobresults.OutputStore, metric string, reuse []*journalv1.Reuse) error {
	if metric == "" {
		return nil
	}
	files := outputs.NewReader()
	defer files.Close()
	changed := make([]bool, len(reuse)) // some values differ from the earlier job's
	var list []state.Reported
	var of []int // for each element of list, its index in reuse
	for at, done := 0, uint64(0); at < len(reuse); {
		list, of = list[:0], of[:0]
		if err := eng.View(ctx, func(st *state.State) {
			for n := 0; n < jobresults.BlocksPerView && at < len(reuse); n++ {
				r := reuse[at]
				j := st.Job(r.GetFromJob()) // if nil, the submit reports the error
				if j == nil || r.GetCount() > maxRanked || done == r.GetCount() {
					at, done = at+1, 0
					continue
				}
				var next uint64
				list, next = j.AppendReported(list, sharding.Run{First: r.GetFromFirst() + done, Count: r.GetCount() - done}, metric)
				done = next - r.GetFromFirst()
				for len(of) < len(list) {
					of = append(of, at)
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
				if c.Stored.Length > 0 {
					c.Output, err = files.Read(ctx, c.Stored)
					if err != nil && !errors.Is(err, blob.ErrNotFound) { // a lost result is not ranked
						return err
					}
				}
				v = jobresults.MetricOf(c.Output, metric)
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
