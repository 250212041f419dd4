// SPDX-License-Identifier: Apache-2.0

package remote

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	smithyhttp "github.com/aws/smithy-go/transport/http"
	"github.com/google/go-cmp/cmp"
)

func TestMain(m *testing.M) {
	directPause = time.Hour // so that none ends by itself on a busy machine
	m.Run()
}

func isDirect(r *http.Request) bool { return r.Header.Get("Amz-Sdk-Invocation-Id") == "" }

// senders has a letter for each request: d for a direct one, S for one of the SDK.
func (f *fake) senders() (letters string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, r := range f.requests {
		if isDirect(r) {
			letters += "d"
		} else {
			letters += "S"
		}
	}
	return letters
}

func downloadDigits(t *testing.T, times int) {
	t.Helper()
	for range times {
		var got strings.Builder
		if err := Download(t.Context(), digits, &got); err != nil || got.String() != "0123456789" {
			t.Fatalf("got %q, %v", got.String(), err)
		}
	}
}

// TestDirectRequestFails: the second request gets a bad answer, and three downloads succeed all the same.
func TestDirectRequestFails(t *testing.T) {
	status := func(code int) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(code) }
	}
	body := func(etag, length, text string) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("ETag", etag)
			w.Header().Set("Content-Length", length)
			_, _ = io.WriteString(w, text)
		}
	}
	for name, c := range map[string]struct {
		answer http.HandlerFunc
		want   string
	}{
		"busy":         {status(http.StatusServiceUnavailable), "SdSS"},
		"denied":       {status(http.StatusForbidden), "SdSS"},
		"moved":        {status(http.StatusMovedPermanently), "SdSS"},
		"missing":      {status(http.StatusNotFound), "SdSd"},
		"changed":      {status(http.StatusPreconditionFailed), "SdSd"},
		"other ETag":   {body(`"new"`, "10", "9876543210"), "SdSS"},
		"other length": {body(`"tag"`, "4", "0123"), "SdSS"},
		"short body":   {body(`"tag"`, "10", "0123"), "SdSd"},
		"no HTTP": {func(w http.ResponseWriter, _ *http.Request) {
			if conn, _, err := http.NewResponseController(w).Hijack(); err == nil {
				_, _ = io.WriteString(conn, "what?\n")
				conn.Close()
			}
		}, "SdSS"},
	} {
		t.Run(name, func(t *testing.T) {
			var requests atomic.Int32
			f := startFake(t, func(w http.ResponseWriter, r *http.Request) {
				if requests.Add(1) == 2 {
					c.answer(w, r)
				} else {
					serveDigits(w, r)
				}
			})
			downloadDigits(t, 3)
			if got := f.senders(); got != c.want {
				t.Errorf("the requests were %s, want %s", got, c.want)
			}
		})
	}
}

func TestDirectAgainAfterAPause(t *testing.T) {
	var region atomic.Value
	region.Store("us-east-1")
	f := startFake(t, func(w http.ResponseWriter, r *http.Request) {
		if region := region.Load().(string); !strings.Contains(r.Header.Get("Authorization"), "/"+region+"/") {
			w.Header().Set("X-Amz-Bucket-Region", region)
			w.WriteHeader(http.StatusMovedPermanently)
			return
		}
		serveDigits(w, r)
	})
	downloadDigits(t, 1)
	region.Store("eu-west-1")
	downloadDigits(t, 2)
	g, _ := OwnClient().direct.byBucket.Load("data")
	g.(*directGetter).failed.Store(new(time.Now().Add(-directPause)))
	downloadDigits(t, 3)
	if got, want := f.senders(), "S"+"dSSS"+"Sdd"; got != want {
		t.Errorf("the requests were %s, want %s", got, want)
	}
}

func TestRedirectIsNotImitated(t *testing.T) {
	f := startFake(t, func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, "/data/") {
			http.Redirect(w, r, "/for-now"+r.URL.Path, http.StatusTemporaryRedirect)
			return
		}
		serveDigits(w, r)
	})
	if downloadDigits(t, 2); f.senders() != "SSSS" {
		t.Errorf("the requests were %s", f.senders())
	}
}

