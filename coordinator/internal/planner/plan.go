// SPDX-License-Identifier: Apache-2.0

package planner

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/volley-batch/volley/coordinator/internal/points"
	"github.com/volley-batch/volley/coordinator/internal/request"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// plan lists the results and checkpoints that a submit with reuse takes from
// earlier jobs.
type plan struct {
	reuse    []*journalv1.Reuse
	response *volleyv1.PlanJobResponse
	// sources are checkpoints from which tasks without a reused result may continue.
	sources        []*volleyv1.CheckpointSource
	sourcesOmitted bool // more than maxSourceRuns were found
	// drawnPoints are those with which an adaptive sweep begins.
	drawnPoints []string
	// earlier are the jobs that it has compared, the newest first.
	earlier []*earlierJob
	// awaitsDependency says that a job on which the new one depends has yet to produce its results.
	awaitsDependency bool
	// records is set for a map with Map.data that reuses some.
	records *recordReuse
	// runReasons has the tasks that have to run, by reason; nil: nobody asks.
	runReasons map[string]*sharding.Set
}

// Reasons of single tasks.
const (
	reasonNew        = "new"
	reasonFailed     = "failed or interrupted before"
	reasonInProgress = "not done yet by the job that has it"
	reasonRepeated   = "an input changed while it ran"
)

// maxRunReasons bounds PlanJobResponse.run_reasons.
const maxRunReasons = 1000

// explain notes why tasks have to run.
func (p *plan) explain(reason string, first, count uint64) {
	if p.runReasons == nil {
		return
	}
	if p.runReasons[reason] == nil {
		p.runReasons[reason] = new(sharding.Set)
	}
	p.runReasons[reason].AddRange(first, count)
}

func (p *plan) explainAll(reason string, tasks *sharding.Set) {
	for r := range tasks.Ranges() {
		p.explain(reason, r.First, r.Count)
	}
}

// listRunReasons completes the response. Tasks that were not explained get the reasons of the whole plan.
func (p *plan) listRunReasons(now *points.Points) {
	r := p.response
	if r.GetRecords() != nil && len(p.runReasons) == 0 {
		return
	}
	rest := sharding.NewSet(sharding.Run{Count: r.GetTotal()})
	for _, reused := range p.reuse {
		rest.RemoveRange(reused.GetFirst(), reused.GetCount())
	}
	add := func(reason string, tasks *sharding.Set) {
		tasks.Intersect(rest)
		rest.Subtract(tasks)
		for run := range tasks.Ranges() {
			r.RunReasons = append(r.RunReasons, &volleyv1.RunReason{First: now.IndexAt(run.First), Count: run.Count, Reason: reason})
		}
	}
	for _, reason := range slices.Sorted(maps.Keys(p.runReasons)) {
		add(reason, p.runReasons[reason])
	}
	add(cmp.Or(firstReasons(r.GetReasons()), reasonFailed), rest.Clone())
	slices.SortFunc(r.RunReasons, func(a, b *volleyv1.RunReason) int { return cmp.Compare(a.GetFirst(), b.GetFirst()) })
	r.RunReasons = r.RunReasons[:min(len(r.RunReasons), maxRunReasons)]
}

// firstReasons joins as many reasons as fit beside a task.
func firstReasons(reasons []string) string {
	const most = 2
	if len(reasons) > most {
		return fmt.Sprintf("%s; and %d more", strings.Join(reasons[:most], "; "), len(reasons)-most)
	}
	return strings.Join(reasons, "; ")
}

