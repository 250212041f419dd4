// SPDX-License-Identifier: Apache-2.0

package state

import (
	"fmt"
	"slices"

	"github.com/volley-batch/volley/internal/job/inputtree"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// addJobHosts moves a job, with its steps and points, to the pool of a longer list of hosts. Its leases stay in the
// old pool, so their running tasks finish and the scheduler grants the others anew.
func addJobHosts(s *State, op *journalv1.AddJobHosts) (Result, error) {
	j := s.jobs.byID[op.GetJob()]
	if j == nil {
		return Result{}, fmt.Errorf("job %d: %w", op.GetJob(), ErrNotFound)
	}
	if err := checkAddedHosts(&s.pools, j, op.GetPool()); err != nil {
		return Result{}, err
	}
	isMoved := map[uint64]bool{}
	for part := range s.jobs.all { // a job comes before its parts
		isLiveStep := isMoved[part.Spec.GetStepOf().GetJob()] && !part.terminal
		if part.ID == j.ID || isLiveStep || isMoved[part.Spec.GetSweepPoint().GetJob()] {
			isMoved[part.ID] = true
			moveToPool(&s.lifecycle, s.jobs.writable(part.ID), op.GetPool())
		}
	}
	s.workers.queuesChanged()
	return Result{Job: j.ID}, nil
}

func checkAddedHosts(pools *PoolTable, j *Job, pool string) error {
	if !j.Live() || j.IsPointJob() {
		return fmt.Errorf("%w: job %d has ended, or is a part of another", ErrConflict, j.ID)
	}
	for _, spec := range SpecAndSteps(j.Spec) {
		old := pools.Get(spec.GetPlacement().GetPool())
		if spec.GetFlow() == nil && !pools.Get(pool).hostList.HasAllWorkersOf(old.hostList) {
			return fmt.Errorf("%w: pool %s lacks a host of job %d, or has other settings", ErrConflict, pool, j.ID)
		}
	}
	return nil
}

func moveToPool(lc *jobLifecycle, j *Job, pool string) {
	lc.classes.remove(j)
	account := j.Place.UnixAccount()
	j.Spec = specInPool(j.Spec, pool)
	j.Place = NewPlace(j.Spec)
	j.Place.requireAccount(account, j.Spec)
	if !j.terminal {
		lc.updateLists(j)
	}
}

// specInPool returns a copy, since snapshots and other jobs share the parts of a spec.
func specInPool(spec *volleyv1.JobSpec, pool string) *volleyv1.JobSpec {
	spec = inputtree.ShallowCopy(spec)
	if spec.GetFlow() == nil {
		spec.Placement = inputtree.ShallowCopy(spec.GetPlacement())
		spec.Placement.Pool = pool
		return spec
	}
	spec.Flow = inputtree.ShallowCopy(spec.Flow)
	spec.Flow.Steps = slices.Clone(spec.Flow.Steps)
	for i, step := range spec.Flow.Steps {
		spec.Flow.Steps[i] = inputtree.ShallowCopy(step)
		spec.Flow.Steps[i].Spec = specInPool(step.GetSpec(), pool)
	}
	return spec
}

// hasGainedHosts reports whether addJobHosts has moved a job since the grant of its lease.
func hasGainedHosts(j *Job, l *Lease) bool {
	pool := j.Spec.GetPlacement().GetPool()
	return pool != "" && pool != l.pool
}
