// SPDX-License-Identifier: Apache-2.0

package pki

import (
	"bytes"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

func newCA(t *testing.T, cluster string) *CA {
	t.Helper()
	ca, err := CreateCA(filepath.Join(t.TempDir(), "tls"), cluster)
	if err != nil {
		t.Fatal(err)
	}
	return ca
}

// issue makes an identity in a directory of its own.
func issue(t *testing.T, ca *CA, id Identity, ttl time.Duration) *Dir {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "tls")
	if _, err := ca.Issue(dir, id, ttl); err != nil {
		t.Fatal(err)
	}
	d, err := OpenDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	return d
}

func csr(t *testing.T) []byte {
	t.Helper()
	key, err := NewKey()
	if err != nil {
		t.Fatal(err)
	}
	der, err := NewRequest(key)
	if err != nil {
		t.Fatal(err)
	}
	return der
}

func TestIdentityInCertificate(t *testing.T) {
	t.Parallel()
	ca := newCA(t, "abc")
	before := time.Now().Truncate(time.Second)
	cert, err := ca.Sign(csr(t), Identity{Role: Worker, Name: "gpu-1.lab", Pool: "a100"}, 0)
	if err != nil {
		t.Fatal(err)
	}
	if got, want := cert.URIs[0].String(), "spiffe://abc/worker/gpu-1.lab?pool=a100"; got != want {
		t.Errorf("URI %q, want %q", got, want)
	}
	id, err := FromCertificate(cert)
	if err != nil {
		t.Fatal(err)
	}
	if id.Issued.Before(before) || id.Issued.After(time.Now()) {
		t.Errorf("issued %v, made after %v", id.Issued, before)
	}
	if cert.NotBefore.After(before.Add(-Backdate + time.Second)) {
		t.Errorf("it begins at %v: a machine whose clock is behind would refuse it", cert.NotBefore)
	}
	if got := id.NotAfter.Sub(id.Issued); got != MachineTTL {
		t.Errorf("it lives %v, want %v", got, MachineTTL)
	}
	want := Identity{Cluster: "abc", Role: Worker, Name: "gpu-1.lab", Pool: "a100", Serial: FormatSerial(cert.SerialNumber), Issued: id.Issued, NotAfter: id.NotAfter}
	if diff := cmp.Diff(want, id); diff != "" {
		t.Error(diff)
	}
	if len(id.Serial) != 32 {
		t.Errorf("serial %q", id.Serial)
	}
}

func TestRefusedIdentities(t *testing.T) {
	t.Parallel()
	ca := newCA(t, "abc")
	for _, tt := range []struct{ name, role, host, pool, want string }{
		{"no role", "", "x", "", "role"},
		{"unknown role", "root", "x", "", "role"},
		{"no name", "admin", "", "", "name"},
		{"path in the name", "admin", "a/b", "", "name"},
		{"dots", "admin", "..", "", "name"},
		{"newline", "admin", "a\nb", "", "name"},
		{"long", "admin", strings.Repeat("a", 129), "", "name"},
		{"pool of a person", "admin", "a", "p", "only workers"},
		{"pool", "worker", "a", "p q", "pool"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			_, err := ca.Sign(csr(t), Identity{Role: Role(tt.role), Name: tt.host, Pool: tt.pool}, time.Hour)
			if err == nil || !strings.Contains(err.Error(), tt.want) {
				t.Errorf("error %v, want one about %q", err, tt.want)
			}
		})
	}
}

func TestRequestDecidesNothing(t *testing.T) {
	t.Parallel()
	ca := newCA(t, "abc")
	key, err := NewKey()
	if err != nil {
		t.Fatal(err)
	}
	admin, _ := url.Parse("spiffe://abc/admin/eve")
	der, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{URIs: []*url.URL{admin}, DNSNames: []string{"example.com"}}, key)
	if err != nil {
		t.Fatal(err)
	}
	cert, err := ca.Sign(der, Identity{Role: Worker, Name: "w"}, time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	if id, err := FromCertificate(cert); err != nil || id.String() != "worker/w" || len(cert.DNSNames) > 0 || cert.IsCA {
		t.Errorf("the certificate is for %s with %v: %v", id, cert.DNSNames, err)
	}
}