// TestChecksums: the SDK checks the first download, which shows that the sums here are right.
func TestChecksums(t *testing.T) {
	for _, c := range []struct{ algorithm, sum, want string }{
		{"crc32", "poTHxg==", "Sdd"},
		{"crc32c", "KAwGng==", "Sdd"},
		{"crc64nvme", "Ffmx7kz9nB0=", "Sdd"},
		{"sha256", "hNiYd/DUBB77a/kaFvAkjy/Vc+avBcGflr7bn4gveII=", "Sdd"},
		{"sha1", "h6zsF82dzSCnFsws9nQXtxyKcBY=", "Sdd"},
		{"md5", "eB5eJF1ptWaXm4bijSPyxw==", "Sdd"},
		{"sha512", "u5bC/EDS1UYX1vJ2/r5XH2I6ja3wtzSFUpmw4Qf9oyz2tp8toys2RF1zaQuTy9D3v8IOD38oVT0qRCjyO3FukA==", "Sdd"},
		{"crc32", "AAAAAA==-2", "Sdd"},
	} {
		t.Run(c.algorithm, func(t *testing.T) {
			var content atomic.Value
			content.Store("0123456789")
			f := startFake(t, func(w http.ResponseWriter, r *http.Request) {
				if r.Header.Get("X-Amz-Checksum-Mode") == "ENABLED" {
					w.Header().Set("X-Amz-Checksum-"+c.algorithm, c.sum)
					w.Header().Set("X-Amz-Checksum-Type", "FULL_OBJECT")
				}
				w.Header().Set("ETag", `"tag"`)
				_, _ = io.WriteString(w, content.Load().(string))
			})
			downloadDigits(t, 2)
			content.Store("0123456780")
			if err := Download(t.Context(), digits, io.Discard); !strings.Contains(c.sum, "-") {
				wantError(t, err, ErrChecksum.Error())
			} else if err != nil {
				t.Error(err)
			}
			if got := f.senders(); got != c.want {
				t.Errorf("the requests were %s, want %s", got, c.want)
			}
		})
	}
}

// TestSmallObjectIsCheckedByItsETag: the server's checksum is asked for only once the ETag has not matched.
func TestSmallObjectIsCheckedByItsETag(t *testing.T) {
	const md5OfDigits = "781e5e245d69b566979b86e28d23f2c7"
	for name, c := range map[string]struct{ etag, laterContent, wantSenders, wantChecksums, wantError string }{
		"MD5":       {md5OfDigits, "0123456789", "Sdd", "y--", ""},
		"encrypted": {strings.Repeat("a", 32), "0123456789", "SdSd", "y-yy", ""},
		"in parts":  {md5OfDigits + "-2", "0123456789", "Sdd", "yyy", ""},
		"damaged":   {md5OfDigits, "0123456780", "SdSd", "y-yy", ErrChecksum.Error()},
	} {
		t.Run(name, func(t *testing.T) {
			var requests atomic.Int32
			f := startFake(t, func(w http.ResponseWriter, r *http.Request) {
				if r.Header.Get(checksumMode) != "" {
					w.Header().Set("X-Amz-Checksum-Crc32", "poTHxg==")
				}
				w.Header().Set("ETag", `"`+c.etag+`"`)
				content := c.laterContent
				if requests.Add(1) == 1 {
					content = "0123456789"
				}
				_, _ = io.WriteString(w, content)
			})
			o := digits
			o.ETag = c.etag
			for n := range 3 {
				var got strings.Builder
				if err := Download(t.Context(), o, &got); n > 0 && c.wantError != "" {
					wantError(t, err, c.wantError)
				} else if err != nil || got.String() != "0123456789" {
					t.Errorf("got %q, %v", got.String(), err)
				}
			}
			senders, checksums := f.senders(), ""
			for _, r := range f.requests {
				checksums += map[string]string{"ENABLED": "y", "": "-"}[r.Header.Get(checksumMode)]
			}
			if senders != c.wantSenders || checksums != c.wantChecksums {
				t.Errorf("the requests were %s with checksums %s, want %s with %s", senders, checksums, c.wantSenders, c.wantChecksums)
			}
		})
	}
}

// TestChecksumOfResumedDownload: every answer for the whole object breaks off, the SDK's and the direct one.
func TestChecksumOfResumedDownload(t *testing.T) {
	for _, c := range []struct{ validation, rest, wantError string }{
		{"when_supported", "456789", ""},
		{"when_supported", "456780", "checksum did not match"},
		{"when_required", "456780", ""},
	} {
		t.Run(c.validation+"/"+c.rest, func(t *testing.T) {
			t.Setenv("AWS_RESPONSE_CHECKSUM_VALIDATION", c.validation)
			f := startFake(t, func(w http.ResponseWriter, r *http.Request) {
				w.Header().Set("ETag", `"tag"`)
				w.Header().Set("X-Amz-Checksum-Crc32", "poTHxg==")
				if r.Header.Get("Range") == "" {
					w.Header().Set("Content-Length", "10")
					_, _ = io.WriteString(w, "0123")
					return
				}
				w.Header().Set("Content-Range", "bytes 4-9/10")
				w.WriteHeader(http.StatusPartialContent)
				_, _ = io.WriteString(w, c.rest)
			})
			for range 2 {
				var got strings.Builder
				if err := Download(t.Context(), digits, &got); c.wantError != "" {
					wantError(t, err, c.wantError)
				} else if err != nil || got.String() != "0123"+c.rest {
					t.Errorf("got %q, %v", got.String(), err)
				}
			}
			if got := f.senders(); got != "SSdS" {
				t.Errorf("the requests were %s", got)
			}
		})
	}
}

