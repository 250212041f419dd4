// SPDX-License-Identifier: Apache-2.0

package slurmface

import (
	"context"
	"os"
	"slices"
	"time"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/cmd/internal/folder"
	"github.com/volley-batch/volley/internal/job/batchstep"
	"github.com/volley-batch/volley/internal/text/why"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// describedAtOnce is how many jobs or tasks one call describes.
const describedAtOnce = 500

// describeJobs leaves out the ids that are not known.
func describeJobs(ctx context.Context, c *client.Client, ids []string) ([]*job, error) {
	var jobs []*job
	for part := range slices.Chunk(ids, describedAtOnce) {
		details, err := c.Describe(ctx, true, part...)
		if err != nil {
			return nil, err
		}
		for _, d := range details {
			if slices.Contains(part, d.GetJob().GetId()) { // and not a job whose name is that number
				jobs = append(jobs, newJob(d))
			}
		}
	}
	return jobs, nil
}

// findJob returns errInvalidJobID if there is no such job.
func findJob(ctx context.Context, c *client.Client, id jobID) (*job, error) {
	jobs, err := describeJobs(ctx, c, []string{id.job})
	if err != nil {
		return nil, err
	}
	if len(jobs) == 0 {
		return nil, errInvalidJobID
	}
	return jobs[0], nil
}

// listJobIDs returns the wanted jobs that have not ended, and unless endedSince is zero those that have ended since then.
// One may be among both.
func listJobIDs(ctx context.Context, c *client.Client, endedSince time.Time, isWanted func(*volleyv1.Job) bool) ([]string, error) {
	// In this order, a job that ends meanwhile is not missed.
	requests := []*volleyv1.ListJobsRequest{{States: folder.UnfinishedStates}}
	if !endedSince.IsZero() {
		requests = append(requests, &volleyv1.ListJobsRequest{States: endedTaskStates, Sort: volleyv1.JobSort_JOB_SORT_STOPPED, Since: endedSince.UnixMilli()})
	}
	var ids []string
	for _, request := range requests {
		for j, err := range c.List(ctx, request) {
			if err != nil {
				return nil, err
			}
			if j.GetSweepTask() == "" && isWanted(j) { // a point job is shown as the task of its sweep
				ids = append(ids, j.GetId())
			}
		}
	}
	return ids, nil
}

var endedTaskStates = []volleyv1.JobState{volleyv1.JobState_JOB_STATE_SUCCEEDED, volleyv1.JobState_JOB_STATE_FAILED}

// recordReader turns jobs into records.
type recordReader struct {
	client *client.Client
	now    time.Time
	// withEnded also reads the tasks of arrays that have ended.
	withEnded bool
}

// read returns the records of a job, or of some indexes unless those are nil.
func (rr recordReader) read(ctx context.Context, j *job, indexes *sharding.Set) ([]*record, error) {
	switch {
	case indexes != nil:
		return rr.readTasks(ctx, j, j.selectIndexes(indexes))
	case j.GetArray():
		return rr.readArray(ctx, j)
	case j.GetMultiNode():
		return rr.readRanks(ctx, j)
	case j.onlyTask == nil || j.GetFlow():
		return []*record{rr.newRecord(j, summarizeAsTask(j.Job))}, nil
	}
	return []*record{rr.newRecord(j, j.onlyTask)}, nil
}

func (rr recordReader) newRecord(j *job, task *volleyv1.Child) *record {
	r := newRecord(j, task, rr.now)
	if task.GetState() != volleyv1.JobState_JOB_STATE_STARTING || !batchstep.IsOwnJob(r.id()) {
		return r
	}
	// A script has asked for itself before its worker has reported the start.
	task.State = volleyv1.JobState_JOB_STATE_RUNNING
	task.Attempts = []*volleyv1.Attempt{{Attempt: uint32(r.restarts() + 1), StartedAt: rr.now.UnixMilli(), Node: os.Getenv("SLURMD_NODENAME")}}
	return newRecord(j, task, rr.now)
}

// summarizeAsTask stands in for the task of a job that has none of its own, such as a flow.
func summarizeAsTask(j *volleyv1.Job) *volleyv1.Child {
	task := &volleyv1.Child{State: j.GetState(), StatusReason: j.GetStatusReason()}
	if start := j.GetStartedAt(); start > 0 {
		task.Attempts = []*volleyv1.Attempt{{Attempt: 1, StartedAt: start, DurationUs: 1000 * max(j.GetStoppedAt()-start, 0)}}
	}
	return task
}

func (rr recordReader) readTasks(ctx context.Context, j *job, indexes *sharding.Set) ([]*record, error) {
	var records []*record
	for !indexes.Empty() {
		var ids []string
		for index := range sharding.NewSet(indexes.PopFront(describedAtOnce)...).All() {
			ids = append(ids, j.refer(index).String())
		}
		details, err := rr.client.Describe(ctx, false, ids...)
		if err != nil {
			return nil, err
		}
		for _, d := range details {
			records = append(records, rr.newRecord(j, d.GetChild()))
		}
	}
	return records, nil
}

// readRanks returns one record. It has the first rank that has failed by itself, or else rank 0.
func (rr recordReader) readRanks(ctx context.Context, j *job) ([]*record, error) {
	var ranks []*volleyv1.Child
	for rank, err := range rr.client.Children(ctx, &volleyv1.ListChildrenRequest{JobId: j.GetId()}) {
		if err != nil {
			return nil, err
		}
		ranks = append(ranks, rank)
	}
	task := summarizeAsTask(j.Job)
	if len(ranks) > 0 {
		culprit := slices.IndexFunc(ranks, func(rank *volleyv1.Child) bool {
			hasFailed := j.GetState() == volleyv1.JobState_JOB_STATE_FAILED && rank.GetState() == j.GetState()
			return hasFailed && !why.IsOfStoppedRank(rank.GetStatusReason())
		})
		task = ranks[max(culprit, 0)]
		task.State = j.GetState()
	}
	r := rr.newRecord(j, task)
	if r.state != pending {
		r.nodes = nil
		for _, rank := range ranks {
			r.addNode(lastAttempt(rank))
		}
	}
	return []*record{r}, nil
}

// readArray folds the tasks that wait, and does not read them: they are those that are in no other state. So a task
// that changes its state meanwhile is never missing, which a script that polls would take for its end.
func (rr recordReader) readArray(ctx context.Context, j *job) ([]*record, error) {
	waiting := j.indexes()
	states := []volleyv1.JobState{volleyv1.JobState_JOB_STATE_RUNNING}
	if rr.withEnded {
		states = append(states, endedTaskStates...)
	} else if err := rr.removeEnded(ctx, j, waiting, 0, 0); err != nil {
		return nil, err
	}
	var records []*record
	var dropped *record // the tasks that were cancelled before they ran
	for task, err := range rr.client.Children(ctx, &volleyv1.ListChildrenRequest{JobId: j.GetId(), States: states}) {
		if err != nil {
			return nil, err
		}
		r := rr.newRecord(j, task)
		waiting.Remove(r.index)
		if r.state == cancelled && r.attempt() == nil {
			if dropped != nil {
				dropped.folded.Add(r.index)
				continue
			}
			dropped = r
			dropped.folded = sharding.NewSet(sharding.Run{First: r.index, Count: 1})
		}
		records = append(records, r)
	}
	if first, ok := waiting.Min(); ok {
		task := &volleyv1.Child{State: volleyv1.JobState_JOB_STATE_RUNNABLE}
		if counts := j.GetCounts(); counts.GetPending() > 0 && counts.GetRunnable() == 0 {
			task.State = volleyv1.JobState_JOB_STATE_PENDING
		}
		records = append(records, &record{job: j, task: task, state: pending, index: first, folded: waiting, now: rr.now})
	}
	return records, nil
}

// removeEnded takes the tasks that have ended out of indexes. It asks for counts by range, and looks closer only at
// ranges in which some have. An end of 0 is that of the array.
func (rr recordReader) removeEnded(ctx context.Context, j *job, indexes *sharding.Set, first, end uint64) error {
	summary, err := rr.client.SummarizeTasks(ctx, &volleyv1.SummarizeTasksRequest{JobId: j.GetId(), FirstIndex: first, EndIndex: end})
	if err != nil {
		return err
	}
	if end == 0 {
		end = sharding.IndexAt(j.GetArrayIndexes(), j.GetSize())
	}
	for _, part := range slices.Backward(summary.GetRanges()) {
		first := part.GetFirstIndex()
		switch ended, all := countEnded(part); {
		case ended == all:
			indexes.RemoveRange(first, end-first)
		case ended > 0:
			if err := rr.removeEnded(ctx, j, indexes, first, end); err != nil {
				return err
			}
		}
		end = first
	}
	return nil
}

func countEnded(part *volleyv1.TaskRange) (ended, all uint64) {
	counts := part.GetCounts()
	all = counts[volleyv1.TaskCategory_TASK_CATEGORY_UNSPECIFIED]
	return all - counts[volleyv1.TaskCategory_TASK_CATEGORY_WAITING] - counts[volleyv1.TaskCategory_TASK_CATEGORY_RUNNING], all
}
