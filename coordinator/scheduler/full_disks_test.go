// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"testing"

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
