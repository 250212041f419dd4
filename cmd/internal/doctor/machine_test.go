// SPDX-License-Identifier: Apache-2.0

package doctor

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/text/finding"
)

func TestMachineIsLookedAtWhole(t *testing.T) {
	t.Parallel()
	r := Machine()
	seen := map[string]bool{}
	for _, f := range r {
		seen[f.Check] = true
		if f.Detail == "" || (f.Remedy == "") != (f.Level == OK) {
			t.Errorf("%+v", f)
		}
	}
	for _, check := range []string{"open files", "kernel", "gpu"} {
		if !seen[check] {
			t.Errorf("nothing about %s: %v", check, r)
		}
	}
}

func TestCertificates(t *testing.T) {
	t.Parallel()
	now := time.Now()
	for name, tt := range map[string]struct {
		from, to time.Time
		level    Level
		detail   string
	}{
		"fresh":   {now.Add(-time.Hour), now.Add(23 * time.Hour), OK, "is valid for 22h"},
		"overdue": {now.Add(-20 * time.Hour), now.Add(4 * time.Hour), Warn, "expires in"},
		"expired": {now.Add(-25 * time.Hour), now.Add(-time.Hour), Fail, "has expired"},
		"to come": {now.Add(time.Hour), now.Add(25 * time.Hour), Fail, "is not valid until"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
			if err != nil {
				t.Fatal(err)
			}
			c := &x509.Certificate{SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "w1"}, NotBefore: tt.from, NotAfter: tt.to}
			der, err := x509.CreateCertificate(rand.Reader, c, c, key.Public(), key)
			if err != nil {
				t.Fatal(err)
			}
			path := filepath.Join(t.TempDir(), "identity.pem")
			if err := os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), 0o600); err != nil {
				t.Fatal(err)
			}
			var r Report
			checkCertificates(&r, path)
			expect(t, r, tt.level, "certificate", tt.detail)
			if tt.level == Warn {
				wantKind(t, r, finding.CertificateExpiring)
			}
		})
	}
	path := filepath.Join(t.TempDir(), "identity.pem")
	if err := os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: []byte("no")}), 0o600); err != nil {
		t.Fatal(err)
	}
	var r Report
	checkCertificates(&r, path)
	expect(t, r, Fail, "certificate", "unreadable")
}
