// SPDX-License-Identifier: Apache-2.0

package state

import (
	"slices"
	"testing"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestRetriesWaitForAFirstSuccess(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name   string
		renews bool
		bad    []uint64
		want   []uint64 // the order of the attempts
	}{
		{"without renewAnswers", false, []uint64{0}, []uint64{0, 0, 1, 2, 3, 4}},
		{"the first task fails", true, []uint64{0}, []uint64{0, 1, 0, 2, 3, 4}},
		{"a later task fails", true, []uint64{1}, []uint64{0, 1, 1, 2, 3, 4}},
		{"all fail", true, []uint64{0, 1, 2, 3, 4}, []uint64{0, 1, 2, 3, 0, 4, 1, 2, 3, 4}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			st := New()
			apply := func(entry *journalv1.Entry) { mustApply(t, st, entry) }
			apply(recordsHello())
			spec := &volleyv1.JobSpec{Name: "ask", Retry: &volleyv1.Retry{Attempts: 2}, RenewsAnswers: tc.renews}
			apply(&journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Size: 5, Array: true, Spec: spec}}})
			var got []uint64
			for st.Job(1).Ready() > 0 && len(got) <= len(tc.want) {
				runs, attempt := st.Job(1).NextReady(1)
				task := runs[0].First
				got = append(got, task)
				apply(recordsGrant(1, []uint64{task, 1}, attempt))
				report := &volleyv1.LeaseReport{LeaseId: st.LastLease(), Finished: []uint64{task, 1}}
				if slices.Contains(tc.bad, task) {
					report.Outcome = []uint32{uint32(volleyv1.Outcome_OUTCOME_FAILED)}
				}
				apply(recordsReport(report))
			}
			if !slices.Equal(got, tc.want) {
				t.Errorf("got %v, want %v", got, tc.want)
			}
		})
	}
}

// The tasks are granted from the last to the first, so a retry is never at the front of the ready ones.
func TestRetriesWaitInAnyOrder(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name      string
		renews    bool
		bad, want []uint64
	}{
		{"without renewAnswers", false, []uint64{4}, []uint64{4, 4, 3, 2, 1, 0}},
		{"the first task fails", true, []uint64{4}, []uint64{4, 3, 4, 2, 1, 0}},
		{"all fail", true, []uint64{0, 1, 2, 3, 4}, []uint64{4, 3, 2, 1, 4, 0, 3, 2, 1, 0}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			st := New()
			apply := func(entry *journalv1.Entry) { mustApply(t, st, entry) }
			apply(recordsHello())
			spec := &volleyv1.JobSpec{Name: "ask", Retry: &volleyv1.Retry{Attempts: 2}, RenewsAnswers: tc.renews}
			apply(&journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Size: 5, Array: true, Spec: spec}}})
			var got []uint64
			for st.Job(1).Ready() > 0 && len(got) <= len(tc.want) {
				task := slices.Max(slices.Collect(ListGrantableInAnyOrder(st.Job(1)).All()))
				got = append(got, task)
				apply(recordsGrant(1, []uint64{task, 1}, st.Job(1).NextAttemptOf(task)))
				report := &volleyv1.LeaseReport{LeaseId: st.LastLease(), Finished: []uint64{task, 1}}
				if slices.Contains(tc.bad, task) {
					report.Outcome = []uint32{uint32(volleyv1.Outcome_OUTCOME_FAILED)}
				}
				apply(recordsReport(report))
			}
			if !slices.Equal(got, tc.want) {
				t.Errorf("got %v, want %v", got, tc.want)
			}
		})
	}
}
