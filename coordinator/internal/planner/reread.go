// SPDX-License-Identifier: Apache-2.0

package planner

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/internal/reuse"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/data/metrichistory"
	"github.com/volley-batch/volley/internal/job/score"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

const (
	// maxRereadTasks bounds the results that one plan reads again, and maxRereadBytes what they add to its journal entry.
	maxRereadTasks = 10_000
	maxRereadBytes = 32 << 20
	rereadsAtOnce  = 8
	// How long a plan waits for nodes. A submit also waits for uploads.
	previewPatience = 5 * time.Minute
	submitPatience  = time.Hour
)

// TaskReader reads what the tasks of earlier jobs have left on their nodes. Its errors are for users, and name no task.
type TaskReader interface {
	ReadLog(ctx context.Context, task state.TaskRef, attempt uint32, stream volleyv1.LogStream, to io.Writer) error
	ReadFiles(ctx context.Context, task state.TaskRef, attempt uint32, req *volleyv1.RereadRequest) (*volleyv1.RereadResponse, error)
}

var errTooMuchToReread = fmt.Errorf("at most %d results, with %d MiB of values, are read again", maxRereadTasks, maxRereadBytes>>20)

// needsReread reports whether the results of an earlier job are wrong for a new one until they are read again.
func needsReread(now, before *volleyv1.JobSpec) bool {
	return reuse.HasOtherPattern(now, before) || reuse.AddsOutputs(now, before)
}

func hasOtherMetricName(now, before *volleyv1.JobSpec) bool {
	return now.GetMetric() != nil && now.GetMetric().GetName() != before.GetMetric().GetName()
}

// addsPrinted reports whether only the new job searches logs for the name of its metric.
func addsPrinted(now, before *volleyv1.JobSpec) bool {
	return metrichistory.ReadsByName(now.GetMetric()) && !metrichistory.ReadsByName(before.GetMetric())
}

// mayGainByReread reports whether reading the results of an earlier job again may change them.
func mayGainByReread(now, before *volleyv1.JobSpec) bool {
	return needsReread(now, before) || hasOtherMetricName(now, before) || addsPrinted(now, before)
}

