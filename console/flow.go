// SPDX-License-Identifier: Apache-2.0

package console

import (
	"cmp"
	"html/template"
	"net/url"
	"slices"
	"time"

	"github.com/volley-batch/volley/client"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const stepsPerPage = 100

type flowPage struct {
	*jobHeader
	Flow          *volleyv1.GetFlowResponse
	Steps         paged[*volleyv1.StepStatus]
	Graph         flowGraph
	AwaitedEvents []string
	// Start (Unix milliseconds) and Span cover the steps that were not kept from an earlier run.
	Start int64
	Span  time.Duration
}

func readFlow(r *request) (*page, error) {
	header, err := readJobHeader(r, "flow")
	if err != nil {
		return nil, err
	}
	flow, err := r.client.Flow(r.Context(), header.Job.GetId())
	if err != nil {
		return nil, err
	}
	p := flowPage{jobHeader: header, Flow: flow, Steps: cutPage(r, "page", flow.GetSteps(), stepsPerPage)}
	p.Graph = layOutSteps(p.Steps.Rows)
	var end int64
	for _, s := range flow.GetSteps() {
		p.AwaitedEvents = append(p.AwaitedEvents, s.GetAwaitedEvents()...)
		if start := s.GetStartedAt(); start > 0 && !s.GetKept() {
			p.Start, end = min(cmp.Or(p.Start, start), start), max(end, cmp.Or(s.GetStoppedAt(), time.Now().UnixMilli()))
		}
	}
	p.Span = timeSpent(p.Start, end)
	slices.Sort(p.AwaitedEvents)
	p.AwaitedEvents = slices.Compact(p.AwaitedEvents)
	p.AwaitedEvents = p.AwaitedEvents[:min(len(p.AwaitedEvents), pagedRows)]
	return &page{Template: "flow.html", Title: flow.GetJob().GetName(), Data: p}, nil
}

// DrawTime shows when a step ran within its flow. The shortest step is still visible.
func (p flowPage) DrawTime(s *volleyv1.StepStatus) template.HTML {
	least := p.Span/100 + 1
	return drawMeter(p.Span+least, "blank", timeSpent(p.Start, s.GetStartedAt()), stepClass(s), timeSpent(s.GetStartedAt(), s.GetStoppedAt())+least)
}

func rerunFromStep(r *request) (next, notice string, err error) {
	id, step := r.PathValue("job"), r.FormValue("step")
	_, err = r.client.RerunSteps(r.Context(), id, true, client.StepChoice{From: []string{step}})
	if err == nil {
		r.session.RunTasks()
	}
	return "jobs/" + url.PathEscape(id) + "/flow", r.T("The flow runs again from %s.", step), err
}

func sendFlowEvent(r *request) (next, notice string, err error) {
	id, event := r.PathValue("job"), r.FormValue("event")
	err = r.client.SendFlowEvent(r.Context(), id, event)
	if err == nil {
		r.session.RunTasks()
	}
	return "jobs/" + url.PathEscape(id) + "/flow", r.T("The event %s was sent.", event), err
}
