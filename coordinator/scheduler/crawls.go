// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"maps"
	"math"
	"slices"
	"time"

	"github.com/volley-batch/volley/coordinator/internal/siteturns"
	"github.com/volley-batch/volley/coordinator/state"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

const (
	// A task is granted so long before its permit. A site loses some of its rate if its tasks take longer to ask.
	warmLead    = 100 * time.Millisecond
	commandLead = time.Second
	// tableCheckEvery is how often a job is looked at while its sites are being read.
	tableCheckEvery = 5 * time.Millisecond
)

// crawls has the jobs whose sites take turns, see package siteturns.
type crawls struct {
	source siteturns.Source // nil: there are none
	byJob  map[uint64]*crawl
	// lag is Scheduler.lag.
	lag time.Duration
}

// crawl is one such job.
type crawl struct {
	spec   *volleyv1.JobSpec
	source siteturns.Crawl
	// queue is nil while the sites are being read, and if the job has none: then isInOrder is set.
	queue     *siteturns.Queue
	isInOrder bool
}

// begin is called at the start of a plan.
func (cs *crawls) begin(s *state.State, lag time.Duration) {
	cs.lag = lag
	if len(cs.byJob) == 0 {
		return
	}
	for _, id := range slices.Sorted(maps.Keys(cs.byJob)) {
		c := cs.byJob[id]
		j := s.Job(id)
		if j != nil && j.Live() && j.Spec == c.spec {
			cs.update(s, j, c)
			continue
		}
		c.source.Close()
		s.Sites().SetWaiting(id, false)
		delete(cs.byJob, id)
	}
}

// crawlOf returns nil for a job whose tasks are granted in their order.
func (cs *crawls) crawlOf(s *state.State, j *state.Job) *crawl {
	if cs.source == nil || j.Spec.GetSpace().GetMap() == nil || j.Shape.GPU > 0 {
		return nil
	}
	c := cs.byJob[j.ID]
	if c == nil {
		source := cs.source.Open(j.ID, j.Spec)
		if source == nil {
			return nil
		}
		c = &crawl{spec: j.Spec, source: source}
		cs.byJob[j.ID] = c
		cs.update(s, j, c)
	}
	if c.isInOrder {
		return nil
	}
	return c
}

func (cs *crawls) update(s *state.State, j *state.Job, c *crawl) {
	m := j.Spec.GetSpace().GetMap()
	if c.queue == nil && !c.isInOrder {
		table, isRead := c.source.Table()
		if table != nil && (table.HasSites() || m.GetGrow() != nil) {
			c.queue = siteturns.NewQueue(c.source, table, m.GetGrow() != nil)
		}
		c.isInOrder = isRead && c.queue == nil
		s.Sites().SetWaiting(j.ID, !isRead)
	}
	if c.queue == nil {
		return
	}
	lead := commandLead
	if m.GetServe() {
		lead = warmLead
	}
	c.queue.Update(cs.source.Now(), lead+2*cs.lag, siteturns.Tasks{
		Ready: state.ListGrantableInAnyOrder(j), Added: j.AddedRecords(), Leased: j.Leased(),
		LeaseOf: func(task, last uint64) uint64 { return findLeaseOf(s, j, task, last) },
	})
	c.noteWaiting(s, j)
}

// findLeaseOf is siteturns.Tasks.LeaseOf.
func findLeaseOf(s *state.State, j *state.Job, task, last uint64) uint64 {
	if last != 0 {
		if l := s.Lease(last); l != nil && l.Holds(task) {
			return last
		}
		return 0
	}
	for _, id := range j.Leases() {
		if s.Lease(id).Holds(task) {
			return id
		}
	}
	return 0
}

// nextPlanIn returns after what time a task may have its turn although nothing has changed; 0: never.
func (cs *crawls) nextPlanIn() (soonest time.Duration) {
	for _, c := range cs.byJob {
		wait := tableCheckEvery
		if c.isInOrder {
			continue
		}
		if c.queue != nil {
			wait = c.queue.NextTurnIn()
		}
		if wait > 0 && (soonest == 0 || wait < soonest) {
			soonest = wait
		}
	}
	return soonest
}

// noteWaiting tells the state whether a task would have its turn if the job had all room that it may use.
func (c *crawl) noteWaiting(s *state.State, j *state.Job) {
	_, hasTurn := c.queue.Peek(siteturns.Room{Slots: math.MaxUint32, Free: 1, Accept: func(uint64) bool { return true }})
	s.Sites().SetWaiting(j.ID, !hasTurn && j.Ready() > 0)
}

// siteGrant is a grant of a crawl's tasks that is being made.
type siteGrant struct {
	*crawl
	job  *state.Job
	room siteturns.Room
}

// beginGrant prepares a grant to a worker, which gets none of the tasks that it avoids.
func (c *crawl) beginGrant(j *state.Job, w *state.Worker, a avoidance) *siteGrant {
	free := min(fits(w.Room(), j.Shape), j.ConcurrencyLeft())
	accept := func(task uint64) bool { return !a.avoidsTask(j, w, task) }
	return &siteGrant{c, j, siteturns.Room{Slots: j.Slots() + free, Free: free, Accept: accept}}
}

// nextAttempt is Job.NextAttempt for the task whose turn it is.
func (g *siteGrant) nextAttempt(s *state.State) uint32 {
	if g.queue == nil {
		return 0
	}
	task, ok := g.queue.Peek(g.room)
	if ok {
		return g.job.NextAttemptOf(task)
	}
	if g.room.Free > 0 { // it leaves that room to other sites, so it must keep none from other jobs
		s.Sites().SetWaiting(g.job.ID, true)
	}
	return 0
}

// takeTasks returns at most so many tasks of an attempt, of which free get a slot at once. They must be granted.
func (g *siteGrant) takeTasks(attempt uint32, most, free uint64) []sharding.Run {
	room := g.room
	room.Free = free
	room.Accept = func(task uint64) bool { return g.job.NextAttemptOf(task) == attempt && g.room.Accept(task) }
	return slices.Collect(g.queue.Take(room, most).Ranges())
}
