// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/text/finding"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// endTasksOn ends all tasks that a node holds, and returns how many.
func endTasksOn(c *cluster, node string, fail bool) (count int) {
	for _, id := range slices.Clone(c.st.WorkerByNode(node).Leases()) {
		for i := range c.st.Lease(id).Unstarted(1000).All() {
			lr := &volleyv1.LeaseReport{LeaseId: id, Finished: []uint64{i, 1}, DurationUs: []uint64{60e6}}
			if fail {
				lr.Outcome, lr.ExitCode = []uint32{uint32(volleyv1.Outcome_OUTCOME_FAILED)}, []uint32{127}
			}
			c.report(node, lr)
			count++
		}
	}
	return count
}

// failAllOn fails what a node gets until it gets no more.
func failAllOn(c *cluster, node string) (count int) {
	for c.plan(true); len(c.st.WorkerByNode(node).Leases()) > 0; c.plan(true) {
		count += endTasksOn(c, node, true)
	}
	return count
}

func twoNodes(t *testing.T, cpus int64, tasks uint64, attempts int32) *cluster {
	c := newCluster(t, Options{})
	c.node("n1", cpus)
	c.node("n2", cpus)
	c.job(tasks, &volleyv1.JobSpec{Retry: &volleyv1.Retry{Attempts: attempts}})
	c.plan(true)
	return c
}

func wantReason(t *testing.T, c *cluster, part string) {
	t.Helper()
	if e := Explain(c.st, c.st.Job(1), nil); !strings.Contains(e.Reason, part) || e.Tier == volleyv1.WaitTier_WAIT_TIER_MISCONFIGURED || e.BlockCause != notBlocked {
		t.Errorf("got %v, want a wait with %q", e, part)
	}
}

func TestRetryPrefersAnotherNode(t *testing.T) {
	t.Parallel()
	c := twoNodes(t, 1, 1, 3)
	endTasksOn(c, "n1", true)
	c.want(false, "n2: job 1 attempt 2 lease 2 parallel 1 [0 1]")
	endTasksOn(c, "n2", true)
	c.want(false, "n1: job 1 attempt 3 lease 3 parallel 1 [0 1]")
}

func TestOneFailureLeavesNoNodeIdleForLong(t *testing.T) {
	t.Parallel()
	c := twoNodes(t, 1, 2, 3)
	endTasksOn(c, "n1", true)
	c.want(true)
	c.p.SetTime(retryWait)
	c.want(true, "n1: job 1 attempt 2 lease 3 parallel 1 [0 1]")
}

func TestBadNodeIsAvoidedAndNamed(t *testing.T) {
	t.Parallel()
	for attempts, wantFailed := range map[int32]uint64{1: 3, 2: 0} {
		c := twoNodes(t, 1, 20, attempts)
		for range 20 {
			failAllOn(c, "n1")
			endTasksOn(c, "n2", false)
		}
		j := c.st.Job(1)
		if !j.Terminal() || j.Counts().Failed != wantFailed {
			t.Errorf("%d attempts: %v", attempts, j.Counts())
		}
		if remarks := state.WarnOfFailingHosts(c.st, j); len(remarks) != 1 || !finding.HostFailsOften.Is(remarks[0]) || !strings.HasPrefix(remarks[0].GetText(), "3 of 3 attempts failed on n1, and 0 of") {
			t.Errorf("%d attempts: %v", attempts, remarks)
		}
	}
}

func TestAvoidedNodeGetsOtherJobsAndATrial(t *testing.T) {
	t.Parallel()
	c := twoNodes(t, 3, 20, 1)
	failAllOn(c, "n1")
	wantReason(t, c, "the job avoids n1")
	for _, cpus := range []int64{1, 3} {
		c.job(1, cpus2(cpus))
		c.plan(true)
		if endTasksOn(c, "n1", false) != 1 {
			t.Errorf("a later job of %d CPUs does not get the node", cpus)
		}
	}
	c.p.SetTime(leastPause)
	c.want(true, "n1: job 1 attempt 1 lease 5 parallel 1 [6 1]")
	c.finish("n1", 5, 6, 1, time.Minute)
	c.want(true, "n1: job 1 attempt 1 lease 6 parallel 3 [7 3]")
}

