// SPDX-License-Identifier: Apache-2.0

package metrichistory

import (
	"fmt"
	"slices"

	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// The beginnings of the remarks on where a task's metric comes from. A job with another metric drops these remarks.
const (
	PatternRemark = "metric.pattern: "
	FilesRemark   = "metric files: "
)

// PatternFinding warns of a problem with the values in a task's log.
func PatternFinding(problem string) *volleyv1.Finding {
	return finding.MetricPatternFailed.New("metric.pattern", PatternRemark+problem)
}

// FilesFinding warns of a problem with the values in a task's metric files.
func FilesFinding(problem string) *volleyv1.Finding {
	return finding.MetricFilesUnclear.New("metric", FilesRemark+problem)
}

// PrintedResults returns the series whose last values are results, once the scanners of h have read a whole log.
func PrintedResults(h *History, scanners []Scanner) (results []*volleyv1.MetricSeries, remarks []*volleyv1.Finding) {
	results = h.Series()
	for i := range scanners {
		s := &scanners[i]
		if s.Problem != nil {
			remarks = append(remarks, PatternFinding(s.Problem.Error()))
		}
		if s.AfterNumber || s.NotNumber != "" && h.MainSeries() == nil {
			remarks = append(remarks, PatternFinding(fmt.Sprintf("its last match for %s is not a plain number", s.NotNumber)))
			results = slices.DeleteFunc(results, func(m *volleyv1.MetricSeries) bool { return m.GetName() == s.NotNumber }) // an earlier value is stale
		}
	}
	return results, remarks
}