func TestRefusedRequests(t *testing.T) {
	t.Parallel()
	ca := newCA(t, "abc")
	big, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	rsaCSR, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, big)
	if err != nil {
		t.Fatal(err)
	}
	forged := csr(t)
	forged[len(forged)-1] ^= 1
	for name, der := range map[string][]byte{
		"empty": nil, "rubbish": []byte("hello"), "too large": make([]byte, maxRequestSize+1), "RSA": rsaCSR, "forged": forged,
	} {
		if _, err := ca.Sign(der, Identity{Role: Worker, Name: "w"}, 0); !errors.Is(err, ErrRequest) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestParseURI(t *testing.T) {
	t.Parallel()
	for _, text := range []string{
		"https://abc/admin/x", "spiffe://abc/admin", "spiffe://abc/admin/x/y", "spiffe:///admin/x", "spiffe://abc/admin/x?pool=p",
		"spiffe://abc/worker/x?pool=p&pool=q", "spiffe://abc/worker/x?pool=p&x=y", "spiffe://abc/worker/x?", "spiffe://u@abc/worker/x",
		"spiffe://abc/worker/x#f", "spiffe://abc:80/worker/x", "spiffe://abc/worker/%78", "spiffe:abc",
	} {
		u, err := url.Parse(text)
		if err != nil {
			t.Fatal(err)
		}
		if id, err := ParseURI(u); err == nil {
			t.Errorf("%s was taken for %+v", text, id)
		}
	}
}

func TestAuthorityOnDisk(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "tls")
	if _, err := LoadCA(dir); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("no authority: %v", err)
	}
	ca, err := CreateCA(dir, "abc")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := CreateCA(dir, "abc"); !errors.Is(err, ErrExists) {
		t.Errorf("a second one: %v", err)
	}
	st, err := os.Stat(filepath.Join(dir, authorityFile))
	if err != nil || st.Mode().Perm() != 0o600 {
		t.Errorf("mode %v, %v", st.Mode(), err)
	}
	if st, _ := os.Stat(dir); st.Mode().Perm() != 0o700 {
		t.Errorf("mode of the directory %v", st.Mode())
	}
	exported, err := ca.Export()
	if err != nil {
		t.Fatal(err)
	}
	other := filepath.Join(t.TempDir(), "tls")
	for range 2 { // a repeated join
		got, err := ImportCA(other, exported)
		if err != nil || got.Fingerprint() != ca.Fingerprint() || got.Cluster() != "abc" {
			t.Fatalf("import: %v", err)
		}
		one, err1 := ca.DeriveKey("a")
		same, err2 := got.DeriveKey("a")
		another, err3 := got.DeriveKey("b")
		if err := errors.Join(err1, err2, err3); err != nil || len(one) != 32 || !bytes.Equal(one, same) || bytes.Equal(one, another) {
			t.Errorf("derived keys: %x, %x, %x, %v", one, same, another, err)
		}
	}
	if _, err := ImportCA(dir, []byte("x")); err == nil {
		t.Error("rubbish was imported")
	}
	if b, _ := newCA(t, "abc").Export(); b != nil {
		if _, err := ImportCA(other, b); !errors.Is(err, ErrExists) {
			t.Errorf("another authority was put in place of the first: %v", err)
		}
	}
	if err := os.Chmod(filepath.Join(dir, authorityFile), 0o640); err != nil {
		t.Fatal(err)
	}
	if _, err := LoadCA(dir); err == nil || !strings.Contains(err.Error(), "others may read it") {
		t.Errorf("a key that others may read: %v", err)
	}
}

func TestDirReloads(t *testing.T) {
	t.Parallel()
	ca := newCA(t, "abc")
	d := issue(t, ca, Identity{Role: Worker, Name: "w"}, time.Hour)
	now := time.Now()
	d.now = func() time.Time { return now }
	first, err := d.Current()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := ca.Issue(d.Path(), Identity{Role: Worker, Name: "w"}, 2*time.Hour); err != nil {
		t.Fatal(err)
	}
	// The time of modification may be the same on a coarse file system.
	if err := os.Chtimes(filepath.Join(d.Path(), identityFile), now, now.Add(time.Minute)); err != nil {
		t.Fatal(err)
	}
	if c, err := d.Current(); err != nil || c != first {
		t.Errorf("within a second the files are not looked at: %v", err)
	}
	now = now.Add(reloadInterval)
	second, err := d.Current()
	if err != nil || second.Identity.Serial == first.Identity.Serial {
		t.Fatalf("the new certificate is not used: %v", err)
	}
	// Damaged files: the old one for as long as it lives.
	if err := os.WriteFile(filepath.Join(d.Path(), identityFile), []byte("x"), 0o600); err != nil {
		t.Fatal(err)
	}
	now = now.Add(reloadInterval)
	if c, err := d.Current(); err != nil || c != second {
		t.Errorf("damaged: %v", err)
	}
	now = second.Identity.NotAfter
	if _, err := d.Current(); err == nil {
		t.Error("an identity that has ended is given out although its files are damaged")
	}
}

func TestForeignCertificateIsNotWritten(t *testing.T) {
	t.Parallel()
	ours, other := newCA(t, "abc"), newCA(t, "abc")
	key, err := NewKey()
	if err != nil {
		t.Fatal(err)
	}
	cert, err := other.sign(key.Public(), Identity{Role: Worker, Name: "w"}, 0)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	if err := Write(dir, key, []*x509.Certificate{cert}, []*x509.Certificate{ours.cert}); err == nil {
		t.Error("a certificate that the trusted authority has not signed was stored")
	}
	if ok, err := Exists(dir); ok || err != nil {
		t.Errorf("something was stored: %v", err)
	}
}

func TestUnverifiedStateIsNobody(t *testing.T) {
	t.Parallel()
	ca := newCA(t, "abc")
	cert, err := ca.Sign(csr(t), Identity{Role: Admin, Name: "a"}, 0)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := FromState(tls.ConnectionState{}); !errors.Is(err, ErrNoCertificate) {
		t.Errorf("no certificate: %v", err)
	}
	if id, err := FromState(tls.ConnectionState{PeerCertificates: []*x509.Certificate{cert}}); err == nil {
		t.Errorf("an unverified certificate is %s", id)
	}
}
