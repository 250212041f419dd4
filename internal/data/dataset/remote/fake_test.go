// SPDX-License-Identifier: Apache-2.0

package remote

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	smithyhttp "github.com/aws/smithy-go/transport/http"
	"github.com/google/go-cmp/cmp"
)

// fake is a server for what the gateway does not do.
type fake struct {
	url string

	mu       sync.Mutex
	requests []*http.Request
}

// digits is the object that serveDigits has under any name.
var digits = Object{URL: "s3://data/digits", ETag: "tag", Size: 10}

func serveDigits(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("ETag", `"tag"`)
	http.ServeContent(w, r, "", time.Time{}, strings.NewReader("0123456789"))
}

// startFake starts a server and points the AWS environment at it. A nil handler is serveDigits.
func startFake(t *testing.T, handler http.HandlerFunc) *fake {
	t.Helper()
	if handler == nil {
		handler = serveDigits
	}
	f := &fake{}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		f.mu.Lock()
		f.requests = append(f.requests, r)
		f.mu.Unlock()
		handler(w, r)
	}))
	t.Cleanup(server.Close)
	f.url = server.URL
	for name, value := range map[string]string{
		"AWS_ENDPOINT_URL": f.url, "AWS_ENDPOINT_URL_S3": f.url, "AWS_REGION": "", "AWS_DEFAULT_REGION": "", "AWS_PROFILE": "",
		"AWS_ACCESS_KEY_ID": "own", "AWS_SECRET_ACCESS_KEY": "made up", "AWS_SESSION_TOKEN": "",
		"AWS_CONFIG_FILE": os.DevNull, "AWS_SHARED_CREDENTIALS_FILE": os.DevNull, "AWS_EC2_METADATA_DISABLED": "true",
		"AWS_CA_BUNDLE": "", "REQUESTS_CA_BUNDLE": "", "AWS_REQUEST_PAYER": "",
		"AWS_TEST": t.Name(), // the port may have been that of an earlier test, whose client is kept
	} {
		t.Setenv(name, value)
	}
	return f
}

// seen returns "KEY REGION" of each request, or "unsigned".
func (f *fake) seen() (signers []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, r := range f.requests {
		signer := "unsigned"
		if _, scope, ok := strings.Cut(r.Header.Get("Authorization"), "Credential="); ok {
			parts := strings.Split(scope, "/")
			signer = parts[0] + " " + parts[2]
		}
		signers = append(signers, signer)
	}
	return signers
}

func wantDigits(ctx context.Context, t *testing.T, f *fake, signers ...string) {
	t.Helper()
	var got strings.Builder
	if err := Download(ctx, digits, &got); err != nil || got.String() != "0123456789" {
		t.Errorf("got %q, %v", got.String(), err)
	}
	if diff := cmp.Diff(signers, f.seen()); diff != "" {
		t.Error(diff)
	}
}

func TestPublicBucket(t *testing.T) {
	f := startFake(t, nil)
	t.Setenv("AWS_ACCESS_KEY_ID", "")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "")
	wantDigits(t.Context(), t, f, "unsigned")
}

