// SPDX-License-Identifier: Apache-2.0

package sim

import (
	"errors"
	"fmt"
	"strconv"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/journal/journaltest"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/testing/history"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// client stands for all users: it submits, reads, cancels and reruns. It
// retries a submit until it is answered.
type client struct {
	s       *sim
	submits []*submit
	// newest is the last job that was acknowledged.
	newest uint64
	// history records calls and responses; calls for one job may overlap.
	history *history.Recorder
	// forgets is set if ended jobs are purged during the run.
	forgets bool
}

type submit struct {
	key   string
	entry *journalv1.Submit
	// asked is the coordinator that has not answered yet.
	asked   *coord
	at      int64
	job     uint64
	refused bool
}

// failureRate is encoded in the job's spec, so that the worker needs no second
// channel to the workload.
func failureRate(spec *volleyv1.JobSpec, calm bool) float64 {
	if calm {
		return 0.05
	}
	return float64(len(spec.GetRun())) / 100
}

// call carries a call to a coordinator and the response back. Either may be
// lost or late, and the caller cannot tell which.
func (c *client) call(l *coord, call func(answer func(func()))) {
	s := c.s
	lost := func() bool { return !s.calm && s.chance(s.loss) }
	if lost() {
		return
	}
	s.after(s.delay(), func() {
		l.wake = true
		l.run(l.life, func() {
			call(func(f func()) {
				if !lost() {
					s.after(s.delay(), f)
				}
			})
		})
	})
}

func (c *client) step() {
	s := c.s
	if s.calm {
		return
	}
	s.after(s.between(millisecond, 800*millisecond*s.slower), c.step)
	c.retrySubmits()
	l := s.anyLeader()
	if l == nil {
		return
	}
	if s.chance(0.5) {
		c.getOrList(s.anyLeader())
	}
	st := l.core.State()
	ids := st.JobIDs()
	if len(ids) == 0 || s.chance(0.45) {
		c.submit(st, ids)
		return
	}
	var told []*submit
	for _, sub := range c.submits {
		if sub.job != 0 {
			told = append(told, sub)
		}
	}
	if len(told) == 0 {
		return
	}
	if s.rng.IntN(5) < 2 {
		c.cancel(l, pick(s, told...))
	} else {
		c.rerun(l, pick(s, told...))
	}
}

// do sends a command to a coordinator and records the outcome in the history.
func (c *client) do(l *coord, call *history.Call, e func() *journalv1.Entry) {
	c.call(l, func(answer func(func())) {
		l.do(e(), func(_ state.Result, err error) {
			switch {
			case call == nil:
			case err == nil:
				answer(call.Done)
			case errors.Is(err, state.ErrNotFound), errors.Is(err, state.ErrConflict), errors.Is(err, state.ErrQuota), errors.Is(err, errFull):
				answer(call.Refused)
			}
		})
	})
}

func (c *client) cancel(l *coord, sub *submit) {
	s := c.s
	op := &journalv1.Cancel{Job: sub.job, Terminate: s.chance(0.5), KeepReasons: true}
	var call *history.Call
	if s.chance(0.6) {
		i := s.rng.Uint64N(sub.entry.GetSize())
		op.Index = &i
	} else {
		call = c.history.Cancel(l.id, sub.key)
	}
	s.tracef("client cancels job %d, terminate %v", sub.job, op.Terminate)
	c.do(l, call, func() *journalv1.Entry {
		return &journalv1.Entry{Op: &journalv1.Entry_Cancel{Cancel: proto.CloneOf(op)}}
	})
}

func (c *client) rerun(l *coord, sub *submit) {
	op := &journalv1.Rerun{Job: sub.job, FailedOnly: c.s.chance(0.5)}
	c.s.tracef("client reruns job %d, failed only: %v", op.Job, op.FailedOnly)
	c.do(l, c.history.Rerun(l.id, sub.key, op.GetFailedOnly()), func() *journalv1.Entry {
		return &journalv1.Entry{Op: &journalv1.Entry_Rerun{Rerun: op}}
	})
}

// retrySubmits resends the submits that were not answered.
func (c *client) retrySubmits() {
	for _, sub := range c.submits {
		if sub.job == 0 && !sub.refused && (sub.asked == nil || c.s.now-sub.at > 3*second) {
			c.send(sub)
		}
	}
}

// getOrList reads one job or lists all.
func (c *client) getOrList(l *coord) {
	c.checkReadIsFresh(l, c.s.delay())
	var sub *submit
	if len(c.submits) > 0 && c.s.chance(0.7) {
		if sub = pick(c.s, c.submits...); sub.job == 0 {
			return // its ID is not known yet
		}
	}
	if sub == nil {
		call := c.history.List(l.id)
		c.read(l, func(st *state.State) func() {
			var all []history.View
			for _, id := range st.JobIDs() {
				all = append(all, viewOf(st.Job(id)))
			}
			return func() { call.Listed(all, true) }
		})
		return
	}
	call, id := c.history.Get(l.id, sub.key), sub.job
	c.read(l, func(st *state.State) func() {
		j := st.Job(id)
		if j == nil {
			return call.NotFound
		}
		v := viewOf(j)
		return func() { call.Found(v) }
	})
}

func viewOf(j *state.Job) history.View {
	n := j.Counts()
	if j.MultiNode() != nil {
		n.Succeeded, n.Failed = multiNodeEnded(j)
	}
	return history.View{
		Key: j.Key, Job: strconv.FormatUint(j.ID, 10), Size: j.Size, Succeeded: n.GetSucceeded(), Failed: n.GetFailed(),
		Ended: j.Terminal(), Cancelled: j.Proto().GetCancelled(),
	}
}

func (c *client) read(l *coord, see func(*state.State) func()) {
	c.call(l, func(answer func(func())) {
		if c.s.opts.Bug == BugReadEarly {
			if l.leads() {
				answer(see(l.core.State()))
			}
			return
		}
		var shown func()
		l.core.Read(func(st *state.State) { shown = see(st) }, func(err error) {
			if err == nil {
				c.s.stats.Reads++
				answer(shown)
			}
		})
	})
}

// checkReadIsFresh checks that a read shows every job acknowledged before it.
func (c *client) checkReadIsFresh(l *coord, delay int64) {
	s := c.s
	want := c.newest
	ask := func() {
		l.wake = true
		l.run(l.life, func() {
			last := uint64(0)
			l.core.Read(func(st *state.State) { last = st.LastJob() }, func(err error) {
				if err == nil && last < want && !l.releasesEarly() {
					s.failf("stale read: %v answers with %d jobs, and job %d was acknowledged before", l, last, want)
				}
			})
		})
	}
	if delay == 0 {
		ask()
		return
	}
	s.after(delay, ask)
}

func (c *client) submit(st *state.State, ids []uint64) {
	s := c.s
	spec := &volleyv1.JobSpec{
		Name: pick(s, "a", "b", "c"), Priority: int32(s.rng.IntN(3)), Run: fmt.Sprintf("%*s", s.rng.IntN(40)+1, ""),
		Resources: &volleyv1.Resources{CpuMilli: int64(pick(s, 250, 500, 1000, 1000, 2000, 4000))},
		TimeoutMs: int64(pick(s, 2, 20, 200, 2000)),
	}
	if s.chance(0.3) {
		spec.Concurrency = uint64(1 + s.rng.IntN(4))
	}
	if s.chance(0.5) {
		spec.Retry = &volleyv1.Retry{Attempts: int32(1 + s.rng.IntN(4))}
		if s.chance(0.3) {
			spec.Retry.Rules = []*volleyv1.RetryRule{{OnExitCode: "2", Action: volleyv1.RetryAction_RETRY_ACTION_EXIT}}
		}
	}
	op := &journalv1.Submit{Spec: spec, Size: 1, Tally: true, IdempotencyKey: fmt.Sprintf("k%d", len(c.submits))}
	switch {
	case s.slower == 1 && s.chance(0.03):
		// With shorter tasks a hundred thousand would run until it is cancelled: a minute of
		// computing in which nothing new happens.
		op.Size, op.Array, spec.TimeoutMs = huge, true, max(spec.GetTimeoutMs(), 200)
	case s.chance(0.8):
		op.Size, op.Array = uint64(pick(s, 1, 2, 5, 5, 12, 40)), true
	}
	if s.chance(0.15) {
		op.Size, op.Array = c.multiNodeSpec(spec), false
	}
	if s.chance(0.2) && op.Size < 1000 && spec.MultiNode == nil {
		op.DependsOn = append(op.DependsOn, &journalv1.Depend{Type: volleyv1.DependencyType_DEPENDENCY_TYPE_SEQUENTIAL})
	}
	c.addDependencies(op, st, ids)
	s.devices.addRequest(op)
	s.sharing.addOwner(op)
	for _, id := range st.JobsNamed(spec.GetName()) {
		if from := st.Job(id); s.chance(0.3) && len(op.Reuse) == 0 && from.Size < 1000 && op.Size < 1000 {
			n := 1 + s.rng.Uint64N(min(from.Size, op.Size))
			op.Reuse = []*journalv1.Reuse{{First: 0, Count: n, FromJob: id, FromFirst: from.Size - n}}
		}
	}
	sub := &submit{key: op.IdempotencyKey, entry: op}
	c.submits = append(c.submits, sub)
	c.send(sub)
	if s.chance(s.loss) {
		c.send(sub) // once more, before there is an answer
	}
	slotQueues{s}.maybeSubmitBurst(op)
}

func (c *client) addDependencies(op *journalv1.Submit, st *state.State, ids []uint64) {
	s := c.s
	for range s.rng.IntN(3) {
		if len(ids) == 0 || !s.chance(0.5) {
			continue
		}
		dep := st.Job(pick(s, ids...))
		d := &journalv1.Depend{Job: dep.ID, Type: volleyv1.DependencyType_DEPENDENCY_TYPE_WHOLE}
		switch {
		case dep.MultiNode() != nil, op.GetSpec().GetMultiNode() != nil:
		case s.chance(0.4) && dep.Array:
			op.Size, op.Array = dep.Size, true
			d.Type = volleyv1.DependencyType_DEPENDENCY_TYPE_N_TO_N
		case s.chance(0.4):
			i := s.rng.Uint64N(dep.Size)
			d.Index = &i
		}
		if len(op.DependsOn) > 0 && d.Type == volleyv1.DependencyType_DEPENDENCY_TYPE_N_TO_N {
			continue // the size is settled
		}
		op.DependsOn = append(op.DependsOn, d)
	}
}

func (c *client) send(sub *submit) {
	s := c.s
	l := s.anyLeader()
	if l == nil {
		return
	}
	s.tracef("client submits %s to %v: %d tasks, %d dependencies, cpu %d", sub.key, l, sub.entry.GetSize(), len(sub.entry.GetDependsOn()), sub.entry.GetSpec().GetResources().GetCpuMilli())
	if sub.at > 0 {
		s.stats.Retries++
	}
	sub.asked, sub.at = l, s.now
	call := c.history.Submit(l.id, sub.key, sub.entry.GetSize())
	c.call(l, func(answer func(func())) {
		// The journal owns what it is given.
		op := proto.CloneOf(sub.entry)
		l.do(&journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: op}}, func(r state.Result, err error) {
			answer(func() { c.handleSubmitResponse(sub, l, call, r, err) })
		})
	})
}

