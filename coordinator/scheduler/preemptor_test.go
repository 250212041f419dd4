// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// preemptCluster is a cluster with a clock, the queues "urgent" and "top", and workers that follow revokes
// when the test says so.
type preemptCluster struct {
	*cluster
	now int64
	// revokes have been sent and not followed.
	revokes []state.RevokeEffect
	// before is called with each decision before it is applied.
	before func(*journalv1.Entry)
}

func newPreemptCluster(tb tester) *preemptCluster {
	c := &preemptCluster{cluster: newCluster(tb, Options{}), now: 1_700_000_000_000}
	c.putQueue(&volleyv1.Queue{Name: "urgent", Tier: 10})
	c.putQueue(&volleyv1.Queue{Name: "top", Tier: 20})
	return c
}

func (c *preemptCluster) do(e *journalv1.Entry) state.Result {
	c.tb.Helper()
	e.TimeMs = c.now
	r, effects, err := c.st.Apply(e)
	if err == nil {
		err = c.st.CheckInvariants()
	}
	if err != nil {
		c.tb.Fatalf("%v: %v", e, err)
	}
	for _, effect := range effects {
		if revoke, ok := effect.(state.RevokeEffect); ok {
			c.revokes = append(c.revokes, revoke)
		}
	}
	return r
}

func (c *preemptCluster) putQueue(q *volleyv1.Queue) {
	c.do(&journalv1.Entry{Op: &journalv1.Entry_QueuePut{QueuePut: &journalv1.QueuePut{Queue: q}}})
}

func (c *preemptCluster) putPolicy(p *volleyv1.SharePolicy) {
	c.do(&journalv1.Entry{Op: &journalv1.Entry_SharePolicyPut{SharePolicyPut: p}})
}

// submit submits an array, or with spec.MultiNode that many nodes. spec may be nil.
func (c *preemptCluster) submit(user, queue string, size uint64, spec *volleyv1.JobSpec) uint64 {
	c.tb.Helper()
	if spec == nil {
		spec = &volleyv1.JobSpec{}
	}
	spec.Name, spec.Queue, spec.Command = "j", queue, []string{"work"}
	if spec.MultiNode != nil {
		spec.MultiNode.Nodes = uint32(size)
		size = sharding.Ranks(spec.GetMultiNode())
	}
	op := &journalv1.Submit{Size: size, Array: spec.MultiNode == nil && size > 1, Spec: spec, User: user, Tally: true}
	return c.do(&journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: op}}).Job
}

func onNodes(spec *volleyv1.JobSpec) *volleyv1.JobSpec {
	spec.MultiNode = &volleyv1.MultiNode{}
	return spec
}

func (c *preemptCluster) send(l *state.Lease, lr *volleyv1.LeaseReport) {
	c.tb.Helper()
	w := c.st.Worker(l.Worker)
	c.seqs[w.NodeID()]++
	lr.LeaseId = l.ID
	c.do(&journalv1.Entry{Op: &journalv1.Entry_WorkerReport{WorkerReport: &journalv1.WorkerReport{
		NodeId: w.NodeID(), Epoch: 1, Session: w.Session, Report: &volleyv1.Report{Seq: c.seqs[w.NodeID()], Leases: []*volleyv1.LeaseReport{lr}},
	}}})
}

func (c *preemptCluster) leases() (list []*state.Lease) {
	for _, w := range c.st.Workers() {
		for _, id := range w.Leases() {
			list = append(list, c.st.Lease(id))
		}
	}
	return list
}

// unstarted lists the tasks of a lease that have not started, asked back or not.
func (c *preemptCluster) unstarted(l *state.Lease) (list []uint64) {
	j := c.st.Job(l.Job)
	for i := range j.Size {
		if l.Holds(i) && c.st.Running(j, i) == nil {
			list = append(list, i)
		}
	}
	return list
}

