// SPDX-License-Identifier: Apache-2.0

package state

import (
	"testing"

	"github.com/volley-batch/volley/internal/job/reads"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TestReadsBesideOlderWorkers: a result without reads leaves a gap, whenever it comes, and snapshots keep the record.
func TestReadsBesideOlderWorkers(t *testing.T) {
	t.Parallel()
	for _, files := range [][]string{{"a", "b"}, {"", "b"}, {"a", ""}, {"", ""}} {
		s := New()
		apply := func(e *journalv1.Entry) { s = applyAndReread(t, s, e, nil, "") }
		hello := &volleyv1.Hello{NodeId: "n", Name: "n", Epoch: 1, Capacity: &volleyv1.Resources{CpuMilli: 2000}}
		spec := &volleyv1.JobSpec{Name: "j", Provenance: &volleyv1.Provenance{Tracking: &volleyv1.ReadTracking{}}}
		apply(&journalv1.Entry{Op: &journalv1.Entry_WorkerHello{WorkerHello: &journalv1.WorkerHello{Hello: hello}}})
		apply(&journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Size: 2, Array: true, Spec: spec}}})
		apply(&journalv1.Entry{Op: &journalv1.Entry_Grant{Grant: &journalv1.Grant{NodeId: "n", Job: 1, Attempt: 1, Parallel: 2, Runs: []uint64{0, 2}}}})
		recordReads(nil, s.Job(1), &volleyv1.LeaseReport{Saved: []uint64{0, 1}, Reads: &volleyv1.Reads{}})
		if s.Job(1).reads != nil {
			t.Fatal("a rescued checkpoint has begun a record without gaps")
		}
		observed := 0
		for i, file := range files {
			lr := &volleyv1.LeaseReport{LeaseId: 1, Finished: []uint64{uint64(i), 1}}
			if file != "" {
				lr.Reads = &volleyv1.Reads{Paths: []*volleyv1.PathUse{{Path: file, Uses: reads.Read}}}
				observed++
			}
			apply(&journalv1.Entry{Op: &journalv1.Entry_WorkerReport{WorkerReport: &journalv1.WorkerReport{
				NodeId: "n", Epoch: 1, Session: s.WorkerByNode("n").Session, Report: &volleyv1.Report{Seq: 1, Leases: []*volleyv1.LeaseReport{lr}},
			}}})
		}
		got := reads.MergeAll(ReadsOf(s.Job(1)))
		if len(got.GetPaths()) != observed || (got.GetGaps() == 0) != (observed == 2) {
			t.Errorf("%q: %v", files, got)
		}
	}
}
