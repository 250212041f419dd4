// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"net"
	"path"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/tap"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/cluster/credential"
	"github.com/volley-batch/volley/internal/cluster/pki"
	"github.com/volley-batch/volley/internal/text"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// MaxConnectionAge is when a TLS server should ask its clients to reconnect, so
// that they present their renewed certificate. Open streams continue.
const MaxConnectionAge = 2 * time.Hour

// Authorizer authenticates callers and decides which calls they may make. Its
// methods are gRPC interceptors.
type Authorizer struct {
	Revocations *Revocations
	Auditor     *Auditor

	engine     Engine
	ca         *pki.CA
	identities identityCache
	// token is the hash of the local credential.
	token   [sha256.Size]byte
	noToken bool
	now     func() time.Time
}

// New returns an authorizer. It refuses all certificates until its Revocations
// are loaded.
func New(c Config) *Authorizer {
	c.setDefaults()
	return &Authorizer{
		Revocations: &Revocations{streams: map[*authorizedStream]struct{}{}},
		Auditor:     newAuditor(c),
		engine:      c.Engine, ca: c.CA, token: sha256.Sum256([]byte(c.Token)), noToken: c.Token == "", now: c.Now,
	}
}

// Tap refuses unauthenticated callers before their request is read: gRPC reads a whole
// message, which may have megabytes, before Unary sees the call. It blocks only to write the
// audit log.
func (a *Authorizer) Tap(ctx context.Context, info *tap.Info) (context.Context, error) {
	c, err := a.identify(ctx)
	if err == nil {
		err = a.checkCaller(info.FullMethodName, c)
	}
	if err != nil {
		a.Auditor.record(info.FullMethodName, c, "", err)
	}
	return ctx, err
}

// Unary authenticates, authorizes and audits unary calls.
func (a *Authorizer) Unary(ctx context.Context, req any, info *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
	c, err := a.identifyAndAuthorize(ctx, info.FullMethod)
	if err != nil {
		a.Auditor.record(info.FullMethod, c, auditObject(req), err)
		return nil, err
	}
	return a.serveUnary(ctx, c, req, info, next)
}

// Stream is Unary for streams.
func (a *Authorizer) Stream(srv any, ss grpc.ServerStream, info *grpc.StreamServerInfo, next grpc.StreamHandler) error {
	c, err := a.identifyAndAuthorize(ss.Context(), info.FullMethod)
	if err != nil {
		a.Auditor.record(info.FullMethod, c, "", err)
		return err
	}
	return a.serveStream(srv, ss, c, info, next)
}

// TrustedUnary is Unary for callers within this process, which count as admin.
func (a *Authorizer) TrustedUnary(ctx context.Context, req any, info *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
	return a.serveUnary(ctx, inProcessCaller, req, info, next)
}

// TrustedStream is Stream for callers within this process.
func (a *Authorizer) TrustedStream(srv any, ss grpc.ServerStream, info *grpc.StreamServerInfo, next grpc.StreamHandler) error {
	return a.serveStream(srv, ss, inProcessCaller, info, next)
}

var inProcessCaller = Caller{Identity: pki.Identity{Role: pki.Admin, Name: localName}, Local: true, From: "this process"}

func (a *Authorizer) identifyAndAuthorize(ctx context.Context, method string) (Caller, error) {
	c, err := a.identify(ctx)
	if err != nil {
		return c, err
	}
	if _, ok := credential.CompanionLease(ctx); ok && c.Role == pki.Worker && credential.CompanionMayCall(method) {
		return c, a.checkCaller(method, c) // CompanionGate decides
	}
	return c, a.authorize(method, c)
}

// identify authenticates the caller. With an error it returns as much of the caller as is
// known, for the audit log.
func (a *Authorizer) identify(ctx context.Context) (Caller, error) {
	var c Caller
	p, ok := peer.FromContext(ctx)
	if !ok {
		return c, unauthenticated("the connection has no address")
	}
	if p.Addr != nil {
		c.From = p.Addr.String()
	}
	if info, ok := p.AuthInfo.(credentials.TLSInfo); ok {
		id, err := a.identities.identityOf(info.State)
		switch {
		case errors.Is(err, pki.ErrNoCertificate):
		case err != nil:
			return c, unauthenticated("%v", err)
		case a.ca != nil && id.Cluster != a.ca.Cluster():
			return c, unauthenticated("the certificate is of cluster %s, this is %s", id.Cluster, a.ca.Cluster())
		default:
			c.Identity = id
		}
	}
	if values := metadata.ValueFromIncomingContext(ctx, authorization); len(values) > 0 {
		if err := a.checkLocalCredential(p.Addr, values); err != nil {
			return c, err
		}
		if c.Role == "" {
			c.Identity, c.Local = pki.Identity{Role: pki.Admin, Name: localName}, true
		}
	}
	if values := metadata.ValueFromIncomingContext(ctx, forwardedHeader); len(values) > 0 {
		return forwardedCaller(c, values)
	}
	return c, nil
}

