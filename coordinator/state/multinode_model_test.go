// SPDX-License-Identifier: Apache-2.0

package state

import (
	"bytes"
	"cmp"
	"fmt"
	"testing"

	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// multiNodeWorld is what workers hold of multi-node jobs, kept by itself: what was granted and
// taken back, and how every rank has ended.
type multiNodeWorld struct {
	t    *rapid.T
	st   *State
	log  [][]byte
	seqs map[string]uint64
	// held leases by number.
	held map[uint64]*multiNodePart
	// ends of ranks by job, attempt and rank.
	ends map[string]volleyv1.Outcome
	fold EventFold
}

type multiNodePart struct {
	job     uint64
	attempt uint32
	node    string
	waiting *sharding.Set
	running *sharding.Set
	revoked bool
}

func (g *multiNodeWorld) apply(e *journalv1.Entry) (Result, error) {
	e.TimeMs = int64(len(g.log)) * 10
	data, err := proto.Marshal(e)
	if err != nil {
		g.t.Fatal(err)
	}
	before := write(g.t, g.st.Freeze())
	r, effects, err := g.st.Apply(e)
	if err != nil {
		if !bytes.Equal(before, write(g.t, g.st.Freeze())) {
			g.t.Fatalf("%v is refused (%v) and has changed the state", e, err)
		}
		return r, err
	}
	g.log = append(g.log, data)
	g.effects(effects)
	mustFold(g.t, &g.fold, g.st)
	if err := g.st.CheckInvariants(); err != nil {
		g.t.Fatalf("after %v: %v", e, err)
	}
	return r, nil
}

// effects are taken in by the workers, and held against each other.
func (g *multiNodeWorld) effects(effects []Effect) {
	granted := map[uint64]uint32{}
	for _, e := range effects {
		switch e := e.(type) {
		case GrantEffect:
			id := e.Grant.GetJob()
			set, _ := sharding.ParsePacked(e.Grant.GetRuns())
			for _, o := range g.held {
				if o.job == id && o.attempt != e.Grant.GetAttempt() {
					g.t.Fatalf("job %d is granted attempt %d, and %s has a lease of attempt %d", id, e.Grant.GetAttempt(), o.node, o.attempt)
				}
			}
			granted[id] += uint32(len(e.Grant.GetGang().GetNumbers()))
			g.held[e.Grant.GetLeaseId()] = &multiNodePart{
				job: id, attempt: e.Grant.GetAttempt(), node: g.st.Worker(e.Worker).NodeID(), waiting: set, running: new(sharding.Set),
			}
		case RevokeEffect:
			if p := g.held[e.Revoke.GetLeaseId()]; p != nil {
				p.revoked = true
			}
		default:
		}
	}
	for _, e := range effects {
		if e, ok := e.(GrantEffect); ok && granted[e.Grant.GetJob()] != e.Grant.GetGang().GetNodes() {
			g.t.Fatalf("job %d has %d of %d nodes", e.Grant.GetJob(), granted[e.Grant.GetJob()], e.Grant.GetGang().GetNodes())
		}
	}
}

// part draws a lease that somebody holds.
func (g *multiNodeWorld) part(t *rapid.T) (uint64, *multiNodePart) {
	var ids []uint64
	for id := range g.st.leases.nextID {
		if g.held[id] != nil {
			ids = append(ids, id)
		}
	}
	if len(ids) == 0 {
		t.Skip("nothing is held")
	}
	id := rapid.SampledFrom(ids).Draw(t, "lease")
	return id, g.held[id]
}

func (g *multiNodeWorld) report(p *multiNodePart, lr *volleyv1.LeaseReport) {
	g.seqs[p.node]++
	w := g.st.WorkerByNode(p.node)
	if _, err := g.apply(&journalv1.Entry{Op: &journalv1.Entry_WorkerReport{WorkerReport: &journalv1.WorkerReport{
		NodeId: p.node, Epoch: w.Epoch, Session: w.Session, Report: &volleyv1.Report{Seq: g.seqs[p.node], Leases: []*volleyv1.LeaseReport{lr}},
	}}}); err != nil {
		g.t.Fatal(err)
	}
	if p.waiting.Empty() && p.running.Empty() {
		delete(g.held, lr.GetLeaseId())
	}
}

func (g *multiNodeWorld) end(id uint64, p *multiNodePart, i uint64, outcome volleyv1.Outcome) {
	p.running.Remove(i)
	g.ends[fmt.Sprint(p.job, p.attempt, i)] = outcome
	exit := uint32(0)
	if outcome != volleyv1.Outcome_OUTCOME_UNSPECIFIED {
		exit = 1
	}
	g.report(p, &volleyv1.LeaseReport{LeaseId: id, Finished: []uint64{i, 1}, Outcome: []uint32{uint32(outcome)}, ExitCode: []uint32{exit}})
}

// rest has what is revoked come back.
func (g *multiNodeWorld) rest(id uint64, p *multiNodePart) {
	lr := &volleyv1.LeaseReport{LeaseId: id, Returned: p.waiting.AppendPacked(nil)}
	p.waiting.Reset()
	for i := range p.running.All() {
		lr.Finished = append(lr.Finished, i, 1)
		lr.Outcome = append(lr.Outcome, uint32(volleyv1.Outcome_OUTCOME_KILLED))
		g.ends[fmt.Sprint(p.job, p.attempt, i)] = volleyv1.Outcome_OUTCOME_KILLED
	}
	p.running.Reset()
	g.report(p, lr)
}

// judge: a job that has succeeded has done so with all ranks that decide, in one
// attempt; one that waits or has ended holds nothing; and no budget is exceeded.
func (g *multiNodeWorld) judge() {
	for _, id := range g.st.JobIDs() {
		j := g.st.Job(id)
		a, m := j.MultiNode(), j.Spec.GetMultiNode()
		if a == nil {
			g.judgeSweep(j)
			continue
		}
		if a.Phase == MultiNodeWaiting || a.Done() {
			for lease, p := range g.held {
				if p.job == id {
					g.t.Fatalf("job %d is in phase %d, and %s has lease %d", id, a.Phase, p.node, lease)
				}
			}
		}
		if charged := int(a.Attempt) - int(a.uncounted); charged > int(max(j.Spec.GetRetry().GetAttempts(), 1)) {
			g.t.Fatalf("job %d has used %d attempts of %d", id, charged, j.Spec.GetRetry().GetAttempts())
		}
		if a.Phase != MultiNodeSucceeded {
			continue
		}
		for i := range uint64(a.Nodes) * a.RanksPerNode() {
			node := sharding.RankNode(m, i)
			if m.GetEnd() == volleyv1.GangEnd_GANG_END_MAIN && node != m.GetMainNode() || sharding.GroupOf(m, node).GetHostOnly() {
				continue
			}
			if out, ended := g.ends[fmt.Sprint(id, a.Attempt, i)]; !ended || out != volleyv1.Outcome_OUTCOME_UNSPECIFIED {
				g.t.Fatalf("job %d has succeeded in attempt %d, and rank %d has not (ended %v, %v)", id, a.Attempt, i, ended, out)
			}
		}
	}
}

// judgeSweep: a task has succeeded only if its point job has, and as many point jobs are live as may be.
func (g *multiNodeWorld) judgeSweep(j *Job) {
	live := uint64(0)
	for i := range j.Size {
		live += uint64(b2i(g.st.LivePointJob(j, i) != nil))
		rank, ok := g.st.PointRank(j, i)
		if j.taskSucceeded(i) && (!ok || !j.TakenOver(i) && !g.st.Job(rank.Job).allSucceeded()) {
			g.t.Fatalf("task %d:%d has succeeded without its point job", j.ID, i)
		}
	}
	if want := min(j.Ready()+j.Leased(), cmp.Or(j.Spec.GetConcurrency(), j.Size)); live != want {
		g.t.Fatalf("sweep %d has %d live point jobs, want %d", j.ID, live, want)
	}
}

// makeSweep turns the submit of a multi-node job into that of a sweep, which may reuse or wait for job 1.
func (g *multiNodeWorld) makeSweep(t *rapid.T, op *journalv1.Submit) {
	op.Size, op.Array, op.MultiNodeSweep, op.Tally, op.Origins, op.ReusesDetails = 2, true, true, true, true, true
	op.Spec.Space = &volleyv1.Space{Kind: &volleyv1.Space_Sweep{Sweep: &volleyv1.Sweep{}}}
	op.Spec.Concurrency = rapid.Uint64Range(0, 1).Draw(t, "concurrency")
	op.Spec.MaxFailures = &volleyv1.MaxFailures{Count: rapid.Uint64Range(0, 2).Draw(t, "maxFailures")}
	first := g.st.Job(1)
	switch link := rapid.IntRange(0, 3).Draw(t, "link"); {
	case link == 1:
		op.DependsOn = []*journalv1.Depend{{Type: volleyv1.DependencyType_DEPENDENCY_TYPE_SEQUENTIAL}}
	case first == nil || !first.Array:
	case link == 2:
		op.DependsOn = []*journalv1.Depend{{Job: 1, Type: nToN}}
	default:
		op.Reuse = []*journalv1.Reuse{{FromJob: 1, Count: 2}}
	}
}

// TestMultiNodeJobs: random histories of multi-node jobs and sweeps of them. Whatever happens, no two attempts of one are
// held at once, what is granted is granted whole, success is that of all who decide,
// a snapshot in between changes nothing, and everything ends.
func TestMultiNodeJobs(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		g := &multiNodeWorld{t: t, st: New(), seqs: map[string]uint64{}, held: map[uint64]*multiNodePart{}, ends: map[string]volleyv1.Outcome{}}
		names := []string{"a", "b", "c", "d"}
		epochs := map[string]uint64{}
		hello := func(n string, held ...*volleyv1.HeldLease) {
			if _, err := g.apply(&journalv1.Entry{Op: &journalv1.Entry_WorkerHello{WorkerHello: &journalv1.WorkerHello{Hello: &volleyv1.Hello{
				NodeId: n, Name: n, Epoch: epochs[n], LastSeq: g.seqs[n], Capacity: &volleyv1.Resources{CpuMilli: 4000}, Held: held, KnowsFormat8: true,
			}}}}); err != nil {
				t.Fatal(err)
			}
		}
		for _, n := range names {
			epochs[n] = 1
			hello(n)
		}
		node := func(t *rapid.T) string { return rapid.SampledFrom(names).Draw(t, "node") }
		job := func(t *rapid.T) uint64 {
			if g.st.LastJob() == 0 {
				t.Skip("there is no job")
			}
			return rapid.Uint64Range(1, g.st.LastJob()).Draw(t, "job")
		}
		withRanks := func(t *rapid.T) uint64 {
			id := job(t)
			if g.st.Job(id).Array {
				t.Skip("it is a sweep")
			}
			return id
		}
		actions := map[string]func(*rapid.T){
			"submit": func(t *rapid.T) {
				if g.st.LastJob() >= 4 {
					t.Skip("enough jobs")
				}
				m := &volleyv1.MultiNode{
					Nodes: rapid.Uint32Range(1, 4).Draw(t, "nodes"), RanksPerNode: rapid.Uint32Range(1, 2).Draw(t, "ranks"),
					End: rapid.SampledFrom([]volleyv1.GangEnd{0, 1, 2}).Draw(t, "end"), ShareWorkers: rapid.Bool().Draw(t, "share"),
				}
				m.MinNodes = rapid.Uint32Range(0, m.GetNodes()).Draw(t, "min")
				if m.GetNodes() > 1 && m.GetMinNodes() != 1 && rapid.IntRange(0, 3).Draw(t, "host") == 0 {
					m.Groups = []*volleyv1.NodeGroup{{First: 1, Count: m.GetNodes() - 1, HostOnly: true}}
				}
				op := &journalv1.Submit{Size: sharding.Ranks(m), Spec: &volleyv1.JobSpec{
					Name: "g", Command: []string{"x"}, MultiNode: m, Resources: &volleyv1.Resources{CpuMilli: 500}, Retry: &volleyv1.Retry{Attempts: rapid.Int32Range(0, 3).Draw(t, "retry")},
				}}
				if rapid.Bool().Draw(t, "sweep") {
					g.makeSweep(t, op)
				}
				if _, err := g.apply(&journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: op}}); err != nil {
					t.Fatal(err)
				}
			},
			"grant": func(t *rapid.T) { g.grant(t, withRanks(t), rapid.Permutation(names).Draw(t, "order")) },
			"start": func(t *rapid.T) {
				id, p := g.part(t)
				if p.revoked || p.waiting.Empty() {
					t.Skip("nothing to start")
				}
				lr := &volleyv1.LeaseReport{LeaseId: id, Started: p.waiting.AppendPacked(nil)}
				p.running.Union(p.waiting)
				p.waiting.Reset()
				g.report(p, lr)
			},
			"end": func(t *rapid.T) {
				id, p := g.part(t)
				i, ok := p.running.Min()
				if !ok {
					t.Skip("nothing runs")
				}
				g.end(id, p, i, rapid.SampledFrom([]volleyv1.Outcome{0, 0, 0, 1, 2, 3}).Draw(t, "outcome"))
			},
			"hand back": func(t *rapid.T) {
				id, p := g.part(t)
				if p.waiting.Empty() {
					t.Skip("nothing waits")
				}
				lr := &volleyv1.LeaseReport{LeaseId: id, Returned: p.waiting.AppendPacked(nil)}
				p.waiting.Reset()
				g.report(p, lr)
			},
			"revoked": func(t *rapid.T) {
				id, p := g.part(t)
				if !p.revoked {
					t.Skip("it was not revoked")
				}
				g.rest(id, p)
			},
			"hello": func(t *rapid.T) { // of the same process; or of the next one, which has nothing
				n := node(t)
				if rapid.IntRange(0, 3).Draw(t, "restart") == 0 {
					epochs[n]++
					g.forget(n)
					g.seqs[n] = 0
					hello(n)
					return
				}
				var held []*volleyv1.HeldLease
				for id := range g.st.leases.nextID {
					if p := g.held[id]; p != nil && p.node == n {
						all := p.waiting.Clone()
						all.Union(p.running)
						held = append(held, &volleyv1.HeldLease{LeaseId: id, Unfinished: all.AppendPacked(nil), Running: p.running.AppendPacked(nil)})
					}
				}
				hello(n, held...)
			},
			"lost": func(t *rapid.T) {
				n := node(t)
				g.forget(n)
				if _, err := g.apply(&journalv1.Entry{Op: &journalv1.Entry_WorkerLost{WorkerLost: &journalv1.WorkerLost{NodeId: n, Epoch: epochs[n]}}}); err != nil {
					t.Fatal(err)
				}
				epochs[n]++
				g.seqs[n] = 0
				hello(n)
			},
			"drain": func(t *rapid.T) {
				n := node(t)
				op := &journalv1.NodeDrain{NodeId: n}
				if rapid.Bool().Draw(t, "at once") {
					op.DeadlineMs = new(int64)
				}
				_, _ = g.apply(&journalv1.Entry{Op: &journalv1.Entry_NodeDrain{NodeDrain: op}})
				_, _ = g.apply(&journalv1.Entry{Op: &journalv1.Entry_NodeResume{NodeResume: &journalv1.NodeResume{NodeId: n}}})
			},
			"cancel": func(t *rapid.T) {
				_, _ = g.apply(&journalv1.Entry{Op: &journalv1.Entry_Cancel{Cancel: &journalv1.Cancel{Job: job(t), Terminate: rapid.Bool().Draw(t, "kill")}}})
			},
			"cancel task": func(t *rapid.T) {
				op := &journalv1.Cancel{Job: job(t), Index: new(rapid.Uint64Range(0, 1).Draw(t, "index")), Terminate: rapid.Bool().Draw(t, "kill"), KeepReasons: true}
				_, _ = g.apply(&journalv1.Entry{Op: &journalv1.Entry_Cancel{Cancel: op}})
			},
			"release": func(t *rapid.T) {
				id := withRanks(t)
				j := g.st.Job(id)
				_, err := g.apply(&journalv1.Entry{Op: &journalv1.Entry_GangRelease{GangRelease: &journalv1.GangRelease{Job: id, Attempt: j.MultiNode().Attempt}}})
				if held := err == nil; held && g.st.Job(id).MultiNode().Phase == MultiNodeHeld {
					t.Fatal("released and still held")
				}
			},
			"note": func(t *rapid.T) {
				id, ms := withRanks(t), rapid.Int64Range(1, 1000).Draw(t, "ms")
				was := *g.st.Job(id).MultiNode()
				_, err := g.apply(&journalv1.Entry{Op: &journalv1.Entry_GangRelease{GangRelease: &journalv1.GangRelease{Job: id, Attempt: was.Attempt, PassedMs: ms}}})
				now := *g.st.Job(id).MultiNode()
				if err == nil {
					was.Passed = max(was.Passed, ms)
				}
				if held := was.Phase == MultiNodeHeld; held != (err == nil) || now != was {
					t.Fatalf("noted %d ms: %v, %+v, want %+v", ms, err, now, was)
				}
			},
			"preempt": func(t *rapid.T) {
				id, _ := g.part(t)
				_, _ = g.apply(&journalv1.Entry{Op: &journalv1.Entry_Preempt{Preempt: &journalv1.Preempt{LeaseId: id, Idle: rapid.Bool().Draw(t, "idle")}}})
			},
			"rerun": func(t *rapid.T) {
				_, _ = g.apply(&journalv1.Entry{Op: &journalv1.Entry_Rerun{Rerun: &journalv1.Rerun{Job: job(t), FailedOnly: rapid.Bool().Draw(t, "failed")}}})
			},
			"update": func(t *rapid.T) {
				op := &journalv1.JobUpdate{Job: job(t), Held: new(rapid.Bool().Draw(t, "held")), Priority: new(rapid.Int32Range(0, 1).Draw(t, "priority"))}
				op.TimeoutMs = new(rapid.Int64Range(0, 2).Draw(t, "timeout"))
				_, _ = g.apply(updateEntry(op))
			},
			"snapshot": func(t *rapid.T) {
				a := write(t, g.st.Freeze())
				st, err := Read(bytes.NewReader(a))
				if err != nil {
					t.Fatal(err)
				}
				if !bytes.Equal(a, write(t, st.Freeze())) {
					t.Fatal("a snapshot that was read writes another one")
				}
				g.st = st
			},
			"": func(*rapid.T) { g.judge() },
		}
		// What brings a job forward happens more often than what stops it.
		for _, name := range []string{"grant", "start", "end", "revoked"} {
			for n := range 4 {
				actions[fmt.Sprint(name, n)] = actions[name]
			}
		}
		t.Repeat(actions)
		for _, id := range g.st.JobIDs() {
			_, _ = g.apply(updateEntry(&journalv1.JobUpdate{Job: id, Held: new(false)})) // refused for point jobs and ended ones
		}
		g.finish(names)
		twin := New()
		for _, data := range g.log {
			var e journalv1.Entry
			if err := proto.Unmarshal(data, &e); err != nil {
				t.Fatal(err)
			}
			if _, _, err := twin.Apply(&e); err != nil {
				t.Fatalf("the replay refuses %v: %v", &e, err)
			}
		}
		if !bytes.Equal(write(t, g.st.Freeze()), write(t, twin.Freeze())) {
			t.Fatal("the same entries end in another state")
		}
		for len(g.st.EndedJobs()) > 0 {
			if _, err := g.apply(&journalv1.Entry{Op: &journalv1.Entry_Purge{Purge: &journalv1.Purge{Jobs: []uint64{g.st.EndedJobs()[0]}, Delete: true}}}); err != nil {
				t.Fatal(err)
			}
		}
		if g.st.Jobs() > 0 {
			t.Fatalf("jobs %v have outlasted their sweeps", g.st.JobIDs())
		}
	})
}

