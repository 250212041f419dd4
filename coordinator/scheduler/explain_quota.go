// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"fmt"

	"github.com/volley-batch/volley/coordinator/state"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// explainQuota explains that a quota keeps the job's tasks from starting, and reports whether one does.
func explainQuota(s *state.State, j *state.Job, what, waits string, r *volleyv1.ExplainJobResponse) bool {
	tasks, b := s.QuotaLeft(j)
	if tasks > 0 {
		return false
	}
	unit, raise := b.Resource, "ask an operator for `"+b.RaiseCommand()+"`"
	needs := "each task needs " + unit.Amount(b.Need)
	if j.MultiNode() != nil {
		needs = "it needs " + unit.Amount(b.Need) + " at once"
	}
	if b.NeverFits() {
		r.Tier, r.Remedy = volleyv1.WaitTier_WAIT_TIER_MISCONFIGURED, raise
		if b.Max > 0 {
			r.Remedy = "ask for less in the job file, or " + raise
		}
		text := fmt.Sprintf("%s, and at most %s may be in use", needs, unit.Number(b.Max))
		if unit == state.QuotaTasks && b.Max == 0 {
			text = "0 tasks may run"
		}
		r.Reason = fmt.Sprintf("%s can never start: %s (%s)", what, text, b.Origin())
		return true
	}
	are := "are"
	if unit.Number(b.Used) == "1" {
		are = "is"
	}
	text := fmt.Sprintf("%s of %s %s in use", unit.Number(b.Used), unit.Amount(b.Max), are)
	switch {
	case b.Used > b.Max:
		text = fmt.Sprintf("%s %s in use, and at most %s may be", unit.Amount(b.Used), are, unit.Number(b.Max))
	case b.Left() > 0:
		text += ", and " + needs
	}
	r.Tier, r.Remedy = volleyv1.WaitTier_WAIT_TIER_LIMIT, "wait for running tasks to end, or "+raise
	r.Reason = fmt.Sprintf("%s %s: %s (%s)", what, waits, text, b.Origin())
	return true
}
