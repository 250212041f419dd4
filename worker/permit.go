// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/volley-batch/volley/internal/clock"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/core"
	"github.com/volley-batch/volley/worker/limit"
)

// permitLead is how long before the time of its permit a task takes its place on the
// node: it prepares itself, and starts on the moment.
const permitLead = 50 * time.Millisecond

// roomPatience is how long permits stay asked for after the node could have used one. A
// permit that comes when nothing is free is lost for the whole cluster; but where tasks
// end all the time, there is room for one soon.
const roomPatience = time.Second

// permits serves tasks of jobs with limits. While they wait for a permit, their leases
// reserve nothing of the node: see permitQueue.
type permits struct {
	ctx    context.Context // ends with the agent
	cancel context.CancelFunc
	wg     sync.WaitGroup
	news   chan struct{} // wakes session.writeLoop: Agent.limits has a request to send
	// renewed is when the slots of tasks were renewed last, as far as the supervisor was
	// told; touched by the goroutine of the session only.
	renewed clock.Moment
}

func (a *Agent) openLimits() {
	p := &a.permits
	p.ctx, p.cancel = context.WithCancel(context.Background())
	p.news = make(chan struct{}, 1)
	a.limits = limit.New(func() {
		select {
		case p.news <- struct{}{}:
		default:
		}
	})
	a.taker = a.limits
}

func (a *Agent) closeLimits() {
	a.permits.cancel()
	a.limits.Close()
	a.permits.wg.Wait()
}

// handlePermits applies what a message of the coordinator says about permits.
//
// Tasks that outlive the agent keep their slots: the next agent renews them in its
// place. The supervisor is told of each renewal, about once a second: it ends the tasks
// when no agent comes in time, and tells the next one.
func (a *Agent) handlePermits(m *volleyv1.PermitResponse) {
	if m == nil {
		return
	}
	a.limits.Handle(m)
	if a.procs == nil || a.procs.sup == nil || a.procs.sup.Client() == nil {
		return
	}
	if at := a.limits.OldestRenewal(); at > a.permits.renewed {
		a.permits.renewed = at
		_ = a.procs.sup.Client().RenewPermits(at) // an error: it has died, and the tasks with it
	}
}

// adoptPermit goes on with the slots of a task that runs. Those that could not be
// renewed in time, between the two agents, are lost: the task is stopped and queued again.
func (a *Agent) adoptPermit(s *slot, x *adoptedTask) {
	if len(x.tokens) == 0 {
		return
	}
	a.holdPermit(s, a.limits.Adopt(limit.HeldSlot{
		Limits: s.task.Spec.GetLimits(), Job: x.job, Tokens: x.tokens, TTL: x.ttl, Renewed: max(x.renewed, x.PermitsRenewed),
	}))
}

// permitQueue holds the permits that a lease has asked for and not used yet. A lease has one
// while some of its tasks wait for a permit. Guarded by Agent.mu.
type permitQueue struct {
	ctx       context.Context
	cancel    context.CancelFunc
	requested int                  // permits that were asked for and have not come
	granted   []*limit.Reservation // permits that no task has taken yet
	denied    error                // no permit will come: the tasks fail with this error
	// hadRoom is when the node last had room for a task of the lease; timer runs checkRoom.
	hadRoom time.Time
	timer   *time.Timer
}

// lacksPermit says whether the lease has to wait for a permit before it can start a task.
func (l *lease) lacksPermit() bool {
	return l.job.limited && (l.permitQueue == nil || len(l.permitQueue.granted) == 0 && l.permitQueue.denied == nil)
}

// askPermits asks for as many permits as the lease could start tasks with now, not for
// its whole backlog: others could use them.
func (a *Agent) askPermits(l *lease, free resources) {
	g := l.permitQueue
	if g == nil {
		g = &permitQueue{}
		g.ctx, g.cancel = context.WithCancel(a.permits.ctx)
		l.permitQueue = g
		g.timer = time.AfterFunc(roomPatience, func() { a.checkRoom(l, g) })
	}
	g.hadRoom = time.Now()
	n := min(uint64(l.Parallel()-l.Running()), l.Unstarted(), uint64(max(0, a.cfg.MaxSlots-a.busy)), free.room(l.need))
	r := limit.Request{Limits: l.job.spec.GetLimits(), Job: l.job.number, Priority: l.Priority()}
	for ; uint64(g.requested) < n; g.requested++ {
		a.permits.wg.Go(func() { a.awaitPermit(l, g, r) })
	}
}

// checkRoom stops asking for permits that the node could not use: others have taken the
// room. When there is some again, they are asked for anew.
func (a *Agent) checkRoom(l *lease, g *permitQueue) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if l.permitQueue != g || a.permits.ctx.Err() != nil {
		return
	}
	a.reportUnusedSlots(l)
	room := a.free.fits(l.need) && l.HasFreeSlot()
	if room || len(g.granted) > 0 || g.denied != nil || time.Since(g.hadRoom) < roomPatience {
		g.timer.Reset(roomPatience)
		return
	}
	l.closePermitQueue()
}

