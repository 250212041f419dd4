// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"context"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/cluster/pki"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// deafWorkers takes the first message of a worker and then waits in Recv, as a
// session does whose worker says nothing.
type deafWorkers struct {
	volleyv1.UnimplementedWorkerServiceServer
	hellos chan *volleyv1.Hello
	ended  chan error
}

func (d *deafWorkers) Connect(s grpc.BidiStreamingServer[volleyv1.ConnectRequest, volleyv1.ConnectResponse]) error {
	m, err := s.Recv()
	if err != nil {
		return err
	}
	d.hellos <- m.GetHello()
	_, err = s.Recv()
	d.ended <- err
	return err
}

func newDeafWorkers() *deafWorkers {
	return &deafWorkers{hellos: make(chan *volleyv1.Hello, 4), ended: make(chan error, 4)}
}

func hello(name, node string, labels ...string) *volleyv1.ConnectRequest {
	h := &volleyv1.Hello{NodeId: node, Name: name, Epoch: 1}
	for i := 0; i < len(labels); i += 2 {
		h.Labels = append(h.Labels, &volleyv1.Label{Key: labels[i], Value: labels[i+1]})
	}
	return &volleyv1.ConnectRequest{Hello: h}
}

func connect(t *testing.T, conn *grpc.ClientConn, first *volleyv1.ConnectRequest) grpc.BidiStreamingClient[volleyv1.ConnectRequest, volleyv1.ConnectResponse] {
	t.Helper()
	s, err := volleyv1.NewWorkerServiceClient(conn).Connect(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Send(first); err != nil {
		t.Fatal(err)
	}
	return s
}

func TestRevocationCutsStreams(t *testing.T) {
	t.Parallel()
	workers := newDeafWorkers()
	c := newCell(t, func(g *grpc.Server) { volleyv1.RegisterWorkerServiceServer(g, workers) })
	local := volleyv1.NewAuthServiceClient(c.local(localToken))
	open := func(name string) (grpc.BidiStreamingClient[volleyv1.ConnectRequest, volleyv1.ConnectResponse], pki.Identity) {
		conn, id := c.as(pki.Identity{Role: pki.Worker, Name: name})
		s := connect(t, conn, hello(name, "node-"+name))
		<-workers.hellos
		return s, id
	}
	s1, id1 := open("w1")
	s2, _ := open("w2")
	s3, _ := open("w3")
	begin := time.Now()
	if _, err := local.Revoke(t.Context(), &volleyv1.RevokeRequest{Serial: id1.Serial}); err != nil {
		t.Fatal(err)
	}
	_, err := s1.Recv()
	wantCode(t, err, codes.Unauthenticated, "the certificate of worker/w1 was revoked")
	if _, err := local.Revoke(t.Context(), &volleyv1.RevokeRequest{Role: "worker", Name: "w2"}); err != nil {
		t.Fatal(err)
	}
	_, err = s2.Recv()
	wantCode(t, err, codes.Unauthenticated, "the certificate of worker/w2 was revoked")
	t.Logf("two revocations took %v", time.Since(begin))
	// Their handlers end; the third goes on.
	for range 2 {
		if err := <-workers.ended; err == nil {
			t.Error("a handler went on after its stream was cut")
		}
	}
	if err := s3.CloseSend(); err != nil {
		t.Fatal(err)
	}
	if err := <-workers.ended; err == nil || err.Error() != "EOF" {
		t.Errorf("the third ended with %v", err)
	}
}

func TestStreamEndsWithItsCertificate(t *testing.T) {
	t.Parallel()
	workers := newDeafWorkers()
	c := newCell(t, func(g *grpc.Server) { volleyv1.RegisterWorkerServiceServer(g, workers) })
	conn, _ := c.as(pki.Identity{Role: pki.Worker, Name: "w1"})
	c.advance(24*time.Hour - 2*time.Second) // the certificate knows whole seconds
	s := connect(t, conn, hello("w1", "n1"))
	<-workers.hellos
	_, err := s.Recv()
	wantCode(t, err, codes.Unavailable, "the certificate has expired: reconnect with a new one")
}

// inPool is a hello that says the pool where it belongs, beside the labels.
func inPool(m *volleyv1.ConnectRequest, pool string) *volleyv1.ConnectRequest {
	m.Hello.Pool = pool
	return m
}

func TestWorkersSpeakForThemselves(t *testing.T) {
	t.Parallel()
	workers := newDeafWorkers()
	c := newCell(t, func(g *grpc.Server) { volleyv1.RegisterWorkerServiceServer(g, workers) })
	if _, err := c.engine.Do(t.Context(), &journalv1.Entry{Op: &journalv1.Entry_WorkerHello{WorkerHello: &journalv1.WorkerHello{
		Hello: &volleyv1.Hello{NodeId: "victim-node", Name: "victim", Epoch: 1},
	}}}); err != nil {
		t.Fatal(err)
	}
	conn, _ := c.as(pki.Identity{Role: pki.Worker, Name: "w1"})
	pooled, _ := c.as(pki.Identity{Role: pki.Worker, Name: "w2", Pool: "a100"})
	for _, tt := range []struct {
		name string
		conn *grpc.ClientConn
		say  *volleyv1.ConnectRequest
		want codes.Code // OK: it comes through
		pool string
	}{
		{"itself", conn, hello("w1", "n1"), codes.OK, ""},
		{"another name", conn, hello("victim", "n1"), codes.PermissionDenied, ""},
		{"another's node", conn, hello("w1", "victim-node"), codes.PermissionDenied, ""},
		{"a pool of its own choice", conn, hello("w1", "n1", "pool", "a100"), codes.PermissionDenied, ""},
		{"its pool", pooled, hello("w2", "n2", "pool", "a100"), codes.OK, "a100"},
		{"its pool, unsaid", pooled, hello("w2", "n2"), codes.OK, "a100"},
		{"another pool", pooled, hello("w2", "n2", "disk", "fast", "pool", "h100"), codes.PermissionDenied, ""},
		{"a pool of its own choice, as a field", conn, inPool(hello("w1", "n1"), "a100"), codes.PermissionDenied, ""},
		{"its pool, as a field", pooled, inPool(hello("w2", "n2"), "a100"), codes.OK, "a100"},
		{"another pool, as a field", pooled, inPool(hello("w2", "n2", "pool", "a100"), "h100"), codes.PermissionDenied, ""},
	} {
		s := connect(t, tt.conn, tt.say)
		if tt.want != codes.OK {
			_, err := s.Recv()
			wantCode(t, err, tt.want, "")
			continue
		}
		h := <-workers.hellos
		got := ""
		for _, l := range h.GetLabels() {
			if l.GetKey() == "pool" {
				got = l.GetValue()
			}
		}
		if got != tt.pool || h.GetPool() != tt.pool {
			t.Errorf("%s: label %q and pool %q, want %q", tt.name, got, h.GetPool(), tt.pool)
		}
		_ = s.CloseSend()
		if err := <-workers.ended; err == nil {
			t.Errorf("%s: a message came out of nowhere", tt.name)
		}
	}
}

// handOn is what a coordinator sends along for a caller.
func handOn(ctx context.Context, t *testing.T, f *volleyv1.Forwarded) context.Context {
	t.Helper()
	b, err := proto.Marshal(f)
	if err != nil {
		t.Fatal(err)
	}
	return metadata.AppendToOutgoingContext(ctx, forwardedHeader, string(b))
}

func TestHandedOnCalls(t *testing.T) {
	t.Parallel()
	c := newCell(t, nil)
	whoami := func(conn *grpc.ClientConn, f *volleyv1.Forwarded) (*volleyv1.WhoAmIResponse, error) {
		return volleyv1.NewAuthServiceClient(conn).WhoAmI(handOn(t.Context(), t, f), &volleyv1.WhoAmIRequest{})
	}
	ann := &volleyv1.Forwarded{Role: "admin", Name: "ann", Serial: "0f", IssuedAt: time.Now().Truncate(time.Second).UnixMilli(), ExpiresAt: time.Now().Add(time.Hour).UnixMilli()}
	peer, peerID := c.as(pki.Identity{Role: pki.Coordinator, Name: "c2"})

	// Whoever is no coordinator and says so is refused, whatever else it may.
	for _, r := range []pki.Role{pki.Viewer, pki.Admin, pki.Worker} {
		_, err := whoami(c.asRole(r), ann)
		wantCode(t, err, codes.PermissionDenied, "")
	}
	_, err := whoami(c.local(localToken), ann)
	wantCode(t, err, codes.PermissionDenied, "")
	_, err = whoami(c.stranger(), ann)
	wantCode(t, err, codes.PermissionDenied, "")

	r, err := whoami(peer, ann)
	if err != nil || r.GetIdentity().GetName() != "ann" || r.GetVia() != "c2" {
		t.Errorf("%v, %v", r, err)
	}
	// A stranger stays one, and does not become the coordinator that hands on.
	_, err = whoami(peer, &volleyv1.Forwarded{})
	wantCode(t, err, codes.Unauthenticated, "")
	_, err = whoami(peer, &volleyv1.Forwarded{Role: "root", Name: "x"})
	wantCode(t, err, codes.InvalidArgument, "")
	_, err = volleyv1.NewAuthServiceClient(peer).WhoAmI(metadata.AppendToOutgoingContext(t.Context(), forwardedHeader, "\xff"), &volleyv1.WhoAmIRequest{})
	wantCode(t, err, codes.InvalidArgument, "")
	// The leader looks for itself whether the caller is revoked or has ended.
	old := proto.CloneOf(ann)
	old.ExpiresAt = time.Now().Add(-time.Hour).UnixMilli()
	_, err = whoami(peer, old)
	wantCode(t, err, codes.Unauthenticated, "")
	local := volleyv1.NewAuthServiceClient(c.local(localToken))
	if _, err := local.Revoke(t.Context(), &volleyv1.RevokeRequest{Role: "admin", Name: "ann"}); err != nil {
		t.Fatal(err)
	}
	_, err = whoami(peer, ann)
	wantCode(t, err, codes.Unauthenticated, "the certificate of admin/ann was revoked")
	// And a revoked coordinator's word counts for nothing, even for a Join.
	if _, err := local.Revoke(t.Context(), &volleyv1.RevokeRequest{Serial: peerID.Serial}); err != nil {
		t.Fatal(err)
	}
	_, err = volleyv1.NewAuthServiceClient(peer).Join(handOn(t.Context(), t, &volleyv1.Forwarded{}), &volleyv1.JoinRequest{})
	wantCode(t, err, codes.Unauthenticated, "the certificate of coordinator/c2 was revoked")
}

// What Vouch says, the other coordinator understands, and nobody who is not
// known becomes somebody on the way.
func TestVouch(t *testing.T) {
	t.Parallel()
	now := time.Now().Truncate(time.Second)
	want := Caller{Identity: pki.Identity{Cluster: "abc", Role: pki.Worker, Name: "w", Pool: "p", Serial: "0f", Issued: now, NotAfter: now.Add(time.Hour)}, From: "1.2.3.4:5"}
	shared := &callState{caller: want}
	out := Vouch(context.WithValue(t.Context(), contextKey{}, shared), metadata.AppendToOutgoingContext(t.Context(), "x", "y", forwardedHeader, "forged"))
	md, _ := metadata.FromOutgoingContext(out)
	peer := Caller{Identity: pki.Identity{Cluster: "abc", Role: pki.Coordinator, Name: "c2"}}
	got, err := forwardedCaller(peer, md.Get(forwardedHeader))
	if err != nil || !got.NotAfter.Equal(want.NotAfter) || got.String() != "worker/w" || got.Pool != "p" || got.Via != "c2" || got.From != want.From || md.Get("x")[0] != "y" {
		t.Errorf("%+v, %v", got, err)
	}
	if !shared.forwarded.Load() {
		t.Error("it would be recorded twice")
	}
	md, _ = metadata.FromOutgoingContext(Vouch(t.Context(), t.Context()))
	if got, err := forwardedCaller(peer, md.Get(forwardedHeader)); err != nil || got.Role != "" {
		t.Errorf("a call without a caller goes on as %s: %v", got.Identity, err)
	}
}

func TestLocalCredentialStaysLocal(t *testing.T) {
	t.Parallel()
	a := New(Config{Token: localToken})
	for addr, want := range map[string]bool{"127.0.0.1:5": true, "[::1]:5": true, "10.0.0.1:5": false, "[fe80::1]:5": false} {
		if err := a.checkLocalCredential(tcp(t, addr), []string{bearer + localToken}); (err == nil) != want {
			t.Errorf("%s: %v", addr, err)
		}
	}
	here := tcp(t, "127.0.0.1:5")
	for _, values := range [][]string{{localToken}, {bearer}, {bearer + "x"}, {bearer + localToken, bearer + localToken}} {
		if a.checkLocalCredential(here, values) == nil {
			t.Errorf("%q opens it", values)
		}
	}
	if New(Config{}).checkLocalCredential(here, []string{bearer}) == nil {
		t.Error("an authority without a token is open to the empty one")
	}
}
