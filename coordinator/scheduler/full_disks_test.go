// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"testing"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestTasksLeaveAFullDisk(t *testing.T) {
	t.Parallel()
	c := twoNodes(t, 1, 3, 1)
	n1, n2 := c.st.WorkerByNode("n1"), c.st.WorkerByNode("n2")
	n1.SetFullDisk(true)
	n2.SetFullDisk(true)
	c.want(true) // no node is better

	n2.SetFullDisk(false)
	c.plan(true)
	lease := c.st.Lease(n1.Leases()[0])
	if lease.AskedBack() != 1 {
		t.Fatalf("%d tasks were asked back, want 1", lease.AskedBack())
	}
	c.report("n1", &volleyv1.LeaseReport{LeaseId: lease.ID, Returned: []uint64{0, 1}})
	c.want(true)
	wantReason(t, c, "a full disk keeps tasks from starting on n1")

	n1.SetFullDisk(false)
	c.want(true, "n1: job 1 attempt 1 lease 3 parallel 1 [0 1]")
}

func TestJobWaitsForABusyNodeRatherThanAFullOne(t *testing.T) {
	t.Parallel()
	c := newCluster(t, Options{})
	c.node("busy", 1)
	c.job(1, &volleyv1.JobSpec{})
	c.plan(true)
	c.node("full", 4)
	c.st.WorkerByNode("full").SetFullDisk(true)
	c.job(1, &volleyv1.JobSpec{})
	c.want(true)
	c.finish("busy", 1, 0, 1, time.Minute)
	c.want(true, "busy: job 2 attempt 1 lease 2 parallel 1 [0 1]")
}

func TestMultiNodeJobWaitsForDiskSpace(t *testing.T) {
	t.Parallel()
	c := newCluster(t, Options{})
	c.node("n1", 1)
	c.node("n2", 1)
	c.st.WorkerByNode("n1").SetFullDisk(true)
	job := c.multiNode(2, 1, &volleyv1.JobSpec{})
	c.want(true)
	wantReason(t, c, "n1 has a full disk")
	c.st.WorkerByNode("n1").SetFullDisk(false)
	c.plan(true)
	if n := c.st.Job(job).LeaseCount(); n != 2 {
		t.Errorf("%d leases when there is space again, want 2", n)
	}
}
