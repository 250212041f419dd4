// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/volley-batch/volley/coordinator/state"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// inLab puts a job into group lab.
func inLab(spec *volleyv1.JobSpec) *volleyv1.JobSpec {
	spec.Group = "lab"
	return spec
}

// inPool keeps a job to the nodes whose names begin with b.
func inPool(spec *volleyv1.JobSpec) *volleyv1.JobSpec {
	spec.Placement = &volleyv1.Placement{Pool: "p"}
	return spec
}

// expectSlots lets a second pass, plans twice, and compares the slots of all jobs.
func (c *preemptCluster) expectSlots(want ...uint64) {
	c.tb.Helper()
	c.run(time.Second)
	c.run(0)
	var got []uint64
	for _, id := range c.st.JobIDs() {
		got = append(got, c.st.Job(id).Slots())
	}
	if !slices.Equal(got, want) {
		c.tb.Fatalf("the jobs have %v slots, want %v", got, want)
	}
}

// endTasks lets at most n running tasks of a job succeed.
func (c *preemptCluster) endTasks(job uint64, n int) {
	var tasks []state.Task
	for _, id := range c.st.Job(job).Leases() {
		tasks = slices.AppendSeq(tasks, c.st.TasksOf(c.st.Lease(id)))
	}
	for _, t := range tasks[:min(n, len(tasks))] {
		c.end(t, volleyv1.Outcome_OUTCOME_UNSPECIFIED)
	}
}

// behindBusyPool has job 1 fill pool p, job 2 wait for all of it and all of the quota of lab, and job 3 of lab
// wait with small tasks that the idle node could run.
func behindBusyPool(t *testing.T, hogEstimate time.Duration, large *volleyv1.JobSpec, smallUser string) *preemptCluster {
	c := newPreemptCluster(t)
	c.node("a", 8)
	c.node("b", 4)
	c.setQuota(state.GroupSubject("lab"), state.QuotaCPUs, 4000)
	c.setWeight(state.GroupSubject("lab"), 10_000) // it goes before cy, whatever it holds
	hog := inPool(cpus2(4))
	hog.EstimateMs = hogEstimate.Milliseconds()
	c.submit("cy", "", 1, hog)
	c.run(time.Minute)
	c.submit("ann", "", 1, inLab(inPool(large)))
	c.submit(smallUser, "", 100, inLab(cpus2(1)))
	return c
}

func TestQuotaIsLentWhileThereIsNoRoom(t *testing.T) {
	t.Parallel()
	for name, large := range map[string]func() *volleyv1.JobSpec{
		"task":                 func() *volleyv1.JobSpec { return cpus2(4) },
		"exclusive":            func() *volleyv1.JobSpec { return exclusiveJob(nil) },
		"multi-node":           func() *volleyv1.JobSpec { return onNodes(cpus2(4)) },
		"exclusive multi-node": func() *volleyv1.JobSpec { return onNodes(exclusiveJob(nil)) },
	} {
		for _, user := range []string{"ann", "bob"} {
			t.Run(name+"/"+user, func(t *testing.T) {
				t.Parallel()
				c := behindBusyPool(t, 0, large(), user)
				c.expectSlots(1, 0, 4)
				c.now += time.Minute.Milliseconds()
				c.endTasks(3, 2)
				c.expectSlots(1, 0, 4)
				// Its node comes free, and stays so for it although it has no quota.
				c.endTasks(1, 1)
				c.submit("cy", "", 9, inPool(cpus2(1)))
				c.expectSlots(0, 0, 4, 0)
				c.expectWhy(4, "the room on node b is kept for job 2, which goes first and waits for its quota: 4 of 4 CPUs are in use")
				c.endTasks(3, 3)
				c.expectSlots(0, 0, 1, 0)
				c.expectWhy(3, "1 of 4 CPUs is in use, and the rest is kept for job 2, which goes first and needs 4 CPUs at once (quota of group lab")
				c.endTasks(3, 1)
				c.expectSlots(0, 1, 0, 0)
			})
		}
	}
}

func TestQuotaIsKeptIfRoomComesSoon(t *testing.T) {
	t.Parallel()
	for _, large := range []*volleyv1.JobSpec{cpus2(4), onNodes(cpus2(4))} {
		c := behindBusyPool(t, 3*time.Minute, large, "bob")
		c.expectSlots(1, 0, 0)
		c.expectWhy(3, "0 of 4 CPUs are in use, and the rest is kept for job 2")
		c.now += 2 * roomSoonMS // the estimate was wrong
		c.expectSlots(1, 0, 4)
	}
	behindBusyPool(t, 8*time.Hour, cpus2(4), "bob").expectSlots(1, 0, 4)
}

// TestLenderKeepsFreeNodesForAWhile: borrowers that do not end cost others an hour, and the lender one try.
func TestLenderKeepsFreeNodesForAWhile(t *testing.T) {
	t.Parallel()
	c := behindBusyPool(t, 0, cpus2(4), "bob")
	c.expectSlots(1, 0, 4)
	c.endTasks(1, 1)
	c.submit("cy", "", 100, inPool(cpus2(4)))
	c.expectSlots(0, 0, 4, 0)
	c.now += 3 * firstHoldMS
	c.run(0)
	c.expectSlots(0, 0, 4, 1)
	c.endTasks(3, 4)
	c.expectSlots(0, 0, 4, 1)
	// The second time it waits long enough.
	c.now += hourMS
	c.endTasks(4, 1)
	c.expectSlots(0, 0, 4, 0)
	c.now += 3 * firstHoldMS
	c.expectSlots(0, 0, 4, 0)
	c.endTasks(3, 4)
	c.expectSlots(0, 1, 0, 0)
}

func TestWhyNamesKeptQuotaWithoutRoom(t *testing.T) {
	t.Parallel()
	c := newPreemptCluster(t)
	c.node("a", 4)
	c.setQuota(state.UserSubject("ann"), state.QuotaCPUs, 4000)
	c.submit("ann", "", 1, cpus2(1))
	c.submit("bob", "", 1, cpus2(3))
	c.run(time.Second)
	c.submit("ann", "", 1, cpus2(4))
	c.submit("ann", "", 1, cpus2(1))
	c.expectSlots(1, 1, 0, 0)
	c.expectWhy(4, "1 of 4 CPUs is in use, and the rest is kept for job 3")
}

func TestNobodyWaitsBehindWhatCanNeverStart(t *testing.T) {
	t.Parallel()
	for name, never := range map[string]func(c *preemptCluster){
		"beyond its quota": func(c *preemptCluster) { c.submit("ann", "", 1, cpus2(4)) },
		"beyond all nodes": func(c *preemptCluster) { c.submit("ann", "", 1, cpus2(5)) },
		"too many nodes":   func(c *preemptCluster) { c.submit("ann", "", 2, onNodes(cpus2(1))) },
	} {
		c := newPreemptCluster(t)
		c.node("a", 4)
		c.setQuota(state.UserSubject("ann"), state.QuotaCPUs, 3000)
		c.submit("bob", "", 4, nil)
		c.run(time.Second)
		never(c)
		c.submit("ann", "", 1, nil)
		c.expectSlots(4, 0, 0)
		if r := Explain(c.st, c.st.Job(3), nil); !strings.Contains(r.GetReason(), "waits for room") {
			t.Errorf("%s: %v", name, r)
		}
	}
}