func (c *client) handleSubmitResponse(sub *submit, l *coord, call *history.Call, r state.Result, err error) {
	s := c.s
	if sub.asked == l {
		sub.asked = nil
	}
	switch {
	case s.opts.Bug == BugGrantEarly:
	case err == nil && r.Job == 0:
		s.failf("submit %s is answered without a job", sub.key)
	case err == nil && sub.job != 0 && sub.job != r.Job && !l.releasesEarly() && !c.forgets:
		// A purged job's key is forgotten too, so a late retry creates another job.
		s.failf("submit %s is answered with job %d and with job %d", sub.key, sub.job, r.Job)
	case err == nil:
		call.Submitted(strconv.FormatUint(r.Job, 10))
		if sub.job == 0 {
			s.stats.Jobs++
			sub.job = r.Job
			c.newest = max(c.newest, r.Job)
			s.tracef("client is told: %s is job %d", sub.key, r.Job)
		}
	case errors.Is(err, errFull):
		call.Refused() // it is repeated
	case errors.Is(err, engine.ErrNotLeader), errors.Is(err, engine.ErrStopped), errors.Is(err, journaltest.ErrInjected):
		// The outcome is unknown: it is retried.
	default:
		call.Refused()
		sub.refused = true // a job that it refers to was purged meanwhile, or it is beyond a quota
	}
}

