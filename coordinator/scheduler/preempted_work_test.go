// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"testing"
	"time"

	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TestPreemptedAttemptsAreNoDurations: they say nothing of how long a task takes, and the job says for whom
// they were stopped.
func TestPreemptedAttemptsAreNoDurations(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		spec      *volleyv1.JobSpec
		preempted uint64
	}{
		"array":      {nil, 2},
		"multi-node": {onNodes(&volleyv1.JobSpec{}), 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newPreemptCluster(t)
			c.node("a", 1)
			c.node("c", 1)
			job := c.submit("bob", "", 2, tt.spec)
			c.run(8 * time.Second)
			c.submit("ann", "urgent", 2, nil)
			c.run(0)
			c.changeLeader() // while they are being stopped
			c.obeyAll()
			c.changeLeader()
			j := c.st.Job(job)
			if n := j.Proto().GetInterruptions(); n.GetCount() != tt.preempted || n.GetPreempted() != tt.preempted || n.GetPreemptedFor() != "2" {
				t.Errorf("interruptions: %v", n)
			}
			if ended, _ := j.UninterruptedAttempts(); ended != 0 || j.MeanDuration() != 0 {
				t.Errorf("%d attempts count as ended, after %d µs", ended, j.MeanDuration())
			}
			for _, d := range []time.Duration{time.Second, time.Hour} { // ann's tasks, then bob's
				c.run(d)
				for _, l := range c.leases() {
					for task := range c.st.TasksOf(l) {
						c.end(task, volleyv1.Outcome_OUTCOME_UNSPECIFIED)
						break
					}
				}
			}
			if got := time.Duration(c.st.Job(job).MeanDuration()) * time.Microsecond; got.Round(time.Second) != time.Hour {
				t.Errorf("tasks of an hour take %v", got)
			}
		})
	}
}

func TestTerminatedAttemptsAreNoDurations(t *testing.T) {
	t.Parallel()
	c := newPreemptCluster(t)
	c.node("a", 2)
	job := c.submit("bob", "", 2, nil)
	c.run(8 * time.Second)
	c.do(&journalv1.Entry{Op: &journalv1.Entry_Cancel{Cancel: &journalv1.Cancel{Job: job, Terminate: true, User: "lea"}}})
	c.obeyAll()
	c.changeLeader()
	c.expectWhy(job, "job 1 was stopped by lea (Terminated by user)")
	if us := c.st.Job(job).MeanDuration(); us != 0 {
		t.Errorf("its tasks take %d µs", us)
	}
	c.do(&journalv1.Entry{Op: &journalv1.Entry_Rerun{Rerun: &journalv1.Rerun{Job: job}}})
	if by := c.st.Job(job).Proto().GetCancelledBy(); by != "" {
		t.Errorf("it runs again, and is cancelled by %s", by)
	}
}

// TestDoneRecordsAreSavedWork: --lose, the budget, `why` and `show` count only the time since the last one.
func TestDoneRecordsAreSavedWork(t *testing.T) {
	t.Parallel()
	c := newPreemptCluster(t)
	c.do(&journalv1.Entry{Op: &journalv1.Entry_WorkerHello{WorkerHello: &journalv1.WorkerHello{Hello: &volleyv1.Hello{
		NodeId: "a", Name: "a", Epoch: 1, Capacity: &volleyv1.Resources{CpuMilli: 1000}, KnowsRecords: true,
	}}}})
	data := &volleyv1.DataSet{Records: 40, Tasks: 2, Layout: []byte("layout")}
	job := c.submit("bob", "", 2, &volleyv1.JobSpec{Space: &volleyv1.Space{Kind: &volleyv1.Space_Map{Map: &volleyv1.Map{Data: data}}}})
	c.run(time.Hour)
	c.submit("ann", "urgent", 1, nil)
	c.expect() // an hour is more than --lose

	c.send(c.leases()[0], &volleyv1.LeaseReport{Records: []*volleyv1.RecordReport{{Done: []uint64{0, 15}}}})
	c.changeLeader()
	c.now += 2000 - searchAgainMS
	c.expect("stop 1:0 for 2")
	c.obeyAll()
	c.expectWhy(job, "1 task was preempted for job 2 of queue urgent and goes on with the records that are not done: 2s of work is done again")
	_, lostMS := c.st.Preemptions().Totals()
	budget, repeatedMS := c.st.Preemptions().LostInLastHour("", c.now), c.st.Job(job).Proto().GetInterruptions().GetRepeatedMs()
	if lostMS != 2000 || budget != 1000*2000 || repeatedMS != 2000 {
		t.Errorf("%d ms are lost, %d thousandths of a CPU-ms are charged, %d ms are repeated", lostMS, budget, repeatedMS)
	}
}

func TestQuotasInTheLine(t *testing.T) {
	t.Parallel()
	c := newPreemptCluster(t)
	c.node("a", 1)
	c.submit("cy", "top", 1, nil)
	c.run(time.Second)
	c.setQuota(state.UserSubject("ann"), state.QuotaTasks, 0)
	c.submit("ann", "urgent", 6, nil)
	job := c.submit("bob", "", 1, nil)
	for _, info := range ShareInfos(c.st) {
		if got, want := info.GetCpu().GetPosition(), map[string]uint32{"bob": 1}[info.GetUser()]; got != want {
			t.Errorf("%s has place %d, want %d", info.GetUser(), got, want)
		}
	}
	c.setQuota(state.UserSubject("ann"), state.QuotaTasks, 1)
	c.expectWhy(job, "6 tasks in queues of a higher tier, first urgent (tier 10); a quota lets job 2 start only 1 task now")
}
