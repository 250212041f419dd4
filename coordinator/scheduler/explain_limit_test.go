// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"testing"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TestExplainLimit: a task that a worker has waits for the limit that the API knows of.
func TestExplainLimit(t *testing.T) {
	t.Parallel()
	c := newCluster(t, Options{})
	c.node("a", 2)
	id := c.job(5, nil)
	h := Hints{Limit: &LimitWait{What: "limit hub: 5/1s", Remedy: "wait"}}
	want := func(task *uint64, tier volleyv1.WaitTier, reason string) {
		t.Helper()
		if r := ExplainWith(c.st, c.st.Job(id), task, h); r.GetTier() != tier || r.GetReason() != reason {
			t.Errorf("%s: %q, want %s: %q", r.GetTier(), r.GetReason(), tier, reason)
		}
	}
	if r := ExplainWith(c.st, c.st.Job(id), nil, h); r.GetTier() != volleyv1.WaitTier_WAIT_TIER_CAPACITY {
		t.Errorf("without a worker it waits for permits: %v", r)
	}
	c.plan(false)
	want(nil, volleyv1.WaitTier_WAIT_TIER_LIMIT, "job 1 waits for limit hub: 5/1s")
	want(new(uint64(0)), volleyv1.WaitTier_WAIT_TIER_LIMIT, "task 1:0 waits for limit hub: 5/1s")
	c.finish("a", 1, 0, 1, time.Second)
	want(nil, volleyv1.WaitTier_WAIT_TIER_LIMIT, "job 1 is under way: 1 of 5 tasks has ended, 0 are running; 4 tasks wait for limit hub: 5/1s")
}
