// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// slotUserRemark explains a denied access in a mount. It fits into the 255 bytes of an AWS Batch reason.
const slotUserRemark = "permission denied: on this node each slot has its own user id, also for root in an image, so a folder must be open " +
	"to all: use `chmod a+rwx` on the node and `umask 0` first in the job, or start the worker with `--task-user ACCOUNT`"

// isDeniedInMount reports whether the end of a task's stderr complains of permissions and names a writable mount.
func isDeniedInMount(stderr []byte, mounts []*volleyv1.Mount) bool {
	for line := range bytes.Lines(stderr) {
		if bytes.Contains(bytes.ToLower(line), []byte("permission denied")) && slices.ContainsFunc(mounts, func(m *volleyv1.Mount) bool {
			return isWritableHostMount(m) && bytes.Contains(line, []byte(m.GetTarget()+"/"))
		}) {
			return true
		}
	}
	return false
}

func isWritableHostMount(m *volleyv1.Mount) bool { return m.GetSource() != "" && !m.GetReadOnly() }

// mkdirForEverybody makes a directory with the mode of its parent, if everybody may create files there. Tasks
// may have made parts of the path, so no symbolic link in it is followed.
func mkdirForEverybody(parent, name string) error {
	const flags = unix.O_RDONLY | unix.O_DIRECTORY | unix.O_NOFOLLOW | unix.O_CLOEXEC
	dir, err := unix.Open("/", flags, 0)
	for part := range strings.FieldsFuncSeq(parent, func(r rune) bool { return r == '/' }) {
		if above := dir; err == nil {
			dir, err = unix.Openat(above, part, flags, 0)
			_ = unix.Close(above) // only read
		}
	}
	if err != nil {
		return &os.PathError{Op: "open", Path: parent, Err: err}
	}
	defer unix.Close(dir) //nolint:errcheck // only read
	var st unix.Stat_t
	if err := unix.Fstat(dir, &st); err != nil {
		return os.NewSyscallError("fstat", err)
	}
	if st.Mode&0o003 != 0o003 {
		return fmt.Errorf("not everybody may write in %s", parent)
	}
	if err := unix.Mkdirat(dir, name, 0o700); err != nil {
		return os.NewSyscallError("mkdir", err)
	}
	made, err := unix.Openat(dir, name, flags, 0)
	if err != nil {
		return os.NewSyscallError("open", err)
	}
	defer unix.Close(made) //nolint:errcheck // only read
	// A task may have renamed another directory to that name meanwhile, which must not be opened to all.
	var now unix.Stat_t
	var entries [256]byte
	n, err := unix.ReadDirent(made, entries[:])
	if _, count, _ := unix.ParseDirent(entries[:max(n, 0)], 1, nil); err != nil || count > 0 || unix.Fstat(made, &now) != nil ||
		now.Mode&0o777 != 0o700 || int(now.Uid) != os.Geteuid() {
		return fmt.Errorf("%s was replaced while it was made", name)
	}
	return os.NewSyscallError("chmod", unix.Fchmod(made, uint32(st.Mode&0o3777))) //nolint:unconvert // 16 bits on macOS
}
