// SPDX-License-Identifier: Apache-2.0

package checkpoint

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/data/objstore"
	"github.com/volley-batch/volley/internal/testing/foreigntest"
)

func TestCollectorKeepsWhatItHasNotMade(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	hash := strings.Repeat("ab", 32)
	const manifest = "lines/c/1/0/7-18f0123456789abc"
	foreign := []string{"lines/poem.txt", "lines/v/1.2.3", "lines/c/1/0/2024-05-01", manifest + ".bak", "blocks/city.csv", "blocks/copy/" + hash}
	foreigntest.Plant(t, dir, append(foreign, "clock")...)
	strays := []string{manifest, "lines/c/1/0/7-2-18f0123456789abc", "lines/c/1/0/7.1.2", "lines/c/1/0/7.node-1", "lines/c/1/0/7.node-request"}
	store, err := objstore.OpenDir(dir)
	for _, key := range strays {
		path := filepath.Join(dir, key)
		err = errors.Join(err, os.WriteFile(path, nil, 0o600), os.Chtimes(path, time.Time{}, time.Unix(1, 0)))
	}
	if err != nil {
		t.Fatal(err)
	}
	got, err := NewRepo(store).Collect(t.Context(), false)
	if want := (CollectStats{Manifests: len(strays), Unknown: len(foreign)}); got != want || err != nil {
		t.Errorf("got %+v, %v, want %+v", got, err, want)
	}
	if _, err := DeleteUnusedBlocks(t.Context(), NewRepo(store), "c", func() bool { return true }); err != nil {
		t.Error(err)
	}
}

func TestCacheRemovesOnlyCachedBlocks(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	hash := strings.Repeat("ab", 32)
	foreigntest.Plant(t, dir, "city.csv", ".part-00000.crc")
	openCache(t, dir, 1<<30).EvictIf(func(string) bool { return true })
	foreigntest.Plant(t, dir, "ab/"+hash) // of a store in the data directory
	if err := os.WriteFile(filepath.Join(dir, hash), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	RemoveCache(dir)
	if _, err := os.Stat(filepath.Join(dir, hash)); err == nil {
		t.Error("the cached block stays")
	}
}

func TestHistoryDeletesOnlyWhatItsHeadLists(t *testing.T) {
	t.Parallel()
	top := t.TempDir()
	foreigntest.Plant(t, top, "store/lines/c/1/0/head.bak", "store/lines/c/1/0/1.node-0.bak", "mine/model.pt")
	store, err := objstore.OpenDir(filepath.Join(top, "store"))
	if err != nil {
		t.Fatal(err)
	}
	repo := NewRepo(store)
	h := open(t, repo, 1)
	dir := t.TempDir()
	for size := range 5 {
		if err := overwrite(dir, "model.pt", strings.Repeat("x", size)); err != nil {
			t.Fatal(err)
		}
		commit(t, h, dir, nil)
	}
	if _, err := repo.Get(t.Context(), h.name, 0, filepath.Join(top, "mine")); err == nil {
		t.Error("a checkpoint was restored into a folder with other files")
	}
	NewNode(h, NodePlace{}, nil).deleteShares(t.Context())
	if removed, _, err := repo.Remove(t.Context(), h.name, 0, false); removed == 0 || err != nil {
		t.Errorf("removed %d checkpoints: %v", removed, err)
	}
}
