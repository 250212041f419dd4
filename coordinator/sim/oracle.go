// SPDX-License-Identifier: Apache-2.0

package sim

import (
	"bytes"
	"fmt"
	"math"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
	"github.com/volley-batch/volley/worker/core"
)

// oracle records what has really happened, and checks the cluster against it.
type oracle struct {
	s     *sim
	execs []*exec // by id - 1
	index map[task]*indexLog
	// grantee of each lease that was ever sent out.
	grantee   map[uint64]uint32
	multiNode multiNodeOracle
	// jobs as of the last check.
	jobs        map[uint64]*jobLog
	checkpoints checkpointOracle
	// current has the executions that the batch being applied reports under a
	// lease which holds them.
	current map[uint32]bool
	// frozen is a frozen state of frozenCore, frozenBytes its encoding at that
	// time.
	frozen      *state.Frozen
	frozenCore  *engine.Core
	frozenBytes []byte
}

type task struct{ job, index uint64 }

// exec is one process.
type exec struct {
	id      uint32
	job     uint64
	index   uint64
	lease   uint64
	attempt uint32
	w       *worker
	at      int64
	running bool
	killed  bool
	// task is the execution in the core of the present agent; result is set when it has ended.
	task   core.Task
	result *core.Result
	// checkpoint is the newest that it has made; Number 0: none.
	checkpoint core.Checkpoint
	// aborted is set if it was killed, or died with its worker, so it may run
	// again.
	aborted bool
	// succeeded, once it has ended.
	succeeded bool
	// acked is set once its recorded result was acknowledged to the worker.
	acked bool
}

// indexLog is the history of one task.
type indexLog struct {
	maxLease uint64
	leases   map[uint64]uint32
	execs    []*exec
}

type jobLog struct {
	attempts uint64
	terminal bool
	// attempt of a multi-node job.
	attempt  uint32
	recorded map[uint32]bool
	ended    map[uint64]bool // indexes seen as ended
}

func newOracle(s *sim) *oracle {
	return &oracle{
		s: s, index: map[task]*indexLog{}, grantee: map[uint64]uint32{}, jobs: map[uint64]*jobLog{},
		multiNode:   multiNodeOracle{s: s, prepared: map[uint64]bool{}, jobs: map[uint64]*multiNodeLog{}, holds: map[uint64]multiNodeHold{}},
		checkpoints: checkpointOracle{s: s, logs: map[uint64]map[uint64]*checkpointLog{}},
	}
}

func (o *oracle) taskLog(job, index uint64) *indexLog {
	k := task{job, index}
	if o.index[k] == nil {
		o.index[k] = &indexLog{leases: map[uint64]uint32{}}
	}
	return o.index[k]
}

func holds(st *state.State, lease, index uint64) bool {
	l := st.Lease(lease)
	return l != nil && l.Holds(index)
}

// noteStart records and checks the start of a process.
func (o *oracle) noteStart(w *worker, l *lease, i uint64) *exec {
	s := o.s
	e := &exec{id: uint32(len(o.execs) + 1), job: l.job, index: i, lease: l.id, attempt: l.attempt, w: w, at: s.now, running: true}
	o.execs = append(o.execs, e)
	s.stats.Executions++
	s.tracef("worker %s starts %d:%d attempt %d under lease %d (execution %d)", w.node, l.job, i, l.attempt, l.id, e.id)
	o.checkLeaseNotLost(w, l, i)
	o.checkpoints.log(l.job, i).lease = max(o.checkpoints.log(l.job, i).lease, l.id)
	g := o.taskLog(l.job, i)
	if before := g.leases[l.id]; before != 0 {
		s.failf("index %d:%d is executed twice under lease %d: executions %d and %d", l.job, i, l.id, before, e.id)
	}
	g.leases[l.id] = e.id
	// The worker can only know of committed grants.
	if holds(s.truth.replica, l.id, i) && l.id <= g.maxLease {
		s.failf("index %d:%d is executed under lease %d, and was under lease %d before: the fencing token does not grow", l.job, i, l.id, g.maxLease)
	}
	g.maxLease = max(g.maxLease, l.id)
	o.checkReexecution(g, e)
	o.checkOrphansPaused(g, e)
	g.execs = append(g.execs, e)
	if l.multiNode {
		o.multiNode.checkRankStart(e)
	}
	slotQueues{s}.checkStart(w, l)
	o.checkCapacity(w)
	o.checkConcurrency(l.job)
	return e
}

