// SPDX-License-Identifier: Apache-2.0

package launch

import (
	"context"
	"fmt"
	"strings"

	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/cmd/internal/folder"
	"github.com/volley-batch/volley/cmd/internal/submit"
	"github.com/volley-batch/volley/internal/job/provenance"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// runningWork is what unfinished jobs do already of a job that is about to be submitted.
type runningWork struct {
	// plan has the action Join if its LiveJob does all of it.
	plan   *Plan
	reuses bool
	// needsOwnJob says that the submit has an idempotency key, or may wait for a job that the same command submits.
	needsOwnJob bool
}

// decideOnJoining says whether the submit joins the live job. If not, the warning names the work that will run twice, if any.
func (w runningWork) decideOnJoining() (joins bool, warning *volleyv1.Finding) {
	p := w.plan
	twice := finding.WorkRunsTwice
	same := "job " + p.LiveJob + " is already doing this work, which now runs twice"
	switch {
	case p.Action == Repair, p.Action == Submit && p.InProgress == 0:
		return false, nil
	case p.Action == Submit:
		return false, twice.New(p.LiveJob, fmt.Sprintf("job %s of the same name has not ended, and part of this work (%d of %d) now runs twice", p.LiveJob, p.InProgress, p.Total))
	case !w.reuses:
		return false, twice.NewWithRemedy(p.LiveJob, same, twice.Remedy+", and with --reuse a job file joins the running job and adds its hosts to it")
	case len(p.IgnoredSettings) > 0:
		return false, twice.New(p.LiveJob, same+", since these settings differ: "+strings.Join(p.IgnoredSettings, ", "))
	case w.needsOwnJob:
		return false, twice.New(p.LiveJob, same+", since --key or `dependsOn` asks for a job of its own")
	}
	return true, nil
}

// findLiveJobOfName returns the user's newest unfinished job of a name, or nil. The submit reports a lasting error.
func findLiveJobOfName(ctx context.Context, c *client.Client, name string) *volleyv1.Job {
	const pageSize = 4
	for job, err := range c.List(ctx, &volleyv1.ListJobsRequest{Name: name, Mine: true, States: folder.UnfinishedStates, PageSize: pageSize}) {
		if err != nil {
			return nil
		}
		if !job.GetCancelled() && !job.GetTerminated() {
			return job
		}
	}
	return nil
}

// refuseTrialBesideRun keeps a trial from taking the table of a job that is still writing it.
func refuseTrialBesideRun(ctx context.Context, c *client.Client, spec *volleyv1.JobSpec) error {
	if !spec.GetResults().GetIsTrial() {
		return nil
	}
	live := findLiveJobOfName(ctx, c, spec.GetName())
	if live == nil {
		return nil
	}
	d, err := c.Job(ctx, client.Ref{ID: live.GetId()})
	if table := d.GetSpec().GetResults(); err != nil || table.GetIsTrial() || table.GetTo() != spec.GetResults().GetTo() {
		return err
	}
	return &client.Error{Kind: client.Refused, Msg: "job " + live.GetId() + " is still writing this table: wait for it, or try `head` with another table"}
}

// findLiveJobsOfNames is findLiveJobOfName for each of the jobs.
func findLiveJobsOfNames(ctx context.Context, c *client.Client, jobs []*submit.Job) []*volleyv1.Job {
	const callsAtOnce = 64
	live := make([]*volleyv1.Job, len(jobs))
	var calls errgroup.Group
	calls.SetLimit(callsAtOnce)
	for i, j := range jobs {
		if j.Spec.GetBatchScript() != nil && !j.Reuses() { // loops submit one script with other variables each time
			continue
		}
		calls.Go(func() error {
			live[i] = findLiveJobOfName(ctx, c, j.Spec.GetName())
			return nil
		})
	}
	_ = calls.Wait() // they return no errors
	return live
}

// planBesideLiveJob compares a job with the unfinished ones of its name, of which newest is one.
func planBesideLiveJob(ctx context.Context, s *submit.Submitter, j *submit.Job, newest *volleyv1.Job) *Plan {
	if !j.Reuses() && j.Steps == nil { // it lacks the state of the files that earlier jobs have read, so the plan may miss them
		live, err := s.Client.Job(ctx, client.Ref{ID: newest.GetId()})
		if err == nil && haveSameTasks(live.GetSpec(), j.Spec) {
			return &Plan{Action: Join, LiveJob: newest.GetId()}
		}
	}
	details, _ := s.Plan(ctx, j) // the submit reports the error
	return NewPlan(j, details)
}

func haveSameTasks(a, b *volleyv1.JobSpec) bool {
	return provenance.SameProject(a, b) && proto.Equal(a.GetSpace(), b.GetSpace()) && sharding.JobIdentity(a) == sharding.JobIdentity(b)
}
