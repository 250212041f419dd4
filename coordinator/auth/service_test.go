// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"crypto/x509"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/internal/cluster/audit"
	"github.com/volley-batch/volley/internal/cluster/pki"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func wantCode(t *testing.T, err error, code codes.Code, text string) {
	t.Helper()
	if status.Code(err) != code || status.Convert(err).Message() != text && text != "" {
		t.Errorf("error %v, want %s %q", err, code, text)
	}
}

func join(t pki.Token, csr []byte, name string) *volleyv1.JoinRequest {
	return &volleyv1.JoinRequest{TokenId: t.ID, TokenSecret: t.Secret, Csr: csr, Name: name}
}

func TestJoin(t *testing.T) {
	t.Parallel()
	c := newCell(t, nil)
	c.engine.now = func() time.Time { return c.now().Add(time.Second) } // an entry is made later than its call
	stranger := volleyv1.NewAuthServiceClient(c.stranger())
	token, made := c.token(&volleyv1.CreateTokenRequest{Role: "worker", Pool: "a100"})
	if token.CA != c.ca.Fingerprint() || made.GetCreatedBy() != "admin/local" || made.GetExpiresAt()-made.GetCreatedAt() != (15*time.Minute).Milliseconds() {
		t.Errorf("token %+v", made)
	}
	csr := newCSR(t)
	r, err := stranger.Join(t.Context(), join(token, csr, "w1"))
	if err != nil {
		t.Fatal(err)
	}
	id := parse(t, r.GetCertificates()[0])
	if id.String() != "worker/w1" || id.Pool != "a100" || id.Cluster != "test-cluster" || id.NotAfter.Sub(id.Issued) != 24*time.Hour {
		t.Errorf("identity %+v", id)
	}
	if len(r.GetAuthority()) > 0 {
		t.Error("a worker was given the key of the authority")
	}
	if len(r.GetGossipKeys()) != 1 || string(r.GetGossipKeys()[0]) != string(gossipKey) {
		t.Errorf("gossip keys %q", r.GetGossipKeys())
	}
	ca, err := x509.ParseCertificate(r.GetAuthorities()[0])
	if err != nil || pki.FingerprintOf(ca) != token.CA {
		t.Errorf("authority: %v", err)
	}

	// Stolen after its use: another key is refused, the same is answered again.
	_, err = stranger.Join(t.Context(), join(token, newCSR(t), "w1"))
	wantCode(t, err, codes.PermissionDenied, "the token was used already")
	_, err = stranger.Join(t.Context(), join(token, newCSR(t), "w2"))
	wantCode(t, err, codes.PermissionDenied, "the token was used already")
	if again, err := stranger.Join(t.Context(), join(token, csr, "w1")); err != nil || parse(t, again.GetCertificates()[0]).String() != "worker/w1" {
		t.Errorf("the lost answer: %v", err)
	}
}

