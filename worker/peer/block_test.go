// SPDX-License-Identifier: Apache-2.0

package peer

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/internal/cluster/pki"
	"github.com/volley-batch/volley/internal/data/objstore"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/checkpoint"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// patience is how long a test waits for something that must happen.
const patience = time.Minute

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// identity makes a certificate of the cluster.
func identity(t *testing.T, ca *pki.CA, role pki.Role, name string) pki.Source {
	t.Helper()
	dir := t.TempDir()
	_, err := ca.Issue(dir, pki.Identity{Role: role, Name: name}, time.Hour)
	must(t, err)
	src, err := pki.OpenDir(dir)
	must(t, err)
	return src
}

// testWorker is a server on the loopback address, with a cache in dir/blocks.
type testWorker struct {
	*Server
	dir   string
	cache *checkpoint.Cache
}

func newTestWorker(t *testing.T, ca *pki.CA, name string, blockRate int64) *testWorker {
	t.Helper()
	w := &testWorker{dir: t.TempDir()}
	var err error
	w.cache, err = checkpoint.OpenCache(filepath.Join(w.dir, "blocks"), 1<<30)
	must(t, err)
	w.Server, err = Listen(Config{
		Identity: identity(t, ca, pki.Worker, name), Bind: netip.MustParseAddrPort("127.0.0.1:0"),
		Cache: func() *checkpoint.Cache { return w.cache }, BlockRate: blockRate, Logger: slog.New(slog.DiscardHandler),
	})
	must(t, err)
	t.Cleanup(w.Close)
	w.SetRevoked(&volleyv1.Revocations{}, true)
	return w
}

// cacheBlock has the worker restore a file, and returns the path of its only block.
func (w *testWorker) cacheBlock(t *testing.T, data []byte) string {
	t.Helper()
	store, err := objstore.OpenDir(t.TempDir())
	must(t, err)
	repo := checkpoint.NewRepo(store)
	repo.UseCache(w.cache)
	from := t.TempDir()
	must(t, os.WriteFile(filepath.Join(from, "model"), data, 0o600))
	history, err := repo.Open(t.Context(), "c/1/0", checkpoint.Attempt{Lease: 1})
	must(t, err)
	_, err = history.Commit(t.Context(), from, nil)
	must(t, err)
	_, err = repo.Get(t.Context(), "c/1/0", 0, filepath.Join(t.TempDir(), "back"))
	blocks, _ := filepath.Glob(filepath.Join(w.dir, "blocks", "*"))
	if err != nil || len(blocks) != 1 {
		t.Fatalf("%d blocks are kept: %v", len(blocks), err)
	}
	return blocks[0]
}

