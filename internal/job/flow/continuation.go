// SPDX-License-Identifier: Apache-2.0

package flow

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/job/calendar"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	"github.com/volley-batch/volley/sharding"
)

// Reasons why a step is not kept.
const (
	ReasonNew    = "new"
	ReasonFailed = "it failed"

	reasonSkip      = "left out by --skip"
	reasonNotChosen = "left out by --from or --only"
)

// Choice names steps as volleyv1.Flow does.
type Choice interface {
	GetFrom() []string
	GetOnly() []string
	GetSkip() []string
}

func isForced(c Choice, step string) bool {
	return slices.Contains(c.GetFrom(), step) || slices.Contains(c.GetOnly(), step)
}

// Beginning is what a run begins from.
type Beginning struct {
	Choice Choice
	Day    calendar.Day
	// Earlier is the run before it; nil: it starts anew.
	Earlier *Run
	// Resumes: it goes on with the work of Earlier, so events and steps that were passed over stay.
	Resumes bool
	// IsNewDay: Earlier was the work of another day, so only maps keep results.
	IsNewDay bool
	// IsFresh is StepRun.fresh for all steps.
	IsFresh bool
	// Compare says how the job of step i differs from that of the step with its name in Earlier, which had this outcome.
	// It is nil in a rerun, which has the same jobs.
	Compare func(i int, outcome *journalv1.StepRun) Difference
}

// Difference is zero for a step that is the same work as before.
type Difference struct {
	Reason string
	// Results is set if only a submit of the step can tell whether its earlier results, which these identify, still count.
	Results []byte
	// IsEdited says, with Results, that the step itself differs, so that earlier events were not sent for it.
	IsEdited bool
	// Disregarded is a change that does not repeat a fact.
	Disregarded string
}

// continuation plans the beginning of a run, each step after those that it follows.
type continuation struct {
	Beginning
	graph *Graph
	// wasRenewed is Run.renewedSteps of Earlier.
	wasRenewed []bool

	// The marks of steps. runs: it will not have its earlier outcome. mayRun: that is not known yet.
	runs, mayRun []bool
	// changed: its work, or that of a step before it, is not what earlier events were sent for.
	changed []bool
	// forced: Choice names it to run. followsFrom: Choice.from names it, or a step before it.
	forced, followsFrom []bool
	// repaired has the outcomes that the steps get if all that run succeed. It is nil unless the run goes on with a day's facts.
	repaired *decider
}

func newContinuation(g *Graph, b Beginning) *continuation {
	marks := func() []bool { return make([]bool, len(g.steps)) }
	c := &continuation{Beginning: b, graph: g, runs: marks(), mayRun: marks(), changed: marks(), forced: marks(), followsFrom: marks()}
	if c.Earlier == nil {
		c.Earlier = &Run{Graph: &Graph{}}
	}
	c.wasRenewed = c.Earlier.renewedSteps()
	if g.KeepsFacts && !b.IsNewDay {
		noValues := func(uint64) map[string]sharding.Value { return nil }
		c.repaired = newDecider(&Run{Graph: g, State: &journalv1.FlowRun{Steps: make([]*journalv1.StepRun, len(g.steps))}, ValuesOf: noValues}, 0)
	}
	return c
}

func (c *continuation) planRun() (*journalv1.FlowRun, []string) {
	run, reasons := &journalv1.FlowRun{Steps: make([]*journalv1.StepRun, len(c.graph.steps))}, make([]string, len(c.graph.steps))
	for _, i := range c.graph.order {
		run.Steps[i], reasons[i] = c.planStep(i)
		c.assumeSuccess(i, run.Steps[i])
	}
	if c.Resumes {
		run.EarlierEvents = eventsOfUnchanged(c.graph, c.Earlier.Events(), c.changed)
	}
	return run, reasons
}

