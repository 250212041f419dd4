// SPDX-License-Identifier: Apache-2.0

package stage

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"
)

func TestOnlyChangedPlacedFilesStay(t *testing.T) {
	t.Parallel()
	for _, isAdopted := range []bool{false, true} {
		dir := t.TempDir()
		source := filepath.Join(t.TempDir(), "source")
		modified := time.Unix(1000, 0)
		var placed, adopted PlacedFiles
		err := os.WriteFile(source, []byte("old"), 0o600)
		for _, path := range []string{"a/same", "a/same", "a/changed", "b/c/same"} {
			err = errors.Join(err, readWholeFile(source, func(content Section) error { return placed.Put(dir, path, content, 0o644, modified) }))
			adopted.Adopt(path, 3, modified)
		}
		if err := errors.Join(err, os.WriteFile(dir+"/a/changed", []byte("new"), 0o600)); err != nil {
			t.Fatal(err)
		}
		if isAdopted {
			placed = adopted
		} else if err := os.Chtimes(dir+"/a/same", time.Time{}, modified.Add(time.Hour)); err != nil {
			t.Fatal(err)
		}
		placed.RemoveUnchanged(dir, nil)
		left, _ := fs.Glob(os.DirFS(dir), "*/*")
		if text, _ := os.ReadFile(source); string(text) != "old" || !slices.Equal(left, []string{"a/changed"}) {
			t.Errorf("adopted %t: %q are left, and the source has %q", isAdopted, left, text)
		}
	}
}
