// SPDX-License-Identifier: Apache-2.0

package state

import "cmp"

// Owner is whom a job belongs to, and whose share it uses.
type Owner struct {
	// User submitted the job; empty: not known.
	User string
	// Group is empty for a job without one.
	Group string
}

// Compare orders owners by group, then by user.
func (a Owner) Compare(b Owner) int {
	return cmp.Or(cmp.Compare(a.Group, b.Group), cmp.Compare(a.User, b.User))
}
