// SPDX-License-Identifier: Apache-2.0

package s3store

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"

	"github.com/volley-batch/volley/internal/data/objstore"
	"github.com/volley-batch/volley/internal/data/objstore/objstoretest"
	"github.com/volley-batch/volley/internal/data/objstore/s3test"
)

// openURL opens a bucket with the credentials of s3test, or with another secret.
func openURL(t *testing.T, url, secret string) *Store {
	t.Helper()
	c, err := ParseURL(url)
	if err != nil {
		t.Fatal(err)
	}
	c.Credentials = credentials.NewStaticCredentialsProvider(s3test.AccessKey, secret, "")
	c.Stall = 5 * time.Second
	s, err := Open(t.Context(), c)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// bucketFor is a name of a bucket for a test.
func bucketFor(t *testing.T) string {
	return fmt.Sprintf("bucket-%08x", crc32.ChecksumIEEE([]byte(t.Name())))
}

func firstError(t *testing.T, s objstore.Store) error {
	for _, err := range s.List(t.Context(), "") {
		if err != nil {
			return err
		}
	}
	return nil
}

// fake opens a bucket in memory. What comes from wrap stands before the server.
func fake(t *testing.T, wrap func(http.Handler) http.Handler) *Store {
	t.Helper()
	backend := s3mem.New()
	if err := backend.CreateBucket("bucket"); err != nil {
		t.Fatal(err)
	}
	server := httptest.NewServer(wrap(gofakes3.New(backend).Server()))
	t.Cleanup(server.Close)
	return openURL(t, "s3://bucket/some/prefix?endpoint="+server.URL, s3test.SecretKey)
}

//test:system
//test:norace
func TestFake(t *testing.T) {
	t.Parallel()
	objstoretest.Run(t, func(t *testing.T) objstore.Store {
		return fake(t, func(h http.Handler) http.Handler { return h })
	})
}

// answer is an error as S3 writes it.
func answer(w http.ResponseWriter, status int, code string) {
	w.WriteHeader(status)
	fmt.Fprintf(w, "<Error><Code>%s</Code><Message>no</Message></Error>", code)
}

// TestProbe meets servers that are not good enough.
func TestProbe(t *testing.T) {
	t.Parallel()
	drop := func(header string) func(http.Handler) http.Handler {
		return func(h http.Handler) http.Handler {
			return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				r.Header.Del(header)
				h.ServeHTTP(w, r)
			})
		}
	}
	refuse := func(method string, status int, code string) func(http.Handler) http.Handler {
		return func(h http.Handler) http.Handler {
			return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.Method == method {
					answer(w, status, code)
					return
				}
				h.ServeHTTP(w, r)
			})
		}
	}
	tests := []struct {
		name string
		wrap func(http.Handler) http.Handler
		want error
		text string
	}{
		{"ignores If-None-Match", drop("If-None-Match"), objstore.ErrUnsupported, "If-None-Match"},
		{"ignores If-Match", drop("If-Match"), objstore.ErrUnsupported, "If-Match"},
		{"refuses conditions", refuse("PUT", 501, "NotImplemented"), objstore.ErrUnsupported, "cannot be written to:"},
		{"may only read", refuse("PUT", 403, "AccessDenied"), objstore.ErrDenied, "cannot be written to, only read:"},
		{"may not delete", refuse("DELETE", 403, "AccessDenied"), objstore.ErrDenied, "cannot be deleted"},
		{"is full", refuse("PUT", 403, "QuotaExceeded"), objstore.ErrFull, "QuotaExceeded"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			err := objstore.Probe(t.Context(), fake(t, tt.wrap))
			if !errors.Is(err, tt.want) || !strings.Contains(err.Error(), tt.text) {
				t.Errorf("got %v, want %v with %q", err, tt.want, tt.text)
			}
		})
	}
}

// TestRetries has a server fail once in ways that a second try can mend.
//
//test:system
func TestRetries(t *testing.T) {
	t.Parallel()
	tests := map[string]func(w http.ResponseWriter, r *http.Request, over chan struct{}){
		"conflict": func(w http.ResponseWriter, _ *http.Request, _ chan struct{}) {
			answer(w, 409, "ConditionalRequestConflict")
		},
		"slow down": func(w http.ResponseWriter, _ *http.Request, _ chan struct{}) { answer(w, 503, "SlowDown") },
		"hung up":   func(http.ResponseWriter, *http.Request, chan struct{}) { panic(http.ErrAbortHandler) },
		"no reader": func(_ http.ResponseWriter, _ *http.Request, over chan struct{}) { <-over },
		"no answer": func(_ http.ResponseWriter, r *http.Request, over chan struct{}) {
			_, _ = io.Copy(io.Discard, r.Body)
			<-over
		},
	}
	for name, first := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var calls atomic.Int64
			over := make(chan struct{})
			s := fake(t, func(h http.Handler) http.Handler {
				return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					if calls.Add(1) == 1 {
						first(w, r, over)
						return
					}
					h.ServeHTTP(w, r)
				})
			})
			t.Cleanup(func() { close(over) }) // before the server is closed, which waits
			if _, err := s.Put(t.Context(), "a", bytes.NewReader(make([]byte, 8<<20)), objstore.Condition{Absent: true}); err != nil || calls.Load() < 2 {
				t.Errorf("put, %d calls: %v", calls.Load(), err)
			}
		})
	}
}

// TestDeleteSingly meets servers that delete one object at a time.
func TestDeleteSingly(t *testing.T) {
	t.Parallel()
	for status, code := range map[int]string{400: "MissingContentMD5", 501: "NotImplemented", 405: "MethodNotAllowed"} {
		t.Run(code, func(t *testing.T) {
			t.Parallel()
			var batches atomic.Int64
			s := fake(t, func(h http.Handler) http.Handler {
				return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					if r.Method == http.MethodPost {
						batches.Add(1)
						answer(w, status, code)
						return
					}
					h.ServeHTTP(w, r)
				})
			})
			for range 2 {
				for _, key := range []string{"a", "b", "c"} {
					if _, err := s.Put(t.Context(), key, strings.NewReader("x"), objstore.Condition{Absent: true}); err != nil {
						t.Fatal(err)
					}
				}
				if err := s.Delete(t.Context(), "a", "b", "c", "missing"); err != nil {
					t.Errorf("delete: %v", err)
				}
			}
			if batches.Load() != 1 {
				t.Errorf("asked %d times for what the server cannot do", batches.Load())
			}
		})
	}
}
