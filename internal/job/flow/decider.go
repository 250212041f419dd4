// SPDX-License-Identifier: Apache-2.0

package flow

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/job/binding"
	"github.com/volley-batch/volley/internal/text"
	"github.com/volley-batch/volley/internal/text/render"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// Decisions are what is due in a run. The starts rely on the changes.
type Decisions struct {
	Changes []*journalv1.StepChange
	Starts  []Start
	// Cancels are the running steps that FlowRun.stop ends.
	Cancels []int
	// Next is when more is due if nothing else happens, in Unix milliseconds; 0: never.
	Next int64
}

// Start is a step to submit or, if it has had a try, to try again.
type Start struct {
	Step int
	// Series has the earlier results that it may take; 0: none.
	Series uint64
}

// truth is the value of a condition. `and` is the minimum of two, and `or` the maximum.
type truth uint8

const (
	isFalse  truth = iota
	isBroken       // it needs a value that is missing, or of the wrong kind
	isUnknown
	isTrue
)

func truthOf(isKnown, holds bool) truth {
	switch {
	case !isKnown:
		return isUnknown
	case holds:
		return isTrue
	}
	return isFalse
}

// decider makes one pass over the steps of a run, each after those that it follows.
type decider struct {
	*Run
	now int64
	// steps has the changes so far, so that one pass skips a whole branch.
	steps   []*journalv1.StepRun
	events  []string
	renewed []bool
	// chosenSucceeded says, for a kept step, whether all steps before it that do run have succeeded.
	chosenSucceeded []truth
	// cleansUp marks the steps that go on after FlowRun.stop.
	cleansUp              []bool
	bodyEnded, bodyFailed bool
	// problem says why the last broken comparison was so.
	problem string
	out     Decisions
}

func newDecider(r *Run, now int64) *decider {
	return &decider{
		Run: r, now: now, steps: slices.Clone(r.State.GetSteps()), events: r.Events(), renewed: r.renewedSteps(),
		chosenSucceeded: make([]truth, len(r.Graph.steps)), cleansUp: make([]bool, len(r.Graph.steps)),
	}
}

func (d *decider) decideAll() Decisions {
	for at, i := range d.Graph.order {
		if at == len(d.Graph.body) {
			d.judgeBody()
		}
		d.cleansUp[i] = d.State.GetStop() != nil && d.isCleanup(i)
		d.decideStep(i)
		outcome := outcomeOf(d.steps[i])
		if d.chosenSucceeded[i] = truthOf(outcome != unfinished, outcome == succeeded); d.steps[i].GetKept() {
			d.chosenSucceeded[i] = isTrue
			for _, n := range d.Graph.steps[i].follows {
				d.chosenSucceeded[i] = min(d.chosenSucceeded[i], d.chosenSucceeded[n])
			}
			d.holdBackFact(i)
		}
	}
	return d.out
}

// holdBackFact hides the success of kept step i from the steps after it while a step before it runs again, and for
// good if that fails. So they keep their order, and start on nothing that has failed.
func (d *decider) holdBackFact(i int) {
	if !d.Graph.KeepsFacts || d.steps[i].GetState() != Succeeded || d.chosenSucceeded[i] == isTrue {
		return
	}
	switch d.evaluate(d.Graph.steps[i].condition, waivers{events: true}) {
	case isTrue:
	case isUnknown:
		d.steps[i] = &journalv1.StepRun{State: Waiting, Kept: true}
	case isFalse:
		d.steps[i] = &journalv1.StepRun{State: Skipped, Kept: true}
	}
}

// judgeBody finds flow.ended and flow.failed. Final steps make up for nothing here, or flow.failed could change again.
func (d *decider) judgeBody() {
	makesUp := func(n uint32) bool { return d.steps[n].GetState() == Succeeded && !d.Graph.steps[n].isFinal }
	d.bodyEnded = !slices.ContainsFunc(d.Graph.body, func(i int) bool { return outcomeOf(d.steps[i]) == unfinished })
	d.bodyFailed = d.State.GetStop() != nil || slices.ContainsFunc(d.Graph.body, func(i int) bool {
		return d.steps[i].GetState() == Failed && !slices.ContainsFunc(d.steps[i].GetMadeUpBy(), makesUp)
	})
}

