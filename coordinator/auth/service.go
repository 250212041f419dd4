// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"context"
	"errors"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/coordinator/rpccode"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/pki"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Lifetimes of tokens.
const (
	defaultTokenTTL = 15 * time.Minute
	maxTokenTTL     = 30 * 24 * time.Hour
)

// keepRevoked is how long a revocation is kept: no certificate that it
// concerns lives longer.
const keepRevoked = pki.UserTTL + pki.Backdate

func invalidArgument(format string, args ...any) error {
	return status.Errorf(codes.InvalidArgument, format, args...)
}

// toStatus converts an error of the engine or the state to a gRPC status.
func toStatus(err error) error {
	if err == nil {
		return nil
	}
	if _, ok := status.FromError(err); ok {
		return err
	}
	code := rpccode.Of(err)
	switch {
	case errors.Is(err, state.ErrTokenUnknown):
		code = codes.Unauthenticated
	case errors.Is(err, state.ErrTokenUsed), errors.Is(err, state.ErrTokenRevoked), errors.Is(err, state.ErrTokenExpired):
		code = codes.PermissionDenied
	case errors.Is(err, state.ErrNameTaken):
		code = codes.AlreadyExists
	case errors.Is(err, pki.ErrRequest):
		code = codes.InvalidArgument
	}
	return status.Error(code, err.Error())
}

// requireCaller returns the caller of an AuthService call, or an error if no interceptor has
// authenticated it.
func requireCaller(ctx context.Context) (Caller, error) {
	c, ok := FromContext(ctx)
	if !ok {
		return Caller{}, status.Error(codes.Internal, "the call came past the check of its caller")
	}
	return c, nil
}

func (a *Authority) commitAccess(ctx context.Context, op *journalv1.Access) error {
	if a.engine == nil {
		return status.Error(codes.Internal, "the coordinator has no journal for this")
	}
	_, err := a.engine.Do(ctx, &journalv1.Entry{Op: &journalv1.Entry_Access{Access: op}})
	return toStatus(err)
}

func (a *Authority) view(ctx context.Context, f func(*state.State)) error {
	if a.engine == nil {
		return status.Error(codes.Internal, "the coordinator has no state for this")
	}
	return toStatus(a.engine.View(ctx, f))
}

// requireCA returns the certificate authority, or an error if this coordinator has none.
func (a *Authority) requireCA() (*pki.CA, error) {
	if a.ca == nil {
		return nil, status.Error(codes.FailedPrecondition, "this coordinator has no certificate authority: it serves its own machine only; `volley coordinator init` begins a cluster")
	}
	return a.ca, nil
}

// CreateToken implements AuthService.
func (a *Authority) CreateToken(ctx context.Context, req *volleyv1.CreateTokenRequest) (*volleyv1.CreateTokenResponse, error) {
	c, err := requireCaller(ctx)
	if err != nil {
		return nil, err
	}
	ca, err := a.requireCA()
	if err != nil {
		return nil, err
	}
	role, err := pki.ParseRole(req.GetRole())
	if err != nil {
		return nil, invalidArgument("%v", err)
	}
	ttl := time.Duration(req.GetTtlMs()) * time.Millisecond
	switch {
	case req.GetTtlMs() == 0:
		ttl = defaultTokenTTL
	case req.GetTtlMs() < 0 || req.GetTtlMs() > maxTokenTTL.Milliseconds():
		return nil, invalidArgument("ttl_ms %d: want at most %d, which is 30 days", req.GetTtlMs(), maxTokenTTL.Milliseconds())
	}
	// A name that is not given is decided by who joins: checked then.
	sample := pki.Identity{Cluster: ca.Cluster(), Role: role, Name: req.GetName(), Pool: req.GetPool()}
	if sample.Name == "" {
		sample.Name = "x"
	}
	if err := sample.Check(); err != nil {
		return nil, invalidArgument("%v", err)
	}
	t := pki.NewToken(ca.Fingerprint())
	err = a.commitAccess(ctx, &journalv1.Access{Op: &journalv1.Access_TokenCreate{TokenCreate: &journalv1.TokenCreate{
		Id: t.ID, SecretHash: t.Hash(), Role: string(role), Pool: req.GetPool(), Name: req.GetName(),
		ExpiresAt: a.now().Add(ttl).UnixMilli(), CreatedBy: c.Identity.String(),
	}}})
	if err != nil {
		return nil, err
	}
	a.purgeExpired(ctx)
	p, err := a.tokenProto(ctx, t.ID)
	if err != nil {
		return nil, err
	}
	return &volleyv1.CreateTokenResponse{Secret: t.Text(), Token: p}, nil
}

