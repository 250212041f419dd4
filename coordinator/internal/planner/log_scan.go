// SPDX-License-Identifier: Apache-2.0

package planner

import (
	"io"

	"github.com/volley-batch/volley/internal/data/metrichistory"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// logScan applies a metric.pattern to the logs of a task's attempts, the oldest first.
type logScan struct {
	pattern *metrichistory.Pattern // nil: it finds nothing
	// history is that of the ended attempts, and lastScanners have read the last of them.
	history, attempt       metrichistory.History
	lastScanners, scanners []metrichistory.Scanner
}

func newLogScan(m *volleyv1.Metric) *logScan {
	s := &logScan{}
	s.pattern, _ = metrichistory.CompilePattern(m) // only a missing pattern fails, since the submit has checked it
	s.history.Main, s.attempt.Main = m.GetName(), m.GetName()
	return s
}

func (s *logScan) finds(name string) bool { return s.pattern != nil && s.pattern.Finds(name) }

// nextStream returns a writer that is valid until the next call.
func (s *logScan) nextStream() io.Writer {
	if s.pattern == nil {
		return io.Discard
	}
	s.endStream()
	s.scanners = append(s.scanners, metrichistory.Scanner{Pattern: s.pattern, History: &s.attempt})
	return &s.scanners[len(s.scanners)-1]
}

func (s *logScan) endStream() {
	if n := len(s.scanners); n > 0 {
		s.scanners[n-1].EndLine()
	}
}

func (s *logScan) endAttempt() {
	s.endStream()
	s.history.Continue(s.attempt.Series())
	s.attempt, s.lastScanners, s.scanners = metrichistory.History{Main: s.history.Main}, s.scanners, nil
}
