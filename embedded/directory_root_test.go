// SPDX-License-Identifier: Apache-2.0

package embedded

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// TestRootInDirectoryOfAnotherUser: that user can read what root has made there.
//
//test:system
func TestRootInDirectoryOfAnotherUser(t *testing.T) {
	t.Parallel()
	if os.Geteuid() != 0 {
		t.Skip("only root can give files away")
	}
	const user = 65534
	dir := shortDir(t)
	program := filepath.Join(filepath.Dir(dir), "program")
	for _, err := range []error{
		os.Mkdir(dir, 0o700), os.Chown(dir, user, user),
		os.WriteFile(program, nil, 0o755), os.Link(program, filepath.Join(dir, "link")), os.Symlink(program, filepath.Join(dir, "symlink")),
	} {
		if err != nil {
			t.Fatal(err)
		}
	}
	in, err := Open(t.Context(), Config{Dir: dir, Worker: true})
	if err != nil {
		t.Fatal(err)
	}
	if err := in.Close(); err != nil {
		t.Fatal(err)
	}
	files := 0
	if err := filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := e.Info()
		if err != nil {
			return err
		}
		want := uint32(user)
		if e.Name() == "link" {
			want = 0
		}
		if uid := info.Sys().(*syscall.Stat_t).Uid; uid != want {
			t.Errorf("%s belongs to user %d, want %d", path, uid, want)
		}
		files++
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	if files < 10 {
		t.Errorf("%d files: nothing was made", files)
	}
}

//test:system
func TestExplainPermission(t *testing.T) {
	t.Parallel()
	if os.Geteuid() != 0 {
		t.Skip("only root can give files away")
	}
	const user = 65534
	dir := t.TempDir()
	if err := os.Chown(dir, user, user); err != nil {
		t.Fatal(err)
	}
	explains := func(err error) bool {
		return strings.Contains(explainPermission(dir, user, err).Error(), "sudo chown -R 65534 '"+dir+"'")
	}
	if explains(syscall.EPERM) {
		t.Error("root is blamed although it has no file there")
	}
	if err := os.WriteFile(filepath.Join(dir, "journal"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if !IsRootAsGuest(dir) || !explains(syscall.EPERM) || explains(syscall.ENOSPC) {
		t.Errorf("guest %t, EPERM %t, ENOSPC %t", IsRootAsGuest(dir), explains(syscall.EPERM), explains(syscall.ENOSPC))
	}
}
