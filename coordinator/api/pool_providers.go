// SPDX-License-Identifier: Apache-2.0

package api

import (
	"cmp"
	"context"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/internal/scaler"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/cluster/pki"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func isAdmin(ctx context.Context) bool { return request.RightsOf(ctx).Role == pki.Admin }

func providerDenied(pool string) error {
	return status.Errorf(codes.PermissionDenied, "only an admin may set or remove the provider of pool %s: it acts with the coordinator's account", pool)
}

// visiblePool leaves out, except for admins, the settings that may hold commands or credentials.
func visiblePool(ctx context.Context, pool *volleyv1.Pool) *volleyv1.Pool {
	all := pool.GetProvider()
	if all.GetKind() == nil || isAdmin(ctx) {
		return pool
	}
	public := &volleyv1.Provider{Size: all.GetSize(), PricePerHour: all.GetPricePerHour(), MaxRuntimeMs: all.GetMaxRuntimeMs()}
	switch m := all.ProtoReflect(); {
	case all.GetEc2() != nil:
		public.Kind = all.Kind
	case all.GetSsh() != nil:
		public.Kind = &volleyv1.Provider_Ssh{Ssh: &volleyv1.SshProvider{Hosts: all.GetSsh().GetHosts()}}
	default:
		public.ProtoReflect().Mutable(m.WhichOneof(m.Descriptor().Oneofs().ByName("kind")))
	}
	pool = proto.CloneOf(pool)
	pool.Provider = public
	return pool
}

// completeProvider keeps what a caller cannot have meant to change, being too old to know of providers or not
// allowed to see them, and checks the result.
func completeProvider(ctx context.Context, next, old *volleyv1.Pool, update updateFields) error {
	if len(update) == 0 && next.Provider == nil {
		next.Provider, next.Scaling = old.Provider, cmp.Or(next.Scaling, old.Scaling)
	}
	// A guess at the hidden settings must not be told from any other change.
	switch isKept := next.Provider == old.Provider || len(update) > 0 && !slices.Contains(update, "provider"); {
	case isKept, proto.Equal(next.Provider, visiblePool(ctx, old).Provider):
		next.Provider = old.Provider
	case !isAdmin(ctx):
		return providerDenied(next.GetName())
	case next.Provider == nil:
		next.Scaling = nil
	case next.GetName() == state.BuiltInPool:
		return request.Invalid("pool.provider: the built-in pool %s has all nodes and starts none: choose another name", state.BuiltInPool)
	}
	if err := scaler.CheckBounds(next); err != nil {
		return request.Invalid("%v", err)
	}
	return nil
}

// copyProvider checks provider and scaling, and copies their known fields.
func copyProvider(to, from *volleyv1.Pool) error {
	if err := scaler.CheckSettings(from); err != nil {
		return request.Invalid("%v", err)
	}
	encoded, err := proto.Marshal(&volleyv1.Pool{Provider: from.GetProvider(), Scaling: from.GetScaling()})
	if err != nil {
		return request.Invalid("pool.provider: %v", err)
	}
	return proto.UnmarshalOptions{Merge: true, DiscardUnknown: true}.Unmarshal(encoded, to)
}
