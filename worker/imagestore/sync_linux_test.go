// SPDX-License-Identifier: Apache-2.0

package imagestore

import (
	"errors"
	"os"
	"slices"
	"testing"
)

// TestSingleSyncs: either everything is listed, or nothing, and the whole file system is synced.
func TestSingleSyncs(t *testing.T) {
	t.Parallel()
	top := t.TempDir()
	if err := errors.Join(os.Mkdir(top+"/bin", 0o755), os.WriteFile(top+"/bin/sh", nil, 0o755)); err != nil {
		t.Fatal(err)
	}
	all := []string{top, top + "/bin", top + "/bin/sh"}
	check := func(most int, journaled bool, want []string) {
		t.Helper()
		if got := listSingleSyncs(top, most, journaled); !slices.Equal(got, want) {
			t.Errorf("at most %d, journaled %t: got %q, want %q", most, journaled, got, want)
		}
	}
	check(3, false, all)
	check(2, true, nil)
	if err := os.Symlink("/", top+"/link"); err != nil {
		t.Fatal(err)
	}
	check(3, true, all)
	check(9, false, nil)
}
