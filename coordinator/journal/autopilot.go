// SPDX-License-Identifier: Apache-2.0

package journal

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// Autopilot configures the membership changes that the leader makes by itself:
// it promotes new members to voters and removes dead ones.
//
// hashicorp/raft-autopilot is not used because it needs extra RPCs for each
// node's state and relies on gossip to detect failures. Here the responses to
// heartbeats provide both, and gossip decides nothing.
type Autopilot struct {
	// Off leaves all membership changes to the operator.
	Off bool
	// Stable is how long a new member must have been healthy to get a vote.
	// Default: 5s.
	Stable time.Duration
	// MaxLag is how many records behind a member is still healthy. Default: 250.
	MaxLag uint64
	// DeadAfter is how long a voter must have been silent to be removed. It is
	// removed only from an even number of voters, four or more. Those tolerate no
	// more failures than one voter fewer, so nothing is lost; a cluster of three
	// gets there when a replacement is promoted. Two voters are never reduced to
	// one, since either may be the one that is partitioned. Default: 2m.
	// Negative: never.
	DeadAfter time.Duration
}

func (a *Autopilot) setDefaults() error {
	if a.Stable < 0 {
		return fmt.Errorf("journal: Autopilot.Stable %v is negative", a.Stable)
	}
	if a.Stable == 0 {
		a.Stable = 5 * time.Second
	}
	if a.MaxLag == 0 {
		a.MaxLag = 250
	}
	if a.DeadAfter == 0 {
		a.DeadAfter = 2 * time.Minute
	}
	return nil
}

// autopilot is the state of the Autopilot during one leadership.
type autopilot struct {
	Autopilot
	// since is when the leadership began. Silence is measured from then at the
	// earliest.
	since time.Time
	// healthySince has the members that are healthy now.
	healthySince map[string]time.Time
	// lastTransfer is when updateAddresses last transferred the leadership.
	lastTransfer time.Time
}

func newAutopilot(a Autopilot, now time.Time) *autopilot {
	return &autopilot{Autopilot: a, since: now, healthySince: map[string]time.Time{}}
}

// step is one membership change: a promotion or a removal.
type step struct {
	id      string
	promote bool
}

// nextStep records the health of the members and returns the next change of membership, if
// one is due. One change at a time: the one after it depends on its outcome.
func (p *autopilot) nextStep(now time.Time, members []Member) (step, bool) {
	seen := map[string]time.Time{}
	for _, m := range members {
		if !m.Healthy {
			continue
		}
		seen[m.ID] = now
		if at, ok := p.healthySince[m.ID]; ok {
			seen[m.ID] = at
		}
	}
	p.healthySince = seen
	if p.Off {
		return step{}, false
	}
	voters := 0
	for _, m := range members {
		at, healthy := seen[m.ID]
		if m.Voter {
			voters++
		} else if healthy && now.Sub(at) >= p.Stable {
			return step{m.ID, true}, true
		}
	}
	if p.DeadAfter < 0 || voters < 4 || voters%2 != 0 {
		return step{}, false
	}
	var dead Member
	var longest time.Duration
	for _, m := range members {
		last := m.LastContact
		if last.Before(p.since) {
			last = p.since
		}
		if silent := now.Sub(last); m.Voter && !m.Self && !m.Healthy && silent >= p.DeadAfter && silent > longest {
			dead, longest = m, silent
		}
	}
	if dead.ID == "" || mayRemove(members, dead.ID) != nil {
		return step{}, false
	}
	return step{dead.ID, false}, true
}

// updateAddresses corrects one outdated address in the Raft configuration,
// which may still have the address that a node had when it joined or was alone.
// Nodes reach a moved peer without this (see targets) as long as one of the two
// remembers the other; the configuration matters after restarts.
//
// The leader changes only its own entry. For another one, raft replaces the
// address while the replicating goroutine reads it without a lock (v1.8.0,
// updateLastAppended); and removing and adding the member again would lose it
// if the leader failed in between. So the leader transfers leadership to the
// voter that moved, which then updates its own entry. A non-voter waits until
// it is promoted.
func (p *autopilot) updateAddresses(ctx context.Context, c *membership, members []Member) (moved bool, err error) {
	for _, m := range members {
		addr := c.cfg.addr
		if !m.Self {
			addr = c.transport.peerInfo(m.ID).reportedAddr
		}
		taken := func(o Member) bool { return o.Addr == addr } // by m itself, or by a member that must be removed first
		if addr == "" || slices.ContainsFunc(members, taken) {
			continue
		}
		now := time.Now()
		switch {
		case m.Self:
			return true, c.setOwnAddress(ctx, m.ID, addr)
		case m.Voter && m.Healthy && now.Sub(p.lastTransfer) > 20*c.cfg.Heartbeat:
			p.lastTransfer = now
			c.cfg.Logger.Info("journal: transferring leadership to a member that moved, so that it updates its address", "member", m.ID, "from", m.Addr, "to", addr)
			return true, c.transfer(ctx, m.ID)
		}
	}
	return false, nil
}

// maintain is the leader's part of maintenanceLoop. It makes at most one
// membership change.
func (p *autopilot) maintain(ctx context.Context, c *membership, format uint32) error {
	members, err := c.leaderMembers()
	if err != nil {
		return err
	}
	if moved, err := p.updateAddresses(ctx, c, members); moved {
		return err
	}
	if all := commonFormat(members); all > format {
		err := c.raft.ApplyLog(raft.Log{Extensions: encodeExt(extFormat, uint64(all))}, 0).Error()
		if err != nil {
			return fmt.Errorf("raise the format to %d: %w", all, err)
		}
	}
	s, ok := p.nextStep(time.Now(), members)
	switch {
	case !ok:
		return nil
	case s.promote:
		err = c.promote(ctx, s.id)
		if errors.Is(err, ErrNotReady) {
			return nil
		}
		return err
	default:
		return c.Remove(ctx, s.id, false)
	}
}
