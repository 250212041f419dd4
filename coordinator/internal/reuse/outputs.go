// SPDX-License-Identifier: Apache-2.0

package reuse

import (
	"fmt"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/volley-batch/volley/internal/job/provenance"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// outputCase is a watched path of the new job.
type outputCase struct {
	path    *volleyv1.WatchedPath
	earlier []*Job
	// last is the newest job that has found files there, or nil. since are that job and the newer ones.
	last  *Job
	since []*Job
}

// outputRules say whether a watched path is an output, which never counts.
var outputRules = Rules[outputCase, bool]{
	// reuse.watch names it, or it is a program.
	{"always-an-input", func(c outputCase) bool { return c.path.GetAlwaysInput() }, false},
	// It got its first files while a job or a dependent ran, and no job has found those there since.
	{"made-by-a-job", outputCase.isNewlyMade, true},
	// No job has made it, or the last job that has found files there took them for the user's.
	{"not-made-by-a-job", func(c outputCase) bool { return c.last == nil || !c.last.hasOutput(c.path.GetPath()) }, false},
	// What one run has made, such as a download, is an input of the next that leaves it as it is.
	{"left-as-it-was", outputCase.isLeftAsItWas, false},
	// The last job that has found files there has decided already.
	{"still-an-output", nil, true},
}

func (c outputCase) isNewlyMade() bool {
	if c.last != nil && c.path.GetCreatedAt() <= c.last.Stopped {
		return false
	}
	return slices.ContainsFunc(c.earlier, func(j *Job) bool { return j.hasMade(c.path) || j.dependentHasMade(c.path) })
}

func (c outputCase) isLeftAsItWas() bool {
	w := c.path
	hasRunAllTasks := c.last.Succeeded && !c.last.Reuses
	isUntouched := len(w.GetDigest()) > 0 && !isNewsTo(c.last, w)
	if !hasRunAllTasks || !isUntouched || len(w.GetTasks()) > 0 {
		return false
	}
	return !anyMayHaveWritten(c.since, w) && !anyDependentHasWritten(c.earlier, w)
}

// FindOutputs returns the watched paths of a new job that earlier jobs or their dependents have made. earlier are those of
// its name and project, the newest first.
func FindOutputs(now *Job, earlier []*Job) (outputs []string) {
	relateJobs(now, earlier)
	ofSameCopy := slices.DeleteFunc(slices.Clone(earlier), func(j *Job) bool { return provenance.InDifferentCopies(j.Spec, now.Spec) })
	for _, w := range now.Spec.GetProvenance().GetWatched() {
		c := outputCase{path: now.withoutLitter(w), earlier: ofSameCopy}
		if filepath.IsAbs(w.GetPath()) {
			c.earlier = earlier
		}
		if i := slices.IndexFunc(c.earlier, func(j *Job) bool {
			return j.Spec.GetProvenance() != nil && len(j.recordedPath(w.GetPath()).GetDigest()) > 0
		}); i >= 0 {
			c.last = c.earlier[i]
			c.since = c.earlier[:i+1]
		}
		if decide(now, outputRules, c) {
			outputs = append(outputs, w.GetPath())
		}
	}
	return outputs
}

// OutputHints names the first output that has changed while no job ran, or is taken for one by its time alone.
// Neither runs a task again, which the user may expect.
func OutputHints(now *Job, earlier []*Job) []*volleyv1.Finding {
	relateJobs(now, earlier)
	for _, path := range now.Spec.GetProvenance().GetOutputs() {
		switch w := now.recordedPath(path); {
		case len(w.GetDigest()) == 0 || !isNewsTo(earlier[0], w) || anyDependentHasWritten(earlier, w):
		case !slices.ContainsFunc(earlier, func(j *Job) bool { return j.wasRunning(w.GetChangedAt()) }):
			return finding.Append(nil, watchHint(w, "counts as an output of this job, so its change runs no task again"))
		case !w.GetMayWrite() && w.FileSize == nil && !slices.Contains(earlier[0].Spec.GetProvenance().GetOutputs(), path):
			return finding.Append(nil, watchHint(w, "got its first files while the job ran, and counts as its output"))
		}
	}
	return nil
}

// goneOutputRules say whether tasks run again for an output that has no files any more.
var goneOutputRules = Rules[*pathCase, bool]{
	// Volley restores what it keeps: the files in copies of the project, and those that the job has chosen.
	{"gone-but-kept", (*pathCase).isKeptByVolley, false},
	// A later step, or whoever takes the results of a schedule, may remove the files when it has used them.
	{"gone-from-recurring-work", func(c *pathCase) bool { return isStepOrScheduled(c.now.Spec) }, false},
	// reuse.ignore says so.
	{"gone-and-ignored", func(c *pathCase) bool { return provenance.Ignores(c.now.Spec.GetProvenance().GetIgnore(), c.name) }, false},
	// Tasks may remove their own scratch files, so only those count that were seen at this job's submit or a later one.
	{"gone-since-job", (*pathCase).wasSeenSinceJob, true},
	// The job has already run without them.
	{"gone-before-job", nil, false},
}

func (c *pathCase) isKeptByVolley() bool {
	spec := c.now.Spec
	isInCopy := spec.GetWorkdir() == "" && !filepath.IsAbs(c.name)
	hasChosen := spec.GetOutputs() != nil || spec.GetResults() != nil
	return isInCopy || hasChosen || c.now.hasDeliveredTo(c.name)
}

func isStepOrScheduled(spec *volleyv1.JobSpec) bool {
	return spec.GetStepOf() != nil || spec.GetFiring() != nil || spec.GetRunLink() != nil
}

// wasSeenSinceJob is false for files that a dependent has made, which no task of the job would write again.
func (c *pathCase) wasSeenSinceJob() bool {
	earlier := c.comparer.earlier
	i := slices.IndexFunc(earlier, func(j *Job) bool { return len(j.recordedPath(c.name).GetDigest()) > 0 })
	if i < 0 || earlier[i].ID < c.job.ID {
		return false
	}
	seen := earlier[i].recordedPath(c.name)
	return !slices.ContainsFunc(earlier, func(j *Job) bool { return j.dependentHasMade(seen) })
}

// compareGoneOutputs adds the outputs that only another run can bring back.
func compareGoneOutputs(p *pair, v *Verdict) {
	for _, name := range p.now.Spec.GetProvenance().GetOutputs() {
		c := newPathCase(p, name)
		isGone := c.was != nil && len(c.is.GetDigest()) == 0
		if !isGone || !p.job.HasResults || !decide(p.now, goneOutputRules, c) {
			continue
		}
		reason := name + ", which the job has written, is gone"
		if tasks := c.namingTasks(); tasks != nil {
			v.Stale = append(v.Stale, StaleTasks{Tasks: tasks, Reason: reason})
		} else {
			v.Changes = append(v.Changes, reason)
		}
	}
}

// markOverwritten notes which jobs have written the outputs last. What only one task names has then lost
// the results of older jobs, if it is a file or named for that task alone.
func markOverwritten(now *Job, earlier []*Job, verdicts []Verdict) {
	for _, w := range now.Spec.GetProvenance().GetWatched() {
		isWritten := now.hasOutput(w.GetPath()) || w.GetMayWrite()
		if len(w.GetDigest()) == 0 || !isWritten {
			continue
		}
		last := slices.IndexFunc(earlier, func(j *Job) bool {
			return j.mayHaveWritten(w.GetPath(), w.GetChangedAt()) && j.recordedPath(w.GetPath()) != nil
		})
		if last < 0 {
			continue
		}
		verdicts[last].WroteOutputs = true
		tasks, _ := sharding.ParsePacked(w.GetTasks()) // checked at the submit
		if now.Size == 1 && w.FileSize != nil && now.Spec.GetSpace().GetMap() == nil {
			tasks.Add(0)
		}
		for i := last + 1; i < len(earlier) && tasks.Len() == 1; i++ {
			if v := &verdicts[i]; v.Same && !v.Accepted {
				v.Stale = append(slices.Clip(v.Stale), StaleTasks{Tasks: tasks, Reason: fmt.Sprintf("job %d has overwritten %s", earlier[last].ID, w.GetPath())})
			}
		}
	}
}

// isNewsTo reports whether a path has changed since the submit of a job.
func isNewsTo(j *Job, w *volleyv1.WatchedPath) bool {
	return !slices.Equal(j.recordedPath(w.GetPath()).GetDigest(), w.GetDigest())
}

func anyMayHaveWritten(jobs []*Job, w *volleyv1.WatchedPath) bool {
	return slices.ContainsFunc(jobs, func(j *Job) bool { return j.mayHaveWritten(w.GetPath(), w.GetChangedAt()) })
}

func anyDependentHasWritten(jobs []*Job, w *volleyv1.WatchedPath) bool {
	return slices.ContainsFunc(jobs, func(j *Job) bool { return j.dependentHasWritten(w) }) || len(jobs) > 0 && jobs[0].otherStepHasWritten(w)
}

// warnOfPath returns a finding whose remedy names the path under the key `reuse`.
func warnOfPath(kind *finding.Kind, path, what string) *volleyv1.Finding {
	return kind.New(path, path+" "+what, "quoted_path", strconv.Quote(path))
}

func watchHint(w *volleyv1.WatchedPath, what string) *volleyv1.Finding {
	return warnOfPath(finding.CountsAsOutput, w.GetPath(), what)
}

// describeOwnWriting continues the reason for a path that has changed while the job ran. If the job has done that
// itself, each run repeats all tasks.
func describeOwnWriting(w *volleyv1.WatchedPath) string {
	return ", while it ran (if the job writes " + filepath.Join(w.GetPath(), w.GetChangedEntry()) + ", name that in reuse.ignore)"
}
