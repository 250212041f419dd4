// SPDX-License-Identifier: Apache-2.0

package remote

import (
	"context"
	"encoding/pem"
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

	"github.com/volley-batch/volley/internal/data/objstore"
	"github.com/volley-batch/volley/internal/data/objstore/s3store"
)

func refuse(w http.ResponseWriter, status int, code, more string) {
	http.Error(w, "<Error><Code>"+code+"</Code>"+more+"</Error>", status)
}

// serveBucket has the digits under any key, lists the key "a", and takes only the digits as a new object.
func serveBucket(w http.ResponseWriter, r *http.Request) {
	switch body, _ := io.ReadAll(r.Body); {
	case r.URL.Query().Has("list-type"):
		writeListing(w, "a")
	case r.Method == http.MethodPut && string(body) != "0123456789":
		refuse(w, http.StatusBadRequest, "IncompleteBody", "")
	default:
		serveDigits(w, r)
	}
}

// setFile points a variable at a new file.
func setFile(t *testing.T, variable, content string) {
	t.Helper()
	t.Setenv(variable, filepath.Join(t.TempDir(), "file"))
	rewriteFile(t, variable, content)
}

func rewriteFile(t *testing.T, variable, content string) {
	t.Helper()
	if err := os.WriteFile(os.Getenv(variable), []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
}

func asSubmitter(t *testing.T) context.Context {
	t.Helper()
	first, err := ExportCredentials(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	renewed := func(ctx context.Context) (string, bool) {
		newest, _ := ExportCredentials(ctx)
		return newest.Secret, false
	}
	return WithClient(t.Context(), NewClient(func(context.Context) (string, error) { return first.Secret, nil }, renewed))
}

// forEachUse runs test for each way in which Volley uses S3. The first call of use makes the client.
func forEachUse(t *testing.T, test func(t *testing.T, use func() error)) {
	t.Helper()
	for _, name := range []string{"pattern", "one key", "download", "output", "store put", "store head"} {
		t.Run(name, func(t *testing.T) {
			job := sync.OnceValue(func() context.Context { return asSubmitter(t) })
			open := sync.OnceValues(func() (*s3store.Store, error) { return s3store.Open(t.Context(), s3store.Config{Bucket: "data"}) })
			test(t, func() error {
				store, err := open()
				if err != nil {
					return err
				}
				switch name {
				case "pattern":
					_, err = List(t.Context(), "s3://data/*")
				case "one key":
					_, err = List(t.Context(), "s3://data/a")
				case "download":
					err = Download(t.Context(), digits, io.Discard)
				case "output":
					err = Upload(job(), "s3://data/a", nil, func(w io.Writer) error {
						_, err := io.WriteString(w, "0123456789")
						return err
					})
				case "store put":
					_, err = store.Put(t.Context(), "a", strings.NewReader("0123456789"), objstore.Condition{})
				case "store head":
					_, _, err = store.Get(t.Context(), "a", 0, 0)
				}
				return err
			})
		})
	}
}

func TestRegionIsFollowed(t *testing.T) {
	for name, answer := range map[string]http.HandlerFunc{
		"body": func(w http.ResponseWriter, _ *http.Request) {
			refuse(w, http.StatusBadRequest, "AuthorizationHeaderMalformed", "<Region>garage</Region>")
		},
		"HeadBucket": func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodHead && r.URL.Path == "/data" {
				w.Header().Set("X-Amz-Bucket-Region", "garage")
			}
			refuse(w, http.StatusMovedPermanently, "PermanentRedirect", "")
		},
		"temporary redirect": func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/elsewhere" {
				refuse(w, http.StatusForbidden, "AccessDenied", "")
				return
			}
			w.Header().Set("X-Amz-Bucket-Region", "garage")
			http.Redirect(w, r, "/elsewhere", http.StatusTemporaryRedirect)
		},
	} {
		t.Run(name, func(t *testing.T) {
			forEachUse(t, func(t *testing.T, use func() error) {
				f := startFake(t, func(w http.ResponseWriter, r *http.Request) {
					if strings.Contains(r.Header.Get("Authorization"), "/garage/") {
						serveBucket(w, r)
					} else {
						answer(w, r)
					}
				})
				err := use()
				before := len(f.seen())
				if err = errors.Join(err, use()); err != nil || len(f.seen()) != before+1 {
					t.Errorf("%v, with the requests %q", err, f.seen())
				}
			})
		})
	}
}

