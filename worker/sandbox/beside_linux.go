// SPDX-License-Identifier: Apache-2.0

package sandbox

import (
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// Beside confines a program that runs beside a slot's task, with the same user and file system.
type Beside struct{ slot *Slot }

// Enter implements runner.Confinement. The environment is that of the task, which is already adapted to
// its user.
func (b *Beside) Enter(attr *syscall.ProcAttr, _ []string) error {
	t := b.slot
	if t.box.opts.User.None {
		return nil
	}
	if t.ns != nil {
		if err := unix.Setns(int(t.ns.file.Fd()), unix.CLONE_NEWNS); err != nil {
			return os.NewSyscallError("setns", err)
		}
	}
	attr.Sys.Credential = t.cred
	return nil
}

// Leave implements runner.Confinement. If the thread cannot return to the worker's namespace, it opens
// nothing more and ends with its goroutine.
func (b *Beside) Leave(attr *syscall.ProcAttr) {
	attr.Sys.Credential = nil
	if b.slot.ns != nil {
		_ = unix.Setns(int(b.slot.box.host.Fd()), unix.CLONE_NEWNS)
	}
}
