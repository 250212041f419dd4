// SPDX-License-Identifier: Apache-2.0

package core

import (
	"github.com/volley-batch/volley/internal/data/rows"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// Limits of the bytes of record reports from which tasks should wait; see Core.HasRoomForRecords.
const (
	// maxUncutRecords bounds what is only in memory, if the disk is slower than the tasks.
	maxUncutRecords = 8 << 20
	// maxUnackedRecords bounds how far the coordinator may be behind. Without a session there is no limit:
	// tasks go on, and their reports wait on the disk.
	maxUnackedRecords = 16 << 20
)

// SplitRecords divides a record report into parts whose rows have at most maxReportBytes, or are one row.
// Only the last part names records as done or failed, so none counts before its row has arrived.
func SplitRecords(r *volleyv1.RecordReport) []*volleyv1.RecordReport {
	var parts []*volleyv1.RecordReport
	for len(r.GetRows()) > maxReportBytes {
		n := wholeRows(r.GetRows())
		if n == len(r.GetRows()) {
			break
		}
		parts = append(parts, &volleyv1.RecordReport{Index: r.GetIndex(), Tasks: r.GetTasks(), Rows: r.Rows[:n:n]})
		r.Rows = r.Rows[n:]
	}
	return append(parts, r)
}

// wholeRows returns the length of the first entries that fit into maxReportBytes, and at least of one.
func wholeRows(b []byte) (n int) {
	for n < len(b) {
		_, rest, err := rows.Cut(b[n:])
		if err != nil {
			return len(b) // the coordinator refuses them
		}
		end := len(b) - len(rest)
		if end > maxReportBytes && n > 0 {
			break
		}
		n = end
	}
	return n
}

// recordsSize is the rough size of an encoded record report.
func recordsSize(r *volleyv1.RecordReport) int {
	return 16 + len(r.GetRows()) + 4*(len(r.GetDone())+len(r.GetFailed()))
}

// addRecordTasks adds the tasks that the record reports of a lease are about, and returns their rough size.
func addRecordTasks(tasks *sharding.Set, l *volleyv1.LeaseReport) (size int) {
	for _, r := range l.GetRecords() {
		tasks.AddRange(r.GetIndex(), max(r.GetTasks(), 1))
		size += recordsSize(r)
	}
	return size
}
