// SPDX-License-Identifier: Apache-2.0

package sandbox

import (
	"errors"
	"os"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"
)

// enterNewMountNamespace gives the calling thread, for good, a copy of the namespace base, or with nil of its
// own. Later mounts of the node propagate in; nothing propagates out.
func enterNewMountNamespace(base *os.File) error {
	if base != nil {
		if err := unix.Unshare(unix.CLONE_FS); err != nil {
			return os.NewSyscallError("unshare", err)
		}
		if err := enterMountNamespace(base); err != nil {
			return err
		}
	}
	if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
		return os.NewSyscallError("unshare mounts", err)
	}
	return mount("", "/", "", unix.MS_REC|unix.MS_SLAVE, "")
}

// enterMountNamespace also changes the root and working directory of the thread to the root of ns.
func enterMountNamespace(ns *os.File) error {
	return os.NewSyscallError("setns", unix.Setns(int(ns.Fd()), unix.CLONE_NEWNS))
}

// mountMemory makes a directory and mounts a tmpfs on it.
func mountMemory(dir, options string) error {
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	return mount("volley", dir, "tmpfs", unix.MS_NOSUID|unix.MS_NODEV, options)
}

// memoryOptions are those of a tmpfs for temporary files. 0 bytes: the default, half of the memory.
func memoryOptions(bytes int64) string {
	if bytes == 0 {
		return "mode=1777"
	}
	return "mode=1777,size=" + strconv.FormatInt(bytes, 10)
}

// restrictMounts makes a mount nosuid, and read-only if asked.
func restrictMounts(fd int, readOnly, recursive bool) error {
	attr, flags := unix.MountAttr{Attr_set: unix.MOUNT_ATTR_NOSUID}, uint(unix.AT_EMPTY_PATH)
	if readOnly {
		// Private, since what the node mounts below it later would arrive writable.
		attr.Attr_set, attr.Propagation = attr.Attr_set|unix.MOUNT_ATTR_RDONLY, unix.MS_PRIVATE
	}
	if recursive {
		flags |= unix.AT_RECURSIVE
	}
	return os.NewSyscallError("mount_setattr", unix.MountSetattr(fd, "", flags, &attr))
}

// mountOf returns the id of the mount that a file is on; 0: unknown.
func mountOf(fd int) uint64 {
	var st unix.Statx_t
	_ = unix.Statx(fd, "", unix.AT_EMPTY_PATH, unix.STATX_MNT_ID, &st)
	return st.Mnt_id
}

// inodeOf returns the device and inode of a file; zeros: unknown.
func inodeOf(fd int) [2]uint64 {
	var st unix.Stat_t
	_ = unix.Fstat(fd, &st)
	return [2]uint64{st.Dev, st.Ino}
}

// newIDMap returns a user namespace for id-mapped mounts, through which files of one user appear as another's.
// Only a new process can make one. It is a helper without a connection, which exits at once.
func newIDMap(onDisk, shown identity) (*os.File, error) {
	p, err := os.StartProcess(ownProgram, []string{helperName}, &os.ProcAttr{Env: []string{}, Sys: &syscall.SysProcAttr{
		Cloneflags:  unix.CLONE_NEWUSER,
		UidMappings: []syscall.SysProcIDMap{{ContainerID: int(onDisk.uid), HostID: int(shown.uid), Size: 1}},
		GidMappings: []syscall.SysProcIDMap{{ContainerID: int(onDisk.gid), HostID: int(shown.gid), Size: 1}},
	}})
	if err != nil {
		return nil, err
	}
	ns, err := os.Open("/proc/" + strconv.Itoa(p.Pid) + "/ns/user") // a zombie has it too
	_ = p.Kill()
	_, _ = p.Wait()
	return ns, err
}

// withoutPath strips the operation and the path, which the caller's text has.
func withoutPath(err error) error {
	if pe, ok := errors.AsType[*os.PathError](err); ok {
		return pe.Err
	}
	return err
}
