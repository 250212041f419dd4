// SPDX-License-Identifier: Apache-2.0

package pki

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"time"
)

// ErrWrongCluster means that the server is not a coordinator of the expected cluster: the address
// belongs to another one, or the connection is intercepted. No secret was sent.
var ErrWrongCluster = errors.New("the server is not a coordinator of this cluster: the address is wrong, or the connection is intercepted")

// ServerTLS returns a coordinator's configuration. It accepts clients without a certificate, since
// those who join have none; authorization is per call. An invalid certificate fails the handshake.
// protos are for ALPN, "h2" for gRPC.
func ServerTLS(src Source, protos ...string) *tls.Config {
	return serverTLS(src, tls.VerifyClientCertIfGiven, func(_ Identity, err error) error {
		// A valid certificate without an identity, or of another cluster, is rejected here rather than
		// at the first call.
		if errors.Is(err, ErrNoCertificate) {
			return nil
		}
		return err
	}, protos)
}

// serverTLS presents the current certificate of src, and passes the result of FromState to check.
func serverTLS(src Source, auth tls.ClientAuthType, check func(Identity, error) error, protos []string) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: protos, SessionTicketsDisabled: true,
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
			c, err := src.Current()
			if err != nil {
				return nil, err
			}
			return &tls.Config{
				MinVersion: tls.VersionTLS13, NextProtos: protos, SessionTicketsDisabled: true,
				Certificates: []tls.Certificate{c.Certificate},
				ClientAuth:   auth, ClientCAs: c.Roots,
				VerifyConnection: func(cs tls.ConnectionState) error { return check(FromState(cs)) },
			}, nil
		},
	}
}

// ClientTLS returns the configuration for calling a coordinator with an identity. The server must be
// certified as a coordinator by one of src's CAs, whatever its address.
func ClientTLS(src Source, protos ...string) *tls.Config { return clientTLS(src, verifyServer, protos) }

// clientTLS presents the current certificate of src, and calls verify with its CAs.
func clientTLS(src Source, verify func(tls.ConnectionState, *x509.CertPool) error, protos []string) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: protos,
		// Verified below, by authority and role in place of a host name.
		InsecureSkipVerify: true,
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			c, err := src.Current()
			if err != nil {
				return nil, err
			}
			return &c.Certificate, nil
		},
		VerifyConnection: func(cs tls.ConnectionState) error {
			c, err := src.Current()
			if err != nil {
				return err
			}
			return verify(cs, c.Roots)
		},
	}
}

// PinnedTLS returns the configuration for joining. The server must present the CA with this fingerprint
// and be certified by it as a coordinator. No client certificate is sent.
func PinnedTLS(pin Fingerprint, protos ...string) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: protos,
		InsecureSkipVerify: true, // verified below
		VerifyConnection: func(cs tls.ConnectionState) error {
			at := slices.IndexFunc(cs.PeerCertificates, func(c *x509.Certificate) bool { return FingerprintOf(c) == pin })
			if at < 0 {
				return fmt.Errorf("%w (the authority's fingerprint is not the one in the token)", ErrWrongCluster)
			}
			roots := x509.NewCertPool()
			roots.AddCert(cs.PeerCertificates[at])
			return verifyServer(cs, roots)
		},
	}
}

// verifyServer requires a coordinator's certificate signed by one of the roots.
func verifyServer(cs tls.ConnectionState, roots *x509.CertPool) error {
	if len(cs.PeerCertificates) == 0 {
		return fmt.Errorf("%w (it shows no certificate)", ErrWrongCluster)
	}
	leaf := cs.PeerCertificates[0]
	id, err := verifyChain(cs.PeerCertificates, roots, x509.ExtKeyUsageServerAuth)
	if bad, ok := errors.AsType[x509.CertificateInvalidError](err); ok && bad.Reason == x509.Expired {
		// Not ErrWrongCluster: this needs a different remedy.
		return fmt.Errorf("the coordinator's certificate is not valid now (%s to %s): compare the clocks of both machines",
			leaf.NotBefore.Format(time.RFC3339), leaf.NotAfter.Format(time.RFC3339))
	}
	if err == nil && id.Role != Coordinator {
		err = fmt.Errorf("it shows the certificate of %s", id)
	}
	if err != nil {
		return fmt.Errorf("%w (%w)", ErrWrongCluster, err)
	}
	return nil
}

// verifyChain verifies that the first certificate chains to one of the roots for the usage,
// with the others as intermediates, and returns its identity.
func verifyChain(shown []*x509.Certificate, roots *x509.CertPool, usage x509.ExtKeyUsage) (Identity, error) {
	between := x509.NewCertPool()
	for _, c := range shown[1:] {
		between.AddCert(c)
	}
	chains, err := shown[0].Verify(x509.VerifyOptions{
		Roots: roots, Intermediates: between, CurrentTime: time.Now(), KeyUsages: []x509.ExtKeyUsage{usage},
	})
	if err != nil {
		return Identity{}, err
	}
	id, err := FromCertificate(shown[0])
	if err == nil {
		err = checkSameCluster(id, chains[0][len(chains[0])-1])
	}
	return id, err
}
