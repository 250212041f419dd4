// SPDX-License-Identifier: Apache-2.0

package objstore

import (
	"errors"
	"os"
	"testing"

	"github.com/volley-batch/volley/internal/testing/foreigntest"
)

func TestDeleteKeepsALinkToAnotherDisk(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	store, err := OpenDir(root)
	if err := errors.Join(err, os.Symlink(t.TempDir(), root+"/moved"), os.WriteFile(root+"/moved/unused", nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	foreigntest.Plant(t, root, "moved/used")
	if err := store.Delete(t.Context(), "moved/unused"); err != nil {
		t.Error(err)
	}
}
