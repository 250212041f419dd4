// SPDX-License-Identifier: Apache-2.0

package sim

import (
	"container/heap"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/journal/journaltest"
	"github.com/volley-batch/volley/coordinator/scheduler"
	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// PairOptions configure a run in which two multi-node jobs and many small jobs
// compete for a few nodes, under one coordinator that never fails. It checks
// which job starts when.
type PairOptions struct {
	Seed uint64
	// Strict plans without backfill, see scheduler.Options.
	Strict bool
	// Faults adds workers that never get ready, are lost or drained, failing
	// ranks and message delays. Without it, tasks take exactly their time and
	// messages none.
	Faults bool
	// Vague makes users give only upper bounds as estimates, or none.
	Vague bool
	// Trace, if set, receives a line for each event.
	Trace func(format string, args ...any)
	// Partial plants a bug: only a part of an attempt is sent to the workers.
	Partial bool
}

// PairStats of a run.
type PairStats struct {
	// Makespan is in milliseconds. Used and Capacity are the CPU time used and
	// available until then, in milli-CPU times milliseconds.
	Makespan, Used, Capacity int64
	// Heads counts multi-node jobs that waited at the head of the queue,
	// Backfilled the jobs that started meanwhile.
	Heads, Backfilled int
	// Held is the longest time, in milliseconds, that an attempt has held workers
	// without running; Releases counts holds that ran out.
	Held     int64
	Releases int
	// Restarts counts attempts of multi-node jobs beyond the first.
	Restarts int
	// Starts are when jobs began, by number, in milliseconds.
	Starts map[uint64]int64
}

// RunPair does one run. The error is a broken promise.
func RunPair(o PairOptions) (PairStats, error) {
	p := newPair(o)
	if p.err == nil {
		p.setUp()
		p.run()
	}
	if p.err != nil {
		return p.stats, fmt.Errorf("pair %d (strict %v, faults %v, vague %v), at %d ms: %w", o.Seed, o.Strict, o.Faults, o.Vague, p.now, p.err)
	}
	return p.stats, nil
}

type pair struct {
	o     PairOptions
	rng   *rand.Rand
	now   int64 // ms
	queue eventQueue
	seq   uint64
	err   error
	stats PairStats

	mem   *journaltest.Memory
	core  *engine.Core
	nodes []*pairNode
	jobs  map[uint64]*pairJob
	// leases that nodes have, by number.
	leases map[uint64]*pairLease
	// pending counts the queued events other than clock ticks and checks.
	pending int
	// onStart, if set, is called when a job starts.
	onStart func(*pairJob)
	// unchecked turns off the checks of invariants and of the head of the queue.
	unchecked bool
	ticking   bool
}

type pairNode struct {
	name  string
	cap   int64
	up    bool
	epoch uint64
	seq   uint64
}

type pairJob struct {
	id        uint64
	takes     int64 // ms
	estimate  int64
	fails     float64
	multiNode *volleyv1.MultiNode
	cpu       int64
	user      string
	// unready is how many attempts get a node that never becomes ready.
	unready int
	started bool
	attempt uint32 // that runs or is to run
	members int
	ready   int
	since   int64
	begun   bool
	head    bool
	// promised is the latest start if no job overtook it.
	promised int64
}

type pairLease struct {
	id        uint64
	job       *pairJob
	node      *pairNode
	epoch     uint64
	attempt   uint32
	multiNode bool
	waiting   *sharding.Set
	running   map[uint64]int64 // expected end by index, from the job's estimate
	parallel  uint64
	over      bool
}

const pairStart = 1_800_000_000_000

func newPair(o PairOptions) *pair {
	p := &pair{o: o, rng: rand.New(rand.NewPCG(o.Seed, 0x67616e67)), jobs: map[uint64]*pairJob{}, leases: map[uint64]*pairLease{}}
	p.stats.Starts = map[uint64]int64{}
	mem, err := journaltest.NewMemory(journaltest.MemoryConfig{})
	if err != nil {
		p.err = err
		return p
	}
	p.mem = mem
	forEver := 1000 * 24 * time.Hour
	p.core = engine.NewCore(mem, "pair", engine.Options{
		Scheduler: scheduler.Options{Strict: o.Strict}, WorkerLease: forEver, ReconnectGrace: forEver, ProbeGrace: forEver, ReturnGrace: forEver,
		KeepAge: -1, KeepNodes: -1, SnapshotRecords: 1 << 30, SnapshotBytes: 1 << 60,
		Boot: func() time.Duration { return time.Duration(p.now)*time.Millisecond + time.Hour },
	}, p.release)
	p.pump()
	return p
}

func (p *pair) wall() time.Time { return time.UnixMilli(pairStart + p.now) }

func (p *pair) after(ms int64, f func()) {
	p.pending++
	p.push(ms, func() {
		p.pending--
		f()
	})
}

func (p *pair) push(ms int64, f func()) {
	p.seq++
	heap.Push(&p.queue, event{p.now + ms, p.seq, f})
}

func (p *pair) trace(format string, args ...any) {
	if p.o.Trace != nil {
		p.o.Trace("%8d ms  "+format, append([]any{p.now}, args...)...)
	}
}

func (p *pair) chance(c float64) bool { return p.rng.Float64() < c }

func (p *pair) failf(format string, args ...any) {
	if p.err == nil {
		p.err = fmt.Errorf(format, args...)
	}
}

// delay of a message.
func (p *pair) delay() int64 {
	if !p.o.Faults {
		return 0
	}
	return p.rng.Int64N(50)
}

func (p *pair) setUp() {
	n := 2 + p.rng.IntN(7)
	cap := int64(1000 * (1 + p.rng.IntN(8)))
	for i := range n {
		node := &pairNode{name: fmt.Sprintf("n%d", i), cap: cap}
		if p.chance(0.2) {
			node.cap = int64(1000 * (1 + p.rng.IntN(8)))
		}
		p.nodes = append(p.nodes, node)
		p.after(0, func() { p.hello(node) })
	}
	for range 2 {
		p.after(p.rng.Int64N(30_000), p.submitMultiNode)
	}
	for range 5 + p.rng.IntN(20) {
		p.after(p.rng.Int64N(60_000), p.submitSmall)
	}
	if !p.o.Faults {
		return
	}
	for range p.rng.IntN(4) {
		node := p.nodes[p.rng.IntN(n)]
		p.after(p.rng.Int64N(120_000), func() { p.loseNode(node) })
	}
	if p.chance(0.3) {
		node := p.nodes[p.rng.IntN(n)]
		p.after(p.rng.Int64N(60_000), func() { p.drain(node) })
	}
}

func (p *pair) hello(n *pairNode) {
	n.up = true
	n.epoch++
	n.seq = 0
	p.do(&journalv1.Entry{Op: &journalv1.Entry_WorkerHello{WorkerHello: &journalv1.WorkerHello{Hello: &volleyv1.Hello{
		NodeId: n.name, Name: n.name, Epoch: n.epoch, Capacity: &volleyv1.Resources{CpuMilli: n.cap, MemoryBytes: 1 << 30},
	}}}})
}

// loseNode declares a node lost, and brings it back later.
func (p *pair) loseNode(n *pairNode) {
	if !n.up {
		return
	}
	n.up = false
	for id, l := range p.leases {
		if l.node == n {
			l.over = true
			delete(p.leases, id)
		}
	}
	p.do(&journalv1.Entry{Op: &journalv1.Entry_WorkerLost{WorkerLost: &journalv1.WorkerLost{NodeId: n.name, Epoch: n.epoch}}})
	p.after(1000+p.rng.Int64N(20_000), func() { p.hello(n) })
}

func (p *pair) drain(n *pairNode) {
	limit := p.rng.Int64N(5000)
	p.do(&journalv1.Entry{Op: &journalv1.Entry_NodeDrain{NodeDrain: &journalv1.NodeDrain{NodeId: n.name, DeadlineMs: &limit}}})
	p.after(limit+1000, func() {
		p.do(&journalv1.Entry{Op: &journalv1.Entry_NodeResume{NodeResume: &journalv1.NodeResume{NodeId: n.name}}})
	})
}

// submitMultiNode submits a job for more than half of the nodes, so that two do
// not fit.
func (p *pair) submitMultiNode() {
	nodes := uint32(1 + len(p.nodes)/2 + p.rng.IntN(len(p.nodes)-len(p.nodes)/2))
	m := &volleyv1.MultiNode{Nodes: min(nodes, uint32(len(p.nodes))), RanksPerNode: uint32(1 + p.rng.IntN(2)), ShareWorkers: p.chance(0.2)}
	if p.chance(0.2) && m.GetNodes() > 1 {
		m.MinNodes = 1 + uint32(p.rng.IntN(int(m.GetNodes()-1)))
	}
	if p.chance(0.2) {
		m.End = volleyv1.GangEnd_GANG_END_MAIN
	}
	// The smallest node must be able to hold a node of it.
	least := p.nodes[0].cap
	for _, n := range p.nodes {
		least = min(least, n.cap)
	}
	cpu := max(250, least/int64(m.GetRanksPerNode())/int64(1+p.rng.IntN(2)))
	j := &pairJob{takes: 1000 + p.rng.Int64N(60_000), multiNode: m, cpu: cpu}
	if p.o.Faults {
		j.fails = 0.1
		if p.chance(0.15) {
			j.unready = 1 + p.rng.IntN(3)
		}
	}
	p.submit(j, sharding.Ranks(m), &volleyv1.JobSpec{
		Name: "gang", Command: []string{"train"}, MultiNode: m, Resources: &volleyv1.Resources{CpuMilli: cpu}, Retry: &volleyv1.Retry{Attempts: 10},
	})
}

func (p *pair) submitSmall() {
	most := p.nodes[0].cap
	for _, n := range p.nodes {
		most = max(most, n.cap)
	}
	cpu := int64(250 * (1 + p.rng.IntN(int(most/250))))
	if p.chance(0.7) {
		cpu = int64(250 * (1 + p.rng.IntN(4)))
	}
	j := &pairJob{takes: 500 + p.rng.Int64N(30_000), cpu: min(cpu, most)}
	size := uint64(1)
	if p.chance(0.5) {
		size = 1 + p.rng.Uint64N(12)
	}
	p.submit(j, size, &volleyv1.JobSpec{Name: "small", Resources: &volleyv1.Resources{CpuMilli: j.cpu}})
}

func (p *pair) submit(j *pairJob, size uint64, spec *volleyv1.JobSpec) {
	j.estimate = j.takes
	if p.o.Vague {
		switch {
		case p.chance(0.2):
			j.estimate = 0
		default:
			j.estimate += p.rng.Int64N(2 * j.takes)
		}
		spec.Name = fmt.Sprintf("%s-%d", spec.GetName(), p.rng.IntN(1<<30)) // a unique name, so that no history gives an estimate
	}
	p.submitEstimated(j, size, spec)
}

// submitEstimated submits a job with j's estimate.
func (p *pair) submitEstimated(j *pairJob, size uint64, spec *volleyv1.JobSpec) {
	spec.EstimateMs = j.estimate
	j.id = p.core.State().LastJob() + 1
	p.trace("job %d of %d: %d milli CPU, %d ms, multi-node %v", j.id, size, j.cpu, j.takes, j.multiNode)
	p.jobs[j.id] = j
	r := p.do(&journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Spec: spec, Size: size, Array: size > 1 && j.multiNode == nil, User: j.user}}})
	if r.Job != j.id {
		p.failf("a submit is job %d, not %d", r.Job, j.id)
	}
}

