// SPDX-License-Identifier: Apache-2.0

package coordinator

import (
	"bufio"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/coordinator/forward"
	"github.com/volley-batch/volley/coordinator/journal"
	"github.com/volley-batch/volley/coordinator/rpccode"
	"github.com/volley-batch/volley/coordinator/state"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// members is the CoordinatorService. What changes the list of members comes to
// the leader, see package forward.
type members struct {
	volleyv1.UnimplementedCoordinatorServiceServer
	s *Server
}

// askTimeout is how long one coordinator waits for the word of another in a
// listing: one that hangs must not hide the others.
const askTimeout = time.Second

var errAlone = status.Error(codes.FailedPrecondition, "this coordinator is alone: it was not made by `volley coordinator init`, and no other can join it")

// self is what this coordinator says of itself.
func (s *Server) self() *volleyv1.Coordinator {
	st := s.engine.Journal().Stats()
	c := &volleyv1.Coordinator{
		Id: st.NodeID, Addr: s.addr, Voter: true, Leader: s.engine.Leading(), Version: s.cfg.Version, Term: st.Term,
		AppliedIndex: st.DeliveredIndex, SnapshotIndex: st.SnapshotIndex, LogBytes: st.LogBytes,
		DiskFreeBytes: int64(st.FreeBytes), UptimeMs: time.Since(s.started).Milliseconds(),
	}
	s.reportClock(c)
	if s.cfg.Audit != nil {
		if err := s.cfg.Audit.Failure(); err != nil {
			c.AuditError = err.Error()
		}
	}
	c.DiskKeptBytes, c.DiskLow = int64(st.KeptBytes), st.LowSpace
	c.Format, c.ReadsFormat = st.Format, state.MaxFormat()
	if s.cfg.Cluster == nil {
		return c
	}
	c.Addr = s.advertised()
	if s.gossip != nil && s.gossip.member != nil {
		c.GossipAddr = s.gossip.member.Addr()
	}
	if r := s.raft(); r != nil {
		for _, m := range r.Members() {
			if m.Self {
				c.Voter = m.Voter
			}
		}
	}
	return c
}

// GetCoordinator implements CoordinatorService.
func (m *members) GetCoordinator(context.Context, *volleyv1.GetCoordinatorRequest) (*volleyv1.GetCoordinatorResponse, error) {
	return &volleyv1.GetCoordinatorResponse{Coordinator: m.s.self()}, nil
}

// ListCoordinators implements CoordinatorService.
func (m *members) ListCoordinators(ctx context.Context, _ *volleyv1.ListCoordinatorsRequest) (*volleyv1.ListCoordinatorsResponse, error) {
	out := &volleyv1.ListCoordinatorsResponse{}
	if err := m.s.engine.View(ctx, func(st *state.State) { out.ClusterId = st.ClusterID() }); err != nil {
		return nil, memberError(err)
	}
	if m.s.cfg.Cluster == nil {
		out.Coordinators = []*volleyv1.Coordinator{m.s.self()}
		return out, nil
	}
	list := m.s.raft().Members()
	out.Coordinators = make([]*volleyv1.Coordinator, len(list))
	var wg sync.WaitGroup
	for n, p := range list {
		wg.Go(func() { out.Coordinators[n] = m.ask(ctx, p) })
	}
	wg.Wait()
	last := m.s.engine.Journal().Stats().DeliveredIndex
	for _, c := range out.Coordinators {
		if c.GetAppliedIndex() < last && c.GetUnreachable() == "" {
			c.Lag = last - c.GetAppliedIndex()
		}
	}
	return out, nil
}

// ask has a member say what it is, and adds what the leader knows better.
func (m *members) ask(ctx context.Context, p journal.Member) *volleyv1.Coordinator {
	c := &volleyv1.Coordinator{}
	if p.Self {
		c = m.s.self()
	} else {
		ctx, cancel := context.WithTimeout(ctx, askTimeout)
		defer cancel()
		conn, err := m.s.forward.Conn(p.Addr)
		begin := time.Now()
		if err == nil {
			var r *volleyv1.GetCoordinatorResponse
			r, err = volleyv1.NewCoordinatorServiceClient(conn).GetCoordinator(forward.Here(ctx), &volleyv1.GetCoordinatorRequest{})
			c = r.GetCoordinator()
		}
		if err != nil || c == nil {
			c = &volleyv1.Coordinator{Unreachable: unreachable(err)}
		}
		compareClocks(c, begin)
	}
	c.Id, c.Addr, c.Voter, c.Leader = p.ID, p.Addr, p.Voter, p.Self
	if !p.LastContact.IsZero() {
		c.LastContactAt = p.LastContact.UnixMilli()
	}
	return c
}

func unreachable(err error) string {
	if err == nil {
		return "it says nothing of itself"
	}
	if status.Code(err) == codes.DeadlineExceeded {
		return "no answer in " + askTimeout.String()
	}
	return status.Convert(err).Message()
}

// memberError maps what the journal says of a change.
func memberError(err error) error {
	if err == nil {
		return nil
	}
	code := rpccode.Of(err)
	switch {
	case errors.Is(err, journal.ErrNotLeader), errors.Is(err, journal.ErrClosed):
		code = codes.Unavailable
	case errors.Is(err, journal.ErrUnsafe), errors.Is(err, journal.ErrNotReady):
		code = codes.FailedPrecondition
	case errors.Is(err, journal.ErrUnknownMember):
		code = codes.NotFound
	}
	return status.Error(code, err.Error())
}

// AddCoordinator implements CoordinatorService.
func (m *members) AddCoordinator(ctx context.Context, req *volleyv1.AddCoordinatorRequest) (*volleyv1.AddCoordinatorResponse, error) {
	r, err := m.several()
	if err != nil {
		return nil, err
	}
	if req.GetId() == "" || req.GetAddr() == "" {
		return nil, status.Errorf(codes.InvalidArgument, "id %q, addr %q: give both", req.GetId(), req.GetAddr())
	}
	if req.GetMember() {
		if err := m.stillMember(ctx, r, req); err != nil {
			return nil, err
		}
		// And not Join: if it is taken out in this moment, that would take it in.
		if err := r.Moved(req.GetId(), req.GetAddr()); err != nil {
			return nil, memberError(err)
		}
		return &volleyv1.AddCoordinatorResponse{}, nil
	}
	if err := r.Join(ctx, req.GetId(), req.GetAddr(), req.GetEmpty()); err != nil {
		return nil, memberError(err)
	}
	return &volleyv1.AddCoordinatorResponse{}, nil
}

// TransferLeadership implements CoordinatorService.
func (m *members) TransferLeadership(ctx context.Context, req *volleyv1.TransferLeadershipRequest) (*volleyv1.TransferLeadershipResponse, error) {
	r, err := m.several()
	if err != nil {
		return nil, err
	}
	if req.GetId() != "" {
		return nil, status.Errorf(codes.InvalidArgument, "id %q: leadership goes to the member that is best up to date; leave it empty", req.GetId())
	}
	if !slices.ContainsFunc(r.Members(), func(p journal.Member) bool { return p.Voter && !p.Self }) {
		return nil, status.Error(codes.FailedPrecondition, "no other coordinator has a vote: there is nobody who could lead")
	}
	m.s.moving.Lock()
	defer m.s.moving.Unlock()
	if err := r.TransferLeadership(ctx); err != nil {
		return nil, memberError(err)
	}
	return &volleyv1.TransferLeadershipResponse{}, nil
}

func (m *members) several() (*journal.Raft, error) {
	if r := m.s.raft(); m.s.cfg.Cluster != nil && r != nil {
		return r, nil
	}
	return nil, errAlone
}

// BackupCoordinator implements CoordinatorService.
func (m *members) BackupCoordinator(_ *volleyv1.BackupCoordinatorRequest, stream grpc.ServerStreamingServer[volleyv1.BackupCoordinatorResponse]) error {
	r := m.s.raft()
	if r == nil {
		return errAlone
	}
	w := bufio.NewWriterSize(backupWriter{stream}, backupChunk)
	if _, err := r.Backup(stream.Context(), w); err != nil {
		return memberError(err)
	}
	// What tasks have reported is nowhere else; other files can be stored again.
	outputs, err := m.s.api.Outputs.Digests(stream.Context())
	if err == nil {
		err = m.s.store.WriteArchive(w, outputs)
	}
	if err != nil {
		return memberError(err)
	}
	return w.Flush()
}

// backupChunk is how much of a backup goes in one message.
const backupChunk = 256 << 10

type backupWriter struct {
	stream grpc.ServerStreamingServer[volleyv1.BackupCoordinatorResponse]
}

func (w backupWriter) Write(b []byte) (int, error) {
	if err := w.stream.Send(&volleyv1.BackupCoordinatorResponse{Data: b}); err != nil {
		return 0, err
	}
	return len(b), nil
}
