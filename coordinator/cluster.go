// SPDX-License-Identifier: Apache-2.0

package coordinator

import (
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"

	"github.com/volley-batch/volley/coordinator/auth"
	"github.com/volley-batch/volley/coordinator/blob"
	"github.com/volley-batch/volley/coordinator/forward"
	"github.com/volley-batch/volley/coordinator/journal"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/clock"
	"github.com/volley-batch/volley/internal/credential"
	"github.com/volley-batch/volley/internal/pki"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// local are the methods that every coordinator serves itself: a worker is sent
// to the leader instead of through this process, which would carry all that it
// reports for nothing.
var local = []string{
	volleyv1.WorkerService_Connect_FullMethodName,
	volleyv1.CoordinatorService_GetCoordinator_FullMethodName,
}

func (s *Server) advertised() string {
	if c := s.cfg.Cluster; c != nil && c.Advertise != "" {
		return c.Advertise
	}
	return s.addr
}

// openJournal opens the journal, also again.
func (s *Server) openJournal() (journal.Journal, error) {
	c := journal.RaftConfig{Dir: filepath.Join(s.cfg.DataDir, "journal"), Logger: s.cfg.Logger, FailWhenFull: s.cfg.EndFull}
	c.Formats = journal.Formats{Min: state.MinStamp, Max: state.MaxFormat()}
	if cl := s.cfg.Cluster; cl != nil {
		c.NodeID, c.Peers, c.Join, c.Heartbeat, c.Stream = cl.NodeID, cl.Peers, cl.Join, cl.Heartbeat, s.portMux.listenJournal()
		if s.gossip != nil {
			c.Resolve = s.gossip.resolve
		}
	}
	j, err := journal.OpenRaft(c)
	if err != nil {
		return nil, err // and not j: an interface with a nil in it is not nil
	}
	return j, nil
}

// reopen closes the journal of a lost leadership and opens it again, for the
// engine. A transfer of leadership is waited for: closed before, the journal
// could not see it through.
func (s *Server) reopen(ctx context.Context, old journal.Journal) (journal.Journal, error) {
	s.moving.Lock()
	defer s.moving.Unlock()
	if err := old.Close(); err != nil {
		return nil, fmt.Errorf("close the journal of a lost leadership: %w", err)
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	s.cfg.Logger.Info("coordinator leads no longer, and reads its journal again")
	return s.openJournal()
}

// leadershipChanged is called by the engine when this coordinator begins or ceases to lead.
func (s *Server) leadershipChanged(leads bool) {
	if leads {
		s.cfg.Logger.Info("coordinator leads", "id", s.cfg.Cluster.NodeID)
		return
	}
	s.dispatch.Reset()
	s.api.Reset()
}

// leader is who leads, as far as this coordinator knows.
func (s *Server) leader() forward.Leader {
	if s.engine.Leading() {
		return forward.Leader{ID: s.cfg.Cluster.NodeID, Addr: s.advertised(), Here: true}
	}
	st := s.engine.Journal().Stats()
	l := forward.Leader{ID: st.LeaderID, Addr: st.LeaderAddr}
	if s.gossip != nil {
		// The list may have an address of before it has moved, and it cannot be
		// told the new one but through the leader.
		if at, ok := s.gossip.resolve(l.ID); ok {
			l.Addr = at
		}
	}
	return l
}

// Leads says whether this coordinator leads.
func (s *Server) Leads() bool { return s.engine.Leading() }

func (s *Server) newForwarder() *forward.Forwarder {
	c := forward.Config{Self: s.cfg.Cluster.NodeID, Leader: s.leader, Dial: s.dial, Local: local, Trouble: func() error { return s.engine.CheckSpace() }}
	if s.cfg.TLS != nil {
		c.Identity = auth.Vouch
	}
	return forward.New(c)
}

// raft is the journal of one of several coordinators.
func (s *Server) raft() *journal.Raft {
	r, _ := s.engine.Journal().(*journal.Raft)
	return r
}

// dial makes a connection to another coordinator.
func (s *Server) dial(addr string) (*grpc.ClientConn, error) {
	as := []grpc.DialOption{grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithPerRPCCredentials(credential.PerRPC(s.cfg.Token))}
	if s.cfg.TLS != nil {
		as = []grpc.DialOption{grpc.WithTransportCredentials(credentials.NewTLS(pki.ClientTLS(s.cfg.TLS, protoAPI)))}
	}
	return grpc.NewClient("passthrough:///"+addr, append(as,
		grpc.WithNoProxy(),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxMessage), grpc.MaxCallSendMsgSize(maxMessage)),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 10 * time.Second, Timeout: 5 * time.Second}),
		grpc.WithConnectParams(grpc.ConnectParams{
			// Elections are over in a second or two.
			Backoff:           backoff.Config{BaseDelay: 20 * time.Millisecond, Multiplier: 1.6, Jitter: 0.2, MaxDelay: time.Second},
			MinConnectTimeout: time.Second,
		}),
	)...)
}

