// SPDX-License-Identifier: Apache-2.0

package worker

import volleyv1 "github.com/volley-batch/volley/proto/volley/v1"

// adoptionSink takes the records of a task that ended while no agent ran. It is used under the state lock,
// before anything is sent, so it never waits.
type adoptionSink struct {
	sched *scheduler
	lease *lease
}

// ReportRecords implements executor.RecordSink.
func (a adoptionSink) ReportRecords(r *volleyv1.RecordReport) {
	a.sched.core.AdoptRecords(a.lease.ID(), r)
}

// AfterSpooled implements executor.RecordSink.
func (a adoptionSink) AfterSpooled(f func()) { a.sched.afterSpooled = append(a.sched.afterSpooled, f) }