func (c *continuation) planStep(i int) (next *journalv1.StepRun, reason string) {
	s, old := c.graph.steps[i], c.earlierOutcome(i)
	difference := c.findDifference(i, old)
	c.forced[i], c.followsFrom[i] = isForced(c.Choice, s.Name), slices.Contains(c.Choice.GetFrom(), s.Name) || s.followsAny(c.followsFrom)
	if difference.Results == nil {
		reason = difference.Reason
	}
	c.changed[i] = reason != "" || difference.IsEdited || s.followsAny(c.changed) || s.followsAny(c.forced)
	if reason == "" && c.staysFact(i, old) {
		c.keepFact(i, old, difference.Disregarded)
		return old, ""
	}
	reason = cmp.Or(reason, c.findReasonToRun(i, old))
	next = &journalv1.StepRun{State: Waiting, MadeUpBy: s.madeUpBy, Series: old.GetSeries(), Forced: c.forced[i], Fresh: c.IsFresh || c.forced[i] || old.GetFresh()}
	next.Fresh = next.Fresh || c.followsFrom[i] && s.Spec.GetSpace().GetMap().GetEachDay()
	if c.beginsSeries(i, old) {
		next.Series = 0
	}
	isChosen := len(c.Choice.GetFrom())+len(c.Choice.GetOnly()) == 0 || c.forced[i] || c.followsFrom[i]
	switch {
	case reason == "" && (!isChosen || difference.Results == nil && !s.followsAny(c.mayRun)):
		return old, ""
	case slices.Contains(c.Choice.GetSkip(), s.Name):
		c.runs[i], c.mayRun[i], next.PassedOver = outcomeOf(old) != succeeded || s.followsAny(c.runs), true, true
		if outcomeOf(old) == succeeded {
			next.Earlier = old // for its values
		}
		return next, reasonSkip
	case !isChosen:
		if outcomeOf(old) == unfinished {
			old = &journalv1.StepRun{State: Skipped, Kept: true, PassedOver: true, Reason: reasonNotChosen, Series: next.Series}
		}
		c.runs[i], old.Outdated = s.followsAny(c.runs), true
		return old, ""
	case reason != "":
		c.runs[i] = true
		return next, reason
	case difference.Results != nil:
		c.mayRun[i], next.EarlierResults = true, difference.Results
		return next, difference.Reason
	}
	c.mayRun[i], next.Earlier = true, old
	return next, "only if " + c.graph.Names[s.firstMarked(c.mayRun)] + " runs"
}

// isFact reports whether an earlier outcome is a success of the day that the run goes on with.
func (c *continuation) isFact(old *journalv1.StepRun) bool {
	return c.repaired != nil && old.GetState() == Succeeded && !old.GetOutdated()
}

// staysFact reports whether step i, which was not edited, keeps its success.
func (c *continuation) staysFact(i int, old *journalv1.StepRun) bool {
	isOrdered := c.forced[i] || c.followsFrom[i]
	return c.isFact(old) && (!isOrdered && !c.answersAnew(i) || slices.Contains(c.Choice.GetSkip(), c.graph.Names[i]))
}

// answersAnew reports whether step i is there for the end of the flow or for a failure, and what it answers runs again.
func (c *continuation) answersAnew(i int) bool {
	s := c.graph.steps[i]
	return s.followsAny(c.runs) && (s.namesFlow || c.repaired.evaluate(s.condition, waivers{events: true}) == isFalse)
}

// assumeSuccess enters step i in repaired.
func (c *continuation) assumeSuccess(i int, planned *journalv1.StepRun) {
	if c.repaired == nil {
		return
	}
	c.repaired.bodyEnded = true
	switch {
	case planned.GetKept():
		c.repaired.steps[i] = planned
	case !c.forced[i] && c.repaired.evaluate(c.graph.steps[i].condition, waivers{events: true}) == isFalse:
		c.repaired.steps[i] = &journalv1.StepRun{State: Skipped}
	default:
		c.repaired.steps[i] = &journalv1.StepRun{State: Succeeded}
	}
}

// keepFact notes in a kept step why the user may want to repeat it. The steps after it that have not succeeded are
// decided again if a step before it runs.
func (c *continuation) keepFact(i int, old *journalv1.StepRun, change string) {
	s := c.graph.steps[i]
	c.runs[i] = s.followsAny(c.runs)
	if c.runs[i] {
		change = "a step before it runs again"
	}
	if change != "" && old.GetJob() != 0 {
		old.Reason = fmt.Sprintf("%s; `--from %s` repeats it", change, s.Name)
	}
}

