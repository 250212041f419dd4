// SPDX-License-Identifier: Apache-2.0

package s3store

import (
	"encoding/pem"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/volley-batch/volley/internal/data/objstore"
)

func TestParseURL(t *testing.T) {
	t.Parallel()
	good := map[string]Config{
		"s3://bucket":                                           {Bucket: "bucket"},
		"s3://bucket/":                                          {Bucket: "bucket"},
		"s3://my.bucket/a/b/?region=eu-1":                       {Bucket: "my.bucket", Prefix: "a/b", Region: "eu-1"},
		"s3://bucket?path_style=true":                           {Bucket: "bucket", AddressingStyle: "path"},
		"s3://bucket?endpoint=http://h:9/x":                     {Bucket: "bucket", Endpoint: "http://h:9/x"},
		"s3://bucket?endpoint=https%3A%2F%2Fh&path_style=false": {Bucket: "bucket", Endpoint: "https://h", AddressingStyle: "virtual"},
	}
	for text, want := range good {
		got, err := ParseURL(text)
		if err != nil {
			t.Errorf("%s: %v", text, err)
		}
		if d := cmp.Diff(want, got); d != "" {
			t.Errorf("%s (-want +got):\n%s", text, d)
		}
	}
	bad := [][2]string{
		{"", "begins with s3://"},
		{"bucket/prefix", "begins with s3://"},
		{"https://bucket.s3.amazonaws.com", "begins with s3://"},
		{"s3://", "not a valid bucket name"},
		{"s3://Bucket", "not a valid bucket name"},
		{"s3:///prefix", "not a valid bucket name"},
		{"s3://key:hunter2@bucket", "no user or password"},
		{"s3://key:hunter2@buc ket", "the URL of a bucket"},
		{"s3://bucket/a/../b", "has the element"},
		{"s3://bucket/a%20b", "character"},
		{"s3://bucket?regoin=x", `"regoin"`},
		{"s3://bucket?region=x&region=y", "region twice"},
		{"s3://bucket?endpoint=host:9000", "not a server URL"},
		{"s3://bucket?endpoint=http://k:hunter2@h", "not a server URL"},
		{"s3://bucket?path_style=perhaps", `"perhaps"`},
		{"s3://bucket?region=%zz", "query"},
	}
	for _, tt := range bad {
		text, want := tt[0], tt[1]
		_, err := ParseURL(text)
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: %v, want %q", text, err, want)
		}
	}
}

// TestEnvironment is not parallel to others: it changes where credentials come from.
func TestEnvironment(t *testing.T) {
	home := t.TempDir()
	t.Setenv("HOME", home)
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	for _, name := range []string{"AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_PROFILE", "AWS_REGION", "AWS_DEFAULT_REGION", "AWS_CONTAINER_CREDENTIALS_FULL_URI", "AWS_WEB_IDENTITY_TOKEN_FILE"} {
		t.Setenv(name, "")
	}
	if _, err := Open(t.Context(), Config{Bucket: "bucket", Region: "eu-1"}); !errors.Is(err, objstore.ErrDenied) {
		t.Errorf("without credentials: %v", err)
	}

	var asked http.Header
	var path string
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		asked, path = r.Header.Clone(), r.URL.Path
		w.Header().Set("ETag", `"tag"`)
	}))
	defer server.Close()
	authority := filepath.Join(home, "ca.pem")
	if err := os.WriteFile(authority, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("AWS_CA_BUNDLE", authority)
	t.Setenv("AWS_ACCESS_KEY_ID", "from-the-environment")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	t.Setenv("AWS_ENDPOINT_URL_S3", server.URL)
	s, err := Open(t.Context(), Config{Bucket: "bucket", Region: "eu-1"})
	if err != nil {
		t.Fatal(err)
	}
	obj, err := s.Put(t.Context(), "a", strings.NewReader("123456789"), objstore.Condition{})
	if err != nil || obj.Tag != `"tag"` {
		t.Fatalf("put: %+v, %v", obj, err)
	}
	if !strings.Contains(asked.Get("Authorization"), "Credential=from-the-environment/") {
		t.Error("it was signed with other credentials")
	}
	if path != "/bucket/a" {
		t.Errorf("the server was asked for %s", path)
	}
	// The check value of CRC-32C, in base 64; and TLS protects the body.
	got := []string{asked.Get("X-Amz-Checksum-Crc32c"), asked.Get("X-Amz-Content-Sha256")}
	if d := cmp.Diff([]string{"4waSgw==", "UNSIGNED-PAYLOAD"}, got); d != "" {
		t.Errorf("headers (-want +got):\n%s", d)
	}
}
