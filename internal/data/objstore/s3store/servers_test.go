// SPDX-License-Identifier: Apache-2.0

package s3store

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/volley-batch/volley/internal/data/objstore"
	"github.com/volley-batch/volley/internal/data/objstore/s3test"
)

// TestWebIdentityWithEndpoint: the token goes to STS, and the endpoint gets S3's requests alone.
func TestWebIdentityWithEndpoint(t *testing.T) {
	tokens := s3test.UseWebIdentity(t)
	requests := make(chan string, 100)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, scope, _ := strings.Cut(r.Header.Get("Authorization"), "Credential=")
		key, _, _ := strings.Cut(scope, "/")
		requests <- r.Method + " " + r.URL.RequestURI() + " by " + key
		w.Header().Set("ETag", `"tag"`)
	}))
	defer server.Close()
	// endpoint= wins over the environment.
	t.Setenv("AWS_ENDPOINT_URL_S3", os.Getenv("AWS_ENDPOINT_URL_STS"))
	c, err := ParseURL("s3://bucket?endpoint=" + server.URL)
	if err != nil {
		t.Fatal(err)
	}
	s, err := Open(t.Context(), c)
	if err == nil {
		_, err = s.Put(t.Context(), "a", strings.NewReader("x"), objstore.Condition{})
	}
	if err != nil {
		t.Error(err)
	}
	var got []string
	for len(requests) > 0 {
		got = append(got, <-requests)
	}
	if d := cmp.Diff([]string{"PUT /bucket/a by " + s3test.RoleKey}, got); d != "" {
		t.Errorf("requests to the endpoint (-want +got):\n%s", d)
	}
	if d := cmp.Diff([]string{s3test.WebIdentityToken}, tokens()); d != "" {
		t.Errorf("requests to STS (-want +got):\n%s", d)
	}
}

func TestUnusableAsStore(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ bucket, endpoint, want string }{
		{"fast--usw2-az1--x-s3", "", "directory bucket"},
		{"point--usw2-az1--xa-s3", "", "directory bucket"},
		{"bucket", "https://storage.googleapis.com", "Google Cloud Storage lacks"},
		{"bucket", "https://Storage.europe-west3.rep.GoogleAPIs.com.:443/", "Google Cloud Storage lacks"},
		{"a--x-s3-copy", "", ""},
		{"bucket", "https://googleapis.com.example.org/storage.googleapis.com", ""},
	} {
		err := checkUsableAsStore(tt.bucket, tt.endpoint)
		if tt.want == "" && err != nil || tt.want != "" && (!errors.Is(err, objstore.ErrUnsupported) || !strings.Contains(err.Error(), tt.want)) {
			t.Errorf("%s at %q: %v, want %q", tt.bucket, tt.endpoint, err, tt.want)
		}
	}
}

// TestOpenNamesTheUnusable: also if the environment has the endpoint, and before a region or credentials
// are missed. Open sends no request.
func TestOpenNamesTheUnusable(t *testing.T) {
	for _, name := range []string{"AWS_ACCESS_KEY_ID", "AWS_PROFILE", "AWS_REGION", "AWS_DEFAULT_REGION", "AWS_CONTAINER_CREDENTIALS_FULL_URI", "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", "AWS_WEB_IDENTITY_TOKEN_FILE"} {
		t.Setenv(name, "")
	}
	t.Setenv("AWS_CONFIG_FILE", filepath.Join(t.TempDir(), "none"))
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", os.DevNull)
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	t.Setenv("AWS_ENDPOINT_URL_S3", "https://storage.googleapis.com")
	for bucket, want := range map[string]string{"bucket": "Google Cloud Storage", "fast--usw2-az1--x-s3": "directory bucket"} {
		if _, err := Open(t.Context(), Config{Bucket: bucket}); !objstore.Permanent(err) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", bucket, err, want)
		}
	}
}

// TestListAmongForeignKeys: others' objects neither break a listing nor appear in it under another name.
func TestListAmongForeignKeys(t *testing.T) {
	t.Parallel()
	ours := []string{"a/n=1", "b"}
	foreign := []string{"100%", "a%2Fb", "a+b", "a b", "%62%62"}
	for name, encodes := range map[string]bool{"encodes": true, "ignores the request to encode": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := fake(t, func(http.Handler) http.Handler {
				return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					keys, write := slices.Concat(foreign, ours), func(key string) string { return key }
					fmt.Fprint(w, "<ListBucketResult>")
					if encodes {
						keys = append(keys, "control\x01")
						if r.URL.Query().Get("encoding-type") == "url" {
							write = url.QueryEscape
							fmt.Fprint(w, "<EncodingType>url</EncodingType>")
						}
					}
					for _, key := range keys {
						fmt.Fprintf(w, "<Contents><Key>%s</Key></Contents>", write("some/prefix/"+key))
					}
					fmt.Fprint(w, "</ListBucketResult>")
				})
			})
			var got []string
			for o, err := range s.List(t.Context(), "") {
				if err != nil {
					t.Fatal(err)
				}
				got = append(got, o.Key)
			}
			if d := cmp.Diff(ours, got); d != "" {
				t.Errorf("(-want +got):\n%s", d)
			}
		})
	}
}

// TestListWithEmptyAnswer: an empty page would hide checkpoints, and the SDK takes it for the last one.
func TestListWithEmptyAnswer(t *testing.T) {
	t.Parallel()
	var answered atomic.Bool
	s := fake(t, func(http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			if answered.Swap(true) {
				fmt.Fprint(w, "<ListBucketResult><Contents><Key>some/prefix/a</Key></Contents></ListBucketResult>")
			}
		})
	})
	var got []string
	for o, err := range s.List(t.Context(), "") {
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, o.Key)
	}
	if !slices.Equal(got, []string{"a"}) {
		t.Errorf("the keys are %q", got)
	}
}
