// SPDX-License-Identifier: Apache-2.0

package notify

import (
	"cmp"
	"testing"
	"time"

	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestWaitingTasksAreNoProgress(t *testing.T) {
	t.Parallel()
	st := state.New()
	for _, e := range []*journalv1.Entry{
		{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Spec: &volleyv1.JobSpec{Name: "a"}, Size: 3, Array: true}}},
		{Op: &journalv1.Entry_WorkerHello{WorkerHello: &journalv1.WorkerHello{Hello: &volleyv1.Hello{NodeId: "n", Name: "a", Epoch: 1, Capacity: &volleyv1.Resources{CpuMilli: 8000}}}}},
		{Op: &journalv1.Entry_Grant{Grant: &journalv1.Grant{NodeId: "n", Job: 1, Attempt: 1, Parallel: 3, Runs: []uint64{0, 3}}}},
		{Op: &journalv1.Entry_WorkerReport{WorkerReport: &journalv1.WorkerReport{
			NodeId: "n", Epoch: 1, Session: 1, Report: &volleyv1.Report{Seq: 1, Leases: []*volleyv1.LeaseReport{{LeaseId: 1, Started: []uint64{0, 2}}}},
		}}},
	} {
		if _, _, err := st.Apply(e); err != nil {
			t.Fatal(err)
		}
	}
	for _, waitingSince := range []int64{0, 3000} {
		w := &watcher{
			cfg: &Config{AllWaitSince: func(*state.State, *state.Job) int64 { return waitingSince }},
			now: time.UnixMilli(9000), progress: map[uint64]progress{}, lastProgress: map[uint64]progress{1: {at: time.UnixMilli(1000)}},
		}
		if got := w.lastMove(st, st.Job(1)).UnixMilli(); got != cmp.Or(waitingSince, 9000) {
			t.Errorf("waiting since %d: it last moved at %d", waitingSince, got)
		}
	}
}

func TestSilentJobIsStuck(t *testing.T) {
	withLeader(t, func(l *leader) {
		l.silences = map[uint64]*volleyv1.Silence{1: {SilentMs: time.Minute.Milliseconds()}, 2: {SilentMs: time.Hour.Milliseconds()}}
		l.putReceiver(newReceiver("ops", "stuck"))
		l.submit(1)
		l.submit(1)
		<-time.After(5 * time.Minute) // of virtual time
		l.wantSubjects("ops", "Job 2 (a) is stuck")
	})
}
