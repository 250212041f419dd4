// SPDX-License-Identifier: Apache-2.0

package console

import (
	"cmp"
	"fmt"
	"html/template"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/volley-batch/volley/internal/text/failure"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	stepsPerPage = 100
	// maxStepLogs bounds the failed steps whose logs a page reads.
	maxStepLogs = 3
)

type flowPage struct {
	*jobHeader
	Flow          *volleyv1.GetFlowResponse
	Steps         paged[*volleyv1.StepStatus]
	Graph         flowGraph
	AwaitedEvents paged[string]
	Warnings      []shownWarning
	// Failures are those of the first steps that fail the flow.
	Failures []*shownCause
	// Start (Unix milliseconds) and Span cover the steps that were not kept from an earlier run.
	Start int64
	Span  time.Duration
}

func (s *Server) readFlow(r *request) (*page, error) {
	header, err := readJobHeader(r, "flow")
	if err != nil {
		return nil, err
	}
	flow, err := r.client.Flow(r.Context(), header.Job.GetId())
	if err != nil {
		return nil, err
	}
	header.Job.Summary = flow.GetJob().GetSummary() // which has the remarks on tasks too
	p := flowPage{jobHeader: header, Flow: flow, Steps: cutPage(r, "page", flow.GetSteps(), stepsPerPage)}
	p.Warnings = listWarnings(readJobWarnings(header, s.options.Warnings, nil), jobIDsOfSteps(flow))
	p.Graph = layOutSteps(p.Steps.Rows)
	p.Failures = readStepFailures(header, flow.GetSteps())
	var end int64
	var events []string
	for _, s := range flow.GetSteps() {
		events = append(events, s.GetAwaitedEvents()...)
		if start := s.GetStartedAt(); start > 0 && !s.GetKept() {
			p.Start, end = min(cmp.Or(p.Start, start), start), max(end, cmp.Or(s.GetStoppedAt(), time.Now().UnixMilli()))
		}
	}
	p.Span = timeSpent(p.Start, end)
	slices.Sort(events)
	p.AwaitedEvents = cutPage(r, "events", slices.Compact(events), pagedRows)
	return &page{Template: "flow.html", Title: flow.GetJob().GetName(), Data: p}, nil
}

func readStepFailures(h *jobHeader, steps []*volleyv1.StepStatus) (causes []*shownCause) {
	if h.Job.GetHidden() || isCancelledByUser(h.Job) {
		return nil
	}
	for _, s := range steps {
		if cause := failure.OfStep(s); cause != nil && !s.GetTolerated() && len(causes) < maxStepLogs {
			causes = append(causes, readCause(h.request, cause))
		}
	}
	return causes
}

// DrawTime shows when a step ran within its flow. The shortest step is still visible.
func (p flowPage) DrawTime(s *volleyv1.StepStatus) template.HTML {
	least := p.Span/100 + 1
	return drawMeter(p.Span+least, "blank", timeSpent(p.Start, s.GetStartedAt()), stepClass(s), timeSpent(s.GetStartedAt(), s.GetStoppedAt())+least)
}

// SpecOf returns a step as it was submitted.
func (p flowPage) SpecOf(s *volleyv1.StepStatus) *volleyv1.FlowStep {
	steps := p.Spec.GetFlow().GetSteps()
	if i := slices.Index(p.Flow.GetSteps(), s); i < len(steps) {
		return steps[i]
	}
	return nil
}

// RerunQuestion says what the order overrides.
func (p flowPage) RerunQuestion(s *volleyv1.StepStatus) string {
	sentences := []string{p.T("Rerun %s and all steps after it?", s.GetName())}
	if days := p.SpecOf(s).GetDays(); len(days) > 0 {
		sentences = append(sentences, p.T("This overrides its days (%s): it runs for %s in any case.", render.FirstNames(days), p.Flow.GetDay()))
	}
	switch s.GetState() {
	case volleyv1.StepState_STEP_STATE_SKIPPED:
		sentences = append(sentences, p.T("It was skipped, and now runs whatever became of the steps before it."))
	case volleyv1.StepState_STEP_STATE_SUCCEEDED:
		sentences = append(sentences, p.T("It has succeeded, and does its work a second time."))
	}
	if p.Job.GetPinned() {
		sentences = append(sentences, p.T("The flow is pinned, and this replaces its results."))
	}
	return strings.Join(sentences, "\n\n")
}

// stepAddress takes the position of the step in its flow.
func stepAddress(flowID string, position int, name string) string {
	return fmt.Sprintf("jobs/%s/flow?page=%d#step-%s", flowID, position/stepsPerPage+1, url.PathEscape(name))
}

func rerunFromStep(r *request) (next, notice string, err error) {
	next, notice, err = requestRerun(r, &volleyv1.RerunJobRequest{JobId: r.PathValue("job"), FailedOnly: true, From: []string{r.FormValue("step")}})
	return next + "/flow", notice, err
}

func markStep(r *request) (next, notice string, _ error) {
	step := r.FormValue("step")
	answer, err := r.client.MarkStep(r.Context(), r.PathValue("job"), step, strings.TrimSpace(r.FormValue("reason")))
	if err == nil {
		r.session.RunTasks()
	}
	return "jobs/" + answer.GetJobId() + "/flow", withNotes(r.T("%s is marked as succeeded.", step), answer.GetNotes()), err
}

func sendFlowEvent(r *request) (next, notice string, err error) {
	id, event := r.PathValue("job"), r.FormValue("event")
	err = r.client.SendFlowEvent(r.Context(), id, event)
	if err == nil {
		r.session.RunTasks()
	}
	return "jobs/" + url.PathEscape(id) + "/flow", r.T("The event %s was sent.", event), err
}
