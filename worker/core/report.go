// SPDX-License-Identifier: Apache-2.0

package core

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/volley-batch/volley/internal/sys/clock"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// Report is one report from when it is cut until it is acknowledged.
type Report struct {
	seq     uint64
	message *volleyv1.Report // nil: evicted
	news    []*leaseNews     // whose memory the message uses
	ends    []leaseEnds
	bills   *volleyv1.BillReport
	// recordBytes is the rough size of its record reports.
	recordBytes int
	// firstSent is when it was first sent, in any session, since an acknowledgement may answer that send;
	// 0: never.
	firstSent clock.Moment
	// sent: the driver is done with the message in this session.
	sent bool
}

// leaseEnds are the indexes of a lease that the worker no longer holds once their report is
// acknowledged.
type leaseEnds struct {
	lease    uint64
	finished sharding.Set
	requeued sharding.Set // returned and preempted
	// recorded are the tasks whose records the report is about. They need not have ended.
	recorded sharding.Set
	// interrupted is LeaseReport.interrupted.
	interrupted []*volleyv1.InterruptedAttempt
}

// Seq returns the number of the report in this process.
func (r *Report) Seq() uint64 { return r.seq }

// Message returns the message to send; nil after Evict. It must not be changed, or used after NoteSent.
func (r *Report) Message() *volleyv1.Report { return r.message }

// Seal completes a report that Cut has returned. It touches only the report, so the driver can call it
// without its lock.
func (r *Report) Seal() {
	r.message = &volleyv1.Report{Seq: r.seq, Bills: r.bills, Leases: make([]*volleyv1.LeaseReport, len(r.news))}
	for i, n := range r.news {
		n.seal()
		r.message.Leases[i] = n.report
	}
	if err := r.readEnds(); err != nil {
		panic(fmt.Sprintf("worker: its own report is malformed: %v", err))
	}
}

// SetEncoded replaces the message by one that has only its encoding, which it keeps. Sending that is a copy, but its
// fields cannot be read. It is called after Seal, and before Enqueue.
func (r *Report) SetEncoded(encoded []byte) {
	r.message = &volleyv1.Report{}
	r.message.ProtoReflect().SetUnknown(encoded)
}

// Evict frees the message of a report that the driver can read back from its disk. It is called
// before Enqueue, or right after Restore.
func (r *Report) Evict() { r.message, r.news = nil, nil }

func (r *Report) readEnds() error {
	r.ends = make([]leaseEnds, len(r.message.GetLeases()))
	for i, l := range r.message.GetLeases() {
		e := &r.ends[i]
		e.lease = l.GetLeaseId()
		e.interrupted = l.GetInterrupted()
		r.recordBytes += addRecordTasks(&e.recorded, l)
		if err := errors.Join(e.finished.AddPacked(l.GetFinished()), e.requeued.AddPacked(l.GetReturned()), e.requeued.AddPacked(l.GetPreempted())); err != nil {
			return fmt.Errorf("lease %d: %w", e.lease, err)
		}
	}
	return nil
}

// NoExitCode is the value that the coordinator reads as "no exit code".
const NoExitCode = 1<<16 - 1

// AsFailed returns the message to send for an evicted report that cannot be read back: its finished tasks
// fail with reason, and the others are queued again.
func (r *Report) AsFailed(reason string, now time.Time) *volleyv1.Report {
	m := &volleyv1.Report{Seq: r.seq, Bills: r.bills}
	failure := &Result{Outcome: volleyv1.Outcome_OUTCOME_FAILED, ExitCode: NoExitCode, StartedAt: now, Reason: reason}
	for i := range r.ends {
		e := &r.ends[i]
		n := leaseNews{report: &volleyv1.LeaseReport{LeaseId: e.lease, Preempted: e.requeued.AppendPacked(nil)}}
		failed := e.recorded.Clone() // their rows are lost, so they must not succeed later
		failed.Subtract(&e.requeued)
		failed.Union(&e.finished)
		for run := range failed.Ranges() {
			n.addResult(run.First, run.Count, failure, false)
		}
		m.Leases = append(m.Leases, n.report)
	}
	return m
}

// DropStarted removes the started tasks from a report of an earlier process. The next Hello lists those
// that are still running.
func DropStarted(m *volleyv1.Report) {
	m.Leases = slices.DeleteFunc(m.Leases, func(l *volleyv1.LeaseReport) bool {
		l.Started = nil
		return len(l.GetFinished())+len(l.GetReturned())+len(l.GetPreempted())+len(l.GetSaved())+len(l.GetRecords()) == 0
	})
}