func (a *Authority) tokenProto(ctx context.Context, id string) (p *volleyv1.JoinToken, err error) {
	err = a.view(ctx, func(st *state.State) {
		if t := st.Access().Token(id); t != nil {
			p = tokenProto(t)
		}
	})
	if err == nil && p == nil {
		err = status.Errorf(codes.NotFound, "there is no token %q", truncate(id))
	}
	return p, err
}

func tokenProto(t *state.Token) *volleyv1.JoinToken {
	return &volleyv1.JoinToken{
		Id: t.GetId(), Role: t.GetRole(), Name: t.GetName(), Pool: t.GetPool(), CreatedAt: t.Created, ExpiresAt: t.GetExpiresAt(),
		CreatedBy: t.GetCreatedBy(), UsedAt: t.Used, RevokedAt: t.Revoked, UsedBy: t.UsedBy,
	}
}

// ListTokens implements AuthService.
func (a *Authority) ListTokens(ctx context.Context, _ *volleyv1.ListTokensRequest) (*volleyv1.ListTokensResponse, error) {
	if _, err := requireCaller(ctx); err != nil {
		return nil, err
	}
	r := &volleyv1.ListTokensResponse{}
	err := a.view(ctx, func(st *state.State) {
		for _, t := range st.Access().Tokens() {
			r.Tokens = append(r.Tokens, tokenProto(t))
		}
	})
	if err != nil {
		return nil, err
	}
	return r, nil
}

// RevokeToken implements AuthService.
func (a *Authority) RevokeToken(ctx context.Context, req *volleyv1.RevokeTokenRequest) (*volleyv1.RevokeTokenResponse, error) {
	if _, err := requireCaller(ctx); err != nil {
		return nil, err
	}
	if _, err := a.tokenProto(ctx, req.GetId()); err != nil {
		return nil, err
	}
	if err := a.commitAccess(ctx, &journalv1.Access{Op: &journalv1.Access_TokenRevoke{TokenRevoke: &journalv1.TokenRevoke{Id: req.GetId()}}}); err != nil {
		return nil, err
	}
	p, err := a.tokenProto(ctx, req.GetId())
	if err != nil {
		return nil, err
	}
	return &volleyv1.RevokeTokenResponse{Token: p}, nil
}

// Revoke implements AuthService.
func (a *Authority) Revoke(ctx context.Context, req *volleyv1.RevokeRequest) (*volleyv1.RevokeResponse, error) {
	c, err := requireCaller(ctx)
	if err != nil {
		return nil, err
	}
	r := &volleyv1.RevokeResponse{}
	op := &journalv1.IdentityRevoke{KeepUntil: a.now().Add(keepRevoked).UnixMilli(), RevokedBy: c.Identity.String()}
	switch {
	case req.GetSerial() != "" && req.GetRole()+req.GetName() != "":
		return nil, invalidArgument("serial %q and role %q, name %q: give a serial, or role and name", truncate(req.GetSerial()), truncate(req.GetRole()), truncate(req.GetName()))
	case req.GetSerial() != "":
		if !serialRE.MatchString(req.GetSerial()) {
			return nil, invalidArgument("serial %q: want 32 hexadecimal digits", truncate(req.GetSerial()))
		}
		// Whose newest it is means the name: a certificate that is renewed in this
		// moment, or was since the serial number was read from a list, would go on.
		m, err := a.identityBySerial(ctx, req.GetSerial())
		if err != nil {
			return nil, err
		}
		if m == nil {
			op.Serial = req.GetSerial()
			break
		}
		op.Role, op.Name = m.Role, m.Name
		r.Identity = &volleyv1.Identity{Role: m.Role, Name: m.Name, Pool: m.Pool, Serial: m.Serial, IssuedAt: m.Issued, ExpiresAt: m.Expires, Revoked: true}
	default:
		role, err := pki.ParseRole(req.GetRole())
		if err != nil {
			return nil, invalidArgument("%v", err)
		}
		if err := pki.CheckName("name", req.GetName()); err != nil {
			return nil, invalidArgument("%v", err)
		}
		op.Role, op.Name = string(role), req.GetName()
		r.Identity = &volleyv1.Identity{Role: op.GetRole(), Name: op.GetName(), Revoked: true}
	}
	if err := a.commitAccess(ctx, &journalv1.Access{Op: &journalv1.Access_IdentityRevoke{IdentityRevoke: op}}); err != nil {
		return nil, err
	}
	return r, nil
}

