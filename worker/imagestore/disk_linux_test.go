// SPDX-License-Identifier: Apache-2.0

package imagestore

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/volley-batch/volley/internal/image/imagetest"
	"github.com/volley-batch/volley/worker/diskspace"
)

//test:system
func TestFullDisk(t *testing.T) {
	t.Parallel()
	top := t.TempDir()
	if err := syscall.Mount("tmpfs", top, "tmpfs", 0, "size=1m,nr_inodes=5000"); err != nil {
		t.Skipf("no small file system can be mounted: %v", err)
	}
	t.Cleanup(func() { _ = syscall.Unmount(top, syscall.MNT_DETACH) })
	b := blobs{}
	large := imagetest.Tar(file("large", strings.Repeat("x", 2<<20)))
	s := openStore(t, Options{Dir: top, OpenBlob: b.open, MaxBytes: 1 << 30, MinFreeBytes: -1})
	wantFailure(t, s, b.add("while it is downloaded", large), "", "no space left on the disk of "+top)
	wantFailure(t, s, b.add("while it is unpacked", large.Gzip()), "", "no space left on the disk of "+top)

	// An unused image gives way, but not to one that cannot fit.
	for _, name := range []string{"a", "b"} {
		acquire(t, s, b.add(name, imagetest.Tar(file(name, strings.Repeat("x", 600<<10))).Gzip())).Release()
	}
	if _, err := s.Acquire(t.Context(), b.add("large", large.Gzip()), ""); err == nil || present(t, s) != "b" {
		t.Errorf("present: %s; error: %v", present(t, s), err)
	}
	if err := s.Remove(s.leastRecentlyUsed().id); err != nil {
		t.Fatal(err)
	}

	// Somebody else fills the disk after it was measured.
	s.space.stat = func(string) (diskspace.Free, error) { return diskspace.Free{Bytes: 1 << 40, Inodes: -1}, nil }
	wantFailure(t, s, b.add("unforeseen", large.Gzip()), "", "no space left on the disk of "+top)
}

// TestOwnGroup: a store in a directory that a team shares does not get the team's group.
//
//test:system
func TestOwnGroup(t *testing.T) {
	t.Parallel()
	top := t.TempDir()
	if err := os.Chown(top, -1, os.Getegid()+1); err != nil {
		t.Skipf("this user has no other group: %v", err)
	}
	if err := os.Chmod(top, 0o775|fs.ModeSetgid); err != nil {
		t.Fatal(err)
	}
	b := blobs{}
	s := openStore(t, Options{Dir: top + "/images", OpenBlob: b.open})
	acquire(t, s, b.add("a", imagetest.Tar(file("etc/a", "x"))))
	err := filepath.Walk(s.options.Dir, func(path string, info fs.FileInfo, err error) error {
		if err == nil && int(info.Sys().(*syscall.Stat_t).Gid) != os.Getegid() {
			t.Errorf("%s has the group of the directory above", path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
