// SPDX-License-Identifier: Apache-2.0

package checkpoint

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/volley-batch/volley/internal/data/objstore"
	"github.com/volley-batch/volley/internal/sys/atomicfile"
)

// fetches counts how often each block is read from a store.
type fetches struct {
	objstore.Store
	mu sync.Mutex
	of map[string]int
}

func (f *fetches) Get(ctx context.Context, key string, offset, n int64) (io.ReadCloser, objstore.Object, error) {
	if n > 0 && strings.HasPrefix(key, "blocks/") {
		f.mu.Lock()
		f.of[key]++
		f.mu.Unlock()
	}
	return f.Store.Get(ctx, key, offset, n)
}

// total is how many blocks were read since the last call.
func (f *fetches) total() (n int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, m := range f.of {
		n += m
	}
	clear(f.of)
	return n
}

func openCache(t *testing.T, dir string, size int64) *Cache {
	t.Helper()
	c, err := OpenCache(dir, size)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// TestCache: tasks on one machine that begin with the same files get them once, also after
// a restart; what is damaged or gone is got again, and nothing wrong is ever restored.
func TestCache(t *testing.T) {
	t.Parallel()
	store := &fetches{Store: openDir(t), of: map[string]int{}}
	base := t.TempDir()
	tree(t, base, map[string]string{"model": noise(1, blockSize+5), "a": "a", "sub/b": "b"})
	const blocks = 3 // two of the model, and one of small files
	commit(t, open(t, NewRepo(store), 1), base, nil)
	want := shown(t, base)
	dir := filepath.Join(t.TempDir(), "cache")
	restore := func(repo *Repo) {
		t.Helper()
		back := filepath.Join(t.TempDir(), "back")
		if _, err := repo.Get(t.Context(), "c/1/0", 0, back); err != nil {
			t.Error(err)
			return
		}
		same(t, shown(t, back), want)
	}

	repo := NewRepo(store)
	repo.UseCache(openCache(t, dir, 1<<30))
	var tasks sync.WaitGroup
	for range 4 {
		tasks.Go(func() { restore(repo) })
	}
	tasks.Wait()
	if n := store.total(); n != blocks {
		t.Errorf("four tasks have read %d blocks, want %d", n, blocks)
	}

	names, err := filepath.Glob(filepath.Join(dir, "*"))
	if err != nil || len(names) != blocks {
		t.Fatalf("%d files: %v", len(names), err)
	}
	if err := os.WriteFile(names[0], []byte("damaged"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(names[1]); err != nil {
		t.Fatal(err)
	}
	restore(repo)
	if n := store.total(); n != 2 {
		t.Errorf("one block was damaged and one was gone, and %d were read", n)
	}

	left := filepath.Join(dir, atomicfile.Prefix+strings.Repeat("A", 26))
	if err := os.WriteFile(left, []byte("half"), 0o600); err != nil {
		t.Fatal(err)
	}
	again := NewRepo(store)
	again.UseCache(openCache(t, dir, 1<<30))
	restore(again)
	if n := store.total(); n != 0 {
		t.Errorf("after a restart %d blocks were read", n)
	}
	if _, err := os.Stat(left); !os.IsNotExist(err) {
		t.Errorf("what a crash has left is still there: %v", err)
	}

	if err := os.RemoveAll(dir); err != nil {
		t.Fatal(err)
	}
	restore(again) // a cache that cannot keep anything does no harm
}

// TestCacheBound: there is never more than was allowed, and what was used last stays.
func TestCacheBound(t *testing.T) {
	t.Parallel()
	store := &fetches{Store: openDir(t), of: map[string]int{}}
	repo := NewRepo(store)
	dir := t.TempDir()
	const size = smallFileBytes // each task has one file of so many bytes
	repo.UseCache(openCache(t, dir, 3*size))
	restore := func(i int) int {
		t.Helper()
		if _, err := repo.Get(t.Context(), fmt.Sprint("c/1/", i), 0, filepath.Join(t.TempDir(), "back")); err != nil {
			t.Fatal(err)
		}
		return store.total()
	}
	for i := range 5 {
		l, err := repo.Open(t.Context(), fmt.Sprint("c/1/", i), Attempt{Lease: 1})
		if err != nil {
			t.Fatal(err)
		}
		from := t.TempDir()
		tree(t, from, map[string]string{"x": noise(uint64(i), size)})
		commit(t, l, from, nil)
	}
	for _, step := range []struct{ task, reads int }{{0, 1}, {1, 1}, {2, 1}, {0, 0}, {3, 1}, {0, 0}, {1, 1}, {3, 0}, {2, 1}} {
		if n := restore(step.task); n != step.reads {
			t.Errorf("task %d has read %d blocks, want %d", step.task, n, step.reads)
		}
		entries, err := os.ReadDir(dir)
		if err != nil || len(entries) > 3 {
			t.Fatalf("%d blocks are there: %v", len(entries), err)
		}
	}
}
