// SPDX-License-Identifier: Apache-2.0

package pki

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"io/fs"
	"math/big"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// Lifetimes. Those of certificates are the defaults.
const (
	AuthorityTTL = 10 * 365 * 24 * time.Hour
	// MachineTTL is the lifetime for workers and coordinators, which renew automatically.
	MachineTTL = 24 * time.Hour
	// UserTTL is the lifetime for users, whose commands renew it on use, so it has to outlast a
	// holiday. Revocation does not depend on it.
	UserTTL = 30 * 24 * time.Hour
)

// Fingerprint is the SHA-256 of a certificate.
type Fingerprint [sha256.Size]byte

// FingerprintOf a certificate.
func FingerprintOf(c *x509.Certificate) Fingerprint { return sha256.Sum256(c.Raw) }

func (f Fingerprint) String() string { return fmt.Sprintf("%x", f[:]) }

// CA signs certificates of one cluster. It is safe for concurrent use.
type CA struct {
	cert    *x509.Certificate
	key     crypto.Signer
	cluster string
	now     func() time.Time
}

// ErrExists: the directory has an authority already.
var ErrExists = errors.New("there is an authority already")

// NewClusterID returns a random cluster ID.
func NewClusterID() string { return strings.ToLower(rand.Text()) }

// CreateCA makes the authority of a new cluster in dir. It refuses to replace
// one with ErrExists: every certificate of the cluster would be void.
func CreateCA(dir, cluster string) (*CA, error) {
	if !clusterRE.MatchString(cluster) {
		return nil, fmt.Errorf("create the authority: cluster id %q: 1 to 63 letters, digits and '-'", truncate(cluster))
	}
	key, err := NewKey()
	if err != nil {
		return nil, fmt.Errorf("create the authority: %w", err)
	}
	now := time.Now()
	t := &x509.Certificate{
		SerialNumber: newSerial(), Subject: pkix.Name{CommonName: "volley " + cluster},
		URIs:      []*url.URL{{Scheme: "spiffe", Host: cluster}},
		NotBefore: now.Add(-Backdate).UTC(), NotAfter: now.Add(AuthorityTTL).UTC(),
		KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign, BasicConstraintsValid: true, IsCA: true, MaxPathLenZero: true,
	}
	der, err := x509.CreateCertificate(rand.Reader, t, t, key.Public(), key)
	if err != nil {
		return nil, fmt.Errorf("create the authority: %w", err)
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, fmt.Errorf("create the authority: %w", err)
	}
	return installCA(dir, key, cert)
}

// ImportCA stores the authority that another coordinator has exported. The
// same one twice is no error.
func ImportCA(dir string, exported []byte) (*CA, error) {
	key, certs, err := decodePEM(exported)
	if err == nil && (key == nil || len(certs) != 1 || !keyMatchesCertificate(key, certs[0])) {
		err = errors.New("want one private key and its certificate")
	}
	if err != nil {
		return nil, fmt.Errorf("import the authority: %w", err)
	}
	if old, err := LoadCA(dir); err == nil && old.cert.Equal(certs[0]) {
		return old, nil
	}
	return installCA(dir, key, certs[0])
}

func installCA(dir string, key crypto.Signer, cert *x509.Certificate) (*CA, error) {
	if _, err := clusterOf(cert); err != nil {
		return nil, fmt.Errorf("install the authority: %w", err)
	}
	data, err := encodeKeyAndChain(key, cert)
	if err == nil {
		err = makePrivateDir(dir)
	}
	if err != nil {
		return nil, fmt.Errorf("install the authority: %w", err)
	}
	path := filepath.Join(dir, authorityFile)
	if _, err := os.Lstat(path); err == nil {
		return nil, fmt.Errorf("install the authority: %s: %w", path, ErrExists)
	} else if !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("install the authority: %w", err)
	}
	// Write the roots first, so that the authority's file marks a complete installation.
	if err := writeFile(filepath.Join(dir, rootsFile), EncodeCertificates(cert), 0o644); err != nil {
		return nil, fmt.Errorf("install the authority: %w", err)
	}
	if err := writeFile(path, data, 0o600); err != nil {
		return nil, fmt.Errorf("install the authority: %w", err)
	}
	return LoadCA(dir)
}

// LoadCA reads the authority of a directory. One that has none gives an error
// that is fs.ErrNotExist.
func LoadCA(dir string) (*CA, error) {
	key, certs, err := readKeyAndChain(filepath.Join(dir, authorityFile))
	if err != nil {
		return nil, fmt.Errorf("load the authority: %w", err)
	}
	cluster, err := clusterOf(certs[0])
	if err != nil {
		return nil, fmt.Errorf("load the authority: %s: %w", filepath.Join(dir, authorityFile), err)
	}
	return &CA{cert: certs[0], key: key, cluster: cluster, now: time.Now}, nil
}

// Cluster is the id of the cluster.
func (ca *CA) Cluster() string { return ca.cluster }

// Certificate of the authority.
func (ca *CA) Certificate() *x509.Certificate { return ca.cert }

// Fingerprint of the authority's certificate, as join tokens carry it.
func (ca *CA) Fingerprint() Fingerprint { return FingerprintOf(ca.cert) }

// Export returns the CA's key and certificate, for a coordinator that joins. Whoever has
// them can act as any member of the cluster.
func (ca *CA) Export() ([]byte, error) { return encodeKeyAndChain(ca.key, ca.cert) }

