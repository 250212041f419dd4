// SPDX-License-Identifier: Apache-2.0

package taskmetrics

import (
	"github.com/volley-batch/volley/internal/data/metrichistory"
	"github.com/volley-batch/volley/worker/selfreport"
)

// logMetrics finds metrics in the log of one attempt.
type logMetrics struct {
	logReader
	pattern *metrichistory.Pattern
	history metrichistory.History
	// scanners are by output.Stream.
	scanners [2]metrichistory.Scanner
}

// newLogMetrics returns nil for a job without a pattern.
func newLogMetrics(a *Attempt) *logMetrics {
	m := a.Spec.GetMetric()
	if m.GetPattern() == "" {
		return nil
	}
	pattern, err := metrichistory.CompilePattern(m)
	if err != nil {
		return nil // the coordinator accepts no such job
	}
	l := &logMetrics{logReader: newLogReader(a), pattern: pattern, history: metrichistory.History{Main: m.GetName()}}
	for i := range l.scanners {
		l.scanners[i] = metrichistory.Scanner{Pattern: pattern, History: &l.history}
		l.sinks[i] = &l.scanners[i]
	}
	return l
}

// finish reads the rest of the log, and adds its last values and its problems to the task's report.
func (l *logMetrics) finish(report *selfreport.Report) {
	if err := l.read(true); err != nil {
		report.Warn(metrichistory.PatternFinding("the log cannot be read: " + err.Error()))
	}
	if l.isCutShort {
		return
	}
	results, remarks := metrichistory.PrintedResults(&l.history, l.scanners[:])
	for _, remark := range remarks {
		report.Warn(remark)
	}
	report.MergePrinted(results)
}
