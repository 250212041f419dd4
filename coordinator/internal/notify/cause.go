// SPDX-License-Identifier: Apache-2.0

package notify

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/cluster/secret"
	"github.com/volley-batch/volley/internal/text/failure"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// addFailure adds the cause from the explanation of what has failed, if that has one.
func addFailure(ctx context.Context, tails *tailReader, r *report, x *volleyv1.ExplainJobResponse, job *volleyv1.Job) {
	c, isOfOther := failure.LeadingCause(x)
	if c == nil {
		return
	}
	if isOfOther {
		r.effect = tails.mask.Replace(x.GetReason())
	} else if job.GetCancelled() {
		r.effect = r.Reason
	}
	if tails.cfg.AddRankErrors != nil {
		tails.cfg.AddRankErrors(ctx, c)
	}
	if c.GetOutputUnread() {
		failure.AddOutput(c, []byte(tails.readMaskedTail(ctx, c.GetExampleTask(), stdout)), []byte(tails.readMaskedTail(ctx, c.GetExampleTask(), stderr)))
	}
	for _, text := range []*string{&c.Error, &c.Ending, &c.ExampleRecord} {
		*text = cleanLine(tails.mask.Replace(*text))
	}
	for i, later := range c.GetLaterErrors() {
		c.LaterErrors[i] = cleanLine(tails.mask.Replace(later))
	}
	r.Failure = c
	if c.GetHasOtherErrors() && !job.GetFlow() && !isOfOther {
		r.otherErrors = describeOtherKinds(failure.OwnKinds(job, x.GetFailures()), tails.mask)
	}
}

// describeOtherKinds returns a line for each of the few kinds of failure that follow the first.
func describeOtherKinds(kinds []*volleyv1.FailureGroup, mask secret.Mask) (lines []string) {
	for i := 1; i < min(len(kinds), maxFailureGroups); i++ {
		lines = append(lines, cleanLine(mask.Replace(failure.Kind(kinds[i])))+", in "+render.Plural(kinds[i].GetCount(), "task"))
	}
	if len(kinds) > maxFailureGroups {
		lines = append(lines, fmt.Sprintf("these are the first %d of %d kinds of failure", maxFailureGroups, len(kinds)))
	}
	return lines
}

// causeLines returns the labels and texts with which a report that has a Failure begins.
func causeLines(r *report) [][2]string {
	c := r.Failure
	lines := [][2]string{{"Error", failure.Headline(c)}}
	for _, fact := range failure.CauseFacts(c) {
		lines = append(lines, [2]string{strings.ToUpper(fact[0][:1]) + fact[0][1:], fact[1]})
	}
	hasProgramsWords := c.GetEnding() != "" || c.GetExampleRecord() != ""
	if !hasProgramsWords && len(c.GetOtherSteps()) == 0 { // with several steps, the output may be another's
		lines = append(lines, [2]string{"Last output", r.LastOutput})
	}
	for _, other := range r.otherErrors {
		lines = append(lines, [2]string{"Also", other})
	}
	return append(lines, [2]string{"Effect", cleanLine(r.effect)})
}

// explanationLines returns what a report without a Failure says of its reasons.
func explanationLines(r *report) (lines [][2]string) {
	for _, kind := range r.Failures {
		lines = append(lines, [2]string{"Failed", kind})
	}
	if r.FailureKinds > len(r.Failures) {
		lines = append(lines, [2]string{"Failed", fmt.Sprintf("these are the first %d of %d kinds of failure", len(r.Failures), r.FailureKinds)})
	}
	if r.Attempt > 1 {
		lines = append(lines, [2]string{"Attempts", render.Count(int(r.Attempt))})
	}
	return slices.Concat(lines, [][2]string{{"Why", r.Why}, {"Cause", r.Cause}, {"Remedy", r.Remedy}, {"Last output", r.LastOutput}})
}
