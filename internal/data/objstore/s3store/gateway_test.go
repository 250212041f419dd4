// SPDX-License-Identifier: Apache-2.0

package s3store

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/data/objstore"
	"github.com/volley-batch/volley/internal/data/objstore/objstoretest"
	"github.com/volley-batch/volley/internal/data/objstore/s3test"
)

//test:system
func TestGateway(t *testing.T) {
	t.Parallel()
	server := s3test.Start(t)
	objstoretest.Run(t, func(t *testing.T) objstore.Store {
		return openURL(t, server.Bucket(bucketFor(t)), s3test.SecretKey)
	})
}

//test:system
func TestGatewayRefuses(t *testing.T) {
	t.Parallel()
	server := s3test.Start(t)
	url := server.Bucket("bucket")
	tests := []struct {
		name, url, secret string
		want              error
	}{
		{"good", url, s3test.SecretKey, nil},
		{"wrong secret", url, "another", objstore.ErrDenied},
		{"no bucket", server.URL("missing"), s3test.SecretKey, objstore.ErrNoBucket},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			s := openURL(t, tt.url, tt.secret)
			_, put := s.Put(t.Context(), "a", strings.NewReader("x"), objstore.Condition{})
			list := firstError(t, s)
			for what, err := range map[string]error{"probe": objstore.Probe(t.Context(), s), "put": put, "list": list} {
				if !errors.Is(err, tt.want) || err != nil && (strings.Contains(err.Error(), tt.secret) || !strings.Contains(err.Error(), "s3://"+s.bucket)) {
					t.Errorf("%s: %v, want %v", what, err, tt.want)
				}
			}
		})
	}
}

// TestDigested: the SHA-256 that a writer knows is the one that is signed, and so the server
// refuses a body that has another.
//
//test:system
func TestDigested(t *testing.T) {
	t.Parallel()
	s := openURL(t, s3test.Start(t).Bucket("bucket"), s3test.SecretKey)
	data := []byte("what is written")
	body := objstore.Digested{Reader: bytes.NewReader(data), SHA256: sha256.Sum256(data)}
	if _, err := s.Put(t.Context(), "good", body, objstore.Condition{Absent: true}); err != nil {
		t.Error(err)
	}
	body.SHA256[0]++
	if _, err := s.Put(t.Context(), "bad", body, objstore.Condition{Absent: true}); err == nil {
		t.Error("a body with another SHA-256 was taken")
	}
	if _, _, err := s.Get(t.Context(), "bad", 0, -1); !errors.Is(err, objstore.ErrNotFound) {
		t.Errorf("it is there: %v", err)
	}
}

// halfway is a body that stops in the middle of being sent until it may go on.
type halfway struct {
	data     *bytes.Reader // not embedded: io.Copy would find WriteTo and pass Read by
	starts   int
	half, on chan struct{}
}

func (h *halfway) Seek(offset int64, whence int) (int64, error) { return h.data.Seek(offset, whence) }

func (h *halfway) Read(p []byte) (int, error) {
	if int64(h.data.Len()) == h.data.Size() {
		h.starts++
	}
	// It is read for its checksum and for the signature before it is sent.
	if h.starts == 3 && int64(h.data.Len()) < h.data.Size()/2 {
		h.starts++
		close(h.half)
		<-h.on
	}
	return h.data.Read(p)
}

// TestGatewayKilled kills the server in the middle of a Put, and starts it again at once
// or when the Put has ended.
//
//test:system
func TestGatewayKilled(t *testing.T) {
	t.Parallel()
	for name, soon := range map[string]bool{"back soon": true, "back later": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server := s3test.Start(t)
			s := openURL(t, server.Bucket("bucket"), s3test.SecretKey)
			data := bytes.Repeat([]byte("0123456789abcdef"), 1<<20)
			body := &halfway{data: bytes.NewReader(data), half: make(chan struct{}), on: make(chan struct{})}
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
			defer cancel()
			done := make(chan error, 1)
			go func() {
				_, err := s.Put(ctx, "a", body, objstore.Condition{Absent: true})
				done <- err
			}()
			select {
			case <-body.half:
			case err := <-done:
				t.Fatalf("put ended before the server was killed: %v", err)
			}
			server.Kill()
			close(body.on)
			if soon {
				server.Restart()
			}
			err := <-done
			if errors.Is(err, context.DeadlineExceeded) || (err == nil) != soon || objstore.Permanent(err) {
				t.Errorf("put: %v", err)
			}
			if !soon {
				server.Restart()
			}
			got, _, getErr := s.Get(t.Context(), "a", 0, -1)
			if getErr != nil {
				if err == nil || !errors.Is(getErr, objstore.ErrNotFound) {
					t.Errorf("get: %v", getErr)
				}
				return
			}
			defer got.Close()
			if there, err := io.ReadAll(got); err != nil || !bytes.Equal(there, data) {
				t.Errorf("the object has %d bytes, or others, %v", len(there), err)
			}
		})
	}
}