// forget is what a node holds being lost with its process.
func (g *multiNodeWorld) forget(node string) {
	for id, p := range g.held {
		if p.node == node {
			delete(g.held, id)
		}
	}
}

// grant gives the job to nodes in the order given, if it waits for room.
func (g *multiNodeWorld) grant(t *rapid.T, id uint64, order []string) {
	j := g.st.Job(id)
	a := j.MultiNode()
	if a.Phase != MultiNodeWaiting || j.Ready() == 0 {
		t.Skip("it is not waiting for room")
	}
	op := &journalv1.GangGrant{Job: id, Attempt: a.Attempt + 1, Nodes: rapid.Uint32Range(a.LeastNodes(), a.spec.GetNodes()).Draw(t, "nodes")}
	n := uint32(0)
	for _, name := range order {
		w := g.st.WorkerByNode(name)
		m := &journalv1.GangMember{NodeId: name}
		room := w.Room()
		for n < op.GetNodes() && w.Status == NodeReady && room.Fits(j.Shape) >= a.RanksPerNode() && (a.spec.GetShareWorkers() || len(m.GetNumbers()) == 0) {
			for range a.RanksPerNode() {
				room.Take(j.Shape)
			}
			m.Numbers = append(m.Numbers, n)
			n++
		}
		if len(m.GetNumbers()) > 0 {
			op.Members = append(op.Members, m)
		}
	}
	if n < op.GetNodes() {
		t.Skip("there is no room")
	}
	if _, err := g.apply(&journalv1.Entry{Op: &journalv1.Entry_GangGrant{GangGrant: op}}); err != nil {
		t.Fatal(err)
	}
}

