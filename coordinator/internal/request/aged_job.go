// SPDX-License-Identifier: Apache-2.0

package request

import (
	"cmp"
	"fmt"
	"time"

	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
)

// keepAdvice takes the flag of the bound that a job has passed.
const keepAdvice = "`volley pin JOB` keeps the next one, or a larger %s"

// explainAgedJob says what has become of the job that a reference means, if that has aged, and is empty otherwise. It
// tells only what everybody may see of a job.
func explainAgedJob(st *state.State, who Caller, reference string) string {
	name := state.JobOfReference(reference)
	number, _, _, isNumber := parseJobID(st, name)
	if !isNumber {
		if len(st.JobsNamed(name)) > 0 { // the rest of the reference is wrong
			return ""
		}
		return describeAgedJob(who, findAgedJobNamed(st, who, name))
	}
	for job := range st.AgedJobs().All() {
		if job.GetId() == number {
			return describeAgedJob(who, job)
		}
	}
	hasExisted := number > 0 && number <= st.LastJob()
	if hasExisted && st.Job(number) == nil && st.AgedJobs().IsFull() {
		return fmt.Sprintf("job %d has aged or was deleted: "+keepAdvice, number, "--keep-age and --keep-jobs")
	}
	return ""
}

// findAgedJobNamed returns the caller's newest job of a name, else anybody's, else nil.
func findAgedJobNamed(st *state.State, who Caller, name string) *journalv1.AgedJob {
	var own, newest *journalv1.AgedJob
	for job := range st.AgedJobs().All() {
		if name == "" || job.GetName() != name {
			continue
		}
		if job.GetId() > newest.GetId() {
			newest = job
		}
		if job.GetId() > own.GetId() && who.ownsJobsOf(job.GetUser()) {
			own = job
		}
	}
	return cmp.Or(own, newest)
}

// describeAgedJob is empty for nil.
func describeAgedJob(who Caller, job *journalv1.AgedJob) string {
	if job == nil {
		return ""
	}
	subject := "job " + FormatID(job.GetId())
	if job.GetName() != "" {
		subject += " (" + job.GetName() + ")"
	}
	if !who.ownsJobsOf(job.GetUser()) {
		subject += " of " + job.GetUser()
	}
	cause := "it had ended too long ago"
	flag := "--keep-age"
	if job.GetBound() == journalv1.AgeingBound_AGEING_BOUND_COUNT {
		cause = "too many jobs had ended"
		flag = "--keep-jobs"
	}
	when := time.UnixMilli(job.GetAgedAt()).UTC().Format("2006-01-02 15:04 MST")
	return fmt.Sprintf("%s has aged and was deleted on %s, because %s: "+keepAdvice, subject, when, cause, flag)
}
