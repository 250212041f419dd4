// SPDX-License-Identifier: Apache-2.0

package metrichistory

import (
	"fmt"
	"slices"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// The beginnings of the remarks on where a task's metric comes from. A job with another metric drops these remarks.
const (
	PatternRemark = "metric.pattern: "
	FilesRemark   = "metric files: "
	// PatternNotApplied is for a reused result that keeps the values of an earlier pattern.
	PatternNotApplied = PatternRemark + "its change is not applied: "
)

// PrintedResults returns the series whose last values are results, once the scanners of h have read a whole log.
func PrintedResults(h *History, scanners []Scanner) (results []*volleyv1.MetricSeries, remarks []string) {
	results = h.Series()
	for i := range scanners {
		s := &scanners[i]
		if s.Problem != nil {
			remarks = append(remarks, PatternRemark+s.Problem.Error())
		}
		if s.AfterNumber || s.NotNumber != "" && h.MainSeries() == nil {
			remarks = append(remarks, fmt.Sprintf("%sits last match for %s is not a plain number", PatternRemark, s.NotNumber))
			results = slices.DeleteFunc(results, func(m *volleyv1.MetricSeries) bool { return m.GetName() == s.NotNumber }) // an earlier value is stale
		}
	}
	return results, remarks
}