// checkLeaseNotLost checks that a worker starts nothing under a lease that it
// had when it was declared lost, even if it was never told. That holds only
// with leader leases.
func (o *oracle) checkLeaseNotLost(w *worker, l *lease, i uint64) {
	if l.id <= w.lostUpTo && o.s.leaderLease {
		o.s.failf("worker %s starts %d:%d under lease %d, after it was declared lost with all leases up to %d", w.node, l.job, i, l.id, w.lostUpTo)
	}
}

func (o *oracle) noteEnd(e *exec) { e.running = false }

// noteAbort records the end of a process whose result will never be reported.
func (o *oracle) noteAbort(e *exec) { e.running, e.aborted = false, true }

// checkCapacity checks that the tasks running under current leases fit on the
// node.
func (o *oracle) checkCapacity(w *worker) {
	st := o.s.truth.replica
	used := int64(0)
	for _, l := range w.leases {
		n := uint32(0)
		for _, e := range l.running {
			if e.running && holds(st, l.id, e.index) {
				used += st.Job(l.job).Shape.CPUMilli
				n++
			}
		}
		if n > l.parallel {
			o.s.failf("worker %s runs %d tasks of lease %d, allowed are %d", w.node, n, l.id, l.parallel)
		}
	}
	// The task being started is not in l.running yet.
	if used > w.cap {
		o.s.failf("worker %s runs tasks of %d milli CPU and has %d", w.node, used, w.cap)
	}
}

// checkConcurrency checks a job's concurrency against the tasks running under
// current leases.
func (o *oracle) checkConcurrency(job uint64) {
	st := o.s.truth.replica
	j := st.Job(job)
	if j == nil || j.Spec.GetConcurrency() == 0 {
		return
	}
	n := uint64(0)
	for _, w := range o.s.workers {
		if !w.alive {
			continue
		}
		for _, l := range w.leases {
			for _, e := range l.running {
				if l.job == job && e.running && holds(st, l.id, e.index) {
					n++
				}
			}
		}
	}
	if n > j.Spec.GetConcurrency() {
		o.s.failf("%d tasks of job %d run, its concurrency is %d", n, job, j.Spec.GetConcurrency())
	}
}

// noteGrant records and checks a grant that is sent to a worker.
func (o *oracle) noteGrant(e state.GrantEffect) {
	id := e.Grant.GetLeaseId()
	if w, ok := o.grantee[id]; ok && w != e.Worker {
		o.s.failf("lease %d is granted to worker number %d and was to %d", id, e.Worker, w)
	}
	o.grantee[id] = e.Worker
	if e.Grant.Gang != nil {
		o.multiNode.noteGrant(e.Grant)
	}
}

// beforeApply inspects a committed entry before the replica applies it.
func (o *oracle) beforeApply(e *journalv1.Entry) {
	st := o.s.truth.replica
	o.noteWorkerGone(st, e)
	o.checkpoints.beforeApply(st, e)
	if op := e.GetRerun(); op != nil && o.jobs[op.GetJob()] != nil {
		o.jobs[op.GetJob()].ended = map[uint64]bool{}
	}
	op := e.GetWorkerReport()
	if op == nil {
		return
	}
	w := st.WorkerByNode(op.GetNodeId())
	for _, lr := range op.GetReport().GetLeases() {
		l := st.Lease(lr.GetLeaseId())
		for row, index := range indexesOf(lr.GetFinished()) {
			if w != nil && l != nil && l.Worker == w.Num && l.Holds(index) {
				o.current[uint32(lr.GetPeakKib()[row])] = true
			} else {
				o.s.stats.Stale++
			}
		}
	}
}

// indexesOf lists the indexes of runs in a report, in the order of the rows of its columns.
func indexesOf(runs []uint64) (indexes []uint64) {
	for run := range slices.Chunk(runs, 2) {
		for i := range run[1] {
			indexes = append(indexes, run[0]+i)
		}
	}
	return indexes
}

// checkReleased compares released effects with those of the replica.
func (o *oracle) checkReleased(c *coord, effects []state.Effect) {
	if len(c.expect) == 0 {
		o.s.failf("%v releases effects before their batch is durable: %v", c, effects)
		return
	}
	want := c.expect[0]
	c.expect = c.expect[1:]
	if len(want) != len(effects) {
		o.s.failf("a batch releases %d effects, its replay has %d", len(effects), len(want))
		return
	}
	for i := range want {
		if !sameEffect(want[i], effects[i]) {
			o.s.failf("effect %d of a batch is %v, in its replay %v", i, effects[i], want[i])
			return
		}
	}
}

