// SPDX-License-Identifier: Apache-2.0

package flow

import (
	"cmp"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Repair is a user's order for some steps of a run. Its other steps stay as they are, also those that are running.
type Repair struct {
	// Choice names steps. Without from, only and Mark, the steps that fail the flow run again.
	Choice Choice
	// Mark, if set, makes MarkedStep succeed.
	Mark       *volleyv1.StepMark
	MarkedStep string
	// Edited names the steps that get another job, for which the events so far were not sent.
	Edited map[string]bool
}

// repairer plans a repair, each step after those that it follows.
type repairer struct {
	Repair
	run     *Run
	renewed []bool
	// The marks of steps. changes: it may get another outcome. restarts: it waits anew. followsFrom and losesEvents
	// are as followsFrom and changed in a continuation.
	changes, restarts, followsFrom, losesEvents []bool
}

// PlanRepair returns the next run of a flow, or nil if the repair has nothing to do.
func PlanRepair(r *Run, order Repair) (*journalv1.FlowRun, error) {
	marks := func() []bool { return make([]bool, len(r.Graph.steps)) }
	p := &repairer{Repair: order, run: r, renewed: r.renewedSteps(), changes: marks(), restarts: marks(), followsFrom: marks(), losesEvents: marks()}
	next := proto.CloneOf(r.State)
	for _, i := range r.Graph.order {
		repaired, err := p.repairStep(i, next.Steps[i])
		if err != nil {
			return nil, err
		}
		next.Steps[i] = repaired
	}
	if !slices.Contains(p.changes, true) {
		return nil, nil
	}
	next.Number, next.Events, next.EarlierEvents = next.Number+1, nil, eventsOfUnchanged(r.Graph, r.Events(), p.losesEvents)
	next.Stop = nil
	return next, nil
}

// repairStep may write to s, a copy of how far step i has got.
func (p *repairer) repairStep(i int, s *journalv1.StepRun) (*journalv1.StepRun, error) {
	written, hasEnded := p.run.Graph.steps[i], outcomeOf(s) != unfinished
	forced, isSkipped := isForced(p.Choice, written.Name), slices.Contains(p.Choice.GetSkip(), written.Name)
	followsForced := slices.ContainsFunc(written.follows, func(n int) bool { return isForced(p.Choice, p.run.Graph.Names[n]) })
	p.followsFrom[i] = slices.Contains(p.Choice.GetFrom(), written.Name) || written.followsAny(p.followsFrom)
	p.losesEvents[i] = followsForced || written.followsAny(p.losesEvents)
	isOrdered := forced || p.followsFrom[i] || isSkipped && outcomeOf(s) != succeeded
	wasCutOff := s.GetJob() == 0 && outcomeOf(s) != succeeded && written.followsAny(p.changes)
	wasCutOff = wasCutOff || p.run.wasSkippedByStop(i)
	endsAnew := written.namesFlow && written.followsAny(p.restarts) && s.GetMark() == nil // it may tidy up after them
	takesFailed := p.Mark == nil && len(p.Choice.GetFrom())+len(p.Choice.GetOnly()) == 0
	switch {
	case written.Name == p.MarkedStep:
		return p.markStep(i, s)
	case !hasEnded && hasOwnJob(s) && isOrdered:
		return nil, errStepRuns(written.Name, s)
	case !hasEnded && hasOwnJob(s):
		return s, nil
	case !hasEnded && !isOrdered && !p.Edited[written.Name]:
		if p.renewed[i] && !s.GetPassedOver() { // the steps before it are kept now, and no longer tell that
			s.Earlier, s.Series = nil, p.seriesOf(i, s)
		}
		return s, nil
	case !hasEnded, isOrdered, (wasCutOff || endsAnew) && len(p.Choice.GetOnly()) == 0, takesFailed && s.GetState() == Failed && !p.run.IsTolerated(i):
		p.changes[i], p.restarts[i], p.losesEvents[i] = true, true, p.losesEvents[i] || p.Edited[written.Name]
		return &journalv1.StepRun{
			State: Waiting, MadeUpBy: written.madeUpBy, Series: p.seriesOf(i, s),
			Forced: forced || s.GetForced(), Fresh: forced || s.GetFresh(), PassedOver: isSkipped || !hasEnded && !forced && s.GetPassedOver(),
		}, nil
	}
	s.Series = p.seriesOf(i, s)
	s.Kept, s.Forced, s.EarlierResults, s.Outdated = true, false, nil, s.GetOutdated() || wasCutOff
	return s, nil
}

// seriesOf returns the series whose results step i may still take.
func (p *repairer) seriesOf(i int, s *journalv1.StepRun) uint64 {
	written := p.run.Graph.steps[i]
	isStale := p.followsFrom[i] || written.namesFlow && p.restarts[i] || p.renewed[i] && !hasOwnJob(s) && !s.GetKept() && !p.run.Graph.KeepsFacts
	if isForced(p.Choice, written.Name) || (isStale && !written.keepsSeries()) {
		return 0
	}
	return s.GetSeries()
}

func (p *repairer) markStep(i int, s *journalv1.StepRun) (*journalv1.StepRun, error) {
	if s.GetState() == Running {
		return nil, errStepRuns(p.MarkedStep, s)
	}
	if s.GetState() == Succeeded {
		return nil, fmt.Errorf("step %s has succeeded already", p.MarkedStep)
	}
	p.changes[i] = true
	reason := fmt.Sprintf("marked by %s: %s", cmp.Or(p.Mark.GetUser(), "an operator"), p.Mark.GetReason())
	return &journalv1.StepRun{State: Succeeded, MadeUpBy: s.GetMadeUpBy(), Late: s.GetLate(), Mark: p.Mark, Reason: reason, StoppedAt: p.Mark.GetTime()}, nil
}

func errStepRuns(name string, s *journalv1.StepRun) error {
	return fmt.Errorf("step %s (job %d) has not ended: wait for it or terminate it first", name, s.GetJob())
}
