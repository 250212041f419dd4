// SPDX-License-Identifier: Apache-2.0

package imageshare

import (
	"container/list"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// fanOut is how many copies a source serves at a time. More would share the same network and disk.
	fanOut = 3
	// stallAfter is how long a transfer may make no progress before it is replaced. It doubles with each
	// stall, since the next node may be as slow.
	stallAfter = time.Minute
	// slowestUnpacking, in bytes per second, adds to that: unpacking and syncing show no progress. A worker
	// ends a download that stalls by itself.
	slowestUnpacking = 8 << 20
	// sourcePause is how long a source is not used after a failed copy. It doubles until a copy succeeds.
	sourcePause  = 10 * time.Second
	maxDoublings = 4
	// maxFailedCopies is how many copies of a node fail before it pulls for itself.
	maxFailedCopies = 2
	// pullersPerFailure is how many more nodes may pull at once for each failure after the first.
	pullersPerFailure = 8
)

// swarm is the nodes of one network that have or want one image.
type swarm struct {
	key  swarmKey
	size int
	// byRole lists the members of each role, oldest first. Sources are in byLoad instead, by the copies
	// that they serve.
	byRole [roleCount]list.List
	byLoad [fanOut + 1]list.List
	// failures counts failed pulls and paused sources since a copy has succeeded, and stalls the stalled
	// pulls. Both begin again when nobody is getting the image.
	failures, stalls int
	noPullBefore     time.Time
}

func (s *swarm) add(node *Node) *member {
	s.size++
	return &member{swarm: s, node: node}
}

func (s *swarm) remove(m *member) {
	s.setRole(m, roleNone)
	m.unlink()
	s.size--
}

func (s *swarm) count(r role) int { return s.byRole[r].Len() }

func (s *swarm) isBusy() bool {
	return s.count(roleQueued)+s.count(rolePuller)+s.count(roleCopier)+s.count(roleStalled) > 0
}

// setRole ends what a member did, which frees a place at its source.
func (s *swarm) setRole(m *member, r role) {
	if from := m.source; from != nil {
		m.source = nil
		if from.serving--; from.role == roleSource {
			from.moveTo(&s.byLoad[from.serving])
		}
	}
	if m.role = r; r == roleSource {
		m.moveTo(&s.byLoad[m.serving])
	} else {
		m.moveTo(&s.byRole[r])
	}
}

// update takes a node's report of the image.
func (s *swarm) update(m *member, img *volleyv1.NodeImage, now time.Time) {
	before := m.image
	m.image = img
	if !s.isBusy() {
		s.failures, s.stalls = 0, 0
	}
	if before != nil && img.GetState() == before.GetState() {
		if img.GetDoneBytes() != before.GetDoneBytes() {
			if m.advancedAt = now; m.role == roleStalled {
				s.setRole(m, roleOfTransfer(img))
			}
		}
		return
	}
	m.advancedAt = now
	switch img.GetState() {
	case waiting:
		s.enqueue(m, now)
	case pulling, copying:
		if r := roleOfTransfer(img); r != m.role {
			s.setRole(m, r)
		}
	case ready:
		if from := m.source; from != nil {
			if s.failures, from.pauses = 0, 0; from.role == rolePaused {
				s.setRole(from, roleSource)
			}
		}
		m.failedCopies = 0
		s.setRole(m, roleSource)
	default:
		if img.GetState() == failed && (m.role == rolePuller || m.role == roleCopier && m.source == nil) {
			s.failures++
		}
		m.failedCopies = 0
		s.setRole(m, roleNone)
	}
}

func roleOfTransfer(img *volleyv1.NodeImage) role {
	if img.GetState() == copying {
		return roleCopier
	}
	return rolePuller
}

// enqueue makes a member wait. One whose copy has failed goes first: if somebody has to pull, it should be
// the node that may be unable to reach the others.
func (s *swarm) enqueue(m *member, now time.Time) {
	from := m.source
	s.setRole(m, roleQueued)
	if from == nil {
		return
	}
	m.list.MoveToFront(m.element)
	if from.role == roleSource {
		from.pausedUntil = now.Add(sourcePause << min(from.pauses, maxDoublings))
		from.pauses++
		s.failures++
		s.setRole(from, rolePaused)
	}
	if from.role == rolePaused { // not if it has left
		m.failedCopies++
	}
}

// expire ends pauses, and stops waiting for transfers that have stalled.
func (s *swarm) expire(now time.Time) {
	for _, m := range s.members(rolePaused) {
		if !now.Before(m.pausedUntil) {
			s.setRole(m, roleSource)
		}
	}
	limit := stallAfter << min(s.stalls, maxDoublings)
	for _, m := range s.members(rolePuller, roleCopier) {
		if (now.Sub(m.advancedAt) - limit).Seconds() < float64(m.image.GetTotalBytes())/slowestUnpacking {
			continue
		}
		if m.role == rolePuller {
			s.stalls++
		}
		s.setRole(m, roleStalled)
	}
}

func (s *swarm) members(roles ...role) (all []*member) {
	for _, r := range roles {
		for e := s.byRole[r].Front(); e != nil; e = e.Next() {
			all = append(all, e.Value.(*member))
		}
	}
	return all
}

// assign appends orders for the queued members that can begin now.
func (s *swarm) assign(orders []Order, now time.Time) []Order {
	for s.count(roleQueued) > 0 {
		m := s.byRole[roleQueued].Front().Value.(*member)
		source := &volleyv1.ImageSource{Id: s.key.id}
		from := s.freeSource()
		switch {
		case m.failedCopies >= maxFailedCopies, from == nil && s.needsPuller(now):
			s.setRole(m, rolePuller)
		case from != nil:
			s.setRole(m, roleCopier)
			m.source = from
			from.serving++
			s.setRole(from, roleSource)
			h := from.node.Hello
			source.NodeId, source.Worker, source.PeerAddr, source.DiskBytes = h.GetNodeId(), h.GetName(), h.GetPeerAddr(), from.image.GetDiskBytes()
		default:
			return orders
		}
		m.advancedAt = now
		orders = append(orders, Order{m.node.Worker, source})
	}
	return orders
}

// freeSource returns the source that serves the fewest copies, or nil if none can serve another.
func (s *swarm) freeSource() *member {
	for load := range fanOut {
		if e := s.byLoad[load].Front(); e != nil {
			return e.Value.(*member)
		}
	}
	return nil
}

// needsPuller reports whether one more node should pull, given that no source is free.
func (s *swarm) needsPuller(now time.Time) bool {
	return s.count(roleCopier) == 0 && !now.Before(s.noPullBefore) && s.count(rolePuller) < max(1, pullersPerFailure*(s.failures-1))
}

// awaitedBy returns the member whose progress says most about when m will have the image.
func (s *swarm) awaitedBy(m *member) *member {
	if m.role == roleQueued {
		for _, r := range []role{roleCopier, rolePuller} {
			if e := s.byRole[r].Front(); e != nil {
				return e.Value.(*member)
			}
		}
	}
	return m
}