// beginsSeries reports whether step i, if it runs, leaves the results of its earlier tasks behind.
func (c *continuation) beginsSeries(i int, old *journalv1.StepRun) bool {
	switch s := c.graph.steps[i]; {
	case c.forced[i], c.followsFrom[i] && (s.NoReuse || s.Spec.GetSpace().GetMap().GetEachDay()):
		return true
	case c.repaired != nil && !c.followsFrom[i]:
		return old != nil && c.answersAnew(i)
	default:
		isOutdated := s.followsAny(c.runs) && !s.keepsSeries()
		return isOutdated || (s.NoReuse && c.Compare != nil)
	}
}

// earlierOutcome returns step i as the new run would keep it; nil: it is new.
func (c *continuation) earlierOutcome(i int) *journalv1.StepRun {
	n, ok := c.Earlier.Graph.index[c.graph.Names[i]]
	if !ok {
		return nil
	}
	was := c.Earlier.State.GetSteps()[n]
	isStale := c.wasRenewed[n] && !hasOwnJob(was) && c.repaired == nil
	if was.GetEarlier() != nil && !isStale && !was.GetPassedOver() {
		was = was.GetEarlier() // that run was stopped before it had decided
	}
	old := proto.CloneOf(was)
	old.Kept, old.MadeUpBy = true, c.graph.steps[i].madeUpBy
	old.Earlier, old.EarlierResults, old.Forced = nil, nil, false
	if (isStale || c.IsNewDay) && !c.graph.steps[i].keepsSeries() {
		old.Series = 0
	}
	return old
}

// findDifference compares step i with the earlier one of its name.
func (c *continuation) findDifference(i int, old *journalv1.StepRun) Difference {
	if old == nil {
		return Difference{Reason: ReasonNew}
	}
	if old.GetMark() != nil && !c.IsNewDay { // its work was done by hand, whatever its job is
		return Difference{}
	}
	s, was := c.graph.steps[i], c.Earlier.Graph.steps[c.Earlier.Graph.index[c.graph.Names[i]]]
	isItsDay, _ := c.graph.isDayOf(s, c.Day) // Decide reports the error
	wasItsDay, _ := c.Earlier.Graph.isDayOf(was, c.Earlier.Day)
	switch {
	case c.isFact(old) && c.Compare == nil:
		return Difference{}
	case c.isFact(old):
		return c.Compare(i, old) // when it may start no longer matters
	case !slices.Equal(strings.Fields(s.After), strings.Fields(was.After)):
		return Difference{Reason: "its condition changed"}
	case isItsDay != wasItsDay:
		return Difference{Reason: "its days say otherwise now"}
	case c.Compare == nil, outcomeOf(old) == skipped && !old.GetOutdated() && !s.followsAny(c.runs) && !s.followsAny(c.mayRun) && !isForced(c.Choice, s.Name):
		return Difference{} // whatever its job is, it would be skipped again
	}
	return c.Compare(i, old)
}

// findReasonToRun says why step i does not keep its outcome although it has not changed; "": it does.
func (c *continuation) findReasonToRun(i int, old *journalv1.StepRun) string {
	switch s := c.graph.steps[i]; {
	case c.forced[i]:
		return "chosen by --from or --only"
	case c.IsNewDay:
		return "the last run was for " + c.Earlier.Day.String()
	case outcomeOf(old) == unfinished:
		return "it had not ended"
	case old.GetState() == Failed && !c.staysTolerated(i):
		return ReasonFailed
	case s.followsAny(c.runs):
		return "it follows " + c.graph.Names[s.firstMarked(c.runs)]
	case old.GetOutdated(), old.GetPassedOver() && !c.Resumes:
		return "it was left out"
	case s.NoReuse && c.Compare != nil && old.GetState() != Skipped:
		return "it has reuse: false"
	}
	return ""
}

// staysTolerated reports whether a step that makes up for step i had succeeded. Another day gets another try.
func (c *continuation) staysTolerated(i int) bool {
	return c.Day == c.Earlier.Day && slices.ContainsFunc(c.graph.steps[i].madeUpBy, func(n uint32) bool { return c.earlierOutcome(int(n)).GetState() == Succeeded })
}