// finish lets everything end: what is revoked comes back, the rest succeeds.
func (g *multiNodeWorld) finish(names []string) {
	for _, n := range names {
		_, _ = g.apply(&journalv1.Entry{Op: &journalv1.Entry_NodeResume{NodeResume: &journalv1.NodeResume{NodeId: n}}})
	}
	for range 100 {
		for id := range g.st.leases.nextID {
			p := g.held[id]
			switch {
			case p == nil:
			case p.revoked:
				g.rest(id, p)
			default:
				if !p.waiting.Empty() {
					lr := &volleyv1.LeaseReport{LeaseId: id, Started: p.waiting.AppendPacked(nil)}
					p.running.Union(p.waiting)
					p.waiting.Reset()
					g.report(p, lr)
				}
				j := g.st.Job(p.job)
				for i := range p.running.Clone().All() {
					if !p.revoked && !sharding.GroupOf(j.Spec.GetMultiNode(), sharding.RankNode(j.Spec.GetMultiNode(), i)).GetHostOnly() {
						g.end(id, p, i, volleyv1.Outcome_OUTCOME_UNSPECIFIED)
					}
				}
			}
		}
		g.judge()
		for _, id := range g.st.JobIDs() {
			if j := g.st.Job(id); !j.Array && j.MultiNode().Phase == MultiNodeWaiting && len(g.held) == 0 {
				if _, err := g.apply(&journalv1.Entry{Op: &journalv1.Entry_Cancel{Cancel: &journalv1.Cancel{Job: id}}}); err != nil {
					g.t.Fatal(err)
				}
			}
		}
		if g.st.LiveJobs() == 0 {
			return
		}
	}
	g.t.Fatalf("%d jobs have not ended", g.st.LiveJobs())
}