func TestProfile(t *testing.T) {
	f := startFake(t, nil)
	file := filepath.Join(t.TempDir(), "config")
	if err := os.WriteFile(file, []byte("[profile lab]\nregion = eu-north-1\naws_access_key_id = lab\naws_secret_access_key = made up\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("AWS_ACCESS_KEY_ID", "")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "")
	t.Setenv("AWS_CONFIG_FILE", file)
	t.Setenv("AWS_PROFILE", "lab")
	wantDigits(t.Context(), t, f, "lab eu-north-1")
	t.Setenv("AWS_PROFILE", "labs")
	wantError(t, Download(t.Context(), digits, io.Discard), "read the AWS configuration", "labs")
}

func TestBucketInAnotherRegion(t *testing.T) {
	f := startFake(t, func(w http.ResponseWriter, r *http.Request) {
		if !strings.Contains(r.Header.Get("Authorization"), "/eu-west-1/") {
			w.Header().Set("X-Amz-Bucket-Region", "eu-west-1")
			w.WriteHeader(http.StatusMovedPermanently)
			return
		}
		serveDigits(w, r)
	})
	wantDigits(t.Context(), t, f, "own us-east-1", "own eu-west-1")
	wantDigits(t.Context(), t, f, "own us-east-1", "own eu-west-1", "own eu-west-1")
}

// TestEndpointOfAJob: it never gets a request with the worker's signature.
func TestEndpointOfAJob(t *testing.T) {
	for given, want := range map[string]string{`"accessKeyId": "theirs", "secretAccessKey": "x",`: "theirs us-east-1", `"accessKeyId": "theirs",`: "unsigned", "": "unsigned"} {
		theirs, own := startFake(t, nil), startFake(t, nil)
		c := NewClient(func(context.Context) (string, error) {
			return fmt.Sprintf(`{%s "endpoint": %q}`, given, theirs.url), nil
		}, nil)
		wantDigits(WithClient(t.Context(), c), t, theirs, want)
		if got := own.seen(); got != nil {
			t.Errorf("the worker's server got %v", got)
		}
	}
}

// TestOnlyTheListedVersion: also from a server that ignores conditions and ranges.
func TestOnlyTheListedVersion(t *testing.T) {
	f := startFake(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("ETag", `"tag"`)
		_, _ = io.WriteString(w, "0123456789")
	})
	var got strings.Builder
	for _, tag := range []string{"", "*", `a","tag`} {
		wantError(t, Download(t.Context(), Object{URL: digits.URL, ETag: tag, Size: 10}, &got), "is not the ETag")
	}
	if f.seen() != nil {
		t.Error("a request was made without an ETag")
	}
	if err := Download(t.Context(), Object{URL: digits.URL, ETag: "old", Size: 10}, &got); !errors.Is(err, ErrChanged) {
		t.Errorf("another ETag: %v", err)
	}
	wantError(t, Download(t.Context(), Object{URL: digits.URL, ETag: "tag", Size: 4}, &got), "sends 10 bytes instead of 4")
	wantError(t, copyRange(t.Context(), OwnClient(), digits, 2, 5, &got), "does not send parts")
	if got.Len() > 0 {
		t.Errorf("%q was written", got.String())
	}
}

func TestAnswerWithoutLength(t *testing.T) {
	startFake(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("ETag", `W/"tag"`)
		_ = http.NewResponseController(w).Flush()
		_, _ = io.WriteString(w, "0123456789")
	})
	downloadDigits(t, 1)
	wantError(t, Download(t.Context(), Object{URL: digits.URL, ETag: "tag", Size: 4}, io.Discard), ErrSize.Error())
}

// TestRefusedObject: it is the object's fault only while another one can be read.
func TestRefusedObject(t *testing.T) {
	var revoked atomic.Bool
	startFake(t, func(w http.ResponseWriter, r *http.Request) {
		switch {
		case revoked.Load() || r.URL.Path == "/data/private":
			http.Error(w, "<Error><Code>AccessDenied</Code></Error>", http.StatusForbidden)
		case r.URL.Path == "/data/encrypted":
			http.Error(w, "<Error><Code>KMS.DisabledException</Code></Error>", http.StatusBadRequest)
		default:
			serveDigits(w, r)
		}
	})
	wantRefused := func(when string, want bool) {
		t.Helper()
		for _, key := range []string{"private", "encrypted"} {
			if err := Download(t.Context(), Object{URL: "s3://data/" + key, ETag: "tag", Size: 10}, io.Discard); err == nil || errors.Is(err, ErrRefused) != want {
				t.Errorf("%s %s: %v", key, when, err)
			}
		}
	}
	wantRefused("at first", false)
	downloadDigits(t, 1)
	wantRefused("after another", true)
	revoked.Store(true)
	wantRefused("without any rights", false)
}

