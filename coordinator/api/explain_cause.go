// SPDX-License-Identifier: Apache-2.0

package api

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/coordinator/internal/flows"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/scheduler"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/job/bill"
	"github.com/volley-batch/volley/internal/job/flow"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// maxChainLinks bounds how long a search blocks the engine's loop. The last link then stands for the cause.
	maxChainLinks = 10_000
	// maxNamedLinks bounds RootCause.via.
	maxNamedLinks = 3
)

// chainLink is a job, or one of its tasks. The tasks of a flow are its steps.
type chainLink struct {
	job  *state.Job
	task *uint64
}

// causeFinder follows dependencies and steps within one view of the state. The names and dependencies of jobs are
// public; the steps of a flow are not, so a chain ends at a flow that the caller may not read.
type causeFinder struct {
	st     *state.State
	caller request.Caller
	// described is the flow that steps and stepIndex are of.
	described *state.Job
	steps     []*volleyv1.StepStatus
	stepIndex map[string]uint64
}

// findRootCause returns the end of the chain from start, without its explanation; nil if start is its own cause.
func (f *causeFinder) findRootCause(start chainLink) *volleyv1.RootCause {
	link := f.nextLink(start)
	if link.job == nil {
		return nil
	}
	cause := &volleyv1.RootCause{}
	for range maxChainLinks {
		next := f.nextLink(link)
		if next.job == nil {
			break
		}
		switch {
		case next.job.Spec.GetStepOf().GetJob() == link.job.ID: // a step and its job are one to users
		case len(cause.Via) < maxNamedLinks:
			cause.Via = append(cause.Via, f.nameOf(link))
		default:
			cause.ViaOmitted++
		}
		link = next
	}
	cause.JobId, cause.Name = link.job.IDString(), f.nameOf(link)
	if link.task != nil {
		cause.JobId = link.job.TaskID(*link.task)
	}
	return cause
}

func (f *causeFinder) isReadableFlow(j *state.Job) bool {
	return j.IsFlow() && f.caller.AccessTo(f.st, j) != request.SeeJob
}

func (f *causeFinder) nameOf(l chainLink) string {
	switch {
	case l.task == nil:
		return l.job.Name()
	case f.isReadableFlow(l.job):
		return l.job.Name() + "." + l.job.Spec.GetFlow().GetSteps()[*l.task].GetName()
	}
	return l.job.Name() + ":" + strconv.FormatUint(l.job.IndexAt(*l.task), 10)
}

// nextLink returns what l waits for, or has failed or was skipped because of. Its job is nil if there is none.
func (f *causeFinder) nextLink(l chainLink) chainLink {
	if !f.isReadableFlow(l.job) || l.job.UnsatisfiedDependencies() > 0 {
		job, task := scheduler.BlockingDependency(f.st, l.job, l.task)
		return chainLink{job, task}
	}
	if f.described != l.job {
		f.loadSteps(l.job)
	}
	switch {
	case len(f.steps) == 0:
		return chainLink{}
	case l.task == nil:
		return f.chooseStep(f.stepsBlockingFlow())
	case f.blockingJobOf(*l.task) != nil:
		return chainLink{job: f.blockingJobOf(*l.task)}
	}
	return f.chooseStep(f.stepsBlocking(f.steps[*l.task]))
}

func (f *causeFinder) loadSteps(j *state.Job) {
	f.described, f.steps, f.stepIndex = j, nil, map[string]uint64{}
	if j.Proto().GetCancelled() { // that is the cause for all its steps
		return
	}
	f.steps = flows.Describe(f.st, j).GetSteps()
	for i, s := range f.steps {
		f.stepIndex[s.GetName()] = uint64(i)
	}
}

// blockingJobOf returns the job of a step that runs, has failed or waits for its next try; else nil.
func (f *causeFinder) blockingJobOf(step uint64) *state.Job {
	run := f.described.FlowRun().GetSteps()[step]
	if run.GetState() == flow.Succeeded || run.GetState() == flow.Skipped {
		return nil
	}
	return f.st.Job(run.GetJob())
}

// stepsBlockingFlow leaves out steps without a job: the flow's own reason says all about them.
func (f *causeFinder) stepsBlockingFlow() (list []uint64) {
	isStoppedAtBudget := f.described.Terminal() && f.described.Proto().GetBill().GetStoppedAtBudget()
	for i, s := range f.steps {
		if isStoppedAtBudget && bill.IsStopReason(s.GetReason()) {
			continue // its job would only repeat the flow's reason
		}
		if f.blockingJobOf(uint64(i)) != nil && !s.GetTolerated() && (s.GetState() == flow.Failed) == f.described.Terminal() {
			list = append(list, uint64(i))
		}
	}
	return list
}

// stepsBlocking returns the steps for which s waits, or because of which it was skipped.
func (f *causeFinder) stepsBlocking(s *volleyv1.StepStatus) (list []uint64) {
	for _, name := range s.GetAfterSteps() {
		blocks := false
		switch f.steps[f.stepIndex[name]].GetState() {
		case flow.Waiting, flow.Running:
			blocks = s.GetState() == flow.Waiting && s.GetWaitsUntil() == 0
		case flow.Failed, flow.Skipped: // a step that is skipped for its days, or on request, names no other
			blocks = s.GetState() == flow.Skipped && slices.Contains(strings.Fields(s.GetReason()), name)
		}
		if blocks {
			list = append(list, f.stepIndex[name])
		}
	}
	return list
}

// chooseStep returns the step that needs attention most. One without a job ranks as its flow does.
func (f *causeFinder) chooseStep(steps []uint64) chainLink {
	if len(steps) == 0 {
		return chainLink{}
	}
	return chainLink{f.described, new(slices.MinFunc(steps, func(a, b uint64) int {
		return scheduler.CompareBlockers(cmp.Or(f.blockingJobOf(a), f.described), cmp.Or(f.blockingJobOf(b), f.described))
	}))}
}
