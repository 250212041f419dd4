// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"math"
	"slices"
	"time"

	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
)

// FullPlanInterval is how often Plan should be called with all set. The scheduler has no clock, and counts
// these calls to tell how long a lease has been queued.
const FullPlanInterval = 250 * time.Millisecond

const (
	// maxQueuedPerSlot and maxQueuedPerWorker bound queued leases. The first is 200 ms of /bin/true.
	maxQueuedPerSlot   = 256
	maxQueuedPerWorker = 2048
	// maxQueuedPerPlan is maxDecisions for queued leases. Other workers get theirs with their next report.
	maxQueuedPerPlan = 2048
	// overdueTargets is how many times Options.Target after its grant the holder of a slot counts as long.
	overdueTargets = 5
	// fewWorkers is up to how many workers with queued leases are looked at in every Plan. Of more, each is
	// looked at when it reports, and in full plans.
	fewWorkers = 16
	// maxIdleVisits is how many workers with room are tried for a queued job.
	maxIdleVisits = 64
)

// prefetcher gives workers their next separate jobs before they need them, as leases that are queued for
// a slot, see state.SlotQueue. It takes them back when they should not wait there. It runs at the end of a
// Plan, when all free room has been granted.
type prefetcher struct {
	reservations *reservations
	deviceRules  *deviceRules
	enabled      bool
	durations    recentDurations
	// lastLeases has State.LastLease as of the latest full plans, the oldest first.
	lastLeases []uint64

	// Of the current Plan.
	s      *state.State
	emit   Emit
	target time.Duration
	// overdue is the newest lease that was granted too long ago; 0: none.
	overdue uint64
	granted int
	// sharedOut are the classes for which it has looked for idle workers.
	sharedOut []state.ClassKey
}

// plan takes back and grants queued leases. dirty are the workers that have changed, or with full all.
func (pf *prefetcher) plan(s *state.State, dirty []uint32, full bool, target time.Duration, emit Emit) {
	if !pf.enabled {
		return
	}
	pf.s, pf.emit, pf.granted, pf.sharedOut = s, emit, 0, pf.sharedOut[:0]
	pf.target = target
	pf.durations.learn(s, pf.targetUS())
	if full {
		pf.advanceOverdue()
	}
	check := dirty
	if n := s.CountWorkersWithSlotQueues(); full || n <= fewWorkers {
		check = s.WorkersWithSlotQueues()
	}
	for _, num := range check {
		pf.takeBackFrom(s.Worker(num))
	}
	if len(pf.durations.byClass) == 0 || len(s.Classes()) == 0 {
		return
	}
	for _, num := range dirty {
		if w := s.Worker(num); w.Status == state.NodeReady && w.Hello.GetKnowsQueuedLeases() && pf.granted < maxQueuedPerPlan {
			pf.topUp(w)
		}
	}
}

func (pf *prefetcher) targetUS() uint64 { return uint64(pf.target.Microseconds()) }

// advanceOverdue notes that FullPlanInterval has passed.
func (pf *prefetcher) advanceOverdue() {
	pf.lastLeases = append(pf.lastLeases, pf.s.LastLease())
	if old := len(pf.lastLeases) - max(int(overdueTargets*pf.target/FullPlanInterval), 1); old > 0 {
		pf.overdue, pf.lastLeases = pf.lastLeases[old-1], pf.lastLeases[old:]
	}
}

// takeBackFrom takes back the queued leases of a worker that are behind a long job, that someone else goes
// before, or that another slot is free for.
func (pf *prefetcher) takeBackFrom(w *state.Worker) {
	var key state.ClassKey
	var lastJob uint64
	pool := "" // lastJob is that of key in this pool, which the slots of a worker mostly share
	for _, q := range pf.s.SlotQueues(w) {
		queued := q.Queued()
		j := pf.s.Job(q.Holder().Job)
		if len(queued) == 0 || !j.MayShareSlot() {
			continue
		}
		if pool != q.Holder().Pool() || key != j.Class() {
			key, lastJob, pool = j.Class(), pf.lastJobInTurn(q.Holder(), w), q.Holder().Pool()
		}
		switch last := queued[len(queued)-1]; {
		case q.Holder().ID <= pf.overdue:
			if pf.takeBack(queued, 0) {
				pf.durations.forget(key)
			}
		case last.Job > lastJob:
			pf.takeBack(queued, lastJob)
		case last.AskedBack() == 0 && !slices.Contains(pf.sharedOut, key):
			pf.sharedOut = append(pf.sharedOut, key)
			if pf.hasIdleSlotFor(pf.s.Job(last.Job)) {
				pf.takeBack(queued[len(queued)/2:], 0)
			}
		}
	}
}