func TestDownloadResumes(t *testing.T) {
	f := startFake(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Range") == "bytes=4-9" {
			serveDigits(w, r)
			return
		}
		w.Header().Set("ETag", `"tag"`)
		w.Header().Set("Content-Length", "10")
		_, _ = io.WriteString(w, "0123")
	})
	wantDigits(t.Context(), t, f, "own us-east-1", "own us-east-1")
}

func TestListPages(t *testing.T) {
	startFake(t, func(w http.ResponseWriter, r *http.Request) {
		keys, more := []string{"d/z+1%2B", "d/sub/", "d/sub_%24folder%24"}, "<IsTruncated>true</IsTruncated><NextContinuationToken>2</NextContinuationToken>"
		if r.URL.Query().Get("continuation-token") == "2" {
			keys, more = []string{"d/../up", "d/line%0Aend"}, ""
		}
		for i, key := range keys {
			keys[i] = "<Contents><Key>" + key + `</Key><ETag>"tag"</ETag><Size>0</Size></Contents>`
		}
		_, _ = io.WriteString(w, "<ListBucketResult><EncodingType>url</EncodingType>"+more+strings.Join(keys, "")+"</ListBucketResult>")
	})
	for pattern, want := range map[string][]string{"d/**": {"d/line\nend", "d/z 1+"}, "d/../*": {"d/../up"}} {
		objects, err := List(t.Context(), "s3://data/"+pattern)
		if err != nil || !slices.EqualFunc(objects, want, func(o Object, key string) bool { return o.Key == key }) {
			t.Errorf("%s: %v, %v; want %q", pattern, objects, err, want)
		}
	}
}

func TestKeyWithWildcardNeedsNoListing(t *testing.T) {
	startFake(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/data/why?.csv" {
			serveDigits(w, r)
			return
		}
		http.Error(w, "<Error><Code>AccessDenied</Code></Error>", http.StatusForbidden)
	})
	if got, err := List(t.Context(), "s3://data/why?.csv"); err != nil || len(got) != 1 || got[0].Key != "why?.csv" {
		t.Errorf("got %v, %v", got, err)
	}
	_, err := List(t.Context(), "s3://data/*.csv")
	wantError(t, err, "list s3://data/", "AccessDenied")
}

// TestServerFaultOfOneObject leaves out the SDK's retries, which take seconds.
func TestServerFaultOfOneObject(t *testing.T) {
	startFake(t, nil)
	downloadDigits(t, 1)
	for status, want := range map[int]error{http.StatusInternalServerError: ErrServerFault, http.StatusServiceUnavailable: nil} {
		err := &smithyhttp.ResponseError{Response: &smithyhttp.Response{Response: &http.Response{StatusCode: status}}, Err: io.EOF}
		if got := OwnClient().failsAlone(t.Context(), err, "data", "broken"); !errors.Is(got, want) {
			t.Errorf("status %d: %v, want %v", status, got, want)
		}
	}
}

// TestRenewedCredentialsFile: the request that finds the old key expired is made again with the new one.
func TestRenewedCredentialsFile(t *testing.T) {
	var valid atomic.Value
	f := startFake(t, func(w http.ResponseWriter, r *http.Request) {
		if !strings.Contains(r.Header.Get("Authorization"), "="+valid.Load().(string)+"/") {
			http.Error(w, "<Error><Code>ExpiredToken</Code></Error>", http.StatusBadRequest)
			return
		}
		serveDigits(w, r)
	})
	file := filepath.Join(t.TempDir(), "credentials")
	t.Setenv("AWS_ACCESS_KEY_ID", "")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "")
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", file)
	for _, key := range []string{"old", "new"} {
		valid.Store(key)
		if err := os.WriteFile(file, []byte("[default]\naws_access_key_id = "+key+"\naws_secret_access_key = made up\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		downloadDigits(t, 1)
	}
	if diff := cmp.Diff([]string{"old us-east-1", "old us-east-1", "old us-east-1", "new us-east-1"}, f.seen()); diff != "" {
		t.Error(diff)
	}
	valid.Store("none")
	wantError(t, Download(t.Context(), digits, io.Discard), "the access key new was used")
}
