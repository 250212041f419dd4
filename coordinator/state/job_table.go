// SPDX-License-Identifier: Apache-2.0

package state

import (
	"fmt"
	"maps"
	"slices"
)

// jobTable has all jobs that were not purged, with indexes by name and by idempotency key.
type jobTable struct {
	// epoch grows with every freeze. A job or chunk of an older epoch belongs to a frozen copy,
	// and is cloned before it is written to.
	epoch  uint64
	nextID uint64
	byID   map[uint64]*Job
	byName map[string][]uint64 // ascending
	byKey  map[string]uint64
}

func newJobTable() jobTable {
	return jobTable{nextID: 1, byID: map[uint64]*Job{}, byName: map[string][]uint64{}, byKey: map[string]uint64{}}
}

// ids of all jobs, ascending.
func (t *jobTable) ids() []uint64 { return slices.Sorted(maps.Keys(t.byID)) }

// all iterates over all jobs in the order of submission.
func (t *jobTable) all(yield func(*Job) bool) {
	for _, id := range t.ids() {
		if !yield(t.byID[id]) {
			return
		}
	}
}

// writable returns the job for writing: a copy if a frozen snapshot has the job too.
// nil if there is none.
func (t *jobTable) writable(id uint64) *Job {
	j := t.byID[id]
	if j != nil && j.epoch != t.epoch {
		j = j.clone(t.epoch)
		t.byID[id] = j
	}
	return j
}

// add inserts a job whose number is larger than all others.
func (t *jobTable) add(j *Job) {
	t.byID[j.ID] = j
	t.byName[j.Name()] = append(t.byName[j.Name()], j.ID)
	if j.Key != "" {
		t.byKey[j.Key] = j.ID
	}
}

func (t *jobTable) remove(j *Job) {
	delete(t.byID, j.ID)
	delete(t.byKey, j.Key)
	if t.byName[j.Name()] = removeSorted(t.byName[j.Name()], j.ID); len(t.byName[j.Name()]) == 0 {
		delete(t.byName, j.Name())
	}
}

// taskDependencyState says whether the task-level dependencies of task i are
// satisfied, or can never be.
func (t *jobTable) taskDependencyState(j *Job, i uint64) (ok, failed bool) {
	ok = true
	if j.sequential && i > 0 {
		if j.taskFailed(i - 1) {
			return false, true
		}
		ok = j.taskSucceeded(i - 1)
	}
	for _, d := range j.depends {
		if d.GetType() != nToN {
			continue
		}
		dep := t.byID[d.GetJob()]
		switch {
		case dep == nil: // purged, which happens only when no live job depends on it
		case dep.taskFailed(i):
			return false, true
		case !dep.taskSucceeded(i):
			ok = false
		}
	}
	return ok, false
}

// unneeded implements State.Unneeded.
func (t *jobTable) unneeded(jobs []uint64) []uint64 {
	jobs = slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(jobs))), func(id uint64) bool { return t.byID[id] != nil || id >= t.nextID })
	if len(jobs) == 0 {
		return nil
	}
	needed := make(map[uint64]bool)
	for _, j := range t.byID {
		for _, r := range j.origins {
			needed[r.job] = true
		}
	}
	return slices.DeleteFunc(jobs, func(id uint64) bool { return needed[id] })
}

func (t *jobTable) purgeable(id uint64) bool {
	j := t.byID[id]
	if j == nil || !j.terminal {
		return false
	}
	for _, d := range j.dependents {
		if d := t.byID[d]; d != nil && !d.terminal {
			return false
		}
	}
	return true
}

// ranAt returns when the task started whose result task i reuses as r, in Unix milliseconds; 0: its
// job was purged, or it has run again since. r cannot tell: records count from their job's submit,
// which was later.
func (t *jobTable) ranAt(j *Job, i uint64, r *record) int64 {
	made, ok := j.RanBy(i)
	from := t.byID[made.Job]
	if !ok || from == nil {
		return 0
	}
	_, ran := from.recordOf(made.Index)
	if ran.phase() != phaseSucceeded || ran.attempt != r.attempt || ran.duration != r.duration || ran.worker != r.worker {
		return 0
	}
	return from.Created + ran.start()
}

// freeze returns all jobs, oldest first, for a snapshot. From now on writable copies them.
func (t *jobTable) freeze() []*Job {
	t.epoch++
	return slices.Collect(t.all)
}

// check is the part of CheckInvariants about the numbers of jobs.
func (t *jobTable) check() error {
	for id := range t.byID {
		if id == 0 || id >= t.nextID {
			return fmt.Errorf("job %d: the next number is %d", id, t.nextID)
		}
	}
	return nil
}
