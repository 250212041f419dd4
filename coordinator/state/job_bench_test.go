// SPDX-License-Identifier: Apache-2.0

package state

import (
	"testing"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// BenchmarkSeparateJob is the life of a job with one task: submit, grant, result and purge.
func BenchmarkSeparateJob(b *testing.B) {
	s := New()
	mustApplyEntry(b, s, usageMark())
	mustApplyEntry(b, s, &journalv1.Entry{Op: &journalv1.Entry_WorkerHello{WorkerHello: &journalv1.WorkerHello{Hello: &volleyv1.Hello{
		NodeId: "n", Name: "n", Epoch: 1, Capacity: &volleyv1.Resources{CpuMilli: 2000},
	}}}})
	b.ReportAllocs()
	for b.Loop() {
		id := mustApplyEntry(b, s, &journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Size: 1, Tally: true, Spec: &volleyv1.JobSpec{Name: "j"}}}}).Job
		r := mustApplyEntry(b, s, &journalv1.Entry{Op: &journalv1.Entry_Grant{Grant: &journalv1.Grant{NodeId: "n", Job: id, Attempt: 1, Parallel: 1, Runs: []uint64{0, 1}}}})
		mustApplyEntry(b, s, &journalv1.Entry{Op: &journalv1.Entry_WorkerReport{WorkerReport: &journalv1.WorkerReport{
			NodeId: "n", Epoch: 1, Session: 1, Report: &volleyv1.Report{Seq: id, Leases: []*volleyv1.LeaseReport{{LeaseId: r.Lease, Finished: []uint64{0, 1}, StartMs: []int64{1}}}},
		}}})
		mustApplyEntry(b, s, &journalv1.Entry{Op: &journalv1.Entry_Purge{Purge: &journalv1.Purge{Jobs: []uint64{id}}}})
	}
}
