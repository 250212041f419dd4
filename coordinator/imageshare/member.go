// SPDX-License-Identifier: Apache-2.0

package imageshare

import (
	"cmp"
	"container/list"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	waiting = volleyv1.NodeImageState_NODE_IMAGE_STATE_WAITING
	pulling = volleyv1.NodeImageState_NODE_IMAGE_STATE_PULLING
	copying = volleyv1.NodeImageState_NODE_IMAGE_STATE_COPYING
	ready   = volleyv1.NodeImageState_NODE_IMAGE_STATE_READY
	failed  = volleyv1.NodeImageState_NODE_IMAGE_STATE_FAILED
)

// role is what a member does in its swarm. An order changes it before the node reports the new state.
type role int

const (
	roleNone role = iota
	roleQueued
	rolePuller
	roleCopier
	// roleStalled is a puller or copier that nobody waits for any more.
	roleStalled
	roleSource
	// rolePaused is a source from which a copy has failed.
	rolePaused
	roleCount
)

// member is one image of one node. Its swarm changes the fields.
type member struct {
	swarm *swarm
	node  *Node
	image *volleyv1.NodeImage

	role role
	// element is its place in list, which is that of its role.
	list    *list.List
	element *list.Element

	// Of a puller or copier: when it last advanced, and the copier's source, if that is known.
	advancedAt time.Time
	source     *member
	// failedCopies counts its own tries to copy the image.
	failedCopies int

	// Of a source: the copies that it serves, and its pauses since one has succeeded.
	serving     int
	pauses      int
	pausedUntil time.Time
}

// report returns nil for a nil member.
func (m *member) report() *volleyv1.NodeImage {
	if m == nil {
		return nil
	}
	return m.image
}

// isShownBefore orders members by how long they have waited.
func (m *member) isShownBefore(other *member) bool {
	return cmp.Or(cmp.Compare(m.image.GetWantedAt(), other.image.GetWantedAt()), cmp.Compare(m.node.Worker, other.node.Worker)) < 0
}

// moveTo makes it the last of a list.
func (m *member) moveTo(l *list.List) {
	m.unlink()
	m.list, m.element = l, l.PushBack(m)
}

func (m *member) unlink() {
	if m.list != nil {
		m.list.Remove(m.element)
		m.list, m.element = nil, nil
	}
}