// localName is what the local credential is called in the audit log.
const localName = "local"

// checkLocalCredential accepts the local credential from this machine only. It is one secret
// with all rights that never expires, so it must not cross a network.
func (a *Authorizer) checkLocalCredential(from net.Addr, values []string) error {
	token, ok := strings.CutPrefix(values[0], bearer)
	got := sha256.Sum256([]byte(token))
	if len(values) != 1 || !ok || a.noToken || subtle.ConstantTimeCompare(got[:], a.token[:]) != 1 {
		return unauthenticated("the credential is not the one of this coordinator")
	}
	if !isLocalAddr(from) {
		return unauthenticated("the local credential is for this machine only: join with a token (volley login)")
	}
	return nil
}

func isLocalAddr(addr net.Addr) bool {
	switch addr := addr.(type) {
	case *net.TCPAddr:
		return addr.IP.IsLoopback()
	case *net.UnixAddr:
		return true
	case nil:
		return false
	}
	return addr.Network() == "bufconn"
}

// authorize returns an error unless the caller may call the method.
func (a *Authorizer) authorize(method string, c Caller) error {
	if err := a.checkCaller(method, c); err != nil {
		return err
	}
	if r, known := accessRules[method]; !known || !r.allows(c) {
		return permissionDenied("%s may not call %s: %s", c.Identity, path.Base(method), r.refusalReason())
	}
	return nil
}

// checkCaller refuses callers without a valid credential.
func (a *Authorizer) checkCaller(method string, c Caller) error {
	// Even for a call that anyone may make: the forwarding coordinator may be revoked.
	if err := a.checkNotRevokedOrExpired(c.via); err != nil {
		return err
	}
	if accessRules[method].anyone {
		return nil
	}
	if c.Role == "" {
		return unauthenticated("no credential was sent: this coordinator wants a certificate (volley login, volley worker --join) or its local credential")
	}
	return a.checkNotRevokedOrExpired(c.Identity)
}

// checkNotRevokedOrExpired refuses revoked and expired certificates. The local credential
// has neither a serial number nor an expiry.
func (a *Authorizer) checkNotRevokedOrExpired(id pki.Identity) error {
	if id.Serial == "" {
		return nil
	}
	switch r := a.Revocations.current.Load(); {
	case r == nil:
		return status.Error(codes.Unavailable, "the coordinator does not know yet which certificates are revoked")
	case r.isRevoked(id):
		return unauthenticated("the certificate of %s was revoked", id)
	case a.now().After(id.NotAfter):
		return unauthenticated("the certificate of %s expired on %s", id, id.NotAfter.UTC().Format(time.RFC3339))
	}
	return nil
}

func (a *Authorizer) serveUnary(ctx context.Context, c Caller, req any, info *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
	shared := &callState{caller: c}
	resp, err := next(context.WithValue(ctx, contextKey{}, shared), req)
	if !shared.forwarded.Load() && accessRules[info.FullMethod].writes {
		a.Auditor.recordUnary(info.FullMethod, c, req, resp, err)
	}
	return resp, err
}

// authorizedStream is a server stream that ends when its caller's certificate is revoked or
// expires.
type authorizedStream struct {
	grpc.ServerStream
	ctx    context.Context
	caller Caller
	// cancel ends the stream with a status.
	cancel context.CancelCauseFunc
	// check validates every incoming message; it may be nil.
	check func(m any) error
}

func (s *authorizedStream) Context() context.Context { return s.ctx }

func (s *authorizedStream) RecvMsg(m any) error {
	if err := s.ServerStream.RecvMsg(m); err != nil {
		return err
	}
	if s.check != nil {
		return s.check(m)
	}
	return nil
}

var errCertificateExpired = status.Error(codes.Unavailable, "the certificate has expired: reconnect with a new one")

