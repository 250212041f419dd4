// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// TestFullStoreDirectory: what a task has come to does not fit into the directory that is its
// store. The task succeeds, and its user is told where the files are.
func TestFullStoreDirectory(t *testing.T) {
	t.Parallel()
	f := newFolder(t)
	store := filepath.Join(f.dir, "store")
	disk := newDisks(t, 1<<20, store)
	f.write("a.yaml", "name: a\nrun: head -c 3000000 /dev/urandom > checkpoint/model\ncheckpoint: {}\n")
	run := disk.within("sh", "-c", `cd "$1" && exec "$2" run a.yaml`, "sh", f.dir, volley)
	cmd := exec.Command(run[0], run[1:]...)
	cmd.Env = append(os.Environ(), "XDG_CONFIG_HOME="+filepath.Join(f.dir, "config"), "VOLLEY_STORE="+store)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	out, errs, _ := f.volley("show", "a")
	if !strings.Contains(out, "its last checkpoint is not stored: no room left; it is left in "+f.dir) {
		t.Errorf("volley show:\n%s%s", out, errs)
	}
}
