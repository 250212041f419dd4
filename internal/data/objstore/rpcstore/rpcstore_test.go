// SPDX-License-Identifier: Apache-2.0

package rpcstore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/internal/data/objstore"
	"github.com/volley-batch/volley/internal/data/objstore/objstoretest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func openDir(t testing.TB) objstore.Store {
	t.Helper()
	dir, err := objstore.OpenDir(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

func serveStore(t testing.TB, store objstore.Store, options ...grpc.ServerOption) objstore.Store {
	t.Helper()
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer(append(options, grpc.WaitForHandlers(true))...)
	volleyv1.RegisterStoreServiceServer(server, &Server{TempDir: t.TempDir(), StoreFor: func(context.Context, ...string) (objstore.Store, error) { return store, nil }})
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(server.Stop)
	conn, err := grpc.NewClient(listener.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return &Client{AwaitConn: func(context.Context) (grpc.ClientConnInterface, error) { return conn, nil }}
}

func TestConformance(t *testing.T) {
	t.Parallel()
	objstoretest.Run(t, func(t *testing.T) objstore.Store { return serveStore(t, openDir(t)) })
}

var errLeaderLost = status.Error(codes.Unavailable, "the leader has changed")

// breakingStream fails after two messages.
type breakingStream struct {
	grpc.ServerStream
	messages int
}

func (s *breakingStream) pass(transfer func(any) error, m any) error {
	if s.messages++; s.messages > 2 {
		return errLeaderLost
	}
	return transfer(m)
}

func (s *breakingStream) SendMsg(m any) error { return s.pass(s.ServerStream.SendMsg, m) }
func (s *breakingStream) RecvMsg(m any) error { return s.pass(s.ServerStream.RecvMsg, m) }

func readObject(ctx context.Context, store objstore.Store, key string, to io.Writer) error {
	body, _, err := store.Get(ctx, key, 0, -1)
	if err != nil {
		return err
	}
	defer body.Close()
	_, err = io.Copy(to, body)
	return err
}

func TestFirstStreamOfEachKindBreaks(t *testing.T) {
	t.Parallel()
	var called sync.Map
	notDir := struct{ objstore.Store }{openDir(t)} // uploads pass a temporary file
	store := serveStore(t, notDir, grpc.StreamInterceptor(func(srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, next grpc.StreamHandler) error {
		if _, again := called.LoadOrStore(info.FullMethod, true); again {
			return next(srv, stream)
		}
		_ = next(srv, &breakingStream{ServerStream: stream})
		return errLeaderLost
	}))
	keys, data := []string{"a", "b", "c"}, bytes.Repeat([]byte("content"), 10*chunkBytes)
	for _, key := range keys {
		if _, err := store.Put(t.Context(), key, bytes.NewReader(data), objstore.Condition{Absent: true}); err != nil {
			t.Fatal(err)
		}
	}
	var listed []string
	for object, err := range store.List(t.Context(), "") {
		if err != nil {
			t.Fatal(err)
		}
		listed = append(listed, object.Key)
	}
	if !slices.Equal(listed, keys) {
		t.Errorf("listed %q", listed)
	}
	if err := readObject(t.Context(), store, "a", io.Discard); err == nil || objstore.Permanent(err) {
		t.Errorf("a body that breaks off: %v", err)
	}
	var got bytes.Buffer
	if err := readObject(t.Context(), store, "a", &got); err != nil || !bytes.Equal(got.Bytes(), data) {
		t.Errorf("got %d of %d bytes: %v", got.Len(), len(data), err)
	}
}

func TestRefusalsKeepTheirKind(t *testing.T) {
	t.Parallel()
	for _, kind := range []error{objstore.ErrDenied, objstore.ErrNoBucket, objstore.ErrFull, objstore.ErrUnsupported} {
		if err := fromStatus(toStatus(fmt.Errorf("put: %w", kind))); !errors.Is(err, kind) {
			t.Errorf("%v became %v", kind, err)
		}
	}
}

func TestCallWithoutCoordinatorEnds(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := &Client{AwaitConn: func(ctx context.Context) (grpc.ClientConnInterface, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		}}
		if err := store.Delete(t.Context(), "a"); !errors.Is(err, errNoCoordinator) {
			t.Error(err)
		}
	})
}

// BenchmarkBlock writes and reads one block of a checkpoint.
func BenchmarkBlock(b *testing.B) {
	block := make([]byte, 16<<20)
	for name, store := range map[string]objstore.Store{"store=dir": openDir(b), "store=rpc": serveStore(b, openDir(b))} {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			b.SetBytes(2 * int64(len(block)))
			for b.Loop() {
				_, err := store.Put(b.Context(), "a", bytes.NewReader(block), objstore.Condition{})
				if err := errors.Join(err, readObject(b.Context(), store, "a", io.Discard)); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
