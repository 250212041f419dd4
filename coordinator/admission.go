// SPDX-License-Identifier: Apache-2.0

package coordinator

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/coordinator/journal"
	"github.com/volley-batch/volley/internal/sys/clock"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// ErrRemoved is wrapped by the error that stops a coordinator after it was
// removed from its cluster.
var ErrRemoved = errors.New("this coordinator was taken out of its cluster")

const (
	// admissionInterval is how often a joining coordinator asks for admission,
	// and how often a member checks that there is a leader.
	admissionInterval = 500 * time.Millisecond
	// leaderlessTimeout is how long a member goes without a leader before it asks
	// whether it was removed. It is longer than most elections.
	leaderlessTimeout = 4 * admissionInterval
	admissionTimeout  = 10 * time.Second
)

// admission gets this coordinator admitted to its cluster, and detects its
// removal.
type admission struct {
	peers  *peerGroup
	seeds  []string
	gossip *gossiper // may be nil
	log    *slog.Logger

	// fresh is set if the coordinator started with an empty journal, until a leader
	// has answered its request or it is seen as a voter. Before that, the membership
	// that admitted it can be rolled back. That is not a removal, so it asks again.
	fresh bool
	// confirmed is set once a leader has confirmed the membership since the
	// start.
	confirmed bool
	// lastLeader is when a leader was last known.
	lastLeader time.Time
	// lastFailure is the last refusal that was logged.
	lastFailure string
}

// run has the leader add this coordinator to the cluster, or update its
// address, until ctx ends. It returns ErrRemoved if the coordinator was
// removed. Raft does not notify a removed member: the leader only stops sending
// to it, and it would ask for votes for ever. So a coordinator asks the others
// when it knows of no leader, and each time it starts, before members that were
// removed together can elect a leader among themselves.
func (a *admission) run(ctx context.Context) error {
	a.lastLeader = time.Now()
	if r := a.peers.raft(); r != nil {
		a.fresh = r.Admission() == journal.Joining
	}
	for {
		if err := a.step(ctx); err != nil {
			return err
		}
		if clock.Sleep(ctx, admissionInterval) != nil {
			return nil
		}
	}
}

// step checks the membership once and asks for admission if needed. It returns ErrRemoved
// if this coordinator was removed.
func (a *admission) step(ctx context.Context) error {
	r := a.peers.raft()
	if r == nil {
		return nil // the journal is being reopened
	}
	empty := r.Admission() == journal.Joining
	a.fresh = a.fresh || empty
	list := r.Members()
	var self journal.Member
	addrs := slices.Clone(a.seeds)
	for _, m := range list {
		if m.Self {
			self = m
		} else if !slices.Contains(addrs, m.Addr) {
			addrs = append(addrs, m.Addr)
		}
	}
	if a.gossip != nil {
		// All coordinators may have changed their address at once.
		for _, at := range a.gossip.coordinators() {
			if !slices.Contains(addrs, at) {
				addrs = append(addrs, at)
			}
		}
	}
	if self.Voter {
		a.fresh = false
	}
	here := self.ID != "" && self.Addr == a.peers.addr && !empty
	if leader := a.peers.leader(); leader.ID != "" {
		a.lastLeader = time.Now()
	}
	alone := len(list) == 1 && self.Voter
	switch {
	case here && alone, here && a.confirmed && time.Since(a.lastLeader) < leaderlessTimeout:
		if a.lastFailure != "" {
			a.lastFailure = ""
			a.log.Info("coordinator is a member of the cluster", "id", a.peers.id)
		}
		return nil
	case here && a.peers.engine.Leading():
		a.confirmed = true // a majority has just confirmed it
		return nil
	}
	req := &volleyv1.AddCoordinatorRequest{
		Id: a.peers.id, Addr: a.peers.addr, Empty: empty || a.fresh && self.ID == "",
		Member: !empty && !a.fresh, LastIndex: r.LastIndex(),
	}
	return a.askAll(ctx, addrs, req, here)
}

// askAll asks every address, because members that were removed together do not
// know about it.
func (a *admission) askAll(ctx context.Context, addrs []string, req *volleyv1.AddCoordinatorRequest, here bool) error {
	for _, addr := range addrs {
		if addr == a.peers.addr {
			continue
		}
		err := a.requestAdmission(ctx, addr, req)
		switch {
		case ctx.Err() != nil:
			return nil
		case err == nil:
			a.confirmed, a.lastLeader = true, time.Now()
			if !req.GetMember() {
				a.fresh = false // it may be promoted and removed before the next step
				return nil
			}
			continue
		case status.Code(err) == codes.NotFound && req.GetMember():
			return fmt.Errorf("%w, according to the leader (asked through %s): to add %s again, join with a new directory (volley coordinator join)", ErrRemoved, addr, req.GetId())
		case here && status.Code(err) == codes.Unavailable:
			continue // no leader, or unreachable: nothing new
		}
		// Log each reason once: the wait may take hours.
		if text := addr + ": " + status.Convert(err).Message(); text != a.lastFailure {
			a.lastFailure = text
			a.log.Warn("coordinator is not admitted yet; retrying", "asked", addr, "error", status.Convert(err).Message())
		}
	}
	return nil
}

func (a *admission) requestAdmission(ctx context.Context, addr string, req *volleyv1.AddCoordinatorRequest) error {
	conn, err := a.peers.forward.Conn(addr)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, admissionTimeout)
	defer cancel()
	_, err = volleyv1.NewCoordinatorServiceClient(conn).AddCoordinator(ctx, req)
	return err
}
