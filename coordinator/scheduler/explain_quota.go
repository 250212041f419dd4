// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"fmt"
	"slices"

	"github.com/volley-batch/volley/coordinator/state"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// explainQuota explains that a quota keeps the job's tasks from starting, and reports whether one does.
func explainQuota(s *state.State, j *state.Job, what, waits string, r *volleyv1.ExplainJobResponse) bool {
	tasks, b := s.QuotaLeft(j)
	if tasks > 0 {
		return explainQuotaOfFreeNode(s, j, what+" "+waits, r) || explainKeptQuota(s, j, what+" "+waits, r)
	}
	unit, raise := b.Resource, "ask an operator for `"+b.RaiseCommand()+"`"
	needs := "each task needs " + unit.Amount(b.Need)
	if j.MultiNode() != nil {
		needs = "it needs " + unit.Amount(b.Need) + " at once"
	}
	if j.Shape.Exclusive && unit != state.QuotaTasks {
		needs += ", since `exclusive` takes whole nodes"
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
	text := formatQuotaUse(b)
	if b.Left() > 0 {
		text += ", and " + needs
	}
	setQuotaReason(r, what+" "+waits, text, b)
	return true
}

// formatQuotaUse names both numbers: "6 of 8 CPUs are in use".
func formatQuotaUse(b state.QuotaBound) string {
	unit, are := b.Resource, "are"
	if unit.Number(b.Used) == "1" {
		are = "is"
	}
	if b.Used > b.Max {
		return fmt.Sprintf("%s %s in use, and at most %s may be", unit.Amount(b.Used), are, unit.Number(b.Max))
	}
	return fmt.Sprintf("%s of %s %s in use", unit.Number(b.Used), unit.Amount(b.Max), are)
}

// setQuotaReason explains a wait under a quota. waits is the beginning of the sentence: "job 3 waits".
func setQuotaReason(r *volleyv1.ExplainJobResponse, waits, text string, b state.QuotaBound) {
	r.Tier, r.Remedy = volleyv1.WaitTier_WAIT_TIER_LIMIT, "wait for running tasks to end, or ask an operator for `"+b.RaiseCommand()+"`"
	r.Reason = fmt.Sprintf("%s: %s (%s)", waits, text, b.Origin())
}

// workersWithRoom lists the workers on which the next task of an ordinary job could start, quotas aside.
func workersWithRoom(s *state.State, j *state.Job) []*state.Worker {
	needs := classNeeds{key: j.Class(), place: &j.Place, taskEnd: taskEndIfStarted(s, j)}
	needs.keepsOffDevices = j.Shape.GPU == 0 && s.KeepsOffDevices(j.Spec.GetQueue(), j.Shape, &j.Place)
	return slices.DeleteFunc(slices.Clone(s.Workers()), func(w *state.Worker) bool {
		return w.Status != state.NodeReady || !needs.mayRunOn(w) || fits(w.Room(), j.Shape) == 0
	})
}

// explainQuotaOfFreeNode explains that the free nodes are too large for what an exclusive task has left of a
// quota, and reports whether that is so.
func explainQuotaOfFreeNode(s *state.State, j *state.Job, waits string, r *volleyv1.ExplainJobResponse) bool {
	if !j.Shape.Exclusive || j.MultiNode() != nil || s.Quotas().Empty() {
		return false
	}
	free := workersWithRoom(s, j)
	if len(free) == 0 || slices.ContainsFunc(free, func(w *state.Worker) bool { return s.Quotas().AllowsWorker(j, j.Shape, w) }) {
		return false
	}
	for b := range s.Quotas().BoundsOnWorker(j, j.Shape, free[0]) {
		if b.Need > b.Left() {
			setQuotaReason(r, waits, fmt.Sprintf("%s, and `exclusive` would take %s on the free node %s", formatQuotaUse(b), b.Resource.Amount(b.Need), free[0].Name()), b)
			return true
		}
	}
	return false
}

// explainKeptQuota explains that what is left of a quota is kept for a larger task, see quotaKeeper, and reports
// whether that is so. It is the reason only if the job has room.
func explainKeptQuota(s *state.State, j *state.Job, waits string, r *volleyv1.ExplainJobResponse) bool {
	ours := slices.Collect(s.Quotas().Bounds(j))
	own := s.Class(j.Class())
	if len(ours) == 0 || own == nil {
		return false
	}
	if j.MultiNode() != nil && newPlacer(s).place(j) == nil || j.MultiNode() == nil && len(workersWithRoom(s, j)) == 0 {
		return false
	}
	for _, c := range s.Classes() {
		// The order between owners need not be asked: were the job first, it would have the room.
		if c == own || c.Tier() < own.Tier() || c.Key.Owner == own.Key.Owner && compareClasses(c, own) > 0 {
			continue
		}
		larger := s.Job(c.Jobs()[0])
		if b, ok := quotaKeptFor(s, larger, ours); ok && couldEverStart(s, c) {
			setQuotaReason(r, waits, fmt.Sprintf("%s, and the rest is kept for job %s, which goes first and needs %s at once",
				formatQuotaUse(b), larger.IDString(), b.Resource.Amount(b.Need)), b)
			return true
		}
	}
	return false
}

// quotaKeptFor returns the bound of a waiting job that leaves too little for a smaller one with the other bounds.
func quotaKeptFor(s *state.State, j *state.Job, smaller []state.QuotaBound) (state.QuotaBound, bool) {
	for b := range s.Quotas().Bounds(j) {
		if !slices.ContainsFunc(smaller, func(o state.QuotaBound) bool {
			return o.Subject == b.Subject && o.Resource == b.Resource && o.Need < b.Need && b.Left() < b.Need+o.Need
		}) {
			continue
		}
		// Of a job that waits for room all quotas are kept; of one at a quota, only that.
		if tasks, binding := s.QuotaLeft(j); tasks > 0 && !j.WaitsForPermits() || tasks == 0 && binding == b && !b.NeverFits() {
			return b, true
		}
	}
	return state.QuotaBound{}, false
}