func (p *pair) do(e *journalv1.Entry) (r state.Result) {
	p.core.Do(p.wall(), e, func(got state.Result, err error) {
		if r = got; err != nil && !errors.Is(err, state.ErrNotFound) && !errors.Is(err, state.ErrConflict) {
			p.failf("%v is refused: %w", e, err)
		}
	})
	p.pump()
	return r
}

// pump lets the engine run until nothing is left to do.
func (p *pair) pump() {
	for {
		if err := p.core.Flush(p.wall()); err != nil {
			p.failf("the engine has stopped: %w", err)
			return
		}
		ev, ok := p.mem.Next()
		if !ok {
			return
		}
		for ; ok; ev, ok = p.mem.Next() {
			if err := p.core.HandleJournalEvent(p.wall(), ev); err != nil {
				p.failf("the engine has stopped: %w", err)
				return
			}
		}
	}
}

// stallTimeout is how long nothing may happen while jobs wait, in milliseconds.
const stallTimeout = 3600_000

func (p *pair) run() {
	last := int64(0)
	for p.err == nil && len(p.queue) > 0 {
		e := heap.Pop(&p.queue).(event)
		p.now = e.at
		e.run()
		if len(p.queue) > 0 && p.queue[0].at == p.now {
			continue // simultaneous events are one step
		}
		p.core.Tick(p.wall())
		p.pump()
		if !p.unchecked {
			if err := p.core.State().CheckInvariants(); err != nil {
				p.failf("invariant: %w", err)
			}
			p.checkHead()
		}
		if p.pending > 0 {
			last = p.now
		}
		if p.core.State().LiveJobs() == 0 && p.pending == 0 {
			break
		}
		if p.now-last > stallTimeout {
			p.failDeadlock()
		}
		p.tick()
	}
	if p.err == nil && p.core.State().LiveJobs() > 0 {
		p.failDeadlock()
	}
	for _, n := range p.nodes {
		p.stats.Capacity += n.cap * p.stats.Makespan
	}
}