// coordDied marks the submits that wait at l as unanswered.
func (c *client) coordDied(l *coord) {
	for _, sub := range c.submits {
		if sub.asked == l {
			sub.asked = nil
		}
	}
}

// checkHistory checks the recorded calls against the model of package history.
func (c *client) checkHistory() {
	s := c.s
	s.stats.Calls = c.history.Len()
	if s.opts.Bug == BugGrantEarly {
		return // its answers mean nothing
	}
	if err := c.history.Check(history.Options{Forgets: c.forgets}); err != nil {
		s.failf("the clients' history is not linearizable: %v", err)
	}
}

// multiNodeSpec makes a job one of many nodes, of which each fits on every worker.
func (c *client) multiNodeSpec(spec *volleyv1.JobSpec) uint64 {
	s := c.s
	m := &volleyv1.MultiNode{
		Nodes: uint32(1 + s.rng.IntN(len(s.workers))), RanksPerNode: uint32(1 + s.rng.IntN(2)),
		ShareWorkers: s.chance(0.3), HoldMs: int64(pick(s, 0, 1000, 5000)),
	}
	if m.GetNodes() > 1 && s.chance(0.3) {
		m.MinNodes = 1
	}
	if s.chance(0.3) {
		m.End = volleyv1.GangEnd_GANG_END_MAIN
		m.MainNode = uint32(s.rng.IntN(int(max(m.GetMinNodes(), 1))))
	}
	if m.GetNodes() > 1 && m.GetMinNodes() == 0 && m.GetMainNode() == 0 && s.chance(0.2) {
		m.Groups = []*volleyv1.NodeGroup{{First: 1, Count: m.GetNodes() - 1, HostOnly: true}}
	}
	spec.MultiNode, spec.Concurrency = m, 0
	spec.Resources.CpuMilli = int64(pick(s, 250, 500))
	return sharding.Ranks(m)
}

// multiNodeEnded returns the task counts that clients can rely on for an ended
// multi-node job.
func multiNodeEnded(j *state.Job) (succeeded, failed uint64) {
	switch j.MultiNode().Phase {
	case state.MultiNodeSucceeded:
		return j.Size, 0
	case state.MultiNodeFailed:
		return 0, j.Size
	default:
		return 0, 0
	}
}
