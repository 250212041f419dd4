// SPDX-License-Identifier: Apache-2.0

package state

import (
	"slices"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// TaskCounts is indexed by volleyv1.TaskCategory.
type TaskCounts [6]uint64

const (
	categoryAll       = volleyv1.TaskCategory_TASK_CATEGORY_UNSPECIFIED
	categoryFailed    = volleyv1.TaskCategory_TASK_CATEGORY_FAILED
	categoryRunning   = volleyv1.TaskCategory_TASK_CATEGORY_RUNNING
	categoryCancelled = volleyv1.TaskCategory_TASK_CATEGORY_CANCELLED
	categoryWaiting   = volleyv1.TaskCategory_TASK_CATEGORY_WAITING
	categorySucceeded = volleyv1.TaskCategory_TASK_CATEGORY_SUCCEEDED
)

// A TaskCounter counts the tasks of one job, over several views. It skips blocks that have not started, and reads
// those that have ended only once. It is not for frozen copies.
type TaskCounter struct {
	// Blocks are the job's, ascending.
	Blocks []uint64
	// Work grows by about one for each record read, so that the caller can end a view in time.
	Work int
}

// TasksInUse is the size of a job, less the ranks that its last attempt did not need.
func TasksInUse(j *Job) uint64 {
	if j.multiNode != nil {
		return j.presentRanks()
	}
	return j.Size
}

// Count counts the tasks of a run.
func (t *TaskCounter) Count(j *Job, run sharding.Run) (n TaskCounts) {
	at, _ := slices.BinarySearch(t.Blocks, run.First>>chunkBits)
	for ; at < len(t.Blocks) && t.Blocks[at]<<chunkBits < run.End(); at++ {
		if c, first := j.chunks[t.Blocks[at]], t.Blocks[at]<<chunkBits; c != nil {
			t.countChunk(&n, c, c.recs[max(run.First, first)-first:min(run.End()-first, uint64(len(c.recs)))])
		}
	}
	for _, set := range []*sharding.Set{j.cancelled, j.depFailed} {
		for r := range set.RangesIn(run) {
			n[categoryCancelled] += r.Count
			t.Work++
		}
	}
	n[categoryAll] = run.Count
	n[categoryWaiting] = run.Count - n[categoryFailed] - n[categoryRunning] - n[categoryCancelled] - n[categorySucceeded]
	return n
}

// countChunk adds a part of c.recs to n.
func (t *TaskCounter) countChunk(n *TaskCounts, c *chunk, part []record) {
	const lookupWork = 32
	t.Work += lookupWork
	if c.succeeded+c.failed == 0 {
		if succeeded, failed, _ := t.countRecords(c.recs); succeeded+failed == chunkLen {
			c.succeeded, c.failed = succeeded, failed
		}
	}
	succeeded, failed, running := c.succeeded, c.failed, uint16(0)
	if succeeded == chunkLen {
		succeeded = uint16(len(part))
	} else if int(succeeded+failed) != len(part) {
		succeeded, failed, running = t.countRecords(part)
	}
	n[categorySucceeded] += uint64(succeeded)
	n[categoryFailed] += uint64(failed)
	n[categoryRunning] += uint64(running)
}

func (t *TaskCounter) countRecords(records []record) (succeeded, failed, running uint16) {
	t.Work += len(records)
	for k := range records {
		switch records[k].phase() {
		case phaseSucceeded, phaseReused:
			succeeded++
		case phaseFailed:
			failed++
		case phaseRunning:
			running++
		default:
		}
	}
	return succeeded, failed, running
}

// Find returns the task of a category that has skip others of it before it in the run.
func (t *TaskCounter) Find(j *Job, run sharding.Run, category volleyv1.TaskCategory, skip uint64) (index uint64, found bool) {
	for run.Count > 1 {
		half := sharding.Run{First: run.First, Count: run.Count / 2}
		if n := t.Count(j, half)[category]; skip < n {
			run = half
		} else {
			run, skip = sharding.Run{First: half.End(), Count: run.Count - half.Count}, skip-n
		}
	}
	return run.First, skip < t.Count(j, run)[category]
}