func (p *pair) failDeadlock() {
	st := p.core.State()
	var text strings.Builder
	for _, id := range st.JobIDs() {
		if j := st.Job(id); !j.Terminal() {
			fmt.Fprintf(&text, "\n  job %d: %s, %v", id, scheduler.Explain(st, j, nil).GetReason(), j.Counts())
		}
	}
	for _, w := range st.Workers() {
		fmt.Fprintf(&text, "\n  worker %s: status %d, %d of %d milli CPU free, leases %v", w.Name(), w.Status, w.Free().CPUMilli, w.Capacity.CPUMilli, w.Leases())
	}
	p.failf("deadlock: jobs wait and nothing happens%s", text.String())
}

// tick keeps the engine's clock going: often while something is held, else rarely.
func (p *pair) tick() {
	if p.ticking {
		return
	}
	p.ticking = true
	every := int64(60_000)
	if p.o.Faults || len(p.core.State().HeldMultiNodeJobs()) > 0 {
		every = 250
	}
	p.push(every, func() { p.ticking = false })
}

// release stands in for the dispatcher and the workers.
func (p *pair) release(st *state.State, effects []state.Effect) {
	p.checkGrantedWhole(effects)
	for _, e := range effects {
		switch e := e.(type) {
		case state.GrantEffect:
			p.handleGrant(st, e)
		case state.RevokeEffect:
			p.handleRevoke(e.Revoke)
		default:
		}
	}
}

