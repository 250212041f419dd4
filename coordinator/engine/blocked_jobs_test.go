// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"testing"
	"time"

	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestBlockedJobsAreCancelled(t *testing.T) {
	t.Parallel()
	s := state.New()
	apply := func(e *journalv1.Entry) error {
		if _, _, err := s.Apply(e); err != nil {
			t.Fatal(err)
		}
		return nil
	}
	submit := func(queue string, cpus int64) {
		spec := &volleyv1.JobSpec{Name: "j", Queue: queue, Resources: &volleyv1.Resources{CpuMilli: cpus * 1000}}
		_ = apply(&journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Size: 1, Spec: spec}}})
	}
	var timers blockTimers
	wantEnded := func(at time.Duration, jobs int) {
		t.Helper()
		if timers.tick(s, apply, at); len(s.EndedJobs()) != jobs {
			t.Fatalf("after %v the jobs %v have ended, want %d", at, s.EndedJobs(), jobs)
		}
	}
	_ = apply(&journalv1.Entry{Op: &journalv1.Entry_QueuePut{QueuePut: &journalv1.QueuePut{Queue: &volleyv1.Queue{Name: "q", BlockedTimeouts: []*volleyv1.BlockedTimeout{
		{Cause: volleyv1.BlockCause_BLOCK_CAUSE_NO_NODES, AfterMs: 60_000}, {Cause: volleyv1.BlockCause_BLOCK_CAUSE_NODE_SIZE, AfterMs: 10_000},
	}}}}})
	submit("q", 8)
	submit("q", 1)
	submit("other", 8)
	wantEnded(0, 0)
	wantEnded(59*time.Second, 0)

	// Job 1 has another cause now, and job 2 none.
	_ = apply(&journalv1.Entry{Op: &journalv1.Entry_WorkerHello{WorkerHello: &journalv1.WorkerHello{Hello: &volleyv1.Hello{
		NodeId: "a", Name: "a", Epoch: 1, Capacity: &volleyv1.Resources{CpuMilli: 2000},
	}}}})
	wantEnded(60*time.Second, 0)
	submit("q", 8)
	wantEnded(69*time.Second, 0)
	wantEnded(70*time.Second, 1)
	wantEnded(79*time.Second, 2)
	wantEnded(time.Hour, 2)
	for _, id := range []uint64{1, 4} {
		if got := s.Job(id).Proto().GetStatusReason(); got != "Canceled by JobStateTimeLimit action due to reason: MISCONFIGURATION:JOB_RESOURCE_REQUIREMENT" {
			t.Errorf("job %d: %q", id, got)
		}
	}
}
