// SPDX-License-Identifier: Apache-2.0

package dispatch

import volleyv1 "github.com/volley-batch/volley/proto/volley/v1"

// SetGossip sends the gossip settings to all workers; those that connect later
// get them with their welcome. g must not be modified afterwards. It does not
// block.
func (d *Dispatcher) SetGossip(g *volleyv1.GossipSettings) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.gossip = g
	for _, s := range d.sessions {
		s.queue(func(m *volleyv1.ConnectResponse) { m.Gossip = g })
	}
}

// GossipAddrs returns the gossip address of each connected node, by node ID. It
// is empty for a node that does not gossip.
func (d *Dispatcher) GossipAddrs() map[string]string {
	d.mu.Lock()
	defer d.mu.Unlock()
	out := make(map[string]string, len(d.sessions))
	for _, s := range d.sessions {
		out[s.hello.GetNodeId()] = s.hello.GetGossipAddr()
	}
	return out
}
