// SPDX-License-Identifier: Apache-2.0

package bill

import (
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/text/render"
	"github.com/volley-batch/volley/internal/text/why"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// StopReason is the status reason of a job whose next permit needs more than is left of a bound of its budget.
func StopReason(bound, needed *volleyv1.Budget) string {
	reason := why.StoppedAtBudget + BudgetText(bound)
	if needed.GetCostNanos() > 0 || needed.GetTokens() > 0 {
		reason += ": the next request may need " + BudgetText(needed)
	}
	return reason
}

// IsStopReason reports whether a status reason is from StopReason or AlarmStopReason.
func IsStopReason(reason string) bool { return why.IsStoppedAtBudget(reason) }

// HasKeptFromStarting reports whether the stop of its flow has ended a step before its start. Users are told that it
// was not run, whether its state is FAILED or SKIPPED.
func HasKeptFromStarting(s *volleyv1.StepStatus) bool {
	return s.GetJob() == nil && IsStopReason(s.GetReason())
}

// ExceedsBudget reports whether a bill is above a bound of a budget, which may be nil.
func ExceedsBudget(b *volleyv1.Bill, budget *volleyv1.Budget) bool {
	isAbove := func(used, bound uint64) bool { return bound > 0 && used > bound }
	return isAbove(b.GetCostNanos(), budget.GetCostNanos()) || isAbove(Tokens(b), budget.GetTokens()) || isAbove(Requests(b), budget.GetRequests())
}

// BudgetText is "5.00", or "5.00 or 2,000 requests". It does not round.
func BudgetText(b *volleyv1.Budget) string {
	var bounds []string
	if nanos := b.GetCostNanos(); nanos > 0 {
		digits := -1
		if nanos%(NanosPerUnit/100) == 0 {
			digits = 2
		}
		bounds = append(bounds, strconv.FormatFloat(float64(nanos)/NanosPerUnit, 'f', digits, 64))
	}
	if b.GetTokens() > 0 {
		bounds = append(bounds, render.Plural(b.GetTokens(), "token"))
	}
	if b.GetRequests() > 0 {
		bounds = append(bounds, render.Plural(b.GetRequests(), "request"))
	}
	return strings.Join(bounds, " or ")
}
