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
		return explainQuotaOfFreeNode(s, j, what+" "+waits, r) || explainPromisedQuota(s, j, what+" "+waits, r) || explainKeptQuota(s, j, what+" "+waits, r)
	}
	unit, raise := b.Resource, "ask an operator for `"+b.RaiseCommand()+"`"
	needs := "each task needs " + unit.Amount(b.Need)
	if j.MultiNode() != nil {
		needs = "it needs " + unit.Amount(b.Need) + " at once"
	}
	if j.Shape.Exclusive && unit != state.QuotaTasks {
		needs += ", since `exclusive` takes whole nodes"
	} else if j.Shape.CountsByNode() && unit == state.QuotaGPUs {
		needs += ", since a share of a GPU counts with at least its part of the memory"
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

// explainQuotaOfFreeNode explains that a task would count with more on the free nodes than is left of a
// quota, and reports whether that is so.
func explainQuotaOfFreeNode(s *state.State, j *state.Job, waits string, r *volleyv1.ExplainJobResponse) bool {
	if !j.Shape.CountsByNode() || j.MultiNode() != nil || s.Quotas().Empty() {
		return false
	}
	free := workersWithRoom(s, j)
	if len(free) == 0 || slices.ContainsFunc(free, func(w *state.Worker) bool { return s.Quotas().AllowsWorker(j, j.Shape, w) }) {
		return false
	}
	what := "`exclusive`"
	if !j.Shape.Exclusive {
		what = Bytes(j.Shape.DeviceMemory) + " of GPU memory"
	}
	for b := range s.Quotas().BoundsOnWorker(j, j.Shape, free[0]) {
		if b.Need > b.Left() {
			setQuotaReason(r, waits, fmt.Sprintf("%s, and %s would take %s on the free node %s", formatQuotaUse(b), what, b.Resource.Amount(b.Need), free[0].Name()), b)
			return true
		}
	}
	return false
}

// explainPromisedQuota explains that what is left of a quota goes to jobs for which tasks are being preempted, and
// reports whether that is so.
func explainPromisedQuota(s *state.State, j *state.Job, waits string, r *volleyv1.ExplainJobResponse) bool {
	p := s.Preemptions()
	for b := range s.Quotas().Bounds(j) {
		if promised := p.KeptQuota(b) - p.KeptQuotaOf(j, b.Resource); b.Left() < b.Need+promised {
			setQuotaReason(r, waits, fmt.Sprintf("%s, and jobs for which tasks are being preempted get %s", formatQuotaUse(b), b.Resource.Amount(promised)), b)
			return true
		}
	}
	return false
}

// hasRoomNow reports whether the next task of a job, or a multi-node job, has room, whoever that is kept for.
func hasRoomNow(s *state.State, j *state.Job) bool {
	if j.MultiNode() != nil {
		return newPlacer(s).place(j) != nil
	}
	return len(workersWithRoom(s, j)) > 0
}

// explainKeptQuota explains that what is left of a quota is kept for a larger task, see quotaKeeper, and reports
// whether that is so.
func explainKeptQuota(s *state.State, j *state.Job, waits string, r *volleyv1.ExplainJobResponse) bool {
	ours := slices.Collect(s.Quotas().Bounds(j))
	own := s.Class(j.Class())
	if len(ours) == 0 || own == nil {
		return false
	}
	hasRoom, looks := hasRoomNow(s, j), maxExplainVisits/max(len(s.Workers()), 1)+1
	var capacity clusterCapacity
	for _, c := range s.Classes() {
		if c == own || c.Tier() < own.Tier() || c.Key.Owner == own.Key.Owner && compareClasses(c, own) > 0 {
			continue
		}
		larger := s.Job(c.Jobs()[0])
		b, ok := quotaKeptFor(s, larger, ours)
		if !ok {
			continue
		}
		atQuota := b.Left() < b.Need
		// With room, the order between owners need not be asked: were the job first, it would have started.
		goesFirst := c.Tier() > own.Tier() || c.Key.Owner == own.Key.Owner || capacity.compare(s, c.Contender().Standing(), own.Contender().Standing()) < 0
		if !hasRoom && (!atQuota || !goesFirst) {
			continue
		}
		if looks--; looks < 0 {
			break
		}
		if atQuota && !couldEverStart(s, c) || !atQuota && !mayHaveRoomSoon(s, c) {
			continue
		}
		setQuotaReason(r, waits, fmt.Sprintf("%s, and the rest is kept for job %s, which goes first and needs %s at once",
			formatQuotaUse(b), larger.IDString(), b.Resource.Amount(b.Need)), b)
		if !hasRoom {
			r.Reason += "; nor is there room for it yet"
		}
		return true
	}
	return false
}

// mayHaveRoomSoon is false if quotaLoans.lend would lend the quota of the class, whichever workers it has reserved.
func mayHaveRoomSoon(s *state.State, c *state.Class) bool {
	placer, j := newPlacer(s), s.Job(c.Jobs()[0])
	at := s.Now() + roomSoonMS
	if j.MultiNode() != nil {
		l := placer.earliestReservation(c.Key, j)
		return l != nil && l.at <= at
	}
	needs := classNeeds{key: c.Key, place: c.Place, keepsOffDevices: j.Shape.GPU == 0 && s.KeepsOffDevices(c.Key.Queue, j.Shape, c.Place)}
	return slices.ContainsFunc(s.Workers(), func(w *state.Worker) bool {
		return w.Status == state.NodeReady && needs.fitsOn(w) && fits(placer.forecast.roomAt(w, at), j.Shape) > 0
	})
}

// explainRoomOfLender explains that the room which a job has is kept for one that waits for the quota that it
// has lent, see quotaLoans, and reports whether that is so. Call it when nothing else is ahead of the job.
func explainRoomOfLender(s *state.State, j *state.Job, waits string, r *volleyv1.ExplainJobResponse) bool {
	if s.Quotas().Empty() || !hasRoomNow(s, j) {
		return false
	}
	free := workersWithRoom(s, j)
	free = free[:min(len(free), maxReservers)]
	for _, c := range s.Classes() {
		lender := s.Job(c.Jobs()[0])
		tasks, b := s.QuotaLeft(lender)
		// Tasks of the lender itself are no borrowers.
		if tasks > 0 || b.NeverFits() || lender.Slots()*b.Need >= b.Used {
			continue
		}
		if at := slices.IndexFunc(free, classNeeds{key: c.Key, place: c.Place}.fitsOn); at >= 0 {
			r.Tier, r.Remedy = volleyv1.WaitTier_WAIT_TIER_PRIORITY, "wait for tasks under that quota to end"
			r.Reason = fmt.Sprintf("%s: the room on node %s is kept for job %s, which goes first and waits for its quota: %s (%s)",
				waits, free[at].Name(), lender.IDString(), formatQuotaUse(b), b.Origin())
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
		// Of a job that waits for room all quotas may be kept; of one at a quota, only that.
		if tasks, binding := s.QuotaLeft(j); tasks > 0 && !j.WaitsForPermits() || tasks == 0 && binding == b && !b.NeverFits() {
			return b, true
		}
	}
	return state.QuotaBound{}, false
}
