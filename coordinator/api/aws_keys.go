// SPDX-License-Identifier: Apache-2.0

package api

import (
	"cmp"
	"context"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/auth"
	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/cluster/pki"
	"github.com/volley-batch/volley/internal/cluster/secret"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// awsKeyService manages the access keys of the AWS Batch endpoint.
type awsKeyService struct {
	engine  Engine
	secrets *secret.Keeper // may be nil
}

// keyHolder returns the identity of the caller's certificate. A caller with the token is an admin without one.
func keyHolder(ctx context.Context) (pki.Identity, error) {
	if c, known := auth.FromContext(ctx); known && !c.Local {
		return c.Identity, nil
	}
	who, err := request.CallerOf(ctx)
	return pki.Identity{Role: pki.Admin, Name: cmp.Or(who.User, "local")}, err
}

// endWithCertificate makes a key end no later than the holder's certificate, if there is one.
func endWithCertificate(k *volleyv1.AwsKey, holder pki.Identity) {
	if holder.Serial != "" {
		end := holder.NotAfter.UnixMilli()
		k.Serial, k.ExpiresAt = holder.Serial, min(end, cmp.Or(k.GetExpiresAt(), end))
	}
}

// CreateAwsKey implements AwsService.
func (s *awsKeyService) CreateAwsKey(ctx context.Context, req *volleyv1.CreateAwsKeyRequest) (*volleyv1.CreateAwsKeyResponse, error) {
	holder, err := keyHolder(ctx)
	if err != nil {
		return nil, err
	}
	in := req.GetKey()
	k := &volleyv1.AwsKey{User: cmp.Or(in.GetUser(), holder.Name), Role: in.GetRole(), Groups: in.GetGroups(), Leads: in.GetLeads(), ExpiresAt: in.GetExpiresAt()}
	if !pki.Role(k.GetRole()).IsUser() {
		return nil, request.Invalid("key.role %q: want viewer, submitter, operator or admin", request.Clip(k.GetRole()))
	}
	if err := (pki.Identity{Cluster: "any", Role: pki.Role(k.GetRole()), Name: k.GetUser(), Groups: k.GetGroups(), Leads: k.GetLeads()}).Check(); err != nil {
		return nil, request.Invalid("key: %v", err)
	}
	if at := k.GetExpiresAt(); at != 0 && at <= time.Now().UnixMilli() {
		return nil, request.Invalid("key.expires_at %d is in the past", at)
	}
	if holder.Role != pki.Admin { // admins can give anybody a certificate too
		if err := checkKeyWithinRights(k, holder); err != nil {
			return nil, err
		}
		endWithCertificate(k, holder)
	}
	if req.GetSecret() != "" {
		if err := s.importKey(k, in.GetId(), req.GetSecret()); err != nil {
			return nil, err
		}
	}
	ctx = engine.WithResponder(ctx, func(*state.State, state.Result) proto.Message {
		return &volleyv1.CreateAwsKeyResponse{Key: withoutSealedSecret(k)}
	})
	stored, secret, err := s.putKey(ctx, holder, k)
	return &volleyv1.CreateAwsKeyResponse{Key: stored, Secret: secret}, err
}

func (s *awsKeyService) addSecretOfKey(ctx context.Context, created *volleyv1.CreateAwsKeyResponse) error {
	var key *volleyv1.AwsKey
	err := s.engine.View(ctx, func(st *state.State) { key = st.Aws().Key(created.GetKey().GetId()) })
	if err == nil {
		created.Secret, err = auth.AwsSecret(s.secrets, key)
	}
	return request.ToStatus(err)
}

// importedKeyIDRE has no characters that separate the parts of a signature's header.
var importedKeyIDRE = lazyregexp.New(`^[A-Za-z0-9._@+-]{3,128}$`)

// importKey gives k an id and a secret that were made elsewhere.
func (s *awsKeyService) importKey(k *volleyv1.AwsKey, id, secret string) (err error) {
	switch {
	case s.secrets == nil:
		return errNoSecrets
	case !importedKeyIDRE.MatchString(id):
		return request.Invalid("key.id %q: want 3 to 128 letters, digits and . _ @ + -", request.Clip(id))
	case len(secret) < 16 || len(secret) > 256:
		return request.Invalid("the secret has %d characters, want 16 to 256: whoever guesses it can run programs on the nodes", len(secret))
	}
	k.Id = id
	k.SealedSecret, err = auth.SealAwsSecret(s.secrets, id, secret)
	return request.ToStatus(err)
}

// withoutSealedSecret returns a key as responses have it.
func withoutSealedSecret(k *volleyv1.AwsKey) *volleyv1.AwsKey {
	k = proto.CloneOf(k)
	k.SealedSecret = nil
	return k
}

func checkKeyWithinRights(k *volleyv1.AwsKey, holder pki.Identity) error {
	refuse := func(what, name string) error {
		return status.Errorf(codes.PermissionDenied, "%s may not create a key %s %s: ask an admin", holder, what, name)
	}
	if k.GetUser() != holder.Name {
		return refuse("for", k.GetUser())
	}
	if pki.Role(k.GetRole()).Rank() > holder.Role.Rank() {
		return refuse("with the role", k.GetRole())
	}
	for _, group := range k.GetGroups() {
		if !slices.Contains(holder.Groups, group) {
			return refuse("in the group", group)
		}
	}
	for _, group := range k.GetLeads() {
		if !slices.Contains(holder.Leads, group) {
			return refuse("that leads", group)
		}
	}
	return nil
}

// GetPersonalAwsKey implements AwsService.
func (s *awsKeyService) GetPersonalAwsKey(ctx context.Context, _ *volleyv1.GetPersonalAwsKeyRequest) (*volleyv1.GetPersonalAwsKeyResponse, error) {
	holder, err := keyHolder(ctx)
	if err != nil {
		return nil, err
	}
	k := &volleyv1.AwsKey{User: holder.Name, Role: string(holder.Role), Groups: holder.Groups, Leads: holder.Leads, Personal: true}
	endWithCertificate(k, holder)
	k, secret, err := s.putKey(ctx, holder, k)
	return &volleyv1.GetPersonalAwsKeyResponse{Key: k, Secret: secret}, err
}

// putKey stores a new key, or finds the personal one that exists. It returns the key with its secret.
func (s *awsKeyService) putKey(ctx context.Context, holder pki.Identity, k *volleyv1.AwsKey) (*volleyv1.AwsKey, string, error) {
	if s.secrets == nil {
		return nil, "", errNoSecrets
	}
	k.Id, k.CreatedBy = cmp.Or(k.GetId(), auth.NewAwsKeyID()), holder.String()
	op := &journalv1.Entry_AwsKeyPut{AwsKeyPut: k}
	e := &journalv1.Entry{Op: op}
	if err := doWithViews(ctx, s.engine, e, engine.Views{Before: func(st *state.State) error {
		if wasRevoked(st, holder) { // since the call was admitted: the key would escape the revocation
			return status.Errorf(codes.Unauthenticated, "the certificate of %s was revoked", holder)
		}
		if old := st.Aws().Key(k.GetId()); old != nil && !mayImportAgain(holder, old, e.GetTimeMs()) {
			return status.Errorf(codes.AlreadyExists, "key %s is known already: use it as it is, or see `volley aws key ls`", k.GetId())
		}
		k.CreatedAt = e.GetTimeMs()
		for _, old := range st.Aws().Keys() {
			if k.GetPersonal() && old.GetPersonal() && old.GetRevokedAt() == 0 && old.GetUser() == k.GetUser() && old.GetSerial() == k.GetSerial() {
				op.AwsKeyPut = old // changes nothing, so it is not journaled
			}
		}
		return nil
	}}); err != nil {
		return nil, "", request.ToStatus(err)
	}
	secret, err := auth.AwsSecret(s.secrets, op.AwsKeyPut)
	return withoutSealedSecret(op.AwsKeyPut), secret, request.ToStatus(err)
}

// mayImportAgain reports whether a key can be replaced because it has expired, as with its holder's certificate.
// now is in Unix milliseconds.
func mayImportAgain(holder pki.Identity, old *volleyv1.AwsKey, now int64) bool {
	return mayManageKey(holder, old) && old.GetRevokedAt() == 0 && old.GetExpiresAt() != 0 && old.GetExpiresAt() <= now
}

func wasRevoked(st *state.State, id pki.Identity) bool {
	known := st.Access().Identity(state.IdentityName{Role: string(id.Role), Name: id.Name})
	return id.Serial != "" && (st.Access().SerialRevoked(id.Serial) || known != nil && id.Issued.UnixMilli() <= known.Revoked)
}

func mayManageKey(holder pki.Identity, k *volleyv1.AwsKey) bool {
	return k != nil && (holder.Role == pki.Admin || k.GetUser() == holder.Name)
}

// ListAwsKeys implements AwsService.
func (s *awsKeyService) ListAwsKeys(ctx context.Context, _ *volleyv1.ListAwsKeysRequest) (*volleyv1.ListAwsKeysResponse, error) {
	holder, err := keyHolder(ctx)
	if err != nil {
		return nil, err
	}
	var keys []*volleyv1.AwsKey
	if err := s.engine.View(ctx, func(st *state.State) { keys = st.Aws().Keys() }); err != nil {
		return nil, request.ToStatus(err)
	}
	out := &volleyv1.ListAwsKeysResponse{}
	for _, k := range keys {
		if mayManageKey(holder, k) {
			out.Keys = append(out.Keys, withoutSealedSecret(k))
		}
	}
	return out, nil
}

// RevokeAwsKey implements AwsService.
func (s *awsKeyService) RevokeAwsKey(ctx context.Context, req *volleyv1.RevokeAwsKeyRequest) (*volleyv1.RevokeAwsKeyResponse, error) {
	holder, err := keyHolder(ctx)
	if err != nil {
		return nil, err
	}
	op := &journalv1.Entry_AwsKeyPut{}
	e := &journalv1.Entry{Op: op}
	if err := doWithViews(ctx, s.engine, e, engine.Views{Before: func(st *state.State) error {
		k := st.Aws().Key(req.GetId())
		if !mayManageKey(holder, k) {
			return status.Errorf(codes.NotFound, "there is no key %q that you may revoke: `volley aws key ls` lists them", request.Clip(req.GetId()))
		}
		op.AwsKeyPut = proto.CloneOf(k)
		op.AwsKeyPut.RevokedAt = cmp.Or(k.GetRevokedAt(), e.GetTimeMs())
		return nil
	}}); err != nil {
		return nil, request.ToStatus(err)
	}
	return &volleyv1.RevokeAwsKeyResponse{}, nil
}
