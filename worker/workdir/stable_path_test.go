// SPDX-License-Identifier: Apache-2.0

package workdir

import (
	"errors"
	"io/fs"
	"os"
	"testing"
)

// TestStablePath: one directory is there at a time, and goes home after its worker was killed.
func TestStablePath(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	first, second, stable := root+"/7/3.1", root+"/8/0.1", StablePath(root, StableName("7", 3, 0), 0)
	if err := errors.Join(os.MkdirAll(first+"/out", 0o700), os.MkdirAll(second, 0o700), moveToStablePath(first, stable), FreeStablePaths(root, func(string) bool { return true })); err != nil {
		t.Fatal(err)
	}
	if StablePathOf(first) != stable || Find(root, "7", 3, 1) != first || !IsUsedBySameTask(stable, root+"/7/3.2") || IsUsedBySameTask(stable, second) {
		t.Error("the running attempt is not found")
	}
	if err := moveToStablePath(second, stable); !errors.Is(err, fs.ErrExist) {
		t.Errorf("a second task: %v", err)
	}
	if err := FreeStablePaths(root, func(string) bool { return false }); err != nil || StablePathOf(first) != "" || !hasEntries(stable) {
		t.Errorf("not at home with a link to it: %v", err)
	}
	if err := moveToStablePath(second, stable); err != nil || hasEntries(stable) || !hasEntries(first) {
		t.Errorf("the files of two attempts are mixed: %v", err)
	}
	err := errors.Join(MoveHome(second), os.Remove(second))
	RemoveDeadLinks(root, "7")
	if err != nil || hasEntries(root+"/7"+stableSuffix) {
		t.Errorf("a link is left: %v", err)
	}
	for _, name := range []string{"", "7", "../3", "7/../3", "7/3/4"} {
		if got := StablePath(root, name, 0); got != "" {
			t.Errorf("%q is at %s", name, got)
		}
	}
}
