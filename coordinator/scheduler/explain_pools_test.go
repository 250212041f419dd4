// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"strings"
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestExplainPools(t *testing.T) {
	t.Parallel()
	onTwoNodes := func(cpus int64) *volleyv1.JobSpec {
		spec := cpus2(cpus)
		spec.MultiNode = &volleyv1.MultiNode{Nodes: 2}
		return spec
	}
	for _, tt := range []struct {
		pools          string
		spec           *volleyv1.JobSpec
		cause          volleyv1.BlockCause
		reason, remedy string
	}{
		{"off", cpus2(1), blockedByDisabled, "job 2 waits: pool off is disabled", "volley pool set off --enable"},
		{"empty", cpus2(1), blockedByNoNodes, "job 2 waits: pool empty has no node that takes work; the cluster has 3", "volley worker --pool empty"},
		{"full", cpus2(1), notBlocked, "job 2 waits: 3 of 3 CPUs are in use (limit of pool full)", "volley pool set full --cpus N"},
		{"full", cpus2(99), blockedByLimit, "job 2 can never start: each task needs 99 CPUs, and at most 3 may be in use (limit of pool full)", "ask for less"},
		{"full", onTwoNodes(2), blockedByLimit, "it needs 4 CPUs at once, and at most 3 may be in use (limit of pool full)", "volley pool set full"},
		{"small", cpus2(4), blockedByNodeSize, "each task needs 4 CPUs; the largest of 2 nodes of pool small, s1, has 2 CPUs", "add a larger node"},
		{"small", onTwoNodes(4), blockedByNodeSize, "it needs 2 nodes with 4 CPUs each of pool small at once", "add nodes"},
		{"p", onTwoNodes(1), blockedByNoNodes, "of 3 connected nodes, 1 could hold one", "add nodes"},
		{"", cpus2(99), blockedByNodeSize, "the largest of 3 nodes, big, has 16 CPUs", "add a larger node"},
		{
			"off full", cpus2(1), notBlocked,
			"job 2 waits for one of the pools of queue q; in off it waits: pool off is disabled; in full it waits: 3 of 3 CPUs are in use (limit of pool full)",
			"volley pool set full",
		},
		{"full small", cpus2(4), blockedByNodeSize, "in small it can never start", "add a larger node"},
	} {
		c := newCluster(t, Options{})
		c.node("big", 16) // started in pool p
		c.node("s1", 2)
		c.node("s2", 2)
		c.disablePool("off")
		c.putPool("full", 3, "big")
		c.putPool("small", -1, "s*")
		c.setPools("other", "full")
		c.job(3, &volleyv1.JobSpec{Queue: "other"})
		c.plan(true)
		c.setPools("q", strings.Fields(tt.pools)...)
		j := c.submitUnderQuota("", 1, tt.spec)
		c.want(true)
		if r := Explain(c.st, j, nil); r.GetBlockCause() != tt.cause || !strings.Contains(r.GetReason(), tt.reason) || !strings.Contains(r.GetRemedy(), tt.remedy) {
			t.Errorf("in %q: %v\nwant %v, %q, %q", tt.pools, r, tt.cause, tt.reason, tt.remedy)
		}
	}
}

func TestExplainPoolThatTheQueueHasLost(t *testing.T) {
	t.Parallel()
	c := newCluster(t, Options{})
	c.node("b", 1)
	j := c.submitUnderQuota("", 1, &volleyv1.JobSpec{Placement: &volleyv1.Placement{Pool: "p"}})
	c.setPools("q", "x", "y")
	c.want(true)
	want := "job 1 can never start: `placement` names pool p, and queue q has only x, y"
	if r := Explain(c.st, j, nil); r.GetBlockCause() != blockedByDisabled || r.GetReason() != want {
		t.Error(r)
	}
}
