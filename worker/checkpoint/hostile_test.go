// SPDX-License-Identifier: Apache-2.0

package checkpoint

import (
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/volley-batch/volley/internal/testing/longtest"
)

// TestHostileLinks: a task cannot have a worker read for it what it may not read itself,
// however quickly it changes files into links, nor hold it up by a pipe.
func TestHostileLinks(t *testing.T) {
	t.Parallel()
	const secret = "the key of the worker"
	store := openDir(t)
	home := t.TempDir()
	outside := filepath.Join(home, "outside")
	tree(t, outside, map[string]string{"key": secret})
	work := filepath.Join(home, "work")
	dir := filepath.Join(work, "checkpoint")
	mine := strings.Repeat("m", len(secret)) // as long: a reader asks for so much
	tree(t, dir, map[string]string{"key": mine, "sub/key": mine})
	if err := syscall.Mkfifo(filepath.Join(dir, "pipe"), 0o600); err != nil {
		t.Fatal(err)
	}
	l, err := NewRepo(store).Open(t.Context(), "c/1/0", Attempt{Lease: 1, WorkDir: work})
	if err != nil {
		t.Fatal(err)
	}

	var turns sync.WaitGroup
	done := make(chan struct{})
	turns.Go(func() { // files, and folders, become links and files again
		for {
			select {
			case <-done:
				return
			default:
			}
			for _, name := range []string{"key", "sub"} {
				path := filepath.Join(dir, name)
				_ = os.Rename(path, path+".was")
				_ = os.Symlink(filepath.Join(outside, map[string]string{"key": "key"}[name]), path)
				_ = os.Remove(path)
				_ = os.Rename(path+".was", path)
			}
		}
	})
	commits := 0
	for range longtest.Size(20, 60) {
		if _, err := l.Commit(t.Context(), dir, nil); err == nil {
			commits++
		}
	}
	close(done)
	turns.Wait()
	if commits == 0 {
		t.Error("nothing was ever stored: this test shows nothing")
	}

	// The directory itself becomes a link.
	if err := os.Rename(dir, dir+".was"); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(outside, dir); err != nil {
		t.Fatal(err)
	}
	if c, err := l.Commit(t.Context(), dir, nil); err == nil {
		t.Errorf("a directory outside was stored: %v", c)
	}
	for o, err := range store.List(t.Context(), "blocks/") {
		if err != nil {
			t.Fatal(err)
		}
		text := readAll(t, store, o.Key)
		if strings.Contains(text, secret) {
			t.Errorf("%s has the secret", o.Key)
		}
	}
}
