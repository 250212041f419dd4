// SPDX-License-Identifier: Apache-2.0

package output

import (
	"os"
	"testing"

	"github.com/volley-batch/volley/internal/data/objstore"
	"github.com/volley-batch/volley/internal/testing/foreigntest"
)

func TestLogsOfABatchSystemAreNoSegments(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	foreigntest.Plant(t, dir, "1.out", "000001.out", "123456.err")
	if err := os.Chmod(dir+"/000001.out", 0o644); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		s, err := Open(dir, Options{})
		if err != nil {
			t.Fatal(err)
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

func TestCopiesOfPacksAreNoPacks(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	const pack = "00000000000000000001.00000001.1-1"
	foreigntest.Plant(t, dir+"/output", "c/node/"+pack+".bak", "c/copy/node/"+pack, "c/node/1.2.3-4", "c2/node/"+pack)
	store, err := objstore.OpenDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	if packs, err := NewArchive(store, "c").Packs(t.Context(), ""); len(packs) > 0 || err != nil {
		t.Errorf("got %v, %v", packs, err)
	}
}
