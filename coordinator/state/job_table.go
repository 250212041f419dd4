// SPDX-License-Identifier: Apache-2.0

package state

import (
	"errors"
	"fmt"
	"slices"

	"github.com/volley-batch/volley/sharding"
)

// jobTable has all jobs that were not purged, with indexes by name and by idempotency key.
type jobTable struct {
	// epoch grows with every freeze. A job or chunk of an older epoch belongs to a frozen copy,
	// and is cloned before it is written to.
	epoch  uint64
	nextID uint64
	byID   map[uint64]*Job
	byName jobNames
	byKey  map[string]uint64
	index  *JobIndex
	trees  treeTable
	// changing has the jobs that the entry that is being applied has added or may write to.
	changing []*Job
	// changed has their numbers once it is applied, and those of the jobs that it has removed.
	changed []uint64
	// unusedProgress is blank between entries; nil: there is none. See progressOfNewJob.
	unusedProgress *jobProgress
}

func newJobTable() jobTable {
	return jobTable{nextID: 1, byID: map[uint64]*Job{}, byName: newJobNames(), byKey: map[string]uint64{}, index: newJobIndex()}
}

// ids of all jobs, ascending.
func (t *jobTable) ids() []uint64 {
	return slices.AppendSeq(make([]uint64, 0, len(t.byID)), t.index.all.All())
}

// all iterates over all jobs in the order of submission.
func (t *jobTable) all(yield func(*Job) bool) {
	for id := range t.index.all.All() {
		if !yield(t.byID[id]) {
			return
		}
	}
}

// writable returns the job for writing: a copy if a frozen snapshot has the job too.
// nil if there is none. Every write to a job needs this call in the same entry.
func (t *jobTable) writable(id uint64) *Job {
	j := t.byID[id]
	if j == nil || j.changing {
		return j
	}
	if j.epoch != t.epoch {
		j = j.clone(t.epoch)
		t.byID[id] = j
	}
	j.ownBlankParts()
	t.index.beginChange(j)
	j.changing, t.changing = true, append(t.changing, j)
	return j
}

// beginChanges is the first step of every entry.
func (t *jobTable) beginChanges() {
	if t.changed = t.changed[:0]; cap(t.changed) > 4096 {
		t.changed = nil
	}
}

// finishChanges brings the index up to date with the jobs that were added or written to. It is the
// last step of every entry.
func (t *jobTable) finishChanges() {
	for _, j := range t.changing {
		t.index.endChange(j, j.indexedState)
		j.indexedState, j.changing = j.State(), false
		j.eventState = uint8(j.indexedState)
		if j.shareBlankParts(); j.jobProgress == t.unusedProgress {
			t.unusedProgress = nil
		}
		t.changed = append(t.changed, j.ID)
	}
	for _, j := range t.changing {
		if j.terminal {
			t.index.dropIfEmpty(j.Spec.GetQueue())
		}
	}
	clear(t.changing)
	if t.changing = t.changing[:0]; cap(t.changing) > 4096 {
		t.changing = nil // after a snapshot it had all jobs
	}
}

// progressOfNewJob returns a blank progress for the job of a submit. Most jobs exchange theirs for the shared
// one at the end of that entry, so the next gets the same.
func (t *jobTable) progressOfNewJob(countInterruptions bool) *jobProgress {
	if !countInterruptions {
		return newJobProgress(false)
	}
	if t.unusedProgress == nil {
		t.unusedProgress = newJobProgress(true)
	}
	return t.unusedProgress
}

// add inserts a job whose number is larger than all others. It shares with its user's previous job
// what they have in common.
func (t *jobTable) add(j *Job) {
	if id, ok := t.index.OfUser(j.User).Max(); ok && !j.IsPointJob() {
		previous := t.byID[id]
		shareSpecParts(j.Spec, previous.Spec)
		if !t.trees.HasList(j.Spec.GetInputs()) {
			shareInputs(j.Spec, previous.Spec)
		}
		if j.User = previous.User; j.Place.key == previous.Place.key && j.Place.queue == previous.Place.queue && j.Spec.GetContainer() == previous.Spec.GetContainer() {
			j.Place = previous.Place
		}
	}
	t.index.add(j)
	j.changing, t.changing = true, append(t.changing, j)
	t.byID[j.ID] = j
	if !j.IsPointJob() {
		t.byName.add(j.Name(), j.ID)
	}
	if j.Key != "" {
		t.byKey[j.Key] = j.ID
	}
}