// start fills the slots of a lease.
func (c *preemptCluster) start(l *state.Lease) {
	for _, i := range c.unstarted(l) {
		if l.Running() < l.Parallel {
			c.send(l, &volleyv1.LeaseReport{Started: []uint64{i, 1}})
		}
	}
}

// run plans, starts all that may start, and lets time pass.
func (c *preemptCluster) run(d time.Duration) {
	c.tb.Helper()
	c.decide(true)
	for _, l := range c.leases() {
		c.start(l)
	}
	c.now += d.Milliseconds()
}

func (c *preemptCluster) end(t state.Task, outcome volleyv1.Outcome) {
	c.send(t.Lease, &volleyv1.LeaseReport{
		Finished: []uint64{t.Index, 1}, Outcome: []uint32{uint32(outcome)}, StartMs: []int64{t.Started}, DurationUs: []uint64{uint64(c.now-t.Started) * 1000},
	})
}

// save reports a checkpoint of a running task, made now.
func (c *preemptCluster) save(job, index uint64) {
	l := c.st.Running(c.st.Job(job), index)
	c.send(l, &volleyv1.LeaseReport{Saved: []uint64{index, 1}, SavedNumber: []uint64{uint64(c.now)}, SavedMs: []int64{c.now}})
}

// obey follows the oldest n revokes.
func (c *preemptCluster) obey(n int) {
	for ; n > 0 && len(c.revokes) > 0; n-- {
		r := c.revokes[0].Revoke
		c.revokes = c.revokes[1:]
		l := c.st.Lease(r.GetLeaseId())
		if l == nil {
			continue
		}
		set, _ := sharding.ParsePacked(r.GetRuns())
		for _, t := range slices.Collect(c.st.TasksOf(l)) {
			if r.GetKill() && (set.Empty() || set.Contains(t.Index)) {
				c.end(t, volleyv1.Outcome_OUTCOME_KILLED)
			}
		}
		for _, i := range c.unstarted(l) {
			if set.Empty() || set.Contains(i) {
				c.send(l, &volleyv1.LeaseReport{Returned: []uint64{i, 1}})
			}
		}
	}
}

func (c *preemptCluster) obeyAll() { c.obey(1 << 30) }

// changeLeader replaces the state with its snapshot, and the scheduler with one that knows nothing.
func (c *preemptCluster) changeLeader() {
	var b bytes.Buffer
	err := c.st.Freeze().Write(&b)
	if err == nil {
		c.st, err = state.Read(&b)
	}
	if err != nil {
		c.tb.Fatal(err)
	}
	c.p = New(Options{})
}

// decide plans, and returns grants and stops.
func (c *preemptCluster) decide(all bool) (log []string) {
	c.tb.Helper()
	c.p.SetTime(c.now)
	c.p.Plan(c.st, all, func(e *journalv1.Entry) {
		if c.before != nil {
			c.before(e)
		}
		switch op := e.GetOp().(type) {
		case *journalv1.Entry_Grant:
			log = append(log, fmt.Sprintf("%s: %d of job %d", op.Grant.GetNodeId(), op.Grant.GetParallel(), op.Grant.GetJob()))
		case *journalv1.Entry_GangGrant:
			log = append(log, members(op.GangGrant))
		case *journalv1.Entry_TakeBack:
			log = append(log, fmt.Sprintf("take back %d:%v", c.st.Lease(op.TakeBack.GetLeaseId()).Job, op.TakeBack.GetRuns()))
		case *journalv1.Entry_Preempt:
			what := fmt.Sprint(c.st.Lease(op.Preempt.GetLeaseId()).Job)
			if op.Preempt.Index != nil {
				what += fmt.Sprint(":", op.Preempt.GetIndex())
			}
			log = append(log, fmt.Sprintf("stop %s for %d", what, op.Preempt.GetForJob()))
		}
		c.do(e)
	})
	return log
}

