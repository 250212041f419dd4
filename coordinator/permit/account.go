// SPDX-License-Identifier: Apache-2.0

package permit

// Requester is whom permits are charged to. It comes from the coordinator's own records, never from
// the request.
type Requester struct {
	// User is empty if it is not known, Group if there is none.
	User, Group string
	// Queue is that of the job; empty for a program outside jobs.
	Queue        string
	BudgetOwners BudgetOwners
}

// Sharing says how limits are divided between requesters. With the zero value all are equal.
type Sharing struct {
	// Tiers has the tiers of queues by name; other queues have tier 0.
	Tiers map[string]int32
	// UserWeight and GroupWeight return weights in millionths, at least 1,000. If nil, all weights are
	// equal.
	UserWeight, GroupWeight func(name string) uint64
}

// unitWeight is a weight of 1, in millionths.
const unitWeight = 1_000_000

// account places a user within one group in the tree of shares.
type account struct {
	user, group string
	// number identifies the account. groupNumber is that of the group's first account, or its own if it has
	// no group: such a user competes with groups, as a group of one.
	number, groupNumber uint64
	weight, groupWeight uint64
}

// accountTable has the accounts of all who have asked for permits.
type accountTable struct {
	sharing Sharing
	// byOwner is keyed by user and group.
	byOwner      map[[2]string]*account
	groupNumbers map[string]uint64
}

func newAccountTable() accountTable {
	return accountTable{byOwner: map[[2]string]*account{}, groupNumbers: map[string]uint64{}}
}

// accountOf returns the account of a requester, and creates it at first use.
func (t *accountTable) accountOf(r Requester) *account {
	key := [2]string{r.User, r.Group}
	if c := t.byOwner[key]; c != nil {
		return c
	}
	n := uint64(len(t.byOwner))
	c := &account{user: r.User, group: r.Group, number: n, groupNumber: n}
	if first, known := t.groupNumbers[r.Group]; known {
		c.groupNumber = first
	} else if r.Group != "" {
		t.groupNumbers[r.Group] = n
	}
	t.setWeights(c)
	t.byOwner[key] = c
	return c
}

// setSharing replaces tiers and weights.
func (t *accountTable) setSharing(s Sharing) {
	t.sharing = s
	for _, c := range t.byOwner {
		t.setWeights(c)
	}
}

func (t *accountTable) setWeights(c *account) {
	c.weight, c.groupWeight = unitWeight, unitWeight
	if f := t.sharing.UserWeight; f != nil {
		c.weight = f(c.user)
	}
	switch f := t.sharing.GroupWeight; {
	case c.group == "":
		c.groupWeight = c.weight
	case f != nil:
		c.groupWeight = f(c.group)
	}
}
