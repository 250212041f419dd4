// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"context"
	"log/slog"
	"time"

	"github.com/volley-batch/volley/internal/cluster/gossip"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/checkpoint"
	"github.com/volley-batch/volley/worker/devices"
)

const (
	// hintEvery is how often the worker's hint is updated. In a large cluster gossip sends it less often.
	hintEvery = time.Second
	// maxPeerAddr is the length of the longest peer address that is gossiped.
	maxPeerAddr = 128

	zoneLabel = "zone"
)

// gossiper is the worker's membership in gossip: it announces the worker's load, and hears about
// coordinators and peers.
type gossiper struct {
	*gossip.Membership // nil: the worker does not gossip

	cfg      *Config
	log      *slog.Logger
	mu       *stateLock
	core     workerCore
	link     *link
	sched    *scheduler
	peers    *peerServer
	hintNews chan struct{} // wakes hintLoop
}

// open creates the membership, which listens as soon as it has keys.
func (gs *gossiper) open(dir *dataDir) error {
	g := gs.cfg.Gossip
	meta := gossip.Meta{
		Role: gossip.Worker, Spot: gs.cfg.Machine.Spot, Name: gs.cfg.Name, Pool: g.Pool, Devices: uint32(max(0, gs.sched.total.gpu/devices.Whole)), Version: gs.cfg.Version,
	}
	// A longer address may not fit. Other workers then get their blocks elsewhere.
	if addr := gs.peers.Addr(); len(addr) <= maxPeerAddr && gs.peers.HasCertificate() {
		meta.GRPC = addr
	}
	for _, l := range gs.cfg.Labels {
		if l.GetKey() == zoneLabel {
			meta.Zone = l.GetValue()
		}
	}
	m, err := gossip.NewMembership(context.Background(), dir.root, gossip.Config{
		ID: dir.nodeID, Epoch: dir.epoch, Label: g.Cluster, Meta: meta, Logger: gs.log,
		Bind: g.Bind, Advertise: g.Advertise, AnyPort: g.AnyPort, Seeds: g.Seeds, Events: gs.handleGossipEvent,
	})
	gs.Membership = m
	return err
}

// close ends gossip. A worker that has said bye also leaves the membership; one that detaches will be back
// in a moment.
func (gs *gossiper) close() {
	if gs.Membership == nil {
		return
	}
	if err := gs.Membership.Close(gs.link.hasSaidBye()); err != nil {
		gs.log.Debug("cannot close gossip", "error", err)
	}
}

// addr returns the worker's gossip address; empty: it has none.
func (gs *gossiper) addr() string {
	if gs.Membership == nil {
		return ""
	}
	return gs.Membership.Addr()
}

// applySettings applies the keys and seeds that the coordinator has sent.
func (gs *gossiper) applySettings(g *volleyv1.GossipSettings) {
	if gs.Membership == nil || g == nil || len(g.GetKeys()) == 0 {
		return
	}
	if err := gs.Membership.SetKeys(g.GetKeys()); err != nil {
		gs.log.Warn("cannot apply the gossip keys", "revision", g.GetRevision(), "error", err)
	}
	gs.Membership.SetSeeds(g.GetMembers())
}

// handleGossipEvent probes the session's coordinator when gossip says that a coordinator may be dead or
// that another one leads. A connection to a vanished machine would stay silent for many seconds.
func (gs *gossiper) handleGossipEvent(e gossip.Event) {
	if e.Member.Meta.Role != gossip.Coordinator {
		return
	}
	switch e.Kind {
	case gossip.Suspected, gossip.Died, gossip.Hinted:
		if s := gs.link.currentSession(); s != nil {
			s.checkCoordinator()
		}
	}
}

// hintLoop announces the worker's load until ctx ends.
func (gs *gossiper) hintLoop(ctx context.Context) {
	if gs.Membership == nil {
		return
	}
	var load loadMeter
	tick := time.NewTicker(hintEvery)
	defer tick.Stop()
	for {
		h := gossip.Hint{Slots: uint32(min(max(1, gs.sched.total.cpu/1000), int64(gs.cfg.MaxSlots)))}
		h.Load, h.MemoryFree = load.read()
		gs.mu.Lock()
		h.Running, h.Queued = uint32(gs.sched.busy), uint32(min(gs.core.Unstarted(), 1<<31))
		gs.mu.Unlock()
		h.Marks = gs.peers.BlockMarks()
		_ = gs.Membership.Hint(h) // it cannot be too long, and an error after Close does not matter
		select {
		case <-tick.C:
		case <-gs.hintNews:
		case <-ctx.Done():
			return
		}
	}
}

// blockPeers returns the workers that a restore may ask for blocks; nil without gossip or a certificate.
func (gs *gossiper) blockPeers(nodeID string) checkpoint.Peers {
	if gs.Membership == nil {
		return nil
	}
	return gs.peers.BlockPeers(nodeID, gs.Membership.Members, func() {
		select {
		case gs.hintNews <- struct{}{}:
		default: // hintLoop is about to wake
		}
	})
}
