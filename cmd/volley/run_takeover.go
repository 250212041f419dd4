// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/cmd/internal/submit"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// mayTakeOver reports whether the job of a killed run may still have tasks on the machines of a pool, and runs them as
// spec asks. Whether it does the same work is for the plan to say.
func mayTakeOver(earlier *volleyv1.JobDetail, spec *volleyv1.JobSpec) bool {
	job := earlier.GetJob()
	return !job.GetCancelled() && job.GetCounts().GetRunning()+job.GetCounts().GetStarting() > 0 &&
		namesPool(spec) && proto.Equal(runSettings(earlier.GetSpec()), runSettings(spec))
}

func namesPool(spec *volleyv1.JobSpec) bool {
	return spec.GetPlacement().GetPool() != "" ||
		slices.ContainsFunc(spec.GetFlow().GetSteps(), func(step *volleyv1.FlowStep) bool { return namesPool(step.GetSpec()) })
}

// runSettings returns what a user may change about a job without making it other work.
func runSettings(spec *volleyv1.JobSpec) *volleyv1.JobSpec {
	settings := &volleyv1.JobSpec{
		Placement: spec.GetPlacement(), Resources: spec.GetResources(), Concurrency: spec.GetConcurrency(), Retry: spec.GetRetry(),
		TimeoutMs: spec.GetTimeoutMs(), MaxFailures: spec.GetMaxFailures(), Limits: spec.GetLimits(), Flow: &volleyv1.Flow{},
	}
	for _, step := range spec.GetFlow().GetSteps() {
		settings.Flow.Steps = append(settings.Flow.Steps, &volleyv1.FlowStep{Spec: runSettings(step.GetSpec())})
	}
	return settings
}

// supersedeJob terminates the job of a killed run.
func supersedeJob(ctx context.Context, r *runner, c *client.Client, job *volleyv1.Job) error {
	fmt.Fprintf(r.messages, "job %s of the same name had not ended, %s: this run resumes from there\n", job.Id, doneText(job))
	if err := c.Terminate(ctx, job.Id, reasonSuperseded); client.Kind(err) != client.Refused {
		return err
	}
	return nil
}

// takeOverOrSupersede makes r.abandoned the run's own job if it does the same work, and ends it otherwise.
func takeOverOrSupersede(ctx context.Context, r *runner, submitter *submit.Submitter) error {
	job := r.abandoned
	if job == nil {
		return nil
	}
	// An error may be about the table that the job still writes. The submit reports any other.
	if plan, err := submitter.Plan(ctx, r.job); err == nil && plan.GetSameWork() && plan.GetLiveJobId() == job.Id {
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
