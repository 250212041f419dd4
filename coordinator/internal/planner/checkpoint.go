// SPDX-License-Identifier: Apache-2.0

package planner

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sort"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/internal/points"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/text/indexlist"
	"github.com/volley-batch/volley/internal/text/spelling"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// maxSources bounds the earlier jobs in which a task looks for a checkpoint.
// Each costs a request to the store.
const maxSources = 4

// maxSourceRuns bounds the list of sources, which is sent to every worker of
// the job. Only a sweep whose points were thoroughly reordered needs more.
const maxSourceRuns = 10_000

// NamedCheckpoint is the checkpoint that a job names in checkpoint.from.
type NamedCheckpoint struct {
	job    uint64
	shared bool // all tasks start from the checkpoint of one task
	size   uint64
	number uint64
	spec   *volleyv1.JobSpec
	drawn  []string // the points of an adaptive sweep
	// sources say where the store has the checkpoints: those of a reused result are with the task that
	// ran it. With shared there is one.
	sources []*volleyv1.CheckpointSource
}

// locate sets sources for the tasks of j or, with shared, for the one with that index.
func (o *NamedCheckpoint) locate(st *state.State, j *state.Job, index uint64) {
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
				First: first, Count: count, JobId: request.FormatID(task.Job), FromFirst: task.Index, Shared: o.shared, Number: number, Required: true,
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

// SourcesFor returns the checkpoint as the sources of a new job. A point of a sweep that the other job lacks has none.
func (o *NamedCheckpoint) SourcesFor(p *points.Points) ([]*volleyv1.CheckpointSource, error) {
	size, c, sweep, earlier := p.Size(), p.Spec.GetCheckpoint(), p.Spec.GetSpace().GetSweep(), o.spec.GetSpace().GetSweep()
	byParams := sweep != nil && earlier != nil && !c.GetMatchIndex()
	switch {
	case o.shared:
		o.sources[0].Count = size
	case !byParams && len(c.GetMatchParams()) > 0:
		return nil, request.Invalid("checkpoint.match names parameters, so this job and job %d must both be sweeps", o.job)
	case !byParams && !sharding.HaveSameIndexes(o.spec, p.Spec):
		theirs := sharding.IndexesOf(o.spec)
		return nil, request.Invalid("checkpoint.from: job %d has %s, this one %s: name one of its tasks, as in %[1]d:%[4]d",
			o.job, indexlist.Describe(theirs, o.size), indexlist.Describe(sharding.IndexesOf(p.Spec), size), sharding.IndexAt(theirs, 0))
	case !byParams && o.size != size && (!c.GetMatchIndex() || o.size < size):
		return nil, request.Invalid("checkpoint.from: job %d has %d tasks, this one %d: name one of them, as in %d:0", o.job, o.size, size, o.job)
	case len(o.sources) > maxSourceRuns:
		return nil, request.Invalid("checkpoint.from: job %d has reused its results from more than %d ranges of tasks: run it with %s, or name one task, as in %d:0",
			o.job, maxSourceRuns, spelling.For(p.Spec).Option(spelling.Fresh), o.job)
	case byParams && !proto.Equal(sweep, earlier):
		return o.sourcesOfSamePoints(p)
	}
	return o.sources, nil
}

func (o *NamedCheckpoint) sourcesOfSamePoints(p *points.Points) (sources []*volleyv1.CheckpointSource, _ error) {
	from, err := points.New(o.spec)
	if err != nil {
		return nil, request.Invalid("checkpoint.from: the points of job %d: %v", o.job, err)
	}
	defer from.Close()
	from.SetAdded(o.drawn)
	partners, err := pairPoints(p, from, o.job)
	if err != nil {
		return nil, err
	}
	lastAt := 0
	for i, partner := range partners {
		if partner == unpaired {
			continue
		}
		at := sort.Search(len(o.sources), func(n int) bool { return o.sources[n].GetFirst() > uint64(partner) }) - 1
		if len(sources) > 0 && at == lastAt && partner > 0 && partners[i-1] == partner-1 {
			sources[len(sources)-1].Count++
			continue
		}
		if len(sources) == maxSourceRuns {
			return nil, request.Invalid("checkpoint.from: the points form more than %d ranges of those of job %d: keep the order of its parameters and values", maxSourceRuns, o.job)
		}
		s := proto.CloneOf(o.sources[at])
		s.First, s.Count, s.FromFirst = uint64(i), 1, s.GetFromFirst()+uint64(partner)-s.GetFirst()
		sources, lastAt = append(sources, s), at
	}
	return sources, nil
}

// AddToPlan says how many points get no checkpoint. It fails as SourcesFor does.
func (o *NamedCheckpoint) AddToPlan(plan *volleyv1.PlanJobResponse, p *points.Points) error {
	sources, err := o.SourcesFor(p)
	without := p.Size()
	for _, s := range sources {
		without -= min(without, s.GetCount())
	}
	if err == nil && without > 0 {
		plan.Reasons = slices.Insert(plan.Reasons, 0, fmt.Sprintf("checkpoint.from: job %d lacks %d of these points, which start from scratch", o.job, without))
	}
	return err
}

// earlierCheckpoints maps the identity of a point to the earlier tasks that
// started it and may have saved checkpoints.
type earlierCheckpoints map[sharding.ID][]checkpointOrigin

type checkpointOrigin struct{ job, index uint64 }

// newEarlierCheckpoints returns nil for a job without checkpoints, whose tasks
// start from scratch.
func newEarlierCheckpoints(p *points.Points) earlierCheckpoints {
	if p.Spec.GetCheckpoint() == nil {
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

// ResolveCheckpoint resolves checkpoint.from, or returns nil if it is empty. It
// replaces a job's name by its id, since the name may mean another job later.
func ResolveCheckpoint(ctx context.Context, eng request.Engine, spec *volleyv1.JobSpec) (o *NamedCheckpoint, err error) {
	c := spec.GetCheckpoint()
	if c == nil {
		return nil, nil //nolint:nilnil // no checkpoint is named
	}
	c.Sources = nil
	if c.GetFrom() == "" {
		return nil, nil //nolint:nilnil // as above
	}
	id, number, numbered := strings.Cut(c.GetFrom(), "@")
	o = &NamedCheckpoint{}
	if numbered {
		if o.number, err = strconv.ParseUint(number, 10, 64); err != nil || o.number == 0 {
			return nil, request.Invalid("checkpoint.from %q: want the number of a checkpoint after @, as in 17:3@4", request.Clip(c.GetFrom()))
		}
	}
	var refused error
	err = eng.View(ctx, func(st *state.State) {
		who := request.RightsOf(ctx)
		job, index, task, ok := request.LookupJobInProject(st, who, id, spec)
		if !ok {
			refused = request.MissingJob(st, who, "checkpoint.from", id, spec)
			return
		}
		j := st.Job(job)
		switch {
		case who.AccessTo(st, j) == request.SeeJob:
			refused = request.SeeJob.RequireAccess(request.ReadJob, j)
		case j.Spec.GetCheckpoint() == nil:
			refused = request.Invalid("checkpoint.from: job %d has no checkpoints", job)
		case (j.Spec.GetMultiNode() != nil) != (spec.GetMultiNode() != nil):
			refused = request.Invalid("checkpoint.from: this job and job %d must both be multi-node jobs, or neither: their checkpoints cover all ranks together", job)
		case task && j.MultiNode() != nil:
			refused = request.Invalid("checkpoint.from: ranks save together: name the job, %d", job)
		case !task && j.Array && sharding.TasksAreRanks(spec):
			refused = request.Invalid("checkpoint.from: job %d is a sweep: name one of its tasks, as in %s", job, j.TaskID(0))
		case task && index >= j.Size && len(j.Indexes()) > 0:
			refused = request.Invalid("checkpoint.from: %s", request.DescribeMissingTask(j, id))
		case task && index >= j.Size:
			refused = request.Invalid("checkpoint.from: job %d has %d tasks, there is no index %d", job, j.Size, index)
		case numbered && !task && j.Array:
			refused = request.Invalid("checkpoint.from: job %d is an array, and each of its tasks has its own numbers: name one, as in %s@%s", job, j.TaskID(0), number)
		}
		o.job, o.shared, o.size = job, task || !j.Array, j.Size
		o.spec, o.drawn = j.Spec, j.AddedRecords()
		if refused == nil {
			o.locate(st, j, index)
		}
		if c.From = request.FormatID(job); task {
			c.From += fmt.Sprint(":", j.IndexAt(index))
		}
		if numbered {
			c.From += "@" + request.FormatID(o.number)
		}
	})
	return o, cmp.Or(err, refused)
}