// identityBySerial returns the member whose newest certificate has the serial number, or
// nil.
func (a *Authority) identityBySerial(ctx context.Context, serial string) (m *state.Identity, err error) {
	err = a.view(ctx, func(st *state.State) {
		for _, o := range st.Access().Identities() {
			if o.Serial == serial {
				m = o
			}
		}
	})
	return m, err
}

// WhoAmI implements AuthService.
func (a *Authority) WhoAmI(ctx context.Context, _ *volleyv1.WhoAmIRequest) (*volleyv1.WhoAmIResponse, error) {
	c, err := requireCaller(ctx)
	if err != nil {
		return nil, err
	}
	r := &volleyv1.WhoAmIResponse{Identity: identityProto(c.Identity), Local: c.Local, Via: c.Via}
	if a.ca != nil {
		r.ClusterId = a.ca.Cluster()
	}
	return r, nil
}

func identityProto(id pki.Identity) *volleyv1.Identity {
	p := &volleyv1.Identity{Role: string(id.Role), Name: id.Name, Pool: id.Pool, Serial: id.Serial}
	if !id.Issued.IsZero() {
		p.IssuedAt, p.ExpiresAt = id.Issued.UnixMilli(), id.NotAfter.UnixMilli()
	}
	return p
}

// ListIdentities implements AuthService.
func (a *Authority) ListIdentities(ctx context.Context, req *volleyv1.ListIdentitiesRequest) (*volleyv1.ListIdentitiesResponse, error) {
	if _, err := requireCaller(ctx); err != nil {
		return nil, err
	}
	if req.GetRole() != "" {
		if _, err := pki.ParseRole(req.GetRole()); err != nil {
			return nil, invalidArgument("%v", err)
		}
	}
	r := &volleyv1.ListIdentitiesResponse{}
	now := a.now().UnixMilli()
	err := a.view(ctx, func(st *state.State) {
		for _, m := range st.Access().Identities() {
			p := &volleyv1.Identity{
				Role: m.Role, Name: m.Name, Pool: m.Pool, Serial: m.Serial, IssuedAt: m.Issued, ExpiresAt: m.Expires,
				RevokedAt: m.Revoked, Revoked: m.Issued <= m.Revoked || st.Access().SerialRevoked(m.Serial), TokenId: m.TokenID,
			}
			ended := p.GetRevoked() || m.Expires <= now
			if (req.GetRole() == "" || req.GetRole() == m.Role) && (req.GetAll() || !ended) {
				r.Identities = append(r.Identities, p)
			}
		}
	})
	if err != nil {
		return nil, err
	}
	return r, nil
}

// purgeEvery is how often what has ended is looked for.
const purgeEvery = time.Hour

// purgeExpired drops expired entries from the state, at most once per purgeEvery. It is run
// by the calls that add entries, which do not fail if it does.
func (a *Authority) purgeExpired(ctx context.Context) {
	now := a.now()
	a.mu.Lock()
	due := now.Sub(a.purgedAt) >= purgeEvery
	if due {
		a.purgedAt = now
	}
	a.mu.Unlock()
	if !due {
		return
	}
	n := 0
	err := a.view(ctx, func(st *state.State) { n = st.Access().CountEnded(now.UnixMilli()) })
	if err == nil && n > 0 {
		err = a.commitAccess(ctx, &journalv1.Access{Op: &journalv1.Access_Purge{Purge: &journalv1.AccessPurge{}}})
	}
	if err != nil {
		a.log.Warn("ended tokens and certificates were not forgotten", "error", err)
	}
}
