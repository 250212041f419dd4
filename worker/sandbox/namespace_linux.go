// SPDX-License-Identifier: Apache-2.0

package sandbox

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// namespace is the mount namespace of an enclosure, built from a layout.
type namespace struct {
	file *os.File
	tmp  *scratch
	shm  *scratch
	// hostDirs are /tmp and /var/tmp of the machine, which are covered here, by path.
	hostDirs map[string]*os.File
	shown    []string // see enclosure.show
}

func (ns *namespace) close() {
	ns.tmp.close()
	ns.shm.close()
	ns.closeHostDirs()
	_ = ns.file.Close() // the last reference: the kernel takes the mounts away
}

func (ns *namespace) closeHostDirs() {
	for _, f := range ns.hostDirs {
		_ = f.Close() // only read
	}
}

// makeMountPoint makes the directory on which something is mounted. In a private directory
// it is exempt from wiping.
func (ns *namespace) makeMountPoint(dir string) error {
	if p := privateDirOf(dir); p != "" && dir != p {
		name, _, _ := strings.Cut(strings.TrimPrefix(dir, p+"/"), "/")
		s := ns.tmp
		if p == shmDir {
			s = ns.shm
		}
		s.keep = append(s.keep, name)
	}
	return mkdirAllPublic(dir)
}

func (ns *namespace) bindReadOnly(path string, id identity) error {
	fd, isDir, err := ns.openAsUser(path, id)
	if err != nil {
		return err
	}
	defer unix.Close(fd) //nolint:errcheck // a path descriptor holds no data
	if err := mountPoint(path, isDir); err != nil {
		return err
	}
	return bind(fd, path, true)
}

// openAsUser opens a path below the machine's own /tmp as the user of the task could: the mount must
// not lead past a directory that is closed to others. It follows no links, which anybody may have
// put there.
func (ns *namespace) openAsUser(path string, id identity) (fd int, isDir bool, err error) {
	place := privateDirOf(path)
	machine := ns.hostDirs[place]
	if machine == nil {
		return 0, false, errors.New("its files are in memory")
	}
	return openBelowAsUser(int(machine.Fd()), place, path, id)
}

// openBelowAsUser is openAsUser for a path below the directory top, which is open as start.
func openBelowAsUser(start int, top, path string, id identity) (fd int, isDir bool, err error) {
	fd, at := start, top
	for name := range strings.SplitSeq(strings.TrimPrefix(path[len(top):], "/"), "/") {
		next, err := unix.Openat(fd, name, unix.O_PATH|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
		if fd != start {
			_ = unix.Close(fd) // as above
		}
		at = filepath.Join(at, name)
		if err != nil {
			return 0, false, &os.PathError{Op: "open", Path: at, Err: err}
		}
		var st unix.Stat_t
		fd = next
		err = unix.Fstat(fd, &st)
		isDir = st.Mode&unix.S_IFMT == unix.S_IFDIR
		switch {
		case err != nil:
		case st.Mode&unix.S_IFMT == unix.S_IFLNK:
			err = fmt.Errorf("%s is a symbolic link", at)
		case isDir && !id.permitsMode(0o1, st.Uid, st.Gid, st.Mode):
			err = fmt.Errorf("%s is closed to the task's user", at)
		}
		if err != nil {
			_ = unix.Close(fd) // as above
			return 0, false, err
		}
	}
	return fd, isDir, nil
}

// mountPoint makes an empty directory or file, and the directories above.
func mountPoint(path string, isDir bool) error {
	dir := path
	if !isDir {
		dir = filepath.Dir(path)
	}
	if err := mkdirAllPublic(dir); err != nil || isDir {
		return err
	}
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDONLY, 0o444)
	if err != nil {
		return err
	}
	return f.Close()
}
