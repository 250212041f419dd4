// SPDX-License-Identifier: Apache-2.0

package pki

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
)

// PeerServerTLS returns the configuration for a member that serves others of its role, as
// workers do. Callers need a certificate of the cluster with that role, which accept may
// still refuse. protos are for ALPN, "h2" for gRPC.
func PeerServerTLS(src Source, role Role, accept func(Identity) error, protos ...string) *tls.Config {
	return serverTLS(src, tls.RequireAndVerifyClientCert, func(id Identity, err error) error {
		if err == nil && id.Role != role {
			err = fmt.Errorf("%s may not connect: only members with role %s are served", id, role)
		}
		if err == nil {
			err = accept(id)
		}
		return err
	}, protos)
}

// PeerClientTLS returns the configuration for calls to a member of the caller's role. The
// server is verified by its name, not its address, and accept may still refuse it. With an
// empty name any member of the role will do.
func PeerClientTLS(src Source, role Role, name string, accept func(Identity) error, protos ...string) *tls.Config {
	return clientTLS(src, func(cs tls.ConnectionState, roots *x509.CertPool) error {
		id, err := verifyPeer(cs, roots, role, name)
		if err != nil {
			return err
		}
		return accept(id)
	}, protos)
}

// verifyPeer requires the certificate of a member with the role and name. It accepts client
// certificates, which are all that workers have when they serve each other.
func verifyPeer(cs tls.ConnectionState, roots *x509.CertPool, role Role, name string) (Identity, error) {
	want := Identity{Role: role, Name: name}
	if len(cs.PeerCertificates) == 0 {
		return Identity{}, fmt.Errorf("the server is not %s of this cluster: it shows no certificate", want)
	}
	id, err := verifyChain(cs.PeerCertificates, roots, x509.ExtKeyUsageClientAuth)
	if err == nil && (id.Role != role || name != "" && id.Name != name) {
		err = errors.New("it shows the certificate of " + id.String())
	}
	if err != nil {
		return Identity{}, fmt.Errorf("the server is not %s of this cluster: %w", want, err)
	}
	return id, nil
}
