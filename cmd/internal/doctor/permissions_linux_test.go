// SPDX-License-Identifier: Apache-2.0

package doctor

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

const nobody = 65534

// TestUnreadableIsNotDamaged: no remedy removes or restores what could not be read.
func TestUnreadableIsNotDamaged(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	chmod(t, filepath.Dir(dir), 0o755)
	chmod(t, dir, 0o755)
	names := []string{"node-id"}
	for i := range maxNamed + 1 {
		names = append(names, fmt.Sprintf("%064x", i))
	}
	for _, name := range names {
		if err := os.WriteFile(filepath.Join(dir, name), nil, 0); err != nil {
			t.Fatal(err)
		}
	}
	done := make(chan Report)
	go func() {
		// Root reads everything, except in this thread, which ends with the goroutine.
		runtime.LockOSThread()
		_ = unix.Setfsuid(nobody) // nothing changes for other users
		var r Report
		checkBlobs(t.Context(), &r, dir, "remove it")
		checkNodeIdentity(&r, dir)
		done <- r
	}()
	r := <-done
	expect(t, r, Fail, "blobs", "6 of 6 blobs are not checked: permission denied")
	expect(t, r, Fail, "identity", "permission denied")
	if len(r) != 2 || r[0].Remedy != deniedRemedy || r[1].Remedy != deniedRemedy {
		t.Errorf("%v", r)
	}
}

// TestRemedySparesTheProgram runs the remedy, in a directory with a hard link to the installed program.
func TestRemedySparesTheProgram(t *testing.T) {
	t.Parallel()
	top := t.TempDir()
	dir, program := filepath.Join(top, "it's $HOME"), filepath.Join(top, "volley")
	if err := errors.Join(
		os.MkdirAll(filepath.Join(dir, "worker/bin"), 0o700), os.WriteFile(program, nil, 0o600), os.Link(program, filepath.Join(dir, "worker/bin/volley")),
	); err != nil {
		t.Fatal(err)
	}
	chmod(t, program, 0o775)
	for i := range maxNamed + 1 {
		path := filepath.Join(dir, fmt.Sprint(i))
		if err := os.WriteFile(path, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		chmod(t, path, 0o666)
	}
	_ = os.Chown(dir, nobody, -1) // only root can; for others the modes are what is wrong
	var before, after Report
	checkPermissions(t.Context(), &before, dir)
	remedy := before[len(before)-1].Remedy
	if out, err := exec.CommandContext(t.Context(), "/bin/sh", "-c", strings.TrimPrefix(remedy, "sudo ")).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v: %s", remedy, err, out)
	}
	if checkPermissions(t.Context(), &after, dir); after.Count(OK) != len(after) {
		t.Errorf("after %s: %v", remedy, after)
	}
	info, err := os.Stat(program)
	if err != nil {
		t.Fatal(err)
	}
	if uid, _ := owner(info); uid != os.Geteuid() || info.Mode().Perm() != 0o775 {
		t.Errorf("the program belongs to user %d and has the mode %v", uid, info.Mode())
	}
}
