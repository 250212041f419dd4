// SPDX-License-Identifier: Apache-2.0

package jobwarnings

import (
	"context"
	"slices"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Reader reads the warnings of jobs.
type Reader struct {
	Client *client.Client
	// IsOwn reports whether a job is this user's. The paths and URLs of other jobs are not opened.
	IsOwn func(*volleyv1.Job) bool
}

// subject is what a check looks at.
type subject struct {
	Reader
	job  *volleyv1.Job
	spec *volleyv1.JobSpec
	// explanation may be nil.
	explanation *volleyv1.ExplainJobResponse
}

// has reports whether the coordinator has found a kind, even if the job ignores it.
func (s subject) has(kind *finding.Kind) bool { return kind.WasFound(s.job, s.explanation) }

var checks = []func(context.Context, subject) []*volleyv1.Finding{
	checkTable, checkResults, checkReads, checkRepeatedRecords, checkDelivery, checkOutputs, checkPool, checkAWSSettings,
}

// Read returns the warnings of a job after its rules, the gravest first. d must be from a call for this job alone, and e
// is the explanation of the whole job, or nil.
func (r Reader) Read(ctx context.Context, d *volleyv1.JobDetail, e *volleyv1.ExplainJobResponse) []*volleyv1.Finding {
	known := finding.OfJob(d.GetJob(), e)
	if d.GetJob().GetHidden() {
		return known
	}
	return finding.Unite(known, r.runChecks(ctx, d, e), r.findErrorsOfSteps(ctx, d))
}

func (r Reader) runChecks(ctx context.Context, d *volleyv1.JobDetail, e *volleyv1.ExplainJobResponse) (found []*volleyv1.Finding) {
	for _, check := range checks {
		found = append(found, check(ctx, subject{Reader: r, job: d.GetJob(), spec: d.GetSpec(), explanation: e})...)
	}
	return finding.ApplyRules(d.GetSpec().GetWarningRules(), found)
}

// findErrorsOfSteps runs the checks on the steps of a flow only if they could fail it, since each costs several calls.
func (r Reader) findErrorsOfSteps(ctx context.Context, d *volleyv1.JobDetail) (errs []*volleyv1.Finding) {
	hasErrorRules := func(step *volleyv1.FlowStep) bool { return len(step.GetSpec().GetWarningRules().GetError()) > 0 }
	if !slices.ContainsFunc(d.GetSpec().GetFlow().GetSteps(), hasErrorRules) {
		return nil
	}
	flow, _ := r.Client.Flow(ctx, d.GetJob().GetId())
	for _, step := range flow.GetSteps() {
		if step.GetJob() == nil || step.GetKept() || step.GetState() != volleyv1.StepState_STEP_STATE_SUCCEEDED {
			continue
		}
		ref := client.Ref{ID: step.GetJob().GetId()}
		ofStep, err := r.Client.Job(ctx, ref)
		if err != nil {
			continue
		}
		e, _ := r.Client.Explain(ctx, ref)
		for _, f := range r.runChecks(ctx, ofStep, e) {
			if finding.IsError(f) {
				f.Step = step.GetName()
				errs = append(errs, f)
			}
		}
	}
	return errs
}
