// SPDX-License-Identifier: Apache-2.0

package api

import (
	"errors"
	"testing"

	"github.com/volley-batch/volley/coordinator/auth"
	"github.com/volley-batch/volley/coordinator/dispatch/workertest"
	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/internal/cluster/pki"
	"github.com/volley-batch/volley/internal/text/failure"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestOnlyReadersGetTheFailure(t *testing.T) {
	t.Parallel()
	c := newCluster(t, engine.Options{})
	c.Worker(workertest.Options{NodeID: "n", Run: func(workertest.Task) workertest.Result {
		return workertest.Result{Outcome: volleyv1.Outcome_OUTCOME_FAILED, Reason: "failed: d.csv:4 (exit code 1: private)"}
	}})
	ann := auth.WithIdentity(c.Ctx, pki.Identity{Role: pki.Submitter, Name: "ann"})
	night := &volleyv1.JobSpec{Name: "night", Flow: &volleyv1.Flow{Steps: []*volleyv1.FlowStep{{Name: "label", Spec: array("night.label", 3)}}}}
	if _, err := c.api.jobs.SubmitJob(ann, &volleyv1.SubmitJobRequest{Spec: night}); err != nil {
		t.Fatal(err)
	}
	c.ended("1")
	for user, want := range map[string]string{"ann": "private (3 of 3 tasks in step label)", "bob": ""} {
		ctx := auth.WithIdentity(c.Ctx, pki.Identity{Role: pki.Submitter, Name: user})
		listed, listErr := c.api.jobs.ListJobs(ctx, &volleyv1.ListJobsRequest{})
		described, describeErr := c.api.jobs.DescribeJobs(ctx, &volleyv1.DescribeJobsRequest{JobIds: []string{"1"}})
		explained, explainErr := c.api.jobs.ExplainJob(ctx, &volleyv1.ExplainJobRequest{JobId: "1"})
		flow, flowErr := (&flowService{engine: c.api.jobs.explainer.engine}).GetFlow(ctx, &volleyv1.GetFlowRequest{JobId: "1"})
		if err := errors.Join(listErr, describeErr, explainErr, flowErr); err != nil {
			t.Fatal(err)
		}
		for response, cause := range map[string]*volleyv1.Cause{
			"list": listed.GetJobs()[0].GetFailure(), "description": described.GetJobs()[0].GetJob().GetFailure(), "explanation": explained.GetFailure(),
			"flow": flow.GetJob().GetFailure(), "step": flow.GetSteps()[0].GetFailure(), "job of the step": flow.GetSteps()[0].GetJob().GetFailure(),
			"watch": withFailure(ctx, c.api.jobs.explainer.engine, nil, flow.GetJob()).GetFailure(),
		} {
			if got := failure.CauseLine(cause); got != want {
				t.Errorf("%s for %s: %q, want %q", response, user, got, want)
			}
		}
	}
}
