// SPDX-License-Identifier: Apache-2.0

package bundle

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/volley-batch/volley/internal/sys/hostcache"
)

func TestCachedBlobsAreVerified(t *testing.T) {
	t.Parallel()
	root, cache, content := t.TempDir(), t.TempDir(), []byte("weights")
	writeFile(t, root+"/model", content)
	dir := filepath.Join(cache, hostcache.KindData, "key")
	extractAndCompare(t, cutFolder(t, root), dir)
	readCached, model := OpenCachedBlobs(cache), filepath.Join(dir, FilesDir, "model")
	wantBlob := func(when, want string) {
		if got := readCached(digestOf(content)); string(got) != want {
			t.Errorf("%s: got %q, want %q", when, got, want)
		}
	}
	wantBlob("at first", "weights")
	must(t, os.Remove(model))
	wantBlob("after an eviction", "")
	writeFile(t, model, []byte("WEIGHTS"))
	wantBlob("after a task's write", "")
}
