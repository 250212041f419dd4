// SPDX-License-Identifier: Apache-2.0

package api

import (
	"bytes"
	"context"
	"errors"
	"math"
	"slices"
	"strings"

	"github.com/volley-batch/volley/coordinator/blob"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/results"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	"github.com/volley-batch/volley/sharding"
)

// maxRanked bounds the reused results in one range whose metric is recomputed.
const maxRanked = 4 << 20

// recomputeReusedMetrics computes the new job's metric for reused results from
// what their tasks reported, since the earlier job may have had another metric.
func (s *submitter) rankReused(ctx context.Context, metric string, reuse []*journalv1.Reuse) error {
	if metric == "" {
		return nil
	}
	files := s.outputs.outputFiles()
	defer files.close()
	changed := make([]bool, len(reuse)) // some values differ from the earlier job's
	var list []state.Reported
	var of []int // for each element of list, its index in reuse
	for at, done := 0, uint64(0); at < len(reuse); {
		list, of = list[:0], of[:0]
		if err := s.engine.View(ctx, func(st *state.State) {
			for n := 0; n < blocksPerView && at < len(reuse); n++ {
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
					c.Output, err = files.read(ctx, c.Stored)
					if err != nil && !errors.Is(err, blob.ErrNotFound) { // a lost result is not ranked
						return err
					}
				}
				v = metricOf(c.Output, metric)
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

// metricOf returns the named number in a task's reported results, or NaN.
func metricOf(output []byte, name string) float64 {
	// Skip parsing a long output that does not contain the name.
	if last := name[strings.LastIndexByte(name, '.')+1:]; len(output) > 1<<10 && !strings.ContainsFunc(last, func(r rune) bool { return r > '~' || r == '"' || r == '\\' }) && !bytes.Contains(output, []byte(last)) {
		return math.NaN()
	}
	o, _, err := results.Parse(output)
	if err != nil {
		return math.NaN()
	}
	v, ok, err := o.Metric(name)
	if !ok || err != nil {
		return math.NaN()
	}
	return v
}