// isCleanup reports whether step i is there for the end of the flow, answers a step that has not succeeded, or follows
// a step that does.
func (d *decider) isCleanup(i int) bool {
	s := d.Graph.steps[i]
	if s.isFinal || s.followsAny(d.cleansUp) {
		return true
	}
	return slices.ContainsFunc(s.condition.stepsThatMayFail(), func(name string) bool {
		return outcomeOf(d.steps[d.Graph.index[name]])&(failed|skipped) != 0
	})
}

// isStopped reports whether FlowRun.stop holds for step i.
func (d *decider) isStopped(i int) bool { return d.State.GetStop() != nil && !d.cleansUp[i] }

func (d *decider) decideStep(i int) {
	s := d.steps[i]
	switch {
	case s.GetKept(), s.GetState() == Skipped:
		return
	case d.isStopped(i) && s.GetState() == Running:
		d.out.Cancels = append(d.out.Cancels, i)
		return
	case d.isStopped(i) && s.GetState() == Waiting && s.GetTries() > 0:
		d.endStep(i, Failed, d.State.GetStop().GetReason())
		return
	case s.GetTries() > 0:
		if s.GetState() == Waiting {
			d.startAt(i, s.GetWaitsUntil())
		}
		d.checkLateness(i)
		return
	case s.GetState() != Waiting:
		return
	}
	keeps := d.keepsEarlier(i)
	isItsDay, err := d.Graph.isDayOf(d.Graph.steps[i], d.Day)
	isItsDay = isItsDay || s.GetForced()
	switch {
	case d.IsHeld, keeps == isUnknown:
	case keeps == isTrue:
		d.recordChange(i, journalv1.StepChangeKind_STEP_CHANGE_KIND_KEEP, "")
		d.steps[i] = s.GetEarlier()
	case err != nil:
		d.endStep(i, Failed, "days: "+err.Error())
	default:
		d.followCondition(i, isItsDay)
	}
	if d.steps[i].GetState() == Waiting && keeps == isFalse && isItsDay && !s.GetPassedOver() {
		d.checkLateness(i)
	}
}

// keepsEarlier says whether all that step i follows has turned out as in the run of its StepRun.earlier.
func (d *decider) keepsEarlier(i int) truth {
	if d.steps[i].GetEarlier() == nil || d.steps[i].GetPassedOver() || d.renewed[i] {
		return isFalse
	}
	keeps := isTrue
	for _, n := range d.Graph.steps[i].follows {
		outcome := outcomeOf(d.steps[n])
		keeps = min(keeps, truthOf(outcome != unfinished, outcome == succeeded || d.steps[n].GetKept()))
	}
	return keeps
}

// followCondition decides on a step that has not started. One that is not to run still waits for the steps before it,
// so that those after it keep their order; it waits for no event.
func (d *decider) followCondition(i int, isItsDay bool) {
	s := d.steps[i]
	isLeftOut := !isItsDay || s.GetPassedOver()
	switch holds := d.evaluate(d.Graph.steps[i].condition, waivers{events: isLeftOut || d.isStopped(i), keptSteps: s.GetForced()}); {
	case holds == isUnknown:
	case d.isStopped(i) && !isLeftOut:
		d.endStep(i, Skipped, d.State.GetStop().GetReason())
	case holds == isFalse:
		d.endStep(i, Skipped, d.describeFalse(i))
	case !isItsDay:
		d.endStep(i, Skipped, fmt.Sprintf("%s is not one of its days (%s)", d.Day, render.FirstNames(d.Graph.steps[i].Days)))
	case s.GetPassedOver():
		d.recordChange(i, journalv1.StepChangeKind_STEP_CHANGE_KIND_PASS_OVER, reasonSkip)
		d.steps[i] = &journalv1.StepRun{State: Skipped, PassedOver: true, Job: s.GetEarlier().GetJob()}
	case holds == isBroken:
		d.endStep(i, Failed, "its condition cannot be decided: "+d.problem)
	case d.findEmptyList(i) != "":
		d.endStep(i, Skipped, "the list "+d.findEmptyList(i)+" is empty")
	case s.GetWaitsUntil() != 0:
		d.startAt(i, s.GetWaitsUntil())
	default:
		at := max(d.now+d.Graph.steps[i].DelayMs, d.timeOf(i, d.Graph.steps[i].NotBefore))
		if at > d.now {
			reason := "waits until " + time.UnixMilli(at).In(d.Graph.Calendar.Location()).Format(time.DateTime+" MST")
			d.recordChange(i, journalv1.StepChangeKind_STEP_CHANGE_KIND_WAIT, reason).WaitsUntil = at
		}
		d.startAt(i, at)
	}
}

