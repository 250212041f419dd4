// SPDX-License-Identifier: Apache-2.0

package state

import (
	"iter"
	"maps"
	"slices"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// taskGroup is tasks of a job that are in the same state for the same cause.
type taskGroup struct {
	state volleyv1.JobState
	tasks *sharding.Set
	// reason is why they have ended. With hasRun, each has its own in its record.
	reason string
	hasRun bool
}

// taskGroups divides the tasks of a job as Job.TaskState does. No group is empty. The job must have
// no lease.
func taskGroups(j *Job) (groups []taskGroup) {
	rest := sharding.NewSet(sharding.Run{Count: j.Size})
	add := func(g taskGroup) {
		if g.tasks.Empty() {
			return
		}
		g.tasks = g.tasks.Clone()
		if g.tasks.Intersect(rest); !g.tasks.Empty() {
			rest.Subtract(g.tasks)
			groups = append(groups, g)
		}
	}
	succeeded, failed := j.outcomes()
	add(taskGroup{state: stateSucceeded, tasks: succeeded, hasRun: true})
	for _, g := range j.groupByCancelReason(j.cancelled) {
		add(g)
	}
	add(taskGroup{state: stateFailed, tasks: j.depFailed, reason: j.dependencyReason()})
	add(taskGroup{state: stateFailed, tasks: failed, hasRun: true})
	add(taskGroup{state: stateRunnable, tasks: j.ready})
	if j.multiNode != nil && j.multiNode.Done() {
		add(taskGroup{state: multiNodeState(j), tasks: rest, reason: reasonUnneeded})
	}
	add(taskGroup{state: statePending, tasks: rest})
	return groups
}

// alikeRuns divides tasks into runs whose records have the same attempt and, with byReason, the same
// reason. It yields a record that has just those two. Tasks without a record cost nothing.
func alikeRuns(t *taskRecords, tasks *sharding.Set, byReason bool) iter.Seq2[sharding.Run, record] {
	return func(yield func(sharding.Run, record) bool) {
		var blocks []uint64 // sorted when a run leaves a block without records
		for run := range tasks.Ranges() {
			first, same := run.First, record{}
			for i := run.First; i < run.End(); {
				c, r := t.recordOf(i)
				if r = (record{attempt: r.attempt, reason: r.reason}); !byReason {
					r.reason = 0
				}
				if r != same && i > first {
					if !yield(sharding.Run{First: first, Count: i - first}, same) {
						return
					}
					first = i
				}
				same = r
				if c != nil {
					i++
					continue
				}
				if blocks == nil && (run.End()-1)>>chunkBits > i>>chunkBits {
					blocks = slices.Sorted(maps.Keys(t.chunks))
				}
				next, _ := slices.BinarySearch(blocks, i>>chunkBits)
				if next == len(blocks) {
					break
				}
				i = blocks[next] << chunkBits
			}
			if !yield(sharding.Run{First: first, Count: run.End() - first}, same) {
				return
			}
		}
	}
}
