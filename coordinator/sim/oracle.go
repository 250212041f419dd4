// SPDX-License-Identifier: Apache-2.0

package sim

import (
	"bytes"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/core"
)

// oracle knows what has really happened, and compares.
type oracle struct {
	s     *sim
	execs []*exec // by id - 1
	index map[task]*indexLog
	// grantee of each lease that was ever sent out.
	grantee map[uint64]uint32
	// prepared are leases of multi-node jobs that were ready once; multi-node jobs is what was
	// granted of those.
	prepared      map[uint64]bool
	multiNodeJobs map[uint64]*multiNodeLog
	holds         map[uint64]multiNodeHold
	// jobs as last looked at.
	jobs map[uint64]*jobLog
	// lines are the checkpoints of indexes, by job.
	lines map[uint64]map[uint64]*line
	// current has the executions that the report now being applied tells of
	// under a lease which holds them.
	current map[uint32]bool
	// frozen is a copy of the state of frozeOf.
	frozen  *state.Frozen
	frozeOf *engine.Core
	frozeAs []byte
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
	// over: it was ended on purpose or by the death of its process, so it may be
	// executed again.
	over bool
	// succeeded, once it has ended.
	succeeded bool
	// acked: its worker was told to forget the result, while it was recorded.
	acked bool
}

// indexLog is what has happened to one index.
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
	return &oracle{s: s, index: map[task]*indexLog{}, grantee: map[uint64]uint32{}, prepared: map[uint64]bool{}, multiNodeJobs: map[uint64]*multiNodeLog{}, holds: map[uint64]multiNodeHold{}, jobs: map[uint64]*jobLog{}, lines: map[uint64]map[uint64]*line{}}
}

