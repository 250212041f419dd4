// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"context"
	"errors"
	"log/slog"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/volley-batch/volley/internal/job/startrate"
	"github.com/volley-batch/volley/internal/sys/clock"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/core"
	"github.com/volley-batch/volley/worker/executor"
	"github.com/volley-batch/volley/worker/limit"
	"github.com/volley-batch/volley/worker/supervisor"
)

// permitLead is how long before the time of its permit a task gets its slot, so that it can prepare and
// start on time.
const permitLead = 50 * time.Millisecond

// roomTimeout is how long requests for permits stay open after the node last had room for a task. A permit
// that arrives when the node is full is lost to the whole cluster, but if tasks end all the time, there
// will soon be room.
const roomTimeout = time.Second

// permitQueue holds the permits that a lease has requested and not used yet. It exists while tasks of the
// lease wait for permits. Guarded by the state lock.
type permitQueue struct {
	ctx       context.Context
	cancel    context.CancelFunc
	requested int                  // requests that are not answered yet
	granted   []*limit.Reservation // permits that no task has taken yet
	denied    error                // no permit will come: the tasks fail with this error
	// hadRoom is when the node last had room for a task of the lease; timer runs checkRoom.
	hadRoom time.Time
	timer   *time.Timer
}

// leaseUse is how many slots a lease uses while its tasks wait for permits. The coordinator is told, and
// gives the rest to other jobs.
type leaseUse struct {
	// maxRunning is how many tasks ran at once since the last check.
	maxRunning int
	// reported: the coordinator was told that at most slots tasks run at once. Otherwise it reserves room
	// for the lease's full parallelism.
	reported bool
	slots    int
	// awaitsBudget is as in volleyv1.LeaseUse.
	awaitsBudget bool
	// unreported: the next message has to contain the use of this lease.
	unreported bool
}

// permitUser is what permits needs of the scheduler. Its methods are called under the state lock.
type permitUser interface {
	startTasks()
	hasRoomFor(l *lease) bool
}

// permits gets the permits with which the tasks of jobs with limits start. A lease reserves no capacity
// while it waits for them.
type permits struct {
	log        *slog.Logger
	mu         *stateLock
	core       workerCore
	link       *link
	sched      permitUser
	supervisor *supervisor.Keeper // nil: none

	client *limit.Client
	news   chan struct{}   // wakes connector.writeLoop: client has a request to send
	ctx    context.Context // ends with close
	cancel context.CancelFunc
	wg     sync.WaitGroup
	// renewed is the last renewal of which the supervisor was told. Only the connector's goroutine uses it.
	renewed        clock.Moment
	usesUnreported bool // the leaseUse of some lease is unreported; guarded by mu
}

func newPermits(mu *stateLock, log *slog.Logger, core workerCore, link *link, sched permitUser) *permits {
	pm := &permits{mu: mu, log: log, core: core, link: link, sched: sched, news: make(chan struct{}, 1)}
	pm.ctx, pm.cancel = context.WithCancel(context.Background())
	pm.client = limit.New(func() {
		select {
		case pm.news <- struct{}{}:
		default:
		}
	})
	return pm
}

func (pm *permits) close() {
	pm.cancel()
	pm.client.Close()
	pm.wg.Wait()
}

// handle applies the coordinator's answers about permits.
//
// Tasks that outlive the agent keep their permits, and the next agent renews them. The supervisor is told
// of each renewal, about once a second: it kills the tasks if no agent renews in time, and passes the last
// renewal on to the next agent.
func (pm *permits) handle(m *volleyv1.PermitResponse) {
	if m == nil {
		return
	}
	pm.client.Handle(m)
	if pm.supervisor == nil || pm.supervisor.Client() == nil {
		return
	}
	if at := pm.client.OldestRenewal(); at > pm.renewed {
		pm.renewed = at
		_ = pm.supervisor.Client().RenewPermits(at) // an error means that it has died, and the tasks with it
	}
}

// request asks for as many permits as the lease could start tasks with now, in free and freeSlots. Asking
// for its whole backlog would take permits from others. Called under mu.
func (pm *permits) request(l *lease, free resources, freeSlots int) {
	g := l.permitQueue
	if g == nil {
		g = &permitQueue{}
		g.ctx, g.cancel = context.WithCancel(pm.ctx)
		l.permitQueue = g
		g.timer = time.AfterFunc(roomTimeout, func() { pm.checkRoom(l, g) })
	}
	g.hadRoom = time.Now()
	n := min(uint64(l.Parallel()-l.Running()), l.Unstarted(), uint64(max(0, freeSlots)), free.count(l.need))
	r := limit.Request{Limits: startrate.ListUses(l.job.Number, l.job.Spec), Job: l.job.Number, Priority: l.Priority(), StartsTask: true}
	for ; uint64(g.requested) < n; g.requested++ {
		pm.wg.Go(func() { pm.awaitPermit(l, g, r) })
	}
}

// checkRoom cancels the requests of a lease whose room on the node was taken by others. They are made
// again when there is room.
func (pm *permits) checkRoom(l *lease, g *permitQueue) {
	pm.mu.Lock()
	defer pm.mu.Unlock()
	if l.permitQueue != g || pm.ctx.Err() != nil {
		return
	}
	pm.reportUnusedSlots(l)
	room := l.usage.awaitsBudget || pm.sched.hasRoomFor(l) // the budget counts as spent only while its request waits
	if room || len(g.granted) > 0 || g.denied != nil || time.Since(g.hadRoom) < roomTimeout {
		g.timer.Reset(roomTimeout)
		return
	}
	l.closePermitQueue()
}

