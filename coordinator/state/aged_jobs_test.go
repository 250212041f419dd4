// SPDX-License-Identifier: Apache-2.0

package state

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/testing/protocmp"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const agedByTime = journalv1.AgeingBound_AGEING_BOUND_AGE

func purgeEntry(op *journalv1.Purge) *journalv1.Entry {
	return &journalv1.Entry{TimeMs: 5000, Op: &journalv1.Entry_Purge{Purge: op}}
}

func addCancelledJob(t *testing.T, s *State, spec *volleyv1.JobSpec) uint64 {
	t.Helper()
	id := mustApplyEntry(t, s, &journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Size: 1, User: "ann", Spec: spec}}}).Job
	mustApplyEntry(t, s, &journalv1.Entry{Op: &journalv1.Entry_Cancel{Cancel: &journalv1.Cancel{Job: id}}})
	return id
}

func TestAgedJobsAreRemembered(t *testing.T) {
	t.Parallel()
	s := New()
	for _, name := range []string{"by a release", "deleted", "plot"} {
		addCancelledJob(t, s, &volleyv1.JobSpec{Name: name})
	}
	addCancelledJob(t, s, &volleyv1.JobSpec{Name: "train", Metric: &volleyv1.Metric{Name: "loss"}})
	mustApplyEntry(t, s, purgeEntry(&journalv1.Purge{Jobs: []uint64{1}}))
	mustApplyEntry(t, s, purgeEntry(&journalv1.Purge{Jobs: []uint64{2}, Delete: true}))
	if s.Format() >= FormatAgedJobs {
		t.Errorf("the entries of a release have raised the format to %d", s.Format())
	}
	if _, _, err := s.Apply(purgeEntry(&journalv1.Purge{Jobs: []uint64{3, 9}, Bound: agedByTime})); !errors.Is(err, ErrConflict) {
		t.Errorf("the purge of an unknown job: %v", err)
	}
	mustApplyEntry(t, s, purgeEntry(&journalv1.Purge{Jobs: []uint64{3, 4, 3}, Bound: agedByTime}))

	var snapshot bytes.Buffer
	if err := s.Freeze().Write(&snapshot); err != nil {
		t.Fatal(err)
	}
	restored, err := Read(&snapshot)
	if err != nil {
		t.Fatal(err)
	}
	want := []*journalv1.AgedJob{
		{Id: 4, Name: "train", User: "ann", AgedAt: 5000, Bound: agedByTime, Experiment: true},
		{Id: 3, Name: "plot", User: "ann", AgedAt: 5000, Bound: agedByTime},
	}
	for _, st := range []*State{s, restored} {
		if diff := cmp.Diff(want, slices.Collect(st.AgedJobs().All()), protocmp.Transform()); diff != "" {
			t.Error(diff)
		}
		if st.Format() != FormatAgedJobs {
			t.Errorf("the format is %d", st.Format())
		}
	}
}

func TestAgedJobsAreBounded(t *testing.T) {
	t.Parallel()
	var aged AgedJobs
	aged.add(&journalv1.AgedJob{Id: 1, Experiment: true})
	if aged.IsFull() {
		t.Error("it is full with one job")
	}
	for i := range uint64(2 * maxAgedJobs) {
		aged.add(&journalv1.AgedJob{Id: 2 + i})
	}
	all := slices.Collect(aged.All())
	if len(all) != 1+maxAgedJobs || !aged.IsFull() {
		t.Fatalf("it has %d jobs, and IsFull is %v", len(all), aged.IsFull())
	}
	if all[0].GetId() != 1 || all[1].GetId() != 2+maxAgedJobs {
		t.Errorf("the first are %v, want the experiment and the oldest of the newer half", all[:2])
	}
}
