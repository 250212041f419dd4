// SPDX-License-Identifier: Apache-2.0

package flow

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/volley-batch/volley/internal/job/binding"
	"github.com/volley-batch/volley/internal/job/calendar"
	"github.com/volley-batch/volley/internal/text"
	"github.com/volley-batch/volley/internal/text/render"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// The states of a step.
const (
	Waiting   = volleyv1.StepState_STEP_STATE_WAITING
	Running   = volleyv1.StepState_STEP_STATE_RUNNING
	Succeeded = volleyv1.StepState_STEP_STATE_SUCCEEDED
	Failed    = volleyv1.StepState_STEP_STATE_FAILED
	Skipped   = volleyv1.StepState_STEP_STATE_SKIPPED
)

// Run is a flow at one moment. Its methods change nothing.
type Run struct {
	Graph *Graph
	State *journalv1.FlowRun
	Day   calendar.Day
	// IsHeld: the flow itself waits for a dependency.
	IsHeld bool
	// WaivedUntil: deadlines up to this time, in Unix milliseconds, make no step late.
	WaivedUntil int64
	// Unchanged has the jobs that have succeeded with the StepRun.earlier_results of their step.
	Unchanged map[uint64]bool
	// ValuesOf returns what `STEP.KEY` stands for, by key, if this job of the step has ended.
	ValuesOf func(job uint64) map[string]sharding.Value
}

// outcomeOf is what a step counts as in conditions.
func outcomeOf(s *journalv1.StepRun) outcomes {
	switch state := s.GetState(); {
	case state == Succeeded, state == Skipped && s.GetPassedOver():
		return succeeded
	case state == Failed:
		return failed
	case state == Skipped:
		return skipped
	}
	return unfinished
}

// Decide returns what is due at a time in Unix milliseconds.
func (r *Run) Decide(now int64) Decisions { return newDecider(r, now).decideAll() }

// IsTolerated reports whether step i has failed, and another has made up for that.
func (r *Run) IsTolerated(i int) bool {
	steps := r.State.GetSteps()
	return steps[i].GetState() == Failed && slices.ContainsFunc(steps[i].GetMadeUpBy(), func(n uint32) bool { return steps[n].GetState() == Succeeded })
}

// IsComplete reports whether the run has succeeded, and no choice of steps has left work undone.
func (r *Run) IsComplete() bool {
	for i, s := range r.State.GetSteps() {
		if s.GetOutdated() || outcomeOf(s) == unfinished || s.GetState() == Failed && !r.IsTolerated(i) {
			return false
		}
	}
	return r.State.GetStop() == nil
}

// wasSkippedByStop reports whether step i was skipped after FlowRun.stop.
func (r *Run) wasSkippedByStop(i int) bool {
	s := r.State.GetSteps()[i]
	isSkipped := s.GetState() == Skipped && !s.GetKept()
	return r.State.GetStop() != nil && isSkipped && s.GetOutdated()
}

// hasOwnJob reports whether a step was submitted in this run.
func hasOwnJob(s *journalv1.StepRun) bool { return s.GetTries() > 0 && !s.GetKept() }

// renewedSteps marks the steps that have done new work in this run. Those without a job pass the mark on.
func (r *Run) renewedSteps() []bool {
	renewed := make([]bool, len(r.Graph.steps))
	for _, i := range r.Graph.order {
		if s := r.State.GetSteps()[i]; hasOwnJob(s) {
			renewed[i] = s.GetStartedAt() != 0 || s.GetState() == Succeeded && !r.Unchanged[s.GetJob()]
		} else {
			renewed[i] = r.Graph.steps[i].followsAny(renewed)
		}
	}
	return renewed
}

// Events returns those that count. One of an earlier run does not once a step before it has turned out to have changed.
func (r *Run) Events() []string {
	if len(r.State.GetEarlierEvents()) == 0 {
		return r.State.GetEvents()
	}
	changed := r.renewedSteps()
	for _, i := range r.Graph.order {
		changed[i] = changed[i] && len(r.State.GetSteps()[i].GetEarlierResults()) > 0 || r.Graph.steps[i].followsAny(changed)
	}
	events := append(eventsOfUnchanged(r.Graph, r.State.GetEarlierEvents(), changed), r.State.GetEvents()...)
	slices.Sort(events)
	return slices.Compact(events)
}

