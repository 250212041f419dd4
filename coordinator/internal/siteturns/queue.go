// SPDX-License-Identifier: Apache-2.0

package siteturns

import (
	"cmp"
	"slices"
	"time"

	"github.com/volley-batch/volley/sharding"
)

const (
	// refreshEvery is how old the pace of a site may be, and the least time between two plans for the sake of a permit.
	refreshEvery = 20 * time.Millisecond
	// recheckAfter is how late it is noticed that a long wait has become shorter, as by `volley limit set`.
	recheckAfter = time.Second
	// backlogLead is Update's lead for a task that gets no slot yet. A worker starts its backlog as soon as slots are free.
	backlogLead = 200 * time.Millisecond
	// slowAfter is how long a task may take, beyond its lead, before its site counts as slow.
	slowAfter = 500 * time.Millisecond
	// lingerFor is how long a site of a growing job counts after its last task, whose row may add more.
	lingerFor = time.Second
	// maxOpenSites is how many sites take turns, as long as one of them has a permit. With many more, the connection
	// and the robots.txt of a site would be gone before its next turn.
	maxOpenSites = 1024
	// spareSlotsDivisor bounds the slots that a site leaves to others. If more were idle, package pacer would add none.
	spareSlotsDivisor = 4
	// maxPassedSites bounds the search for a resting site with a task that may be granted.
	maxPassedSites = 64
	// rebuildCost is ten times what rebuild takes for a task, so that it gets a tenth of the time at most.
	rebuildCost = 200 * time.Nanosecond
)

// Tasks is what the state has of a job.
type Tasks struct {
	// Ready are the tasks that may be granted. A retry that has to wait for a first success is not among them.
	Ready *sharding.Set
	// Added are the records that rows have added.
	Added []string
	// Leased counts the tasks that leases hold.
	Leased uint64
	// LeaseOf returns the lease that holds a task; 0: none. last is its last result for the task, or 0.
	LeaseOf func(task, last uint64) uint64
}

// Room describes the grant that is being made.
type Room struct {
	// Slots is how many tasks of the job could run at once. Free of them are open to this grant; its other tasks are backlog.
	Slots, Free uint64
	// Accept reports whether the grant may have a ready task.
	Accept func(task uint64) bool
}

// Queue has the ready tasks of a job by site.
type Queue struct {
	crawl Crawl
	table *Table
	// seeds is the number of tasks that no row has added.
	seeds uint64
	grows bool
	sites []*site // by their numbers in table

	// A site with tasks is in one of these. busy has those with granted tasks, and those that linger.
	unopened []*site
	resting  restingSites
	busy     []*site

	// queued counts the tasks in the lists of the sites.
	queued     uint64
	granted    []grantedTask
	wasGranted []bool // by task
	rebuildAt  time.Duration

	// Of the last Update.
	now, lead time.Duration
	ready     *sharding.Set
}

type grantedTask struct {
	task  uint32
	lease uint64
	at    time.Duration
}

// NewQueue returns the queue of a job, which takes over the table.
func NewQueue(crawl Crawl, table *Table, grows bool) *Queue {
	return &Queue{crawl: crawl, table: table, seeds: table.Len(), grows: grows, wasGranted: make([]bool, table.Len())}
}

// Update follows the state. Call it before the other methods, in each plan. lead is how long before its permit a task
// is granted: the time that it needs to ask for one.
func (q *Queue) Update(now, lead time.Duration, tasks Tasks) {
	q.now = now
	q.lead = lead
	q.ready = tasks.Ready
	q.noteEndedTasks(tasks)
	for task := q.table.Len(); task < q.seeds+uint64(len(tasks.Added)); task++ {
		q.table.Append(q.crawl.SiteOfAdded(tasks.Added[task-q.seeds]))
		q.wasGranted = append(q.wasGranted, false)
		if q.ready.Contains(task) {
			q.enqueue(uint32(task))
		}
	}
	if q.queued != q.ready.Len() && (now >= q.rebuildAt || q.queued == 0) {
		q.rebuild()
	}
	q.busy = slices.DeleteFunc(q.busy, q.leaveIfIdle)
}

