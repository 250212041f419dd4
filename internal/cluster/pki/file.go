// SPDX-License-Identifier: Apache-2.0

package pki

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/volley-batch/volley/internal/sys/atomicfile"
)

// The files of a directory.
const (
	identityFile  = "identity.pem"
	authorityFile = "authority.pem"
	rootsFile     = "ca.pem"
)

const (
	pemKey  = "PRIVATE KEY"
	pemCert = "CERTIFICATE"
	// maxFileSize bounds reads, so that a wrong path cannot exhaust memory.
	maxFileSize = 1 << 20
)

// NewKey makes a private key. P-256 and not Ed25519, because browsers and load
// balancers, which may meet our certificates as well, know no other.
func NewKey() (crypto.Signer, error) { return ecdsa.GenerateKey(elliptic.P256(), rand.Reader) }

// NewRequest returns a CSR (DER) for a key. It names no identity; the signer decides that.
func NewRequest(key crypto.Signer) ([]byte, error) {
	der, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, key)
	if err != nil {
		return nil, fmt.Errorf("make a certificate request: %w", err)
	}
	return der, nil
}

// encodeKeyAndChain is the content of a private file.
func encodeKeyAndChain(key crypto.Signer, certs ...*x509.Certificate) ([]byte, error) {
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, err
	}
	return append(pem.EncodeToMemory(&pem.Block{Type: pemKey, Bytes: der}), EncodeCertificates(certs...)...), nil
}

// EncodeCertificates writes certificates as PEM.
func EncodeCertificates(certs ...*x509.Certificate) []byte {
	var out []byte
	for _, c := range certs {
		out = append(out, pem.EncodeToMemory(&pem.Block{Type: pemCert, Bytes: c.Raw})...)
	}
	return out
}

// decodePEM reads the private key and the certificates of a PEM file. What the file lacks is
// nil.
func decodePEM(data []byte) (key crypto.Signer, certs []*x509.Certificate, err error) {
	for {
		var b *pem.Block
		if b, data = pem.Decode(data); b == nil {
			return key, certs, nil
		}
		switch b.Type {
		case pemKey:
			if key != nil {
				return nil, nil, errors.New("it has two private keys")
			}
			if key, err = parseKey(b.Bytes); err != nil {
				return nil, nil, err
			}
		case pemCert:
			c, err := x509.ParseCertificate(b.Bytes)
			if err != nil {
				return nil, nil, err
			}
			certs = append(certs, c)
		default:
			return nil, nil, fmt.Errorf("unknown block %q", truncate(b.Type))
		}
	}
}

func parseKey(der []byte) (crypto.Signer, error) {
	k, err := x509.ParsePKCS8PrivateKey(der)
	if err != nil {
		return nil, err
	}
	switch k := k.(type) {
	case *ecdsa.PrivateKey:
		return k, nil
	case ed25519.PrivateKey:
		return k, nil
	}
	return nil, fmt.Errorf("keys of type %T are not used here", k)
}

// keyMatchesCertificate says that a certificate is for a key.
func keyMatchesCertificate(key crypto.Signer, cert *x509.Certificate) bool {
	pub, ok := key.Public().(interface{ Equal(crypto.PublicKey) bool })
	return ok && pub.Equal(cert.PublicKey)
}

// readKeyAndChain reads a private file and checks that its halves belong together.
func readKeyAndChain(path string) (crypto.Signer, []*x509.Certificate, error) {
	data, err := readPrivateFile(path)
	if err != nil {
		return nil, nil, err
	}
	key, certs, err := decodePEM(data)
	switch {
	case err != nil:
		return nil, nil, fmt.Errorf("%s: %w", path, err)
	case key == nil || len(certs) == 0:
		return nil, nil, fmt.Errorf("%s: want a private key and a certificate", path)
	case !keyMatchesCertificate(key, certs[0]):
		return nil, nil, fmt.Errorf("%s: the certificate is not that of the key", path)
	}
	return key, certs, nil
}

// readPrivateFile reads a file that nobody else may read.
func readPrivateFile(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	// Stat the open file, not the path, which could be swapped in between.
	st, err := f.Stat()
	if err != nil {
		return nil, err
	}
	if perm := st.Mode().Perm(); !st.Mode().IsRegular() || perm&0o077 != 0 {
		return nil, fmt.Errorf("%s holds a private key and others may read it (mode %v): chmod 600 it, or make a new key if it may have leaked", path, st.Mode())
	}
	return readAll(f, path)
}

func readAll(f *os.File, path string) ([]byte, error) {
	b, err := io.ReadAll(io.LimitReader(f, maxFileSize+1))
	if err == nil && len(b) > maxFileSize {
		err = fmt.Errorf("%s: larger than %d bytes", path, maxFileSize)
	}
	return b, err
}

// writeFile replaces a file durably. Its mode is perm whatever the umask is, since certificates must be
// world-readable.
func writeFile(path string, data []byte, perm os.FileMode) error {
	f, err := atomicfile.Create(path, perm)
	if err != nil {
		return err
	}
	defer f.Discard()
	if _, err = f.Write(data); err == nil {
		err = f.Chmod(perm)
	}
	if err != nil {
		return err
	}
	return f.Commit()
}

// makePrivateDir makes a directory for private files; one that is there is closed to
// others.
func makePrivateDir(dir string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	return os.Chmod(dir, 0o700)
}