// room is how many tasks of n fit.
func (r resources) room(n resources) uint64 {
	fit := r.cpu / max(n.cpu, 1)
	if n.memory > 0 {
		fit = min(fit, r.memory/n.memory)
	}
	if n.gpu > 0 {
		fit = min(fit, r.gpu/n.gpu)
	}
	return uint64(max(fit, 0))
}

// awaitPermit gets one permit and has a task start with it.
func (a *Agent) awaitPermit(l *lease, g *permitQueue, r limit.Request) {
	p, err := a.limits.Reserve(g.ctx, r, permitLead)
	a.mu.Lock()
	defer a.mu.Unlock()
	g.requested--
	if err != nil {
		if refused := (*limit.RefusedError)(nil); errors.As(err, &refused) && l.permitQueue == g {
			a.log.Warn("tasks fail: their limits will give no permit", "job", l.job.id, "lease", l.ID(), "reason", refused.Reason)
			g.denied = err
			a.startTasks()
		}
		return
	}
	if l.permitQueue != g {
		p.Release()
		return
	}
	g.granted = append(g.granted, p)
	a.startTasks()
	if !slices.Contains(g.granted, p) {
		return
	}
	// Others have taken the room since. What ends before the permit's time makes some.
	a.mu.Unlock()
	timer := time.NewTimer(permitLead)
	select {
	case <-timer.C:
	case <-g.ctx.Done():
	}
	timer.Stop()
	a.mu.Lock()
	if i := slices.Index(g.granted, p); i >= 0 {
		g.granted = slices.Delete(g.granted, i, i+1)
		p.Release()
	}
}

// closeUnneededPermitQueue is closePermitQueue if no task of the lease waits any more.
func (l *lease) closeUnneededPermitQueue() {
	if l.Unstarted() == 0 {
		l.closePermitQueue()
	}
}

// closePermitQueue returns the permits that no task has taken. Called under Agent.mu.
func (l *lease) closePermitQueue() {
	g := l.permitQueue
	if g == nil {
		return
	}
	l.permitQueue = nil
	g.timer.Stop()
	g.cancel()
	for _, p := range g.granted {
		p.Release()
	}
	g.granted = nil
}

// assignPermit gives a permit of the lease to the task that the slot is to start. Called under mu.
func (a *Agent) assignPermit(s *slot, l *lease) {
	g := l.permitQueue
	if g.denied != nil {
		s.task.permitDenied = g.denied
		return
	}
	p := g.granted[0]
	g.granted = slices.Delete(g.granted, 0, 1)
	a.holdPermit(s, p)
}

// holdPermit lets the slot's task have p until releasePermit, and stops it when p is
// lost. Called under mu.
func (a *Agent) holdPermit(s *slot, p *limit.Reservation) {
	t := &s.task
	t.permit = p
	if p.Lost() == nil {
		return
	}
	over := make(chan struct{})
	t.permitOver = over
	a.permits.wg.Go(func() {
		select {
		case <-p.Lost():
		case <-over:
			return
		case <-a.permits.ctx.Done():
			return // the next agent looks after it
		}
		a.mu.Lock()
		defer a.mu.Unlock()
		if t.permit != p {
			return
		}
		const reason = "its place under a limit was lost: the coordinator could not be reached in time, or has taken it away"
		a.log.Warn("task is stopped and queued again", "job", t.JobID, "index", t.Index, "attempt", t.Attempt, "reason", reason)
		a.stopSlot(s, core.Preempted, reason)
		// Without its grace: others will have the place.
		t.kill(reason)
	})
}

// releasePermit gives the permit of a task that has ended back. Called under mu.
func (t *Task) releasePermit() {
	if t.permit == nil {
		return
	}
	t.permit.Release()
	t.permit = nil
	if t.permitOver != nil {
		close(t.permitOver)
		t.permitOver = nil
	}
}

// waitForPermit blocks until the time of the task's permit has come. It is called right
// before the process starts, which must not happen after an error.
func (t *Task) waitForPermit() error {
	if t.permitDenied != nil {
		return t.permitDenied
	}
	p := t.permit
	if p == nil {
		return nil
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	t.setOnStop(func(string) { cancel() }, nil)
	err := p.Wait(ctx)
	t.setOnStop(nil, nil)
	if err == nil {
		err = p.Use()
	}
	// At the end of the agent, of those that leave their tasks: this one is nobody's yet.
	t.permitMissed = errors.Is(err, limit.ErrLate) || errors.Is(err, limit.ErrClosed)
	if ctx.Err() != nil {
		return errStoppedBefore
	}
	return err
}

// limitEnvironment names the tokens of the slots that the task holds: what is used under
// a limit can refuse an earlier holder by them.
func (s *processSlot) limitEnvironment(t *Task) {
	if t.permit == nil {
		return
	}
	for i, token := range t.permit.Tokens() {
		if limits := t.Spec.GetLimits(); token != 0 && i < len(limits) {
			name := strings.ToUpper(strings.ReplaceAll(limits[i].GetName(), "-", "_"))
			s.env.Add("VOLLEY_LIMIT_TOKEN_" + name + "=" + strconv.FormatUint(token, 10))
		}
	}
}