// expect lets enough time pass for another search, and compares what a full plan decides.
func (c *preemptCluster) expect(lines ...string) {
	c.tb.Helper()
	c.now += searchAgainMS
	if d := cmp.Diff(lines, c.decide(true)); d != "" {
		c.tb.Errorf("(-want +got)\n%s", d)
	}
}

func (c *preemptCluster) expectWhy(job uint64, want string) {
	c.tb.Helper()
	if got := ExplainWith(c.st, c.st.Job(job), nil, Hints{Now: c.now}).GetReason(); !strings.Contains(got, want) {
		c.tb.Errorf("job %d is explained with\n%s\nwhich lacks\n%s", job, got, want)
	}
}

func withGPUs(n int64, shareMilli uint32) *volleyv1.JobSpec {
	return &volleyv1.JobSpec{Resources: &volleyv1.Resources{Gpu: n, GpuRequest: &volleyv1.GpuRequest{ShareMilli: shareMilli}}}
}

// TestPreempt has a script for each rule.
func TestPreempt(t *testing.T) {
	t.Parallel()
	for name, script := range map[string]func(c *preemptCluster){
		"who loses least goes on from its checkpoint": func(c *preemptCluster) {
			c.node("a", 3)
			exitAlways := &volleyv1.Retry{Rules: []*volleyv1.RetryRule{{OnStatusReason: "*", Action: volleyv1.RetryAction_RETRY_ACTION_EXIT}}}
			c.submit("bob", "", 3, &volleyv1.JobSpec{Retry: exitAlways})
			c.run(3 * time.Minute)
			c.save(1, 1)
			c.run(129 * time.Second)
			c.submit("ann", "urgent", 1, nil)
			c.expect("stop 1:1 for 2")
			c.expectWhy(1, "1 task is being preempted for job 2 of queue urgent")
			c.expectWhy(2, "room is kept for it on node a, where 1 task of job 1 is being preempted")
			c.obeyAll()
			c.expectWhy(1, "1 task was preempted for job 2 of queue urgent and goes on from its checkpoint: 2m10s of work is done again")
			c.expect("a: 1 of job 2")
			c.expect()
			if got := c.st.Task(c.st.Job(1), 1).GetAttempts()[0].GetStatusReason(); got != "Preempted for job 2 of queue urgent" {
				c.tb.Errorf("status reason %q", got)
			}
			if tasks, lostMS := c.st.Preemptions().Totals(); tasks != 1 || lostMS != 130_000 {
				c.tb.Errorf("%d tasks have lost %d ms", tasks, lostMS)
			}
		},
		"room is kept piece by piece, under any leader": func(c *preemptCluster) {
			c.node("a", 2)
			c.node("c", 2)
			c.submit("bob", "", 100, nil)
			c.run(time.Second)
			c.submit("ann", "urgent", 1, cpus2(2))
			c.expect("stop 1:1 for 2", "stop 1:0 for 2")
			c.obey(1)
			c.changeLeader()
			c.submit("cy", "top", 1, cpus2(3)) // fits nowhere
			c.expect()
			c.obeyAll()
			if got := c.decide(false); !slices.Equal(got, []string{"a: 1 of job 2"}) {
				c.tb.Errorf("decided %q", got)
			}
		},
		"the compute reserve is no room, and no reason to wait": func(c *preemptCluster) {
			c.node("a", 8)
			c.putPolicy(&volleyv1.SharePolicy{ComputeReservation: 50})
			c.submit("ann", "urgent", 1, nil)
			c.submit("bob", "", 100, nil)
			c.run(time.Second) // two users: a quarter stays free
			c.submit("ann", "urgent", 1, nil)
			c.expect("stop 2:4 for 3", "a: 1 of job 3")
			c.obeyAll()
			c.expect()
			c.submit("ann", "urgent", 1, cpus2(3))
			c.expect("stop 2:3 for 4", "stop 2:2 for 4", "stop 2:1 for 4")
			c.obeyAll()
			c.expect("a: 1 of job 4")
			c.submit("ann", "urgent", 1, cpus2(2)) // one task of bob is too little
			c.expect()
			if held := c.st.Held(state.CPUUse); held != 6000 {
				c.tb.Errorf("%d thousandths of a CPU are held", held)
			}
		},
		"a multi-node job leaves the compute reserve": func(c *preemptCluster) {
			c.node("a", 4)
			c.node("c", 4)
			c.putPolicy(&volleyv1.SharePolicy{ComputeReservation: 50})
			c.submit("ann", "urgent", 1, nil)
			c.submit("bob", "", 100, nil)
			c.run(time.Second)
			c.submit("ann", "urgent", 2, onNodes(cpus2(2)))
			c.run(time.Second)
			c.obeyAll()
			c.run(time.Second)
			if nodes, held := c.st.Job(3).Slots(), c.st.Held(state.CPUUse); nodes != 2 || held != 6000 {
				c.tb.Errorf("it has %d nodes, and %d thousandths of a CPU are held", nodes, held)
			}
		},
		"an exclusive task gets no more nodes than its quota has": func(c *preemptCluster) {
			c.node("a", 1)
			c.node("c", 4)
			c.node("d", 4)
			c.setQuota(state.UserSubject("ann"), state.QuotaCPUs, 5000)
			c.submit("bob", "", 9, nil)
			c.run(time.Second)
			c.submit("ann", "urgent", 3, exclusiveJob(nil))
			c.run(time.Second)
			if tasks, _ := c.st.Preemptions().Totals(); tasks != 5 {
				c.tb.Errorf("%d tasks were stopped", tasks)
			}
		},
		"a preempted task that is about to start again is not counted on": func(c *preemptCluster) {
			c.node("a", 2)
			c.submit("bob", "", 2, nil)
			c.run(time.Second)
			first := c.submit("ann", "urgent", 1, nil)
			c.expect("stop 1:1 for 2")
			c.obeyAll()
			c.run(time.Second)
			c.end(slices.Collect(c.st.TasksOf(c.st.Lease(c.st.Job(first).FirstLease())))[0], volleyv1.Outcome_OUTCOME_UNSPECIFIED)
			c.expect("a: 1 of job 1")
			c.submit("ann", "urgent", 1, cpus2(2))
			c.expect()
			c.run(DefaultMinRun)
			c.save(1, 0)
			c.expect("stop 1:0 for 3", "stop 1:1 for 3")
		},
		"each task says for whom it was stopped": func(c *preemptCluster) {
			c.node("a", 3)
			c.submit("bob", "", 3, nil)
			c.run(time.Second)
			c.submit("ann", "urgent", 1, nil)
			c.submit("ann", "top", 1, nil)
			c.expect("stop 1:2 for 3", "stop 1:1 for 2")
			c.changeLeader()
			c.obeyAll()
			for i, want := range map[uint64]string{1: "job 2 of queue urgent", 2: "job 3 of queue top"} {
				if last, _ := c.st.Preemptions().Last(c.st.Job(1), i); last.For != want {
					c.tb.Errorf("task %d was stopped for %q", i, last.For)
				}
			}
		},
		"a stop under way serves the next job": func(c *preemptCluster) {
			c.node("a", 2)
			c.submit("bob", "", 2, nil)
			c.run(time.Second)
			c.submit("ann", "urgent", 1, nil)
			c.expect("stop 1:1 for 2")
			c.do(&journalv1.Entry{Op: &journalv1.Entry_Cancel{Cancel: &journalv1.Cancel{Job: 2}}})
			c.submit("ann", "urgent", 1, nil)
			c.expect()
			c.obeyAll()
			c.expect("a: 1 of job 3")
		},
		"the backlog does not take the room": func(c *preemptCluster) {
			c.node("a", 2)
			c.submit("bob", "", 1000, nil)
			c.run(10 * time.Millisecond)
			c.end(slices.Collect(c.st.TasksOf(c.st.Lease(1)))[0], volleyv1.Outcome_OUTCOME_UNSPECIFIED)
			c.run(time.Minute)
			if c.st.Lease(1).Remaining() <= 2 {
				c.tb.Fatal("there is no backlog")
			}
			c.submit("ann", "urgent", 1, nil)
			c.decide(true)
			c.obeyAll()
			c.expect("a: 1 of job 2")
		},
		"nor does a job that is queued for the slot": func(c *preemptCluster) {
			c.do(&journalv1.Entry{Op: &journalv1.Entry_WorkerHello{WorkerHello: &journalv1.WorkerHello{Hello: &volleyv1.Hello{
				NodeId: "a", Name: "a", Epoch: 1, Capacity: &volleyv1.Resources{CpuMilli: 1000}, KnowsQueuedLeases: true,
			}}}})
			c.submit("bob", "", 1, nil)
			c.run(time.Second)
			next := c.submit("bob", "", 1, nil)
			c.do(&journalv1.Entry{Op: &journalv1.Entry_Grant{Grant: &journalv1.Grant{NodeId: "a", Job: next, Attempt: 1, Parallel: 1, Runs: []uint64{0, 1}, Behind: 1}}})
			c.submit("ann", "urgent", 1, nil)
			c.expect("take back 2:[0 1]", "stop 1:0 for 3")
			c.obeyAll()
			c.expect("a: 1 of job 3")
		},
		"what has not started goes first, unless it has": func(c *preemptCluster) {
			c.node("a", 2)
			c.submit("bob", "", 1, nil)
			c.run(time.Second)
			c.submit("bob", "", 1, nil)
			c.expect("a: 1 of job 2")
			c.submit("ann", "urgent", 1, nil)
			c.expect("take back 2:[0 1]")
			c.start(c.st.Lease(2))
			c.expect("stop 2:0 for 3")
		},
		"one large victim loses less than two": func(c *preemptCluster) {
			c.node("a", 4)
			c.submit("bob", "", 1, cpus2(2))
			c.run(time.Second)
			c.submit("bob", "", 2, nil)
			c.run(time.Minute)
			c.submit("ann", "urgent", 1, cpus2(2))
			c.expect("stop 1:0 for 3")
		},
		"only who has the GPU, and all who share it": func(c *preemptCluster) {
			c.hello("a", 8, device("g0", "A100"), device("g1", "A100"))
			c.submit("bob", "urgent", 1, withGPUs(1, 500))
			c.submit("bob", "", 3, withGPUs(1, 500))
			c.run(time.Second)
			c.submit("bob", "", 1, nil)
			c.run(time.Second)
			c.submit("ann", "urgent", 2, withGPUs(1, 0))
			c.expect("stop 2:2 for 4", "stop 2:1 for 4")
			c.obeyAll()
			c.expect("a: 1 of job 4")
			c.expectWhy(4, "preempting tasks of lower tiers would not make room for it")
		},
		"memory and placement count": func(c *preemptCluster) {
			c.node("a", 2)
			c.node("b", 2)
			half := func() *volleyv1.JobSpec {
				return &volleyv1.JobSpec{Resources: &volleyv1.Resources{MemoryBytes: 1 << 33}}
			}
			c.submit("bob", "", 4, half())
			c.run(time.Second)
			c.submit("ann", "urgent", 1, &volleyv1.JobSpec{Resources: &volleyv1.Resources{MemoryBytes: 1<<33 + 1}, Placement: &volleyv1.Placement{Pool: "p"}})
			c.expect("stop 1:3 for 2", "stop 1:2 for 2")
		},
		"concurrency, quota and limits count": func(c *preemptCluster) {
			c.node("a", 16)
			c.submit("bob", "", 16, nil)
			c.run(time.Second)
			c.submit("ann", "urgent", 9, &volleyv1.JobSpec{Concurrency: 2})
			c.expect("stop 1:15 for 2", "stop 1:14 for 2")
			c.do(&journalv1.Entry{Op: &journalv1.Entry_QuotaPut{QuotaPut: &volleyv1.Quota{Subject: state.UserSubject("cy").Proto(), Tasks: proto.Uint64(1)}}})
			c.submit("cy", "urgent", 1, nil)
			c.submit("cy", "urgent", 1, nil)
			c.expect("stop 1:13 for 3")
			limit := &volleyv1.Limit{Name: "api", Concurrency: 5}
			c.do(&journalv1.Entry{Op: &journalv1.Entry_LimitPut{LimitPut: &journalv1.LimitPut{Limit: limit}}})
			c.submit("di", "urgent", 9, &volleyv1.JobSpec{Limits: []*volleyv1.LimitUse{{Name: "api"}}})
			c.expect("stop 1:12 for 5")
			c.expect()
		},
		"not the same tier, nor for a queue that must not": func(c *preemptCluster) {
			c.node("a", 1)
			c.submit("bob", "urgent", 1, nil)
			c.run(time.Second)
			c.putQueue(&volleyv1.Queue{Name: "top", Tier: 20, NoPreempt: true})
			c.submit("ann", "urgent", 1, &volleyv1.JobSpec{Priority: 9999})
			c.submit("ann", "top", 1, nil)
			c.expect()
			c.expectWhy(3, "queue top preempts nothing")
		},
		"not more unsaved work than allowed": func(c *preemptCluster) {
			c.node("a", 1)
			c.submit("bob", "", 1, nil)
			c.run(DefaultMaxLost) // no entry tells of that time
			c.submit("ann", "urgent", 1, nil)
			c.expect()
			c.expectWhy(2, "would lose more than 10m of unsaved work")
			c.save(1, 0)
			c.expect("stop 1:0 for 2")
		},
		"not twice in a row before the minimum run": func(c *preemptCluster) {
			c.node("a", 1)
			c.submit("bob", "", 1, nil)
			c.run(time.Second)
			c.submit("ann", "urgent", 1, nil)
			c.expect("stop 1:0 for 2")
			c.obeyAll()
			c.expectWhy(1, "it was preempted for job 2 of queue urgent and starts over: 2s of work is done again")
			c.run(time.Second)
			c.end(slices.Collect(c.st.TasksOf(c.st.Lease(2)))[0], volleyv1.Outcome_OUTCOME_UNSPECIFIED)
			c.run(time.Second)
			c.submit("ann", "urgent", 1, nil)
			c.expect()
			c.expectWhy(3, "have run for less than 5m")
			c.now += DefaultMinRun.Milliseconds() // no entry tells of that time
			c.expect("stop 1:0 for 3")
		},
		"the budget allows the first stop, and more an hour later": func(c *preemptCluster) {
			c.putPolicy(&volleyv1.SharePolicy{LostBudgetMilli: proto.Uint32(1)})
			c.node("a", 3)
			c.submit("bob", "", 3, nil)
			c.run(time.Minute)
			c.submit("ann", "urgent", 2, nil)
			c.expect("stop 1:2 for 2")
			c.obeyAll()
			c.changeLeader()
			c.expect("a: 1 of job 2")
			c.expectWhy(2, "the work that may be lost in an hour is used up")
			c.run(61 * time.Minute)
			c.save(1, 0)
			c.expect("stop 1:0 for 2")
		},
		"a multi-node victim loses the sum of its ranks": func(c *preemptCluster) {
			c.node("a", 1)
			c.node("b", 1)
			c.node("c", 1)
			c.submit("bob", "", 1, nil)
			c.run(30 * time.Second)
			c.submit("bob", "", 2, onNodes(cpus2(1)))
			c.run(time.Minute)
			c.submit("ann", "urgent", 1, nil)
			c.expect("stop 1:0 for 3")
			c.submit("ann", "urgent", 2, nil)
			c.expect("stop 2 for 4")
			c.obeyAll()
			c.expect("a: 1 of job 3", "b: 1 of job 4", "c: 1 of job 4")
			c.expectWhy(2, "it was preempted for job 4 of queue urgent")
		},
		"a multi-node job preempts all or nothing": func(c *preemptCluster) {
			c.node("a", 1)
			c.node("b", 1)
			c.node("c", 1)
			c.submit("bob", "", 1, nil)
			c.run(time.Hour)
			c.submit("bob", "", 100, nil)
			c.run(time.Second)
			c.submit("ann", "urgent", 3, onNodes(cpus2(1)))
			c.expect()
			c.save(1, 0)
			c.expect("stop 1:0 for 3", "stop 2:1 for 3", "stop 2:0 for 3")
			c.obey(2)
			c.changeLeader()
			c.expect()
			c.obeyAll()
			c.expect("multinode 3 attempt 1: a:[0], b:[1], c:[2]")
		},
		"reclaim helps up to half of an equal part": func(c *preemptCluster) {
			c.putPolicy(&volleyv1.SharePolicy{ReclaimPools: []string{"p"}})
			c.node("a", 8)
			c.node("b", 8)
			c.submit("bob", "", 100, nil)
			c.run(time.Second)
			c.submit("ann", "", 100, nil)
			c.expect()
			c.now += reclaimAfterMS - 3*searchAgainMS
			c.expect()
			c.expectWhy(2, "tasks of job 1 are preempted for it once its owner has had less than half of an equal part for 5m")
			c.now += searchAgainMS
			c.expect("stop 1:15 for 2", "stop 1:14 for 2")
			c.obeyAll()
			c.expect("b: 2 of job 2")
			c.run(6 * time.Minute)
			c.save(1, 8)
			c.expect()
		},
		"reclaim goes by the nodes that a pool selects": func(c *preemptCluster) {
			c.putPolicy(&volleyv1.SharePolicy{ReclaimPools: []string{"named"}})
			c.do(&journalv1.Entry{Op: &journalv1.Entry_PoolPut{PoolPut: &volleyv1.Pool{Name: "named", Nodes: []string{"a"}}}})
			c.node("a", 4)
			c.node("b", 12)
			c.submit("bob", "", 100, nil)
			c.run(time.Second)
			c.submit("ann", "", 100, nil)
			c.expect()
			c.now += reclaimAfterMS
			c.expect("stop 1:3 for 2")
			c.obeyAll()
			c.expect("a: 1 of job 2")
		},
		"reclaim leaves nobody with less than half": func(c *preemptCluster) {
			c.putPolicy(&volleyv1.SharePolicy{ReclaimPools: []string{"*"}})
			c.node("a", 4)
			c.submit("bob", "", 1, cpus2(4))
			c.run(time.Second)
			c.submit("ann", "", 1, cpus2(4))
			c.run(6 * time.Minute)
			c.expect()
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			script(newPreemptCluster(t))
		})
	}
}

// TestPreemptionPauses: a search that finds nothing is repeated the more rarely the more it has cost, and
// none is made without tiers.
func TestPreemptionPauses(t *testing.T) {
	t.Parallel()
	c := newPreemptCluster(t)
	for i := range 20 {
		c.node(fmt.Sprint("a", i), 10)
	}
	c.submit("bob", "", 300, nil)
	c.run(time.Hour)
	if c.expect(); c.p.preemptor.nextPass != 0 {
		t.Error("a pass was made although no job of a higher tier waits")
	}
	c.submit("ann", "urgent", 1, nil)
	c.expect()
	searched := c.p.preemptor.nextPass - c.now
	c.now += 250
	c.decide(true)
	if skipped := c.p.preemptor.nextPass - c.now; searched < 200/visitsPerPauseMS || skipped > 0 {
		t.Errorf("pauses of %d ms after a search of 200 tasks, and of %d ms after the next plan", searched, skipped)
	}
}
