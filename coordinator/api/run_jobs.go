// SPDX-License-Identifier: Apache-2.0

package api

import (
	"cmp"
	"slices"

	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/job/bill"
	"github.com/volley-batch/volley/internal/job/provenance"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// These bound the searches for the jobs that tasks have submitted, which hold up the engine.
const (
	maxLaterNamesakes = 8
	maxJobsDuringRun  = 10_000
)

// outerJobOf returns the outermost job whose task has led to j, or else j.
func outerJobOf(st *state.State, j *state.Job) *state.Job {
	return cmp.Or(st.Job(request.HomeOfJob(st, j).OuterJob), j)
}

// runOf returns the flow or job that a job works for, as a step or because a task has submitted it. Any other job works for itself.
func runOf(st *state.State, j *state.Job) *state.Job {
	outer := outerJobOf(st, j)
	return cmp.Or(st.Job(outer.Spec.GetStepOf().GetJob()), outer)
}

// findSuccessor returns Job.successor.
func findSuccessor(st *state.State, j *state.Job) *volleyv1.Successor {
	if j.State() != volleyv1.JobState_JOB_STATE_FAILED {
		return nil
	}
	run := runOf(st, j)
	last := st.Job(state.LastAttempt(st, run.ID))
	isKept := outerJobOf(st, j).State() == volleyv1.JobState_JOB_STATE_SUCCEEDED // a repair does not repeat such a step
	if last == nil || last.ID == run.ID || isKept {
		last = findResubmission(st, j, run)
	}
	if last == nil {
		return nil
	}
	return &volleyv1.Successor{JobId: last.IDString(), State: last.State()}
}

// findResubmission returns the job that a later attempt of a task has submitted in place of j, or nil.
func findResubmission(st *state.State, j, run *state.Job) (last *state.Job) {
	if run.ID == j.ID || !provenance.IsInTaskFolder(j.Spec.GetSubmitDir()) {
		return nil
	}
	named := st.JobsNamed(j.Name())
	next, _ := slices.BinarySearch(named, j.ID+1)
	for _, id := range named[next:min(len(named), next+maxLaterNamesakes)] {
		later := st.Job(id)
		if provenance.AreAttemptsOfOneTask(j.Spec.GetSubmitDir(), later.Spec.GetSubmitDir()) && runOf(st, later).ID == run.ID {
			last = later
		}
	}
	return last
}

// billOfRun returns ScheduleRunDetail.bill.
func billOfRun(st *state.State, who request.Caller, run *volleyv1.ScheduleRun) *volleyv1.Bill {
	var bills []*volleyv1.Bill
	for _, id := range append(slices.Clone(run.GetEarlierJobs()), run.GetJob()) {
		for _, j := range withJobsOfTasks(st, st.Job(id)) {
			if total := j.Proto().GetBill().GetTotal(); total != nil && who.AccessTo(st, j) >= request.ReadJob {
				bills = append(bills, total)
			}
		}
	}
	if len(bills) == 0 {
		return nil
	}
	return bill.Sum(bills...)
}

// withJobsOfTasks returns a run, which may be nil, and the jobs that its tasks have submitted. It leaves out steps and
// other parts, whose bills are in those of their wholes.
func withJobsOfTasks(st *state.State, run *state.Job) []*state.Job {
	if run == nil {
		return nil
	}
	jobs := []*state.Job{run}
	for id := run.ID + 1; id <= min(st.LastJob(), run.ID+maxJobsDuringRun); id++ {
		switch j := st.Job(id); {
		case j == nil, j.Spec.GetStepOf() != nil:
		case run.Terminal() && j.Created > run.Stopped:
			return jobs
		case j.User == run.User && !state.IsPartOfJob(st, j) && runOf(st, j).ID == run.ID:
			jobs = append(jobs, j)
		}
	}
	return jobs
}
