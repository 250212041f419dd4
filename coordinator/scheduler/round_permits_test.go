// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"testing"
	"time"

	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func (c *cluster) limited(size uint64) uint64 {
	c.tb.Helper()
	if c.st.Limits().Get("hub") == nil {
		c.must(&journalv1.Entry{Op: &journalv1.Entry_LimitPut{LimitPut: &journalv1.LimitPut{Create: true, Limit: &volleyv1.Limit{
			Name: "hub", Rates: []*volleyv1.Rate{{Dimension: state.Requests, Amount: 1, WindowMs: 60_000}},
		}}}})
	}
	return c.job(size, &volleyv1.JobSpec{Limits: []*volleyv1.LimitUse{{Name: "hub"}}})
}

func (c *cluster) use(node string, lease uint64, slots uint32) {
	c.tb.Helper()
	c.must(&journalv1.Entry{Op: &journalv1.Entry_LeaseUses{LeaseUses: &journalv1.LeaseUses{
		NodeId: node, Epoch: 1, Session: c.st.WorkerByNode(node).Session, Leases: []*volleyv1.LeaseUse{{LeaseId: lease, Slots: slots}},
	}}})
}

// TestHeldUp: a job whose tasks wait for permits leaves the nodes to others, goes on by
// one place, and has its backlog filled up.
func TestHeldUp(t *testing.T) {
	t.Parallel()
	c := newCluster(t, Options{})
	c.node("a", 4)
	c.node("b", 4)
	slow := c.limited(100)
	c.want(false, "a: job 1 attempt 1 lease 1 parallel 4 [0 4]", "b: job 1 attempt 1 lease 2 parallel 4 [4 4]")
	c.job(100, nil)
	c.want(false)
	c.use("a", 1, 0)
	c.use("b", 2, 0)
	c.want(false,
		"a: job 2 attempt 1 lease 3 parallel 3 [0 3]",
		"b: job 2 attempt 1 lease 4 parallel 3 [3 3]",
		"take back: lease 2 [4 4]",
	)
	c.report("b", &volleyv1.LeaseReport{LeaseId: 2, Returned: []uint64{4, 4}})
	c.want(true, "b: job 2 attempt 1 lease 4 parallel 4 [6 1]")
	if !c.st.Job(slow).WaitsForPermits() {
		t.Error("nothing holds it up")
	}
	c.finish("a", 1, 0, 3, time.Second)
	c.want(false, "a: job 1 attempt 1 lease 1 parallel 4 [4 3]")
	// All of it is used again, and it waits for room as others do.
	c.use("a", 1, 4)
	if c.st.Job(slow).WaitsForPermits() {
		t.Error("it is held up still")
	}
	c.want(true)
}
