// SPDX-License-Identifier: Apache-2.0

package checkpoint

import (
	"path/filepath"
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TestDeleteUnusedBlocks: the blocks of a deleted job go at once, and yet a worker that remembers them saves whole
// checkpoints of the same content.
func TestDeleteUnusedBlocks(t *testing.T) {
	t.Parallel()
	store, dir, ctx := openDir(t), t.TempDir(), t.Context()
	worker, leader := NewRepo(store), NewRepo(store)
	tree(t, dir, map[string]string{"state": "12345"})
	save := func() { commit(t, open(t, worker, 1), dir, nil) }
	wantReadable := func() {
		t.Helper()
		if _, err := leader.Get(ctx, "c/1/0", 0, filepath.Join(t.TempDir(), "got")); err != nil {
			t.Fatal(err)
		}
	}
	deleteJob := func(when string, wantBytes int64, isNobodySaving func(call int) bool) {
		t.Helper()
		calls, space := 0, &volleyv1.PlaceSpace{}
		_, err := DropJob(ctx, leader, "c", 1)
		if err == nil {
			_, err = DeleteUnusedBlocks(ctx, leader, "c", func() bool { calls++; return isNobodySaving(calls) })
		}
		if err == nil {
			err = AddSpace(ctx, leader, "c", space)
		}
		if err != nil || space.GetAreas()[0].GetBytes() != wantBytes {
			t.Fatalf("%s: the store has %v, want %d bytes: %v", when, space, wantBytes, err)
		}
	}
	idle := func(int) bool { return true }

	save()
	deleteJob("a task is saving", 5, func(int) bool { return false })
	deleteJob("a task has begun meanwhile", 5, func(call int) bool { return call == 1 })
	deleteJob("idle", 0, idle)
	save()
	wantReadable()
	deleteJob("a task saves just before the deletion", 5, func(call int) bool {
		if call == 2 {
			save()
		}
		return true
	})
	wantReadable()

	if err := leader.Pin(ctx, "c/1/0", 1, true); err != nil {
		t.Fatal(err)
	}
	deleteJob("pinned", 5, idle)
	if err := leader.Pin(ctx, "c/1/0", 1, false); err != nil {
		t.Fatal(err)
	}
	if _, err := worker.Open(ctx, "other/1/0", Attempt{Lease: 1}); err != nil {
		t.Fatal(err)
	}
	deleteJob("beside another cluster", 5, idle)
}

func TestCacheEvictsBlocksOfJob(t *testing.T) {
	t.Parallel()
	repo, cache, dir := NewRepo(openDir(t)), openCache(t, t.TempDir(), 1<<20), t.TempDir()
	repo.UseCache(cache)
	tree(t, dir, map[string]string{"state": "12345"})
	commit(t, open(t, repo, 1), dir, nil)
	if _, err := repo.Get(t.Context(), "c/1/0", 0, filepath.Join(t.TempDir(), "got")); err != nil {
		t.Fatal(err)
	}
	cache.EvictIf(func(job string) bool { return job != "1" })
	kept := cache.size
	cache.EvictIf(func(job string) bool { return job == "1" })
	if kept != 5 || cache.size != 0 {
		t.Errorf("the cache has %d bytes without other jobs, and %d without its own", kept, cache.size)
	}
}
