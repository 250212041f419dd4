// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/cmd/internal/submit"
	"github.com/volley-batch/volley/internal/job/fields"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// mayTakeOver reports whether the job of a killed run may still have tasks on the machines of a pool, and runs them as
// spec asks. Whether it does the same work, and has the same values of secrets, is for the plan to say.
func mayTakeOver(r *runner, earlier *volleyv1.JobDetail, spec *volleyv1.JobSpec) bool {
	job := earlier.GetJob()
	hasTasks := !job.GetCancelled() && job.GetCounts().GetRunning()+job.GetCounts().GetStarting() > 0
	return hasTasks && namesPool(spec) && hasSameSettings(r, job, fields.DifferingSettings(earlier.GetSpec(), spec))
}

func namesPool(spec *volleyv1.JobSpec) bool {
	return spec.GetPlacement().GetPool() != "" ||
		slices.ContainsFunc(spec.GetFlow().GetSteps(), func(step *volleyv1.FlowStep) bool { return namesPool(step.GetSpec()) })
}

// hasSameSettings tells the user of the settings that keep this run from taking a job over, if there are any.
func hasSameSettings(r *runner, job *volleyv1.Job, differing []string) bool {
	if len(differing) > 0 {
		fmt.Fprintf(r.messages, "the running tasks of job %s cannot be taken over, because these settings differ: %s\n", job.GetId(), render.Clean(strings.Join(differing, ", ")))
	}
	return len(differing) == 0
}

// supersedeJob terminates the job of a killed run.
func supersedeJob(ctx context.Context, r *runner, c *client.Client, job *volleyv1.Job) error {
	fmt.Fprintf(r.messages, "job %s of the same name had not ended, %s: this run resumes from there\n", job.Id, doneText(job))
	if err := c.Terminate(ctx, job.Id, reasonSuperseded); client.Kind(err) != client.Refused {
		return err
	}
	return nil
}

// takeOverOrSupersede makes r.abandoned the run's own job if it does the same work with the same settings, and ends it otherwise.
func takeOverOrSupersede(ctx context.Context, r *runner, submitter *submit.Submitter) error {
	job := r.abandoned
	if job == nil {
		return nil
	}
	// An error may be about the table that the job still writes. The submit reports any other.
	plan, err := submitter.Plan(ctx, r.job)
	isSameWork := err == nil && plan.GetSameWork() && plan.GetLiveJobId() == job.Id
	if isSameWork && hasSameSettings(r, job, plan.GetDifferingSettings()) {
		r.ownJobID = job.Id
		r.sessionOptions.ownJobs.Add(job.Id)
		return nil
	}
	if err := supersedeJob(ctx, r, r.session.Client, job); err != nil {
		return err
	}
	_ = awaitStoppingRuns(ctx, r.session.Client, job.GetName()) // what its hosts report later runs again
	r.job.NoteTableChanged()
	return nil
}
