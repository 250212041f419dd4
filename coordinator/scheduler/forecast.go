// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"cmp"
	"math"
	"slices"

	"github.com/volley-batch/volley/coordinator/state"
)

// forever is the end time of something whose duration is unknown.
const forever = math.MaxInt64

// Estimate returns the expected duration of one attempt of the job, in milliseconds. It uses
// the first that exists of: the job's estimate, its timeout, its measured mean, and the mean
// of a recent job of the same name. It returns 0 if there is none.
func Estimate(s *state.State, j *state.Job) int64 {
	switch {
	case j.Spec.GetEstimateMs() > 0:
		return j.Spec.GetEstimateMs()
	case j.TimeoutMS() > 0:
		return j.TimeoutMS()
	case j.MeanDuration() > 0:
		return int64(j.MeanDuration()+999) / 1000
	}
	const back = 8
	named := s.JobsNamed(j.Name())
	for n := len(named) - 1; n >= max(0, len(named)-back); n-- {
		if o := s.Job(named[n]); o != j && o.MeanDuration() > 0 {
			return int64(o.MeanDuration()+999) / 1000
		}
	}
	return 0
}

// forecast predicts when room on workers comes free, from the estimated durations of jobs.
type forecast struct {
	s *state.State
	// estimator returns milliseconds, as Estimate does.
	estimator func(*state.State, *state.Job) int64
	// estimates caches it by job, for one Plan.
	estimates map[uint64]int64
}

// begin starts a Plan.
func (f *forecast) begin(s *state.State) { *f = forecast{s: s, estimator: Estimate} }

// estimate remembers the estimator's answer for one Plan.
func (f *forecast) estimate(j *state.Job) int64 {
	ms, ok := f.estimates[j.ID]
	if !ok {
		ms = f.estimator(f.s, j)
		if f.estimates == nil {
			f.estimates = map[uint64]int64{}
		}
		f.estimates[j.ID] = ms
	}
	return ms
}

// slotRelease is the time (Unix milliseconds) at which some slots of a lease are expected to
// come free.
type slotRelease struct {
	at    int64
	lease *state.Lease
	slots uint64
}

// slotReleases lists the expected releases of slots on a worker, earliest first.
func (f *forecast) slotReleases(w *state.Worker) []slotRelease {
	list := make([]slotRelease, 0, len(w.Leases()))
	for _, id := range w.Leases() {
		if l := f.s.Lease(id); l.Slots() > 0 { // queued leases have none, and are taken back for who waits
			list = f.appendSlotReleases(list, l)
		}
	}
	slices.SortStableFunc(list, func(a, b slotRelease) int { return cmp.Compare(a.at, b.at) })
	return list
}

// maxStarts is how many tasks of a lease are looked at one by one.
const maxStarts = 64

func (f *forecast) appendSlotReleases(list []slotRelease, l *state.Lease) []slotRelease {
	j, now := f.s.Job(l.Job), f.s.Now()
	takes := f.estimate(j)
	if takes == 0 || takes > forever/4 || l.WaitingForPermits()+l.Lending() > 0 { // its pace depends on permits
		return append(list, slotRelease{forever, l, l.Charged()})
	}
	if multi := j.MultiNode(); multi != nil {
		return append(list, slotRelease{expectedEnd(multi.Since+takes, now), l, l.Slots()})
	}
	starts := f.s.Starts(l, maxStarts)
	if l.Remaining() > l.Slots() || l.Running() > maxStarts { // its tasks run in waves
		began := now
		if len(starts) > 0 {
			began = slices.Max(starts)
		}
		waves := int64(min((l.Remaining()+l.Slots()-1)/max(l.Slots(), 1), 1<<20))
		if takes > (forever-began)/waves {
			return append(list, slotRelease{forever, l, l.Slots()})
		}
		return append(list, slotRelease{expectedEnd(began+waves*takes, now), l, l.Slots()})
	}
	for _, at := range starts {
		list = append(list, slotRelease{expectedEnd(at+takes, now), l, 1})
	}
	if n := uint64(len(starts)); n < l.Slots() {
		list = append(list, slotRelease{now + takes, l, l.Slots() - n})
	}
	return list
}

// expectedEnd corrects the estimated end of a task, both in Unix milliseconds. A task that is
// overdue is expected to need another quarter of its delay, and a second. The result is
// always later than now, because the task still runs.
func expectedEnd(at, now int64) int64 {
	if at < now {
		return now + (now-at)/4 + 1000
	}
	return max(at, now+1)
}

// spareRoomAt returns the room that the worker will have at a time beside n nodes of the
// group; nil if nothing may run beside them.
func (f *forecast) spareRoomAt(w *state.Worker, at int64, p *nodeGroup, n uint64) *state.Room {
	if at == forever {
		return nil
	}
	if p.shape.Exclusive {
		return nil
	}
	room := f.roomAt(w, at)
	for range n {
		p.allocateNode(&room)
	}
	return &room
}

// roomAt returns the room that the worker is expected to have at a time (Unix milliseconds).
func (f *forecast) roomAt(w *state.Worker, at int64) state.Room {
	room := w.Room()
	for _, e := range f.slotReleases(w) {
		if e.at > at {
			return room
		}
		addRoom(&room, e)
	}
	return w.EmptyRoom()
}

// timeOfRoom returns when the worker is expected to have room for a task (Unix milliseconds), or forever.
func (f *forecast) timeOfRoom(w *state.Worker, shape state.Shape) int64 {
	room, at := w.Room(), f.s.Now()
	for _, e := range f.slotReleases(w) {
		if room.Fits(shape) > 0 {
			break
		}
		addRoom(&room, e)
		at = e.at
	}
	return at
}

// addRoom adds the slots that come free to a room.
func addRoom(room *state.Room, e slotRelease) {
	need := e.lease.Need()
	for range e.slots {
		room.Give(need, e.lease.Devices())
	}
}
