// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"context"
	"crypto/x509"
	"net"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"

	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/cluster/audit"
	"github.com/volley-batch/volley/internal/cluster/credential"
	"github.com/volley-batch/volley/internal/cluster/pki"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// fakeEngine applies entries to a state at once, with the same checks as the
// real one and without a journal.
type fakeEngine struct {
	t       *testing.T
	now     func() time.Time
	mu      sync.Mutex
	st      *state.State
	release func([]state.Effect)
	stopped bool
}

func (e *fakeEngine) Do(_ context.Context, entry *journalv1.Entry) (state.Result, error) {
	return e.apply(entry, engine.Views{})
}

func (e *fakeEngine) DoAll(_ context.Context, commands []engine.Command) (outcomes []engine.Outcome) {
	for _, c := range commands {
		r, err := e.apply(c.Entry, c.Views)
		outcomes = append(outcomes, engine.Outcome{Result: r, Err: err})
	}
	return outcomes
}

func (e *fakeEngine) apply(entry *journalv1.Entry, v engine.Views) (state.Result, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.stopped {
		return state.Result{}, engine.ErrNotLeader
	}
	entry.TimeMs = e.now().UnixMilli()
	if v.Before != nil {
		if err := v.Before(e.st); err != nil {
			return state.Result{}, err
		}
	}
	r, effects, err := e.st.Apply(entry)
	if err != nil {
		return r, err
	}
	if err := e.st.CheckInvariants(); err != nil {
		e.t.Error(err)
	}
	e.release(effects)
	return r, nil
}

func (e *fakeEngine) View(_ context.Context, f func(*state.State)) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.stopped {
		return engine.ErrNotLeader
	}
	f(e.st)
	return nil
}

const localToken = "the-local-token"

var gossipKey = []byte("gossip key of thirty-two bytes..")

// cell is one coordinator behind TLS and behind a plain loopback listener, and
// the people who call it.
type cell struct {
	t        *testing.T
	ca       *pki.CA
	dir      string
	auth     *Authorizer
	service  *Service
	engine   *fakeEngine
	audit    *audit.Log
	auditDir string
	tls      *bufconn.Listener
	plain    *bufconn.Listener
	mu       sync.Mutex
	offset   time.Duration
}

func (c *cell) now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return time.Now().Add(c.offset)
}

func (c *cell) advance(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.offset += d
}

// newCell starts it; register adds services beside the AuthService.
func newCell(t *testing.T, register func(*grpc.Server)) *cell {
	t.Helper()
	c := &cell{t: t, dir: t.TempDir(), tls: bufconn.Listen(1 << 16), plain: bufconn.Listen(1 << 16)}
	var err error
	if c.ca, err = pki.CreateCA(filepath.Join(c.dir, "tls"), "test-cluster"); err != nil {
		t.Fatal(err)
	}
	c.auditDir = filepath.Join(c.dir, "audit")
	if c.audit, err = audit.Open(c.auditDir, audit.Options{}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.audit.Close() })
	c.engine = &fakeEngine{t: t, now: c.now, st: state.New(), release: func(e []state.Effect) { c.auth.Revocations.Release(e) }}
	config := Config{
		Engine: c.engine, CA: c.ca, Token: localToken, Audit: c.audit, Now: c.now,
		GossipKeys: func() [][]byte { return [][]byte{gossipKey} },
	}
	c.auth, c.service = New(config), NewService(config)
	if err := c.engine.View(t.Context(), c.auth.Revocations.Load); err != nil {
		t.Fatal(err)
	}
	if _, err := c.ca.Issue(filepath.Join(c.dir, "server"), pki.Identity{Role: pki.Coordinator, Name: "c1"}, 0); err != nil {
		t.Fatal(err)
	}
	src, err := pki.OpenDir(filepath.Join(c.dir, "server"))
	if err != nil {
		t.Fatal(err)
	}
	serve := func(l net.Listener, o ...grpc.ServerOption) {
		g := grpc.NewServer(append(o, grpc.InTapHandle(c.auth.Tap),
			grpc.ChainUnaryInterceptor(c.auth.Unary, c.auth.Auditor.GuardUnary), grpc.ChainStreamInterceptor(c.auth.Stream, c.auth.Auditor.GuardStream))...)
		volleyv1.RegisterAuthServiceServer(g, c.service)
		if register != nil {
			register(g)
		}
		go func() { _ = g.Serve(l) }()
		t.Cleanup(g.Stop)
	}
	serve(c.tls, grpc.Creds(credentials.NewTLS(pki.ServerTLS(src, "h2"))))
	serve(c.plain)
	return c
}

func (c *cell) dial(l *bufconn.Listener, o ...grpc.DialOption) *grpc.ClientConn {
	c.t.Helper()
	conn, err := grpc.NewClient("passthrough:///cell", append(o,
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return l.DialContext(ctx) }))...)
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { conn.Close() })
	return conn
}

// as is a connection with a certificate for an identity.
func (c *cell) as(id pki.Identity, o ...grpc.DialOption) (*grpc.ClientConn, pki.Identity) {
	c.t.Helper()
	dir := c.t.TempDir()
	got, err := c.ca.Issue(dir, id, 0)
	if err != nil {
		c.t.Fatal(err)
	}
	src, err := pki.OpenDir(dir)
	if err != nil {
		c.t.Fatal(err)
	}
	return c.dial(c.tls, append(o, grpc.WithTransportCredentials(credentials.NewTLS(pki.ClientTLS(src, "h2"))))...), got
}

func (c *cell) asRole(r pki.Role) *grpc.ClientConn {
	conn, _ := c.as(pki.Identity{Role: r, Name: "some-" + string(r)})
	return conn
}

// stranger has the cluster's fingerprint and nothing else.
func (c *cell) stranger() *grpc.ClientConn {
	return c.dial(c.tls, grpc.WithTransportCredentials(credentials.NewTLS(pki.PinnedTLS(c.ca.Fingerprint(), "h2"))))
}

// local has the coordinator's own token.
func (c *cell) local(token string) *grpc.ClientConn {
	return c.dial(c.plain, grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithPerRPCCredentials(credential.PerRPC(token)))
}

func (c *cell) token(req *volleyv1.CreateTokenRequest) (pki.Token, *volleyv1.JoinToken) {
	c.t.Helper()
	r, err := volleyv1.NewAuthServiceClient(c.local(localToken)).CreateToken(c.t.Context(), req)
	if err != nil {
		c.t.Fatal(err)
	}
	t, err := pki.ParseToken(r.GetSecret())
	if err != nil {
		c.t.Fatal(err)
	}
	return t, r.GetToken()
}

func newCSR(t testing.TB) []byte {
	t.Helper()
	key, err := pki.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	csr, err := pki.NewRequest(key)
	if err != nil {
		t.Fatal(err)
	}
	return csr
}

func parse(t *testing.T, der []byte) pki.Identity {
	t.Helper()
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	id, err := pki.FromCertificate(cert)
	if err != nil {
		t.Fatal(err)
	}
	return id
}

func tcp(t *testing.T, addr string) net.Addr {
	t.Helper()
	a, err := net.ResolveTCPAddr("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	return a
}
