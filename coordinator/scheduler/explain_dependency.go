// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"fmt"
	"slices"
	"strings"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/text/why"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// failedDependency is a job, or one of its tasks, that has failed and that another one waited for.
type failedDependency struct {
	job  *state.Job
	task *uint64
}

// ref is the dependency as commands take it.
func (d failedDependency) ref() string {
	if d.task != nil && d.job.Array {
		return fmt.Sprintf("%s:%d", d.job.IDString(), *d.task)
	}
	return d.job.IDString()
}

func (d failedDependency) String() string {
	if d.task != nil && d.job.Array {
		return fmt.Sprintf("task %s (%s)", d.ref(), d.job.Name())
	}
	return fmt.Sprintf("job %s (%s)", d.ref(), d.job.Name())
}

// explainFailedDependency replaces the explanation of a job or task that has failed only because of what
// it depends on. It names that, and the first failure of a chain.
func explainFailedDependency(s *state.State, j *state.Job, task *uint64, what string, r *volleyv1.ExplainJobResponse) {
	if r.GetState() != volleyv1.JobState_JOB_STATE_FAILED || !j.FailedByDependency(task) {
		return
	}
	rerun := fmt.Sprintf("`volley rerun %s --failed`", j.IDString())
	failed := failedDependencies(s, j, task)
	if len(failed) == 0 {
		r.Reason = what + " has failed: " + why.Plain(why.Dependency) + ", and was run again or deleted since"
		r.Remedy = fmt.Sprintf("`volley show %s` lists what it depends on; when that has succeeded, run it with %s", j.IDString(), rerun)
		return
	}
	names := make([]string, len(failed))
	for i, d := range failed {
		names[i] = d.String()
	}
	r.Reason = fmt.Sprintf("%s has failed: it depends on %s, which %s failed", what, strings.Join(names, " and "), verb(uint64(len(names)), "has", "have"))
	cause := failed[0]
	for cause.job.FailedByDependency(cause.task) { // each step leads to an older job, or to an earlier task
		before := failedDependencies(s, cause.job, cause.task)
		if len(before) == 0 {
			break
		}
		cause = before[0]
	}
	if cause != failed[0] {
		r.Reason += " because of " + cause.String()
	}
	if other := failed[0].job; j.IsDeferred() && other.Counts().GetSucceeded()+other.RecordCounts().GetDone() > 0 {
		r.Reason += fmt.Sprintf("; `dependsOn: {job: %s, type: ENDED}` goes on with what has succeeded there", other.Name())
	}
	r.Remedy = fmt.Sprintf("see `volley why %s`; then submit the jobs again, or repeat them unchanged, this one last: %s", cause.ref(), rerun)
	if cause.job == j {
		r.Remedy = fmt.Sprintf("see `volley why %s`; then %s, or repeat the failed tasks with %s", cause.ref(), fixAdvice(j), rerun)
	}
}

// failedDependencies lists what a job, or one of its tasks, depends on and is failed now.
func failedDependencies(s *state.State, j *state.Job, task *uint64) (list []failedDependency) {
	for n, d := range j.Depends() {
		dep := failedDependency{s.Job(d.GetJob()), d.Index}
		switch {
		case d.GetJob() == 0 && task != nil:
			first, ok := j.BeforeFailedSequence(*task)
			if !ok {
				continue
			}
			dep = failedDependency{j, &first}
		case dep.job == nil || j.Satisfied(n) || d.GetAnyOutcome():
			continue
		case d.GetType() == volleyv1.DependencyType_DEPENDENCY_TYPE_N_TO_N:
			dep.task = task
		}
		failed := dep.job.Counts().GetFailed() > 0 || dep.job.State() == volleyv1.JobState_JOB_STATE_FAILED
		if dep.task != nil {
			failed = dep.job.TaskState(s, *dep.task) == volleyv1.JobState_JOB_STATE_FAILED
		}
		if failed && !slices.ContainsFunc(list, func(other failedDependency) bool { return other.ref() == dep.ref() }) {
			list = append(list, dep)
		}
	}
	return list
}