// awaitPermit gets one permit and starts a task with it.
func (pm *permits) awaitPermit(l *lease, g *permitQueue, r limit.Request) {
	p, err := pm.client.Reserve(g.ctx, r, permitLead)
	pm.mu.Lock()
	defer pm.mu.Unlock()
	g.requested--
	if err != nil {
		if refused := (*limit.RefusedError)(nil); errors.As(err, &refused) && l.permitQueue == g {
			pm.log.Warn("permits were refused; the tasks fail", "job", l.job.ID, "lease", l.ID(), "reason", refused.Reason)
			g.denied = err
			pm.sched.startTasks()
		}
		return
	}
	if l.permitQueue != g {
		p.Refund()
		return
	}
	g.granted = append(g.granted, p)
	pm.sched.startTasks()
	if !slices.Contains(g.granted, p) {
		return
	}
	// Other tasks have taken the room. One of them may end before the time of the permit.
	pm.mu.Unlock()
	timer := time.NewTimer(permitLead)
	select {
	case <-timer.C:
	case <-g.ctx.Done():
	}
	timer.Stop()
	pm.mu.Lock()
	if i := slices.Index(g.granted, p); i >= 0 {
		g.granted = slices.Delete(g.granted, i, i+1)
		p.Refund()
	}
}

// assign gives one of the lease's permits to the task that the slot is about to start. Called under mu.
func (pm *permits) assign(s *slot, l *lease) {
	g := l.permitQueue
	if g.denied != nil {
		s.task.PermitDenied = g.denied
		return
	}
	p := g.granted[0]
	g.granted = slices.Delete(g.granted, 0, 1)
	pm.hold(s, p)
}

// adopt takes over the permits of the slot's task, the adopted task x. If they expired between the two
// agents, the task is stopped and queued again. Called under mu.
func (pm *permits) adopt(s *slot, x *executor.Adopted) {
	if held, ok := x.Permits(s.task.Spec); ok {
		pm.hold(s, pm.client.Adopt(held))
	}
}

// hold gives p to the slot's task until slot.releasePermit, and kills the task if p is lost. Called under mu.
func (pm *permits) hold(s *slot, p *limit.Reservation) {
	t := &s.task
	t.Permit = p
	if p.Lost() == nil {
		return
	}
	released := make(chan struct{})
	s.permitReleased = released
	pm.wg.Go(func() {
		select {
		case <-p.Lost():
		case <-released:
			return
		case <-pm.ctx.Done():
			return // the next agent takes it over
		}
		pm.mu.Lock()
		defer pm.mu.Unlock()
		if t.Permit != p {
			return
		}
		const reason = "its place under a limit was lost: the coordinator could not be reached in time, or has taken it away"
		pm.log.Warn("task is stopped and queued again", "job", t.JobID, "index", t.Index, "attempt", t.Attempt, "reason", reason)
		s.stop(core.Preempted, reason)
		// No grace period: another task is about to get the permit.
		t.Kill(reason)
	})
}

// reportUnusedSlots tells the coordinator if a lease whose tasks wait for permits uses fewer slots than it
// reserves. It is called only about once per roomTimeout, or a lease whose tasks start one after the other
// would change all the time. Called under mu.
func (pm *permits) reportUnusedSlots(l *lease) {
	most := max(l.usage.maxRunning, l.Running())
	l.usage.maxRunning = l.Running()
	if l.usage.reported && l.usage.slots == most || !l.usage.reported && most >= l.Parallel() {
		return
	}
	pm.reportUse(l, most)
}

// noteTaskStarted counts a started task, and tells the coordinator at once if more are running than it
// reserves room for. Called under mu.
func (pm *permits) noteTaskStarted(l *lease) {
	l.usage.maxRunning = max(l.usage.maxRunning, l.Running())
	if l.usage.reported && l.Running() > l.usage.slots {
		pm.reportUse(l, l.Running())
	}
}

// setAwaitsBudget tells the coordinator when a lease begins or ceases to wait for a budget. Called under mu.
func (pm *permits) setAwaitsBudget(l *lease, awaits bool) {
	isCurrent := l.usage.reported && l.usage.slots == l.Running()
	if awaits == l.usage.awaitsBudget && (!awaits || isCurrent) {
		return
	}
	l.usage.awaitsBudget = awaits
	if awaits || l.job.limited {
		pm.reportUse(l, l.Running())
		return
	}
	pm.reportUse(l, math.MaxInt32) // it needs no permits, so it uses all its slots again
}

func (pm *permits) reportUse(l *lease, slots int) {
	l.usage.reported, l.usage.slots, l.usage.unreported = true, slots, true
	pm.usesUnreported = true
	pm.link.wakeWriterLocked()
}

// resetUses is called under mu at the start of a session, when the coordinator reserves room for all tasks
// again.
func (pm *permits) resetUses() {
	for l := range pm.core.allLeases {
		l.usage.reported, l.usage.unreported = false, false
	}
}

// takeUseReports returns the uses that the coordinator has not been told yet.
func (pm *permits) takeUseReports() (list []*volleyv1.LeaseUse) {
	pm.mu.Lock()
	defer pm.mu.Unlock()
	if !pm.usesUnreported {
		return nil
	}
	pm.usesUnreported = false
	for l := range pm.core.allLeases {
		if l.usage.unreported {
			l.usage.unreported = false
			list = append(list, &volleyv1.LeaseUse{LeaseId: l.ID(), Slots: uint32(l.usage.slots), AwaitsBudget: l.usage.awaitsBudget})
		}
	}
	return list
}
