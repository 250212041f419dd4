// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"context"
	"path"

	"google.golang.org/grpc"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/cluster/credential"
	"github.com/volley-batch/volley/internal/cluster/pki"
)

// CompanionGate gives the calls that a worker makes for a companion the identity of its owner: a submitter in
// the job's group. The worker must hold the companion's lease. Other calls pass unchanged. The audit log has the worker.
//
// Its interceptors go after the forwarding ones, so only the leader judges leases. They must follow an
// Authorizer's, which leaves these calls to them.
type CompanionGate struct{ Engine Engine }

// Unary is the interceptor for unary calls.
func (g CompanionGate) Unary(ctx context.Context, req any, info *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
	ctx, err := g.asOwner(ctx, info.FullMethod)
	if err != nil {
		return nil, err
	}
	return next(ctx, req)
}

// Stream is Unary for streams. The lease is checked again for each message that is sent.
func (g CompanionGate) Stream(srv any, ss grpc.ServerStream, info *grpc.StreamServerInfo, next grpc.StreamHandler) error {
	if _, ok := credential.CompanionLease(ss.Context()); !ok {
		return next(srv, ss)
	}
	ctx, err := g.asOwner(ss.Context(), info.FullMethod)
	if err != nil {
		return err
	}
	return next(srv, &authorizedStream{ServerStream: leasedStream{ss, g, info.FullMethod}, ctx: ctx})
}

func (g CompanionGate) asOwner(ctx context.Context, method string) (context.Context, error) {
	lease, ok := credential.CompanionLease(ctx)
	if !ok {
		return ctx, nil
	}
	if !credential.CompanionMayCall(method) {
		return nil, permissionDenied("a companion may not call %s", path.Base(method))
	}
	worker, known := FromContext(ctx)
	hasToken := !known || worker.Local // as all users of such a coordinator have
	var owner *state.Owner
	if err := g.Engine.View(ctx, func(st *state.State) {
		j := st.ServedJob(lease)
		if j != nil && (hasToken || worker.Role == pki.Worker && worker.Name == st.Worker(st.Lease(lease).Worker).Name()) {
			owner = new(j.Owner())
		}
	}); err != nil {
		return nil, toStatus(err)
	}
	if owner == nil {
		return nil, permissionDenied("no companion runs on this node under lease %d", lease)
	}
	if hasToken {
		return ctx, nil
	}
	c := Caller{Identity: pki.Identity{Cluster: worker.Cluster, Role: pki.Submitter, Name: owner.User}, From: worker.From}
	if owner.Group != "" {
		c.Groups = []string{owner.Group}
	}
	return context.WithValue(ctx, contextKey{}, &callState{caller: c}), nil
}

// leasedStream sends nothing once the lease of its companion is over.
type leasedStream struct {
	grpc.ServerStream
	gate   CompanionGate
	method string
}

func (s leasedStream) SendMsg(m any) error {
	if _, err := s.gate.asOwner(s.Context(), s.method); err != nil {
		return err
	}
	return s.ServerStream.SendMsg(m)
}
