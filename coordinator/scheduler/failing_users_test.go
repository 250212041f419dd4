// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func submitSingles(c *cluster, user string, count int) (last uint64) {
	for range count {
		last = c.must(&journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Size: 1, User: user, Spec: &volleyv1.JobSpec{Name: "j"}}}}).Job
	}
	return last
}

// busyNodes returns a cluster in which a job of bob fills each of the nodes.
func busyNodes(t *testing.T, names ...string) *cluster {
	c := newCluster(t, Options{})
	for _, name := range names {
		c.node(name, 1)
		submitSingles(c, "bob", 1)
		c.plan(true)
	}
	return c
}

func TestUsersJobsAvoidABadNodeTogether(t *testing.T) {
	t.Parallel()
	c := busyNodes(t, "n2")
	c.node("n1", 1)
	last := submitSingles(c, "ann", 12)
	if n := failAllOn(c, "n1"); n != 3 {
		t.Fatalf("%d jobs have failed, want 3", n)
	}
	if r := Explain(c.st, c.st.Job(last), nil); !strings.Contains(r.GetReason(), "the job avoids n1, where the last jobs of its user have failed") {
		t.Errorf("got %v", r)
	}
	submitSingles(c, "bob", 1)
	c.plan(true)
	if endTasksOn(c, "n1", false) != 1 {
		t.Error("another user does not get the node")
	}
	if n := failAllOn(c, "n1"); n != 0 {
		t.Errorf("after the other's success, ann loses %d more", n)
	}
	c.p.SetTime(leastPause)
	c.plan(true)
	if endTasksOn(c, "n1", false) != 1 {
		t.Fatal("there is no trial")
	}
	if a := findAvoidance(c.st, c.st.Job(last), c.st.WorkerByNode("n1"), 0); a != avoidNothing {
		t.Errorf("after the trial has succeeded, the avoidance is %d", a)
	}
}

func TestWhenAUserAvoidsANode(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name       string
		busy, free []string
		wantFailed int
	}{
		{"the only node", nil, []string{"n1"}, 12},
		{"the jobs fail everywhere", nil, []string{"n1", "n2", "n3"}, 12},
		{"they fail on several nodes, and the last is busy", []string{"n3"}, []string{"n1", "n2"}, 12},
		{"they fail on one node, and the other is busy", []string{"n2"}, []string{"n1"}, 3},
	} {
		c := busyNodes(t, tc.busy...)
		for _, name := range tc.free {
			c.node(name, 1)
		}
		submitSingles(c, "ann", 12)
		failed := 0
		for range 2 {
			for _, name := range tc.free {
				failed += failAllOn(c, name)
			}
		}
		if failed != tc.wantFailed {
			t.Errorf("%s: %d jobs have failed, want %d", tc.name, failed, tc.wantFailed)
		}
	}
}

func TestBusyNodeMustShowThatItDoesBetter(t *testing.T) {
	t.Parallel()
	const submitted = 60_000
	for _, tc := range []struct {
		name string
		// The other node runs user's job with this command from startedAt, and one of ann has succeeded there at succeededAt.
		user, run              string
		startedAt, succeededAt int64
		wantFailed             int
	}{
		{"another user's job", "bob", "train 0", submitted, 0, 10},
		{"another job of hers", "ann", "serve", submitted, 0, 10},
		{"a like job of before", "ann", "train 0", 1, 0, 10},
		{"a success of before", "ann", "serve", 1, 1, 10},
		{"a sibling", "ann", "train 0", submitted, 0, 3},
		{"a fresh success", "bob", "serve", submitted, submitted, 3},
	} {
		c := newCluster(t, Options{})
		submit := func(user, run string, at int64) {
			c.must(&journalv1.Entry{TimeMs: at, Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Size: 1, User: user, Spec: &volleyv1.JobSpec{Name: "j", Run: run}}}})
			c.plan(true)
		}
		c.node("n2", 1)
		if tc.succeededAt > 0 {
			submit("ann", "true", tc.succeededAt)
			endTasksOn(c, "n2", false)
		}
		submit(tc.user, tc.run, tc.startedAt)
		c.node("n1", 1)
		for i := range 10 {
			submit("ann", "train "+strconv.Itoa(i+1), submitted)
		}
		failed := failAllOn(c, "n1")
		c.p.SetTime(c.st.Now() + verdictWait)
		failed += failAllOn(c, "n1")
		if failed != tc.wantFailed {
			t.Errorf("%s: %d jobs have run, want %d", tc.name, failed, tc.wantFailed)
		}
	}
}

func TestRestartedWorkerGetsTheUsersJobsAgain(t *testing.T) {
	t.Parallel()
	c := busyNodes(t, "n2")
	c.node("n1", 1)
	submitSingles(c, "ann", 4)
	failAllOn(c, "n1")
	c.must(hello(&volleyv1.Hello{NodeId: "n1", Name: "n1", Epoch: 2, Capacity: &volleyv1.Resources{CpuMilli: 1000}}))
	c.want(false, "n1: job 5 attempt 1 lease 5 parallel 1 [0 1]")
}

func TestClosedNodeIsExplained(t *testing.T) {
	t.Parallel()
	for name, ranks := range map[string]*volleyv1.MultiNode{"one task": nil, "multi-node": {Nodes: 1}} {
		c := newCluster(t, Options{})
		c.node("n1", 2)
		c.must(&journalv1.Entry{Op: &journalv1.Entry_WorkerDrain{WorkerDrain: &journalv1.WorkerDrain{NodeId: "n1", Drain: true, Fault: "no /data"}}})
		spec := &volleyv1.JobSpec{Name: "j", Run: "a", MultiNode: ranks, Resources: &volleyv1.Resources{CpuMilli: 2000}}
		c.must(&journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Size: 1, Spec: spec}}})
		for range 2 {
			c.want(true)
			if r := Explain(c.st, c.st.Job(1), nil); !strings.HasSuffix(r.GetReason(), "n1 is closed: no /data") || r.GetTier() != volleyv1.WaitTier_WAIT_TIER_CAPACITY {
				t.Errorf("%s: %v", name, r)
			}
			c.node("small", 1)
		}
	}
}

func TestJobsQueuedOnAFailingNodeAreTakenBack(t *testing.T) {
	t.Parallel()
	c := newShortJobs(t, 200, time.Millisecond)
	c.connect("b", 1, 1)
	c.plan(false)
	for range state.SuspectAfter {
		lease := c.leases("a", false)[0].ID
		c.report("a", &volleyv1.LeaseReport{
			LeaseId: lease, Finished: []uint64{0, 1}, DurationUs: []uint64{1000}, Outcome: []uint32{uint32(volleyv1.Outcome_OUTCOME_FAILED)}, ExitCode: []uint32{1},
		})
	}
	c.plan(true)
	queued := c.leases("a", true)
	if len(queued) == 0 || slices.ContainsFunc(queued, func(l *state.Lease) bool { return l.AskedBack() == 0 }) {
		t.Fatalf("of %d queued jobs, not all are asked back", len(queued))
	}
	c.handBack()
	c.plan(true)
	if n := len(c.leases("a", true)); n > 0 {
		t.Errorf("%d jobs are queued there again", n)
	}
}