func (q *Queue) siteOf(task uint32) *site {
	number := int(q.table.ofTask[task])
	for len(q.sites) <= number {
		q.sites = append(q.sites, &site{name: q.table.names[len(q.sites)]})
	}
	return q.sites[number]
}

func (q *Queue) noteEndedTasks(tasks Tasks) {
	mayHaveEnded := tasks.Leased != uint64(len(q.granted))
	kept := q.granted[:0]
	for _, g := range q.granted { // the oldest first, so a task that hangs is outweighed by later ones that end
		s := q.siteOf(g.task)
		isLong := q.now-g.at > q.lead+slowAfter
		if mayHaveEnded {
			g.lease = tasks.LeaseOf(uint64(g.task), g.lease)
		}
		if !mayHaveEnded || g.lease != 0 {
			s.isSlow = s.isSlow || (isLong && q.now-s.endedAt > slowAfter)
			kept = append(kept, g)
			continue
		}
		s.granted--
		s.endedAt = q.now
		s.isSlow = isLong
		s.refreshedAt = 0
		if q.ready.Contains(uint64(g.task)) {
			q.enqueue(g.task)
		}
	}
	q.granted = kept
}

func (q *Queue) enqueue(task uint32) {
	s := q.siteOf(task)
	if q.wasGranted[task] {
		s.returned = append(s.returned, task)
	} else {
		s.fresh = append(s.fresh, task)
	}
	q.queued++
	if s.place == inNoList {
		s.place = inUnopened
		q.unopened = append(q.unopened, s)
	}
}

// rebuild fills the lists of the sites anew, since tasks have become ready or ceased to be in a way that was not seen.
func (q *Queue) rebuild() {
	for _, s := range q.sites {
		s.fresh = nil
		s.returned = nil
	}
	q.queued = 0
	for task := range q.ready.All() {
		q.enqueue(uint32(task))
	}
	q.rebuildAt = q.now + time.Duration(q.queued+uint64(len(q.sites)))*rebuildCost
}

// leaveIfIdle reports whether a site no longer belongs in busy, and has it rest if it has tasks.
func (q *Queue) leaveIfIdle(s *site) bool {
	switch {
	case s.granted > 0:
		return false
	case s.hasTasks():
		q.rest(s)
	case q.grows && q.now-s.endedAt < lingerFor:
		return false
	default:
		s.place = inNoList
	}
	return true
}

func (q *Queue) rest(s *site) {
	q.refresh(s)
	q.resting.add(s, min(s.due, q.now+q.lead+recheckAfter))
}

// refresh brings site.due up to date.
func (q *Queue) refresh(s *site) {
	if s.refreshedAt > 0 && q.now-s.refreshedAt < refreshEvery {
		return
	}
	var pace Pace
	if s.name != "" {
		pace = q.crawl.Pace(s.name)
	}
	s.applyPace(pace, q.now)
}

// Peek returns the task that Take would return first.
func (q *Queue) Peek(room Room) (task uint64, ok bool) {
	t := q.findTurn(room)
	if t.rested.site != nil {
		q.resting.putBack(t.rested)
	}
	return uint64(t.task), t.site != nil
}

// Take returns up to most tasks, which the caller must grant.
func (q *Queue) Take(room Room, most uint64) *sharding.Set {
	taken := sharding.NewSet()
	for taken.Len() < most {
		t := q.findTurn(room)
		if t.site == nil {
			break
		}
		if t.rested.site != nil {
			t.site.place = inBusy
			q.busy = append(q.busy, t.site)
		}
		t.site.removeTask(t.task)
		t.site.book(q.now)
		q.queued--
		q.wasGranted[t.task] = true
		q.granted = append(q.granted, grantedTask{task: t.task, at: q.now})
		taken.Add(uint64(t.task))
		room.Free -= min(room.Free, 1)
	}
	return taken
}

// NextTurnIn returns after what time a site that has no permit yet may get a task; 0: there is none.
func (q *Queue) NextTurnIn() time.Duration {
	var soonest time.Duration
	consider := func(due time.Duration) {
		if wait := due - q.lead - q.now; wait > 0 && (soonest == 0 || wait < soonest) {
			soonest = max(wait, refreshEvery)
		}
	}
	if q.resting.Len() > 0 {
		consider(q.resting.list[0].at)
	}
	for _, s := range q.busy {
		if s.hasTasks() {
			consider(s.due)
		}
	}
	return soonest
}