func TestNodeThatTurnsBadIsAvoided(t *testing.T) {
	t.Parallel()
	c := twoNodes(t, 3, 20, 2)
	endTasksOn(c, "n1", false)
	c.plan(true)
	for range 2 { // the second time, n2 has done what had failed on n1
		endTasksOn(c, "n1", true)
		endTasksOn(c, "n2", false)
		c.plan(true)
	}
	if n := failAllOn(c, "n1"); n != 0 {
		t.Errorf("it got %d more tasks", n)
	}
}

func TestJobThatFailsEverywhereIsNotHeldUp(t *testing.T) {
	t.Parallel()
	c := twoNodes(t, 1, 10, 2)
	if n := failAllOn(c, "n1") + failAllOn(c, "n2") + failAllOn(c, "n1") + failAllOn(c, "n2"); n != 20 || state.WarnOfFailingHosts(c.st, c.st.Job(1)) != nil {
		t.Errorf("%d attempts, %v", n, c.st.Job(1).Counts())
	}
}

func setForeignUse(c *cluster, uuid string, gibibytes int64) {
	c.must(&journalv1.Entry{Op: &journalv1.Entry_DeviceChange{DeviceChange: &journalv1.DeviceChange{
		NodeId: "n1", Epoch: 1, ForeignUses: []*volleyv1.ForeignUse{{Uuid: uuid, MemoryBytes: gibibytes << 30, Reason: "a training runs"}},
	}}})
}

func TestGPUsThatOthersUse(t *testing.T) {
	t.Parallel()
	c := newCluster(t, Options{})
	c.hello("n1", 8, device("a", "H200"), device("b", "H200"), device("c", "H200"))
	setForeignUse(c, "a", 90)
	setForeignUse(c, "b", 30)
	c.job(3, &volleyv1.JobSpec{Resources: &volleyv1.Resources{Gpu: 1}})
	c.want(true, "n1: job 1 attempt 1 lease 1 parallel 1 [0 1] devices [2]", "n1: job 1 attempt 1 lease 2 parallel 1 [1 1] devices [1]")
	for n, uuid := range []string{"c", "b"} {
		setForeignUse(c, uuid, 100)
		if c.st.Lease(uint64(n+1)).AskedBack() != 1 {
			t.Errorf("the task on %s is not taken back", uuid)
		}
		c.report("n1", &volleyv1.LeaseReport{LeaseId: uint64(n + 1), Returned: []uint64{uint64(n), 1}})
	}

	var snapshot bytes.Buffer
	err := c.st.Freeze().Write(&snapshot)
	if err == nil {
		c.st, err = state.Read(&snapshot)
	}
	if err != nil {
		t.Fatal(err)
	}
	c.p = New(Options{})
	c.want(true)
	wantReason(t, c, "waits for a GPU that others use: on GPUs 0, 1, 2 of n1, a training runs")
	if n := fits(c.st.WorkerByNode("n1").Room(), state.Shape{GPU: 1, Share: 40}); n != 2 {
		t.Errorf("%d shares of 4 GiB fit into 10", n)
	}
	setForeignUse(c, "a", 0)
	c.want(false, "n1: job 1 attempt 1 lease 3 parallel 1 [0 1] devices [0]")
	c.hello("n1", 8, device("a", "H200"), device("b", "H200"), device("c", "H200")) // as of an older worker, which never tells
	if grants := c.plan(true); len(grants) != 3 {
		t.Errorf("after a Hello: %v", grants)
	}
}

func TestLocalJobBesideHostsIsExplained(t *testing.T) {
	t.Parallel()
	c := newCluster(t, Options{})
	c.launched("gpu1", 1)
	c.job(1, &volleyv1.JobSpec{Queue: "default", BaseEnv: []string{"PATH=/bin"}})
	if e := Explain(c.st, c.st.Job(1), nil); !strings.Contains(e.GetReason(), "without --on") || !strings.Contains(e.GetRemedy(), "volley wait 1") {
		t.Errorf("got %v", e)
	}
}
