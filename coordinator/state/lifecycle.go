// SPDX-License-Identifier: Apache-2.0

package state

import (
	"fmt"
	"math"
	"slices"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

const nToN = volleyv1.DependencyType_DEPENDENCY_TYPE_N_TO_N

// maxDepends is the number of bits in Job.satisfied.
const maxDepends = 64

// maxSize is the largest number of tasks: indexes are below 2^63.
const maxSize = 1<<63 - 1

func (s *State) submit(op *journalv1.Submit) (Result, error) {
	if id, ok := s.byKey[op.GetIdempotencyKey()]; ok && op.GetIdempotencyKey() != "" {
		return Result{Job: id, Existed: true}, nil
	}
	if err := s.checkSubmit(op); err != nil {
		return Result{}, fmt.Errorf("submit: %w", err)
	}
	j := &Job{
		epoch: s.epoch, ID: s.nextJob, Spec: op.GetSpec(), Size: op.GetSize(), Array: op.GetArray(),
		Key: op.GetIdempotencyKey(), User: op.GetUser(), countInterruptions: op.GetTally(), shownReasons: op.GetShownReasons(), KeptDone: op.GetKeptDone(), Shape: ShapeOf(op.GetSpec().GetResources()), Place: placeOf(op.GetSpec().GetPlacement()), Created: s.now,
		ready: new(sharding.Set), cancelled: new(sharding.Set), depFailed: new(sharding.Set), killing: new(sharding.Set), stopping: new(sharding.Set),
		depends: op.GetDependsOn(), chunks: map[uint64]*chunk{},
		reasons: []reason{{}}, packing: newPacking(op.GetSpec()),
	}
	if m := op.GetSpec().GetMultiNode(); m != nil {
		j.multiNode = &MultiNode{spec: m, key: multiNodeKey(op.GetSpec())}
	}
	s.nextJob++
	s.countLive(j, 1)
	s.jobs[j.ID] = j
	s.byName[j.Name()] = append(s.byName[j.Name()], j.ID)
	if j.Key != "" {
		s.byKey[j.Key] = j.ID
	}
	for _, r := range op.GetReuse() {
		s.reuseResults(j, r, op.GetOrigins())
	}
	s.registerDependencies(j)
	s.releaseReady(j)
	s.jobChanged(j)
	return Result{Job: j.ID}, nil
}

func (s *State) checkSubmit(op *journalv1.Submit) error {
	size := op.GetSize()
	if size == 0 || size > maxSize {
		return fmt.Errorf("%w: size %d is not in [1, 2^63-1]", ErrInvalid, size)
	}
	if op.GetSpec().GetName() == "" {
		return fmt.Errorf("%w: the job has no name", ErrInvalid)
	}
	if n := len(op.GetDependsOn()); n > maxDepends {
		return fmt.Errorf("%w: dependsOn has %d entries, at most %d are allowed", ErrInvalid, n, maxDepends)
	}
	for i, d := range op.GetDependsOn() {
		sequential := d.GetType() == volleyv1.DependencyType_DEPENDENCY_TYPE_SEQUENTIAL
		if sequential && d.GetJob() == 0 {
			continue
		}
		dep := s.jobs[d.GetJob()]
		if dep == nil {
			return fmt.Errorf("dependsOn[%d]: job %d: %w", i, d.GetJob(), ErrNotFound)
		}
		if d.Index != nil && d.GetIndex() >= dep.Size {
			return fmt.Errorf("dependsOn[%d]: %w: job %d has %d tasks, there is no index %d", i, ErrInvalid, dep.ID, dep.Size, d.GetIndex())
		}
		if d.GetType() == nToN {
			if d.Index != nil {
				return fmt.Errorf("dependsOn[%d]: %w: N_TO_N names a whole job, not one task", i, ErrInvalid)
			}
			if dep.Size != size {
				return fmt.Errorf("dependsOn[%d]: %w: N_TO_N needs two arrays of the same size; job %d has %d tasks, this one %d",
					i, ErrInvalid, dep.ID, dep.Size, size)
			}
		}
	}
	if err := s.checkMultiNodeSubmit(op); err != nil {
		return err
	}
	if err := s.limits.checkUses(op.GetSpec().GetLimits()); err != nil {
		return err
	}
	end := uint64(0)
	for i, r := range op.GetReuse() {
		from := s.jobs[r.GetFromJob()]
		switch {
		case from == nil:
			return fmt.Errorf("reuse[%d]: job %d: %w", i, r.GetFromJob(), ErrNotFound)
		case r.GetFirst() < end, r.GetCount() == 0, r.GetCount() > size, r.GetFirst() > size-r.GetCount():
			return fmt.Errorf("reuse[%d]: %w: run %d+%d of %d", i, ErrInvalid, r.GetFirst(), r.GetCount(), size)
		case r.GetCount() > from.Size, r.GetFromFirst() > from.Size-r.GetCount():
			return fmt.Errorf("reuse[%d]: %w: run %d+%d of job %d with %d tasks", i, ErrInvalid, r.GetFromFirst(), r.GetCount(), from.ID, from.Size)
		case len(r.GetMetric()) > 0 && uint64(len(r.GetMetric())) != r.GetCount():
			return fmt.Errorf("reuse[%d]: %w: %d values of the metric for %d tasks", i, ErrInvalid, len(r.GetMetric()), r.GetCount())
		}
		end = r.GetFirst() + r.GetCount()
	}
	return nil
}

// reuseResults copies the records of tasks that succeeded in an earlier job, which can be
// purged then. A task that has not succeeded there any more, because the job was run again
// since the client planned this one, is left to run.
func (s *State) reuseResults(j *Job, r *journalv1.Reuse, origins bool) {
	from := s.jobs[r.GetFromJob()]
	if !s.reuseMultiNode(j, from, r) {
		return
	}
	done, _ := s.outcomes(from)
	if j.multiNode != nil {
		// All ranks: some were not part of the last attempt, or were stopped at its end.
		done.AddRange(0, from.Size)
	}
	done.Intersect(sharding.NewSet(sharding.Run{First: r.GetFromFirst(), Count: r.GetCount()}))
	for o := range done.All() {
		src, old := from.recordOf(o)
		i := r.GetFirst() + o - r.GetFromFirst()
		c, n, rec := j.writableRecord(i)
		*rec = old
		rec.setStart(old.start() + from.Created - j.Created) // 0: see ranAt
		rec.setPhase(phaseSkipped)
		why := from.reasons[old.reason]
		if old.phase() != phaseSkipped {
			why = reason{status: "Done before by job " + from.IDString(), detail: from.IDString()}
		}
		rec.reason = j.internReason(why.status, why.detail)
		if origins {
			j.addOrigin(i, from, o, old.phase() != phaseSkipped)
		}
		if src != nil && src.output != nil {
			c.setOutput(n, src.output[o&(chunkLen-1)])
		}
		if src != nil && src.stored != nil {
			if at, ok := src.stored[uint16(o&(chunkLen-1))]; ok {
				c.setStored(n, at)
			}
		}
		v := math.NaN()
		if len(r.GetMetric()) > 0 {
			v = r.GetMetric()[o-r.GetFromFirst()]
		} else if src != nil && src.metric != nil {
			v = src.metric[o&(chunkLen-1)]
		}
		c.setMetric(n, v)
		j.updateBest(i, v)
		j.succeeded++
		j.skipped++
	}
}

// registerDependencies adds the job to the dependents of those that it waits for.
func (s *State) registerDependencies(j *Job) {
	for _, d := range j.depends {
		if d.GetType() == volleyv1.DependencyType_DEPENDENCY_TYPE_SEQUENTIAL && d.GetJob() == 0 {
			j.sequential = true
			continue
		}
		dep := s.writableJob(d.GetJob())
		if !slices.Contains(dep.dependents, j.ID) {
			dep.dependents = append(dep.dependents, j.ID)
		}
	}
	s.checkJobDependencies(j)
}

// cancel fails the tasks that have not started and, with terminate, stops those that run. To
// cancel what has ended is no error, as in AWS Batch.
func (s *State) cancel(op *journalv1.Cancel) (Result, error) {
	j := s.jobs[op.GetJob()]
	if j == nil {
		return Result{}, fmt.Errorf("job %d: %w", op.GetJob(), ErrNotFound)
	}
	if op.Index != nil && op.GetIndex() >= j.Size {
		return Result{}, fmt.Errorf("job %d has %d tasks, there is no index %d: %w", j.ID, j.Size, op.GetIndex(), ErrNotFound)
	}
	if op.Index != nil && j.multiNode != nil {
		return Result{}, fmt.Errorf("%w: job %d is a multi-node job, whose ranks end together: cancel or terminate the whole job", ErrConflict, j.ID)
	}
	if j.terminal {
		return Result{}, nil
	}
	j = s.writableJob(j.ID)
	why := op.GetReason()
	if why == "" {
		why = reasonCancelled
		if op.GetTerminate() {
			why = reasonTerminated
		}
	}
	j.cancelReason = why
	if op.Index != nil {
		s.cancelTask(j, op.GetIndex(), op.GetTerminate())
		s.jobChanged(j)
		return Result{}, nil
	}
	j.cancel = true
	j.terminate = j.terminate || op.GetTerminate()
	if j.multiNode != nil {
		s.cancelMultiNode(j)
	} else {
		s.cancelTasks(j, s.unstarted(j))
		for id := range j.leases.all() {
			s.emit(RevokeEffect{Worker: s.leases[id].Worker, Revoke: &volleyv1.Revoke{LeaseId: id, Kill: j.terminate}})
		}
	}
	s.jobChanged(j)
	return Result{}, nil
}

func (s *State) cancelTask(j *Job, i uint64, terminate bool) {
	if _, r := j.recordOf(i); r.phase().terminal() || j.cancelled.Contains(i) || j.depFailed.Contains(i) {
		return
	}
	one := sharding.NewSet(sharding.Run{First: i, Count: 1})
	for id := range j.leases.all() {
		l := s.leases[id]
		if !l.remaining.Contains(i) {
			continue
		}
		if terminate || !l.running.Contains(i) {
			j.killing.Add(i)
			if terminate {
				j.stopping.Add(i)
			}
			s.emit(RevokeEffect{Worker: l.Worker, Revoke: &volleyv1.Revoke{LeaseId: id, Runs: []uint64{i, 1}, Kill: terminate}})
		}
		return
	}
	s.cancelTasks(j, one)
}

// rerun makes tasks of a job that has ended runnable again, with all of their retries.
func (s *State) rerun(op *journalv1.Rerun) (Result, error) {
	j := s.jobs[op.GetJob()]
	if j == nil {
		return Result{}, fmt.Errorf("job %d: %w", op.GetJob(), ErrNotFound)
	}
	if !j.terminal {
		return Result{}, fmt.Errorf("%w: job %d has not ended yet: wait for it or terminate it first", ErrConflict, j.ID)
	}
	if op.GetFailedOnly() && j.allSucceeded() {
		return Result{}, nil
	}
	j = s.writableJob(j.ID)
	var count uint64
	if j.multiNode != nil {
		count = j.Size
		s.rerunMultiNode(j)
	} else {
		count = s.rerunTasks(j, op.GetFailedOnly())
	}
	j.terminal, j.cancel, j.terminate = false, false, false
	j.Stopped = 0
	s.countLive(j, 1)
	if i := slices.Index(s.endedJobs, j.ID); i >= 0 {
		s.endedJobs = slices.Delete(s.endedJobs, i, i+1)
	}
	s.checkJobDependencies(j)
	s.releaseReady(j)
	s.jobChanged(j)
	return Result{Count: count}, nil
}

// rerunTasks makes tasks that have ended wait again, and counts them.
func (s *State) rerunTasks(j *Job, failedOnly bool) uint64 {
	count := j.cancelled.Len() + j.depFailed.Len()
	// Some of those were cancelled between two attempts. They get all of their retries, too.
	waited := j.cancelled.Clone()
	waited.Union(j.depFailed)
	j.cancelled.Reset()
	j.depFailed.Reset()
	j.killing.Reset()
	j.stopping.Reset()
	j.reclaimed = nil
	for base, c := range j.chunks {
		for k := range c.recs {
			p, i := c.recs[k].phase(), base<<chunkBits+uint64(k)
			again := p == phaseWaiting && waited.Contains(i)
			if !again && (!p.terminal() || failedOnly && p != phaseFailed) {
				continue
			}
			c, k, r := j.writableRecord(i)
			if !again {
				count++
			}
			if p == phaseSkipped {
				j.skipped--
				*r = record{}
				c.setOutput(k, nil)
				continue
			}
			r.setPhase(phaseWaiting)
			r.setLost(0)
			j.dropRequiredCheckpoint(i)
			if c.base == nil {
				c.base = make(map[uint16]uint16)
			}
			c.base[k] = r.attempt
		}
	}
	if failedOnly {
		j.failed = 0
	} else {
		j.failed, j.succeeded, j.best = 0, 0, Best{}
	}
	return count
}

// purge forgets jobs that have ended and that no other job waits for.
func (s *State) purge(op *journalv1.Purge) (Result, error) {
	for _, id := range op.GetJobs() {
		if !s.Purgeable(id) {
			return Result{}, fmt.Errorf("purge of job %d: %w", id, ErrConflict)
		}
	}
	var free []uint64 // whose output may not be needed any more
	for _, id := range op.GetJobs() {
		j := s.jobs[id]
		if j == nil { // named twice
			continue
		}
		if op.GetDelete() {
			free = append(free, id)
			for _, r := range j.origins {
				free = append(free, r.job)
			}
		}
		delete(s.jobs, id)
		delete(s.byKey, j.Key)
		if s.byName[j.Name()] = removeSorted(s.byName[j.Name()], id); len(s.byName[j.Name()]) == 0 {
			delete(s.byName, j.Name())
		}
		for lease, job := range s.retired {
			if job == id {
				delete(s.retired, lease)
			}
		}
		s.emit(ForgetEffect{Job: id})
	}
	s.endedJobs = slices.DeleteFunc(s.endedJobs, func(id uint64) bool { return s.jobs[id] == nil })
	for _, id := range s.Unneeded(free) {
		s.emit(ForgetEffect{Job: id, Delete: true})
	}
	return Result{}, nil
}

// Unneeded returns those of the jobs whose output can be deleted, sorted: they were purged, and
// no other job has taken over results of them. Jobs with higher numbers than the journal has
// given were not purged: it was restored from a backup that is older than they are.
func (s *State) Unneeded(jobs []uint64) []uint64 {
	jobs = slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(jobs))), func(id uint64) bool { return s.jobs[id] != nil || id >= s.nextJob })
	if len(jobs) == 0 {
		return nil
	}
	needed := make(map[uint64]bool)
	for _, j := range s.jobs {
		for _, r := range j.origins {
			needed[r.job] = true
		}
	}
	return slices.DeleteFunc(jobs, func(id uint64) bool { return needed[id] })
}

// Purgeable reports whether the job has ended and no job that has not waits for it.
func (s *State) Purgeable(id uint64) bool {
	j := s.jobs[id]
	if j == nil || !j.terminal {
		return false
	}
	for _, d := range j.dependents {
		if d := s.jobs[d]; d != nil && !d.terminal {
			return false
		}
	}
	return true
}