func TestDownloadGoesOnWhileItGetsFurther(t *testing.T) {
	startFake(t, func(w http.ResponseWriter, r *http.Request) {
		offset := 0
		w.Header().Set("ETag", `"tag"`)
		_, err := fmt.Sscanf(r.Header.Get("Range"), "bytes=%d-", &offset)
		w.Header().Set("Content-Length", strconv.Itoa(10-offset))
		if err == nil {
			w.Header().Set("Content-Range", fmt.Sprintf("bytes %d-9/10", offset))
			w.WriteHeader(http.StatusPartialContent)
		}
		fmt.Fprint(w, offset) // one byte, and the connection breaks
	})
	downloadDigits(t, 1)
}

func TestDirectRequestGoesByTheServersClock(t *testing.T) {
	serverTime := func() time.Time { return time.Now().UTC().Add(time.Hour) }
	f := startFake(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Date", serverTime().Format(http.TimeFormat))
		if signed, _ := time.Parse("20060102T150405Z", r.Header.Get("X-Amz-Date")); isDirect(r) && serverTime().Sub(signed).Abs() > 15*time.Minute {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		serveDigits(w, r)
	})
	if downloadDigits(t, 3); f.senders() != "Sdd" {
		t.Errorf("the requests were %s", f.senders())
	}
}

// TestDirectRequestIsTheSDKs compares the two for the addresses of AWS. No request leaves the process.
func TestDirectRequestIsTheSDKs(t *testing.T) {
	for _, c := range []struct{ bucket, region, endpoint, want string }{
		{"data", "eu-west-1", "", "https://data.s3.eu-west-1.amazonaws.com/"},
		{"with.dots", "us-east-1", "", "https://s3.us-east-1.amazonaws.com/with.dots/"},
		{"data", "auto", "http://server.test:9000/s3/", "http://server.test:9000/s3/data/"},
	} {
		var sent []*http.Request
		tokens := 0
		api := s3.New(s3.Options{
			Region: c.region,
			Credentials: aws.CredentialsProviderFunc(func(context.Context) (aws.Credentials, error) {
				tokens++
				return aws.Credentials{AccessKeyID: "key", SecretAccessKey: "made up", SessionToken: strconv.Itoa(tokens)}, nil
			}),
			HTTPClient: smithyhttp.ClientDoFunc(func(r *http.Request) (*http.Response, error) {
				sent = append(sent, r)
				return &http.Response{StatusCode: http.StatusOK, Header: http.Header{"Etag": {`"tag"`}}, Body: http.NoBody, Request: r}, nil
			}),
		}, func(o *s3.Options) {
			if c.endpoint != "" {
				o.BaseEndpoint, o.UsePathStyle = &c.endpoint, true
			}
		})
		keys := []string{"a b+c%20#?.jpg", "猫/~*'(!)&=:@$,;", "a//b/../c/.", "/first", "line\nend\xff", "data/"}
		for _, first := range keys {
			var direct directGetters
			for _, key := range append([]string{first}, keys...) {
				sent = nil
				out, err := api.GetObject(t.Context(), &s3.GetObjectInput{Bucket: &c.bucket, Key: &key, IfMatch: aws.String(`"tag"`)})
				if err != nil {
					t.Fatal(err)
				}
				direct.learn(api, c.bucket, key, out)
				if direct.get(t.Context(), c.bucket, key, Object{ETag: "tag"}) == nil {
					t.Fatalf("%s: no direct request for %q", c.want, key)
				}
				describe := func(r *http.Request) []string {
					address, _, _ := strings.Cut(r.URL.String(), "?")
					_, scope, _ := strings.Cut(r.Header.Get("Authorization"), "/")
					return []string{address, strings.Split(scope, "/")[1], r.Header.Get("If-Match"), r.Header.Get("Accept-Encoding"), r.Header.Get("User-Agent")}
				}
				if diff := cmp.Diff(describe(sent[0]), describe(sent[1])); diff != "" || !strings.HasPrefix(sent[1].URL.String(), c.want) {
					t.Errorf("%q after %q: %s\n%s", key, first, sent[1].URL, diff)
				}
				if got := sent[1].Header.Get("X-Amz-Security-Token"); got != strconv.Itoa(tokens) || got == sent[0].Header.Get("X-Amz-Security-Token") {
					t.Errorf("the session token is %q, and the latest is %d", got, tokens)
				}
			}
		}
	}
}

func TestSpecialSignaturesAreNotImitated(t *testing.T) {
	for _, authorization := range []string{
		"AWS4-HMAC-SHA256 Credential=key/20260101/us-east-1/s3express/aws4_request, SignedHeaders=host, Signature=0",
		"AWS4-ECDSA-P256-SHA256 Credential=key/20260101/s3/aws4_request, SignedHeaders=host, Signature=0",
	} {
		sent := httptest.NewRequest(http.MethodGet, "/data/digits", nil)
		sent.Header.Set("Authorization", authorization)
		if newDirectGetter(s3.New(s3.Options{}), sent, "digits") != nil {
			t.Errorf("%s is imitated", authorization)
		}
	}
}
