// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"bytes"
	"cmp"
	"testing"

	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestScheduleTracksAttemptsAfterAnUpgrade(t *testing.T) {
	t.Parallel()
	r, key := newRig(t, Options{}), state.ScheduleKey{Name: "s"}
	upgraded := r.core.journal
	r.core.journal = older{upgraded, state.FormatAttempts - 1}
	do := func(e *journalv1.Entry) {
		r.core.Do(r.wall(), e, func(_ state.Result, err error) {
			if err := cmp.Or(err, r.core.State().CheckInvariants()); err != nil {
				t.Errorf("%v: %v", e, err)
			}
		})
		r.pump()
		r.commit()
	}
	cancel := func(job uint64) {
		do(&journalv1.Entry{Op: &journalv1.Entry_Cancel{Cancel: &journalv1.Cancel{Job: job}}})
	}
	rerun := func(job uint64) {
		do(&journalv1.Entry{Op: &journalv1.Entry_Rerun{Rerun: &journalv1.Rerun{Job: job, IsAttempt: true}}})
	}
	schedule := &volleyv1.Schedule{Name: "s", Spec: &volleyv1.JobSpec{Overrides: &volleyv1.Overrides{}}}
	do(&journalv1.Entry{Op: &journalv1.Entry_SchedulePut{SchedulePut: &volleyv1.ScheduleStatus{Schedule: schedule, TracksAttempts: true}}})
	for i, day := range []string{"2020-01-03", "2020-01-01", "2020-01-02"} {
		s := r.core.State().Schedules().Get(key)
		run := &volleyv1.ScheduleRun{Day: day, Time: 9, StandsFor: 5, Cause: volleyv1.RunCause_RUN_CAUSE_MANUAL}
		do(&journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{
			Size: 1, Spec: &volleyv1.JobSpec{Name: "s", Firing: state.FiringOfRun(s, run)},
			Firing: &journalv1.ScheduleChange{Name: "s", Revision: s.GetRevision(), Runs: []*volleyv1.ScheduleRun{run}, TracksAttempts: true},
		}}})
		cancel(uint64(i + 1))
	}
	rerun(2)
	if st := r.core.State(); st.Format() >= state.FormatAttempts || st.Schedules().Get(key).GetTracksAttempts() {
		t.Fatalf("before the upgrade, the state has format %d", st.Format())
	}

	r.core.journal = upgraded
	rerun(3)
	var snapshot bytes.Buffer
	writeErr := r.core.State().Freeze().Write(&snapshot)
	restored, err := state.Read(&snapshot)
	if err := cmp.Or(writeErr, err); err != nil {
		t.Fatal(err)
	}
	if j := restored.Job(3); state.RunAwaitedBy(restored, j).GetJob() != 2 || j.Ready() != 0 {
		t.Errorf("job 3 does not wait for the rerun from before the upgrade: %v", restored.Schedules().Get(key))
	}
	cancel(2)
	if r.core.State().Job(3).Ready() != 1 {
		t.Error("job 3 was not released")
	}
	if spared := findNewestRuns(r.core.State()); !spared[1] {
		t.Errorf("the run of the latest day would age: %v are spared", spared)
	}
}
