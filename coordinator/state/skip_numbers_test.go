// SPDX-License-Identifier: Apache-2.0

package state

import (
	"testing"
	"time"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestNumbersAfterRestore(t *testing.T) {
	t.Parallel()
	restoreAt := func(s *State, now time.Time) *State {
		batch := BatchAfterRestore(now)
		if err := s.Replay(batch.GetEntries()[0], batch.GetVersion()); err != nil {
			t.Fatal(err)
		}
		return s
	}
	now := time.Date(2057, 1, 1, 0, 0, 0, 0, time.UTC)
	first, second := restoreAt(New(), now), restoreAt(New(), now.Add(time.Minute))
	if jobs, leases := second.LastJob()-first.LastJob(), second.LastLease()-first.LastLease(); jobs != 60e3 || leases != 60e6 {
		t.Errorf("two restores of one backup within a minute leave room for %d jobs and %d leases", jobs, leases)
	}
	last := second.LastJob()
	if last >= 1e12 {
		t.Errorf("job %d does not fit an id of AWS Batch", last)
	}
	restoreAt(second, time.Unix(0, 0))
	if second.LastJob() != last {
		t.Errorf("a clock that is behind has set the last job from %d to %d", last, second.LastJob())
	}
	if _, _, err := second.Apply(&journalv1.Entry{Op: &journalv1.Entry_SkipNumbers{SkipNumbers: &journalv1.SkipNumbers{NextJob: 1 << 63}}}); err == nil {
		t.Error("a number that no set of jobs holds was accepted")
	}
}

func TestLeaseOfBackupGetsNoMoreTasks(t *testing.T) {
	t.Parallel()
	s := New()
	for _, e := range []*journalv1.Entry{
		{Op: &journalv1.Entry_WorkerHello{WorkerHello: &journalv1.WorkerHello{Hello: &volleyv1.Hello{NodeId: "w", Epoch: 1, Capacity: &volleyv1.Resources{CpuMilli: 4000}}}}},
		{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Spec: &volleyv1.JobSpec{Name: "a", Run: "true"}, Size: 4, Array: true}}},
		{Op: &journalv1.Entry_Grant{Grant: &journalv1.Grant{NodeId: "w", Job: 1, Attempt: 1, Parallel: 1, Runs: []uint64{0, 1}}}},
		BatchAfterRestore(time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)).GetEntries()[0],
	} {
		if _, _, err := s.Apply(e); err != nil {
			t.Fatal(err)
		}
	}
	if s.Job(1).MayExtend(s.Lease(1)) {
		t.Error("the lease may get tasks that its worker has run under it since the backup")
	}
	if err := s.CheckInvariants(); err != nil {
		t.Error(err)
	}
}
