// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"slices"

	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
)

// keptRoomGranter gives jobs the room that was freed for them. That comes before all classes: were the
// order to decide, the victims themselves could take the room back, piece by piece.
type keptRoomGranter struct{ *round }

// keepsRoom reports whether a worker is closed to all classes, because tasks on it make way for a job.
func keepsRoom(s *state.State, w *state.Worker) bool { return len(s.Preemptions().KeptOn(w.Num)) > 0 }

// grantKeptRoom grants what has come free on the changed workers. A full plan first gives up the room that
// is no longer wanted, or will not come free.
func (g keptRoomGranter) grantKeptRoom() {
	p := g.s.Preemptions()
	if !p.KeepsRoom() {
		return
	}
	if g.all {
		quotas := state.NewQuotaForecast(g.s)
		for _, job := range p.Jobs() {
			g.releaseUnwanted(job, quotas)
		}
		for _, w := range g.s.Workers() {
			g.repair(w)
		}
	}
	for _, num := range slices.Clone(g.dirty) {
		g.grantKeptOn(num)
	}
}

// releaseUnwanted gives up the room that a job has no tasks for: they have found room elsewhere, or it was
// cancelled, or will be at a quota when the stops under way are over. What stays is added to the forecast.
func (g keptRoomGranter) releaseUnwanted(job uint64, quotas *state.QuotaForecast) {
	j, wanted := g.s.Job(job), uint64(0)
	if j != nil {
		wanted = wantedTasks(g.s, j)
	}
	rooms := g.s.Preemptions().KeptFor(job)
	if wanted > 0 && j.MultiNode() != nil {
		if !quotas.AddIfAllowed(jobOfRoom(g.s, rooms[0]), rooms...) {
			g.release(rooms[0])
		}
		return
	}
	for _, k := range rooms {
		keep := k
		keep.Count = uint32(min(uint64(k.Count), wanted))
		for keep.Count > 0 && !quotas.AddIfAllowed(jobOfRoom(g.s, k), keep) {
			keep.Count--
		}
		if wanted -= uint64(keep.Count); keep.Count < k.Count {
			g.setCount(k, keep.Count)
		}
	}
}

// wantedTasks returns how many tasks of a job could start if there were room and no quota.
func wantedTasks(s *state.State, j *state.Job) uint64 {
	if isStalled(s, j) {
		return 0
	}
	return min(j.Ready(), j.ConcurrencyLeft())
}

// grantableTasks returns how many tasks of a job could start if there were room.
func grantableTasks(s *state.State, j *state.Job) uint64 {
	quota, _ := s.QuotaLeft(j)
	return min(wantedTasks(s, j), quota)
}

// repair handles room that the worker will not have after all, as when a task had started before it was asked
// back. It stops more tasks there, lest the stops so far be in vain, or else gives the room up.
func (g keptRoomGranter) repair(w *state.Worker) {
	for _, k := range slices.Clone(g.s.Preemptions().KeptOn(w.Num)) {
		j := jobOfRoom(g.s, k)
		if !mayStartOn(g.s, j, w) {
			g.release(k)
			continue
		}
		if room := roomBefore(g.s, k); takeRoom(&room, j, k.Count, k.Numbers) {
			continue
		}
		vs := &victimSearch{s: g.s, now: g.p.preemptor.now(g.s), bounds: boundsOf(g.s), job: j, tier: g.s.Queue(j.Spec.GetQueue()).GetTier()}
		vs.reset()
		nodes := k.Numbers
		if j.MultiNode() == nil {
			nodes = make([]uint32, k.Count)
		}
		vs.choose(vs.cheapestThatFit(roomBefore(g.s, k), nodes, vs.candidatesOn(w)))
		if len(vs.chosen) == 0 {
			g.release(k)
			continue
		}
		emitStops(vs, nil, g.emit)
	}
}

// roomBefore returns the room that a worker will have for k, after the rooms that were kept earlier.
func roomBefore(s *state.State, k state.KeptRoom) state.Room {
	room := roomAfterStops(s, s.Worker(k.Worker), true)
	for _, o := range s.Preemptions().KeptOn(k.Worker) {
		if o.Job == k.Job {
			break
		}
		takeRoom(&room, s.Job(o.Job), o.Count, o.Numbers)
	}
	return room
}

