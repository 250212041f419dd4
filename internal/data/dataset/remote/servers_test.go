// SPDX-License-Identifier: Apache-2.0

package remote

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/volley-batch/volley/internal/data/objstore/s3test"
)

// writeListing answers with keys as they are, whatever encoding the request has asked for.
func writeListing(w io.Writer, keys ...string) {
	fmt.Fprint(w, "<ListBucketResult>")
	for _, key := range keys {
		fmt.Fprintf(w, `<Contents><Key>%s</Key><ETag>"tag"</ETag><Size>10</Size></Contents>`, key)
	}
	fmt.Fprint(w, "</ListBucketResult>")
}

// wantReadable lists a pattern, compares the keys, and downloads the objects.
func wantReadable(t *testing.T, pattern string, want ...string) {
	t.Helper()
	objects, err := List(t.Context(), pattern)
	if err != nil {
		t.Fatal(err)
	}
	var keys []string
	for _, o := range objects {
		keys = append(keys, o.Key)
		var got strings.Builder
		if err := Download(t.Context(), o, &got); err != nil || got.String() != "0123456789" {
			t.Errorf("%s: got %q, %v", o.URL, got.String(), err)
		}
	}
	if diff := cmp.Diff(want, keys); diff != "" {
		t.Errorf("%s (-want +got):\n%s", pattern, diff)
	}
}

// TestWebIdentity: the server of AWS_ENDPOINT_URL_S3 gets no request for credentials.
func TestWebIdentity(t *testing.T) {
	f := startFake(t, nil)
	tokens := s3test.UseWebIdentity(t)
	wantDigits(t.Context(), t, f, s3test.RoleKey+" us-east-1")
	if diff := cmp.Diff([]string{s3test.WebIdentityToken}, tokens()); diff != "" {
		t.Errorf("requests to STS (-want +got):\n%s", diff)
	}
}

func TestServerIgnoresEncoding(t *testing.T) {
	keys := []string{"100%", "a b", "a%20b", "a+b"}
	startFake(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Has("list-type") {
			writeListing(w, keys...)
			return
		}
		serveDigits(w, r)
	})
	wantReadable(t, "s3://data/*", keys...)
}

// TestGoogleFrontEnd has a server that changes Accept-Encoding before it checks the signature, and knows no x-id.
func TestGoogleFrontEnd(t *testing.T) {
	startFake(t, func(w http.ResponseWriter, r *http.Request) {
		switch {
		case strings.Contains(r.Header.Get("Authorization"), "accept-encoding"):
			t.Errorf("%s: Accept-Encoding is signed", r.URL) // even if another try would succeed
			http.Error(w, "<Error><Code>SignatureDoesNotMatch</Code></Error>", http.StatusForbidden)
		case r.URL.Query().Has("x-id"):
			http.Error(w, "<Error><Code>InvalidArgument</Code></Error>", http.StatusBadRequest)
		case r.Header.Get("Accept-Encoding") != "identity":
			t.Errorf("Accept-Encoding is %q", r.Header.Get("Accept-Encoding"))
		case r.URL.Query().Has("list-type"):
			writeListing(w, "a")
		default:
			serveDigits(w, r)
		}
	})
	wantReadable(t, "s3://data/*", "a")
	wantReadable(t, "s3://data/a", "a")
}

// TestDirectoryBucket has a server that wants a session, lists only whole folders, and does so in no order.
func TestDirectoryBucket(t *testing.T) {
	startFake(t, func(w http.ResponseWriter, r *http.Request) {
		switch query := r.URL.Query(); {
		case query.Has("session"):
			fmt.Fprint(w, `<CreateSessionResult><Credentials><AccessKeyId>session</AccessKeyId><SecretAccessKey>made up</SecretAccessKey>
				<SessionToken>token</SessionToken><Expiration>2200-01-01T00:00:00Z</Expiration></Credentials></CreateSessionResult>`)
		case r.Header.Get("X-Amz-S3session-Token") != "token":
			http.Error(w, "<Error><Code>AccessDenied</Code></Error>", http.StatusForbidden)
		case !query.Has("list-type"):
			serveDigits(w, r)
		case query.Get("prefix") == "d/", query.Get("prefix") == "":
			writeListing(w, "d/img-2", "d/notes", "d/img-1")
		default:
			http.Error(w, "<Error><Code>InvalidRequest</Code></Error>", http.StatusBadRequest)
		}
	})
	const bucket = "s3://data--use1-az4--x-s3/"
	wantReadable(t, bucket+"d/img-*", "d/img-1", "d/img-2")
	wantReadable(t, bucket+"d*/notes", "d/notes")
	_, err := List(t.Context(), bucket+"d/x*")
	wantError(t, err, `no key that begins with "d/x"`)
}