func (o *oracle) log(job, index uint64) *indexLog {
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

// started is the start of a process.
func (o *oracle) started(w *worker, l *lease, i uint64) *exec {
	s := o.s
	e := &exec{id: uint32(len(o.execs) + 1), job: l.job, index: i, lease: l.id, attempt: l.attempt, w: w, at: s.now, running: true}
	o.execs = append(o.execs, e)
	s.stats.Executions++
	s.note("worker %s starts %d:%d attempt %d under lease %d (execution %d)", w.node, l.job, i, l.attempt, l.id, e.id)
	o.given(w, l, i)
	o.line(l.job, i).lease = max(o.line(l.job, i).lease, l.id)
	g := o.log(l.job, i)
	if before := g.leases[l.id]; before != 0 {
		s.failf("index %d:%d is executed twice under lease %d: executions %d and %d", l.job, i, l.id, before, e.id)
	}
	g.leases[l.id] = e.id
	// The state of the disk is what the worker may have heard of.
	if holds(s.truth.replica, l.id, i) && l.id <= g.maxLease {
		s.failf("index %d:%d is executed under lease %d, and was under lease %d before: the fencing token does not grow", l.job, i, l.id, g.maxLease)
	}
	g.maxLease = max(g.maxLease, l.id)
	o.again(g, e)
	o.apart(g, e)
	g.execs = append(g.execs, e)
	if l.multiNode {
		o.rankStarted(e)
	}
	o.capacity(w)
	o.concurrency(l.job)
	return e
}

// given: a worker starts nothing that it was given up for lost with, also if it
// was never told. Only a leader that nobody deposes may keep it from knowing.
func (o *oracle) given(w *worker, l *lease, i uint64) {
	if l.id <= w.lost && o.s.lease {
		o.s.failf("worker %s starts %d:%d under lease %d, after it was given up for lost with all leases up to %d", w.node, l.job, i, l.id, w.lost)
	}
}

func (o *oracle) stopped(e *exec) { e.running = false }

// aborted is the end of a process that nobody will hear a result of.
func (o *oracle) aborted(e *exec) { e.running, e.over = false, true }

// capacity: what runs on a node under current leases fits into it.
func (o *oracle) capacity(w *worker) {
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
	// execute is called before the task is in its lease: it is the one more.
	if used > w.cap {
		o.s.failf("worker %s runs tasks of %d milli CPU and has %d", w.node, used, w.cap)
	}
}

// concurrency: of a job with a limit no more run under current leases.
func (o *oracle) concurrency(job uint64) {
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

// granted is a grant on its way to a worker.
func (o *oracle) granted(e state.GrantEffect) {
	id := e.Grant.GetLeaseId()
	if w, ok := o.grantee[id]; ok && w != e.Worker {
		o.s.failf("lease %d is granted to worker number %d and was to %d", id, e.Worker, w)
	}
	o.grantee[id] = e.Worker
	if e.Grant.Gang != nil {
		o.multiNodeGranted(e.Grant)
	}
}

// before looks at an entry that is about to become part of the truth.
func (o *oracle) before(e *journalv1.Entry) {
	st := o.s.truth.replica
	o.gone(st, e)
	o.telling(st, e)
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

// released compares effects with those of the replica.
func (o *oracle) released(c *coord, effects []state.Effect) {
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

// acknowledged is the worker being told that a report is durable.
func (o *oracle) acknowledged(st *state.State, e state.AckEffect) {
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

// recorded says that a state has the result of an execution.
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

// leads is a coordinator that has read all of its journal and begins to lead.
func (o *oracle) leads(c *coord, index uint64) {
	o.kept()
	if o.s.truth.last() != index {
		return // it was slow, and others are ahead
	}
	// Only the first entry of a cluster is there and not committed.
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
		o.s.failf("the state of %v, which begins to lead, is not the one of the disks (%d and %d bytes)", c, len(got), len(want))
	}
}

// kept: what was acknowledged is there.
func (o *oracle) kept() {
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

// frozenStays: what Freeze has copied does not change while the state goes on.
func (o *oracle) frozenStays(c *coord) {
	switch {
	case o.frozen == nil && o.s.chance(0.01):
		o.frozen, o.frozeOf = c.core.State().Freeze(), c.core
		var b bytes.Buffer
		if err := o.frozen.Write(&b); err != nil {
			o.s.failf("write a frozen state: %v", err)
		}
		o.frozeAs = b.Bytes()
	case o.frozen != nil && (o.frozeOf == c.core || !c.s.lives(o.frozeOf)) && o.s.chance(0.02):
		var b bytes.Buffer
		if err := o.frozen.Write(&b); err != nil || !bytes.Equal(b.Bytes(), o.frozeAs) {
			o.s.failf("a frozen state has changed (%v)", err)
		}
		o.frozen = nil
	}
}

// look compares every job that has changed with what was executed.
func (o *oracle) look() {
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
		if err := o.lookAt(st, j, l); err != nil {
			o.s.failf("job %d: %v", id, err)
			return
		}
	}
}

func (o *oracle) lookAt(st *state.State, j *state.Job, l *jobLog) error {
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
				return fmt.Errorf("index %d: a result of execution %d, which never was", i, id)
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
			if err := o.attempt(j, i, a, id); err != nil {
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
	if err := o.multiNodeSucceeded(st, j); err != nil {
		return err
	}
	if ended != l.attempts {
		return fmt.Errorf("double record: %d attempts were recorded, its children have %d", l.attempts, ended)
	}
	l.recorded = seen
	return nil
}

func (o *oracle) attempt(j *state.Job, i uint64, a *volleyv1.Attempt, id uint32) error {
	e := o.execs[id-1]
	if e.job != j.ID || e.index != i || e.attempt != a.GetAttempt() || e.w.node != a.GetNode() || e.running {
		return fmt.Errorf("index %d, attempt %d on %s: execution %d was of %d:%d, attempt %d on %s (running %v)",
			i, a.GetAttempt(), a.GetNode(), id, e.job, e.index, e.attempt, e.w.node, e.running)
	}
	return nil
}

// checkEnd looks at what is left when everything has come to its end.
func (s *sim) checkEnd() {
	st := s.truth.replica
	for _, id := range st.JobIDs() {
		j := st.Job(id)
		c := j.Counts()
		if j.MultiNode() == nil && c.GetSucceeded()+c.GetFailed() != j.Size || !j.Terminal() || len(j.Leases()) > 0 {
			s.failf("job %d has ended with %v of %d children, %d leases", id, c, j.Size, len(j.Leases()))
		}
	}
	keys := map[string]uint64{}
	for _, id := range st.JobIDs() {
		k := st.Job(id).Key
		if keys[k] != 0 {
			s.failf("jobs %d and %d are of one submit", keys[k], id)
		}
		keys[k] = id
	}
	s.oracle.kept()
	s.client.judge()
}
