// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestStoreInAnOpenDirectory has a store whose modes protect nothing, and which the worker knows by a link.
func TestStoreInAnOpenDirectory(t *testing.T) {
	t.Parallel()
	c := newColleagues(t)
	store, err := os.MkdirTemp("/run", "volley-test-") // tasks have a /tmp of their own
	must(t, err)
	t.Cleanup(func() { os.RemoveAll(store) })
	must(t, os.Chmod(store, 0o755))
	must(t, os.Symlink(store, c.data("link")))
	c.startNode(`set -- "$@" --store link`, nil)

	c.as("ann", 0, "run", c.write("train.yaml", "checkpoint: {}\nrun: echo weights | tee $VOLLEY_CHECKPOINT_DIR/model\n"))
	if blocks, _ := filepath.Glob(store + "/blocks/*/*"); len(blocks) == 0 {
		t.Fatal("Ann's checkpoint is not in the store")
	}
	c.as("bob", 0, "run", c.write("look.yaml", `run: cd /run; test -z "$(ls `+filepath.Base(store)+`)"`))

	if report := c.must("doctor", "--strict"); !strings.Contains(report, "open to other users (mode 0755)") {
		t.Errorf("the doctor does not name the store:\n%s", report)
	}
	must(t, os.Chmod(store, 0o750))
	if report := c.must("doctor"); strings.Contains(report, "open to other users") {
		t.Errorf("the doctor names a closed store:\n%s", report)
	}
}
