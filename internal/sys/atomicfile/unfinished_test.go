// SPDX-License-Identifier: Apache-2.0

package atomicfile

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestRemoveUnfinished(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("TMPDIR", dir)
	_, remove, scratchErr := MakeScratchDir("scratch")
	defer remove()
	half, err := Create(filepath.Join(dir, "half"), 0o600)
	if err := errors.Join(err, scratchErr, WriteNoSync(filepath.Join(dir, "whole"), nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	defer half.Discard()
	RemoveUnfinished()
	if left, err := os.ReadDir(dir); len(left) != 1 || left[0].Name() != "whole" {
		t.Errorf("left are %v: %v", left, err)
	}
}