func TestRefusedJoins(t *testing.T) {
	t.Parallel()
	c := newCell(t, nil)
	stranger, local := volleyv1.NewAuthServiceClient(c.stranger()), volleyv1.NewAuthServiceClient(c.local(localToken))
	const unknown = "the token is not known to this cluster"

	token, _ := c.token(&volleyv1.CreateTokenRequest{Role: "worker"})
	guess := token
	guess.Secret = make([]byte, len(token.Secret))
	_, err := stranger.Join(t.Context(), join(guess, newCSR(t), "w"))
	wantCode(t, err, codes.Unauthenticated, unknown)
	_, err = stranger.Join(t.Context(), join(pki.NewToken(token.CA), newCSR(t), "w"))
	wantCode(t, err, codes.Unauthenticated, unknown)
	_, err = stranger.Join(t.Context(), &volleyv1.JoinRequest{})
	wantCode(t, err, codes.Unauthenticated, unknown)
	_, err = stranger.Join(t.Context(), &volleyv1.JoinRequest{TokenId: token.ID, TokenSecret: make([]byte, 1<<20)})
	wantCode(t, err, codes.Unauthenticated, unknown)
	_, err = stranger.Join(t.Context(), join(token, []byte("no CSR"), "w"))
	wantCode(t, err, codes.InvalidArgument, "")
	_, err = stranger.Join(t.Context(), join(token, newCSR(t), "a/../b"))
	wantCode(t, err, codes.InvalidArgument, "")
	_, err = stranger.Join(t.Context(), join(token, newCSR(t), ""))
	wantCode(t, err, codes.InvalidArgument, "")

	if _, err := local.RevokeToken(t.Context(), &volleyv1.RevokeTokenRequest{Id: token.ID}); err != nil {
		t.Fatal(err)
	}
	_, err = stranger.Join(t.Context(), join(token, newCSR(t), "w"))
	wantCode(t, err, codes.PermissionDenied, "the token was revoked")
	_, err = local.RevokeToken(t.Context(), &volleyv1.RevokeTokenRequest{Id: "none"})
	wantCode(t, err, codes.NotFound, `there is no token "none"`)

	wrong, _ := c.token(&volleyv1.CreateTokenRequest{Role: "worker"})
	req := join(wrong, newCSR(t), "ann")
	req.Roles = []string{"viewer", "admin"}
	_, err = stranger.Join(t.Context(), req)
	wantCode(t, err, codes.PermissionDenied, "the token is for the role worker: use it with `volley worker --join`; it is not spent")
	if _, err := stranger.Join(t.Context(), join(wrong, newCSR(t), "w4")); err != nil {
		t.Error(err)
	}

	named, _ := c.token(&volleyv1.CreateTokenRequest{Role: "worker", Name: "w7"})
	_, err = stranger.Join(t.Context(), join(named, newCSR(t), "w8"))
	wantCode(t, err, codes.PermissionDenied, `the token is for the name "w7", not "w8"`)
	if d := status.Convert(err).Details(); len(d) != 1 || d[0].(*volleyv1.TokenNameMismatch).GetName() != "w7" {
		t.Errorf("details %v, want the token's name", d)
	}
	if _, err := stranger.Join(t.Context(), join(named, newCSR(t), "")); err != nil {
		t.Error(err)
	}
	other, _ := c.token(&volleyv1.CreateTokenRequest{Role: "worker"})
	_, err = stranger.Join(t.Context(), join(other, newCSR(t), "w7"))
	wantCode(t, err, codes.AlreadyExists, "")

	c.advance(16 * time.Minute)
	_, err = stranger.Join(t.Context(), join(other, newCSR(t), "w9"))
	wantCode(t, err, codes.PermissionDenied, "the token has expired")

	for _, req := range []*volleyv1.CreateTokenRequest{
		{}, {Role: "root"}, {Role: "worker", TtlMs: -1}, {Role: "worker", TtlMs: 1 << 60}, {Role: "admin", Pool: "p"}, {Role: "worker", Name: "a b"},
	} {
		_, err := local.CreateToken(t.Context(), req)
		wantCode(t, err, codes.InvalidArgument, "")
	}
}

func TestCoordinatorsAreGivenTheAuthority(t *testing.T) {
	t.Parallel()
	c := newCell(t, nil)
	token, _ := c.token(&volleyv1.CreateTokenRequest{Role: "coordinator"})
	r, err := volleyv1.NewAuthServiceClient(c.stranger()).Join(t.Context(), join(token, newCSR(t), "c2"))
	if err != nil {
		t.Fatal(err)
	}
	ca, err := pki.ImportCA(t.TempDir(), r.GetAuthority())
	if err != nil || ca.Fingerprint() != c.ca.Fingerprint() {
		t.Errorf("authority: %v", err)
	}
	person, _ := c.token(&volleyv1.CreateTokenRequest{Role: "admin"})
	r, err = volleyv1.NewAuthServiceClient(c.stranger()).Join(t.Context(), join(person, newCSR(t), "ann"))
	if err != nil || len(r.GetAuthority())+len(r.GetGossipKeys()) > 0 {
		t.Errorf("a person was given %d keys: %v", len(r.GetGossipKeys()), err)
	}
}

func TestRenew(t *testing.T) {
	t.Parallel()
	c := newCell(t, nil)
	conn, old := c.as(pki.Identity{Role: pki.Worker, Name: "w1", Pool: "p"})
	me := volleyv1.NewAuthServiceClient(conn)
	r, err := me.Renew(t.Context(), &volleyv1.RenewRequest{Csr: newCSR(t)})
	if err != nil {
		t.Fatal(err)
	}
	id := parse(t, r.GetCertificates()[0])
	if id.String() != "worker/w1" || id.Pool != "p" || id.Serial == old.Serial {
		t.Errorf("identity %+v", id)
	}
	_, err = me.Renew(t.Context(), &volleyv1.RenewRequest{Csr: []byte("x")})
	wantCode(t, err, codes.InvalidArgument, "")
	_, err = volleyv1.NewAuthServiceClient(c.local(localToken)).Renew(t.Context(), &volleyv1.RenewRequest{Csr: newCSR(t)})
	wantCode(t, err, codes.FailedPrecondition, "")
	// A connection outlives its certificate; the certificate does not.
	c.advance(25 * time.Hour)
	_, err = me.Renew(t.Context(), &volleyv1.RenewRequest{Csr: newCSR(t)})
	wantCode(t, err, codes.Unauthenticated, "")
}

