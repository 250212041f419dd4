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

// ErrWrongCluster: what answers is not a coordinator of the cluster that was
// expected. Either the address is that of another cluster, or somebody is in
// between. Nothing secret was sent.
var ErrWrongCluster = errors.New("what answers there is not a coordinator of this cluster: the address is another's, or somebody is in between")

// ServerTLS is the configuration of a coordinator. It takes connections without
// a certificate, because whoever joins has none: who may call what without one
// is decided per call. One that is shown and does not verify ends the
// handshake. protos are for ALPN, "h2" for gRPC.
func ServerTLS(src Source, protos ...string) *tls.Config {
	return serverTLS(src, tls.VerifyClientCertIfGiven, func(_ Identity, err error) error {
		// A certificate that verifies and names nobody, or a member of another
		// cluster, is found here and not at the first call.
		if errors.Is(err, ErrNoCertificate) {
			return nil
		}
		return err
	}, protos)
}

// serverTLS shows the certificate that src has now, and asks check about who calls:
// what FromState says of it.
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

// ClientTLS is the configuration of whoever calls a coordinator with an
// identity. The server is one that src's authorities have signed as a
// coordinator, whatever its address.
func ClientTLS(src Source, protos ...string) *tls.Config { return clientTLS(src, verifyServer, protos) }

// clientTLS shows the certificate that src has now, and has verify look at who
// answers, with the authorities that src has.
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

// PinnedTLS is the configuration of whoever joins: the server is one that the
// authority with this fingerprint has signed as a coordinator, and has shown
// that authority's certificate. No certificate is sent.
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

// verifyServer wants a coordinator's certificate signed by one of the roots.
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
