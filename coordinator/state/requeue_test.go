// SPDX-License-Identifier: Apache-2.0

package state

import (
	"testing"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TestRequeuedTooOften: a task that asks for its next attempt each time comes to an end,
// and may begin anew after a rerun.
func TestRequeuedTooOften(t *testing.T) {
	t.Parallel()
	s := New()
	apply := func(e *journalv1.Entry) {
		t.Helper()
		e.TimeMs = s.Now() + 1000
		if _, _, err := s.Apply(e); err != nil {
			t.Fatal(err)
		}
	}
	apply(&journalv1.Entry{Op: &journalv1.Entry_WorkerHello{WorkerHello: &journalv1.WorkerHello{Hello: &volleyv1.Hello{
		NodeId: "n1", Name: "n1", Epoch: 1, Number: 1, Capacity: &volleyv1.Resources{CpuMilli: 1000},
	}}}})
	apply(&journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Size: 1, Spec: &volleyv1.JobSpec{Name: "a"}}}})
	attempt := uint32(0)
	run := func() *volleyv1.Child {
		attempt++
		apply(&journalv1.Entry{Op: &journalv1.Entry_Grant{Grant: &journalv1.Grant{NodeId: "n1", Job: 1, Attempt: attempt, Parallel: 1, Runs: []uint64{0, 1}}}})
		apply(requeuedReport(uint64(attempt), uint64(attempt)))
		return s.Task(s.Job(1), 0)
	}
	for range 2 {
		for range maxRequeued {
			if c := run(); c.GetState() != volleyv1.JobState_JOB_STATE_RUNNABLE {
				t.Fatalf("attempt %d: %v", attempt, c.GetState())
			}
		}
		c := run()
		if last := c.GetAttempts()[attempt-1]; c.GetState() != volleyv1.JobState_JOB_STATE_FAILED || last.GetStatusReason() != reasonExited || last.GetReason() == "" {
			t.Fatalf("attempt %d: %v, %v", attempt, c.GetState(), last)
		}
		apply(&journalv1.Entry{Op: &journalv1.Entry_Rerun{Rerun: &journalv1.Rerun{Job: 1}}})
	}
	if err := s.CheckInvariants(); err != nil {
		t.Error(err)
	}
}

// requeuedReport is of the first task of a lease of n1, which asks to be queued again.
func requeuedReport(lease, seq uint64) *journalv1.Entry {
	return &journalv1.Entry{Op: &journalv1.Entry_WorkerReport{WorkerReport: &journalv1.WorkerReport{NodeId: "n1", Epoch: 1, Session: 1, Report: &volleyv1.Report{
		Seq: seq, Leases: []*volleyv1.LeaseReport{{
			LeaseId: lease, Finished: []uint64{0, 1}, Outcome: []uint32{uint32(volleyv1.Outcome_OUTCOME_REQUEUED)}, ExitCode: []uint32{85},
		}},
	}}}}
}