func TestRevokedAreRefused(t *testing.T) {
	t.Parallel()
	c := newCell(t, nil)
	local := volleyv1.NewAuthServiceClient(c.local(localToken))
	conn, id := c.as(pki.Identity{Role: pki.Viewer, Name: "vic"})
	me := volleyv1.NewAuthServiceClient(conn)
	who, err := me.WhoAmI(t.Context(), &volleyv1.WhoAmIRequest{})
	if err != nil || who.GetIdentity().GetName() != "vic" || who.GetLocal() {
		t.Fatalf("%v, %v", who, err)
	}
	if _, err := local.Revoke(t.Context(), &volleyv1.RevokeRequest{Serial: id.Serial}); err != nil {
		t.Fatal(err)
	}
	_, err = me.WhoAmI(t.Context(), &volleyv1.WhoAmIRequest{})
	wantCode(t, err, codes.Unauthenticated, "the certificate of viewer/vic was revoked")
	_, err = me.Renew(t.Context(), &volleyv1.RenewRequest{Csr: newCSR(t)})
	wantCode(t, err, codes.Unauthenticated, "")

	// By name: every certificate so far, and none of a new token's.
	conn2, _ := c.as(pki.Identity{Role: pki.Viewer, Name: "vic"})
	if _, err := local.Revoke(t.Context(), &volleyv1.RevokeRequest{Role: "viewer", Name: "vic"}); err != nil {
		t.Fatal(err)
	}
	_, err = volleyv1.NewAuthServiceClient(conn2).WhoAmI(t.Context(), &volleyv1.WhoAmIRequest{})
	wantCode(t, err, codes.Unauthenticated, "")
	token, _ := c.token(&volleyv1.CreateTokenRequest{Role: "viewer", Name: "vic"})
	r, err := volleyv1.NewAuthServiceClient(c.stranger()).Join(t.Context(), join(token, newCSR(t), "vic"))
	if err != nil {
		t.Fatal(err)
	}
	if got := parse(t, r.GetCertificates()[0]); c.auth.Revocations.current.Load().isRevoked(got) {
		t.Errorf("the new certificate of %v is revoked from the start", got.Issued)
	}
	list, err := local.ListIdentities(t.Context(), &volleyv1.ListIdentitiesRequest{Role: "viewer"})
	if err != nil || len(list.GetIdentities()) != 1 || list.GetIdentities()[0].GetTokenId() != token.ID {
		t.Errorf("%v, %v", list, err)
	}

	// The next leader learns it from the state.
	next := New(Config{CA: c.ca})
	next.Revocations.Load(c.engine.st)
	if !next.Revocations.current.Load().isRevoked(id) {
		t.Error("the next leader takes a revoked certificate")
	}
	for _, req := range []*volleyv1.RevokeRequest{{}, {Serial: "x"}, {Role: "viewer"}, {Role: "root", Name: "x"}, {Serial: id.Serial, Role: "viewer", Name: "vic"}} {
		_, err := local.Revoke(t.Context(), req)
		wantCode(t, err, codes.InvalidArgument, "")
	}
}

// TestRevokeBySerial: the serial number that a list shows stands for the name, so
// that a renewal does not get past it. One that is nobody's newest is refused
// alone, and the answer tells the two apart.
func TestRevokeBySerial(t *testing.T) {
	t.Parallel()
	c := newCell(t, nil)
	admin := volleyv1.NewAuthServiceClient(c.local(localToken))
	conn, first := c.as(pki.Identity{Role: pki.Viewer, Name: "vic"})
	renewed, err := volleyv1.NewAuthServiceClient(conn).Renew(t.Context(), &volleyv1.RenewRequest{Csr: newCSR(t)})
	if err != nil {
		t.Fatal(err)
	}
	second := parse(t, renewed.GetCertificates()[0])
	refused := func(id pki.Identity) bool { return c.auth.Revocations.current.Load().isRevoked(id) }
	r, err := admin.Revoke(t.Context(), &volleyv1.RevokeRequest{Serial: first.Serial})
	if err != nil || r.GetIdentity() != nil || !refused(first) || refused(second) {
		t.Errorf("the old one: %v, %v; refused are %v and %v", r, err, refused(first), refused(second))
	}
	r, err = admin.Revoke(t.Context(), &volleyv1.RevokeRequest{Serial: second.Serial})
	if err != nil || r.GetIdentity().GetName() != "vic" || r.GetIdentity().GetRole() != "viewer" || !refused(second) {
		t.Errorf("the newest: %v, %v; refused is %v", r, err, refused(second))
	}
	// Another that was issued in the same second, as by a renewal on its way.
	third := second
	third.Serial = "00000000000000000000000000000001"
	if !refused(third) {
		t.Error("a renewal of the same second gets past it")
	}
}

