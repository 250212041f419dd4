// SPDX-License-Identifier: Apache-2.0

package filewriters

import (
	"os"
	"path/filepath"
	"testing"
)

func TestOnlyAWriterCounts(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "data")
	if ExistAt(path) {
		t.Error("a missing file has a writer")
	}
	for _, mode := range []int{os.O_RDWR, os.O_RDONLY, os.O_WRONLY} {
		f, err := os.OpenFile(path, mode|os.O_CREATE, 0o600)
		if err != nil {
			t.Fatal(err)
		}
		if got := ExistAt(path); got != (mode != os.O_RDONLY) {
			t.Errorf("with the mode %d it has a writer: %t", mode, got)
		}
		_ = f.Close()
	}
}
