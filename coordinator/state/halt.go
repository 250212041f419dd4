// SPDX-License-Identifier: Apache-2.0

package state

import (
	"fmt"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	"github.com/volley-batch/volley/sharding"
)

// A task that is stopped although its user wants it to go on is halted: its device
// failed, or it was preempted. It ends uncharged, with a reason that says so, and
// runs again elsewhere. A result that was good before it was stopped counts.

type haltCause uint8

const (
	// haltDevice: bounded as lost nodes are, since the task may be what breaks the
	// devices.
	haltDevice haltCause = iota + 1
	haltPreempt
	// haltIdle: it did nothing with its devices. The second time it fails.
	haltIdle
)

// halt of a lease. It is replaced, never written to.
type halt struct {
	cause  haltCause
	status string
	// set: the indexes that are stopped; nil: all of the lease.
	set *sharding.Set
}

func (h *halt) snapshot() *journalv1.SnapshotHalt {
	if h == nil {
		return nil
	}
	m := &journalv1.SnapshotHalt{Cause: uint32(h.cause), Status: h.status}
	if h.set != nil {
		m.Runs = h.set.AppendPacked(nil)
	}
	return m
}

func readHalt(m *journalv1.SnapshotHalt) (*halt, error) {
	if m == nil {
		return nil, nil
	}
	h := &halt{cause: haltCause(m.GetCause()), status: m.GetStatus()}
	if m.GetCause() == 0 || h.cause > haltIdle {
		return nil, fmt.Errorf("halt for cause %d", m.GetCause())
	}
	if len(m.GetRuns()) > 0 {
		set, err := sharding.ParsePacked(m.GetRuns())
		if err != nil {
			return nil, fmt.Errorf("halt: %w", err)
		}
		h.set = set
	}
	return h, nil
}
