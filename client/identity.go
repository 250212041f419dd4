// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/volley-batch/volley/internal/pki"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// connectTLS is Connect with an identity.
func connectTLS(o Options, extra []grpc.DialOption) (*grpc.ClientConn, error) {
	target, err := target(o.Addr, true)
	if err != nil {
		return nil, &Error{Kind: Invalid, Msg: err.Error(), Err: err}
	}
	src, err := pki.OpenDir(o.Identity)
	if err != nil {
		return nil, &Error{Kind: Unauthenticated, Msg: err.Error(), Err: err}
	}
	c, err := src.Current()
	if err != nil {
		return nil, &Error{Kind: Unauthenticated, Msg: err.Error(), Err: err}
	}
	// The coordinator would say no more than "bad certificate".
	if end := c.Identity.NotAfter; time.Now().After(end) {
		return nil, &Error{Kind: Unauthenticated, Msg: fmt.Sprintf("the certificate of %s in %s has ended on %s: ask an admin for a token and join again", c.Identity, o.Identity, end.Local().Format(time.DateTime))}
	}
	return connect(o.Addr, target, credentials.NewTLS(pki.ClientTLS(src, "h2")), extra)
}

// handshake is why TLS was not agreed on; empty: that was not it.
func handshake(msg string) string {
	if strings.Contains(msg, pki.ErrWrongCluster.Error()) {
		// From there on: what is before is the transport's.
		return strings.TrimRight(msg[strings.Index(msg, pki.ErrWrongCluster.Error()):], `"`)
	}
	if _, alert, ok := strings.Cut(msg, "remote error: tls: "); ok {
		return fmt.Sprintf("it does not take the certificate (%s): it is of another cluster, or has ended; compare the clocks, or join again", strings.TrimRight(alert, `"`))
	}
	if strings.Contains(msg, "tls: first record does not look like a TLS handshake") {
		return "it does not speak TLS: it serves its own machine only"
	}
	return ""
}

// JoinOptions say how to come by an identity.
type JoinOptions struct {
	// Addr of a coordinator, or of several, separated by commas.
	Addr string
	// Token as `volley token create` has printed it.
	Token string
	// Name to join under. Default: that in the token.
	Name string
	// Roles that the caller can use. A token of another is refused, and not
	// spent. Default: any.
	Roles []string
	// Dir is where key and certificate are written, and the authorities to
	// trust; it is made. What it holds is replaced once the cluster has agreed,
	// and not before. A Join that ended without an answer leaves its key there: with
	// the same token and directory it is made again as if it were the first.
	Dir string
}

// Joined is what a cluster has given. Key and certificate are in the directory.
type Joined struct {
	ClusterID        string
	Role, Name, Pool string
	Serial           string
	Expires          time.Time
	// GossipKeys are those of machines, the one to send with first.
	GossipKeys [][]byte
	// Authority is the cluster's own key and certificate, PEM, for coordinators.
	Authority []byte
}

// joinTries is how often Join repeats itself when nobody answers or an answer
// is lost. With the same key it can: the token is not spent twice.
const joinTries = 3

// Join exchanges a token for an identity. The secret of the token is sent to
// nobody but a coordinator of the cluster that the token is of.
func Join(ctx context.Context, o JoinOptions) (*Joined, error) {
	token, err := pki.ParseToken(o.Token)
	if err != nil {
		return nil, &Error{Kind: Invalid, Msg: err.Error(), Err: err}
	}
	key, err := pki.PendingKey(o.Dir, token)
	if err != nil {
		return nil, err
	}
	csr, err := pki.NewRequest(key)
	if err != nil {
		return nil, err
	}
	req := &volleyv1.JoinRequest{TokenId: token.ID, TokenSecret: token.Secret, Csr: csr, Name: o.Name, Roles: o.Roles}
	r, err := joinAny(ctx, o.Addr, token.CA, req)
	if err != nil {
		switch Kind(err) {
		case Refused, Unauthenticated, Invalid, NotFound:
			// The answer will not change.
			if derr := pki.DropPending(o.Dir); derr != nil {
				return nil, errors.Join(err, derr)
			}
		}
		return nil, err
	}
	chain, roots, err := certificates(r.GetCertificates(), r.GetAuthorities())
	if err == nil && pki.FingerprintOf(roots[0]) != token.CA {
		err = errors.New("the authority is not the one in the token")
	}
	if err != nil {
		return nil, &Error{Kind: Internal, Op: "join", Msg: "the coordinator's answer: " + err.Error(), Err: err}
	}
	if err := pki.Write(o.Dir, key, chain, roots); err != nil {
		return nil, err
	}
	if err := pki.DropPending(o.Dir); err != nil {
		return nil, err
	}
	id := r.GetIdentity()
	return &Joined{
		ClusterID: r.GetClusterId(), Role: id.GetRole(), Name: id.GetName(), Pool: id.GetPool(), Serial: id.GetSerial(),
		Expires: time.UnixMilli(id.GetExpiresAt()), GossipKeys: r.GetGossipKeys(), Authority: r.GetAuthority(),
	}, nil
}

