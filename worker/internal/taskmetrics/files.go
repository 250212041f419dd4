// SPDX-License-Identifier: Apache-2.0

package taskmetrics

import (
	"cmp"
	"slices"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// changesSince returns the updates that turn the series that a receiver has into those of now. false: none can, and the
// receiver needs the whole history.
func changesSince(sent, now []*volleyv1.MetricSeries) (changes []*volleyv1.MetricSeries, ok bool) {
	for _, before := range sent {
		s := seriesNamed(now, before.Name)
		if s == nil || s.Counted != before.Counted || s.Steps[0] > before.Steps[0] {
			return nil, false
		}
	}
	for _, s := range now {
		before, same := seriesNamed(sent, s.Name), 0
		for same < min(len(s.Steps), len(before.GetSteps())) && s.Steps[same] == before.Steps[same] && cmp.Compare(s.Values[same], before.Values[same]) == 0 {
			same++
		}
		if same < len(before.GetSteps()) {
			same = max(same-1, 0) // a repeated value removes those after it
		}
		if same < len(s.Steps) {
			changes = append(changes, &volleyv1.MetricSeries{Name: s.Name, Counted: s.Counted, Steps: s.Steps[same:], Values: s.Values[same:]})
		}
	}
	return changes, true
}

func seriesNamed(list []*volleyv1.MetricSeries, name string) *volleyv1.MetricSeries {
	if i := slices.IndexFunc(list, func(s *volleyv1.MetricSeries) bool { return s.Name == name }); i >= 0 {
		return list[i]
	}
	return nil
}
