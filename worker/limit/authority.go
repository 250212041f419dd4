// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"net"
	"time"
)

const (
	// backdating allows for a clock that is set back.
	backdating = 24 * time.Hour
	// authorityLifetime outlasts any job.
	authorityLifetime = 10 * 365 * 24 * time.Hour
	// hostCertificateLifetime can be short, since each connection gets a new certificate.
	hostCertificateLifetime = 7 * 24 * time.Hour
)

// Authority issues the certificates with which the proxy stands in for servers, towards the tasks of one job on one
// worker. It is immutable.
type Authority struct {
	key         *ecdsa.PrivateKey
	certificate *x509.Certificate
	hostKey     *ecdsa.PrivateKey // of all that it issues
}

// NewAuthority returns an authority with a new key.
func NewAuthority() (*Authority, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("make the key of the job's authority: %w", err)
	}
	return authorityWith(key)
}

// RestoreAuthority returns an authority that is trusted by all who trust the one whose PrivateKey this is.
func RestoreAuthority(privateKey []byte) (*Authority, error) {
	key, err := ecdsa.ParseRawPrivateKey(elliptic.P256(), privateKey)
	if err != nil {
		return nil, fmt.Errorf("read the key of the job's authority: %w", err)
	}
	return authorityWith(key)
}

// authorityWith derives name and key identifier from the key, since clients find an issuer by those.
func authorityWith(key *ecdsa.PrivateKey) (*Authority, error) {
	public, err := key.PublicKey.Bytes()
	if err != nil {
		return nil, err
	}
	id := sha256.Sum256(public)
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: fmt.Sprintf("Volley job authority %.8x", id)}, SubjectKeyId: id[:20],
		NotBefore: time.Now().Add(-backdating), NotAfter: time.Now().Add(authorityLifetime),
		IsCA: true, BasicConstraintsValid: true, MaxPathLenZero: true,
		KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return nil, fmt.Errorf("make the certificate of the job's authority: %w", err)
	}
	certificate, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, err
	}
	hostKey, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	return &Authority{key: key, certificate: certificate, hostKey: hostKey}, nil
}

// PrivateKey is for RestoreAuthority. It must not be written to a file: tasks without a sandbox can read them all.
func (a *Authority) PrivateKey() ([]byte, error) { return a.key.Bytes() }

// CertificatePEM is what tasks have to trust.
func (a *Authority) CertificatePEM() []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: a.certificate.Raw})
}

// issueCertificate returns a certificate for a name or an IP address.
func (a *Authority) issueCertificate(host string) (tls.Certificate, error) {
	template := &x509.Certificate{
		Subject:   pkix.Name{CommonName: "Volley proxy"}, // a host may be too long for it
		NotBefore: time.Now().Add(-backdating), NotAfter: time.Now().Add(hostCertificateLifetime),
		BasicConstraintsValid: true,
		KeyUsage:              x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}
	if ip := net.ParseIP(host); ip != nil {
		template.IPAddresses = []net.IP{ip}
	} else {
		template.DNSNames = []string{host}
	}
	der, err := x509.CreateCertificate(rand.Reader, template, a.certificate, a.hostKey.Public(), a.key)
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("make a certificate for %q: %w", host, err)
	}
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: a.hostKey}, nil
}
