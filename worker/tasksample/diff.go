// SPDX-License-Identifier: Apache-2.0

package tasksample

import (
	"maps"
	"math"
	"slices"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/gpu"
)

const (
	// maxRows limits the tasks in one message, and with that a node's traffic to about a kilobyte per second,
	// beside what the tasks report.
	maxRows = 40
	// validFor is how long the coordinator shows the figures of a task. They are sent again after half
	// of that, if there is room.
	validFor = time.Minute
)

// Diff remembers what one session has sent. The zero value has sent nothing.
type Diff struct {
	sent map[gpu.Key]*sentSample
}

type sentSample struct {
	figures
	at      time.Time // zero: never sent
	running bool      // the task is in the current samples
}

// next returns a message with the tasks that are due, preferring those that have waited longest; nil: none
// is due.
func (d *Diff) next(samples []sample, now time.Time) *volleyv1.TaskSamples {
	if d.sent == nil {
		d.sent = make(map[gpu.Key]*sentSample)
	}
	for _, s := range d.sent {
		s.running = false
	}
	type row struct {
		*sample
		sent *sentSample
	}
	var due []row
	for i := range samples {
		s := &samples[i]
		sent := d.sent[s.key]
		if sent == nil {
			sent = &sentSample{}
			d.sent[s.key] = sent
		}
		sent.running = true
		if sent.at.IsZero() || now.Sub(sent.at) >= validFor/2 || sent.differsVisibly(&s.figures) {
			due = append(due, row{s, sent})
		}
	}
	maps.DeleteFunc(d.sent, func(_ gpu.Key, s *sentSample) bool { return !s.running })
	if len(due) == 0 {
		return nil
	}
	slices.SortStableFunc(due, func(a, b row) int { return a.sent.at.Compare(b.sent.at) })
	due = due[:min(len(due), maxRows)]
	slices.SortFunc(due, func(a, b row) int { return compareKeys(a.key, b.key) })
	m := &volleyv1.TaskSamples{KeepMs: uint32(validFor.Milliseconds())}
	for n, r := range due {
		r.sent.figures, r.sent.at = r.figures, now
		m.LeaseId = append(m.LeaseId, r.key.Lease)
		m.Index = append(m.Index, r.key.Index)
		m.CpuMilli = appendSparse(m.CpuMilli, n, r.cpuMilli)
		m.MemoryMib = appendSparse(m.MemoryMib, n, r.memoryMiB)
		m.GpuUtilizationMilli = appendSparse(m.GpuUtilizationMilli, n, r.gpuMilli)
		m.GpuMemoryMib = appendSparse(m.GpuMemoryMib, n, r.gpuMiB)
		m.SavedAt = appendSparse(m.SavedAt, n, r.savedAt)
		m.UnsavedMib = appendSparse(m.UnsavedMib, n, r.unsavedMiB)
		m.SaveSeconds = appendSparse(m.SaveSeconds, n, r.saveSeconds)
		m.StoreTrouble = appendSparse(m.StoreTrouble, n, uint64(r.storeTrouble))
	}
	if slices.ContainsFunc(due, func(r row) bool { return r.interim != InterimResult{} }) {
		for _, r := range due {
			m.InterimResult = append(m.InterimResult, r.interim.proto())
		}
	}
	return m
}

// appendSparse appends row number n to a column that stays empty while all its rows are 0.
func appendSparse(column []uint32, n int, v uint64) []uint32 {
	if v == 0 && len(column) == 0 {
		return column
	}
	return append(append(column, make([]uint32, n-len(column))...), uint32(min(v, math.MaxUint32)))
}
