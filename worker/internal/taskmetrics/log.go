// SPDX-License-Identifier: Apache-2.0

package taskmetrics

import (
	"errors"

	"github.com/volley-batch/volley/internal/data/metrichistory"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/output"
	"github.com/volley-batch/volley/worker/selfreport"
)

// logMetrics finds metrics in the log of one attempt.
type logMetrics struct {
	store   *output.Store
	ref     output.Ref
	pattern *metrichistory.Pattern
	history metrichistory.History
	// scanners and offsets, in bytes, are by output.Stream.
	scanners [2]metrichistory.Scanner
	offsets  [2]int64
}

// streams has stdout last: a final value there counts for more than a progress bar on stderr.
var streams = [...]output.Stream{output.Stderr, output.Stdout}

var errEnoughRead = errors.New("enough read")

// newLogMetrics returns nil for a job without a pattern.
func newLogMetrics(m *volleyv1.Metric, store *output.Store, ref output.Ref) *logMetrics {
	if m.GetPattern() == "" {
		return nil
	}
	pattern, err := metrichistory.CompilePattern(m)
	if err != nil {
		return nil // the coordinator accepts no such job
	}
	l := &logMetrics{store: store, ref: ref, pattern: pattern, history: metrichistory.History{Main: m.GetName()}}
	for i := range l.scanners {
		l.scanners[i] = metrichistory.Scanner{Pattern: pattern, History: &l.history}
	}
	return l
}

// read scans what is new in the log. Until the task has ended that is at most maxLiveRead of each stream, so that
// it does not delay the values of other tasks.
func (l *logMetrics) read(ended bool) error {
	const maxLiveRead = 2 << 20
	if info, err := l.store.Lookup(l.ref); err != nil || !ended && info.Bytes == l.offsets {
		return err
	}
	r := l.store.NewReader()
	defer r.Close()
	for _, stream := range streams {
		from := l.offsets[stream]
		err := r.Read(l.ref, stream, from, func(b []byte, position int64) error {
			_, _ = l.scanners[stream].Write(b) // never fails
			l.offsets[stream] = position
			if !ended && position-from >= maxLiveRead {
				return errEnoughRead
			}
			return nil
		})
		if err != nil && !errors.Is(err, errEnoughRead) {
			return err
		}
		if ended {
			l.scanners[stream].EndLine()
		}
	}
	return nil
}

// finish reads the rest of the log, and adds its last values and its problems to the task's report.
func (l *logMetrics) finish(report *selfreport.Report) {
	if err := l.read(true); err != nil {
		report.Warn(metrichistory.PatternFinding("the log cannot be read: " + err.Error()))
	}
	results, remarks := metrichistory.PrintedResults(&l.history, l.scanners[:])
	for _, remark := range remarks {
		report.Warn(remark)
	}
	report.MergePrinted(results)
}
