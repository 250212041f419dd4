// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func addNodeForCompanions(c *cluster, name string) {
	c.must(&journalv1.Entry{Op: &journalv1.Entry_WorkerHello{WorkerHello: &journalv1.WorkerHello{Hello: &volleyv1.Hello{
		NodeId: name, Name: name, Epoch: 1, Capacity: &volleyv1.Resources{CpuMilli: 1000}, KnowsFormat8: true,
	}}}})
}

func specWithTable() *volleyv1.JobSpec {
	return &volleyv1.JobSpec{Resources: &volleyv1.Resources{Exclusive: true}, Results: &volleyv1.ResultTable{To: "/table", Format: "jsonl"}}
}

// clusterWithWriter has job 1 with the second of its two tasks under lease 3, and its writer, job 2, under lease 2.
func clusterWithWriter(t *testing.T) *cluster {
	c := newCluster(t, Options{})
	addNodeForCompanions(c, "a")
	c.job(2, specWithTable())
	c.want(true, "a: job 1 attempt 1 lease 1 parallel 1 [0 1]")
	c.finish("a", 1, 0, 1, time.Minute)
	c.want(false, "a: job 2 attempt 1 lease 2 parallel 1 [0 1]", "a: job 1 attempt 1 lease 3 parallel 1 [1 1]")
	var snapshot bytes.Buffer
	err := c.st.Freeze().Write(&snapshot)
	if err == nil {
		c.st, err = state.Read(&snapshot)
	}
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestJobEndsAndGoesWithItsCompanion(t *testing.T) {
	t.Parallel()
	c := clusterWithWriter(t)
	c.must(&journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{
		Size: 1, Spec: &volleyv1.JobSpec{Name: "next"}, DependsOn: []*journalv1.Depend{{Job: 1}},
	}}})
	c.finish("a", 3, 1, 1, time.Minute)
	c.want(true)
	if got := ExplainWith(c.st, c.st.Job(1), nil, Hints{}).GetReason(); got != "job 1 waits for node a to write its table of results" {
		t.Error(got)
	}
	c.finish("a", 2, 0, 1, time.Minute)
	c.want(false, "a: job 3 attempt 1 lease 4 parallel 1 [0 1]")
	c.finish("a", 4, 0, 1, time.Minute)
	if c.st.Purgeable(2) || c.st.ServedJob(2) != nil {
		t.Error("the companion can be purged alone, or its lease still counts")
	}
	c.must(&journalv1.Entry{Op: &journalv1.Entry_Purge{Purge: &journalv1.Purge{Jobs: []uint64{1, 3}}}})
	if err := c.st.CheckInvariants(); err != nil || c.st.Jobs() != 0 {
		t.Errorf("%d jobs are left: %v", c.st.Jobs(), err)
	}
}

func TestWritersOfOneTableTakeTurns(t *testing.T) {
	t.Parallel()
	c := clusterWithWriter(t)
	c.finish("a", 3, 1, 1, time.Minute)
	c.job(1, specWithTable())
	c.want(true, "a: job 3 attempt 1 lease 4 parallel 1 [0 1]")
	c.finish("a", 4, 0, 1, time.Minute)
	c.want(true)
	if got := ExplainWith(c.st, c.st.Job(3), nil, Hints{}).GetReason(); !strings.Contains(got, "waits for job 1") {
		t.Error(got)
	}
	c.must(&journalv1.Entry{Op: &journalv1.Entry_Cancel{Cancel: &journalv1.Cancel{Job: 3}}})
	if j := c.st.Job(3).Proto(); j.GetState() != volleyv1.JobState_JOB_STATE_FAILED || !strings.Contains(j.GetCompanionError(), "incomplete") {
		t.Errorf("after the cancel: %v", j)
	}
	c.must(&journalv1.Entry{Op: &journalv1.Entry_Rerun{Rerun: &journalv1.Rerun{Job: 3, FailedOnly: true}}})
	c.want(false)
	c.finish("a", 2, 0, 1, time.Minute)
	c.want(false, "a: job 5 attempt 1 lease 5 parallel 1 [0 1]")
}