func sameEffect(a, b state.Effect) bool {
	switch a := a.(type) {
	case state.GrantEffect:
		b, ok := b.(state.GrantEffect)
		return ok && a.Worker == b.Worker && proto.Equal(a.Grant, b.Grant)
	case state.RevokeEffect:
		b, ok := b.(state.RevokeEffect)
		return ok && a.Worker == b.Worker && proto.Equal(a.Revoke, b.Revoke)
	case state.LimitEffect:
		b, ok := b.(state.LimitEffect)
		return ok && a.Name == b.Name && proto.Equal(a.Limit, b.Limit)
	case state.HelloEffect:
		b, ok := b.(state.HelloEffect)
		return ok && a.Worker == b.Worker && a.Session == b.Session && proto.Equal(a.Hello, b.Hello)
	default:
		return a == b
	}
}

// noteAck records that a report is acknowledged to its worker.
func (o *oracle) noteAck(st *state.State, e state.AckEffect) {
	node := st.Worker(e.Worker).NodeID()
	for _, w := range o.s.workers {
		if w.node != node || w.epoch != e.Epoch {
			continue
		}
		for _, r := range w.spool {
			if r.GetSeq() != e.Seq {
				continue
			}
			for _, lr := range r.GetLeases() {
				for _, id := range lr.GetPeakKib() {
					if x := o.execs[id-1]; recorded(st, x) {
						x.acked = true
					}
				}
			}
		}
	}
}

// recorded reports whether the state has the result of an execution.
func recorded(st *state.State, x *exec) bool {
	j := st.Job(x.job)
	if j == nil || j.Size == huge {
		return false
	}
	for _, a := range st.Task(j, x.index).GetAttempts() {
		if uint32(a.GetPeakMemoryBytes()>>10) == x.id {
			return true
		}
	}
	return false
}

// checkNewLeader compares the state of a new leader with the replica.
func (o *oracle) checkNewLeader(c *coord, index uint64) {
	o.checkAckedKept()
	if o.s.truth.last() != index {
		return // it was slow, and others are ahead
	}
	// A new cluster's first entry is applied before it is committed.
	if c.core.State().ClusterID() != o.s.truth.replica.ClusterID() {
		return
	}
	got, err := dump(c.core.State())
	if err != nil {
		o.s.failf("write the state of %v: %v", c, err)
		return
	}
	want, err := dump(o.s.truth.replica)
	if err != nil {
		o.s.failf("write the replica: %v", err)
		return
	}
	o.s.stats.Compared++
	if !bytes.Equal(got, want) {
		o.s.failf("the state of %v, which begins to lead, differs from the committed one (%d and %d bytes)", c, len(got), len(want))
	}
	o.s.sharing.checkAccounts("a new leader", c.core.State())
}

// checkAckedKept checks that no acknowledged result or submit is lost.
func (o *oracle) checkAckedKept() {
	st := o.s.truth.replica
	for _, e := range o.execs {
		if l := o.jobs[e.job]; e.acked && st.Job(e.job) != nil && (l == nil || !l.recorded[e.id]) {
			o.s.failf("the result of %d:%d (execution %d, lease %d) was acknowledged and is lost", e.job, e.index, e.id, e.lease)
			return
		}
	}
	for _, sub := range o.s.client.submits {
		if id, ok := st.JobByKey(sub.key); sub.job != 0 && ok && id != sub.job && !o.s.client.forgets {
			o.s.failf("submit %s was answered with job %d and is job %d", sub.key, sub.job, id)
		} else if sub.job != 0 && !ok && st.LastJob() < sub.job {
			o.s.failf("submit %s was answered with job %d and is lost", sub.key, sub.job)
		}
	}
}

func dump(st *state.State) ([]byte, error) {
	var b bytes.Buffer
	err := st.Freeze().Write(&b)
	return b.Bytes(), err
}

// checkFrozenState checks that a frozen state does not change while the engine
// goes on.
func (o *oracle) checkFrozenState(c *coord) {
	switch {
	case o.frozen == nil && o.s.chance(0.01):
		o.frozen, o.frozenCore = c.core.State().Freeze(), c.core
		var b bytes.Buffer
		if err := o.frozen.Write(&b); err != nil {
			o.s.failf("write a frozen state: %v", err)
		}
		o.frozenBytes = b.Bytes()
	case o.frozen != nil && (o.frozenCore == c.core || !c.s.engineIsLive(o.frozenCore)) && o.s.chance(0.02):
		var b bytes.Buffer
		if err := o.frozen.Write(&b); err != nil || !bytes.Equal(b.Bytes(), o.frozenBytes) {
			o.s.failf("a frozen state has changed (%v)", err)
		}
		o.frozen = nil
	}
}

