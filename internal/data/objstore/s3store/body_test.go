// SPDX-License-Identifier: Apache-2.0

package s3store

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/volley-batch/volley/internal/data/objstore"
	"github.com/volley-batch/volley/internal/data/objstore/s3test"
)

// cutter is a proxy that breaks off bodies of answers after a while.
type cutter struct {
	// left is how many are to be cut.
	left atomic.Int64
	url  string
}

// newCutter stands before a server, whose buckets it is asked for by its own URL.
func newCutter(t *testing.T, bucket string) *cutter {
	t.Helper()
	c, err := ParseURL(bucket)
	if err != nil {
		t.Fatal(err)
	}
	target, err := url.Parse(c.Endpoint)
	if err != nil {
		t.Fatal(err)
	}
	k := &cutter{}
	// The name in the request stays that of the proxy, which is part of the signature.
	proxy := &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(target)
		r.Out.Host = r.In.Host
	}, ModifyResponse: func(r *http.Response) error {
		if r.Request.Method == http.MethodGet && r.ContentLength > 1000 && k.left.Add(-1) >= 0 {
			r.Body = struct {
				io.Reader
				io.Closer
			}{io.LimitReader(r.Body, r.ContentLength/3), r.Body}
		}
		return nil
	}}
	server := httptest.NewServer(proxy)
	t.Cleanup(server.Close)
	k.url = strings.Replace(bucket, url.QueryEscape(c.Endpoint), url.QueryEscape(server.URL), 1)
	return k
}

//test:system
func TestBodyResumes(t *testing.T) {
	t.Parallel()
	server := s3test.Start(t)
	data := bytes.Repeat([]byte("0123456789abcdef"), 1<<16)
	tests := []struct {
		name      string
		offset, n int64
		cuts      int64
		want      error
	}{
		{"whole", 0, -1, 3, nil},
		{"range", 1000, 500_000, 3, nil},
		{"end", 1000, -1, 3, nil},
		{"too often", 0, -1, 100, io.ErrUnexpectedEOF},
	}
	for i, tt := range tests {
		bucket := server.Bucket("bucket-" + string(rune('a'+i)))
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			k := newCutter(t, bucket)
			s := openURL(t, k.url, s3test.SecretKey)
			if _, err := s.Put(t.Context(), "a", bytes.NewReader(data), objstore.Condition{}); err != nil {
				t.Fatal(err)
			}
			k.left.Store(tt.cuts)
			body, _, err := s.Get(t.Context(), "a", tt.offset, tt.n)
			if err != nil {
				t.Fatal(err)
			}
			defer body.Close()
			got, err := io.ReadAll(body)
			want := data[tt.offset:]
			if tt.n >= 0 {
				want = want[:tt.n]
			}
			if !errors.Is(err, tt.want) || err == nil && !bytes.Equal(got, want) || !bytes.HasPrefix(want, got) {
				t.Errorf("got %d bytes, or others, of %d: %v", len(got), len(want), err)
			}
			if k.left.Load() >= tt.cuts-2 {
				t.Error("nothing was cut")
			}
		})
	}
}

// TestBodyReplaced: what continues must be the same object.
//
//test:system
func TestBodyReplaced(t *testing.T) {
	t.Parallel()
	k := newCutter(t, s3test.Start(t).Bucket("bucket"))
	s := openURL(t, k.url, s3test.SecretKey)
	put := func(b byte) {
		if _, err := s.Put(t.Context(), "a", bytes.NewReader(bytes.Repeat([]byte{b}, 1<<20)), objstore.Condition{}); err != nil {
			t.Fatal(err)
		}
	}
	put(1)
	k.left.Store(1)
	body, _, err := s.Get(t.Context(), "a", 0, -1)
	if err != nil {
		t.Fatal(err)
	}
	defer body.Close()
	put(2)
	got, err := io.ReadAll(body)
	if err == nil || !strings.Contains(err.Error(), "replaced") || objstore.Permanent(err) || bytes.Contains(got, []byte{2}) {
		t.Errorf("got %d bytes: %v", len(got), err)
	}
}