// takeBack asks for the leases of jobs after lastJob, and reports whether there were any that it had not
// asked for. The last goes first, so that the worker does not pass the slot on in between.
func (pf *prefetcher) takeBack(leases []*state.Lease, lastJob uint64) (asked bool) {
	for _, l := range slices.Backward(leases) {
		if l.Job > lastJob && l.AskedBack() == 0 && l.Running() == 0 {
			pf.emit(&journalv1.Entry{Op: &journalv1.Entry_TakeBack{TakeBack: &journalv1.TakeBack{LeaseId: l.ID, Runs: []uint64{0, 1}}}})
			asked = true
		}
	}
	return asked
}

// hasIdleSlotFor reports whether the queued job would be granted room at once if it were ready.
func (pf *prefetcher) hasIdleSlotFor(j *state.Job) (found bool) {
	s, key := pf.s, j.Class()
	if left, _ := s.QuotaLeft(j); left == 0 || s.Class(key) != nil {
		return false
	}
	needs := pf.needsOf(j)
	visits := 0
	s.EachWithRoom(key.Shape, false, needs.keepsOffDevices, func(w *state.Worker) bool {
		found = needs.mayRunOn(w) && fits(w.Room(), key.Shape) > 0 && !pf.reservations.kept.has(w.Num) && !pf.isReserved(w) && s.Quotas().AllowsWorker(j, j.Shape, w)
		visits++
		return !found && visits < maxIdleVisits
	})
	return found
}

// isReserved reports whether a multi-node job, one that preempts, or a drain waits for the worker.
func (pf *prefetcher) isReserved(w *state.Worker) bool {
	if keepsRoom(pf.s, w) || pf.reservations.drainer.drainOn(w) != nil {
		return true
	}
	if pf.reservations.multiNode == nil {
		return false
	}
	_, reserved := pf.reservations.multiNode.spareRoom[w.Num]
	return reserved
}

// topUp fills the queues of a worker's slots, class by class and pool by pool.
func (pf *prefetcher) topUp(w *state.Worker) {
	var holders []*state.Lease
	for l := range pf.s.UnqueuedLeases(w) {
		if l.ID > pf.overdue && pf.s.Job(l.Job).MayShareSlot() {
			holders = append(holders, l)
		}
	}
	most := uint64(min(maxQueuedPerSlot, maxQueuedPerWorker/max(len(holders), 1)))
	for len(holders) > 0 {
		key, pool := pf.s.Job(holders[0].Job).Class(), holders[0].Pool()
		var ofClass []*state.Lease
		holders = slices.DeleteFunc(holders, func(l *state.Lease) bool {
			same := l.Pool() == pool && pf.s.Job(l.Job).Class() == key
			if same {
				ofClass = append(ofClass, l)
			}
			return same
		})
		// Of jobs that take more than half of the target, a round trip is a small part.
		if depth := min(pf.durations.jobsWithin(key, pf.targetUS()), most); depth >= 2 {
			pf.queueJobs(w, key, ofClass, int(depth))
		}
	}
}

// queueJobs queues the oldest jobs of a class behind the holders, each for the slot with the fewest, until
// all have depth of them.
func (pf *prefetcher) queueJobs(w *state.Worker, key state.ClassKey, holders []*state.Lease, depth int) {
	s := pf.s
	c := s.Class(key)
	if c == nil || !c.Place.Matches(w) || w.HasDevices() && pf.deviceRules.keepsOffDevices(s, key, c.Place) {
		return
	}
	lastJob := pf.lastJobInTurn(holders[0], w)
	// No more than the worker's share, so that the others get work too.
	left := min((len(c.Jobs())+s.ReadyWorkers()-1)/s.ReadyWorkers(), maxQueuedPerPlan-pf.granted)
	for level := range depth {
		for _, holder := range holders {
			if q := holder.SlotQueue(); q != nil && len(q.Queued()) > level {
				continue
			}
			if left == 0 || len(c.Jobs()) == 0 || c.Jobs()[0] > lastJob {
				return
			}
			j := s.Job(c.Jobs()[0])
			if !pf.mayBeQueued(j, w) {
				return // and no later job passes it
			}
			_, attempt := j.NextReady(1)
			pf.emit(&journalv1.Entry{Op: &journalv1.Entry_Grant{Grant: &journalv1.Grant{
				NodeId: w.NodeID(), Job: j.ID, Attempt: attempt, Parallel: 1, Runs: []uint64{0, 1}, Behind: holder.ID, Pool: state.PoolField(j, holder.Pool()),
			}}})
			left--
			pf.granted++
		}
	}
}

