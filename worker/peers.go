// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"context"
	"errors"
	"fmt"
	"net/netip"

	"github.com/volley-batch/volley/internal/pki"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/checkpoint"
	"github.com/volley-batch/volley/worker/peer"
)

// Peer says how a worker serves the others: see package peer.
type Peer struct {
	// Identity is the certificate of the worker. Nil: workers without certificates, which work for a
	// coordinator on their own machine, serve each other by unix sockets that only their user can open.
	Identity pki.Source
	// Bind is where it listens with an identity; port 0 is a free one.
	Bind netip.AddrPort
	// Host is the name by which the others reach it. Default: the address of Bind.
	Host string
}

// openPeers begins to serve other workers.
func (a *Agent) openPeers(c *Peer) (err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("worker: listen for other workers: %w; choose another address with --peer, or turn it off with --peer off", err)
		}
	}()
	cfg := peer.Config{
		Identity: c.Identity, Bind: c.Bind, Host: c.Host,
		FindRank: a.awaitHost, Cache: a.blockCache, BlockRate: a.cfg.BlockShare, Logger: a.log,
	}
	if c.Identity == nil {
		if a.peerSockets, err = openSocketDir("", a.home.path("peer")); err != nil {
			return err
		}
		cfg.SocketDir = a.peerSockets.dir
	}
	if a.peers, err = peer.Listen(cfg); err != nil && a.peerSockets != nil {
		err = errors.Join(err, a.peerSockets.close())
	}
	return err
}

// closePeers ends all that others run here.
func (a *Agent) closePeers() {
	a.peers.Close()
	if a.peerSockets != nil {
		_ = a.peerSockets.close() // the next process makes another
	}
}

// blockCache has the restored blocks of checkpoints; nil: there are none.
func (a *Agent) blockCache() *checkpoint.Cache {
	if a.procs == nil {
		return nil
	}
	return a.procs.savers.Cache()
}

// blockPeers returns the workers that a restore may ask for blocks; nil without gossip or a
// certificate.
func (a *Agent) blockPeers() checkpoint.Peers {
	if a.gossip == nil {
		return nil
	}
	return a.peers.BlockPeers(a.home.nodeID, a.gossip.Members, func() {
		select {
		case a.hintNews <- struct{}{}:
		default: // hintLoop is about to wake
		}
	})
}

// callExec starts a program on a node of a multi-node job, on this worker or another one.
func (a *Agent) callExec(ctx context.Context, to *volleyv1.GangNode, start *volleyv1.ExecStart) (*peer.Call, error) {
	a.mu.Lock()
	l := a.findLease(to.GetLeaseId())
	a.mu.Unlock()
	if l != nil && l.multiNode != nil {
		return peer.ExecLocal(ctx, to, start, a.awaitHost), nil
	}
	return a.peers.Exec(ctx, to, start)
}