func (a *Authorizer) serveStream(srv any, ss grpc.ServerStream, c Caller, info *grpc.StreamServerInfo, next grpc.StreamHandler) error {
	shared := &callState{caller: c}
	s := &authorizedStream{ServerStream: ss, caller: c}
	s.ctx, s.cancel = context.WithCancelCause(context.WithValue(ss.Context(), contextKey{}, shared))
	defer s.cancel(nil)
	shared.recordStart = func(object string) error {
		a.Auditor.record(info.FullMethod, c, object, nil)
		return a.Auditor.checkAuditable(s.ctx, info.FullMethod)
	}
	object := ""
	worker := info.FullMethod == volleyv1.WorkerService_Connect_FullMethodName
	if worker {
		object = c.Name
		s.check = func(m any) error { return a.checkWorkerHello(s.ctx, c, m) }
	}
	if !c.NotAfter.IsZero() {
		t := time.AfterFunc(c.NotAfter.Sub(a.now()), func() { s.cancel(errCertificateExpired) })
		defer t.Stop()
	}
	if err := a.Revocations.registerStream(s); err != nil {
		a.Auditor.record(info.FullMethod, c, object, err)
		return err
	}
	defer a.Revocations.unregisterStream(s)
	// A worker's stream lasts as long as the worker, so it is audited when it opens.
	if worker {
		a.Auditor.record(info.FullMethod, c, object, nil)
	}
	// The handler may block in Recv or Send, which end with the stream and not
	// with s.ctx. So it runs in its own goroutine, and returning from this
	// function closes the stream under it.
	done := make(chan error, 1)
	go func() { done <- next(srv, s) }()
	var err error
	select {
	case err = <-done:
	case <-s.ctx.Done():
		if cause := context.Cause(s.ctx); ss.Context().Err() == nil && !errors.Is(cause, context.Canceled) {
			err = cause
			break
		}
		err = <-done
	}
	if started := shared.object.Load(); started != nil {
		object = "end of " + *started
	}
	if !shared.forwarded.Load() && (accessRules[info.FullMethod].writes && !worker || isAuthError(err)) {
		a.Auditor.record(info.FullMethod, c, object, err)
	}
	return err
}

// poolLabel is the node label that the certificate determines.
const poolLabel = "pool"

// checkWorkerHello checks a worker's Hello against its certificate. A worker may neither
// pose as another one, whose work it would take, nor join a pool that it was not certified
// for.
func (a *Authorizer) checkWorkerHello(ctx context.Context, c Caller, m any) error {
	req, ok := m.(*volleyv1.ConnectRequest)
	if !ok || req.GetHello() == nil || c.Local {
		return nil
	}
	h := req.GetHello()
	if c.Role != pki.Worker {
		return permissionDenied("%s may not act as a node", c.Identity)
	}
	if h.GetName() != c.Name {
		return permissionDenied("the certificate is for the node %q, not %q: start the worker with --name %s, or join again", c.Name, truncate(h.GetName()), c.Name)
	}
	if err := checkPool(h, c.Pool); err != nil {
		return err
	}
	if a.engine == nil {
		return status.Error(codes.Internal, "the coordinator cannot look up its nodes")
	}
	var other, launch string
	err := a.engine.View(ctx, func(st *state.State) {
		if w := st.WorkerByNode(h.GetNodeId()); w != nil && w.Name() != c.Name {
			other = w.Name()
		}
		if i := st.Access().Identity(state.IdentityName{Role: string(c.Role), Name: c.Name}); i != nil {
			launch = i.LaunchID
		}
	})
	if err != nil {
		return toStatus(err)
	}
	if h.GetLaunchId() != launch {
		return permissionDenied("the certificate of %s is for the launch %q, not %q", c.Name, launch, truncate(h.GetLaunchId()))
	}
	if other != "" {
		return permissionDenied("the node id %s belongs to the node %q: a data directory belongs to one node", truncate(h.GetNodeId()), other)
	}
	return nil
}

// checkPool makes a worker's pool and pool label agree with its certificate.
// Placement uses the pool, and filters use the label.
func checkPool(h *volleyv1.Hello, pool string) error {
	agree := func(what, said string) error {
		switch {
		case said == pool:
			return nil
		case pool == "":
			return permissionDenied("the %s%s: the certificate is for no pool; make a token with --pool %s", what, truncate(said), truncate(said))
		}
		return permissionDenied("the %s%s: the certificate is for the pool %s", what, truncate(said), pool)
	}
	if h.GetPool() != "" {
		if err := agree("pool ", h.GetPool()); err != nil {
			return err
		}
	}
	h.Pool = pool
	for _, l := range h.GetLabels() {
		if l.GetKey() == poolLabel {
			return agree("label pool=", l.GetValue())
		}
	}
	if pool != "" {
		h.Labels = append(h.Labels, &volleyv1.Label{Key: poolLabel, Value: pool})
	}
	return nil
}

func truncate(s string) string { return text.Clip(s, 200) }
