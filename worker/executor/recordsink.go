// SPDX-License-Identifier: Apache-2.0

package executor

import volleyv1 "github.com/volley-batch/volley/proto/volley/v1"

// RecordSink takes what has become of the records of a map's tasks. The agent implements it.
type RecordSink interface {
	// ReportRecords is called by Task.ReportRecords.
	ReportRecords(r *volleyv1.RecordReport)
	// AfterSpooled is called by Task.AfterSpooled.
	AfterSpooled(f func())
}
