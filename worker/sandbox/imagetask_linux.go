// SPDX-License-Identifier: Apache-2.0

package sandbox

import (
	"errors"
	"fmt"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/volley-batch/volley/worker/runner"
)

// imageTask implements runner.Starter for one task.
type imageTask struct {
	slot  *Slot
	plan  *imagePlan
	paths taskPaths
	// Either of them forks.
	layouts *layoutCache
	helper  *helper
	// inBorrowed: the task was started without the helper, in a layout of it.
	inBorrowed bool
	// cred is the user outside of the image; nil: the worker's.
	cred    *syscall.Credential
	sharers int
}

func (t *imageTask) Start(p *runner.Program) (int, error) {
	if t.inBorrowed { // so p is to run beside the task, in a layout that the helper would take back
		return 0, errors.New("a worker that is not root can enter the image of this task only if its job sets resources.memory")
	}
	if t.helper != nil {
		if pid, ok := t.helper.startInBorrowed(t.plan, &t.paths, p); ok {
			t.inBorrowed = true
			return pid, nil
		}
		return t.helper.start(t.plan, &t.paths, p)
	}
	outer := p.Attr.Sys
	defer func() { p.Attr.Sys = outer }()
	sys := *outer
	p.Attr.Sys, sys.Credential = &sys, t.cred
	outside, u := t.layouts.site.id, t.plan.User
	mapped := u.UID != outside.uid || u.GID != outside.gid
	if mapped {
		becomeInUserNamespace(&sys, u, outside)
	}
	forks := &t.slot.box.forks
	forks.lock(t.sharers)
	pid, err := t.layouts.start(t.plan, &t.paths, p)
	forks.unlock(t.sharers)
	switch {
	case errors.Is(err, errThreadLost) && p.Beside == 0:
		*t.slot.threadError() = err
	case mapped && (errors.Is(err, unix.EPERM) || errors.Is(err, unix.ENOSPC)):
		err = fmt.Errorf("%w; user %q in the image needs a user namespace, which this node may forbid: see the sysctl user.max_user_namespaces", err, t.plan.Container.User)
	}
	return pid, err
}

// becomeInUserNamespace makes the child u in a namespace of its own, and outside to everybody else. The mounts
// belong to the worker's user namespace, so its root has no say over them.
func becomeInUserNamespace(sys *syscall.SysProcAttr, u imageUser, outside identity) {
	sys.Cloneflags |= unix.CLONE_NEWUSER
	sys.Credential = &syscall.Credential{Uid: u.UID, Gid: u.GID}
	sys.UidMappings = []syscall.SysProcIDMap{{ContainerID: int(u.UID), HostID: int(outside.uid), Size: 1}}
	sys.GidMappings = []syscall.SysProcIDMap{{ContainerID: int(u.GID), HostID: int(outside.gid), Size: 1}}
	sys.GidMappingsEnableSetgroups = true // or it would keep the groups of root
	// The other groups of an account keep their numbers.
	taken := map[uint32]bool{u.GID: true, outside.gid: true}
	for _, g := range outside.groups {
		if !taken[g] {
			taken[g] = true
			sys.Credential.Groups = append(sys.Credential.Groups, g)
			sys.GidMappings = append(sys.GidMappings, syscall.SysProcIDMap{ContainerID: int(g), HostID: int(g), Size: 1})
		}
	}
}

func (t *imageTask) HelperThread() int {
	if t.helper == nil || t.inBorrowed {
		return 0
	}
	return t.helper.thread
}

func (t *imageTask) Reap(pid int, ws *syscall.WaitStatus, ru *syscall.Rusage) (remark string, err error) {
	switch {
	case t.inBorrowed:
		return t.helper.reapInBorrowed(pid, ws, ru)
	case t.helper != nil:
		return t.helper.reap(pid, ws, ru)
	default:
		return t.layouts.reap(pid, ws, ru)
	}
}
