// SPDX-License-Identifier: Apache-2.0

package state

import (
	"maps"
	"slices"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	"github.com/volley-batch/volley/sharding"
)

// checkJobDependencies looks at the whole-job dependencies that are not satisfied yet.
// A purged one cannot be asked any more and counts as satisfied.
func (s *State) checkJobDependencies(j *Job) {
	for i, d := range j.depends {
		if d.GetJob() == 0 || d.GetType() == nToN || j.satisfied>>i&1 == 1 {
			continue
		}
		dep := s.jobs[d.GetJob()]
		ok, failed := dep == nil, false
		if dep != nil {
			ok, failed = jobDependencyState(dep, d)
		}
		if ok {
			j.satisfied |= 1 << i
		}
		if failed {
			s.failUnstarted(j)
		}
	}
}

// jobDependencyState says whether the job or task that d names has succeeded or
// failed.
func jobDependencyState(dep *Job, d *journalv1.Depend) (ok, failed bool) {
	if d.Index != nil {
		return dep.taskDone(d.GetIndex()), dep.taskFailed(d.GetIndex())
	}
	return dep.terminal && dep.allSucceeded(), dep.terminal && !dep.allSucceeded()
}

// releaseReady makes the tasks ready whose dependencies are satisfied: at submit,
// when the last dependency on a whole job is satisfied, and after a rerun. Children that
// are leased or have ended stay as they are.
func (s *State) releaseReady(j *Job) {
	if j.cancel || j.UnsatisfiedDependencies() > 0 || j.multiNode != nil && j.multiNode.Phase != MultiNodeWaiting {
		return
	}
	free := s.unstarted(j)
	if !j.hasTaskDeps() {
		j.ready.Union(free)
		return
	}
	// By sets, never task by task: two arrays of 10^8 that wait for each other
	// cost what their records cost.
	ok, failed := free.Clone(), new(sharding.Set)
	if j.sequential {
		done, bad := s.outcomes(j)
		next := successors(done)
		next.Add(0)
		ok.Intersect(next)
		failed.Union(successors(bad))
	}
	for _, d := range j.depends {
		dep := s.jobs[d.GetJob()]
		if d.GetType() != nToN || dep == nil { // a purged one holds nothing back
			continue
		}
		done, bad := s.outcomes(dep)
		ok.Intersect(done)
		failed.Union(bad)
	}
	failed.Intersect(free)
	ok.Subtract(failed)
	j.ready.Union(ok)
	s.dependencyFailed(j, failed)
}

// successors is the set with 1 added to every index.
func successors(set *sharding.Set) *sharding.Set {
	next := new(sharding.Set)
	for r := range set.Ranges() {
		next.AddRange(r.First+1, r.Count)
	}
	return next
}

// outcomes are the tasks that have succeeded and those that have failed.
func (s *State) outcomes(j *Job) (done, failed *sharding.Set) {
	done, failed = new(sharding.Set), j.cancelled.Clone()
	failed.Union(j.depFailed)
	for _, base := range slices.Sorted(maps.Keys(j.chunks)) {
		for k := range j.chunks[base].recs {
			switch i := base<<chunkBits + uint64(k); j.chunks[base].recs[k].phase() {
			case phaseSucceeded, phaseSkipped:
				done.Add(i)
			case phaseFailed:
				failed.Add(i)
			default:
			}
		}
	}
	return done, failed
}

// ended is every task that has ended, in whatever way.
func (s *State) ended(j *Job) *sharding.Set {
	done, failed := s.outcomes(j)
	done.Union(failed)
	return done
}

// unstarted is every task that is neither leased nor ended.
func (s *State) unstarted(j *Job) *sharding.Set {
	rest := sharding.NewSet(sharding.Run{First: 0, Count: j.Size})
	rest.Subtract(s.ended(j))
	for id := range j.leases.all() {
		rest.Subtract(s.leases[id].remaining)
	}
	return rest
}

// taskDependencyState says whether the task-level dependencies of task i are
// satisfied, or can never be.
func (s *State) taskDependencyState(j *Job, i uint64) (ok, failed bool) {
	ok = true
	if j.sequential && i > 0 {
		if j.taskFailed(i - 1) {
			return false, true
		}
		ok = j.taskDone(i - 1)
	}
	for _, d := range j.depends {
		if d.GetType() != nToN {
			continue
		}
		dep := s.jobs[d.GetJob()]
		switch {
		case dep == nil: // purged: only jobs without waiting dependents are
		case dep.taskFailed(i):
			return false, true
		case !dep.taskDone(i):
			ok = false
		}
	}
	return ok, false
}