// findEmptyList returns the STEP.KEY of a list that leaves step i without tasks, or "".
func (d *decider) findEmptyList(i int) string {
	for _, p := range d.Graph.steps[i].Spec.GetSpace().GetSweep().GetParams() {
		if name := binding.ListName(p); name != "" {
			o := newOperand(name, -1)
			if string(d.valueOf(d.steps[d.Graph.index[o.owner]], o.key).AppendJSON(nil)) == "[]" {
				return name
			}
		}
	}
	return ""
}

// describeFalse says what has become of the steps that the condition of step i names.
func (d *decider) describeFalse(i int) string {
	var facts []string
	for _, o := range d.Graph.steps[i].operands {
		switch s := d.steps[d.Graph.index[o.owner]]; {
		case o.kind == ofFlow && d.bodyFailed:
			facts = append(facts, "the flow has failed")
		case o.kind == ofFlow && d.bodyEnded:
			facts = append(facts, "the flow has not failed")
		case o.kind == ofLateness && !s.GetLate():
			facts = append(facts, o.owner+" was not late")
		case !o.namesStep() || outcomeOf(s) == unfinished:
		case o.kind == ofValue && outcomeOf(s)&o.outcomes != 0:
			facts = append(facts, fmt.Sprintf("%s is %s", o, text.Clip(d.valueOf(s, o.key).AppendJSON(nil), 60)))
		case s.GetState() == Skipped && d.State.GetSteps()[d.Graph.index[o.owner]].GetState() == Succeeded:
			facts = append(facts, "a step before "+o.owner+" has not succeeded this time")
		case s.GetState() == Skipped:
			facts = append(facts, o.owner+" was skipped")
		case s.GetState() == Failed && o.kind == ofValue:
			facts = slices.Insert(facts, 0, fmt.Sprintf("%s has failed, so it has no result %.60q", o.owner, o.key))
		case s.GetState() == Failed:
			facts = slices.Insert(facts, 0, o.owner+" has failed")
		default:
			facts = append(facts, o.owner+" has succeeded")
		}
	}
	return render.FirstNames(slices.Compact(facts))
}

func (d *decider) startAt(i int, at int64) {
	if at > d.now {
		d.wakeAt(at)
		return
	}
	start := Start{Step: i}
	if !d.renewed[i] || d.Graph.steps[i].keepsSeries() || d.Graph.KeepsFacts {
		start.Series = d.steps[i].GetSeries()
	}
	d.out.Starts = append(d.out.Starts, start)
}

func (d *decider) wakeAt(at int64) { d.out.Next = min(cmp.Or(d.out.Next, at), at) }

// timeOf returns a time of day of step i in Unix milliseconds; 0 for none.
func (d *decider) timeOf(i int, clock string) int64 {
	if clock == "" {
		return 0
	}
	return d.Graph.Calendar.At(d.Day, d.Graph.steps[i].clocks[clock]).UnixMilli()
}

// checkLateness goes by the recorded times, so it also finds a step that was late while there was no leader.
func (d *decider) checkLateness(i int) {
	written, s := d.Graph.steps[i], d.steps[i]
	if mayBeKept := len(s.GetEarlierResults()) > 0 && s.GetStartedAt() == 0; mayBeKept || !written.mayBeLate() {
		return
	}
	check := func(deadline, happenedAt int64, reason string) {
		switch {
		case deadline <= d.WaivedUntil || d.steps[i].GetLate():
		case cmp.Or(happenedAt, d.now) > deadline:
			d.recordChange(i, journalv1.StepChangeKind_STEP_CHANGE_KIND_LATE, reason)
			d.steps[i] = proto.CloneOf(s)
			d.steps[i].Late = true
		case happenedAt == 0:
			d.wakeAt(deadline + 1)
		}
	}
	check(d.timeOf(i, written.LateStart), cmp.Or(s.GetStartedAt(), s.GetStoppedAt()), "it has not started by "+written.LateStart)
	check(d.timeOf(i, written.LateEnd), s.GetStoppedAt(), "it has not ended by "+written.LateEnd)
	if written.LateLastsMs > 0 && s.GetStartedAt() != 0 {
		check(s.GetStartedAt()+written.LateLastsMs, s.GetStoppedAt(), "it lasts longer than "+render.Duration(time.Duration(written.LateLastsMs)*time.Millisecond))
	}
}