// eventsOfUnchanged returns those of the events that steps name, but no changed step.
func eventsOfUnchanged(g *Graph, events []string, changed []bool) []string {
	void := map[string]bool{}
	for i, s := range g.steps {
		for _, name := range s.events() {
			void[name] = void[name] || changed[i]
		}
	}
	return slices.DeleteFunc(slices.Clone(events), func(name string) bool {
		isVoid, isNamed := void[name]
		return isVoid || !isNamed
	})
}

// Bind returns a copy of a step's spec with the values of this run, for a day.
func (r *Run) Bind(spec *volleyv1.JobSpec, day calendar.Day) (*volleyv1.JobSpec, error) {
	values, err := binding.Dates{Calendar: r.Graph.Calendar, Day: day, Time: time.UnixMilli(r.Graph.timeMs)}.ValuesFor(spec, r.Graph.Names...)
	if err != nil {
		return nil, err
	}
	for _, name := range binding.Names(spec, r.Graph.Names...) {
		if o := newOperand(name, -1); o.kind == ofValue {
			s := r.State.GetSteps()[r.Graph.index[o.owner]]
			value := r.valueOf(s, o.key)
			if !value.Present() || value.IsNull() {
				return nil, fmt.Errorf("it needs {%s}, but %s", name, r.describeValue(s, o))
			}
			values[name] = value.Proto()
		}
	}
	return binding.Bind(spec, values, r.Graph.Names...)
}

func (r *Run) valueOf(s *journalv1.StepRun, key string) sharding.Value {
	switch {
	case key == ExitKey && outcomeOf(s) == succeeded:
		return sharding.IntValue(0)
	case s.GetJob() != 0:
		return r.ValuesOf(s.GetJob())[key]
	case key == ExitKey:
		return sharding.IntValue(-1)
	}
	return sharding.Value{}
}

// describeValue says what an operand of step s is, and which keys there are.
func (r *Run) describeValue(s *journalv1.StepRun, o operand) string {
	if s.GetJob() == 0 {
		return o.owner + " has not run"
	}
	keys := slices.DeleteFunc(slices.Sorted(maps.Keys(r.ValuesOf(s.GetJob()))), func(key string) bool { return key == ExitKey })
	list := cmp.Or(render.Clean(text.Clip(strings.Join(keys, ", "), 400)), "none")
	if value := r.valueOf(s, o.key); value.Present() {
		return fmt.Sprintf("%s is %s (the keys of its results: %s)", o, render.Clean(text.Clip(value.AppendJSON(nil), 60)), list)
	}
	return fmt.Sprintf("%s has reported no %q (the keys of its results: %s)", o.owner, o.key, list)
}

// Describe returns the run as FlowService shows it, without jobs. It does not use ValuesOf.
func (r *Run) Describe() *volleyv1.GetFlowResponse {
	out := &volleyv1.GetFlowResponse{Events: r.Events(), Day: r.Day.String()}
	for i, s := range r.State.GetSteps() {
		shown := &volleyv1.StepStatus{
			Name: r.Graph.Names[i], State: s.GetState(), After: r.Graph.steps[i].After, Reason: s.GetReason(), Late: s.GetLate(),
			Kept: s.GetKept() || r.Unchanged[s.GetJob()], Tolerated: r.IsTolerated(i), Tries: s.GetTries(), Mark: s.GetMark(),
			StartedAt: s.GetStartedAt(), StoppedAt: s.GetStoppedAt(), WaitsUntil: s.GetWaitsUntil(),
		}
		for _, n := range r.Graph.Predecessors(i) {
			shown.AfterSteps = append(shown.AfterSteps, r.Graph.Names[n])
		}
		if s.GetState() == Waiting && s.GetReason() == "" {
			shown.AwaitedEvents = slices.DeleteFunc(r.Graph.steps[i].events(), func(name string) bool { return slices.Contains(out.Events, name) })
			shown.Reason = r.describeWait(i, shown.AwaitedEvents)
		}
		out.Steps = append(out.Steps, shown)
	}
	return out
}

// describeWait says what the condition of step i waits for.
func (r *Run) describeWait(i int, events []string) string {
	if r.IsHeld {
		return "waits for what the flow depends on"
	}
	var awaited []string
	for _, n := range r.Graph.steps[i].named {
		if outcomeOf(r.State.GetSteps()[n]) == unfinished {
			awaited = append(awaited, r.Graph.Names[n])
		}
	}
	for _, name := range events {
		awaited = append(awaited, "the event "+name)
	}
	if r.Graph.steps[i].namesFlow {
		awaited = append(awaited, "the end of the other steps")
	}
	return "waits for " + cmp.Or(render.FirstNames(awaited), "its turn")
}