// blobPeers are the other coordinators as the replicator asks them.
func (s *Server) blobPeers() []blob.Peer {
	var out []blob.Peer
	for _, p := range s.raft().Members() {
		if p.Self || !p.Voter {
			continue
		}
		conn, err := s.forward.Conn(p.Addr)
		if err != nil {
			s.cfg.Logger.Warn("another coordinator cannot be asked", "id", p.ID, "error", err)
			continue
		}
		out = append(out, blob.Peer{Name: p.ID, Conn: hereConn{conn}})
	}
	return out
}

// hereConn asks a coordinator itself, whoever leads.
type hereConn struct{ grpc.ClientConnInterface }

func (c hereConn) Invoke(ctx context.Context, method string, args, reply any, opts ...grpc.CallOption) error {
	return c.ClientConnInterface.Invoke(forward.Here(ctx), method, args, reply, opts...)
}

func (c hereConn) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	return c.ClientConnInterface.NewStream(forward.Here(ctx), desc, method, opts...)
}

// peerBlobs is the replicator as the API uses it.
type peerBlobs struct{ *blob.Replicator }

// Fetch does not ask others on behalf of another coordinator, which asks them
// itself: two that lack a blob would ask each other for ever.
func (p peerBlobs) Fetch(ctx context.Context, digest []byte) error {
	if forward.IsHere(ctx) {
		return fmt.Errorf("%w: %x", blob.ErrNotFound, digest)
	}
	return p.Replicator.Fetch(ctx, digest)
}

// revocationInterval is how often syncRevocations runs. The leader applies revocations at
// once; the others accept connections too, and must not be a second behind.
const revocationInterval = 250 * time.Millisecond

// syncRevocations takes revoked certificates from the state and closes their connections.
func (s *Server) syncRevocations(ctx context.Context) {
	for {
		// It fails while the journal is opened again: then nothing new is known.
		_ = s.engine.ViewLocal(ctx, s.auth.Load)
		s.portMux.closeRevoked()
		if clock.Sleep(ctx, revocationInterval) != nil {
			return
		}
	}
}

// missingBlobsInterval is how often fetchMissingBlobs runs.
const missingBlobsInterval = 30 * time.Second

// fetchMissingBlobs fetches files of jobs from other coordinators that were stored while this
// one was not connected.
func (s *Server) fetchMissingBlobs(ctx context.Context) {
	for {
		named, err := s.api.Blobs.Referenced(ctx)
		n := 0
		if err == nil {
			n, err = s.blobs.FetchMissing(ctx, named)
		}
		switch {
		case ctx.Err() != nil:
			return
		case n > 0:
			s.cfg.Logger.Info("fetched files of jobs from other coordinators", "blobs", n)
		}
		if err != nil {
			s.cfg.Logger.Warn("files of jobs could not be fetched from other coordinators", "error", err)
		}
		if clock.Sleep(ctx, missingBlobsInterval) != nil {
			return
		}
	}
}

// address is a net.Addr that is nothing but its text.
type address string

func (address) Network() string  { return "tcp" }
func (a address) String() string { return string(a) }

var _ net.Addr = address("")

var errNoRaft = errors.New("the coordinator is opening its journal")
