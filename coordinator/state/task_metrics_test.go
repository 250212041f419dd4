// SPDX-License-Identifier: Apache-2.0

package state

import (
	"strings"
	"testing"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TestHistoriesAndEarlyStops reads the state back from a snapshot after every entry.
func TestHistoriesAndEarlyStops(t *testing.T) {
	t.Parallel()
	s := New()
	apply := func(e *journalv1.Entry) {
		t.Helper()
		s = applyAndReread(t, s, e, nil, "")
	}
	grant := func(attempt uint32, runs ...uint64) {
		apply(&journalv1.Entry{Op: &journalv1.Entry_Grant{Grant: &journalv1.Grant{NodeId: "n", Job: 1, Attempt: attempt, Parallel: 4, Runs: runs}}})
	}
	report := func(lr *volleyv1.LeaseReport, updates ...*volleyv1.HistoryUpdate) {
		lr.Histories = updates
		apply(&journalv1.Entry{Op: &journalv1.Entry_WorkerReport{WorkerReport: &journalv1.WorkerReport{
			NodeId: "n", Epoch: 1, Session: s.WorkerByNode("n").Session, Report: &volleyv1.Report{Seq: 1, Leases: []*volleyv1.LeaseReport{lr}},
		}}})
	}
	wantHistory := func(job uint64, want string) {
		t.Helper()
		var parts []string
		for _, p := range HistoryOf(s.Job(job), 0) {
			parts = append(parts, string(p.Held)+strings.Repeat("#", int(p.Stored.Length)))
		}
		if got := strings.Join(parts, " "); got != want {
			t.Fatalf("history %q, want %q", got, want)
		}
	}
	submit := func(reuse ...*journalv1.Reuse) {
		apply(&journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Size: 3, Array: true, Reuse: reuse, ReusesDetails: true, Spec: &volleyv1.JobSpec{
			Name: "j", Metric: &volleyv1.Metric{Name: "loss"}, Stop: &volleyv1.StopRule{},
		}}}})
	}
	apply(&journalv1.Entry{Op: &journalv1.Entry_WorkerHello{WorkerHello: &journalv1.WorkerHello{Hello: &volleyv1.Hello{
		NodeId: "n", Name: "n", Epoch: 1, Capacity: &volleyv1.Resources{CpuMilli: 64_000}, KnowsFormat8: true,
	}}}})
	submit()
	grant(1, 0, 3)
	report(&volleyv1.LeaseReport{LeaseId: 1}, &volleyv1.HistoryUpdate{History: []byte("a"), Whole: true}, &volleyv1.HistoryUpdate{History: []byte("b")})
	report(&volleyv1.LeaseReport{LeaseId: 1, Preempted: []uint64{0, 1}})
	grant(2, 0, 1)
	for _, text := range []string{"c", "cd"} {
		report(&volleyv1.LeaseReport{LeaseId: 2}, &volleyv1.HistoryUpdate{History: []byte(text), Whole: true, Resumed: true})
	}
	report(&volleyv1.LeaseReport{LeaseId: 1}, &volleyv1.HistoryUpdate{History: []byte("late"), Whole: true})
	wantHistory(1, "ab cd")

	// Only the attempt that has ended moves to a blob.
	held, digest := s.Job(1).AppendHeld(nil, 1), make([]byte, 32)
	if len(held) != 1 {
		t.Fatal(held)
	}
	apply(&journalv1.Entry{Op: &journalv1.Entry_StoreOutputs{StoreOutputs: &journalv1.StoreOutputs{Digest: digest, Outputs: []uint64{1, 0, 0, 2, OutputSum(held[0].Output)}}}})

	// All are told to stop: 0 is killed, 1 is lost, and 2 has finished already.
	for i, lease := range []uint64{2, 1, 1} {
		apply(&journalv1.Entry{Op: &journalv1.Entry_StopEarly{StopEarly: &journalv1.StopEarly{LeaseId: lease, Index: uint64(i), Comparison: &volleyv1.EarlyStop{Value: 2}}}})
	}
	report(&volleyv1.LeaseReport{LeaseId: 2, Finished: []uint64{0, 1}, Metric: []float64{1}, Outcome: []uint32{uint32(volleyv1.Outcome_OUTCOME_KILLED)}})
	report(&volleyv1.LeaseReport{LeaseId: 1, Finished: []uint64{2, 1}, Metric: []float64{3}, Preempted: []uint64{1, 1}})
	submit(&journalv1.Reuse{FromJob: 1, Count: 3})
	for _, id := range []uint64{1, 2} {
		wantHistory(id, "## cd")
		j, blobs := s.Job(id), map[string]bool{}
		j.StoredIn(blobs)
		if !j.allSucceeded() || j.Counts().GetStopped() != 2 || j.Best().Index != 2 || !blobs[string(digest)] {
			t.Errorf("%v, with %d blobs", j.Proto(), len(blobs))
		}
		for i := range j.Size {
			if c := s.Task(j, i); (c.Stopped != nil) != (i < 2) || c.GetMetric() != float64(i+1) {
				t.Error(c)
			}
		}
	}

	// A result that was read again keeps its history, or has another, or none.
	for n, want := range []string{"## cd", "new", ""} {
		reread := &journalv1.RereadResult{Output: []byte(`{"a":1}`), Remark: "careful"}
		if n > 0 {
			reread.History = []byte(want)
		}
		submit(&journalv1.Reuse{FromJob: 2, Count: 1, Reread: reread})
		wantHistory(s.LastJob(), want)
		if c := s.Task(s.Job(s.LastJob()), 0); c.Output != `{"a":1}` || c.ReusedFrom != "1" || c.Attempts[len(c.Attempts)-1].Reason != "careful" || c.Stopped == nil {
			t.Error(c)
		}
	}
	wantHistory(2, "## cd")

	apply(&journalv1.Entry{Op: &journalv1.Entry_Rerun{Rerun: &journalv1.Rerun{Job: 1}}})
	grant(3, 0, 1)
	report(&volleyv1.LeaseReport{LeaseId: 3, Finished: []uint64{0, 1}, Outcome: []uint32{uint32(volleyv1.Outcome_OUTCOME_FAILED)}}, &volleyv1.HistoryUpdate{History: []byte("e"), Whole: true})
	wantHistory(1, "e")
	if c := s.Job(1).Counts(); c.GetStopped() != 0 || c.GetFailed() != 1 {
		t.Errorf("after a rerun: %v", c)
	}
}