// TestGiveBlocks: who shows the certificate of a worker and knows the name of a block gets it,
// and nobody gets anything else.
func TestGiveBlocks(t *testing.T) {
	t.Parallel()
	ca, err := pki.CreateCA(t.TempDir(), pki.NewClusterID())
	if err != nil {
		t.Fatal(err)
	}
	a, b := newTestWorker(t, ca, "a", 0), newTestWorker(t, ca, "b", 0)
	off := newTestWorker(t, ca, "off", -1)
	data := bytes.Repeat([]byte("a model "), 400_000)
	path := b.cacheBlock(t, data)
	off.cacheBlock(t, data)
	name, err := hex.DecodeString(filepath.Base(path))
	if err != nil {
		t.Fatal(err)
	}
	outside := sha256.Sum256([]byte("outside"))
	if err := os.WriteFile(filepath.Join(b.dir, hex.EncodeToString(outside[:])), []byte("outside"), 0o600); err != nil {
		t.Fatal(err)
	}

	ask := func(x *testWorker, name []byte) ([]byte, error) {
		peers := &blockPeers{server: a.Server, conns: map[string]*blockConn{}}
		p := &blockPeer{peers: peers, id: "x", name: "x", addr: x.Addr()}
		r, err := p.Block(t.Context(), [sha256.Size]byte(name))
		if err != nil {
			return nil, err
		}
		defer r.Close()
		return io.ReadAll(r)
	}
	if got, err := ask(b, name); err != nil || !bytes.Equal(got, data) {
		t.Errorf("%d bytes, want %d: %v", len(got), len(data), err)
	}
	if n := b.BlockBytesSent(); n != int64(len(data)) {
		t.Errorf("%d bytes were given, want %d", n, len(data))
	}
	if _, err := ask(b, outside[:]); !errors.Is(err, checkpoint.ErrNotCached) {
		t.Errorf("a file beside the cache: %v", err)
	}
	if _, err := ask(off, name); !errors.Is(err, checkpoint.ErrNotCached) {
		t.Errorf("from a worker that gives nothing: %v", err)
	}
	if err := os.WriteFile(path, bytes.Repeat([]byte("damaged "), 400_000), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := ask(b, name); !errors.Is(err, checkpoint.ErrCorrupt) {
		t.Errorf("a damaged block: %v", err)
	}
	if _, err := ask(b, name); !errors.Is(err, checkpoint.ErrNotCached) {
		t.Errorf("it is still there: %v", err)
	}
	b.SetRevoked(&volleyv1.Revocations{Names: []*volleyv1.RevokedName{{Name: "a", AtMs: time.Now().Add(time.Hour).UnixMilli()}}}, false)
	if _, err := ask(b, name); status.Code(err) != codes.Unavailable && status.Code(err) != codes.Unauthenticated {
		t.Errorf("for one whose certificate is revoked: %v", err)
	}

	call := func(creds credentials.TransportCredentials, name []byte) error {
		conn, err := grpc.NewClient("passthrough:///"+b.Addr(), grpc.WithTransportCredentials(creds))
		if err != nil {
			return err
		}
		defer conn.Close()
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		s, err := volleyv1.NewPeerServiceClient(conn).GetBlock(ctx, &volleyv1.GetBlockRequest{Sha256: name})
		if err == nil {
			_, err = s.Recv()
		}
		return err
	}
	as := func(src pki.Source) credentials.TransportCredentials {
		return credentials.NewTLS(pki.PeerClientTLS(src, pki.Worker, "", func(pki.Identity) error { return nil }, "h2"))
	}
	mine := identity(t, ca, pki.Worker, "c")
	for _, bad := range [][]byte{nil, name[:31], append(name[:32:32], 0), []byte("../../../../etc/passwd")} {
		if err := call(as(mine), bad); status.Code(err) != codes.InvalidArgument {
			t.Errorf("%q: %v", bad, err)
		}
	}
	foreign, err := pki.CreateCA(t.TempDir(), pki.NewClusterID())
	if err != nil {
		t.Fatal(err)
	}
	for what, creds := range map[string]credentials.TransportCredentials{
		"a submitter":                as(identity(t, ca, pki.Submitter, "c")),
		"a coordinator":              as(identity(t, ca, pki.Coordinator, "c")),
		"a worker elsewhere":         as(identity(t, foreign, pki.Worker, "c")),
		"nobody, without encryption": insecure.NewCredentials(),
	} {
		if err := call(creds, name); status.Code(err) != codes.Unavailable {
			t.Errorf("%s: %v", what, err)
		}
	}
}

// TestByteRate: what is given goes out no faster than it may.
func TestByteRate(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p, began := &byteRate{perSecond: 1 << 20}, time.Now()
		for range 40 {
			if err := p.wait(t.Context(), 256<<10); err != nil {
				t.Fatal(err)
			}
		}
		if took := time.Since(began); took < 9500*time.Millisecond || took > 10*time.Second {
			t.Errorf("10 MiB took %s at 1 MiB a second", took)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		if err := p.wait(ctx, 1); err == nil {
			t.Error("who has gone still waits")
		}
	})
}