// rereadResults applies the job's metric and outputs to the results that it takes from jobs with others. A task for which
// that fails runs again, unless the user has asked to keep results and it has all outputs.
func rereadResults(ctx context.Context, pl *Planner, p *plan, now *comparison, forSubmit bool) error {
	if !reuse.CanReread(now.Spec) {
		return nil
	}
	patience := previewPatience
	if forSubmit {
		patience = submitPatience
	}
	reading, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	var group errgroup.Group
	group.SetLimit(rereadsAtOnce)
	var size atomic.Int64
	runs := splitForReread(p.reuse, now)
	for _, run := range runs {
		if !run.isToRead {
			continue
		}
		group.Go(func() error {
			task := &taskRereader{planner: pl, now: now, before: now.earlier[run.GetFromJob()].Spec, reuse: run.Reuse, checkOnly: !forSubmit}
			task.lacksEarlierValues = run.lacksEarlierValues
			if err := task.load(ctx); err != nil {
				return err
			}
			run.failure = task.reread(reading)
			run.lacksOutputs = task.lacksOutputs
			if size.Add(int64(proto.Size(run.Reread))) > maxRereadBytes {
				run.Reread, run.Metric, run.failure = nil, nil, errTooMuchToReread
				run.lacksOutputs = reuse.AddsOutputs(now.Spec, task.before)
			}
			run.origin = task.origin
			return nil
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	settleRereads(p, now, runs)
	return ctx.Err()
}

// rereadRun is a run of reused results. One that isToRead has a single task.
type rereadRun struct {
	*journalv1.Reuse
	isToRead bool
	// lacksEarlierValues and lacksOutputs are those of taskRereader.
	lacksEarlierValues bool
	lacksOutputs       bool
	failure            error
	origin             state.TaskRef // the task that has run
}

func splitForReread(reused []*journalv1.Reuse, now *comparison) (runs []*rereadRun) {
	left := uint64(maxRereadTasks)
	resumed := map[uint64]*sharding.Set{} // by job
	for _, r := range reused {
		if resumed[r.GetFromJob()] == nil {
			resumed[r.GetFromJob()] = tasksLackingEarlierValues(now, now.earlier[r.GetFromJob()].Spec)
		}
		lacking := sharding.NewSet(sharding.Run{First: r.GetFromFirst(), Count: r.GetCount()})
		lacking.Intersect(resumed[r.GetFromJob()])
		switch before := now.earlier[r.GetFromJob()].Spec; {
		case r.GetCount() <= left && mayGainByReread(now.Spec, before):
			left -= r.GetCount()
			for n := range r.GetCount() {
				runs = append(runs, &rereadRun{Reuse: nthOf(r, n), isToRead: true, lacksEarlierValues: lacking.Contains(r.FromFirst + n)})
			}
		case r.GetCount() <= left && !lacking.Empty():
			left -= r.GetCount()
			for n := range r.GetCount() {
				lacks := lacking.Contains(r.FromFirst + n)
				runs = append(runs, &rereadRun{Reuse: nthOf(r, n), isToRead: lacks, lacksEarlierValues: lacks})
			}
		case needsReread(now.Spec, before):
			runs = append(runs, &rereadRun{Reuse: r, failure: errTooMuchToReread, lacksOutputs: reuse.AddsOutputs(now.Spec, before)})
		default:
			runs = append(runs, &rereadRun{Reuse: r})
		}
	}
	return runs
}

func nthOf(r *journalv1.Reuse, n uint64) *journalv1.Reuse {
	return &journalv1.Reuse{First: r.First + n, Count: 1, FromJob: r.FromJob, FromFirst: r.FromFirst + n}
}

// tasksLackingEarlierValues returns the tasks of an earlier job that may have resumed from one that did not find the metric.
func tasksLackingEarlierValues(now *comparison, earlier *volleyv1.JobSpec) *sharding.Set {
	tasks := new(sharding.Set)
	for _, s := range earlier.GetCheckpoint().GetSources() {
		if j := jobOfSource(now, s); j != nil && !s.GetRequired() && missesMetricOf(now.Spec, j.Spec) {
			tasks.AddRange(s.GetFirst(), s.GetCount())
		}
	}
	return tasks
}

// missesMetricOf reports whether an earlier job has not looked where a new one finds its metric. The worker of a task that
// resumes from it reads only its own attempt's log and files.
// So the earlier values are missing until the job is run once more, which only reads the earlier logs or files.
func missesMetricOf(now, before *volleyv1.JobSpec) bool {
	if metrichistory.ReadsByName(now.GetMetric()) && hasOtherMetricName(now, before) {
		return true
	}
	return now.GetMetric() != nil && (before.GetMetric() == nil || reuse.HasOtherPattern(now, before))
}

// settleRereads enters the runs in the plan, and says what has become of them.
func settleRereads(p *plan, now *comparison, runs []*rereadRun) {
	keepsAll := now.keepsAllResults()
	counts, dropped := map[string]uint64{}, new(sharding.Set)
	p.reuse = nil
	for _, run := range runs {
		isNeeded := (run.isToRead || run.failure != nil) && needsReread(now.Spec, now.earlier[run.GetFromJob()].Spec)
		if run.failure != nil {
			counts[run.failure.Error()] += run.GetCount()
		} else if isNeeded {
			counts["applied without a new run"]++
		}
		isKeptAnyway := keepsAll && !run.lacksOutputs
		if run.failure == nil || isKeptAnyway || !isNeeded {
			p.reuse = append(p.reuse, run.Reuse)
			continue
		}
		dropped.AddRange(run.GetFirst(), run.GetCount())
		p.explain(run.failure.Error(), run.GetFirst(), run.GetCount())
	}
	reasons := slices.Sorted(maps.Keys(counts))
	for _, reason := range reasons[:min(len(reasons), maxStaleReasons)] {
		p.response.Reasons = append(p.response.Reasons, fmt.Sprintf("%s, for %d of them", reason, counts[reason]))
	}
	p.response.Reused -= dropped.Len()
	p.response.Changed += dropped.Len()
	// From its last checkpoint, a task would neither print nor write again what is missing.
	p.sources = sourcesWithout(p.sources, dropped)
	for _, run := range runs {
		if errors.Is(run.failure, errInCheckpoint) {
			p.response.ResumesForOutputs = true
			p.addCheckpointSource(run.origin.Job, run.GetFirst(), run.origin.Index, 1)
		}
	}
	p.sources = slices.DeleteFunc(p.sources, func(s *volleyv1.CheckpointSource) bool {
		j := jobOfSource(now, s)
		return j != nil && !keepsAll && addsOutputsBesideCheckpoint(now.Spec, j.Spec)
	})
	noteEarlierMetric(p, now)
}

func jobOfSource(now *comparison, s *volleyv1.CheckpointSource) *earlierJob {
	job, _, _, _ := state.ParseID(s.GetJobId()) // the plan has written it
	return now.earlier[job]
}

// addsOutputsBesideCheckpoint reports whether a task that resumes from an earlier job may lack outputs: checkpoints have
// only those that their own job has named.
func addsOutputsBesideCheckpoint(now, before *volleyv1.JobSpec) bool {
	return slices.ContainsFunc(now.GetOutputs().GetFiles(), func(name string) bool {
		return !slices.Contains(before.GetOutputs().GetFiles(), name) && !mayBeInCheckpoint(name, before)
	})
}

func sourcesWithout(sources []*volleyv1.CheckpointSource, tasks *sharding.Set) (kept []*volleyv1.CheckpointSource) {
	if tasks.Empty() {
		return sources
	}
	for _, s := range sources {
		rest := sharding.NewSet(sharding.Run{First: s.GetFirst(), Count: s.GetCount()})
		rest.Subtract(tasks)
		for run := range rest.Ranges() {
			kept = append(kept, &volleyv1.CheckpointSource{First: run.First, Count: run.Count, JobId: s.GetJobId(), FromFirst: s.GetFromFirst() + run.First - s.GetFirst()})
		}
	}
	return kept[:min(len(kept), maxSourceRuns)]
}

// noteEarlierMetric is for unfinished tasks, whose histories go on from their checkpoints. A last value needs no history.
func noteEarlierMetric(p *plan, now *comparison) {
	if p.response.GetFailed() == 0 || score.Of(now.Spec.GetMetric()).IsLast() {
		return
	}
	for _, s := range p.sources {
		if j := jobOfSource(now, s); j != nil && missesMetricOf(now.Spec, j.Spec) {
			p.response.Reasons = append(p.response.Reasons,
				fmt.Sprintf("tasks that resume from job %d are scored from their checkpoints on, until a further run reads their earlier logs", j.ID))
			return
		}
	}
}