// LaunchToken returns the token that admits the workers of a launch. It is derived from the authority's key,
// so it is the same on every coordinator, and in no journal or backup.
func (ca *CA) LaunchToken(launchID, pool string) (Token, error) {
	key, err := ca.DeriveKey(fmt.Sprintf("volley launch token v1 %q %q", launchID, pool))
	if err != nil {
		return Token{}, err
	}
	return tokenFromBytes(key, ca.Fingerprint()), nil
}

// maxRequestSize is in bytes, far above any CSR with an accepted kind of key.
const maxRequestSize = 8 << 10

// ErrRequest: what was sent is no certificate request that can be signed.
var ErrRequest = errors.New("not a certificate request that can be signed")

// ParseRequest checks a CSR (DER): that its sender has the private key, and
// that the key is of a kind that costs little to verify. A large RSA key would
// cost every verifier.
func ParseRequest(der []byte) (crypto.PublicKey, error) {
	if len(der) > maxRequestSize {
		return nil, fmt.Errorf("%w: %d bytes", ErrRequest, len(der))
	}
	r, err := x509.ParseCertificateRequest(der)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrRequest, err)
	}
	switch k := r.PublicKey.(type) {
	case *ecdsa.PublicKey:
		if k.Curve != elliptic.P256() && k.Curve != elliptic.P384() {
			return nil, fmt.Errorf("%w: keys on curve %s are not accepted: want P-256", ErrRequest, k.Curve.Params().Name)
		}
	case ed25519.PublicKey:
	default:
		return nil, fmt.Errorf("%w: keys of type %T are not accepted: want ECDSA P-256", ErrRequest, k)
	}
	if err := r.CheckSignature(); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrRequest, err)
	}
	return r.PublicKey, nil
}

// Sign issues a certificate for a CSR (DER). Only the CSR's key is used; the caller decides the
// identity. A zero ttl means the role's default. The lifetime counts from id.Issued if that is set,
// else from now.
func (ca *CA) Sign(csr []byte, id Identity, ttl time.Duration) (*x509.Certificate, error) {
	pub, err := ParseRequest(csr)
	if err != nil {
		return nil, fmt.Errorf("sign a certificate: %w", err)
	}
	return ca.sign(pub, id, ttl)
}

func (ca *CA) sign(pub crypto.PublicKey, id Identity, ttl time.Duration) (*x509.Certificate, error) {
	id.Cluster = ca.cluster
	if err := id.Check(); err != nil {
		return nil, fmt.Errorf("sign a certificate: %w", err)
	}
	if ttl <= 0 {
		ttl = id.Role.TTL()
	}
	issued := id.Issued
	if issued.IsZero() {
		issued = ca.now()
	}
	issued = issued.Truncate(time.Second)
	end := issued.Add(ttl)
	if end.After(ca.cert.NotAfter) {
		end = ca.cert.NotAfter
	}
	if !end.After(issued) {
		return nil, fmt.Errorf("sign a certificate: the authority expired on %s", ca.cert.NotAfter.Format(time.DateOnly))
	}
	t := &x509.Certificate{
		SerialNumber: newSerial(), Subject: subjectOf(id), URIs: []*url.URL{id.URI()},
		NotBefore: issued.Add(-Backdate).UTC(), NotAfter: end.UTC(),
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
		BasicConstraintsValid: true,
	}
	if id.Role == Coordinator {
		t.ExtKeyUsage = append(t.ExtKeyUsage, x509.ExtKeyUsageServerAuth)
	}
	der, err := x509.CreateCertificate(rand.Reader, t, ca.cert, pub, ca.key)
	if err != nil {
		return nil, fmt.Errorf("sign a certificate: %w", err)
	}
	return x509.ParseCertificate(der)
}

// Issue makes key and certificate of an identity on the authority's own
// machine and writes them to dir: the first admin, and the coordinator itself.
func (ca *CA) Issue(dir string, id Identity, ttl time.Duration) (Identity, error) {
	key, err := NewKey()
	if err != nil {
		return Identity{}, fmt.Errorf("issue a certificate: %w", err)
	}
	cert, err := ca.sign(key.Public(), id, ttl)
	if err != nil {
		return Identity{}, err
	}
	if err := Write(dir, key, []*x509.Certificate{cert}, []*x509.Certificate{ca.cert}); err != nil {
		return Identity{}, err
	}
	return FromCertificate(cert)
}

// newSerial is 127 random bits and positive.
func newSerial() *big.Int {
	var b [16]byte
	// crypto/rand.Read does not fail: it ends the program instead.
	_, _ = rand.Read(b[:])
	b[0] = b[0]&0x7f | 0x40 // a fixed length
	return new(big.Int).SetBytes(b[:])
}

// DeriveKey makes a key of 32 bytes for one purpose of the cluster out of the
// authority's private key. All coordinators of the cluster make the same one, and
// nobody else can.
func (ca *CA) DeriveKey(purpose string) ([]byte, error) {
	var secret []byte
	switch k := ca.key.(type) {
	case *ecdsa.PrivateKey:
		b, err := k.Bytes()
		if err != nil {
			return nil, fmt.Errorf("derive a key: %w", err)
		}
		secret = b
	case ed25519.PrivateKey:
		secret = k.Seed()
	default:
		return nil, fmt.Errorf("derive a key: not from one of type %T", k)
	}
	return hkdf.Key(sha256.New, secret, nil, purpose, 32)
}
