// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"slices"

	"github.com/volley-batch/volley/coordinator/state"
)

const (
	// roomSoonMS is how long before its expected room a class begins to keep its quota. It stops after twice that.
	roomSoonMS = 5 * 60_000
	// firstHoldMS is for how long a class keeps free workers while it waits for the quota that it has lent. If that
	// was too short it gets twice what it would have needed, up to maxHoldMS.
	firstHoldMS = hourMS
	maxHoldMS   = 24 * hourMS
)

// quotaLoans lets smaller tasks use the quota of a class that waits for room, unless that comes soon: work for
// idle nodes must not stand still behind work for busy ones.
//
// A class at a quota keeps no workers, so a lender would lose its workers to get its quota and its quota to get
// its workers, for ever. Therefore it stays in line for room, and calls the quota back when it has room.
type quotaLoans struct {
	// byClass outlasts rounds. An entry ends with a grant to its job.
	byClass map[state.ClassKey]*quotaLoan
}

// quotaLoan is about a class that workers are reserved for, with smaller tasks behind it under the same quota.
// Times are in Unix milliseconds; 0: that is not so.
type quotaLoan struct {
	// job is the first of the class, and ready its number of ready tasks.
	job, ready uint64
	// open: smaller tasks may have taken the quota.
	open bool
	// soonSince is since when it has expected room soon. roomSince is since when it has had room and no quota.
	soonSince, roomSince int64
	holdMS               int64
}

// begin starts a Plan. A loan is open only as long as its class has workers reserved.
func (ql *quotaLoans) begin(rs *reservations) {
	for key, loan := range ql.byClass {
		if c := rs.s.Class(key); c == nil || c.Jobs()[0] != loan.job || rs.s.Job(loan.job).Ready() != loan.ready {
			delete(ql.byClass, key)
		} else if loan.open && !rs.holdsWorkersFor(key) {
			loan.open, loan.roomSince = false, 0
		}
	}
}

// isOpen reports whether the class has lent its quota.
func (ql *quotaLoans) isOpen(c *state.Class) bool {
	if len(ql.byClass) == 0 {
		return false
	}
	loan := ql.byClass[c.Key]
	return loan != nil && loan.open
}

// lend opens a loan for a class that has its quota and no room, and reports whether it did.
func (ql *quotaLoans) lend(r *round, c *state.Class) bool {
	loan, now := ql.byClass[c.Key], r.p.preemptor.now(r.s)
	if loan == nil {
		j := r.s.Job(c.Jobs()[0])
		if loan = (&quotaLoan{job: j.ID, ready: j.Ready(), holdMS: firstHoldMS}); ql.byClass == nil {
			ql.byClass = map[state.ClassKey]*quotaLoan{}
		}
		ql.byClass[c.Key] = loan
	}
	if loan.roomSince != 0 { // the quota has come too late
		loan.holdMS, loan.roomSince = min(max(loan.holdMS, 2*(now-loan.roomSince)), maxHoldMS), 0
	}
	// Forecasts go by the time of the last entry.
	if !r.reserved.expectsRoomBy(c, r.s.Now()+roomSoonMS) {
		loan.soonSince = 0
	} else if loan.soonSince == 0 {
		loan.soonSince = now
	}
	if loan.soonSince != 0 && now-loan.soonSince <= 2*roomSoonMS {
		return false
	}
	loan.open = true
	r.s.Quotas().ForgetUsedUp(c) // or it would get no more turns
	return true
}

// callsBack reports whether a class with an open loan and too little quota has room now. Only full plans look.
// It closes a loan that has kept free workers for too long: the class then waits for its quota like any other.
func (ql *quotaLoans) callsBack(r *round, c *state.Class) bool {
	loan, now := ql.byClass[c.Key], r.p.preemptor.now(r.s)
	switch {
	case !r.all:
	case !hasRoomButForQuota(r, c):
		loan.roomSince = 0
	case loan.roomSince == 0:
		loan.roomSince = now
	case now-loan.roomSince > loan.holdMS:
		loan.open = false
	}
	return loan.roomSince != 0
}

// hasRoomButForQuota reports whether the first job of the class has room. It may look at all workers.
func hasRoomButForQuota(r *round, c *state.Class) bool {
	if j := r.s.Job(c.Jobs()[0]); j.MultiNode() != nil {
		l := r.p.placer.earliestReservation(c.Key, j)
		return l != nil && l.at <= r.s.Now()
	}
	needs := r.needsOf(c)
	return slices.ContainsFunc(r.s.Workers(), func(w *state.Worker) bool {
		return w.Status == state.NodeReady && fits(w.Room(), c.Key.Shape) > 0 && needs.mayRunOn(w) && r.reserved.quotas.allowsWorker(c.Key, w)
	})
}
