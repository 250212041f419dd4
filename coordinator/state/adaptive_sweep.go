// SPDX-License-Identifier: Apache-2.0

package state

import (
	"fmt"
	"slices"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	"github.com/volley-batch/volley/sharding"
)

// FormatAdaptiveSweeps adds sweeps whose points the leader draws while they run. Such a job has all its tasks from
// the start, and each is pending until it has a point.
const FormatAdaptiveSweeps = 9

// minRounds is into how many parts an adaptive sweep without a concurrency is divided at least. If a large cluster
// ran all points at once, none would be drawn from a result.
const minRounds = 4

// TasksWithoutPoint are the last tasks of an adaptive sweep, whose points are not drawn yet. Other jobs have none.
func TasksWithoutPoint(j *Job) sharding.Run {
	if !sharding.IsAdaptive(j.Spec) {
		return sharding.Run{First: j.Size}
	}
	drawn := uint64(len(j.drawnPoints))
	return sharding.Run{First: drawn, Count: j.Size - drawn}
}

// EndedTasks returns those that have succeeded or failed. It reads the record of every task that has one.
func EndedTasks(j *Job) *sharding.Set { return j.endedTasks() }

// PointsWanted is how many tasks should get their points now. The later a point is drawn, the more results it can use.
// So without a concurrency only one task waits for room, once the random ones have started.
func PointsWanted(j *Job) uint64 {
	undrawn := TasksWithoutPoint(j)
	if undrawn.Count == 0 || !j.Live() || j.IsDeferred() || j.UnsatisfiedDependencies() > 0 {
		return 0
	}
	if j.IsKeptWaiting() {
		return 0
	}
	sweep, open := j.Spec.GetSpace().GetSweep(), j.ready.Len()+j.leased
	startup := min(sweep.GetStartupPoints(), sweep.GetPoints()) * (j.Size / max(sweep.GetPoints(), 1))
	switch most := j.Concurrency(); {
	case undrawn.First < startup:
		return startup - undrawn.First
	case most > 0:
		return min(most-min(open, most), undrawn.Count)
	case j.ready.Empty() && open < max(startup, j.Size/minRounds):
		return 1
	}
	return 0
}

// drawPoints applies a DrawPoints entry.
func drawPoints(lc *jobLifecycle, op *journalv1.DrawPoints) (Result, error) {
	j, count := lc.jobs.byID[op.GetJob()], uint64(len(op.GetPoints()))
	switch {
	case j == nil || !j.Live() || j.IsDeferred() || TasksWithoutPoint(j).First != op.GetFirst():
		return Result{}, fmt.Errorf("draw points: %w: job %d has changed meanwhile", ErrConflict, op.GetJob())
	case count == 0 || count > TasksWithoutPoint(j).Count || slices.Contains(op.GetPoints(), ""):
		return Result{}, fmt.Errorf("draw points: %w: %d for job %d, from task %d", ErrInvalid, count, j.ID, op.GetFirst())
	}
	j = lc.jobs.writable(j.ID)
	j.drawnPoints = append(j.drawnPoints, op.GetPoints()...)
	for n := range count {
		lc.updateTaskReady(j, op.GetFirst()+n)
	}
	lc.jobChanged(j)
	return Result{Count: count}, nil
}

// checkDrawnPoints is the part of checkSubmit about adaptive sweeps. reusedEnd is the task after the last reused one.
func checkDrawnPoints(op *journalv1.Submit, reusedEnd uint64) error {
	least, most := uint64(0), uint64(0)
	if sharding.IsAdaptive(op.GetSpec()) {
		least, most = reusedEnd, op.GetSize()
	}
	count := uint64(len(op.GetDrawnPoints()))
	if count < least || count > most || slices.Contains(op.GetDrawnPoints(), "") {
		return fmt.Errorf("%w: the job begins with %d drawn points, and needs %d to %d", ErrInvalid, count, least, most)
	}
	return nil
}
