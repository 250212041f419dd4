// SPDX-License-Identifier: Apache-2.0

package pki

import (
	"crypto"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"fmt"
	"time"
)

// LateRenewalDays is how long after its end a worker's certificate can still be renewed. With MachineTTL it stays
// below UserTTL, which is how long revocations are kept.
const LateRenewalDays = 28

// RenewableUntil returns the end of that time in Unix milliseconds, or 0 for other roles. A coordinator signs its own
// certificates, and people get a token.
func RenewableUntil(id Identity) int64 {
	if id.Role != Worker {
		return 0
	}
	return id.NotAfter.Add(LateRenewalDays * 24 * time.Hour).UnixMilli()
}

// renewalMessage has a prefix, so that its signature is of no use elsewhere.
func renewalMessage(csr []byte) []byte { return append([]byte("volley renewal v1\x00"), csr...) }

// SignRenewal proves that the holder of a credential asks for a certificate for csr. Whoever repeats the proof
// gets only a certificate for the same key.
func SignRenewal(c *Credential, csr []byte) ([]byte, error) {
	key, ok := c.Certificate.PrivateKey.(crypto.Signer)
	if !ok {
		return nil, errors.New("sign the renewal: the key cannot sign")
	}
	digest := sha256.Sum256(renewalMessage(csr))
	return key.Sign(rand.Reader, digest[:], crypto.SHA256)
}

// VerifyRenewal returns the identity of a certificate (DER) that ca has issued, if its key has signed the renewal.
// It checks neither time nor revocation.
func VerifyRenewal(ca *CA, certificate, csr, signature []byte) (Identity, error) {
	if size := max(len(certificate), len(csr), len(signature)); size > maxRequestSize {
		return Identity{}, fmt.Errorf("a part of the request has %d bytes", size)
	}
	cert, err := x509.ParseCertificate(certificate)
	if err != nil {
		return Identity{}, err
	}
	if err := cert.CheckSignatureFrom(ca.cert); err != nil {
		return Identity{}, fmt.Errorf("the certificate is not of this cluster: %w", err)
	}
	if err := cert.CheckSignature(x509.ECDSAWithSHA256, renewalMessage(csr), signature); err != nil {
		return Identity{}, fmt.Errorf("the request is not signed with the certificate's key: %w", err)
	}
	return FromCertificate(cert)
}
