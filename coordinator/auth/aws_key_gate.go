// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"context"
	"path"
	"time"

	"google.golang.org/grpc"

	"github.com/volley-batch/volley/internal/cluster/credential"
	"github.com/volley-batch/volley/internal/cluster/pki"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// AwsKeyLookup returns an access key; nil if there is none.
type AwsKeyLookup func(ctx context.Context, id string) (*volleyv1.AwsKey, error)

// AwsKeyGate gives the calls of the AWS Batch endpoint the identity of the key that has signed the request, and
// authorizes and audits them. Other calls pass unchanged.
//
// Its interceptors go after the forwarding ones, with or without an Authorizer. So only the leader judges keys, and
// no coordinator that is behind accepts a revoked one or refuses a new one.
type AwsKeyGate struct {
	lookup  AwsKeyLookup
	auditor *Auditor
	now     func() time.Time
}

// NewAwsKeyGate returns a gate. Of the configuration it uses Audit, Logger and Now.
func NewAwsKeyGate(c Config, lookup AwsKeyLookup) *AwsKeyGate {
	c.setDefaults()
	return &AwsKeyGate{lookup: lookup, auditor: &Auditor{audit: c.Audit, log: c.Logger, now: c.Now}, now: c.Now}
}

// Unary is the interceptor for unary calls.
func (g *AwsKeyGate) Unary(ctx context.Context, req any, info *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
	id, from, ok := credential.AwsKey(ctx)
	if !ok {
		return next(ctx, req)
	}
	c, err := g.authenticateKey(ctx, info.FullMethod, id, from)
	var resp any
	if err == nil {
		resp, err = next(context.WithValue(ctx, contextKey{}, &callState{caller: c}), req)
	}
	if accessRules[info.FullMethod].writes || isAuthError(err) {
		g.auditor.recordUnary(info.FullMethod, c, req, resp, err)
	}
	return resp, err
}

// Stream is Unary for streams. A revocation does not end them, since they last no longer than an HTTP request.
func (g *AwsKeyGate) Stream(srv any, ss grpc.ServerStream, info *grpc.StreamServerInfo, next grpc.StreamHandler) error {
	id, from, ok := credential.AwsKey(ss.Context())
	if !ok {
		return next(srv, ss)
	}
	c, err := g.authenticateKey(ss.Context(), info.FullMethod, id, from)
	if err == nil {
		err = next(srv, &authorizedStream{ServerStream: ss, ctx: context.WithValue(ss.Context(), contextKey{}, &callState{caller: c})})
	}
	if accessRules[info.FullMethod].writes || isAuthError(err) {
		g.auditor.record(info.FullMethod, c, "", err)
	}
	return err
}

// authenticateKey returns the caller that a key stands for. With an error it returns as much as is known, for the audit log.
func (g *AwsKeyGate) authenticateKey(ctx context.Context, method, id, from string) (Caller, error) {
	c := Caller{Identity: pki.Identity{Serial: truncate(id)}, From: truncate(from)}
	// Without an Authorizer the caller has the token, and can only lose rights here.
	if outer, ok := ctx.Value(contextKey{}).(*callState); ok {
		outer.forwarded.Store(true) // the gate audits it
		if !outer.caller.Local {
			return outer.caller, permissionDenied("%s may not call on behalf of others", outer.caller.Identity)
		}
		c.Via = outer.caller.Via
	}
	k, err := g.lookup(ctx, id)
	if err != nil {
		return c, err
	}
	if k == nil {
		return c, credential.BadAwsKey("is not known to this cluster")
	}
	c.AwsKey, c.Role, c.Name, c.Groups, c.Leads = k, pki.Role(k.GetRole()), k.GetUser(), k.GetGroups(), k.GetLeads()
	switch r := accessRules[method]; {
	case k.GetRevokedAt() != 0:
		return c, credential.BadAwsKey("was revoked")
	case k.GetExpiresAt() != 0 && g.now().UnixMilli() >= k.GetExpiresAt():
		return c, credential.BadAwsKey("expired on " + time.UnixMilli(k.GetExpiresAt()).UTC().Format(time.RFC3339))
	case r.sync || method == volleyv1.AuthService_Renew_FullMethodName: // a key must not make a credential that outlives it
		return c, permissionDenied("an access key may not call %s", path.Base(method))
	case !r.allows(c):
		return c, permissionDenied("%s may not call %s: %s", c.Identity, path.Base(method), r.refusalReason())
	}
	return c, nil
}

// RecordBadSignature audits an HTTP request that names a valid key and is not signed with it.
func (g *AwsKeyGate) RecordBadSignature(keyID, from, why string) {
	g.auditor.record("SigV4", Caller{Identity: pki.Identity{Serial: keyID}, From: from}, "", unauthenticated("%s", why))
}