func (d *decider) recordChange(i int, kind journalv1.StepChangeKind, reason string) *journalv1.StepChange {
	change := &journalv1.StepChange{Index: uint32(i), Kind: kind, Reason: reason}
	d.out.Changes = append(d.out.Changes, change)
	return change
}

// endStep skips or fails a step that has not started.
func (d *decider) endStep(i int, state volleyv1.StepState, reason string) {
	kind := journalv1.StepChangeKind_STEP_CHANGE_KIND_SKIP
	if state == Failed {
		kind = journalv1.StepChangeKind_STEP_CHANGE_KIND_FAIL
	}
	d.recordChange(i, kind, reason)
	d.steps[i] = &journalv1.StepRun{State: state, Late: d.steps[i].GetLate(), MadeUpBy: d.steps[i].GetMadeUpBy()}
}

// waivers are the parts of a condition that count as true.
type waivers struct{ events, keptSteps bool }

func (d *decider) evaluate(c *condition, waived waivers) truth {
	switch {
	case c == nil:
		return isTrue
	case c.anyOne:
		return max(d.evaluate(c.parts[0], waived), d.evaluate(c.parts[1], waived))
	case len(c.parts) > 0:
		return min(d.evaluate(c.parts[0], waived), d.evaluate(c.parts[1], waived))
	case len(c.operands) == 0:
		return d.evaluateComparison(c)
	}
	o := c.operands[0]
	n := d.Graph.index[o.owner]
	switch s, outcome := d.steps[n], outcomeOf(d.steps[n]); {
	case o.kind == ofEvent:
		return truthOf(waived.events || slices.Contains(d.events, o.key), true)
	case o.kind == ofFlow:
		return truthOf(d.bodyEnded, waived.keptSteps || o.key == "ended" || d.bodyFailed != c.negated)
	case waived.keptSteps && s.GetKept():
		return d.chosenSucceeded[n]
	case o.kind == ofOutcome:
		return truthOf(outcome != unfinished, (outcome&o.outcomes != 0) != c.negated)
	case o.kind == ofLateness:
		hasMetDeadlines := s.GetStartedAt() != 0 && d.Graph.steps[n].LateEnd == "" && d.Graph.steps[n].LateLastsMs == 0
		return truthOf(s.GetLate() || outcome != unfinished || hasMetDeadlines, s.GetLate() != c.negated)
	}
	return d.evaluateComparison(c)
}

// evaluateComparison is false, also under `not`, if a step has ended in a way that leaves no such value.
func (d *decider) evaluateComparison(c *condition) truth {
	stepOf := func(o operand) *journalv1.StepRun { return d.steps[d.Graph.index[o.owner]] }
	hasValues := isTrue
	for _, o := range c.operands {
		outcome := outcomeOf(stepOf(o))
		hasValues = min(hasValues, truthOf(outcome != unfinished, outcome&o.outcomes != 0))
	}
	if hasValues != isTrue {
		return hasValues
	}
	values := make([]sharding.Value, len(c.operands))
	for n, o := range c.operands {
		values[n] = d.valueOf(stepOf(o), o.key)
	}
	var problems []string
	for _, opposite := range []bool{false, true} {
		// Only now are the kinds known, which the compiler checks.
		compiled, err := c.compile(opposite, func(n int) []sharding.Value { return values[n : n+1] })
		if err != nil {
			problems = append(problems, err.Error())
			break
		}
		if compiled.Holds(values) {
			return truthOf(true, !opposite)
		}
	}
	for _, o := range c.operands {
		problems = append(problems, d.describeValue(stepOf(o), o))
	}
	d.problem = text.Clip(strings.Join(problems, "; "), 1000)
	return isBroken
}
