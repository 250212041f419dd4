// SPDX-License-Identifier: Apache-2.0

package flows

import (
	"bytes"
	"cmp"
	"slices"
	"strings"

	"github.com/volley-batch/volley/coordinator/internal/jobspec"
	"github.com/volley-batch/volley/coordinator/internal/planner"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/job/binding"
	"github.com/volley-batch/volley/internal/job/calendar"
	"github.com/volley-batch/volley/internal/job/flow"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// View is what is copied of a flow inside a view of the state. Its methods may be called outside.
type View struct {
	id   uint64
	spec *volleyv1.JobSpec
	// run lacks Graph and Day until compile is called.
	run    flow.Run
	isLive bool
	// liveJobs are the jobs of steps that have neither ended nor been cancelled. Only a run with a stop lists them.
	liveJobs []uint64
	// These are set by ViewWithJobs.
	summary  *volleyv1.Job
	stepJobs []*volleyv1.Job
	// StepFailures may be set for Describe, with an element for each step.
	StepFailures []*volleyv1.Cause
}

// NewView copies a job that is a flow.
func NewView(st *state.State, j *state.Job) *View {
	v := &View{id: j.ID, spec: j.Spec, isLive: j.Live(), run: flow.Run{State: j.FlowRun(), IsHeld: j.UnsatisfiedDependencies() > 0, Unchanged: map[uint64]bool{}}}
	if st.Schedules().WasRunByHand(j) {
		v.run.WaivedUntil = j.Created
	}
	for _, s := range v.run.State.GetSteps() {
		if v.run.State.GetStop() != nil && s.GetState() == flow.Running && st.Job(s.GetJob()).Live() {
			v.liveJobs = append(v.liveJobs, s.GetJob())
		}
		if len(s.GetEarlierResults()) > 0 && s.GetState() == flow.Succeeded && s.GetStartedAt() == 0 {
			v.run.Unchanged[s.GetJob()] = bytes.Equal(s.GetEarlierResults(), planner.IdentifyResults(st, s.GetJob()))
		}
	}
	return v
}

// ViewWithJobs is NewView for Describe. present renders the flow and the jobs of its steps.
func ViewWithJobs(st *state.State, j *state.Job, present func(*state.Job) *volleyv1.Job) *View {
	v := NewView(st, j)
	v.summary, v.stepJobs = present(j), make([]*volleyv1.Job, j.Size)
	for i, s := range v.run.State.GetSteps() {
		if s.GetJob() != 0 {
			v.stepJobs[i] = present(st.Job(s.GetJob()))
		}
	}
	return v
}

// compile completes the run. It fails only for a flow that another version has accepted.
func (v *View) compile() (err error) {
	if v.run.Graph == nil {
		v.run.Graph, err = flow.Compile(v.spec.GetFlow())
	}
	if err == nil {
		v.run.Graph.KeepsFacts = keepsFacts(v.spec)
		v.run.Day, err = calendar.ParseDay(v.spec.GetFlow().GetDay())
	}
	return err
}

// Describe returns the response of GetFlow.
func (v *View) Describe() (*volleyv1.GetFlowResponse, error) {
	if err := v.compile(); err != nil {
		return nil, err
	}
	out := v.run.Describe()
	out.Job = v.summary
	for i, job := range v.stepJobs {
		out.Steps[i].Job = job
	}
	for i, cause := range v.StepFailures {
		out.Steps[i].Failure = cause
	}
	return out, nil
}

// Describe is View.Describe inside a view. It returns nil for a flow that cannot be read.
func Describe(st *state.State, j *state.Job) *volleyv1.GetFlowResponse {
	out, _ := ViewWithJobs(st, j, (*state.Job).Proto).Describe()
	return out
}

// PlanEvent returns the entry that gives the flow an event; nil: it has that already.
func (v *View) PlanEvent(name string) (*journalv1.Entry, error) {
	if err := v.compile(); err != nil {
		return nil, err
	}
	name = strings.TrimPrefix(name, "event.")
	switch known := v.run.Graph.Events; {
	case !slices.Contains(known, name):
		return nil, request.Invalid("no step of %s waits for the event %q; its events: %s", v.spec.GetName(), request.Clip(name), cmp.Or(request.Clip(strings.Join(known, ", ")), "none"))
	case slices.Contains(v.run.State.GetEvents(), name):
		return nil, nil
	}
	entry := v.changeEntry()
	entry.GetFlowChange().Event = name
	return entry, nil
}

func (v *View) changeEntry(changes ...*journalv1.StepChange) *journalv1.Entry {
	return &journalv1.Entry{Op: &journalv1.Entry_FlowChange{FlowChange: &journalv1.FlowChange{Job: v.id, Run: v.run.State.GetNumber(), Steps: changes}}}
}

// PlanRerun returns the beginning of the flow's next run.
func (v *View) PlanRerun(req *volleyv1.RerunJobRequest) (*journalv1.FlowRun, error) {
	if err := v.compile(); err != nil {
		return nil, err
	}
	if err := v.run.Graph.CheckChoice(req); err != nil {
		return nil, request.Invalid("%v", err)
	}
	beginning := flow.Beginning{Choice: req, Day: v.run.Day, Resumes: true, IsFresh: !req.GetFailedOnly() && len(req.GetFrom())+len(req.GetOnly()) == 0}
	if !beginning.IsFresh {
		beginning.Earlier = &v.run
	}
	next, _ := v.run.Graph.Begin(beginning)
	next.Number, next.KeepDone = v.run.State.GetNumber()+1, v.run.State.GetKeepDone()
	return next, nil
}

// bindStep returns the spec of a job for step i, with the values and the jobs of this run.
func (v *View) bindStep(i int, written *volleyv1.JobSpec, day calendar.Day, series uint64) (*volleyv1.JobSpec, error) {
	spec, err := v.run.Bind(written, day)
	if err != nil {
		return nil, request.Invalid("%v", err)
	}
	spec.StepOf = &volleyv1.StepOf{Job: v.id, Index: uint32(i), Run: v.run.State.GetNumber(), Series: series}
	var kept []*volleyv1.Dependency
	for _, d := range spec.GetDependsOn() {
		n, task, isStep := v.run.Graph.StepOfDependency(i, d)
		switch job := v.run.State.GetSteps()[n].GetJob(); {
		case !isStep:
		case job != 0:
			d.JobId = request.FormatID(job) + task
		case d.GetGivesRecords() || spec.GetJobInputs() != nil:
			return nil, request.Invalid("it needs the results of %s, which has not run", v.run.Graph.Names[n])
		default:
			continue // it was left out on request
		}
		kept = append(kept, d)
	}
	spec.DependsOn = kept
	return spec, nil
}

// submitRequest returns the request that starts a step.
func (v *View) submitRequest(start flow.Start) (*volleyv1.SubmitJobRequest, error) {
	written, steps := v.spec.GetFlow().GetSteps()[start.Step], v.run.State.GetSteps()
	spec, err := v.bindStep(start.Step, written.GetSpec(), v.run.Day, start.Series)
	if err != nil {
		return nil, err
	}
	req := &volleyv1.SubmitJobRequest{Spec: spec, Reuse: start.Series != 0, KeepDone: v.run.State.GetKeepDone()}
	if start.Series != 0 && v.run.Graph.KeepsFacts && isDayWork(written, spec) {
		spec.Provenance = cmp.Or(spec.Provenance, &volleyv1.Provenance{})
		spec.Provenance.ContinuesDay = true
		req.KeepDone = req.KeepDone || v.spec.GetRunLink().GetKeepsEditedSteps()
	}
	if m := spec.GetSpace().GetMap(); m != nil && m.EachDay == nil && req.KeepDone && !m.GetKeepRemoved() && binding.ChangesDaily(written.GetSpec()) {
		m.EachDay = new(true) // keep_done overlooks that its command has another day
	}
	switch {
	case spec.GetSpace().GetMap() == nil:
	case v.spec.GetFiring() == nil:
		// The rule of all maps then says whether a step before it has changed some records, or all.
		for _, n := range v.run.Graph.Predecessors(start.Step) {
			id := request.FormatID(steps[n].GetJob())
			isNamed := slices.ContainsFunc(spec.DependsOn, func(d *volleyv1.Dependency) bool { return d.GetJobId() == id })
			if steps[n].GetState() == flow.Succeeded && steps[n].GetJob() != 0 && !isNamed && len(spec.DependsOn) < jobspec.MaxDepends {
				spec.DependsOn = append(spec.DependsOn, &volleyv1.Dependency{JobId: id})
			}
		}
	case req.KeepDone && binding.UsesTime(&volleyv1.Flow{Steps: []*volleyv1.FlowStep{written}}): // it would overlook another hour too
	case !steps[start.Step].GetFresh() && !written.GetNoReuse():
		req.Reuse, spec.StepOf.Series = true, 0 // the records of all earlier firings
	}
	return req, nil
}