func (t *jobTable) remove(j *Job) {
	t.index.remove(j)
	t.trees.removeJob(j.ID)
	t.changed = append(t.changed, j.ID)
	delete(t.byID, j.ID)
	delete(t.byKey, j.Key)
	if !j.IsPointJob() {
		t.byName.remove(j.Name(), j.ID)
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
		case dep.taskFailed(i), hasFatalFinding(dep, i):
			return false, true
		case !dep.taskSucceeded(i):
			ok = false
		}
	}
	return ok, false
}

// unneeded implements State.Unneeded.
func (t *jobTable) unneeded(jobs []uint64) []uint64 {
	return slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(jobs))), func(id uint64) bool {
		return t.byID[id] != nil || id >= t.nextID || t.index.reusedRuns[id] > 0
	})
}

// liveCompanion returns a companion of the job that has not ended, or nil.
func (t *jobTable) liveCompanion(j *Job) *Job {
	for _, id := range j.companions {
		if c := t.byID[id]; !c.terminal {
			return c
		}
	}
	return nil
}

// servedBy returns the job that lists c as its companion, or nil.
func (t *jobTable) servedBy(c *Job) *Job {
	if j := t.byID[c.Spec.GetCompanion().GetJob()]; j != nil && slices.Contains(j.companions, c.ID) {
		return j
	}
	return nil
}

func (t *jobTable) purgeable(id uint64) bool {
	j := t.byID[id]
	if j == nil || !j.terminal || j.Pinned || j.IsPointJob() || t.servedBy(j) != nil || t.index.IsShownByFlow(id) {
		return false
	}
	for _, d := range slices.Backward(j.dependents) { // the newest is the likeliest to be live
		if d := t.byID[d]; d != nil && !d.terminal {
			return false
		}
	}
	return true
}

// ranAt returns when an attempt started of the task whose result task i reuses, in Unix milliseconds; 0: its
// job was purged, or it has run again since. The records of j cannot tell: they count from their job's
// submit, which was later.
func (t *jobTable) ranAt(j *Job, i uint64, attempt uint32) int64 {
	from, index := t.originOf(j, i)
	if from == nil {
		return 0
	}
	c, ran := from.recordOf(index)
	for _, earlier := range c.history[uint16(index&(chunkLen-1))] {
		if uint32(earlier.attempt) == attempt {
			ran = earlier
		}
	}
	return from.Created + ran.start()
}

// originOf returns the task whose result task i reuses. from is nil if its job was purged, or it has run
// again since.
func (t *jobTable) originOf(j *Job, i uint64) (from *Job, index uint64) {
	made, ok := j.RanBy(i)
	if from = t.byID[made.Job]; !ok || from == nil {
		return nil, 0
	}
	_, r := j.recordOf(i)
	_, ran := from.recordOf(made.Index)
	if ran.phase() != phaseSucceeded || ran.attempt != r.attempt || ran.duration != r.duration || ran.worker != r.worker {
		return nil, 0
	}
	return from, made.Index
}

// pointRank implements State.PointRank.
func (t *jobTable) pointRank(j *Job, i uint64) (rank TaskRef, ok bool) {
	switch {
	case j.points == nil:
	case j.TakenOver(i):
		rank, ok = j.points.reused[i]
	case j.points.jobs[i] != 0:
		rank, ok = TaskRef{j.points.jobs[i], shownRank(t.byID[j.points.jobs[i]])}, true
	}
	return rank, ok
}

// freeze returns all jobs, oldest first, for a snapshot. From now on writable copies them.
func (t *jobTable) freeze() []*Job {
	t.epoch++
	return slices.AppendSeq(make([]*Job, 0, len(t.byID)), t.all)
}

// check is the part of CheckInvariants about the numbers of jobs.
func (t *jobTable) check() error {
	for id := range t.byID {
		if id == 0 || id >= t.nextID {
			return fmt.Errorf("job %d: the next number is %d", id, t.nextID)
		}
	}
	if !blankProgress.isBlank() || !noTasks.Empty() || !firstTask.Equal(sharding.NewSet(sharding.Run{Count: 1})) {
		return errors.New("a job was written to that jobTable.writable had not returned")
	}
	if noLinks.depends != nil || noLinks.satisfied != 0 || noLinks.dependents != nil {
		return errors.New("the links that jobs without dependencies share were written to")
	}
	return t.index.check(t.byID)
}
