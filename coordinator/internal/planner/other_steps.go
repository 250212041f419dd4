// SPDX-License-Identifier: Apache-2.0

package planner

import (
	"slices"

	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/internal/reuse"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/job/flow"
	"github.com/volley-batch/volley/internal/job/provenance"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// runsForOtherSteps is how many of the newest runs of a flow tell what its steps have written.
const runsForOtherSteps = 16

// addOtherSteps gives the new job of a step, and its earlier ones, the jobs of the other steps of the flow.
func addOtherSteps(st *state.State, who request.Caller, now *reuse.Job, earlier []*reuse.Job) {
	if len(now.Spec.GetProvenance().GetWatched()) == 0 {
		return
	}
	jobs := append([]*reuse.Job{now}, earlier...)
	i := slices.IndexFunc(jobs, func(j *reuse.Job) bool {
		return st.Job(j.Spec.GetStepOf().GetJob()) != nil && provenance.SameProject(j.Spec, now.Spec)
	})
	if i < 0 {
		return
	}
	newest := st.Job(jobs[i].Spec.GetStepOf().GetJob())
	before, steps := stepsBefore(newest.Spec.GetFlow(), now.Spec.GetName()), reuse.OtherSteps{}
	runs, seen := comparableJobs(st, who, newest.Name()), map[uint64]bool{}
	for _, run := range runs[:min(len(runs), runsForOtherSteps)] {
		for _, step := range st.Job(run).FlowRun().GetSteps() {
			j := st.Job(step.GetJob())
			if j == nil || j.Started == 0 || j.Name() == now.Spec.GetName() || seen[j.ID] {
				continue
			}
			seen[j.ID] = true
			d := describeDependency(st, j.ID, nil, volleyv1.DependencyType_DEPENDENCY_TYPE_WHOLE)
			d.Created = j.Created
			if before[j.Name()] {
				steps.Before = append(steps.Before, d)
			} else {
				steps.Rest = append(steps.Rest, d)
			}
		}
	}
	for _, j := range jobs {
		j.Steps = steps
	}
}

// stepsBefore returns the names of the jobs of those steps that a step follows, directly or not.
func stepsBefore(f *volleyv1.Flow, jobName string) map[string]bool {
	byName, before := map[string]*volleyv1.FlowStep{}, map[string]bool{}
	var open []string
	for _, step := range f.GetSteps() {
		byName[step.GetName()] = step
		if step.GetSpec().GetName() == jobName {
			open = flow.NamedSteps(step.GetAfter())
		}
	}
	for ; len(open) > 0; open = open[1:] {
		if step := byName[open[0]]; !before[step.GetSpec().GetName()] {
			before[step.GetSpec().GetName()], open = true, append(open, flow.NamedSteps(step.GetAfter())...)
		}
	}
	return before
}
