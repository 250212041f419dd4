// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"errors"
	"testing"
	"time"

	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func paceEntry(pace *journalv1.JobPace) *journalv1.Entry {
	return &journalv1.Entry{Op: &journalv1.Entry_JobPace{JobPace: pace}}
}

func TestPaceResizesTheTasksThatRun(t *testing.T) {
	t.Parallel()
	c := newCluster(t, Options{})
	setPace := func(cpuMilli int64, concurrency uint64, wantUsed int64) {
		t.Helper()
		c.must(paceEntry(&journalv1.JobPace{Job: 1, CpuMilli: cpuMilli, Concurrency: concurrency}))
		restartFromSnapshot(t, c, state.FormatPaces)
		if used := c.st.WorkerByNode("a").Used.CPUMilli; used != wantUsed {
			t.Errorf("tasks of %d thousandths use %d, want %d", cpuMilli, used, wantUsed)
		}
	}
	c.node("a", 2)
	c.job(1000, &volleyv1.JobSpec{Resources: &volleyv1.Resources{AutoCpu: true}})
	c.want(false, "a: job 1 attempt 1 lease 1 parallel 2 [0 2]")
	setPace(10, 16, 20)
	c.want(true, "a: job 1 attempt 1 lease 1 parallel 16 [2 14]")
	c.job(1, nil) // what the paced job does not use is free for others
	c.want(true, "a: job 2 attempt 1 lease 2 parallel 1 [0 1]")
	c.finish("a", 2, 0, 1, time.Second)

	setPace(250, 16, 4000)
	c.finish("a", 1, 0, 7, time.Millisecond)
	c.want(true) // no backlog until its tasks fit again
	setPace(0, 0, 9000)
	c.finish("a", 1, 7, 9, time.Minute)
	c.want(true, "a: job 1 attempt 1 lease 3 parallel 2 [16 2]")
}

func TestOwnNumbersWinOverAPace(t *testing.T) {
	t.Parallel()
	c := newCluster(t, Options{})
	c.node("a", 2)
	c.job(100, &volleyv1.JobSpec{Concurrency: 5, Resources: &volleyv1.Resources{AutoCpu: true, MemoryBytes: 10}})
	c.must(paceEntry(&journalv1.JobPace{Job: 1, CpuMilli: 10, MemoryBytes: 3, Concurrency: 16}))
	c.want(false, "a: job 1 attempt 1 lease 1 parallel 5 [0 5]")
	if used := c.st.WorkerByNode("a").Used; used.Memory != 50 {
		t.Errorf("five tasks use %+v", used)
	}
	fixed := c.job(100, &volleyv1.JobSpec{Resources: &volleyv1.Resources{AutoCpu: true, CpuMilli: 500}})
	for _, pace := range []*journalv1.JobPace{
		{Job: fixed, CpuMilli: 10, Concurrency: 16},
		{Job: 1, CpuMilli: 10},
		{Job: 1, CpuMilli: -1, Concurrency: 16},
	} {
		if _, _, err := c.st.Apply(paceEntry(pace)); !errors.Is(err, state.ErrInvalid) {
			t.Errorf("%v: %v", pace, err)
		}
	}
}

func TestRetryOfAPacedJobDoesNotWaitForOtherTasks(t *testing.T) {
	t.Parallel()
	c := newCluster(t, Options{})
	c.node("a", 2)
	c.job(100, &volleyv1.JobSpec{Resources: &volleyv1.Resources{AutoCpu: true}, Retry: &volleyv1.Retry{Attempts: 2}})
	c.must(paceEntry(&journalv1.JobPace{Job: 1, CpuMilli: 10, Concurrency: 16}))
	c.want(false, "a: job 1 attempt 1 lease 1 parallel 16 [0 16]")
	c.must(&journalv1.Entry{Op: &journalv1.Entry_LeaseUses{LeaseUses: &journalv1.LeaseUses{
		NodeId: "a", Epoch: 1, Session: c.st.WorkerByNode("a").Session, Leases: []*volleyv1.LeaseUse{{LeaseId: 1, Slots: 12}},
	}}})
	c.report("a", &volleyv1.LeaseReport{LeaseId: 1, Finished: []uint64{0, 1}, DurationUs: []uint64{1e6}, ExitCode: []uint32{1}, Outcome: []uint32{uint32(volleyv1.Outcome_OUTCOME_FAILED)}})
	c.want(true, "a: job 1 attempt 2 lease 2 parallel 1 [0 1]")
}
