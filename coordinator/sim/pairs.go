// SPDX-License-Identifier: Apache-2.0

package sim

import (
	"container/heap"
	"errors"
	"fmt"
	"math/rand/v2"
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

// PairOptions are of one run with two multi-node jobs that want the same few nodes, and small
// jobs between them, against one coordinator that does not fail. What is looked at
// is who gets what when.
type PairOptions struct {
	Seed uint64
	// Strict plans without backfill, see scheduler.Options.
	Strict bool
	// Faults: workers that are never ready, lost, drained; ranks that fail; messages
	// that take their time. Without, everything takes exactly as long as its job
	// says, and messages no time.
	Faults bool
	// Vague has users who know of their jobs only how long they take at most, or
	// nothing.
	Vague bool
	// Trace, if set, is told what happens.
	Trace func(format string, args ...any)
	// Partial plants a bug: of an attempt only a part is sent to the workers.
	Partial bool
}

// PairStats of a run.
type PairStats struct {
	// Makespan in milliseconds, and the CPU time that was used of all that there was
	// until then, in milli CPU times milliseconds.
	Makespan, Used, Capacity int64
	// Heads are multi-node jobs that had to wait as the first in line; Backfilled are jobs that
	// were started while one did.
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
	// pending is how many events wait that bring something about by themselves.
	pending int
	// onStart, if set, is told when a job begins.
	onStart func(*pairJob)
	// unwatched: the state and who is first in line are not looked at.
	unwatched bool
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
	// unready: so many attempts find a node that never gets ready.
	unready int
	started bool
	attempt uint32 // that runs or is to run
	members int
	ready   int
	since   int64
	begun   bool
	head    bool
	// promised is when it would begin at the latest if nothing passed it.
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
	running   map[uint64]int64 // index: when it is to end by what its job says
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
		p.after(p.rng.Int64N(120_000), func() { p.lose(node) })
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

// lose is the death of a node, and its return.
func (p *pair) lose(n *pairNode) {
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

// submitMultiNode wants more than half of the nodes, so that two do not fit.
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
		spec.Name = fmt.Sprintf("%s-%d", spec.GetName(), p.rng.IntN(1<<30)) // nothing is known of its like
	}
	p.post(j, size, spec)
}

// post is submit of a job of which is said what j has as its estimate.
func (p *pair) post(j *pairJob, size uint64, spec *volleyv1.JobSpec) {
	spec.EstimateMs = j.estimate
	j.id = p.core.State().LastJob() + 1
	p.trace("job %d of %d: %d milli CPU, %d ms, gang %v", j.id, size, j.cpu, j.takes, j.multiNode)
	p.jobs[j.id] = j
	r := p.do(&journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Spec: spec, Size: size, Array: size > 1 && j.multiNode == nil}}})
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
			if err := p.core.Event(p.wall(), ev); err != nil {
				p.failf("the engine has stopped: %w", err)
				return
			}
		}
	}
}

// quiet is how long nothing may happen while jobs wait.
const quiet = 3600_000

func (p *pair) run() {
	last := int64(0)
	for p.err == nil && len(p.queue) > 0 {
		e := heap.Pop(&p.queue).(event)
		p.now = e.at
		e.run()
		if len(p.queue) > 0 && p.queue[0].at == p.now {
			continue // all of one moment is one
		}
		p.core.Tick(p.wall())
		p.pump()
		if !p.unwatched {
			if err := p.core.State().CheckInvariants(); err != nil {
				p.failf("invariant: %w", err)
			}
			p.heads()
		}
		if p.pending > 0 {
			last = p.now
		}
		if p.core.State().LiveJobs() == 0 && p.pending == 0 {
			break
		}
		if p.now-last > quiet {
			p.stuck()
		}
		p.tick()
	}
	if p.err == nil && p.core.State().LiveJobs() > 0 {
		p.stuck()
	}
	for _, n := range p.nodes {
		p.stats.Capacity += n.cap * p.stats.Makespan
	}
}

func (p *pair) stuck() {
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
	p.failf("deadlock: nothing happens, and jobs wait%s", text.String())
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
