// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"math"
	"slices"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/job/startrate"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
)

const (
	// reclaimAfterMS is for how long an owner must have had less than half of an equal part.
	reclaimAfterMS = 5 * 60_000
	// searchAgainMS is the least time after which a class that found no victims looks again.
	searchAgainMS = 1000
	// visitsPerPauseMS paces the searches. A visit takes 100 to 600 ns, so they get 1 to 6 % of the time.
	visitsPerPauseMS = 100
	// maxVisits and maxProposals end a pass, so that it does not block the engine. The next one goes on.
	maxVisits    = 50_000
	maxProposals = 1024
)

// preemptor stops running tasks for the classes that a full plan has left waiting, and keeps the room for
// them. All that it remembers only saves time, or delays a reclaim.
type preemptor struct {
	// clock is the time of Scheduler.SetTime; last is that of the last pass. All are in Unix milliseconds.
	clock, last int64
	// due: a full plan has begun since the last pass. nextPass is the earliest time for another.
	due      bool
	nextPass int64
	// searchAt is when a class that has found too few victims searches again.
	searchAt map[state.ClassKey]int64
	// starvedSince is since when an owner has waited with less than half of an equal part.
	starvedSince map[poolOwner]int64
}

type poolOwner struct {
	pool  string
	kind  state.UseKind
	owner state.Owner
}

// now returns the time in Unix milliseconds.
func (p *preemptor) now(s *state.State) int64 { return max(p.clock, s.Now()) }

// preempt makes a pass over the waiting classes, if one is due.
func (p *preemptor) preempt(r *round) {
	if !p.due {
		return
	}
	p.due = false
	s, now := r.s, p.now(r.s)
	pools := s.ShareSettings().Policy().GetReclaimPools()
	if len(pools) == 0 && !slices.ContainsFunc(s.Lines(), func(l *state.Line) bool { return l.Tier > 0 }) || now < p.last {
		p.last, p.nextPass, p.searchAt, p.starvedSince = now, 0, nil, nil // nothing to do, or the clock was set back
		return
	}
	if now < p.nextPass {
		return
	}
	pass := preemptionPass{round: r, now: now, bounds: boundsOf(s), visits: len(s.Workers()), searchAt: map[state.ClassKey]int64{}, unserved: map[state.ClassKey]bool{}}
	classes := preemptingClasses(s, len(pools) > 0)
	pass.starved = p.findStarved(&pass, pools, classes)
	pass.visitLimit = pass.visits + maxVisits
	for _, c := range classes {
		switch {
		case len(c.Jobs()) == 0:
		case p.searchAt[c.Key] > now:
			pass.searchAt[c.Key], pass.unserved[c.Key] = p.searchAt[c.Key], true
		case !pass.isOver():
			pass.preemptFor(c)
		}
	}
	pause := int64(pass.visits / visitsPerPauseMS)
	for key, at := range pass.searchAt {
		if at == 0 {
			// Several pauses, so that the classes that this pass did not reach come first.
			pass.searchAt[key] = now + max(searchAgainMS, 4*pause)
		}
	}
	if pass.proposals > 0 {
		pause /= 10 // an urgent job waits for the rest of its room
	}
	p.last, p.nextPass, p.searchAt = now, now+pause, pass.searchAt
}

// preemptingClasses lists the classes of tiers above 0, or with all set of every tier, in the order in which
// they get room.
func preemptingClasses(s *state.State, all bool) (classes []*state.Class) {
	for _, line := range s.Lines() {
		if line.Tier <= 0 && !all {
			continue
		}
		for _, g := range line.Groups() {
			for _, c := range g.Contenders() {
				classes = append(classes, ClassesInOrder(c)...)
			}
		}
	}
	return classes
}

// findStarved measures the pools that reclaim, and returns for each owner those in which it may.
func (p *preemptor) findStarved(pass *preemptionPass, pools []string, classes []*state.Class) map[state.Owner][]*poolUse {
	starved, since := map[state.Owner][]*poolUse{}, map[poolOwner]int64{}
	for _, kind := range []state.UseKind{state.CPUUse, state.GPUUse} {
		waiting := waitingFor(pass.s, classes, kind)
		if len(waiting) == 0 {
			continue
		}
		for _, pool := range pools {
			use := newPoolUse(pass.s, pool, kind, waiting)
			pass.visits += use.visits + len(waiting)
			for _, c := range waiting {
				key := poolOwner{pool, kind, c.Key.Owner}
				if _, seen := since[key]; seen || !use.hasLessThanHalf(key.owner) {
					continue
				}
				at, known := p.starvedSince[key]
				if !known {
					at = pass.now
				}
				if since[key] = at; pass.now-at >= reclaimAfterMS {
					starved[key.owner] = append(starved[key.owner], use)
				}
			}
		}
	}
	p.starvedSince = since
	return starved
}