// joinAny asks the addresses in turn.
func joinAny(ctx context.Context, addrs string, pin pki.Fingerprint, req *volleyv1.JoinRequest) (*volleyv1.JoinResponse, error) {
	p := retryWait{limit: time.Minute}
	var last error
	for try := 0; try < joinTries && (try == 0 || p.wait(ctx, last)); try++ {
		for _, addr := range Addrs(addrs) {
			r, err := joinOne(ctx, addr, pin, req)
			if err == nil || Kind(err) != Unreachable {
				return r, err
			}
			last = err
		}
	}
	return nil, last
}

func joinOne(ctx context.Context, addr string, pin pki.Fingerprint, req *volleyv1.JoinRequest) (*volleyv1.JoinResponse, error) {
	target, err := target(addr, true)
	if err != nil {
		return nil, &Error{Kind: Invalid, Msg: err.Error(), Err: err}
	}
	conn, err := connect(addr, target, credentials.NewTLS(pki.PinnedTLS(pin, "h2")), nil)
	if err != nil {
		return nil, err
	}
	defer func() { _ = conn.Close() }()
	c := New(conn)
	c.addr, c.secure = addr, true
	r, err := c.access.Join(ctx, req)
	return r, c.wrap(ctx, "join", err)
}

func certificates(chainDER, rootsDER [][]byte) (chain, roots []*x509.Certificate, err error) {
	for _, l := range []struct {
		from [][]byte
		to   *[]*x509.Certificate
	}{{chainDER, &chain}, {rootsDER, &roots}} {
		for _, der := range l.from {
			c, err := x509.ParseCertificate(der)
			if err != nil {
				return nil, nil, err
			}
			*l.to = append(*l.to, c)
		}
		if len(*l.to) == 0 {
			return nil, nil, errors.New("it has no certificate")
		}
	}
	return chain, roots, nil
}

// Renew replaces the certificate in a directory by a new one for the same
// identity, whatever is left of its time.
func Renew(ctx context.Context, o Options) error {
	r, err := renewer(o, nil)
	if err != nil {
		return err
	}
	return r.RenewNow(ctx)
}

// RenewIfDue is Renew once two thirds of the certificate's time are over.
func RenewIfDue(ctx context.Context, o Options) error {
	r, err := renewer(o, nil)
	if err != nil {
		return err
	}
	c, err := r.Dir.Current()
	if err != nil || time.Now().Before(pki.RenewAt(c.Identity, 0)) {
		return err
	}
	return r.RenewNow(ctx)
}

// KeepRenewed blocks until ctx ends, and renews the certificate meanwhile, at
// two thirds of its time. Connections that are made afterwards use the new one.
func KeepRenewed(ctx context.Context, o Options, log *slog.Logger) error {
	r, err := renewer(o, log)
	if err != nil {
		return err
	}
	return r.Run(ctx)
}

func renewer(o Options, log *slog.Logger) (*pki.Renewer, error) {
	dir, err := pki.OpenDir(o.Identity)
	if err != nil {
		kind := Invalid
		if errors.Is(err, fs.ErrNotExist) {
			kind = NotFound
		}
		return nil, &Error{Kind: kind, Msg: err.Error(), Err: err}
	}
	return &pki.Renewer{Dir: dir, Log: log, Sign: func(ctx context.Context, csr []byte) (chain, roots []*x509.Certificate, err error) {
		o := o
		if o.Also != nil {
			o.Addr = strings.Join(append(Addrs(o.Addr), o.Also()...), ",")
		}
		conn, err := connectAll(o)
		if err != nil {
			return nil, nil, err
		}
		defer func() { err = errors.Join(err, conn.close()) }()
		c := New(conn)
		c.addr, c.secure = o.Addr, true
		var r *volleyv1.RenewResponse
		ask := func() error {
			r, err = c.access.Renew(ctx, &volleyv1.RenewRequest{Csr: csr})
			return c.wrap(ctx, "renew the certificate", err)
		}
		if err := conn.firstReachable(ask); err != nil {
			return nil, nil, err
		}
		return certificates(r.GetCertificates(), r.GetAuthorities())
	}}, nil
}
