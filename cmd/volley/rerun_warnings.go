// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/cmd/internal/packagediff"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// maxNamedPackages bounds the changes in the warning of one environment.
const maxNamedPackages = 20

// warnBeforeRerun warns of what a rerun would replace, and of what has changed since the submit. It neither asks nor
// waits, which would hold up scripts. A job that cannot run again is left to RerunJob, which says why.
func warnBeforeRerun(ctx context.Context, a *app, s *session, id string, req *volleyv1.RerunJobRequest) error {
	d, err := s.Job(ctx, client.Ref{ID: id})
	if err != nil {
		return err
	}
	job := d.GetJob()
	if !wouldRunAgain(job, req) {
		return nil
	}
	var found []*volleyv1.Finding
	// In another user's job the same path may be another environment, and the registry one that this user would not call.
	if me, err := s.CertifiedUser(ctx); err == nil && isOwnJob(me, job) {
		found = finding.Append(checkPackages(ctx, s, d), checkImageTag(ctx, s, d.GetSpec().GetContainer().GetImage()))
		found = finding.Append(found, checkChangedFiles(ctx, d))
	}
	if job.GetPinned() && replacesResults(job, req) {
		found = append(found, finding.PinnedResultsReplaced.New(id, "job "+id+" is pinned, and this rerun replaces its results"))
	}
	found = finding.ApplyRules(d.GetSpec().GetWarningRules(), found)
	a.showWarnings(found...)
	if replacesResults(job, req) && (finding.PinnedResultsReplaced.IsIn(found) || finding.RerunPackagesChanged.IsIn(found)) {
		a.note(fmt.Sprintf("to repeat a result without replacing it, run the folder that `volley get %s --source --to DIR` writes", sourceExample(job)))
	}
	if slices.ContainsFunc(found, finding.IsError) {
		return fmt.Errorf("the `warnings` of job %s refuse this rerun: submit it as a new job", id)
	}
	return nil
}

// wouldRunAgain reports whether tasks of the job would run with the job's own spec.
func wouldRunAgain(job *volleyv1.Job, req *volleyv1.RerunJobRequest) bool {
	switch {
	case job.GetReadOnly(), job.GetFlowId() != "", req.GetNewest():
		return false
	case job.GetState() == volleyv1.JobState_JOB_STATE_SUCCEEDED:
		return repeatsSuccesses(req)
	default:
		return job.GetFlow() || client.Terminal(job.GetState())
	}
}

func repeatsSuccesses(req *volleyv1.RerunJobRequest) bool {
	return !req.GetFailedOnly() || len(req.GetFrom())+len(req.GetOnly()) > 0
}

func replacesResults(job *volleyv1.Job, req *volleyv1.RerunJobRequest) bool {
	isOneTask := strings.ContainsAny(req.GetJobId(), ":#") // only a failed one runs again
	hasResults := job.GetCounts().GetSucceeded() > 0 || job.GetFlow()
	return repeatsSuccesses(req) && hasResults && !isOneTask
}

// sourceExample names a result of a job for `volley get --source`.
func sourceExample(job *volleyv1.Job) string {
	switch {
	case job.GetFlow():
		return render.Clean(job.GetName()) + ".STEP"
	case job.GetBest() != nil && job.GetArray():
		return client.ChildRef(job, job.GetBest().GetIndex()).String()
	case job.GetArray():
		return job.GetId() + ":INDEX"
	default:
		return job.GetId()
	}
}

// checkPackages warns of each environment of a job that has changed since its submit.
func checkPackages(ctx context.Context, s *session, d *volleyv1.JobDetail) (found []*volleyv1.Finding) {
	stateDir := ""
	if s.IsLocal() {
		stateDir = s.Dir()
	}
	for _, env := range packagediff.Find(ctx, stateDir, state.SpecAndSteps(d.GetSpec())...) {
		if env.IsGone && !s.IsLocal() { // it may have been submitted on another machine
			continue
		}
		what := "it is gone"
		if !env.IsGone {
			what = strings.Join(env.Changes[:min(len(env.Changes), maxNamedPackages)], ", ")
		}
		if more := len(env.Changes) - maxNamedPackages; more > 0 {
			what += fmt.Sprintf(", and %d more", more)
		}
		text := fmt.Sprintf("the environment %s has changed since job %s was submitted: %s", env.Dir, d.GetJob().GetId(), what)
		found = append(found, finding.RerunPackagesChanged.New(env.Dir, text))
	}
	return found
}
