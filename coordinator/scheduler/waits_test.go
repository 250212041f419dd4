// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"bytes"
	"testing"
	"time"

	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// restartFromSnapshot replaces the state with what its snapshot has, and checks both.
func restartFromSnapshot(t *testing.T, c *cluster, format uint32) {
	t.Helper()
	var b bytes.Buffer
	if err := c.st.Freeze().Write(&b); err != nil {
		t.Fatal(err)
	}
	restored, err := state.Read(&b)
	if err != nil {
		t.Fatal(err)
	}
	for _, st := range []*state.State{c.st, restored} {
		if err := st.CheckInvariants(); err != nil || st.Format() != format {
			t.Fatalf("format %d: %v", st.Format(), err)
		}
	}
	c.st = restored
}

func TestWaitingTasksLendOnlyTheirCPUs(t *testing.T) {
	t.Parallel()
	c := newCluster(t, Options{})
	lend := func(lease uint64, tasks uint32, holdsJobBack bool) {
		c.must(&journalv1.Entry{Op: &journalv1.Entry_LeaseUses{LeaseUses: &journalv1.LeaseUses{
			NodeId: "a", Epoch: 1, Session: c.st.WorkerByNode("a").Session, CpuLoans: []*volleyv1.CpuLoan{{LeaseId: lease, Tasks: tasks, HoldsJobBack: holdsJobBack}},
		}}})
		restartFromSnapshot(t, c, state.FormatWaits)
	}
	c.node("a", 2)
	c.job(100, &volleyv1.JobSpec{Resources: &volleyv1.Resources{CpuMilli: 1000, MemoryBytes: 10}})
	c.want(false, "a: job 1 attempt 1 lease 1 parallel 2 [0 2]")
	c.report("a", &volleyv1.LeaseReport{LeaseId: 1, Started: []uint64{0, 2}})
	lend(1, 2, false)
	c.want(true, "a: job 1 attempt 1 lease 2 parallel 2 [2 2]")
	c.report("a", &volleyv1.LeaseReport{LeaseId: 2, Started: []uint64{2, 2}})
	lend(2, 2, true)
	if used := c.st.WorkerByNode("a").Used; used.CPUMilli != 0 || used.Memory != 40 {
		t.Errorf("four waiting tasks use %+v", used)
	}
	c.job(2, nil)
	c.want(true, "a: job 2 attempt 1 lease 3 parallel 2 [0 2]")

	lend(1, 0, false)
	c.finish("a", 2, 2, 2, time.Second) // before the end of its loan was reported
	c.finish("a", 3, 0, 2, time.Second)
	c.want(true)
	c.finish("a", 1, 0, 2, time.Second)
	c.want(true, "a: job 1 attempt 1 lease 4 parallel 2 [4 2]")
}

func TestPostponedTasksWaitWithoutANode(t *testing.T) {
	t.Parallel()
	c := newCluster(t, Options{})
	c.node("a", 3)
	job := c.job(4, nil)
	c.want(false, "a: job 1 attempt 1 lease 1 parallel 3 [0 3]")
	pause := &volleyv1.Pause{Limit: "web", Key: "example.com", Until: 1}
	report := &volleyv1.LeaseReport{
		LeaseId: 1, Finished: []uint64{0, 1}, Outcome: []uint32{uint32(volleyv1.Outcome_OUTCOME_POSTPONED)}, DurationUs: []uint64{1e6}, Returned: []uint64{1, 2},
		Postponed: []*volleyv1.PostponedTasks{{Runs: []uint64{0, 4}, Pause: pause}}, // the last is not of this lease
	}
	c.report("a", report)
	c.must(&journalv1.Entry{Op: &journalv1.Entry_Cancel{Cancel: &journalv1.Cancel{Job: job, Index: new(uint64(2))}}})
	resume := func(p *volleyv1.Pause) {
		c.must(&journalv1.Entry{Op: &journalv1.Entry_ResumePostponed{ResumePostponed: &journalv1.ResumePostponed{Job: job, Pauses: []*volleyv1.Pause{p}}}})
		restartFromSnapshot(t, c, state.FormatWaits)
	}
	resume(&volleyv1.Pause{Limit: "web", Key: "example.org"})
	c.want(true, "a: job 1 attempt 1 lease 2 parallel 1 [3 1]")
	if got := Explain(c.st, c.st.Job(job), new(uint64(1))).GetReason(); got != "task 1:1 is postponed" {
		t.Error(got)
	}
	resume(pause)
	c.report("a", report) // repeated
	c.want(true, "a: job 1 attempt 2 lease 3 parallel 1 [0 1]", "a: job 1 attempt 1 lease 2 parallel 2 [1 1]")
}

func TestLeaseThatAwaitsABudgetKeepsNoRoom(t *testing.T) {
	t.Parallel()
	c := newCluster(t, Options{})
	report := func(awaitsBudget bool) {
		c.must(&journalv1.Entry{Op: &journalv1.Entry_LeaseUses{LeaseUses: &journalv1.LeaseUses{
			NodeId: "a", Epoch: 1, Session: c.st.WorkerByNode("a").Session, Leases: []*volleyv1.LeaseUse{{LeaseId: 1, AwaitsBudget: awaitsBudget}},
		}}})
		restartFromSnapshot(t, c, state.FormatBudgetWaits)
	}
	c.node("a", 1)
	c.job(9, nil)
	c.want(false, "a: job 1 attempt 1 lease 1 parallel 1 [0 1]")
	report(true)
	c.job(2, nil)
	c.want(true, "a: job 2 attempt 1 lease 2 parallel 1 [0 1]")
	report(false)
	if got := c.st.Lease(1).Charged(); got != 1 {
		t.Errorf("after the wait, it has room for %d tasks", got)
	}
}
