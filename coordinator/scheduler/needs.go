// SPDX-License-Identifier: Apache-2.0

package scheduler

import "github.com/volley-batch/volley/coordinator/state"

// classNeeds is what tasks of a class need of a worker. It is a copy, valid after the class
// is gone.
type classNeeds struct {
	key   state.ClassKey
	place *state.Place
	// keepsOffDevices says that the tasks may not use nodes with GPUs.
	keepsOffDevices bool
	// taskEnd is the result of firstTaskEndIfStarted.
	taskEnd int64
}

// fitsOn reports whether the worker could run a task of the class if it were empty.
func (c classNeeds) fitsOn(w *state.Worker) bool {
	return c.mayRunOn(w) && fits(w.EmptyRoom(), c.key.Shape) > 0
}

// mayRunOn reports whether tasks of the class may run on the worker.
func (c classNeeds) mayRunOn(w *state.Worker) bool {
	return c.place.Matches(w) && (!c.keepsOffDevices || !w.HasDevices()) && (c.taskEnd == 0 || w.EndsAt() == 0 || c.taskEnd <= w.EndsAt())
}

// fits says how many tasks of a shape there is room for.
func fits(r state.Room, shape state.Shape) uint64 { return r.Fits(shape) }

// jobOutlivesWorker reports whether the worker would end before a task of the job does.
func jobOutlivesWorker(s *state.State, j *state.Job, w *state.Worker) bool {
	return w.EndsAt() != 0 && !s.StaysFor(w, j.TimeNeededOn(w))
}

// taskEndIfStarted returns when a task of the job would end if it started now, in Unix
// milliseconds. It returns 0 if no worker has a known end or the job needs no minimum time.
func taskEndIfStarted(s *state.State, j *state.Job) int64 {
	if !s.HasEndingWorkers() || j.TimeNeeded() == 0 {
		return 0
	}
	return s.Now() + j.TimeNeeded()
}

// firstTaskEndIfStarted is taskEndIfStarted for the first job of the class that does not
// wait for permits.
func firstTaskEndIfStarted(s *state.State, c *state.Class) int64 {
	if !s.HasEndingWorkers() {
		return 0
	}
	for _, id := range c.Jobs() {
		if j := s.Job(id); !j.WaitsForPermits() {
			return taskEndIfStarted(s, j)
		}
	}
	return 0
}

// deviceRules caches which classes without GPUs must stay off nodes with GPUs.
type deviceRules struct {
	keptOff map[state.ClassKey]bool
	// asOf is the value of State.WorkerChanges for which keptOff holds.
	asOf uint64
}

// refresh clears the cache after workers or queues have changed. Classes that may use nodes with
// GPUs from now on are removed from blocked, so that they are tried on all workers again.
func (dr *deviceRules) refresh(s *state.State, blocked map[state.ClassKey]uint64) {
	if s.WorkerChanges() == dr.asOf && len(dr.keptOff) <= 4*len(s.Classes())+16 {
		return
	}
	was := dr.keptOff
	dr.keptOff, dr.asOf = map[state.ClassKey]bool{}, s.WorkerChanges()
	for _, c := range s.Classes() {
		if was[c.Key] && !dr.keepsOffDevices(s, c.Key, c.Place) {
			delete(blocked, c.Key)
		}
	}
}

// keepsOffDevices reports whether tasks of the class must stay off nodes with GPUs.
func (dr *deviceRules) keepsOffDevices(s *state.State, key state.ClassKey, place *state.Place) bool {
	if key.Shape.GPU > 0 {
		return false
	}
	kept, known := dr.keptOff[key]
	if !known {
		kept = s.KeepsOffDevices(key.Queue, key.Shape, place)
		dr.keptOff[key] = kept
	}
	return kept
}
