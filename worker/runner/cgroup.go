// SPDX-License-Identifier: Apache-2.0

package runner

import (
	"errors"
)

// errNoCgroups is why findCgroups found none, wrapped with the detail.
var errNoCgroups = errors.New("no writable cgroup")

// cgroups makes cgroups for tasks. Safe for concurrent use.
type cgroups interface {
	// kind is "cgroup1" or "cgroup2".
	kind() string
	// create makes a cgroup with the limits set and nothing in it.
	create(Limits) (cgroup, error)
	// hidesNodes reports whether create enforces Limits.Hidden. Once it has said so, create fails where it
	// cannot.
	hidesNodes() bool
	// close removes what the runner made.
	close() error
}

// serviceCgroups are cgroups that can be in the way of a systemd service: see
// Runner.BlocksServiceCgroup.
type serviceCgroups interface {
	belowService() bool
	release() error
	reclaim() error
}

// oomKill says why the kernel has killed a process of a task for memory.
type oomKill uint8

const (
	oomNone oomKill = iota
	// oomOutside: the machine, or a cgroup above the task's, had no memory left.
	oomOutside
	oomOwnLimit
)

// cgroup has one task at a time.
type cgroup interface {
	// start forks and executes inside the cgroup, on the slot's thread.
	start(*Slot, *Spec) (pid int, err error)
	// kill sends SIGKILL to everything inside. Does not block.
	kill()
	// killAll kills until nothing is left, for a bounded time; false: some
	// process would not die.
	killAll() bool
	// isEmpty reports whether it is known to have no process, and no cgroup below it.
	isEmpty() bool
	// holdsOnly reports whether it is known to have no process but this one, and no cgroup below it.
	holdsOnly(pid int) bool
	// refillCPUQuota prepares an empty cgroup for another task, which gets a full quota of CPU time. False: it cannot be used.
	refillCPUQuota() bool
	// memory says whether a process was killed for memory, and the peak in bytes, 0
	// when the kernel does not tell.
	memory() (oom oomKill, peak int64)
	// remove removes the directory; what cannot be removed now is tried again
	// later.
	remove()
}
