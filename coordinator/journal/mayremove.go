// SPDX-License-Identifier: Apache-2.0

package journal

import "fmt"

// MayRemove returns the error that Remove without force would, and changes
// nothing.
func (j *Raft) MayRemove(id string) error {
	members, err := j.leaderMembers()
	if err != nil {
		return fmt.Errorf("remove %s: %w", id, err)
	}
	if _, ok := find(members, id); !ok {
		return fmt.Errorf("remove %s: %w", id, ErrUnknownMember)
	}
	if err := mayRemove(members, id); err != nil {
		return fmt.Errorf("remove %s: %w", id, err)
	}
	return nil
}

// LastIndex returns the index of the last record in this node's log, committed
// or not.
func (j *Raft) LastIndex() uint64 { return j.raft.LastIndex() }

// Moved records a member's new address, as Join does, but returns
// ErrUnknownMember for a node that is not a member.
func (j *Raft) Moved(id, addr string) error {
	if err := checkNode(id, addr); err != nil {
		return fmt.Errorf("move: %w", err)
	}
	members, err := j.leaderMembers()
	if err != nil {
		return fmt.Errorf("move %s: %w", id, err)
	}
	if _, ok := find(members, id); !ok {
		return fmt.Errorf("move %s: %w", id, ErrUnknownMember)
	}
	j.wire.noteAddress(id, addr)
	return nil
}
