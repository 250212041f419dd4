// SPDX-License-Identifier: Apache-2.0

package sandbox

import "syscall"

// Beside confines a program that runs beside a slot's task, with the same user and file system.
type Beside struct{ slot *Slot }

// Enter implements runner.Confinement. The task must run until Leave. The environment is that of the task,
// which is already adapted to its user.
func (b *Beside) Enter(attr *syscall.ProcAttr, _ []string) error {
	t := b.slot
	if t.box.opts.User.None {
		return nil
	}
	if err := t.enterFiles(); err != nil {
		return err
	}
	t.box.forks.lock(t.sharers())
	attr.Sys.Credential = t.cred
	return nil
}

// Leave implements runner.Confinement. If a thread of its own cannot return to the worker's namespace, it
// opens nothing more and ends with its goroutine.
func (b *Beside) Leave(attr *syscall.ProcAttr) {
	switch t := b.slot; {
	case t.box.opts.User.None:
	case t.runsRank.Load():
		t.Leave(attr)
	default:
		attr.Sys.Credential = nil
		t.box.forks.unlock(t.sharers())
		_ = t.leaveFiles()
	}
}
