// SPDX-License-Identifier: Apache-2.0

package jobwarnings

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/internal/taskwaits"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/job/nodefacts"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/finding/legacy"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Collector gathers the findings of jobs.
type Collector struct {
	State *state.State
	// Waits has what workers say of running tasks. It may be nil.
	Waits *taskwaits.Registry
	// WalksAllTasks is for a response about one job. Without it the cost does not grow with the tasks, and the list lacks
	// what ended ones have found, unless that has failed the job.
	WalksAllTasks bool
}

// OfJob returns the list of a job, or of a flow and its steps.
func (c Collector) OfJob(j *state.Job) *List {
	l := OfSpec(j.Spec)
	if j.IsFlow() {
		c.addSteps(l, j)
	} else {
		c.addRun(l, "", j)
	}
	return l
}

// OfTask returns what is known of the job before it runs, and what one task has found. The tasks of a flow are its steps.
func (c Collector) OfTask(j *state.Job, index uint64) *List {
	if j.IsFlow() {
		l := NewList(j.Spec)
		step := j.Spec.GetFlow().GetSteps()[index]
		l.Add(step.GetName(), legacy.FindingsOfSpec(step.GetSpec())...)
		c.addStep(l, step.GetName(), j.FlowRun().GetSteps()[index])
		return l
	}
	l := OfSpec(j.Spec)
	addTaskFindings(l, "", state.FindingsOfTask(j, index))
	for _, w := range c.LiveWarnings(j) {
		if w.GetTask() == "" || w.GetIndex() == j.IndexAt(index) {
			l.Add("", w.GetFinding())
		}
	}
	return l
}

func (c Collector) addSteps(l *List, flow *state.Job) {
	for i, run := range flow.FlowRun().GetSteps() {
		c.addStep(l, flow.Spec.GetFlow().GetSteps()[i].GetName(), run)
	}
	// The bill of a flow has those of its steps, and of their earlier tries.
	for _, f := range slices.Concat(state.FindingsOfOutcome(flow), state.BillHints(flow), state.FlowBypassWarnings(c.State, flow)) {
		isSame := func(other *volleyv1.Finding) bool {
			return other.GetKind() == f.GetKind() && other.GetSubject() == f.GetSubject()
		}
		if !slices.ContainsFunc(l.found, isSame) {
			l.Add("", f)
		}
	}
}

func (c Collector) addStep(l *List, step string, run *journalv1.StepRun) {
	j := c.State.Job(run.GetJob())
	switch {
	case j == nil, run.GetState() == volleyv1.StepState_STEP_STATE_SKIPPED:
	case run.GetMark() != nil && j.FatalWarning() != nil: // a user has accepted it
		l.unshown = append(l.unshown, j.FatalWarning())
	case run.GetKept():
		c.addKeptResults(l, step, j)
	default:
		l.Add(step, legacy.FindingsOfSpec(j.Spec)...)
		c.addRun(l, step, j)
	}
}

// addKeptResults adds what holds for the results of an earlier run, and not what was said of its job file, plan or bill.
func (c Collector) addKeptResults(l *List, step string, j *state.Job) {
	l.Add(step, legacy.ReadSpec(j.Spec)...)
	l.Add(step, slices.DeleteFunc(state.FindingsOfOutcome(j), func(f *volleyv1.Finding) bool { return !finding.RecordsSkipped.Is(f) })...)
	if c.WalksAllTasks {
		addTaskFindings(l, step, state.FindingsOfTasks(j, true))
	}
}

// addRun adds what was found after the submit.
func (c Collector) addRun(l *List, step string, j *state.Job) {
	l.Add(step, state.FindingsOfOutcome(j)...)
	l.Add(step, state.BillHints(j)...)
	if c.WalksAllTasks {
		addTaskFindings(l, step, state.FindingsOfTasks(j, false))
		l.Add(step, nodefacts.Warnings(j.Spec, state.NodeFactsOfResults(j))...)
		l.Add(step, state.WarnOfFailingHosts(c.State, j)...)
		l.reads = append(l.reads, stepReads{step, j.Spec, state.ReadsOf(j)})
	} else {
		addTaskFindings(l, step, state.TaskFindings{Current: finding.Append(nil, j.FatalWarning())})
	}
	for _, w := range c.LiveWarnings(j) {
		l.Add(step, w.GetFinding())
	}
	if c.Waits != nil {
		l.Add(step, finding.OfSilence(c.Waits.Silences.DescribeUnusual(c.State, j)))
	}
}

// addTaskFindings makes the tasks that have skipped records the examples of their job's finding, if the list has that.
func addTaskFindings(l *List, step string, found state.TaskFindings) {
	l.unshown = append(l.unshown, found.Others...)
	ofJob := slices.IndexFunc(l.found, func(f *volleyv1.Finding) bool { return finding.RecordsSkipped.Is(f) && f.GetStep() == step })
	for _, f := range found.Current {
		if ofJob >= 0 && finding.RecordsSkipped.Is(f) {
			examples := f.GetExamples()
			f = proto.CloneOf(l.found[ofJob]) // Fields merges equal findings
			f.Examples = examples
		}
		l.Add(step, f)
	}
}

// LiveWarnings returns Job.task_warnings, before the rules are applied.
func (c Collector) LiveWarnings(j *state.Job) (list []*volleyv1.TaskWarning) {
	if c.Waits != nil {
		list = append(list, c.Waits.WarningsOf(c.State, j)...)
	}
	if f := state.WarnOfGPUList(c.State, j); f != nil {
		list = append(list, &volleyv1.TaskWarning{Job: j.ID, Text: finding.Sentence(f), Finding: f})
	}
	return list
}
