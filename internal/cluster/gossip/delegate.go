// SPDX-License-Identifier: Apache-2.0

package gossip

import (
	"fmt"
	"net/netip"
	"time"

	"github.com/hashicorp/memberlist"
)

// delegate implements memberlist's callbacks. NotifyAlive, NotifyJoin,
// NotifyLeave and NotifyUpdate are called with its lock held, so they only copy
// and return.
type delegate struct{ n *Node }

var (
	_ memberlist.Delegate      = delegate{}
	_ memberlist.EventDelegate = delegate{}
	_ memberlist.PingDelegate  = delegate{}
	_ memberlist.AliveDelegate = delegate{}
)

func (d delegate) NodeMeta(int) []byte { return *d.n.meta.Load() }

func (d delegate) LocalState(bool) []byte { return appendState(nil, d.n.table.records()) }

func (d delegate) MergeRemoteState(b []byte, _ bool) {
	if err := eachRecord(b, d.n.handleRecord); err != nil {
		d.n.logMalformed(err)
	}
}

func (d delegate) GetBroadcasts(overhead, limit int) [][]byte {
	return d.n.broadcasts.GetBroadcasts(overhead, limit)
}

func (d delegate) NotifyMsg(b []byte) {
	if err := d.n.handleMessage(b); err != nil {
		d.n.logMalformed(err)
	}
}

func (d delegate) AckPayload() []byte { return nil }

func (d delegate) NotifyPingComplete(other *memberlist.Node, _ time.Duration, _ []byte) {
	d.n.table.markAnswered(other.Name, time.Now())
}

// NotifyAlive rejects a peer with an invalid name or address.
func (d delegate) NotifyAlive(peer *memberlist.Node) error {
	_, _, _, err := parsePeer(peer)
	return err
}

func (d delegate) NotifyJoin(peer *memberlist.Node) { d.recordAlive(peer) }

func (d delegate) NotifyUpdate(peer *memberlist.Node) { d.recordAlive(peer) }

func (d delegate) NotifyLeave(peer *memberlist.Node) { d.n.table.markGone(peer.Name, time.Now()) }

func (d delegate) recordAlive(peer *memberlist.Node) {
	id, epoch, addr, err := parsePeer(peer)
	if err != nil {
		return
	}
	// A member with malformed metadata is still a member.
	meta, err := decodeMeta(peer.Meta)
	if err != nil {
		d.n.logMalformed(fmt.Errorf("%s: %w", peer.Name, err))
	}
	d.n.table.markAlive(id, epoch, addr, meta, time.Now())
}

func parsePeer(peer *memberlist.Node) (id string, epoch uint64, addr netip.AddrPort, err error) {
	id, epoch, err = splitName(peer.Name)
	if err != nil {
		return "", 0, netip.AddrPort{}, err
	}
	ip, ok := netip.AddrFromSlice(peer.Addr)
	if !ok || peer.Port == 0 {
		return "", 0, netip.AddrPort{}, fmt.Errorf("member %s: no address", peer.Name)
	}
	return id, epoch, netip.AddrPortFrom(ip.Unmap(), peer.Port), nil
}

// broadcast is a message that replaces the one of the same name in the queue.
type broadcast struct {
	name string
	msg  []byte
	done chan struct{}
}

var _ memberlist.NamedBroadcast = (*broadcast)(nil)

func (b *broadcast) Name() string    { return b.name }
func (b *broadcast) Message() []byte { return b.msg }

func (b *broadcast) Invalidates(other memberlist.Broadcast) bool {
	o, ok := other.(*broadcast)
	return ok && o.name == b.name
}

// Finished is called once: sent often enough, or replaced.
func (b *broadcast) Finished() {
	if b.done != nil {
		close(b.done)
	}
}
