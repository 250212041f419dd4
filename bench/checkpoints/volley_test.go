// SPDX-License-Identifier: Apache-2.0

package checkpoints

import (
	"context"
	"fmt"
	"io"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/data/objstore"
	"github.com/volley-batch/volley/internal/data/objstore/s3store"
	"github.com/volley-batch/volley/internal/data/objstore/s3test"
	"github.com/volley-batch/volley/internal/testing/longtest"
	"github.com/volley-batch/volley/worker/checkpoint"
)

// counted counts what is written to a store, whatever it is.
type counted struct {
	objstore.Store
	bytes, objects atomic.Int64
}

func (c *counted) Put(ctx context.Context, key string, body io.ReadSeeker, cond objstore.Condition) (objstore.Object, error) {
	o, err := c.Store.Put(ctx, key, body, cond)
	if err == nil {
		c.bytes.Add(o.Size)
		c.objects.Add(1)
	}
	return o, err
}

func open(t *testing.T, bucket string) *counted {
	t.Helper()
	t.Setenv("AWS_ACCESS_KEY_ID", s3test.AccessKey)
	t.Setenv("AWS_SECRET_ACCESS_KEY", s3test.SecretKey)
	s, err := s3store.Open(t.Context(), config(bucket))
	if err != nil {
		t.Fatal(err)
	}
	return &counted{Store: s}
}

// save makes a checkpoint, and returns how long that took.
func save(t *testing.T, l *checkpoint.History, dir string) float64 {
	t.Helper()
	flushPageCache()
	begin := time.Now()
	if _, err := l.Commit(t.Context(), dir, nil); err != nil {
		t.Fatal(err)
	}
	return time.Since(begin).Seconds()
}

func line(t *testing.T, s objstore.Store, name string) *checkpoint.History {
	t.Helper()
	l, err := checkpoint.NewRepo(s).Open(t.Context(), name, checkpoint.Attempt{Lease: 1})
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// changed is a checkpoint after a small change.
type changed struct {
	Changed float64   `json:"changed"` // part of the tree
	Sent    []float64 `json:"sent"`    // part of the tree, with all that is written beside files
	Seconds []float64 `json:"seconds"`
}

// change saves a tree of which a hundredth is new, as the worker does: with the line that
// has saved it before.
func change(t *testing.T, server *s3test.Server, tree *tree) (c changed) {
	const name = "change"
	store := open(t, server.Bucket(name))
	defer server.Remove(name)
	l := line(t, store, "bench/1/0")
	save(t, l, tree.dir)
	for range max(*rounds, 3) {
		c.Changed = float64(tree.change(1)) / float64(tree.bytes)
		before := store.bytes.Load()
		took := save(t, l, tree.dir)
		sent := float64(store.bytes.Load()-before) / float64(tree.bytes)
		if sent > 1.5*c.Changed {
			t.Errorf("%.2f %% of the tree were sent after %.2f %% had changed", 100*sent, 100*c.Changed)
		}
		c.Sent, c.Seconds = append(c.Sent, sent), append(c.Seconds, took)
		t.Logf("%.2f %% changed, %.2f %% sent in %.3fs", 100*c.Changed, 100*sent, took)
	}
	return c
}

// swept is what several tasks store that begin with the same files.
type swept struct {
	Tasks   int     `json:"tasks"`
	Changed float64 `json:"changed"` // part of the tree that each writes anew
	Stored  float64 `json:"stored"`  // by all of them, as a multiple of the first
}

func sweep(t *testing.T, server *s3test.Server, tree *tree) (s swept) {
	const name = "sweep"
	store := open(t, server.Bucket(name))
	defer server.Remove(name)
	first := int64(0)
	for i := range longtest.Size(3, 8) {
		s.Changed = float64(tree.change(5)) / float64(tree.bytes)
		// A repository for each: they may be on as many machines.
		took := save(t, line(t, store, fmt.Sprintf("bench/1/%d", i)), tree.dir)
		if i == 0 {
			first = store.bytes.Load()
		}
		s.Tasks, s.Stored = i+1, float64(store.bytes.Load())/float64(first)
		t.Logf("%d tasks: %.2f times the bytes of the first, %.2fs", s.Tasks, s.Stored, took)
	}
	if s.Stored > 1+float64(s.Tasks-1)/7 { // eight tasks store at most twice as much
		t.Errorf("%d tasks store %.2f times what one does", s.Tasks, s.Stored)
	}
	return s
}

// small is a directory with nothing but small files.
type small struct {
	Files   int     `json:"files"`
	Bytes   int64   `json:"bytes"`
	Objects int64   `json:"objects"`
	Save    float64 `json:"saveSeconds"`
	Restore float64 `json:"restoreSeconds"`
}

func smallFiles(t *testing.T, server *s3test.Server) (s small) {
	const name = "small"
	tree := &tree{tb: t, dir: t.TempDir(), noise: newNoise(2)}
	for i := range *records {
		tree.write(fmt.Sprintf("%03d/%06d", i/1000, i), int64(tree.noise.Uint64()%8192))
	}
	store := open(t, server.Bucket(name))
	defer server.Remove(name)
	s.Files, s.Bytes = *records, tree.bytes
	s.Save = save(t, line(t, store, "bench/1/0"), tree.dir)
	s.Objects = store.objects.Load()
	if s.Objects > 100 {
		t.Errorf("%d files are %d objects", s.Files, s.Objects)
	}
	back := filepath.Join(t.TempDir(), "back")
	l := line(t, store, "bench/1/0")
	flushPageCache()
	begin := time.Now()
	if _, err := l.Restore(t.Context(), back); err != nil {
		t.Fatal(err)
	}
	s.Restore = time.Since(begin).Seconds()
	if digest(t, back) != digest(t, tree.dir) {
		t.Fatal("what came back is not what was saved")
	}
	t.Logf("%d files, %d bytes: %d objects, saved in %.2fs, restored in %.2fs", s.Files, s.Bytes, s.Objects, s.Save, s.Restore)
	return s
}
