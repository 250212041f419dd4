// SPDX-License-Identifier: Apache-2.0

package environment

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"testing"
)

// Identities depend on this order.
func TestWalkerKeepsTheOrderOfWalkDir(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for n := range 60 {
		writeAged(t, fmt.Sprintf("%s/p%d/m%d/%d.py", dir, n%12, n%5, n), "", 0)
		writeAged(t, fmt.Sprintf("%s/p%d-1.dist-info/RECORD", dir, n%12), "", 0)
	}
	var want []string
	if err := fs.WalkDir(os.DirFS(dir), ".", func(path string, _ fs.DirEntry, err error) error {
		want = append(want, path)
		return err
	}); err != nil {
		t.Fatal(err)
	}
	for _, goroutines := range []int{1, maxWalkGoroutines} {
		entries, err := (&walker{dir: dir, goroutines: goroutines}).findEntries(t.Context())
		got := []string{"."}
		for _, e := range entries {
			got = append(got, e.rel)
		}
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("%d goroutines found %v, %v; want %v", goroutines, got, err, want)
		}
	}
	if _, err := List(t.Context(), dir+"/missing"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a missing folder gave %v", err)
	}
}
