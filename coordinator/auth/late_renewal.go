// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"time"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/cluster/pki"
)

// checkLateRenewal says why an expired certificate cannot be renewed. Only the state can allow it, so a revocation
// still holds when the state has forgotten the name.
func checkLateRenewal(access *state.Access, id pki.Identity, now time.Time) error {
	known := access.Identity(state.IdentityName{Role: string(id.Role), Name: id.Name})
	var reason string
	switch {
	case id.Role != pki.Worker:
		reason = "only workers renew theirs after that"
	case now.UnixMilli() > pki.RenewableUntil(id):
		reason = "that is too long ago"
	case known == nil:
		reason = "the cluster does not know it any more"
	case access.SerialRevoked(id.Serial), min(id.Issued.UnixMilli(), known.Issued) <= known.Revoked:
		reason = "it was revoked"
	case known.RenewableUntil == 0:
		reason = "it was issued before all coordinators were upgraded"
	case !isLastOfItsHolder(id, known, now):
		reason = "the name has a newer one"
	default:
		return nil
	}
	return unauthenticated("the certificate of %s expired on %s, and %s: ask an admin for a token, remove the folder identity from the data directory, and join again",
		id, id.NotAfter.UTC().Format(time.RFC3339), reason)
}

// isLastOfItsHolder shuts out an old copy of a disk, and a machine whose name has gone to another.
func isLastOfItsHolder(id pki.Identity, known *state.Identity, now time.Time) bool {
	answerWasLost := id.Serial == known.RenewedFrom
	forgottenByRestore := id.Issued.UnixMilli() > known.Issued && id.Issued.Before(now)
	return id.Serial == known.Serial || answerWasLost || forgottenByRestore
}
