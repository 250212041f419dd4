// SPDX-License-Identifier: Apache-2.0

package gossip

import (
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"time"

	"github.com/hashicorp/memberlist"
)

// DefaultPort is where members gossip, UDP and TCP.
const DefaultPort = 7482

const (
	defaultInterval = 500 * time.Millisecond
	minInterval     = 10 * time.Millisecond
)

// Config configures a Node.
type Config struct {
	// ID is the node's id, the same across restarts.
	ID string
	// Epoch grows with every start of the process; zero means the current time. After the clock
	// was set back, a node is mistaken for its predecessor until that is known to be dead, so
	// callers that keep a number on disk should pass it.
	Epoch uint64
	Meta  Meta
	// Label is the cluster's id, 1 to 255 bytes. Packets with another label are refused.
	Label   string
	Keyring *Keyring
	// Bind is the address to listen on. Port 0 picks a free one; the default is
	// all addresses and DefaultPort.
	Bind netip.AddrPort
	// AnyPort falls back to a free port if that of Bind is taken. Members learn the port, but
	// seeds and firewall rules do not.
	AnyPort bool
	// Advertise is the address told to others. Unset, it is the local address of the route to
	// the seeds, or else a private one. Port 0 means that of Bind.
	Advertise netip.AddrPort
	// Seeds are addresses of members, host:port. They are contacted until one
	// answers, and occasionally afterwards if no member is known there.
	Seeds []string
	// Events receives events; see the package comment for their order.
	Events func(Event)
	Logger *slog.Logger

	// Interval is the time between probes; zero means half a second. All other timing is in
	// multiples of it: a probe times out after 0.5, gossip is sent every 0.2, a full exchange
	// takes place every 30 or more, and a suspect is declared dead after 6 or more.
	Interval time.Duration
	// Transport carries packets; nil means UDP and TCP on Bind.
	Transport memberlist.NodeAwareTransport
}

func (c *Config) validate() error {
	if err := checkID(c.ID); err != nil {
		return fmt.Errorf("gossip: %w", err)
	}
	if c.Label == "" || len(c.Label) > memberlist.LabelMaxSize {
		return fmt.Errorf("gossip: label of %d bytes: must be 1 to %d, the id of the cluster", len(c.Label), memberlist.LabelMaxSize)
	}
	if c.Keyring == nil {
		return errors.New("gossip: no keyring: without a key everybody could speak for the cluster")
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	if c.Interval == 0 {
		c.Interval = defaultInterval
	}
	if c.Interval < minInterval {
		return fmt.Errorf("gossip: interval %s: must be %s at least", c.Interval, minInterval)
	}
	if !c.Bind.IsValid() {
		c.Bind = netip.AddrPortFrom(netip.IPv4Unspecified(), DefaultPort)
	}
	if c.Advertise.IsValid() && c.Advertise.Addr().IsUnspecified() {
		return fmt.Errorf("gossip: advertised address %s: other nodes cannot connect to it; give an address that they can reach", c.Advertise)
	}
	if c.Epoch == 0 {
		c.Epoch = uint64(time.Now().UnixNano())
	}
	return nil
}

// memberlistConfig returns memberlist's LAN defaults, adjusted to c.
func (c *Config) memberlistConfig(log *logBridge) *memberlist.Config {
	m := memberlist.DefaultLANConfig()
	m.Name = memberName(c.ID, c.Epoch)
	m.Label = c.Label
	m.Keyring = c.Keyring.ring
	m.GossipVerifyIncoming = true
	m.GossipVerifyOutgoing = true
	m.ProtocolVersion = memberlist.ProtocolVersionMax
	// Packets are small and exchanges rare. Compression would cost time on every
	// packet and expose a decompressor to untrusted input.
	m.EnableCompression = false
	m.LogOutput = log
	// Incoming messages beyond this are dropped. They come in bursts when many
	// nodes start at once.
	m.HandoffQueueDepth = 4096

	m.ProbeInterval = c.Interval
	m.ProbeTimeout = c.Interval / 2
	m.GossipInterval = c.Interval / 5
	m.SuspicionMult = 6
	m.PushPullInterval = 30 * c.Interval
	m.GossipToTheDeadTime = 60 * c.Interval
	m.QueueCheckInterval = 60 * c.Interval
	m.TCPTimeout = min(max(10*c.Interval, time.Second), 5*time.Second)
	return m
}
