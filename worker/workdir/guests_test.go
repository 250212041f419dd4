// SPDX-License-Identifier: Apache-2.0

package workdir

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestFindLeadsGuestsToTheirDirectory(t *testing.T) {
	t.Parallel()
	for _, size := range []uint64{20, 3 * bucketSize} {
		for _, leavesFile := range []bool{true, false} {
			root := t.TempDir()
			s := NewSlot(root, 0, nil, func() bool { return false })
			dir, err := s.Make("1", size, 0, 1)
			var g Guests
			guests := []uint64{11, size - 1}
			for _, index := range guests {
				err = errors.Join(err, s.AddGuest(&g, dir, "1", size, index, 1))
			}
			want := ""
			if leavesFile {
				want, err = dir, errors.Join(err, os.WriteFile(filepath.Join(dir, "thumbnail"), nil, 0o600))
			}
			if err := errors.Join(err, s.Release(dir, nil, false)); err != nil {
				t.Fatal(err)
			}
			s.CloseGuests(&g)
			s.Close()
			for _, index := range guests {
				if got := Find(root, "1", index, 1); got != want {
					t.Errorf("task %d of %d: got %q, want %q", index, size, got, want)
				}
			}
			if got := Find(root, "1", 1, 1) + Find(root, "1", 11, 2); got != "" {
				t.Errorf("attempts that did not run there: %q", got)
			}
			if left, _ := os.ReadDir(root); !leavesFile && len(left) > 0 {
				t.Errorf("of %d tasks without files, left behind: %v", size, left)
			}
		}
	}
}