// checkGrantedWhole checks that an attempt is granted in one batch.
func (p *pair) checkGrantedWhole(effects []state.Effect) {
	nodes := map[uint64]map[uint32]bool{}
	for _, e := range effects {
		g, ok := e.(state.GrantEffect)
		if !ok || g.Grant.Gang == nil {
			continue
		}
		of := nodes[g.Grant.GetJob()]
		if of == nil {
			of = map[uint32]bool{}
			nodes[g.Grant.GetJob()] = of
		}
		for _, n := range g.Grant.GetGang().GetNumbers() {
			of[n] = true
		}
	}
	for _, e := range effects {
		if g, ok := e.(state.GrantEffect); ok && g.Grant.Gang != nil && len(nodes[g.Grant.GetJob()]) != int(g.Grant.GetGang().GetNodes()) {
			p.failf("partial hold: job %d has %d of %d nodes", g.Grant.GetJob(), len(nodes[g.Grant.GetJob()]), g.Grant.GetGang().GetNodes())
		}
	}
}

func (p *pair) handleGrant(st *state.State, e state.GrantEffect) {
	g := e.Grant
	w := st.Worker(e.Worker)
	node := p.nodes[slices.IndexFunc(p.nodes, func(n *pairNode) bool { return n.name == w.NodeID() })]
	j := p.jobs[g.GetJob()]
	set, _ := sharding.ParsePacked(g.GetRuns())
	l := p.leases[g.GetLeaseId()]
	if l == nil {
		l = &pairLease{id: g.GetLeaseId(), job: j, node: node, epoch: w.Epoch, attempt: g.GetAttempt(), multiNode: g.Gang != nil, waiting: set, running: map[uint64]int64{}}
		p.leases[l.id] = l
	} else {
		l.waiting.Union(set)
	}
	l.parallel = uint64(g.GetParallel())
	if l.multiNode {
		p.prepare(l, g)
		return
	}
	p.after(p.delay(), func() { p.startTasks(l) })
}

