// SPDX-License-Identifier: Apache-2.0

package flows

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/job/binding"
	"github.com/volley-batch/volley/internal/job/flow"
	"github.com/volley-batch/volley/internal/text/render"
	"github.com/volley-batch/volley/internal/text/spelling"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// keepsFacts reports whether a flow that was submitted is the work of a day.
func keepsFacts(spec *volleyv1.JobSpec) bool {
	return spec.GetFiring() != nil || spec.GetProvenance().GetDayCounts()
}

// isForDay reports whether a flow that is being submitted has a schedule, or was given its day.
func isForDay(spec *volleyv1.JobSpec) bool { return keepsFacts(spec) || spec.GetFlow().GetDay() != "" }

// isDayWork is false for an incremental map, whose results outlast the day and so have to follow its inputs.
func isDayWork(step *volleyv1.FlowStep, bound *volleyv1.JobSpec) bool {
	m := bound.GetSpace().GetMap()
	return m == nil || step.GetNoReuse() || m.GetOverHasDay() || bound.GetProvenance().GetDayCounts() || binding.ChangesDaily(step.GetSpec())
}

// findRepairs returns the texts of flow.FindEdits that are no edits of a succeeded step: those that it shares with a
// step that has work left, such as a common module or variable, and those of files that a step writes.
func findRepairs(now *volleyv1.Flow, earlier *View) map[string]bool {
	repairs := map[string]bool{}
	for _, step := range now.GetSteps() {
		for _, w := range step.GetSpec().GetProvenance().GetWatched() {
			if w.GetMayWrite() {
				repairs[flow.EditOfFile(w.GetPath())] = true
			}
		}
		n := slices.Index(earlier.run.Graph.Names, step.GetName())
		if n < 0 || slices.Contains([]volleyv1.StepState{flow.Succeeded, flow.Skipped}, earlier.run.State.GetSteps()[n].GetState()) {
			continue
		}
		for _, edit := range flow.FindEdits(step.GetSpec(), earlier.spec.GetFlow().GetSteps()[n].GetSpec()) {
			repairs[edit] = edit != flow.EditedCommand
		}
	}
	return repairs
}

// describeRepeats says which succeeded steps of the earlier run are repeated and why, and then which are kept in spite
// of a change. names, run and reasons are those of the new run.
func describeRepeats(b flow.Beginning, names []string, run *journalv1.FlowRun, reasons []string) []string {
	if b.Earlier == nil || b.IsNewDay {
		return nil
	}
	var repeated, kept []string
	for i, s := range run.GetSteps() {
		switch n := slices.Index(b.Earlier.Graph.Names, names[i]); {
		case n < 0, b.Earlier.State.GetSteps()[n].GetState() != flow.Succeeded, s.GetPassedOver(), s.GetEarlier() != nil, len(s.GetEarlierResults()) > 0:
		case reasons[i] != "":
			repeated = append(repeated, fmt.Sprintf("%s had succeeded, and is not kept: %s", names[i], reasons[i]))
		case s.GetReason() != "" && s.GetJob() != 0:
			kept = append(kept, fmt.Sprintf("%s is done for %s: %s", names[i], b.Day, s.GetReason()))
		}
	}
	return append(repeated, kept...)
}

// describeRepeatedTasks names the failed steps of a day whose succeeded tasks the new run repeats because of an edit.
func describeRepeatedTasks(ctx context.Context, c *comparer, run *journalv1.FlowRun) (lines []string) {
	spec := c.req.GetSpec()
	if !c.keepsFacts || !c.isSameDay || c.req.GetKeepDone() || spec.GetProvenance().GetAccept() {
		return nil
	}
	c.err = cmp.Or(c.err, c.Engine.View(ctx, func(st *state.State) {
		for i, step := range spec.GetFlow().GetSteps() {
			n := slices.Index(c.earlier.run.Graph.Names, step.GetName())
			if n < 0 || run.GetSteps()[i].GetState() != flow.Waiting || !isPartlyDone(st.Job(c.earlier.run.State.GetSteps()[n].GetJob())) {
				continue
			}
			if edits := flow.FindEdits(step.GetSpec(), c.earlier.spec.GetFlow().GetSteps()[n].GetSpec()); len(edits) > 0 {
				lines = append(lines, fmt.Sprintf("%s repeats its tasks that had succeeded: %s; %s runs only the rest",
					step.GetName(), render.FirstNames(edits), spelling.For(spec).QuotedOption(spelling.KeepDone)))
			}
		}
	}))
	return lines
}

// isPartlyDone reports whether a job, which may be nil, has failed with some of its work done.
func isPartlyDone(j *state.Job) bool {
	return j != nil && j.State() == volleyv1.JobState_JOB_STATE_FAILED && j.MultiNode() == nil &&
		j.Counts().GetSucceeded()+j.RecordCounts().GetDone()+j.RecordCounts().GetReused() > 0
}
