// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"context"
	"crypto"
	"crypto/sha256"
	"crypto/x509"
	"regexp"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/pki"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

var serialRE = regexp.MustCompile(`^[0-9a-f]{32}$`)

// maxSecret is far above the secret of any token: a stranger's bytes are
// hashed, but not by the megabyte.
const maxSecret = 256

// Join implements AuthService. Callers are unauthenticated until their token is found, so
// that cheap check comes first.
func (a *Authority) Join(ctx context.Context, req *volleyv1.JoinRequest) (*volleyv1.JoinResponse, error) {
	if _, err := requireCaller(ctx); err != nil {
		return nil, err
	}
	ca, err := a.requireCA()
	if err != nil {
		return nil, err
	}
	if len(req.GetTokenSecret()) > maxSecret || len(req.GetTokenId()) > maxSecret {
		return nil, toStatus(state.ErrTokenUnknown)
	}
	secret := pki.HashSecret(req.GetTokenSecret())
	_, _, err = a.findToken(ctx, req.GetTokenId(), secret, nil, "")
	switch status.Code(err) {
	case codes.OK, codes.PermissionDenied: // it has the secret; used tokens have one key
	default:
		return nil, err
	}
	pub, err := pki.ParseRequest(req.GetCsr())
	if err != nil {
		return nil, toStatus(err)
	}
	key, err := keyHash(pub)
	if err != nil {
		return nil, toStatus(err)
	}
	token, member, err := a.findToken(ctx, req.GetTokenId(), secret, key, req.GetName())
	if err != nil {
		return nil, err
	}
	if len(req.GetRoles()) > 0 && !slices.Contains(req.GetRoles(), token.GetRole()) {
		return nil, permissionDenied("the token is for the role %s%s", token.GetRole(), howToJoin(pki.Role(token.GetRole())))
	}
	id := pki.Identity{Cluster: ca.Cluster(), Role: pki.Role(token.GetRole()), Name: req.GetName(), Pool: token.GetPool()}
	switch {
	case id.Name == "":
		id.Name = token.GetName()
	case token.GetName() != "" && token.GetName() != id.Name:
		return nil, permissionDenied("the token is for the name %q, not %q", token.GetName(), truncate(id.Name))
	}
	if err := id.Check(); err != nil {
		return nil, invalidArgument("%v", err)
	}
	cert, err := a.issueCertificate(ca, req.GetCsr(), &id, member)
	if err != nil {
		return nil, err
	}
	err = a.commitAccess(ctx, &journalv1.Access{Op: &journalv1.Access_TokenUse{TokenUse: &journalv1.TokenUse{
		Id: req.GetTokenId(), SecretHash: secret, KeyHash: key, Name: id.Name,
		Serial: id.Serial, IssuedAt: id.Issued.UnixMilli(), ExpiresAt: id.NotAfter.UnixMilli(),
	}}})
	if err != nil {
		return nil, err
	}
	r := &volleyv1.JoinResponse{
		Certificates: [][]byte{cert.Raw}, Authorities: [][]byte{ca.Certificate().Raw},
		Identity: identityProto(id), ClusterId: ca.Cluster(),
	}
	if !id.Role.IsUser() && a.gossipKeys != nil {
		r.GossipKeys = a.gossipKeys()
	}
	if id.Role == pki.Coordinator {
		if r.Authority, err = ca.Export(); err != nil {
			return nil, toStatus(err)
		}
	}
	a.log.Info("joined", "who", id.String(), "pool", id.Pool, "token", token.GetId(), "serial", id.Serial)
	a.purgeExpired(ctx)
	return r, nil
}

// findToken looks up the token for a key, and the identity that it would give: that of the
// name in the token, or else of the name asked for.
func (a *Authority) findToken(ctx context.Context, id string, secret, key []byte, name string) (t *state.Token, m *state.Identity, err error) {
	now := a.now().UnixMilli()
	var why error
	err = a.view(ctx, func(st *state.State) {
		if t, why = st.Access().CheckToken(id, secret, key, now); why != nil {
			return
		}
		if t.GetName() != "" {
			name = t.GetName()
		}
		m = st.Access().Identity(state.IdentityName{Role: t.GetRole(), Name: name})
	})
	if err == nil {
		err = toStatus(why)
	}
	return t, m, err
}

// issueCertificate makes the certificate and completes id with what it says. member is
// what is known of the identity; nil: nothing.
func (a *Authority) issueCertificate(ca *pki.CA, csr []byte, id *pki.Identity, member *state.Identity) (*x509.Certificate, error) {
	issued := a.now().Truncate(time.Second)
	if member != nil && issued.UnixMilli() <= member.Revoked {
		// Revoked within this second: it must not be taken for one of those.
		issued = time.UnixMilli(member.Revoked).Add(time.Second)
	}
	asked := *id
	asked.Issued = issued
	cert, err := ca.Sign(csr, asked, 0)
	if err != nil {
		return nil, toStatus(err)
	}
	*id, err = pki.FromCertificate(cert)
	return cert, toStatus(err)
}

// howToJoin is the command that a token of the role is for.
func howToJoin(r pki.Role) string {
	switch r {
	case pki.Worker:
		return ": use it with `volley worker --join`; it is not spent"
	case pki.Coordinator:
		return ": use it with `volley coordinator join`; it is not spent"
	}
	return ": use it with `volley login`; it is not spent"
}

func keyHash(pub crypto.PublicKey) ([]byte, error) {
	der, err := x509.MarshalPKIXPublicKey(pub)
	if err != nil {
		return nil, err
	}
	sum := sha256.Sum256(der)
	return sum[:], nil
}

// Renew implements AuthService.
func (a *Authority) Renew(ctx context.Context, req *volleyv1.RenewRequest) (*volleyv1.RenewResponse, error) {
	c, err := requireCaller(ctx)
	if err != nil {
		return nil, err
	}
	ca, err := a.requireCA()
	if err != nil {
		return nil, err
	}
	if c.Serial == "" {
		return nil, status.Error(codes.FailedPrecondition, "the caller has no certificate to renew")
	}
	id := pki.Identity{Cluster: ca.Cluster(), Role: c.Role, Name: c.Name, Pool: c.Pool}
	var member *state.Identity
	if err := a.view(ctx, func(st *state.State) {
		member = st.Access().Identity(state.IdentityName{Role: string(id.Role), Name: id.Name})
	}); err != nil {
		return nil, err
	}
	if member != nil && c.Issued.UnixMilli() <= member.Revoked {
		return nil, unauthenticated("the certificate of %s was revoked", id)
	}
	// Not past a revocation, as Join does: whoever was revoked within this
	// second would come out of it with a new certificate.
	cert, err := a.issueCertificate(ca, req.GetCsr(), &id, nil)
	if err != nil {
		return nil, err
	}
	err = a.commitAccess(ctx, &journalv1.Access{Op: &journalv1.Access_IdentityIssue{IdentityIssue: &journalv1.IdentityIssue{
		Role: string(id.Role), Name: id.Name, Pool: id.Pool, Serial: id.Serial, FromSerial: c.Serial,
		IssuedAt: id.Issued.UnixMilli(), ExpiresAt: id.NotAfter.UnixMilli(),
	}}})
	if err != nil {
		return nil, err
	}
	a.purgeExpired(ctx)
	return &volleyv1.RenewResponse{
		Certificates: [][]byte{cert.Raw}, Authorities: [][]byte{ca.Certificate().Raw}, Identity: identityProto(id),
	}, nil
}