// Nobody is let in by a coordinator that does not know who is revoked.
func TestUnloadedAuthorityIsClosed(t *testing.T) {
	t.Parallel()
	c := newCell(t, nil)
	c.auth.Revocations.current.Store(nil)
	_, err := volleyv1.NewAuthServiceClient(c.asRole(pki.Admin)).WhoAmI(t.Context(), &volleyv1.WhoAmIRequest{})
	wantCode(t, err, codes.Unavailable, "")
	// A revocation that comes before the rest does not open it.
	if _, err := volleyv1.NewAuthServiceClient(c.local(localToken)).Revoke(t.Context(), &volleyv1.RevokeRequest{Role: "viewer", Name: "x"}); err != nil {
		t.Fatal(err)
	}
	_, err = volleyv1.NewAuthServiceClient(c.asRole(pki.Admin)).WhoAmI(t.Context(), &volleyv1.WhoAmIRequest{})
	wantCode(t, err, codes.Unavailable, "")
}

func TestWithoutLeaderOrAuthority(t *testing.T) {
	t.Parallel()
	c := newCell(t, nil)
	local := volleyv1.NewAuthServiceClient(c.local(localToken))
	c.engine.mu.Lock()
	c.engine.stopped = true
	c.engine.mu.Unlock()
	_, err := local.ListTokens(t.Context(), &volleyv1.ListTokensRequest{})
	wantCode(t, err, codes.Unavailable, "")
	c.service.ca = nil
	_, err = local.CreateToken(t.Context(), &volleyv1.CreateTokenRequest{Role: "worker"})
	wantCode(t, err, codes.FailedPrecondition, "")
	_, err = c.service.ListTokens(t.Context(), &volleyv1.ListTokensRequest{})
	wantCode(t, err, codes.Internal, "the call bypassed authentication")
}

func TestPurge(t *testing.T) {
	t.Parallel()
	c := newCell(t, nil)
	c.token(&volleyv1.CreateTokenRequest{Role: "worker"})
	c.advance(48 * time.Hour)
	c.token(&volleyv1.CreateTokenRequest{Role: "worker"})
	if n := len(c.engine.st.Access().Tokens()); n != 1 {
		t.Errorf("%d tokens, want the new one", n)
	}
}

func TestAuditLog(t *testing.T) {
	t.Parallel()
	c := newCell(t, registerAll)
	token, _ := c.token(&volleyv1.CreateTokenRequest{Role: "worker", Name: "w1"})
	stranger := volleyv1.NewAuthServiceClient(c.stranger())
	if _, err := stranger.Join(t.Context(), join(token, newCSR(t), "")); err != nil {
		t.Fatal(err)
	}
	_, _ = stranger.Join(t.Context(), join(token, newCSR(t), ""))
	_, _ = stranger.ListTokens(t.Context(), &volleyv1.ListTokensRequest{})
	_, _ = volleyv1.NewAuthServiceClient(c.asRole(pki.Viewer)).CreateToken(t.Context(), &volleyv1.CreateTokenRequest{Role: "admin"})
	_, _ = volleyv1.NewAuthServiceClient(c.asRole(pki.Admin)).ListTokens(t.Context(), &volleyv1.ListTokensRequest{}) // reading is not recorded
	type line struct{ who, method, code string }
	want := []line{
		{"admin/local", "CreateToken", "OK"},
		{"nobody", "Join", "OK"},
		{"nobody", "Join", "PermissionDenied"},
		{"nobody", "ListTokens", "Unauthenticated"},
		{"viewer/some-viewer", "CreateToken", "PermissionDenied"},
	}
	n := 0
	for e, err := range audit.Read(c.auditDir) {
		if err != nil {
			t.Fatal(err)
		}
		if n >= len(want) {
			t.Errorf("one more: %+v", e)
			break
		}
		if got := (line{e.Who, e.Method[len("/volley.v1.AuthService/"):], e.Code}); got != want[n] {
			t.Errorf("line %d: %v, want %v", n, got, want[n])
		}
		if e.From == "" || e.Object == "" && e.Code == "OK" {
			t.Errorf("line %d: %+v", n, e)
		}
		n++
	}
	if n < len(want) {
		t.Errorf("%d lines, want %d", n, len(want))
	}
	if _, err := audit.Verify(c.auditDir); err != nil {
		t.Error(err)
	}
}
