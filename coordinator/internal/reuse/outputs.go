// SPDX-License-Identifier: Apache-2.0

package reuse

import (
	"fmt"
	"slices"
	"strconv"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// FindOutputs returns the watched paths of a new job that earlier jobs or their dependents have made. earlier are those of
// its name and project, the newest first.
func FindOutputs(now *Job, earlier []*Job) (outputs []string) {
	known := map[*Job]map[string]bool{} // the outputs that a job knew of
	for _, w := range now.Spec.GetProvenance().GetWatched() {
		if w.GetAlwaysInput() {
			continue
		}
		path, exists := w.GetPath(), len(w.GetDigest()) > 0
		isOutput := slices.ContainsFunc(earlier, func(j *Job) bool { return j.hasMade(w) || j.dependentHasMade(w) })
		if i := slices.IndexFunc(earlier, func(j *Job) bool {
			return len(j.recordedPaths()[path].GetDigest()) > 0 && j.Spec.GetProvenance() != nil
		}); i >= 0 {
			// The last job that has found files there has decided already, unless they were made again since.
			last := earlier[i]
			if known[last] == nil {
				known[last] = setOf(last.Spec.GetProvenance().GetOutputs())
			}
			// What one run has made, such as a download, is an input of the next that leaves it as it is.
			leftAsItWas := exists && last.Succeeded && !last.Reuses && len(w.GetTasks()) == 0 && !isNewsTo(last, w) &&
				!anyMayHaveWritten(earlier[:i+1], w) && !anyDependentHasWritten(earlier, w)
			isOutput = isOutput && w.GetCreatedAt() > last.Stopped || known[last][path] && !leftAsItWas
		}
		if isOutput {
			outputs = append(outputs, path)
		}
	}
	return outputs
}

func setOf(names []string) map[string]bool {
	set := make(map[string]bool, len(names))
	for _, name := range names {
		set[name] = true
	}
	return set
}

// OutputHints names the first output that is gone, and the first that has changed while no job ran, or is
// taken for one by its time alone. None of that runs a task again, which the user may expect.
func OutputHints(now *Job, earlier []*Job) (hints []string) {
	var gone, changed bool
	for _, path := range now.Spec.GetProvenance().GetOutputs() {
		switch w := now.recordedPaths()[path]; {
		case len(w.GetDigest()) == 0:
			if !gone {
				hints = append(hints, path+", which this job has written, is gone: --fresh runs the job again")
			}
			gone = true
		case changed || !isNewsTo(earlier[0], w) || anyDependentHasWritten(earlier, w):
		case !slices.ContainsFunc(earlier, func(j *Job) bool { return j.wasRunning(w.GetChangedAt()) }):
			hints, changed = append(hints, watchHint(w, "counts as an output of this job, so its change runs no task again")), true
		case !w.GetMayWrite() && w.FileSize == nil && !slices.Contains(earlier[0].Spec.GetProvenance().GetOutputs(), path):
			hints, changed = append(hints, watchHint(w, "got its first files while the job ran, and counts as its output")), true
		}
	}
	return hints
}

// markOverwritten notes which jobs have written the outputs last. What only one task names has then lost
// the results of older jobs, if it is a file or named for that task alone.
func markOverwritten(now *Job, earlier []*Job, verdicts []Verdict) {
	outputs := setOf(now.Spec.GetProvenance().GetOutputs())
	for _, w := range now.Spec.GetProvenance().GetWatched() {
		if len(w.GetDigest()) == 0 || !outputs[w.GetPath()] && !w.GetMayWrite() {
			continue
		}
		last := slices.IndexFunc(earlier, func(j *Job) bool {
			return j.recordedPaths()[w.GetPath()] != nil && j.mayHaveWritten(w.GetPath(), w.GetChangedAt())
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
				v.Stale = append(slices.Clip(v.Stale), StaleTasks{tasks, fmt.Sprintf("job %d has overwritten %s", earlier[last].ID, w.GetPath())})
			}
		}
	}
}

// isNewsTo reports whether a path has changed since the submit of a job.
func isNewsTo(j *Job, w *volleyv1.WatchedPath) bool {
	return !slices.Equal(j.recordedPaths()[w.GetPath()].GetDigest(), w.GetDigest())
}

func anyMayHaveWritten(jobs []*Job, w *volleyv1.WatchedPath) bool {
	return slices.ContainsFunc(jobs, func(j *Job) bool { return j.mayHaveWritten(w.GetPath(), w.GetChangedAt()) })
}

func anyDependentHasWritten(jobs []*Job, w *volleyv1.WatchedPath) bool {
	return slices.ContainsFunc(jobs, func(j *Job) bool { return j.dependentHasWritten(w) }) || len(jobs) > 0 && jobs[0].otherStepHasWritten(w)
}

func watchHint(w *volleyv1.WatchedPath, what string) string {
	return fmt.Sprintf("%s %s; if tasks read it, add `reuse: {watch: [%s]}`", w.GetPath(), what, strconv.Quote(w.GetPath()))
}

func ignoreHint(w *volleyv1.WatchedPath, job uint64) string {
	path := w.GetPath()
	if w.GetChangedEntry() != "" {
		path += "/" + w.GetChangedEntry()
	}
	return fmt.Sprintf("%s changed while job %d ran; if the job itself writes it, add `reuse: {ignore: [%s]}`", path, job, strconv.Quote(path))
}