// prepare gets a lease of a multi-node job ready, and runs the barrier.
func (p *pair) prepare(l *pairLease, g *volleyv1.Grant) {
	j := l.job
	if j.attempt != l.attempt {
		if j.attempt > 0 {
			p.stats.Restarts++
		}
		j.attempt, j.members, j.ready, j.since, j.begun = l.attempt, 0, 0, p.now, false
		for _, o := range p.leases {
			if o.job == j && o.attempt != l.attempt && !o.over {
				p.failf("two attempts: job %d has lease %d of attempt %d, and is granted attempt %d", j.id, o.id, o.attempt, l.attempt)
			}
		}
	}
	j.members += len(g.GetGang().GetNumbers())
	if p.o.Partial && j.members > len(g.GetGang().GetNumbers()) {
		delete(p.leases, l.id) // the grant is lost and never repeated
		return
	}
	takes := int64(0)
	if p.o.Faults {
		takes = p.rng.Int64N(2000)
	}
	if j.unready > 0 {
		j.unready--
		return // never
	}
	attempt := l.attempt
	p.after(takes, func() {
		if l.over || j.attempt != attempt {
			return
		}
		p.core.MultiNodeReady(l.id)
		j.ready += len(g.GetGang().GetNumbers())
		if j.ready < int(g.GetGang().GetNodes()) {
			return
		}
		for _, o := range p.sortedLeases() {
			if o.job == j && o.attempt == attempt {
				p.after(p.delay(), func() { p.startTasks(o) })
			}
		}
	})
}

// sortedLeases lists the leases by number.
func (p *pair) sortedLeases() []*pairLease {
	list := make([]*pairLease, 0, len(p.leases))
	for _, l := range p.leases {
		list = append(list, l)
	}
	slices.SortFunc(list, func(a, b *pairLease) int { return int(a.id) - int(b.id) })
	return list
}

// startTasks starts as many tasks as the lease allows.
func (p *pair) startTasks(l *pairLease) {
	if l.over {
		return
	}
	lr := &volleyv1.LeaseReport{LeaseId: l.id}
	for uint64(len(l.running)) < l.parallel && !l.waiting.Empty() {
		i, _ := l.waiting.Min()
		l.waiting.Remove(i)
		takes := l.job.takes
		if p.chance(l.job.fails) && l.multiNode {
			takes = p.rng.Int64N(takes)
			p.after(takes, func() { p.endTask(l, i, 1) })
		} else {
			p.after(takes, func() { p.endTask(l, i, 0) })
		}
		l.running[i] = p.now + l.job.estimate
		lr.Started = append(lr.Started, i, 1)
		p.checkCapacity(l.node)
	}
	if len(lr.GetStarted()) > 0 {
		p.noteStart(l)
		p.report(l, lr)
	}
}

func (p *pair) noteStart(l *pairLease) {
	j := l.job
	p.trace("job %d starts under lease %d on %s (%d milli CPU each), estimate %d", j.id, l.id, l.node.name, j.cpu, j.estimate)
	if _, ok := p.stats.Starts[j.id]; !ok {
		p.stats.Starts[j.id] = p.now
		if p.onStart != nil {
			p.onStart(j)
		}
	}
	if !l.multiNode || j.begun {
		return
	}
	j.begun = true
	p.noteHold(j)
}

// noteHold records how long an attempt has held its workers.
func (p *pair) noteHold(j *pairJob) { p.stats.Held = max(p.stats.Held, p.now-j.since) }

func (p *pair) checkCapacity(n *pairNode) {
	used := int64(0)
	for _, l := range p.leases {
		if l.node == n {
			used += int64(len(l.running)) * l.job.cpu
		}
	}
	if used > n.cap {
		p.failf("node %s runs %d milli CPU and has %d", n.name, used, n.cap)
	}
}

func (p *pair) endTask(l *pairLease, i uint64, exit uint32) {
	if _, runs := l.running[i]; !runs || l.over {
		return
	}
	outcome := volleyv1.Outcome_OUTCOME_UNSPECIFIED
	if exit != 0 {
		outcome = volleyv1.Outcome_OUTCOME_FAILED
	}
	p.reportEnd(l, i, outcome, exit)
	if !l.multiNode {
		p.startTasks(l)
	}
}

func (p *pair) reportEnd(l *pairLease, i uint64, outcome volleyv1.Outcome, exit uint32) {
	j := l.job
	delete(l.running, i)
	p.trace("job %d: %d has ended on %s (%v)", j.id, i, l.node.name, outcome)
	p.stats.Used += j.cpu * j.takes // the task's full duration, even if it failed early
	p.dropIfDone(l)
	p.report(l, &volleyv1.LeaseReport{
		LeaseId: l.id, Finished: []uint64{i, 1}, Outcome: []uint32{uint32(outcome)}, ExitCode: []uint32{exit},
		StartMs: []int64{pairStart + p.now - j.takes}, DurationUs: []uint64{uint64(j.takes) * 1000},
	})
	p.stats.Makespan = p.now
}