// mayStartOn repeats those checks of a worker whose answer may have changed since room was kept on it.
func mayStartOn(s *state.State, j *state.Job, w *state.Worker) bool {
	if tasksAllowedByDisk(s, j, w) == 0 {
		return false
	}
	return canStartTasks(w) && j.Place.Matches(w) && !jobOutlivesWorker(s, j, w)
}

// release gives up a room; for a multi-node job, all its rooms.
func (g keptRoomGranter) release(k state.KeptRoom) {
	if len(k.Numbers) == 0 {
		g.setCount(k, 0)
		return
	}
	for _, k := range g.s.Preemptions().KeptFor(k.Job) {
		g.setCount(k, 0)
	}
}

// setCount lowers the number of tasks for which room is kept. The worker counts as changed, because classes
// that skipped it only look at changed workers again.
func (g keptRoomGranter) setCount(k state.KeptRoom, count uint32) {
	op := &journalv1.KeepRoom{Job: k.Job, Rooms: []*journalv1.KeptRoom{{Worker: k.Worker, Count: count, Pool: k.Pool}}}
	g.emit(&journalv1.Entry{Op: &journalv1.Entry_KeepRoom{KeepRoom: op}})
	if !g.all && !slices.Contains(g.dirty, k.Worker) {
		g.dirty = append(g.dirty, k.Worker)
	}
}

// grantKeptOn grants the room that is kept on a worker, as far as it is free.
func (g keptRoomGranter) grantKeptOn(num uint32) {
	w := g.s.Worker(num)
	for _, k := range slices.Clone(g.s.Preemptions().KeptOn(num)) {
		switch j := jobOfRoom(g.s, k); {
		case j == nil || !mayStartOn(g.s, j, w) || wantedTasks(g.s, j) == 0:
			g.release(k)
		case grantableTasks(g.s, j) == 0: // it waits for the quota of its victims, see releaseUnwanted
		case j.MultiNode() != nil:
			g.grantKeptNodes(j, k)
		default:
			g.grantKeptTasks(k)
		}
	}
}

func (g keptRoomGranter) grantKeptTasks(k state.KeptRoom) {
	w, left := g.s.Worker(k.Worker), uint64(k.Count)
	for {
		j, room := jobOfRoom(g.s, k), w.Room()
		n := min(left, room.Fits(j.Shape), grantableTasks(g.s, j))
		if runs, _ := j.NextReady(1); n == 0 || len(runs) == 0 || !g.s.Quotas().AllowsWorker(j, j.Shape, w) {
			break
		}
		op := &journalv1.Grant{}
		if w.NeedsNamedDevices(j.Shape) {
			op.Devices, _ = room.Take(j.Shape)
			n = 1
		}
		op.Parallel = uint32(n)
		g.emitGrant(j, w, op, 0, n)
		left -= uint64(op.GetParallel()) // fewer if the tasks are at different attempts
	}
	if left < uint64(k.Count) {
		g.setCount(k, uint32(left))
	}
}

// grantKeptNodes grants a multi-node job if all its rooms are free. changed is one of them.
func (g keptRoomGranter) grantKeptNodes(j *state.Job, changed state.KeptRoom) {
	isFree := func(k state.KeptRoom) bool {
		w := g.s.Worker(k.Worker)
		room := w.Room()
		return mayStartOn(g.s, j, w) && takeRoom(&room, j, k.Count, k.Numbers)
	}
	if !isFree(changed) {
		return
	}
	chosen := map[uint32][]uint32{}
	for _, k := range g.s.Preemptions().KeptFor(j.ID) {
		if !isFree(k) {
			return
		}
		chosen[k.Worker] = slices.Clone(k.Numbers)
	}
	if op, _ := buildMultiNodeGrant(g.s, j, j.MultiNode().LeastNodes(), chosen); op != nil {
		if !g.s.Quotas().AllowsMultiNodeGrant(j, op) {
			return // see releaseUnwanted
		}
		g.emitMultiNodeGrant(j, op)
	}
	g.release(changed)
}
