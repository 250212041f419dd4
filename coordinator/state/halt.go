// SPDX-License-Identifier: Apache-2.0

package state

import (
	"fmt"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	"github.com/volley-batch/volley/sharding"
)

// haltCause says why tasks are halted, that is, stopped without their user having asked for it. A
// halted attempt is not charged, its reason names the cause, and the task runs again elsewhere. A
// task that succeeded before it could be stopped keeps its result.

type haltCause uint8

const (
	// haltDevice: a device failed. Retries are bounded as for lost nodes, since the task may be
	// what breaks the devices.
	haltDevice haltCause = iota + 1
	haltPreempt
	// haltIdle: the task left its GPUs idle. The second time, it fails.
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