// taskEnded tells those that wait for task i, in this job and in others.
func (s *State) taskEnded(j *Job, i uint64) {
	if j.sequential && i+1 < j.Size {
		s.updateTaskReady(j, i+1)
	}
	for _, id := range j.dependents {
		d := s.writableJob(id)
		if d == nil || d.terminal {
			continue
		}
		for n, dep := range d.depends {
			switch {
			case dep.GetJob() != j.ID:
			case dep.GetType() == nToN:
				s.updateTaskReady(d, i)
			case dep.Index != nil && dep.GetIndex() == i:
				s.jobDependencyChanged(d, j, n)
			}
		}
		s.jobChanged(d)
	}
}

// jobEnded tells the jobs that wait for the whole of j.
func (s *State) jobEnded(j *Job) {
	for _, id := range j.dependents {
		d := s.writableJob(id)
		if d == nil || d.terminal {
			continue
		}
		for n, dep := range d.depends {
			if dep.GetJob() == j.ID && dep.Index == nil && dep.GetType() != nToN {
				s.jobDependencyChanged(d, j, n)
			}
		}
		s.jobChanged(d)
	}
}

// jobDependencyChanged checks the n-th dependency of d again, which is on job j or a task of it.
func (s *State) jobDependencyChanged(d, j *Job, n int) {
	ok, failed := jobDependencyState(j, d.depends[n])
	switch {
	case d.satisfied>>n&1 == 1:
	case failed:
		s.failUnstarted(d)
	case ok:
		d.satisfied |= 1 << n
		s.releaseReady(d)
	}
}

// updateTaskReady makes task i ready or failed if its dependencies say so now.
func (s *State) updateTaskReady(j *Job, i uint64) {
	_, r := j.recordOf(i)
	if r.phase().terminal() || j.cancelled.Contains(i) || j.depFailed.Contains(i) || s.isLeased(j, i) {
		return
	}
	switch ok, failed := s.taskDependencyState(j, i); {
	case failed:
		s.dependencyFailed(j, sharding.NewSet(sharding.Run{First: i, Count: 1}))
	case ok && !j.cancel && j.UnsatisfiedDependencies() == 0:
		j.ready.Add(i)
	}
}

// dependencyFailed fails the given tasks, and in a sequential job all that
// follow one of them without a gap: as ranges, since a chain may be 10^8 long.
// Behind a gap, a task has a predecessor that has started or succeeded.
func (s *State) dependencyFailed(j *Job, hit *sharding.Set) {
	if hit.Empty() {
		return
	}
	if j.sequential {
		chain := new(sharding.Set)
		for r := range s.unstarted(j).Ranges() {
			part := sharding.NewSet(r)
			part.Intersect(hit)
			if first, ok := part.Min(); ok {
				chain.AddRange(first, r.End()-first)
			}
		}
		hit.Union(chain)
	}
	s.failDependents(j, hit)
}

// failUnstarted fails everything of a job that no lease holds, because a
// dependency of the whole job failed.
func (s *State) failUnstarted(j *Job) { s.failDependents(j, s.unstarted(j)) }

func (s *State) failDependents(j *Job, hit *sharding.Set) {
	if hit.Empty() {
		return
	}
	j.ready.Subtract(hit)
	j.depFailed.Union(hit)
	j.failed += hit.Len()
	s.notifyFailed(j, hit)
}

// notifyFailed tells task-level dependents that all of hit have failed. Jobs
// that have none pay nothing, so cancelling 10^8 tasks stays quick.
func (s *State) notifyFailed(j *Job, hit *sharding.Set) {
	for _, id := range j.dependents {
		if d := s.writableJob(id); d != nil && !d.terminal {
			s.dependentFailed(d, j, hit)
		}
	}
}

// dependentFailed handles one dependent of failDependents. For a single index the
// cheap test of updateTaskReady serves; unstarted walks all records of d.
func (s *State) dependentFailed(d, j *Job, hit *sharding.Set) {
	first, _ := hit.Min()
	for _, dep := range d.depends {
		switch {
		case dep.GetJob() != j.ID:
		case dep.GetType() == nToN && hit.Len() == 1:
			s.updateTaskReady(d, first)
		case dep.GetType() == nToN:
			mine := s.unstarted(d)
			mine.Intersect(hit)
			s.dependencyFailed(d, mine)
		case dep.Index != nil && hit.Contains(dep.GetIndex()):
			s.failUnstarted(d)
		}
	}
	s.jobChanged(d)
}

// isLeased says whether some lease of the job holds task i.
func (s *State) isLeased(j *Job, i uint64) bool {
	for id := range j.leases.all() {
		if s.leases[id].remaining.Contains(i) {
			return true
		}
	}
	return false
}
