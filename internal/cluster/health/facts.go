// SPDX-License-Identifier: Apache-2.0

package health

import (
	"io/fs"
	"slices"
	"time"

	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Facts are what the rules read. Apart from Now, Version and Nodes, what is left out causes no problem.
type Facts struct {
	Now time.Time
	// Version is the leader's.
	Version      string
	Nodes        []Node
	Coordinators []*volleyv1.Coordinator
	// Devices may leave out those that are ready.
	Devices []*volleyv1.DeviceInfo
	Limits  []*volleyv1.LimitInfo
	// BlockedQueues has, by queue, a job that would not start even if all other work ended.
	BlockedQueues map[string]uint64
	// PausedPools and FailingReceivers are names.
	PausedPools, FailingReceivers []string
	// OpenStores has, by path, the modes of the stores that every user of the machine can enter.
	OpenStores map[string]fs.FileMode
	// AuthorityEnds is zero without a certificate authority.
	AuthorityEnds time.Time
	// LastAdmin is the admin's certificate that ends last, of those that are not revoked. Zero: there is none.
	LastAdmin Validity
}

// Node is a node with what only the leader knows of it.
type Node struct {
	*volleyv1.Node
	// StoreError is why its worker cannot write to its store, or empty.
	StoreError string
	// StalledTasks is how many of its tasks wait because their files cannot be fetched or stored.
	StalledTasks uint64
	// Certificate is the newest that was issued for it. Zero: it has none.
	Certificate Validity
}

// IsGone reports whether the node is lost or has left.
func (n Node) IsGone() bool {
	return n.GetState() == volleyv1.NodeState_NODE_STATE_LOST || n.GetState() == volleyv1.NodeState_NODE_STATE_LEFT
}

// MayPersist reports whether a problem that is no longer found may be there all the same.
func (f *Facts) MayPersist(kind, subject string) bool {
	switch finding.KindNamed(kind) {
	case finding.NodeDiskFull, finding.NodeStoreFailing, finding.TransfersStalled: // only a session tells
		return slices.ContainsFunc(f.Nodes, func(n Node) bool {
			return n.GetName() == subject && n.GetState() == volleyv1.NodeState_NODE_STATE_DISCONNECTED
		})
	case finding.CoordinatorDiskFull, finding.CoordinatorDiskLow, finding.CoordinatorStoreFailing, finding.AuditLogFailing:
		return slices.ContainsFunc(f.Coordinators, func(c *volleyv1.Coordinator) bool { return c.GetId() == subject && c.GetUnreachable() != "" })
	case finding.LimitExhausted: // a budget that is used as fast as it refills has not recovered
		return slices.ContainsFunc(f.Limits, func(l *volleyv1.LimitInfo) bool { return l.GetLimit().GetName() == subject && l.GetWaiting() > 0 })
	}
	return false
}
