// SPDX-License-Identifier: Apache-2.0

package journal

import (
	"context"
	"fmt"
	"time"
)

// TransferTo is TransferLeadership to a given voter.
func (j *Raft) TransferTo(ctx context.Context, id string) error {
	if m, ok := find(j.Members(), id); !ok || !m.Voter || m.Self {
		return fmt.Errorf("transfer leadership to %s: %w: it is no other voter", id, ErrUnknownMember)
	}
	return j.transfer(ctx, id)
}

// lowSpaceElectionDelay is for how many heartbeat timeouts a node that is low
// on space leaves an election to others. They need one or two, so a node with
// space wins. If none has space, one leads anyway, since running work must go
// on.
const holdBack = 5

// staysOutOfElections reports whether this node must not ask for votes, because its disk is
// full: a leader that cannot write would be deposed at its first record, and stand again.
func (j *Raft) staysOutOfElections() bool {
	j.mu.Lock()
	low := j.lowSpace != nil
	j.mu.Unlock()
	if !low {
		return false
	}
	last := j.opened
	if r := j.store.raft.Load(); r != nil && r.LastContact().After(last) { // nil: it is being made
		last = r.LastContact()
	}
	return time.Since(last) < holdBack*j.cfg.Heartbeat
}