// checkJobs compares every job that has changed with what was executed.
func (o *oracle) checkJobs() {
	st := o.s.truth.replica
	for _, id := range st.JobIDs() {
		j := st.Job(id)
		l := o.jobs[id]
		if l == nil {
			l = &jobLog{recorded: map[uint32]bool{}, ended: map[uint64]bool{}}
			o.jobs[id] = l
		}
		p := j.Proto()
		if p.GetFinishedAttempts() == l.attempts && l.terminal == j.Terminal() {
			continue
		}
		l.attempts, l.terminal = p.GetFinishedAttempts(), j.Terminal()
		if j.Size == huge {
			continue
		}
		if err := o.checkJob(st, j, l); err != nil {
			o.s.failf("job %d: %v", id, err)
			return
		}
	}
}

func (o *oracle) checkJob(st *state.State, j *state.Job, l *jobLog) error {
	ended := uint64(0)
	seen := map[uint32]bool{}
	if g := j.MultiNode(); g != nil && g.Attempt != l.attempt {
		l.attempt, l.ended = g.Attempt, map[uint64]bool{} // all ranks run again
	}
	for i := range j.Size {
		c := st.Task(j, i)
		done := c.GetState() == volleyv1.JobState_JOB_STATE_SUCCEEDED || c.GetState() == volleyv1.JobState_JOB_STATE_FAILED
		if c.GetReusedFrom() != "" {
			l.ended[i] = true
			continue
		}
		for n, a := range c.GetAttempts() {
			last := n == len(c.GetAttempts())-1
			if last && c.GetState() == volleyv1.JobState_JOB_STATE_RUNNING {
				continue
			}
			ended++
			id := uint32(a.GetPeakMemoryBytes() >> 10)
			if id == 0 {
				continue // lost with its node or preempted
			}
			switch {
			case int(id) > len(o.execs):
				return fmt.Errorf("index %d: a result of execution %d, which never happened", i, id)
			case seen[id]:
				return fmt.Errorf("double record: execution %d of index %d is recorded twice", id, i)
			case !l.recorded[id] && l.ended[i]:
				return fmt.Errorf("double record: index %d had ended, and execution %d is recorded as well", i, id)
			case !l.recorded[id] && !o.current[id]:
				return fmt.Errorf("execution %d of index %d is recorded, and its lease %d did not hold the index", id, i, o.execs[id-1].lease)
			case !l.recorded[id]:
				o.s.stats.Recorded++
			}
			seen[id] = true
			if err := o.checkAttempt(j, i, a, id); err != nil {
				return err
			}
			// A failed one may have been cancelled after a rerun.
			if last && j.MultiNode() == nil && c.GetState() == volleyv1.JobState_JOB_STATE_SUCCEEDED && !o.execs[id-1].succeeded {
				return fmt.Errorf("index %d is %s, its execution %d said otherwise", i, c.GetState(), id)
			}
		}
		if done {
			l.ended[i] = true
		}
	}
	if err := o.multiNode.checkSucceeded(st, j); err != nil {
		return err
	}
	if ended != l.attempts {
		return fmt.Errorf("double record: %d attempts were recorded, its tasks have %d", l.attempts, ended)
	}
	l.recorded = seen
	return nil
}

func (o *oracle) checkAttempt(j *state.Job, i uint64, a *volleyv1.Attempt, id uint32) error {
	e := o.execs[id-1]
	if e.job != j.ID || e.index != i || e.attempt != a.GetAttempt() || e.w.node != a.GetNode() || e.running {
		return fmt.Errorf("index %d, attempt %d on %s: execution %d was of %d:%d, attempt %d on %s (running %v)",
			i, a.GetAttempt(), a.GetNode(), id, e.job, e.index, e.attempt, e.w.node, e.running)
	}
	return nil
}

// checkProposal checks that a worker which a coordinator declares lost was
// really unreachable.
func (o *oracle) checkProposal(c *coord, data []byte) {
	s := o.s
	var b journalv1.Batch
	if err := proto.Unmarshal(data, &b); err != nil {
		s.failf("%v proposes garbage: %v", c, err)
		return
	}
	for _, e := range b.GetEntries() {
		op := e.GetWorkerLost()
		if op == nil {
			continue
		}
		w := s.worker(op.GetNodeId())
		since, well := w.healthy()
		s.tracef("%v decides that worker %s is lost; healthy: %v, since %d ms", c, w.node, well, (s.now-since)/millisecond)
		if !well || op.GetEpoch() != w.epoch || !c.hasNewestTerm() {
			continue
		}
		patience := micros(c.opts.ReturnGrace + 2*c.opts.WorkerLease)
		if x := w.session; x != nil && w.welcomed && x.c == c && x.life == c.life && !x.coordClosed {
			patience = micros(c.opts.WorkerLease) + 2*second
		}
		if s.now-since > patience || !s.workerFaults && !s.netFaults && s.leaderLease {
			s.failf("%v declares worker %s lost, although it has been healthy for %d ms", c, w.node, (s.now-since)/millisecond)
		}
	}
}

