// SPDX-License-Identifier: Apache-2.0

package sandbox

import (
	"errors"
	"os"
	"path/filepath"
	"strconv"

	"golang.org/x/sys/unix"
)

// cover is an empty file system in memory over one of Options.Private, with a mount for each thing that is shown. Names
// are relative to that directory.
//
// Only mountAt is called in the namespace of the view. Elsewhere the kernel lets a mount point be renamed, which takes
// its mounts along, and be removed, which ends them (mount_namespaces(7), "Restrictions on mount namespaces").
type cover struct {
	dir string
	// below and top are path descriptors of the real directory, and of what covers it.
	below, top int
}

// mountCover is called in the namespace of the view.
func mountCover(dir string, readOnly bool) (_ *cover, err error) {
	// The directory is first mounted on itself: mounts that propagate have the flags of their source.
	fd, err := openPath(dir)
	if err != nil {
		return nil, err
	}
	defer closeFD(fd)
	if err := bind(fd, dir, readOnly); err != nil {
		return nil, err
	}
	c := &cover{dir: dir}
	c.below, err = openPath(dir)
	if err != nil {
		return nil, err
	}
	err = mount("volley", dir, "tmpfs", unix.MS_NOSUID|unix.MS_NODEV, "mode=0711,size=1m")
	if err == nil {
		err = mount("", dir, "", unix.MS_SHARED, "")
	}
	if err == nil {
		c.top, err = openPath(dir)
	}
	if err != nil {
		closeFD(c.below)
		return nil, err
	}
	return c, nil
}

func (c *cover) close() {
	closeFD(c.below)
	closeFD(c.top)
}

// makeDirs makes a directory and those above it.
func (c *cover) makeDirs(name string) error {
	if name == "." {
		return nil
	}
	err := unix.Mkdirat(c.top, name, 0o755)
	if errors.Is(err, unix.ENOENT) {
		err = errors.Join(c.makeDirs(filepath.Dir(name)), unix.Mkdirat(c.top, name, 0o755))
	}
	switch {
	case errors.Is(err, unix.EEXIST):
		return nil
	case err != nil:
		return err
	}
	return unix.Fchmodat(c.top, name, 0o755, 0) // whatever the umask
}

// removeDirs removes a directory and those above it, as far as they are empty.
func (c *cover) removeDirs(name string) {
	for ; name != "."; name = filepath.Dir(name) {
		if err := unix.Unlinkat(c.top, name, unix.AT_REMOVEDIR); err != nil {
			return
		}
	}
}

// makeMountPoint makes an empty directory or file.
func (c *cover) makeMountPoint(name string, isDir bool) error {
	if err := c.makeDirs(filepath.Dir(name)); err != nil {
		return err
	}
	return createEntry(c.top, name, isDir, 0o755)
}

// mountAt shows the real file of that name.
func (c *cover) mountAt(name string) error {
	pathIn := func(dir int) string { return "/proc/self/fd/" + strconv.Itoa(dir) + "/" + name }
	return os.NewSyscallError("mount", unix.Mount(pathIn(c.below), pathIn(c.top), "", unix.MS_BIND, ""))
}

// moveMount takes a few microseconds, where ending a mount waits for all CPUs.
func (c *cover) moveMount(from, to string) error {
	if parent := filepath.Dir(from); parent != filepath.Dir(to) {
		if err := c.makeDirs(filepath.Dir(to)); err != nil {
			return err
		}
		defer c.removeDirs(parent)
	}
	return os.NewSyscallError("rename", unix.Renameat(c.top, from, c.top, to))
}

// removeMount undoes makeMountPoint and mountAt.
func (c *cover) removeMount(name string, isDir bool) error {
	flags := 0
	if isDir {
		flags = unix.AT_REMOVEDIR
	}
	defer c.removeDirs(filepath.Dir(name))
	return os.NewSyscallError("unlink", unix.Unlinkat(c.top, name, flags))
}
