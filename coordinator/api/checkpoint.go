// SPDX-License-Identifier: Apache-2.0

package api

import (
	"cmp"
	"slices"

	"github.com/volley-batch/volley/coordinator/state"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// maxSources bounds the earlier jobs in which a task looks for a checkpoint.
// Each costs a request to the store.
const maxSources = 4

// maxSourceRuns bounds the list of sources, which is sent to every worker of
// the job. Only a sweep whose points were thoroughly reordered needs more.
const maxSourceRuns = 10_000

// namedCheckpoint is the checkpoint that a job names in checkpoint.from.
type namedCheckpoint struct {
	job    uint64
	shared bool // all tasks start from the checkpoint of one task
	size   uint64
	number uint64
	// sources say where the store has the checkpoints: those of a reused result are with the task that
	// ran it. With shared there is one.
	sources []*volleyv1.CheckpointSource
}

// locate sets sources for the tasks of j or, with shared, for the one with that index.
func (o *namedCheckpoint) locate(st *state.State, j *state.Job, index uint64) {
	var lastJob uint64
	add := func(first, count uint64, task state.TaskRef, number uint64) {
		if n := len(o.sources); n > 0 && number == 0 && task.Job == lastJob {
			if last := o.sources[n-1]; last.GetNumber() == 0 && last.GetFromFirst()+last.GetCount() == task.Index {
				last.Count += count
				return
			}
		}
		if count > 0 && len(o.sources) <= maxSourceRuns {
			lastJob = task.Job
			o.sources = append(o.sources, &volleyv1.CheckpointSource{
				First: first, Count: count, JobId: formatID(task.Job), FromFirst: task.Index, Shared: o.shared, Number: number, Required: true,
			})
		}
	}
	if o.shared {
		task, number := st.CheckpointOf(j, index)
		add(0, 1, task, cmp.Or(o.number, number))
		return
	}
	next := uint64(0)
	for _, r := range state.ReusedTasks(j) {
		add(next, r.GetFirst()-next, state.TaskRef{Job: j.ID, Index: next}, 0)
		next = r.GetFirst() + r.GetCount()
		for i := r.GetFirst(); i < next; i++ {
			task, number := st.CheckpointOf(j, i)
			add(i, 1, task, number)
		}
	}
	add(next, j.Size-next, state.TaskRef{Job: j.ID, Index: next}, 0)
}

// sourcesFor returns the checkpoint as the sources of a new job of size tasks.
func (o *namedCheckpoint) sourcesFor(size uint64) ([]*volleyv1.CheckpointSource, error) {
	switch {
	case o.shared:
		o.sources[0].Count = size
	case o.size != size:
		return nil, invalid("checkpoint.from: job %d has %d tasks, this one %d: name one of them, as in %d:0", o.job, o.size, size, o.job)
	case len(o.sources) > maxSourceRuns:
		return nil, invalid("checkpoint.from: job %d has reused its results from more than %d ranges of tasks: run it with --fresh, or name one task, as in %d:0",
			o.job, maxSourceRuns, o.job)
	}
	return o.sources, nil
}

// earlierCheckpoints maps the identity of a point to the earlier tasks that
// started it and may have saved checkpoints.
type earlierCheckpoints map[sharding.ID][]checkpointOrigin

type checkpointOrigin struct{ job, index uint64 }

// newEarlierCheckpoints returns nil for a job without checkpoints, whose tasks
// start from scratch.
func newEarlierCheckpoints(p *points) earlierCheckpoints {
	if p.spec.GetCheckpoint() == nil {
		return nil
	}
	return earlierCheckpoints{}
}

// add records tasks that may have checkpoints of a point, and keeps the newest
// maxSources. Jobs may be added in any order.
func (s earlierCheckpoints) add(id sharding.ID, e *earlierWork, index uint64) {
	if s == nil {
		return
	}
	list := s[id]
	for _, job := range e.saved {
		i, _ := slices.BinarySearchFunc(list, job, func(at checkpointOrigin, job uint64) int { return cmp.Compare(job, at.job) })
		if i < maxSources {
			list = slices.Insert(list, i, checkpointOrigin{job, index})
			list = list[:min(len(list), maxSources)]
		}
	}
	if len(list) > 0 {
		s[id] = list
	}
}

// addTo adds the checkpoints of point id as sources for task index of the plan.
func (s earlierCheckpoints) addTo(p *plan, index uint64, id sharding.ID) {
	for _, at := range s[id] {
		p.addCheckpointSource(at.job, index, at.index, 1)
	}
}

// sortNewestFirst sorts the sources into the order in which a task tries them.
func sortNewestFirst(sources []*volleyv1.CheckpointSource) {
	slices.SortStableFunc(sources, func(a, b *volleyv1.CheckpointSource) int {
		return cmp.Or(cmp.Compare(len(b.GetJobId()), len(a.GetJobId())), cmp.Compare(b.GetJobId(), a.GetJobId()))
	})
}
