// SPDX-License-Identifier: Apache-2.0

package stage

import (
	"archive/tar"
	"log/slog"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/data/bundle"
	"github.com/volley-batch/volley/internal/sys/hostcache"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// launchedStore has a new directory, and keeps its content in cacheDir.
func launchedStore(t *testing.T, cacheDir string, o hostcache.Options) *Store {
	t.Helper()
	s, cache := openStore(t), hostcache.New(cacheDir, o)
	t.Cleanup(cache.Close)
	s.KeepIn(cache, slog.New(slog.DiscardHandler))
	return s
}

func TestContentOutlastsTheStore(t *testing.T) {
	t.Parallel()
	folder, folderSource := archive(t, "venv", tar.Header{Typeflag: tar.TypeReg, Name: "content", Mode: 0o644})
	for name, tt := range map[string]struct {
		in     *volleyv1.Input
		source Source
		inner  string
	}{
		"file":    {input("a", "content", 0o644), give("content"), ""},
		"archive": {folder, folderSource, "/content"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			other := hostcache.New(dir, hostcache.Options{})
			runWorker := func(when string, transfers int) string {
				s := launchedStore(t, dir, hostcache.Options{})
				path, err := s.Fetch(t.Context(), tt.in, tt.source)
				must(t, err)
				other.Trim(t.Context(), 1)
				if got, err := os.ReadFile(path + tt.inner); string(got) != "content" || s.Transfers() != transfers || !strings.HasPrefix(path, s.PathOf(tt.in)) {
					t.Errorf("%s: %q at %s after %d transfers: %v", when, got, s.PathOf(tt.in), s.Transfers(), err)
				}
				must(t, s.Release([]*volleyv1.Input{tt.in}))
				return path + tt.inner
			}
			runWorker("at first", 1)
			file := runWorker("in the second run", 0)
			must(t, os.Chmod(file, 0o644))
			must(t, os.WriteFile(file, []byte("CONTENT"), 0))
			must(t, os.Chtimes(file, time.Time{}, time.Unix(1_700_000_000, 123_456_789)))
			must(t, os.Chmod(file, 0o444))
			runWorker("after a task's write", 1)
			other.Trim(t.Context(), 1)
			runWorker("after an eviction", 1)
		})
	}
}

func TestCoordinatorFindsFetchedChunk(t *testing.T) {
	t.Parallel()
	dir, chunk := t.TempDir(), input("a", "content", 0o644)
	_, err := launchedStore(t, dir, hostcache.Options{}).Fetch(t.Context(), chunk, give("content"))
	must(t, err)
	if got := bundle.OpenCachedBlobs(dir)(chunk.GetDigest()); string(got) != "content" {
		t.Errorf("got %q", got)
	}
}

func TestStoreDoesWithoutItsCache(t *testing.T) {
	t.Parallel()
	notFolder := t.TempDir() + "/file"
	must(t, os.WriteFile(notFolder, nil, 0o600))
	for name, s := range map[string]*Store{
		"full":   launchedStore(t, t.TempDir(), hostcache.Options{MinFreeBytes: 1 << 61}),
		"broken": launchedStore(t, notFolder, hostcache.Options{}),
	} {
		for _, content := range []string{"first", "second"} {
			path, err := s.Fetch(t.Context(), input("a", content, 0o644), give(content))
			if got, _ := os.ReadFile(path); string(got) != content || !strings.HasPrefix(path, s.dir) {
				t.Errorf("%s: %q at %s: %v", name, got, path, err)
			}
		}
	}
}
