// SPDX-License-Identifier: Apache-2.0

package api

import (
	"cmp"
	"slices"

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
	index  uint64
	shared bool // all tasks start from the checkpoint of one task
	size   uint64
	number uint64
}

// source returns the checkpoint as a source for a new job of size tasks.
func (o *namedCheckpoint) source(size uint64) (*volleyv1.CheckpointSource, error) {
	if !o.shared && o.size != size {
		return nil, invalid("checkpoint.from: job %d has %d tasks, this one %d: name one of them, as in %d:0", o.job, o.size, size, o.job)
	}
	return &volleyv1.CheckpointSource{Count: size, JobId: formatID(o.job), FromFirst: o.index, Shared: o.shared, Number: o.number, Required: true}, nil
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
