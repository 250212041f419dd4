// SPDX-License-Identifier: Apache-2.0

package api

import (
	"encoding/json"
	"maps"
	"math"

	"github.com/volley-batch/volley/coordinator/internal/livehistory"
	"github.com/volley-batch/volley/internal/data/metrichistory"
	"github.com/volley-batch/volley/internal/job/score"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// latestValues gives the running tasks of one job what they have reported so far. Metrics come from the live
// history: the interim result of a busy node may be many seconds old, and lacks what a task prints.
type latestValues struct {
	workers Workers
	live    *livehistory.Store
	metric  string
	rule    score.Rule
	pattern *metrichistory.Pattern // nil: the job has none
}

func newLatestValues(workers Workers, live *livehistory.Store, m *volleyv1.Metric) latestValues {
	pattern, _ := metrichistory.CompilePattern(m) // it fails only if there is none
	return latestValues{workers, live, m.GetName(), score.Of(m), pattern}
}

func (v latestValues) fill(c *volleyv1.Child, t leasedTask) {
	interim := v.workers.Task(t.worker, t.ref).Interim
	if interim.GetOutput() != "" {
		c.Output, c.Metric = interim.GetOutput(), interim.Metric
	}
	v.live.Read(livehistory.Key{Worker: t.worker, Lease: t.ref.Lease, Index: t.ref.Index}, v.metric, func(h *metrichistory.History, _ bool) {
		all := membersOf([]byte(interim.GetOutput()))
		metrics := membersOf(all["metrics"])
		maps.DeleteFunc(metrics, func(_ string, value json.RawMessage) bool { return value[0] == '{' }) // their numbers follow, with dots in their names
		for _, s := range h.Series() {
			to := metrics
			if v.pattern != nil && v.pattern.Finds(s.GetName()) {
				to = all
			}
			to[s.GetName()], _ = json.Marshal(lastFinite(s)) // none of these can fail
		}
		if len(metrics) > 0 {
			all["metrics"], _ = json.Marshal(metrics)
		}
		text, _ := json.Marshal(all)
		c.Output = string(text)
		if s := h.MainSeries(); s != nil {
			c.Metric = new(v.rule.OfValues(s.GetValues()))
			if math.IsNaN(*c.Metric) {
				c.Metric = nil
			}
		}
	})
}

// membersOf returns an empty map for what is no JSON object.
func membersOf(object []byte) (members map[string]json.RawMessage) {
	if err := json.Unmarshal(object, &members); err != nil || members == nil {
		return map[string]json.RawMessage{}
	}
	return members
}

// lastFinite returns the last value of a series; nil if that is not finite.
func lastFinite(s *volleyv1.MetricSeries) *float64 {
	if last := s.Values[len(s.Values)-1]; math.Abs(last) <= math.MaxFloat64 {
		return &last
	}
	return nil
}