// waitingFor returns the classes that would start tasks of the kind if there were room.
func waitingFor(s *state.State, classes []*state.Class, kind state.UseKind) []*state.Class {
	return slices.DeleteFunc(slices.Clone(classes), func(c *state.Class) bool {
		return c.Key.Shape.UseKind() != kind || grantableTasks(s, s.Job(c.Jobs()[0])) == 0
	})
}

// preemptionPass is one pass of the preemptor.
type preemptionPass struct {
	*round
	now     int64
	bounds  preemptionBounds
	starved map[state.Owner][]*poolUse
	quotas  quotaHolders
	// searchAt becomes that of the preemptor; 0 is for the classes that have searched in this pass.
	searchAt map[state.ClassKey]int64
	// unserved has the classes so far that still lack room.
	unserved          map[state.ClassKey]bool
	visits, proposals int
	// visitLimit ends the pass. It leaves maxVisits for searches, however many it took to measure the pools.
	visitLimit int
	// cutShort: the last search has left jobs for the next pass, although there may be victims for them.
	cutShort bool
	// lastReclaim is the pool of the last proposal; nil if that was for a tier. Other pools were measured before it.
	lastReclaim *poolUse
}

func (pp *preemptionPass) isOver() bool {
	return pp.visits >= pp.visitLimit || pp.proposals >= maxProposals
}

// preemptFor makes room for a class: at the cost of lower tiers, and then of those who have too much.
func (pp *preemptionPass) preemptFor(c *state.Class) {
	var pools []*poolUse
	if c.Tier() > 0 {
		pools = append(pools, nil)
	}
	for _, use := range pp.starved[c.Key.Owner] {
		if use.kind == c.Key.Shape.UseKind() {
			pools = append(pools, use)
		}
	}
	if len(pools) == 0 || pp.s.Queue(c.Key.Queue).GetNoPreempt() {
		pp.unserved[c.Key] = true
		return
	}
	for _, use := range pools {
		if use != nil && pp.proposals > 0 && use != pp.lastReclaim {
			continue
		}
		if len(c.Jobs()) == 0 {
			return
		}
		for in := range inEachPool(pp.s, pp.s.Job(c.Jobs()[0])) {
			vs := &victimSearch{s: pp.s, now: pp.now, bounds: pp.bounds, tier: c.Tier(), reclaim: use, quotas: &pp.quotas, isOpen: pp.isOpen}
			served := len(c.Jobs()) == 0 || pp.makeRoom(c, vs, in.Place.ChosenPool())
			if pp.visits += vs.visits; served {
				return
			}
		}
	}
	if pp.unserved[c.Key] = true; !pp.cutShort {
		pp.searchAt[c.Key] = 0
	}
}

// isOpen reports whether a worker is not reserved for an earlier class that still lacks room.
func (pp *preemptionPass) isOpen(w *state.Worker) bool {
	key, reserved := pp.reserved.holderOf(w)
	return !reserved || !pp.unserved[key]
}

// makeRoom preempts for the jobs of a class, the oldest first. It reports whether none wants more room.
// pool is one of its several pools, or empty. It is no poolUse, which is about reclaim.
func (pp *preemptionPass) makeRoom(c *state.Class, vs *victimSearch, pool string) bool {
	needs := pp.needsOf(c)
	mayHost := func(w *state.Worker) bool { return vs.mayPreemptOn(needs, w) }
	vs.reserve = newComputeReserve(pp.s, pp.s.Job(c.Jobs()[0]), &pp.p.capacity)
	for _, id := range slices.Clone(c.Jobs()[:min(len(c.Jobs()), maxSkippedJobs)]) {
		vs.job = inPoolIfNamed(pp.s.Job(id), pool)
		vs.visits++
		for range tasksToPreemptFor(pp.s, vs.job, vs.reclaim == nil) {
			// Each multi-node job has a search of its own, while tasks share one unless they are at a quota.
			searchesAgain := vs.job.MultiNode() != nil || vs.freesQuota
			pp.cutShort = pp.proposals >= maxProposals || searchesAgain && pp.visits+vs.visits >= pp.visitLimit && pp.proposals > 0
			if pp.cutShort || vs.reclaim != nil && !vs.reclaim.hasLessThanHalf(c.Key.Owner) || !vs.propose(mayHost) {
				return false
			}
			pp.emitProposal(vs)
			vs.job = inPoolIfNamed(pp.s.Job(id), pool) // a grant may have replaced it
		}
	}
	return true
}

// tasksToPreemptFor returns how many tasks of a job could start in room that is freed, and have none kept for
// them yet. A multi-node job counts as one. With freeingQuota a quota counts only if it is too small for a task.
func tasksToPreemptFor(s *state.State, j *state.Job, freeingQuota bool) uint64 {
	kept := uint64(0)
	for _, k := range s.Preemptions().KeptFor(j.ID) {
		kept += uint64(k.Count)
	}
	wanted := min(wantedTasks(s, j), tasksWithPermits(s, j))
	if j.MultiNode() != nil {
		wanted = min(wanted, 1)
	}
	if wanted <= kept {
		return 0
	}
	if _, b := s.QuotaLeft(j); freeingQuota && !b.NeverFits() {
		return wanted - kept
	}
	return min(wanted-kept, s.Preemptions().QuotaLeft(j))
}

