// SPDX-License-Identifier: Apache-2.0

package pki

import (
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"time"
)

// Credential is the certificate that one end of a connection presents, and the CAs that it trusts. It
// is immutable.
type Credential struct {
	// Certificate includes the chain up to the CA, for clients that know only the CA's fingerprint.
	Certificate tls.Certificate
	Identity    Identity
	CAs         []*x509.Certificate
	Roots       *x509.CertPool
}

// Source provides the current credential. TLS configurations call it for every connection, so a renewed
// certificate takes effect at the next one.
type Source interface {
	Current() (*Credential, error)
}

// Write durably stores an identity: the key, its certificate with any intermediates, and the trusted
// CAs.
func Write(dir string, key crypto.Signer, chain, roots []*x509.Certificate) error {
	if len(chain) == 0 || len(roots) == 0 || !keyMatchesCertificate(key, chain[0]) {
		return fmt.Errorf("write the identity to %s: the certificate is not that of the key, or there is none", dir)
	}
	// Validate first, so that a working identity is never replaced by an unreadable one.
	if _, err := newCredential(key, chain, roots); err != nil {
		return fmt.Errorf("write the identity to %s: %w", dir, err)
	}
	data, err := encodeKeyAndChain(key, chain...)
	if err == nil {
		err = makePrivateDir(dir)
	}
	// The roots first: the certificate may be of a newer authority.
	if err == nil {
		err = writeFile(filepath.Join(dir, rootsFile), EncodeCertificates(roots...), 0o644)
	}
	if err == nil {
		err = writeFile(filepath.Join(dir, identityFile), data, 0o600)
	}
	if err != nil {
		return fmt.Errorf("write the identity: %w", err)
	}
	return nil
}

// Read reads the identity of a directory. One that has none gives an error
// that is fs.ErrNotExist; one that has expired is no error here.
func Read(dir string) (*Credential, error) {
	key, chain, err := readKeyAndChain(filepath.Join(dir, identityFile))
	if err != nil {
		return nil, fmt.Errorf("read the identity: %w", err)
	}
	path := filepath.Join(dir, rootsFile)
	f, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("read the identity: %w", err)
	}
	defer f.Close()
	data, err := readAll(f, path)
	if err != nil {
		return nil, fmt.Errorf("read the identity: %w", err)
	}
	_, roots, err := decodePEM(data)
	if err == nil && len(roots) == 0 {
		err = errors.New("it has no certificate")
	}
	if err != nil {
		return nil, fmt.Errorf("read the identity: %s: %w", path, err)
	}
	c, err := newCredential(key, chain, roots)
	if err != nil {
		return nil, fmt.Errorf("read the identity: %s: %w", dir, err)
	}
	return c, nil
}

func newCredential(key crypto.Signer, chain, roots []*x509.Certificate) (*Credential, error) {
	id, err := FromCertificate(chain[0])
	if err != nil {
		return nil, err
	}
	c := &Credential{Identity: id, CAs: roots, Roots: x509.NewCertPool(), Certificate: tls.Certificate{PrivateKey: key, Leaf: chain[0]}}
	for _, cert := range chain {
		c.Certificate.Certificate = append(c.Certificate.Certificate, cert.Raw)
	}
	signed := false
	for _, ca := range roots {
		cluster, err := clusterOf(ca)
		if err != nil {
			return nil, err
		}
		if cluster != id.Cluster {
			return nil, fmt.Errorf("the certificate is of cluster %s, the trusted authority of %s", id.Cluster, cluster)
		}
		c.Roots.AddCert(ca)
		if !signed && chain[len(chain)-1].CheckSignatureFrom(ca) == nil {
			signed = true
			c.Certificate.Certificate = append(c.Certificate.Certificate, ca.Raw)
		}
	}
	if !signed {
		return nil, errors.New("the certificate is not signed by a trusted authority")
	}
	return c, nil
}

// Dir is the identity in a directory, read again when its files change.
type Dir struct {
	path string
	now  func() time.Time

	mu      sync.Mutex
	current *Credential
	stamp   [2]fileVersion
	checked time.Time
}

// fileVersion tells two versions of a file apart, by modification time and size, which every
// system has.
type fileVersion struct {
	at   time.Time
	size int64
}

// reloadInterval bounds how often the files are looked at.
const reloadInterval = time.Second

// OpenDir reads the identity of a directory, see Read.
func OpenDir(path string) (*Dir, error) {
	d := &Dir{path: path, now: time.Now}
	_, err := d.Current()
	if err != nil {
		return nil, err
	}
	return d, nil
}

// Path of the directory.
func (d *Dir) Path() string { return d.path }

// Current is the identity, at most a second behind the files. While new files
// cannot be read, the old identity is used for as long as it is valid.
func (d *Dir) Current() (*Credential, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	now := d.now()
	if since := now.Sub(d.checked); d.current != nil && since >= 0 && since < reloadInterval {
		return d.current, nil
	}
	var stamps [2]fileVersion
	for n, name := range []string{identityFile, rootsFile} {
		if st, err := os.Stat(filepath.Join(d.path, name)); err == nil {
			stamps[n] = fileVersion{st.ModTime(), st.Size()}
		}
	}
	d.checked = now
	if d.current != nil && stamps == d.stamp {
		return d.current, nil
	}
	c, err := Read(d.path)
	if err != nil {
		if d.current != nil && now.Before(d.current.Identity.NotAfter) {
			return d.current, nil
		}
		return nil, err
	}
	// The stamps were taken before the read, so a concurrent change causes another reload.
	d.current, d.stamp = c, stamps
	return c, nil
}

// Replace writes a new identity and uses it from now on.
func (d *Dir) Replace(key crypto.Signer, chain, roots []*x509.Certificate) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := Write(d.path, key, chain, roots); err != nil {
		return err
	}
	c, err := Read(d.path)
	if err != nil {
		return err
	}
	d.current, d.stamp = c, [2]fileVersion{}
	return nil
}

// Exists says whether a directory holds an identity.
func Exists(dir string) (bool, error) {
	switch _, err := os.Lstat(filepath.Join(dir, identityFile)); {
	case err == nil:
		return true, nil
	case errors.Is(err, fs.ErrNotExist):
		return false, nil
	default:
		return false, err
	}
}
