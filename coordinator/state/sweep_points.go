// SPDX-License-Identifier: Apache-2.0

package state

import (
	"errors"
	"maps"
	"slices"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// sweepPoints connects the tasks of a sweep of multi-node jobs with their point jobs. It is nil in other jobs.
// A snapshot has only reused: the rest follows from the point jobs.
type sweepPoints struct {
	// jobs has the point job of each task that has got one. A rerun uses it again.
	jobs map[uint64]uint64
	// live has the tasks whose point job has not ended. Those that are not in granted are in Job.ready.
	live *sharding.Set
	// granted has the tasks whose point job holds workers. They count as leased, with a slot each.
	granted *sharding.Set
	// reused has, for tasks that were given a reused result, the rank that ran it. It does not change after the submit.
	reused map[uint64]TaskRef
}

func newSweepPoints(spec *volleyv1.JobSpec) *sweepPoints {
	if !sharding.IsMultiNodeSweep(spec) {
		return nil
	}
	return &sweepPoints{jobs: map[uint64]uint64{}, live: new(sharding.Set), granted: new(sharding.Set), reused: map[uint64]TaskRef{}}
}

// grantedTasks returns granted, for reading.
func (p *sweepPoints) grantedTasks() *sharding.Set {
	if p == nil {
		return noTasks
	}
	return p.granted
}

// ownJobs lists the point jobs of the sweep, ascending.
func (p *sweepPoints) ownJobs() []uint64 {
	if p == nil {
		return nil
	}
	return slices.Sorted(maps.Values(p.jobs))
}

// reusedJobs lists the point jobs of other sweeps that ran reused results, ascending.
func (p *sweepPoints) reusedJobs() (jobs []uint64) {
	if p == nil {
		return nil
	}
	for _, rank := range p.reused {
		jobs = append(jobs, rank.Job)
	}
	slices.Sort(jobs)
	return jobs
}

func (p *sweepPoints) clone() *sweepPoints {
	if p == nil {
		return nil
	}
	return &sweepPoints{jobs: maps.Clone(p.jobs), live: p.live.Clone(), granted: p.granted.Clone(), reused: p.reused}
}

// snapshot returns SnapshotJob.reused_points.
func (p *sweepPoints) snapshot() (numbers []uint64) {
	if p == nil {
		return nil
	}
	for _, i := range slices.Sorted(maps.Keys(p.reused)) {
		numbers = append(numbers, i, p.reused[i].Job, p.reused[i].Index)
	}
	return numbers
}

// restore reads what snapshot has written.
func (p *sweepPoints) restore(numbers []uint64) error {
	if len(numbers)%3 != 0 || p == nil && len(numbers) > 0 {
		return errors.New("its reused points are incomplete, or it is no sweep of multi-node jobs")
	}
	for n := range slices.Chunk(numbers, 3) {
		p.reused[n[0]] = TaskRef{n[1], n[2]}
	}
	return nil
}
