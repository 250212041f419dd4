// SPDX-License-Identifier: Apache-2.0

package dispatch

import (
	"context"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Suspect handles a hint that a node may be dead: if the node has a session
// here, its worker is probed. It reports whether a probe was sent. Only a
// missing answer can move work; see engine.Core.Suspect. It blocks until the
// engine has accepted the hint.
func (d *Dispatcher) Suspect(ctx context.Context, node string) (asked bool, err error) {
	s := d.sessionOf(node)
	if s == nil {
		return false, nil
	}
	// Tell the engine first: its timeout starts before the probe, and any message
	// from now on counts as the answer.
	asked, err = d.engine.Suspect(ctx, node, s.hello.GetEpoch(), s.number)
	if err != nil || !asked {
		return false, err
	}
	s.probed.Store(time.Now().UnixNano())
	s.queue(func(m *volleyv1.ConnectResponse) { m.Probe = true })
	return true, nil
}

func (d *Dispatcher) sessionOf(node string) *session {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, s := range d.sessions {
		if s.hello.GetNodeId() == node {
			return s
		}
	}
	return nil
}
