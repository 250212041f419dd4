// SPDX-License-Identifier: Apache-2.0

package api

import (
	"slices"

	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// checkMoneyBudget refuses a budget of money that nothing would count towards.
func checkMoneyBudget(st *state.State, spec *volleyv1.JobSpec) error {
	if spec.GetBudget().GetCostNanos() == 0 {
		return nil
	}
	uses := requestLimits(spec)
	for _, step := range spec.GetFlow().GetSteps() {
		uses = append(uses, requestLimits(step.GetSpec())...)
	}
	const otherwise = "or write a budget such as {tokens: 2000000} or {requests: 1000}"
	if len(uses) == 0 {
		return request.Invalid("budget: money is counted for requests under a limit with prices, and the job sends none: name the API's host in `proxy`, %s", otherwise)
	}
	mayHavePrices := func(u requestLimit) bool {
		l := st.Limits().Get(u.name)
		return l == nil || len(l.Limit.GetPrices()) > 0 // a missing limit has its own error
	}
	if slices.ContainsFunc(uses, mayHavePrices) {
		return nil
	}
	return request.Invalid("budget: limit %q has no prices, so no money is counted: give them with 'volley limit set %[1]s --price input=0.15,output=0.60', %s", uses[0].name, otherwise)
}