// turn is a site and its next task. rested is set if the site was taken out of Queue.resting.
type turn struct {
	site   *site
	task   uint32
	rested restingSite
}

// findTurn returns whose turn it is; its site is nil if nobody's.
func (q *Queue) findTurn(room Room) turn {
	latest := q.now + q.lead
	if room.Free == 0 {
		latest = q.now + min(q.lead, backlogLead)
	}
	use := q.countUse(room)
	best := q.findRestingTurn(room, use, latest)
	for _, s := range q.busy {
		if !s.hasTasks() {
			continue
		}
		q.refresh(s)
		isBetter := best.site == nil || q.compareSites(s, best.site) < 0
		if s.due > latest || !isBetter || !use.isWithinShare(s) {
			continue
		}
		if task, ok := q.nextTask(s, room); ok {
			if best.rested.site != nil {
				q.resting.putBack(best.rested)
			}
			best = turn{site: s, task: task}
		}
	}
	return best
}

func (q *Queue) compareSites(a, b *site) int {
	present := q.now + refreshEvery
	return cmp.Or(cmp.Compare(max(a.due, present), max(b.due, present)), cmp.Compare(a.granted, b.granted), cmp.Compare(a.bookedUntil, b.bookedUntil))
}

// findRestingTurn is findTurn among the sites without a granted task that are due by latest.
func (q *Queue) findRestingTurn(room Room, use slotUse, latest time.Duration) (found turn) {
	var passed []restingSite
	for found.site == nil && len(passed) < maxPassedSites {
		q.openSites()
		if q.resting.Len() == 0 || q.resting.list[0].at > latest {
			break
		}
		first := q.resting.removeFirst()
		q.refresh(first.site)
		task, ok := q.nextTask(first.site, room)
		switch {
		case !first.hasTasks():
			first.place = inNoList
		case first.due > max(first.at, q.now):
			q.rest(first.site)
		case ok && use.isWithinShare(first.site):
			found = turn{first.site, task, first}
		default:
			passed = append(passed, first)
		}
	}
	for _, s := range passed {
		q.resting.putBack(s)
	}
	return found
}

// openSites lets sites join those that take turns.
func (q *Queue) openSites() {
	for len(q.unopened) > 0 && (q.resting.Len() < maxOpenSites || q.resting.list[0].at > q.now) {
		q.rest(q.unopened[0])
		q.unopened = q.unopened[1:]
	}
}

// nextTask is site.nextTask, and drops the tasks on its way that are no longer ready.
func (q *Queue) nextTask(s *site, room Room) (task uint32, ok bool) {
	isStaleOrWanted := func(task uint64) bool { return !q.ready.Contains(task) || room.Accept(task) }
	for {
		task, ok = s.nextTask(isStaleOrWanted)
		if !ok || q.ready.Contains(uint64(task)) {
			return task, ok
		}
		s.removeTask(task)
		q.queued--
	}
}

// slotUse counts the slots of a job, the sites that want some, and what the slow ones among them hold.
type slotUse struct{ slots, sites, slowSites, slowTasks uint64 }

func (q *Queue) countUse(room Room) slotUse {
	use := slotUse{slots: room.Slots, sites: uint64(len(q.unopened) + q.resting.Len() + len(q.busy)), slowSites: uint64(q.resting.slow)}
	for _, s := range q.busy {
		if s.isSlow {
			use.slowSites++
			use.slowTasks += uint64(s.granted)
		}
	}
	return use
}

// isWithinShare reports whether a site may have one more task.
func (u slotUse) isWithinShare(s *site) bool {
	if s.name == "" { // its tasks may be of any number of sites
		return true
	}
	spare := max(u.slots/spareSlotsDivisor, 1)
	leavesRoom := func(held, others uint64) bool { return held == 0 || others == 0 || held+min(spare, others) < u.slots }
	return leavesRoom(uint64(s.granted), u.sites-1) && (!s.isSlow || leavesRoom(u.slowTasks, u.sites-u.slowSites))
}