// mayBeQueued reports whether the job could have a slot of the worker, and nothing says that it is long.
func (pf *prefetcher) mayBeQueued(j *state.Job, w *state.Worker) bool {
	return j.MayShareSlot() && j.Spec.GetEstimateMs() <= pf.target.Milliseconds() && j.MeanDuration() <= pf.targetUS() && !jobOutlivesWorker(pf.s, j, w)
}

// lastJobInTurn returns the newest job of the holder's class that may get its slot next: waiting work of
// other classes goes before later ones. It is 0 if such work goes before all. For a queued lease it answers as
// if that were the holder.
func (pf *prefetcher) lastJobInTurn(holder *state.Lease, w *state.Worker) uint64 {
	s, j := pf.s, pf.s.Job(holder.Job)
	key := j.Class()
	if s.Quotas().Exceeded(j, holder) || !s.Pools().AdmitsLease(j, holder) || pf.isReserved(w) {
		return 0
	}
	tier, owner := s.Queue(key.Queue).GetTier(), holder.Account()
	// As if the owner had given the slot up a target ago. Otherwise owners who are level would take it from each
	// other after every job.
	standing := owner.StandingWithout(state.CPUUse, state.TaskAmount(key.Shape, w), pf.target.Milliseconds())
	if holder.Queued() && holder.SlotQueue().Holder().Account() != owner {
		standing = owner.Standing(state.CPUUse)
	}
	for _, line := range s.Lines() {
		if line.Tier >= tier && pf.hasClaimIn(line, holder, standing, line.Tier > tier || line.Kind != state.CPUUse) {
			return 0
		}
	}
	lastJob := uint64(math.MaxUint64)
	for _, own := range owner.Contenders() {
		for _, c := range own.Classes() {
			switch {
			case c.Tier() != tier || c.Key == key || c.Key.Priority < key.Priority || !pf.waitsFor(c, holder):
			case c.Key.Priority > key.Priority:
				return 0
			default:
				lastJob = min(lastJob, c.Jobs()[0])
			}
		}
	}
	return lastJob
}

// hasClaimIn reports whether someone in the line waits for the holder's slot and goes before its owner, who
// has that standing. With allFirst, everybody in the line does.
func (pf *prefetcher) hasClaimIn(line *state.Line, holder *state.Lease, standing state.Standing, allFirst bool) bool {
	w, owner := pf.s.Worker(holder.Worker), holder.Account()
	fitsHere := func(d *state.Demand) bool { return d.Place.Matches(w) && fits(w.EmptyRoom(), d.Key.Shape) > 0 }
	if pf.s.Quotas().Empty() && !slices.ContainsFunc(line.Demands(), fitsHere) {
		return false
	}
	goesFirst := func(c *state.Contender) bool { return allFirst || c.Standing().Compare(standing, nil) < 0 }
	hasClaim := func(g *state.LineGroup) bool {
		for _, c := range g.Contenders() {
			if c.Account() == owner && !allFirst {
				continue
			}
			if !goesFirst(c) {
				break
			}
			if slices.ContainsFunc(c.Classes(), func(c *state.Class) bool { return pf.waitsFor(c, holder) }) {
				return true
			}
		}
		return false
	}
	own := line.GroupOf(owner)
	for _, g := range line.Groups() {
		if g == own {
			continue
		}
		if !goesFirst(g.Contenders()[0]) {
			break
		}
		if hasClaim(g) {
			return true
		}
	}
	return own != nil && hasClaim(own)
}

// waitsFor reports whether the class waits for what the holder has: room on its worker, or a part of a quota or limit.
// Multi-node jobs wait for room by their reservation.
func (pf *prefetcher) waitsFor(c *state.Class, holder *state.Lease) bool {
	s, first := pf.s, pf.s.Job(c.Jobs()[0])
	if left, quota := s.QuotaLeft(first); left == 0 {
		key := s.Job(holder.Job).Class()
		shared := []state.Subject{state.UserSubject(key.Owner.User), state.GroupSubject(key.Owner.Group), state.QueueSubject(key.Queue)}
		isShared := slices.Contains(shared, quota.Subject) || quota.Subject == state.PoolSubject(holder.Pool()) ||
			quota.Subject.IsPool() && s.Pools().HasChoice(first) && slices.Contains(s.Pools().Choices(first), holder.Pool())
		return !quota.NeverFits() && quota.Resource != state.QuotaGPUs && isShared
	}
	return c.Key.MultiNode == "" && !first.WaitsForPermits() && pf.needsOf(first).fitsOn(s.Worker(holder.Worker))
}

func (pf *prefetcher) needsOf(j *state.Job) classNeeds {
	key := j.Class()
	return classNeeds{key: key, place: &j.Place, keepsOffDevices: pf.deviceRules.keepsOffDevices(pf.s, key, &j.Place), taskEnd: taskEndIfStarted(pf.s, j)}
}