func TestExpiredTokenIsNamedAndRenewed(t *testing.T) {
	forEachUse(t, func(t *testing.T, use func() error) {
		startFake(t, func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Get("X-Amz-Security-Token") == "new" {
				serveBucket(w, r)
			} else {
				refuse(w, http.StatusBadRequest, "ExpiredToken", "")
			}
		})
		const login = "[default]\naws_access_key_id = same\naws_secret_access_key = made up\naws_session_token = "
		t.Setenv("AWS_ACCESS_KEY_ID", "")
		setFile(t, "AWS_SHARED_CREDENTIALS_FILE", login+"old")
		wantError(t, use(), "ExpiredToken", "access key same was used")
		rewriteFile(t, "AWS_SHARED_CREDENTIALS_FILE", login+"new")
		if err := use(); err != nil {
			t.Error(err)
		}
	})
}

func TestDeniedJobNeverGetsTheWorkersKey(t *testing.T) {
	f := startFake(t, func(w http.ResponseWriter, _ *http.Request) { refuse(w, http.StatusForbidden, "AccessDenied", "") })
	asSubmitter(t)
	c := NewClient(func(context.Context) (string, error) {
		return fmt.Sprintf(`{"accessKeyId": "theirs", "secretAccessKey": "x", "endpoint": %q}`, f.url), nil
	}, nil)
	wantError(t, Download(WithClient(t.Context(), c), digits, io.Discard), "the submitter's access key theirs")
	if got := f.seen(); !slices.Equal(got, []string{"theirs us-east-1", "unsigned"}) {
		t.Errorf("the requests were %q", got)
	}
}

func TestThrottledRequestIsRepeated(t *testing.T) {
	forEachUse(t, func(t *testing.T, use func() error) {
		var asked atomic.Bool
		startFake(t, func(w http.ResponseWriter, r *http.Request) {
			if asked.Swap(true) {
				serveBucket(w, r)
			} else {
				http.Error(w, "<html>too many</html>", http.StatusTooManyRequests)
			}
		})
		if err := use(); err != nil {
			t.Error(err)
		}
	})
}

func TestProfileOfPayerWithoutChecksums(t *testing.T) {
	forEachUse(t, func(t *testing.T, use func() error) {
		startFake(t, func(w http.ResponseWriter, r *http.Request) {
			if signed := r.Header.Get("Authorization"); !strings.Contains(signed, "x-amz-request-payer") || strings.Contains(signed, "checksum") {
				t.Errorf("%s has %s", r.Method, signed)
			}
			serveBucket(w, r)
		})
		setFile(t, "AWS_CONFIG_FILE", "[default]\nrequest_payer = requester\nrequest_checksum_calculation = when_required\nresponse_checksum_validation = when_required\n")
		if err := errors.Join(use(), use()); err != nil {
			t.Error(err)
		}
	})
}

func TestPublicBucketRefusesTheKey(t *testing.T) {
	startFake(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") == "" {
			serveBucket(w, r)
		} else {
			refuse(w, http.StatusForbidden, "InvalidAccessKeyId", "")
		}
	})
	wantReadable(t, "s3://data/*", "a")
	wantReadable(t, "s3://data/a", "a")
	wantError(t, Remove(t.Context(), "s3://data/a"), "InvalidAccessKeyId")
}

func TestPrivateCAGoesWithTheJob(t *testing.T) {
	server := httptest.NewTLSServer(http.HandlerFunc(serveDigits))
	defer server.Close()
	for _, variable := range []string{"AWS_CA_BUNDLE", "REQUESTS_CA_BUNDLE"} {
		startFake(t, nil)
		t.Setenv("AWS_ENDPOINT_URL_S3", server.URL)
		setFile(t, variable, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})))
		downloadDigits(t, 1)
		job := asSubmitter(t)
		t.Setenv(variable, "")
		if err := Download(job, digits, io.Discard); err != nil {
			t.Errorf("%s: %v", variable, err)
		}
	}
}

func TestBracesListOnlyWhatTheyName(t *testing.T) {
	startFake(t, func(w http.ResponseWriter, r *http.Request) {
		switch prefix := r.URL.Query().Get("prefix"); {
		case prefix == "d/a/" || prefix == "d/b/":
			writeListing(w, prefix+"1")
		case r.URL.Path == "/data/x.csv" || r.URL.Path == "/data/y.csv" || strings.HasSuffix(r.URL.Path, "/1"):
			serveDigits(w, r)
		default:
			refuse(w, http.StatusForbidden, "AccessDenied", "")
		}
	})
	wantReadable(t, "s3://data/d/{b,a}/*", "d/a/1", "d/b/1")
	wantReadable(t, "s3://data/d/{a/*,{a,b}/**}", "d/a/1", "d/b/1")
	wantReadable(t, "s3://data/{x,y}.csv", "x.csv", "y.csv")
	_, err := List(t.Context(), "s3://data/d/{a,closed}/*")
	wantError(t, err, "list s3://data/d/closed/", "AccessDenied")
}
