// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"strings"
	"testing"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func updateJob(c *cluster, op *journalv1.JobUpdate) {
	c.must(&journalv1.Entry{Op: &journalv1.Entry_JobUpdate{JobUpdate: op}})
}

func TestHeldJobIsPassedOver(t *testing.T) {
	t.Parallel()
	c := newCluster(t, Options{})
	c.node("a", 2)
	large := c.job(1, cpus2(2))
	small := c.job(2, nil)
	updateJob(c, &journalv1.JobUpdate{Job: large, Held: new(true), ByOperator: true})
	c.plan(true)
	if got := [2]uint64{c.st.Job(large).Leased(), c.st.Job(small).Leased()}; got != [2]uint64{0, 2} {
		t.Errorf("the held job and the later one have %v tasks granted", got)
	}
	e := Explain(c.st, c.st.Job(large), nil)
	if e.GetReason() != "job 1 is held by an operator" || !strings.Contains(e.GetRemedy(), "`volley release 1`") {
		t.Errorf("explained as %v", e)
	}
}

func TestUpdatesChangeTheOrder(t *testing.T) {
	t.Parallel()
	c := newCluster(t, Options{})
	older := c.job(4, nil)
	newer := c.job(4, &volleyv1.JobSpec{TimeoutMs: 1000})
	updateJob(c, &journalv1.JobUpdate{Job: newer, Priority: new(int32(1)), Concurrency: new(uint64(2)), TimeoutMs: new(int64(5000))})
	c.node("a", 3)
	c.plan(true)
	if got := [2]uint64{c.st.Job(older).Slots(), c.st.Job(newer).Slots()}; got != [2]uint64{1, 2} {
		t.Errorf("the jobs have %v slots", got)
	}
	if got := Estimate(c.st, c.st.Job(newer)); got != 5000 {
		t.Errorf("the estimate is %d ms", got)
	}
}
