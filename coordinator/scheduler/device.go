// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
)

// grantDevices grants the job a set of devices of the worker with a lease of its own,
// or tops up the lease that has least left. It says whether it did.
func (r *round) grantDevices(j *state.Job, w *state.Worker, attempt uint32, backlog bool) bool {
	room := w.Room()
	if j.ConcurrencyLeft() > 0 {
		if devices, ok := room.Take(j.Shape); ok && (!r.skipSuspect || !w.Suspect(devices)) {
			give := uint64(1)
			if backlog {
				give = r.leaseSize(j, 1, leasesOn(w, j))
			}
			r.consumeSpareRoom(j, w, 1)
			r.emitGrant(j, w, &journalv1.Grant{Parallel: 1, Devices: devices}, 0, give)
			return true
		}
	}
	if attempt != 1 || !backlog || r.hasOlderClaim(w) {
		return false
	}
	var least *state.Lease
	for _, id := range w.Leases() {
		l := r.s.Lease(id)
		if j.MayExtend(l) && len(l.Devices()) > 0 && w.DevicesUsable(l) && l.Need() == j.Shape && (least == nil || l.Remaining() < least.Remaining()) {
			least = l
		}
	}
	if least == nil {
		return false
	}
	have, want := least.Remaining(), r.leaseSize(j, 1, leasesOn(w, j))
	if have > 1+(want-1)/2 || want <= have {
		return false
	}
	r.emitGrant(j, w, &journalv1.Grant{LeaseId: least.ID, Parallel: 1}, have, want-have)
	return true
}

// leasesOn is how many leases of the job the worker could have.
func leasesOn(w *state.Worker, j *state.Job) uint64 { return max(fits(w.EmptyRoom(), j.Shape), 1) }
