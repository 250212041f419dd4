// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"
	"slices"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/internal/jobwarnings"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/cluster/secret"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// reasonMask hides a job's secrets in the parts of responses that may quote its tasks. It is called when a text needs it.
type reasonMask func() secret.Mask

func maskOfSpec(keeper *secret.Keeper, spec *volleyv1.JobSpec) reasonMask {
	return sync.OnceValue(func() secret.Mask { return secret.NewMask(keeper, spec) })
}

// maskOfJob is for use outside a view. It hides nothing of a job that the caller may not read, which is redacted.
func maskOfJob(ctx context.Context, eng Engine, keeper *secret.Keeper, id string) reasonMask {
	return sync.OnceValue(func() secret.Mask {
		var spec *volleyv1.JobSpec
		if err := request.ViewJobFor(ctx, eng, request.ReadJob, id, func(_ *state.State, j *state.Job, _ *uint64) { spec = j.Spec }); err != nil {
			return nil
		}
		return secret.NewMask(keeper, spec)
	})
}

// maskText leaves the status reasons alone that programs compare.
func (m reasonMask) maskText(text string) string {
	if text == "" || slices.Contains(fixedStatuses, text) {
		return text
	}
	return m().Replace(text)
}

func (m reasonMask) maskJob(j *volleyv1.Job) {
	if j == nil || j.GetHidden() {
		return
	}
	j.StatusReason, j.CompanionError = m.maskText(j.GetStatusReason()), m.maskText(j.GetCompanionError())
	for _, w := range j.GetSummary().GetWarnings() {
		w.Text = m.maskText(w.GetText())
	}
	j.Warnings = jobwarnings.Mask(j.GetWarnings(), m.maskText)
	for _, w := range j.GetTaskWarnings() {
		w.Text = m.maskText(w.GetText())
		w.Finding = jobwarnings.Mask([]*volleyv1.Finding{w.GetFinding()}, m.maskText)[0]
	}
}

func (m reasonMask) maskTasks(tasks ...*volleyv1.Child) {
	for _, c := range tasks {
		if c.GetState() == volleyv1.JobState_JOB_STATE_FAILED {
			c.StatusReason = m.maskText(c.GetStatusReason())
		}
		for i, a := range c.GetAttempts() {
			reason := m.maskText(a.GetReason())
			mayQuoteSecret := len(a.GetWarnings()) > 0 && len(m()) > 0
			if reason != a.GetReason() || mayQuoteSecret { // attempts may be shared
				c.Attempts = slices.Clone(c.Attempts)
				c.Attempts[i] = proto.CloneOf(a)
				c.Attempts[i].Reason = reason
				c.Attempts[i].Warnings = jobwarnings.Mask(a.GetWarnings(), m.maskText)
			}
		}
	}
}

func (m reasonMask) maskExplanation(e *volleyv1.ExplainJobResponse) {
	e.Reason = m.maskText(e.GetReason())
	e.Warnings = jobwarnings.Mask(e.GetWarnings(), m.maskText)
	for _, g := range slices.Concat(e.GetFailures(), e.GetRemarks()) {
		g.Reason, g.StatusReason = m.maskText(g.GetReason()), m.maskText(g.GetStatusReason())
	}
}

func (m reasonMask) maskFlow(flow *volleyv1.GetFlowResponse) {
	m.maskJob(flow.GetJob())
	for _, s := range flow.GetSteps() {
		s.Reason = m.maskText(s.GetReason())
		m.maskJob(s.GetJob())
	}
}

// maskedStream changes each response before it is sent.
type maskedStream[R any] struct {
	grpc.ServerStreamingServer[R]
	maskResponse func(*R)
}

func (s maskedStream[R]) Send(response *R) error {
	s.maskResponse(response)
	return s.ServerStreamingServer.Send(response)
}
