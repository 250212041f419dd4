// SPDX-License-Identifier: Apache-2.0

package flow

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/job/calendar"
	"github.com/volley-batch/volley/internal/text"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

var stepNameRE = lazyregexp.New(`^[\pL\pN_][` + text.NameLetters + `_-]*$`)

// step is a parsed FlowStep. Other steps are known by their index.
type step struct {
	*volleyv1.FlowStep
	condition *condition // nil: it starts at once
	operands  []operand
	days      calendar.Days
	closed    calendar.ClosedRule
	// clocks has its times of day by their text.
	clocks map[string]calendar.Clock

	// named are the steps in its condition. follows adds those that flow.ended is about, if it namesFlow.
	named, follows []int
	madeUpBy       []uint32
	// isFinal: it names flow.ended or flow.failed, or follows a step that does.
	namesFlow, isFinal bool
	isNamedInBody      bool
}

func parseStep(written *volleyv1.FlowStep) (s *step, err error) {
	switch name := written.GetName(); {
	case !stepNameRE.MatchString(name):
		return nil, errorAt(cmp.Or(name, `""`), "", "the name of a step has letters, digits, '-' and '_'")
	case name == "event", name == "flow", keywordOf(name) != "", numberRE.MatchString(name):
		return nil, errorAt(name, "", "%s has a meaning of its own in conditions: give the step another name", name)
	}
	s = &step{FlowStep: written, clocks: map[string]calendar.Clock{}}
	if source, operands := scanOperands(s.After); strings.TrimSpace(source) != "" {
		s.operands = operands
		if s.condition, err = parseCondition(source, operands); err != nil {
			return nil, errorAt(s.Name, "after", "%v", err)
		}
	}
	if s.days, err = calendar.ParseDays(s.Days); err != nil {
		return nil, errorAt(s.Name, "days", "%v", err)
	}
	if s.closed, err = calendar.ParseClosedRule(&volleyv1.Timetable{Closed: s.Closed}); err != nil {
		return nil, errorAt(s.Name, "closed", "%v", errors.Unwrap(err))
	}
	if s.Closed != "" && len(s.Days) == 0 {
		return nil, errorAt(s.Name, "closed", "it needs the step's `days`; for a step that rests on closed days write `days: workday`")
	}
	for n, clock := range []string{s.NotBefore, s.LateStart, s.LateEnd} {
		if clock == "" {
			continue
		}
		if s.clocks[clock], err = calendar.ParseClock(clock); err != nil {
			return nil, errorAt(s.Name, []string{"notBefore", "late", "late"}[n], "%v", err)
		}
	}
	return s, s.checkDurations()
}

func (s *step) checkDurations() error {
	for n, ms := range []int64{s.DelayMs, s.LateLastsMs, s.RetryEveryMs, s.RetryForMs} {
		if ms < 0 || ms > maxWaitMS {
			return errorAt(s.Name, []string{"notBefore", "late", "retry", "retry"}[n], "a duration is between 0 and 366 days")
		}
	}
	switch attempts := int64(max(1, s.Spec.GetRetry().GetAttempts())); {
	case s.RetryEveryMs == 0 && s.RetryForMs == 0:
	case s.RetryEveryMs == 0 || s.RetryForMs <= s.RetryEveryMs:
		return errorAt(s.Name, "retry", "it needs `every` and a longer `for`, as in {every: 1m, for: 4h}")
	case s.RetryForMs/s.RetryEveryMs > maxAttempts/attempts:
		return errorAt(s.Name, "retry", "these are %d tries, and at most %d are allowed: make `every` longer", s.RetryForMs/s.RetryEveryMs, maxAttempts/attempts)
	}
	return nil
}

func (s *step) operandError(o operand, message string) *Error {
	return &Error{Step: s.Name, Key: "after", Msg: message, Offset: o.offset}
}

func (s *step) mayBeLate() bool { return s.LateStart != "" || s.LateEnd != "" || s.LateLastsMs > 0 }

// events returns those that its condition names.
func (s *step) events() (names []string) {
	for _, o := range s.operands {
		if o.kind == ofEvent {
			names = append(names, o.key)
		}
	}
	return names
}

// firstMarked returns the first step that it follows and that is marked, or -1.
func (s *step) firstMarked(marks []bool) int {
	if at := slices.IndexFunc(s.follows, func(n int) bool { return marks[n] }); at >= 0 {
		return s.follows[at]
	}
	return -1
}

func (s *step) followsAny(marks []bool) bool { return s.firstMarked(marks) >= 0 }

// keepsSeries reports whether the step keeps its series when what it follows runs again. The records of a map say what
// has changed, and so do the points of a sweep that follows only the step whose best it takes.
func (s *step) keepsSeries() bool {
	return s.Spec.GetSpace().GetMap() != nil || s.followsOnlySourceOfPoints()
}

func (s *step) followsOnlySourceOfPoints() bool {
	dependencies := s.Spec.GetDependsOn()
	source := slices.IndexFunc(dependencies, (*volleyv1.Dependency).GetGivesRecords)
	if source < 0 || len(s.operands) == 0 {
		return false
	}
	isOther := func(o operand) bool { return !strings.HasSuffix(dependencies[source].GetJobId(), "."+o.owner) }
	return !slices.ContainsFunc(s.operands, isOther)
}
