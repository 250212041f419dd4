// SPDX-License-Identifier: Apache-2.0

package diskspace

import (
	"runtime"
	"syscall"
	"testing"
)

func TestReadOnlyDiskHasNoSpace(t *testing.T) {
	dir := t.TempDir()
	runtime.LockOSThread() // for good: the thread gets mounts of its own
	if err := syscall.Unshare(syscall.CLONE_NEWNS); err != nil {
		t.Skip("only root can mount: ", err)
	}
	if err := syscall.Mount("", "/", "", syscall.MS_PRIVATE|syscall.MS_REC, ""); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Mount("none", dir, "tmpfs", syscall.MS_RDONLY, "size=1G"); err != nil {
		t.Fatal(err)
	}
	defer syscall.Unmount(dir, 0) //nolint:errcheck // the removal of dir would fail
	if free, err := Stat(dir); err != nil || free.Bytes != 0 {
		t.Errorf("got %+v, %v", free, err)
	}
}
