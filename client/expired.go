// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"time"

	"google.golang.org/grpc/credentials"

	"github.com/volley-batch/volley/internal/cluster/pki"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// ErrExpired is wrapped by the error for an identity whose certificate has expired.
var ErrExpired = errors.New("the certificate has expired")

func explainExpiry(id pki.Identity, dir string) error {
	remedy := "ask an admin for a token and join again"
	switch id.Role {
	case pki.Admin:
		remedy += "; without another admin, `volley coordinator admin-token --data DIR` on a coordinator prints one"
	case pki.Worker:
		remedy = fmt.Sprintf("the worker renews it when it reaches a coordinator within %d days; after that, %s", pki.LateRenewalDays, remedy)
	default:
	}
	return &Error{
		Kind: Unauthenticated, Err: ErrExpired,
		Msg: fmt.Sprintf("the certificate of %s in %s expired on %s: %s", id, dir, id.NotAfter.Local().Format(time.DateTime), remedy),
	}
}

// RenewExpired replaces a worker's expired certificate in the directory o.Identity. o.Addr is one coordinator.
// That refuses a certificate that was revoked or replaced, or has expired more than 28 days ago.
func RenewExpired(ctx context.Context, o Options) error {
	r, err := newRenewer(o, nil)
	if err != nil {
		return err
	}
	old, err := r.Dir.Current()
	if err != nil {
		return err
	}
	target, err := grpcTarget(o.Addr, true)
	if err != nil {
		return &Error{Kind: Invalid, Msg: err.Error(), Err: err}
	}
	conn, err := connect(o.Addr, target, credentials.NewTLS(pki.PinnedTLS(pki.FingerprintOf(old.CAs[0]), "h2")), nil)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	c := New(conn)
	c.addr = o.Addr
	c.secure = true
	r.Sign = func(ctx context.Context, csr []byte) (chain, roots []*x509.Certificate, err error) {
		signature, err := pki.SignRenewal(old, csr)
		if err != nil {
			return nil, nil, err
		}
		answer, err := c.access.RenewExpired(ctx, &volleyv1.RenewExpiredRequest{Csr: csr, Certificate: old.Certificate.Leaf.Raw, Signature: signature})
		if err != nil {
			return nil, nil, c.wrap(ctx, "renew the expired certificate", err)
		}
		return parseCertificates(answer.GetRenewed().GetCertificates(), answer.GetRenewed().GetAuthorities())
	}
	return r.RenewNow(ctx)
}
