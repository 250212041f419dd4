// SPDX-License-Identifier: Apache-2.0

package api

import (
	"cmp"
	"context"
	"slices"

	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// checkNestedBudget refuses a job that a task submits, if its requests would escape the budget of that task's job or flow.
func checkNestedBudget(ctx context.Context, eng Engine, who request.Caller, spec *volleyv1.JobSpec) error {
	limits := listLimitsWithoutBudget(spec)
	if len(limits) == 0 || spec.GetStepOf() != nil || spec.GetFiring() != nil {
		return nil
	}
	var refusal error
	err := eng.View(ctx, func(st *state.State) {
		outer := st.Job(request.HomesOf(st, who).HomeOf(spec).OuterJob)
		if outer == nil {
			return
		}
		if outer.Spec.GetBudget() == nil {
			outer = cmp.Or(st.Job(outer.Spec.GetStepOf().GetJob()), outer)
		}
		if i := slices.IndexFunc(limits, func(name string) bool { return countsAgainst(outer.Spec.GetBudget(), st.Limits().Get(name)) }); i >= 0 {
			refusal = request.Invalid("the budget of job %d does not cover the jobs that its tasks submit, and this one uses the limit %s: give it a budget of its own",
				outer.ID, request.Clip(limits[i]))
		}
	})
	return cmp.Or(request.ToStatus(err), refusal)
}

// listLimitsWithoutBudget returns the limits through which a job or its steps send requests that no budget of theirs bounds.
func listLimitsWithoutBudget(spec *volleyv1.JobSpec) (names []string) {
	if spec.GetBudget() != nil {
		return nil
	}
	for _, l := range requestLimits(spec) {
		names = append(names, l.name)
	}
	for _, step := range spec.GetFlow().GetSteps() {
		names = append(names, listLimitsWithoutBudget(step.GetSpec())...)
	}
	return names
}

// countsAgainst reports whether requests under a limit would use up a budget. Both may be nil.
func countsAgainst(budget *volleyv1.Budget, l *state.Limit) bool {
	if budget == nil || l == nil {
		return false
	}
	return budget.GetRequests() > 0 || budget.GetTokens() > 0 || len(l.Limit.GetPrices()) > 0
}