// tasksWithPermits returns for how many more tasks of a job its limits are likely to have permits. Only
// tasks that start show that. So the job may double when all of its tasks have started, beginning with one.
func tasksWithPermits(s *state.State, j *state.Job) uint64 {
	uses := startrate.ListUses(j.ID, j.Spec)
	if len(uses) == 0 {
		return math.MaxUint64
	}
	running := j.Counts().GetRunning()
	if running < j.Slots() {
		return 0
	}
	n := max(j.Slots(), 1)
	for _, use := range uses {
		limit := s.Limits().Get(use.GetName())
		if limit == nil || limit.Limit.GetPaused() {
			return 0
		}
		if slots := limit.Limit.GetConcurrency(); slots > 0 || limit.Limit.GetZeroConcurrency() {
			most := uint64(slots / max(use.GetQuantity(), 1))
			n = min(n, most-min(j.Slots(), most))
		}
	}
	return n
}

// emitProposal stops the victims of a search, and keeps their room for its job.
func (pp *preemptionPass) emitProposal(vs *victimSearch) {
	pp.proposals++
	pp.lastReclaim = vs.reclaim
	vs.reserve.unreserved -= vs.netCPUsTaken()
	j := vs.job
	var rooms []*journalv1.KeptRoom
	for _, made := range vs.roomsToKeep() {
		room := &journalv1.KeptRoom{Worker: made.Worker, Count: made.Count, Numbers: made.Numbers, Pool: poolField(pp.s, j)}
		if vs.reclaim != nil {
			vs.reclaim.addRoom(j, pp.s.Worker(made.Worker), made.Count, made.Numbers)
		}
		for _, k := range pp.s.Preemptions().KeptOn(made.Worker) {
			if k.Job == j.ID {
				room.Count += k.Count
			}
		}
		rooms = append(rooms, room)
	}
	emitStops(vs, rooms, pp.emit)
	keptRoomGranter{pp.round}.grantKeptOn(rooms[0].GetWorker()) // it may be free already
}

// lostWorkOf sums up, by pool, what the victims of a search lose.
func lostWorkOf(vs *victimSearch) (list []*journalv1.LostWork) {
	for _, v := range vs.victims() {
		for _, part := range vs.partsOf(v) {
			if part.tasks == 0 {
				continue
			}
			pool := vs.s.Worker(part.lease.Worker).Pool()
			i := slices.IndexFunc(list, func(m *journalv1.LostWork) bool { return m.GetPool() == pool })
			if i < 0 {
				i, list = len(list), append(list, &journalv1.LostWork{Pool: pool})
			}
			list[i].Tasks += part.tasks
			list[i].TaskMs += uint64(part.lostMS)
			list[i].CpuMilliMs += uint64(part.cost)
		}
	}
	return list
}

// emitStops stops the victims of a search, and records their cost with the rooms that are kept for its job.
func emitStops(vs *victimSearch, rooms []*journalv1.KeptRoom, emit Emit) {
	keep := &journalv1.KeepRoom{Job: vs.job.ID, Rooms: rooms, Lost: lostWorkOf(vs)}
	for _, v := range vs.victims() {
		l := v.lease
		if q := l.SlotQueue(); q != nil {
			for _, next := range slices.Backward(q.Queued()) { // they would get the slot
				takeBackUnstarted(next, next.Remaining(), emit)
			}
		}
		if v.kind != unstartedTask {
			op := &journalv1.Preempt{LeaseId: l.ID, ForJob: keep.GetJob()}
			if v.kind == runningTask {
				op.Index = &v.index
			}
			emit(&journalv1.Entry{Op: &journalv1.Entry_Preempt{Preempt: op}})
			continue
		}
		// The slot is freed only if the backlog goes too.
		tasks, _ := vs.s.Preemptions().Staying(l)
		slots, _ := stayingSlots(vs.s, l)
		takeBackUnstarted(l, tasks-slots+1, emit)
	}
	emit(&journalv1.Entry{Op: &journalv1.Entry_KeepRoom{KeepRoom: keep}})
}

// takeBackUnstarted asks for the last n tasks of a lease that have not started.
func takeBackUnstarted(l *state.Lease, n uint64, emit Emit) {
	if set := l.Unstarted(n); !set.Empty() {
		emit(&journalv1.Entry{Op: &journalv1.Entry_TakeBack{TakeBack: &journalv1.TakeBack{LeaseId: l.ID, Runs: set.AppendPacked(nil)}}})
	}
}