// reuseAll reuses all results of jobs whose index i means the same as in the new job.
func (p *plan) reuseAll(e *earlierWork) {
	for _, d := range e.runs {
		for r := range d.set.Ranges() {
			p.reuse = append(p.reuse, &journalv1.Reuse{First: r.First, Count: r.Count, FromJob: d.job, FromFirst: r.First})
		}
	}
	slices.SortFunc(p.reuse, func(a, b *journalv1.Reuse) int { return cmp.Compare(a.GetFirst(), b.GetFirst()) })
	doing := e.inProgress.Clone()
	doing.Subtract(e.done)
	repeated := e.repeated.Clone()
	repeated.Subtract(e.done)
	repeated.Subtract(doing)
	p.response.Reused, p.response.InProgress = e.done.Len(), doing.Len()
	kept := e.kept.Clone()
	kept.Subtract(e.done)
	kept.Subtract(doing)
	kept.Subtract(repeated)
	p.response.Changed = kept.Len()
	if p.runReasons != nil {
		failed := sharding.NewSet(sharding.Run{Count: p.response.GetTotal()})
		for _, other := range []*sharding.Set{e.done, doing, repeated, kept} {
			failed.Subtract(other)
		}
		p.explainAll(reasonFailed, failed)
		p.explainAll(reasonInProgress, doing)
		p.explainAll(reasonRepeated, repeated)
	}
	p.response.Failed = p.response.GetTotal() - e.done.Len() - doing.Len() - repeated.Len() - kept.Len()
	if p.countRepeated(repeated.Len()); !repeated.Empty() {
		return // their checkpoints also come from the changed inputs
	}
	for _, job := range e.saved {
		p.addCheckpointSource(job, 0, 0, p.response.GetTotal())
	}
}

// countRepeated counts tasks that run again because their inputs changed while they ran.
func (p *plan) countRepeated(n uint64) {
	if n > 0 {
		p.response.Changed += n
		p.response.Reasons = append(p.response.Reasons, fmt.Sprintf("inputs changed before %d of them had ended", n))
	}
}

// reuseOne reuses the result of task fromFirst of an earlier job as that of task first.
func (p *plan) reuseOne(first, job, fromFirst uint64) {
	p.response.Reused++
	p.reuse = appendReuse(p.reuse, first, job, fromFirst)
}

// appendReuse appends one task to a list, or extends the list's last run.
func appendReuse(list []*journalv1.Reuse, first, job, fromFirst uint64) []*journalv1.Reuse {
	if n := len(list); n > 0 {
		l := list[n-1]
		if l.FromJob == job && l.First+l.Count == first && l.FromFirst+l.Count == fromFirst {
			l.Count++
			return list
		}
	}
	return append(list, &journalv1.Reuse{First: first, Count: 1, FromJob: job, FromFirst: fromFirst})
}

// addCheckpointSource lets count tasks from first on continue from checkpoints of an earlier
// job's tasks from fromFirst on, if those have any.
func (p *plan) addCheckpointSource(job, first, fromFirst, count uint64) {
	for _, l := range p.sources[max(0, len(p.sources)-maxSources):] {
		if l.GetJobId() == request.FormatID(job) && l.GetFirst()+l.GetCount() == first && l.GetFromFirst()+l.GetCount() == fromFirst {
			l.Count += count
			return
		}
	}
	if len(p.sources) == maxSourceRuns {
		if !p.sourcesOmitted {
			p.response.Reasons = append(p.response.Reasons, "too many points were reordered: some of them start without their checkpoints")
		}
		p.sourcesOmitted = true
		return
	}
	p.sources = append(p.sources, &volleyv1.CheckpointSource{First: first, Count: count, JobId: request.FormatID(job), FromFirst: fromFirst})
}

// dropFinishedLater counts a point as changed if a job finished it after the
// job whose result would be reused.
func (p *plan) dropFinishedLater(now *comparison, finishedBy map[sharding.ID]uint64) error {
	all, reused := p.reuse, p.response.GetReused()
	p.reuse, p.response.Reused = nil, 0
	for _, r := range all {
		for n := range r.GetCount() {
			id, err := now.Identity(r.GetFirst() + n)
			if err != nil {
				return err
			}
			if finishedBy[id] < r.GetFromJob() {
				p.reuseOne(r.GetFirst()+n, r.GetFromJob(), r.GetFromFirst()+n)
			} else {
				p.explain(fmt.Sprintf("job %d has overwritten its files", finishedBy[id]), r.GetFirst()+n, 1)
			}
		}
	}
	if dropped := reused - p.response.GetReused(); dropped > 0 {
		p.response.Changed += dropped
		p.response.Reasons = append(p.response.Reasons, fmt.Sprintf(now.overwrittenReason(), dropped))
	}
	return nil
}