// noteWorkerGone records that a worker was lost or has left, which voids its
// earlier executions.
func (o *oracle) noteWorkerGone(st *state.State, e *journalv1.Entry) {
	node := ""
	switch {
	case e.GetWorkerLost() != nil:
		node = e.GetWorkerLost().GetNodeId()
	case e.GetWorkerLeft() != nil:
		node = e.GetWorkerLeft().GetNodeId()
	default:
		return
	}
	if w, known := o.s.worker(node), st.WorkerByNode(node); w != nil && known != nil {
		w.voidLeases()
		if op := e.GetWorkerLost(); op != nil && op.GetEpoch() == known.Epoch && known.Status != state.NodeGone {
			w.lostUpTo = o.s.truth.lastLease
		}
	}
}

// checkReexecution checks that a task runs again only if its previous result is
// recorded or never can be, because its process was killed or its worker lost.
func (o *oracle) checkReexecution(g *indexLog, e *exec) {
	if len(g.execs) == 0 {
		return
	}
	s := o.s
	j := s.truth.replica.Job(e.job)
	if j == nil || j.Size == huge {
		return
	}
	for _, p := range g.execs {
		switch {
		case o.jobs[e.job] != nil && o.jobs[e.job].recorded[p.id]:
		case p.aborted || p.w.voidedAt >= p.at || p.lease <= p.w.voidedLease:
			s.stats.Again++
		case !s.leaderLease && !p.running:
			// Without leader leases, a deposed leader may keep its worker beyond the
			// next leader's grace period.
		default:
			s.failf("%d:%d is executed again by worker %s (execution %d), and execution %d of worker %s, which was not lost, has not failed (running: %v)",
				e.job, e.index, e.w.node, e.id, p.id, p.w.node, p.running)
			return
		}
	}
}

// checkOrphansPaused checks that a task on a worker whose agent is dead or
// stopped is paused before it runs elsewhere.
func (o *oracle) checkOrphansPaused(g *indexLog, e *exec) {
	s := o.s
	if s.netFaults || !s.leaderLease {
		return
	}
	for _, p := range g.execs {
		if w := p.w; p.running && w.alive && !w.paused && w != e.w && (!w.agent || w.stopped) && w.supervisor.loss > 0 && !w.supervisor.tasksPaused {
			s.failf("%d:%d is started on worker %s, and runs on worker %s, whose agent is not there, under lease %d", e.job, e.index, e.w.node, w.node, p.lease)
		}
	}
}

// checkDevices checks, by the worker's grants, that no device is oversubscribed
// and that each task has as many as it needs.
func (o *oracle) checkDevices(w *worker) {
	if !o.s.devices.on {
		return
	}
	used := map[string]uint32{}
	for _, l := range w.leases {
		running := uint32(0)
		for _, e := range l.running {
			if e.running && holds(o.s.truth.replica, l.id, e.index) {
				running++
			}
		}
		if running == 0 {
			continue
		}
		j := o.s.truth.replica.Job(l.job)
		want := j.Spec.GetResources().GetGpu()
		if l.multiNode {
			want = 0
			for _, n := range o.s.truth.replica.Lease(l.id).Numbers {
				want += sharding.RankResources(j.Spec, n).GetGpu() * int64(j.MultiNode().RanksPerNode())
			}
		}
		if int64(len(l.devices)) != want {
			o.s.failf("lease %d has devices %v, its job needs %d", l.id, l.devices, want)
		}
		if len(l.devices) > 0 && running > 1 && !l.multiNode {
			o.s.failf("%d tasks run under lease %d, which has devices", running, l.id)
		}
		// A lease of a multi-node job keeps its devices until its last rank has
		// ended.
		for _, id := range l.devices {
			if used[id] += l.share; used[id] > 1000 {
				o.s.failf("device %s of worker %s is used twice: %d thousandths", id, w.node, used[id])
			}
		}
	}
}

// jobOf is the job of a lease under which something was executed.
func (o *oracle) jobOf(lease uint64) uint64 {
	for _, e := range slices.Backward(o.execs) {
		if e.lease == lease {
			return e.job
		}
	}
	return math.MaxUint64
}

func micros(d time.Duration) int64 { return d.Microseconds() }