func (p *pair) dropIfDone(l *pairLease) {
	if len(l.running) == 0 && l.waiting.Empty() {
		l.over = true
		delete(p.leases, l.id)
	}
}

func (p *pair) handleRevoke(r *volleyv1.Revoke) {
	l := p.leases[r.GetLeaseId()]
	if l == nil || l.over {
		return
	}
	if l.multiNode && !l.job.begun && r.GetKill() {
		if p.noteHold(l.job); p.now-l.job.since >= 30_000 {
			p.stats.Releases++
		}
	}
	p.after(p.delay(), func() {
		if l.over {
			return
		}
		lr := &volleyv1.LeaseReport{LeaseId: l.id, Returned: l.waiting.AppendPacked(nil)}
		l.waiting.Reset()
		if r.GetKill() {
			for _, i := range slices.Sorted(maps.Keys(l.running)) {
				lr.Finished = append(lr.Finished, i, 1)
				lr.Outcome = append(lr.Outcome, uint32(volleyv1.Outcome_OUTCOME_KILLED))
				delete(l.running, i)
			}
		}
		p.dropIfDone(l)
		p.report(l, lr)
	})
}

// report sends a lease's report, in order with earlier ones.
func (p *pair) report(l *pairLease, lr *volleyv1.LeaseReport) {
	n, epoch := l.node, l.epoch
	n.seq++
	seq := n.seq
	send := func() {
		w := p.core.State().WorkerByNode(n.name)
		if !n.up || n.epoch != epoch {
			return
		}
		p.do(&journalv1.Entry{Op: &journalv1.Entry_WorkerReport{WorkerReport: &journalv1.WorkerReport{
			NodeId: n.name, Epoch: epoch, Session: w.Session, Report: &volleyv1.Report{Seq: seq, Leases: []*volleyv1.LeaseReport{lr}},
		}}})
	}
	p.after(0, send)
}

// checkHead checks that backfilled jobs do not delay the multi-node job at the
// head of the queue.
func (p *pair) checkHead() {
	st := p.core.State()
	var first *state.Job
	for _, id := range st.JobIDs() {
		if j := st.Job(id); j.Ready() > 0 {
			first = j
			break
		}
	}
	for _, j := range p.jobs {
		at, started := p.stats.Starts[j.id]
		if j.head && started {
			j.head = false
			if at > j.promised && !p.o.Faults {
				p.failf("delayed: job %d was first in line and would have begun at %d ms; it begins at %d ms", j.id, j.promised, at)
			}
		}
		if started && !j.started {
			j.started = true
			if first != nil && first.MultiNode() != nil && j.id > first.ID {
				p.stats.Backfilled++
			}
		}
	}
	if first == nil || first.MultiNode() == nil || p.jobs[first.ID].head {
		return
	}
	if _, started := p.stats.Starts[first.ID]; started {
		return
	}
	j := p.jobs[first.ID]
	j.head, j.promised = true, p.earliestStart(j)
	p.stats.Heads++
	p.trace("job %d is first in line, promised %d", j.id, j.promised)
}

// earliestStart returns when a multi-node job would start if no other did, by
// the estimates of the running jobs.
func (p *pair) earliestStart(j *pairJob) int64 {
	times := []int64{p.now}
	for _, l := range p.leases {
		for _, end := range l.running {
			if l.job.estimate > 0 {
				times = append(times, end)
			}
		}
	}
	slices.Sort(times)
	least := j.multiNode.GetMinNodes()
	if least == 0 {
		least = j.multiNode.GetNodes()
	}
	for _, at := range times {
		nodes := int64(0)
		for _, n := range p.nodes {
			free := n.cap
			for _, l := range p.leases {
				if l.node != n {
					continue
				}
				// A lease of a multi-node job is freed as a whole.
				last := at
				for _, end := range l.running {
					last = max(last, end)
				}
				for _, end := range l.running {
					if end > at || l.job.estimate == 0 || l.multiNode && last > at {
						free -= l.job.cpu
					}
				}
			}
			fit := free / (j.cpu * int64(max(j.multiNode.GetRanksPerNode(), 1)))
			if !j.multiNode.GetShareWorkers() {
				fit = min(fit, 1)
			}
			nodes += max(fit, 0)
		}
		if nodes >= int64(least) {
			return at
		}
	}
	return forEver
}

const forEver = 1 << 60
