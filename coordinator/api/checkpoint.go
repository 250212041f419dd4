// SPDX-License-Identifier: Apache-2.0

package api

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/volley-batch/volley/coordinator/state"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// maxKeptCheckpoints bounds the checkpoints kept per task, because one small
// object lists them all.
const maxKept = 1000

func checkCheckpoint(spec *volleyv1.JobSpec) error {
	c := spec.GetCheckpoint()
	if c == nil {
		return nil
	}
	switch dir := c.GetDir(); {
	case spec.GetMultiNode() != nil && c.GetEveryMs() != 0:
		return invalid("checkpoint.every_ms and multi_node exclude each other: the ranks say when")
	case spec.GetMultiNode() != nil && c.GetSignal()+c.GetHook() != "":
		return invalid("checkpoint.signal and checkpoint.hook exclude multi_node: the ranks say when")
	case c.GetOwnRanks() && (spec.GetMultiNode() == nil || sharding.LeastNodes(spec.GetMultiNode()) != spec.GetMultiNode().GetNodes()):
		return invalid("checkpoint.own_ranks is for multi-node jobs with a fixed number of nodes")
	case spec.GetWorkdir() != "":
		return invalid("checkpoint needs a working directory of each task's own, and workdir %q is one for all", clip(spec.GetWorkdir()))
	case dir != "" && (!filepath.IsLocal(dir) || filepath.Clean(dir) == "." || strings.Contains(dir, "\x00")):
		return invalid("checkpoint.dir %q must be below the working directory", clip(dir))
	case c.GetEveryMs() != 0 && c.GetEveryMs() < 1000:
		return invalid("checkpoint.every_ms %d must be at least 1000", c.GetEveryMs())
	case c.GetKeepBest() > 0 && spec.GetMetric() == nil:
		return invalid("checkpoint.keep_best needs the job's metric to go by")
	case c.GetSignal() != "" && c.GetHook() != "":
		return invalid("checkpoint.signal and checkpoint.hook exclude each other")
	case strings.Contains(c.GetHook(), "\x00"):
		return invalid("checkpoint.hook %q has a NUL byte, which no program can be given", clip(c.GetHook()))
	case c.GetSignal() != "" && !isCatchableSignal(c.GetSignal()):
		return invalid("checkpoint.signal %q is none that a program can catch: want a name such as SIGUSR1", clip(c.GetSignal()))
	}
	if err := inRange("checkpoint.every_ms", c.GetEveryMs(), maxMillis); err != nil {
		return err
	}
	if err := inRange("checkpoint.keep_last", int64(c.GetKeepLast()), maxKept); err != nil {
		return err
	}
	return inRange("checkpoint.keep_best", int64(c.GetKeepBest()), maxKept)
}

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

// resolveCheckpoint resolves checkpoint.from, or returns nil if it is empty. It
// replaces a job's name by its id, since the name may mean another job later.
func (s *submitter) resolveCheckpoint(ctx context.Context, spec *volleyv1.JobSpec) (o *namedCheckpoint, err error) {
	c := spec.GetCheckpoint()
	if c == nil {
		return nil, nil //nolint:nilnil // no checkpoint is named
	}
	c.Sources = nil
	if c.GetFrom() == "" {
		return nil, nil //nolint:nilnil // as above
	}
	id, number, numbered := strings.Cut(c.GetFrom(), "@")
	o = &namedCheckpoint{}
	if numbered {
		if o.number, err = strconv.ParseUint(number, 10, 64); err != nil || o.number == 0 {
			return nil, invalid("checkpoint.from %q: want the number of a checkpoint after @, as in 17:3@4", clip(c.GetFrom()))
		}
	}
	var refused error
	err = s.engine.View(ctx, func(st *state.State) {
		job, index, task, ok := lookup(st, id)
		if !ok {
			refused = invalid("checkpoint.from: there is no job %q", clip(id))
			return
		}
		j := st.Job(job)
		switch {
		case j.Spec.GetCheckpoint() == nil:
			refused = invalid("checkpoint.from: job %d has no checkpoints", job)
		case (j.Spec.GetMultiNode() != nil) != (spec.GetMultiNode() != nil):
			refused = invalid("checkpoint.from: checkpoints of multi-node jobs are of all ranks together, and of the two jobs, this one and %d, only one is such a job", job)
		case task && spec.GetMultiNode() != nil:
			refused = invalid("checkpoint.from: ranks save together: name the job, %d", job)
		case task && index >= j.Size:
			refused = invalid("checkpoint.from: job %d has %d tasks, there is no index %d", job, j.Size, index)
		case numbered && !task && j.Array:
			refused = invalid("checkpoint.from: job %d is an array, and each of its tasks has its own numbers: name one, as in %d:0@%s", job, job, number)
		}
		o.job, o.index, o.shared, o.size = job, index, task || !j.Array || j.Spec.GetMultiNode() != nil, j.Size
		if c.From = formatID(job); task {
			c.From += fmt.Sprint(":", index)
		}
		if numbered {
			c.From += "@" + formatID(o.number)
		}
	})
	return o, cmp.Or(err, refused)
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
func (s earlierCheckpoints) add(id sharding.ID, e *earlier, index uint64) {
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
func newestFirst(sources []*volleyv1.CheckpointSource) {
	slices.SortStableFunc(sources, func(a, b *volleyv1.CheckpointSource) int {
		return cmp.Or(cmp.Compare(len(b.GetJobId()), len(a.GetJobId())), cmp.Compare(b.GetJobId(), a.GetJobId()))
	})
}

// addCheckpointSource lets count tasks from first on continue from checkpoints of an earlier
// job's tasks from fromFirst on, if those have any.
func (p *plan) addCheckpointSource(job, first, fromFirst, count uint64) {
	for _, l := range p.sources[max(0, len(p.sources)-maxSources):] {
		if l.GetJobId() == formatID(job) && l.GetFirst()+l.GetCount() == first && l.GetFromFirst()+l.GetCount() == fromFirst {
			l.Count += count
			return
		}
	}
	if len(p.sources) == maxSourceRuns {
		if !p.sourcesOmitted {
			p.answer.Reasons = append(p.answer.Reasons, "too many points lie in another order than before: some of them begin without their checkpoints")
		}
		p.sourcesOmitted = true
		return
	}
	p.sources = append(p.sources, &volleyv1.CheckpointSource{First: first, Count: count, JobId: formatID(job), FromFirst: fromFirst})
}

func isCatchableSignal(signal string) bool {
	n := unix.SignalNum(signal)
	return n != 0 && n != unix.SIGKILL && n != unix.SIGSTOP
}
