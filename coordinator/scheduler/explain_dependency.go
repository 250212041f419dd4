// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"cmp"
	"fmt"
	"slices"
	"sort"
	"strings"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/text/why"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// dependency is a job, or one of its tasks, that another one depends on.
type dependency struct {
	job  *state.Job
	task *uint64
}

// ref is the dependency as commands take it.
func (d dependency) ref() string {
	if d.task != nil && d.job.Array {
		return fmt.Sprintf("%s:%d", d.job.IDString(), d.job.IndexAt(*d.task))
	}
	return d.job.IDString()
}

func (d dependency) String() string {
	if d.task != nil && d.job.Array {
		return fmt.Sprintf("task %s (%s)", d.ref(), d.job.Name())
	}
	return fmt.Sprintf("job %s (%s)", d.ref(), d.job.Name())
}

func (d dependency) hasEnded(s *state.State) bool {
	if d.task == nil {
		return d.job.Terminal()
	}
	taskState := d.job.TaskState(s, *d.task)
	return taskState == volleyv1.JobState_JOB_STATE_SUCCEEDED || taskState == volleyv1.JobState_JOB_STATE_FAILED
}

// maxNamedDependencies is how many of the jobs that a batch script waits for an explanation names. It may have thousands.
const maxNamedDependencies = 5

// describeAwaitedEvent says what a dependency of the type FAILED or STARTED waits for.
func describeAwaitedEvent(s *state.State, d dependency, kind volleyv1.DependencyType) string {
	now := d.job.State()
	if d.task != nil {
		now = d.job.TaskState(s, *d.task)
	}
	event := "the start of"
	switch {
	case kind == volleyv1.DependencyType_DEPENDENCY_TYPE_FAILED:
		event = "the failure of"
	case d.task == nil && d.job.Array:
		event = "the start of all tasks of"
	}
	return fmt.Sprintf("%s %s, which is %s", event, d, stateName(now))
}

// findUnwantedSuccess returns what has succeeded although the job waits for its failure. false: nothing has.
func findUnwantedSuccess(s *state.State, j *state.Job) (dependency, bool) {
	for n, d := range j.Depends() {
		dep := dependency{s.Job(d.GetJob()), d.Index}
		isAwaited := d.GetType() == volleyv1.DependencyType_DEPENDENCY_TYPE_FAILED && dep.job != nil && !j.Satisfied(n)
		if isAwaited && dep.hasEnded(s) && !dep.job.Satisfies(d) {
			return dep, true
		}
	}
	return dependency{}, false
}

// explainFailedDependency replaces the explanation of a job or task that has failed only because of what
// it depends on. It names that, and the first failure of a chain.
func explainFailedDependency(s *state.State, j *state.Job, task *uint64, what string, r *volleyv1.ExplainJobResponse) {
	if r.GetState() != volleyv1.JobState_JOB_STATE_FAILED || !j.FailedByDependency(task) {
		return
	}
	if dep, found := findUnwantedSuccess(s, j); found {
		r.Reason = fmt.Sprintf("%s has not run: it waits for the failure of %s, which has succeeded", what, dep)
		r.Remedy = "nothing is wrong if it is only meant for that failure"
		return
	}
	rerun := fmt.Sprintf("`volley rerun %s --failed`", rerunTarget(j))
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
	if last := state.LastAttempt(s, failed[0].job.ID); last != failed[0].job.ID && j.Spec.GetFiring() != nil && !state.IsPartOfJob(s, j) {
		r.Remedy = fmt.Sprintf("job %d has continued job %d: `volley rerun %d --newest` depends on that job instead", last, failed[0].job.ID, j.ID)
	}
	if cause.job == j {
		r.Remedy = fmt.Sprintf("see `volley why %s`; then %s, or repeat the failed tasks with %s", cause.ref(), fixAdvice(j.Spec, nil), rerun)
	}
}

// failedDependencies lists what a job, or one of its tasks, depends on and is failed now.
func failedDependencies(s *state.State, j *state.Job, task *uint64) (list []dependency) {
	for n, d := range j.Depends() {
		dep := dependency{s.Job(d.GetJob()), d.Index}
		switch {
		case d.GetJob() == 0 && task != nil:
			first, ok := j.BeforeFailedSequence(*task)
			if !ok {
				continue
			}
			dep = dependency{j, &first}
		case d.GetHasNewerType():
			continue
		case dep.job == nil || j.Satisfied(n) || d.GetAnyOutcome():
			continue
		case d.GetType() == volleyv1.DependencyType_DEPENDENCY_TYPE_N_TO_N:
			dep.task = task
		}
		failed := dep.job.Counts().GetFailed() > 0 || dep.job.State() == volleyv1.JobState_JOB_STATE_FAILED
		if dep.task != nil {
			failed = dep.job.TaskState(s, *dep.task) == volleyv1.JobState_JOB_STATE_FAILED
		}
		if failed && !slices.ContainsFunc(list, func(other dependency) bool { return other.ref() == dep.ref() }) {
			list = append(list, dep)
		}
	}
	return list
}

// BlockingDependency returns the job, or the task of it, for which a job or task waits or because of which it has
// failed. Of several it returns the first by CompareBlockers. The job is nil if there is none.
func BlockingDependency(s *state.State, j *state.Job, task *uint64) (*state.Job, *uint64) {
	var blockers []dependency
	switch c := j.Counts(); {
	case j.IsKeptWaiting():
	case task != nil && j.TaskState(s, *task) == volleyv1.JobState_JOB_STATE_PENDING,
		task == nil && !j.Terminal() && c.Runnable+c.Starting+c.Running == 0:
		blockers = awaitedDependencies(s, j, task)
	case j.FailedByDependency(task) && (task != nil || j.Terminal()):
		blockers = failedDependencies(s, j, task)
	}
	if len(blockers) == 0 {
		return nil, nil
	}
	first := slices.MinFunc(blockers, func(a, b dependency) int { return CompareBlockers(a.job, b.job) })
	return first.job, first.task
}

// CompareBlockers puts first the job that needs attention most: the earliest failure, then one that waits to start, then
// one that waits for others. One that runs will end by itself.
func CompareBlockers(a, b *state.Job) int {
	rising := []volleyv1.JobState{volleyv1.JobState_JOB_STATE_PENDING, volleyv1.JobState_JOB_STATE_RUNNABLE, volleyv1.JobState_JOB_STATE_FAILED}
	return cmp.Or(slices.Index(rising, b.State())-slices.Index(rising, a.State()), cmp.Compare(a.Stopped, b.Stopped))
}

// awaitedDependencies lists what a job, or one of its tasks, depends on and has not ended.
func awaitedDependencies(s *state.State, j *state.Job, task *uint64) (list []dependency) {
	for n, d := range j.Depends() {
		dep := dependency{s.Job(d.GetJob()), d.Index}
		switch {
		case d.GetJob() == 0 && task != nil:
			// SEQUENTIAL tasks end in order, and there may be 10^8 before this one.
			head := uint64(sort.Search(int(*task), func(i int) bool { return !dependency{j, new(uint64(i))}.hasEnded(s) }))
			if head == *task {
				continue
			}
			dep = dependency{j, &head}
		case dep.job == nil || j.Satisfied(n):
			continue
		case d.GetType() == volleyv1.DependencyType_DEPENDENCY_TYPE_N_TO_N:
			dep.task = task
		}
		if !dep.hasEnded(s) {
			list = append(list, dep)
		}
	}
	return list
}
