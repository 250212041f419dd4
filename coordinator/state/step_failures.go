// SPDX-License-Identifier: Apache-2.0

package state

import (
	"slices"

	"google.golang.org/protobuf/proto"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// UntoldFailures returns the steps that have failed in this run, that no other step can make up for, and of which the
// flow's receivers have not been told. A run that only cleans up has none: the message of its end is near.
func UntoldFailures(run *journalv1.FlowRun) (untold []uint32) {
	if run.GetStop() != nil {
		return nil
	}
	steps := run.GetSteps()
	mayMakeUp := func(n uint32) bool { return !hasStepEnded(steps[n]) || steps[n].GetState() == stepSucceeded }
	for i, s := range steps {
		if s.GetState() == stepFailed && !s.GetKept() && !s.GetFailureTold() && !slices.ContainsFunc(s.GetMadeUpBy(), mayMakeUp) {
			untold = append(untold, uint32(i))
		}
	}
	return untold
}

// tellStepFailures applies FlowChange.tell_failures. It passes over steps that were told of or have changed meanwhile.
func tellStepFailures(fj *flowJobs, flow *Job, steps []uint32) Result {
	untold := slices.DeleteFunc(UntoldFailures(flow.flow.FlowRun), func(i uint32) bool { return !slices.Contains(steps, i) })
	for _, i := range untold {
		flow = fj.jobs.writable(flow.ID)
		s := proto.CloneOf(flow.flow.Steps[i])
		s.FailureTold = true
		fj.setStep(flow, uint64(i), s)
		written := flow.Spec.GetFlow().GetSteps()[i]
		fj.step.raise(&journalv1.Occurrence{Type: stepFailure, Job: flow.ID, Name: written.GetName()}, written.GetSpec().GetNotify())
	}
	return Result{Existed: len(untold) == 0}
}

const stepFailure = "step.failed"

// wantsEarlyFailure reports whether a receiver is told of a failed step before its flow ends. One that asks only for
// "ended" is not: a program may take any message for the end.
func wantsEarlyFailure(b *Outbox, flowAsks, stepAsks []*volleyv1.Notify) bool {
	isToldByEvent := b.FindAsk(stepAsks, stepFailure, false) != nil || b.FindAsk(flowAsks, stepFailure, true) != nil
	if isToldByEvent || b.Receiver.GetChannel().GetFormat() == "aws" {
		return false
	}
	return slices.Contains(b.Receiver.GetOn(), "failed") || slices.ContainsFunc(flowAsks, func(ask *volleyv1.Notify) bool {
		return ask.GetTo() == b.Name() && (len(ask.GetOn()) == 0 || slices.Contains(ask.GetOn(), "failed"))
	})
}
