// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/cluster/pki"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// showAccounts fills in the accounts of listed users, and returns an entry for each bound user who is not listed.
func showAccounts(bindings *state.AccountBindings, listed []*volleyv1.Identity) (unlisted []*volleyv1.Identity) {
	isListed := map[string]bool{}
	for _, id := range listed {
		if pki.Role(id.GetRole()).IsUser() {
			id.UnixAccount = bindings.AccountOf(id.GetName())
			isListed[id.GetName()] = true
		}
	}
	for _, user := range bindings.Users() {
		if !isListed[user] {
			unlisted = append(unlisted, &volleyv1.Identity{Name: user, UnixAccount: bindings.AccountOf(user)})
		}
	}
	return unlisted
}
