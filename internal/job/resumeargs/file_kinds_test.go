// SPDX-License-Identifier: Apache-2.0

package resumeargs

import (
	"bytes"
	"os"
	"testing"
)

func TestEndOfShardWithSeveralArchives(t *testing.T) {
	t.Parallel()
	shard, err := os.ReadFile("testdata/__1_0.distcp") // from examples/launchers/sharded.py, with PyTorch 2.16
	if err != nil {
		t.Fatal(err)
	}
	root, err := os.OpenRoot(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer root.Close()
	firstArchive := bytes.Index(shard, []byte("PK\x05\x06")) + 22
	for size, want := range map[int]bool{len(shard): false, firstArchive: false, firstArchive - 1: true, 10: true} {
		if err := root.WriteFile("a.distcp", shard[:size], 0o600); err != nil {
			t.Fatal(err)
		}
		if complete, truncated := CheckEnd(root, "a.distcp"); complete || truncated != want {
			t.Errorf("%d of %d bytes: complete %v and truncated %v, want false and %v", size, len(shard), complete, truncated, want)
		}
	}
}
