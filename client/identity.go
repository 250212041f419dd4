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

	"google.golang.org/grpc/credentials"

	"github.com/volley-batch/volley/internal/cluster/pki"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// explainTLSFailure explains a failed TLS handshake, or returns "" if msg is
// about something else.
func explainTLSFailure(msg string) string {
	if strings.Contains(msg, pki.ErrWrongCluster.Error()) {
		// Drop the transport's prefix.
		return strings.TrimRight(msg[strings.Index(msg, pki.ErrWrongCluster.Error()):], `"`)
	}
	if _, alert, ok := strings.Cut(msg, "remote error: tls: "); ok {
		return fmt.Sprintf("it rejects the certificate (%s): that is from another cluster, or has expired; compare the clocks, or join again", strings.TrimRight(alert, `"`))
	}
	if strings.Contains(msg, "tls: first record does not look like a TLS handshake") {
		return "it does not speak TLS: it serves its own machine only"
	}
	return ""
}

// JoinOptions configure Join.
type JoinOptions struct {
	// Addr of a coordinator, or of several, separated by commas.
	Addr string
	// Token as printed by `volley token create`.
	Token string
	// Launch is the id of the launch that the token is for, if a pool has made it.
	Launch string
	// Name to join under. Default: the name in the token.
	Name string
	// Roles that the caller accepts. A token for another role is refused and
	// stays unused. Default: any.
	Roles []string
	// Dir receives the key, the certificate and the trusted CAs, and is created
	// if necessary. Its content is replaced only after the cluster has agreed. A
	// Join that got no response leaves its key there, so it can be repeated with
	// the same token and directory.
	Dir string
}

// Joined is the result of Join. The key and certificate are in the directory.
type Joined struct {
	ClusterID        string
	Role, Name, Pool string
	// Groups of a user, and those of them that the user leads.
	Groups, Leads []string
	Serial        string
	Expires       time.Time
	// GossipKeys are given to machines only. The first is the one to send with.
	GossipKeys [][]byte
	// Authority is the key and certificate of the cluster's CA, in PEM, for
	// coordinators only.
	Authority []byte
}

// joinTries is how often Join tries when nobody answers or a response is lost.
// That is safe: a used token stays valid for the same key.
const joinTries = 3

// Join exchanges a token for an identity. The token's secret is sent only to a
// coordinator of the token's cluster.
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
	req := &volleyv1.JoinRequest{TokenId: token.ID, TokenSecret: token.Secret, Csr: csr, Name: o.Name, Roles: o.Roles, LaunchId: o.Launch}
	r, err := joinAny(ctx, o.Addr, token.CA, req)
	if err != nil {
		switch Kind(err) {
		case Refused, Unauthenticated, Invalid, NotFound:
			// A retry would fail again.
			if derr := pki.DropPending(o.Dir); derr != nil {
				return nil, errors.Join(err, derr)
			}
		}
		return nil, err
	}
	chain, roots, err := parseCertificates(r.GetCertificates(), r.GetAuthorities())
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
		Groups: id.GetGroups(), Leads: id.GetLeads(),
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
	target, err := grpcTarget(addr, true)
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

func parseCertificates(chainDER, rootsDER [][]byte) (chain, roots []*x509.Certificate, err error) {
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

// Renew replaces the certificate in a directory with a new one for the same
// identity, however long the old one is still valid.
func Renew(ctx context.Context, o Options) error {
	r, err := newRenewer(o, nil)
	if err != nil {
		return err
	}
	return r.RenewNow(ctx)
}

// RenewIfDue is Renew once two thirds of the certificate's lifetime have
// passed.
func RenewIfDue(ctx context.Context, o Options) error {
	r, err := newRenewer(o, nil)
	if err != nil {
		return err
	}
	c, err := r.Dir.Current()
	if err != nil || time.Now().Before(pki.RenewAt(c.Identity, 0)) {
		return err
	}
	return r.RenewNow(ctx)
}

// KeepRenewed renews the certificate at two thirds of its lifetime, until ctx
// ends. New connections use the new certificate.
func KeepRenewed(ctx context.Context, o Options, log *slog.Logger) error {
	r, err := newRenewer(o, log)
	if err != nil {
		return err
	}
	return r.Run(ctx)
}

func newRenewer(o Options, log *slog.Logger) (*pki.Renewer, error) {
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
		return parseCertificates(r.GetCertificates(), r.GetAuthorities())
	}}, nil
}
