// SPDX-License-Identifier: Apache-2.0

package sandbox

import (
	"log/slog"
	"os"
	"sync"

	"golang.org/x/sys/unix"
)

// forkLimitMu is held for reading across the fork of a task, and for writing while RLIMIT_NPROC is raised
// for a rank. The limit belongs to the process, not to the thread that forks.
var forkLimitMu sync.RWMutex

// forkLimit makes the ranks of a shared sandbox inherit a bound on processes that is enough for all of
// them, since the kernel counts the processes of their common user (setrlimit(2), RLIMIT_NPROC).
type forkLimit struct {
	// perTask is RLIMIT_NPROC of this process; 0: it does not depend on the number of ranks.
	perTask uint64
	log     *slog.Logger
	warned  sync.Once
}

// lock is called before a fork into a sandbox with so many tasks, and unlock after it.
func (l *forkLimit) lock(tasks int) {
	if tasks < 2 || l.perTask == 0 {
		forkLimitMu.RLock()
		return
	}
	forkLimitMu.Lock()
	if err := setProcessLimit(l.perTask * uint64(tasks)); err != nil {
		l.warned.Do(func() {
			l.log.Warn("without CAP_SYS_RESOURCE, --task-processes bounds the ranks of a job, or the tasks of an account, on this node together, not each of them", "processes", l.perTask, "error", err)
		})
	}
}

func (l *forkLimit) unlock(tasks int) {
	if tasks < 2 || l.perTask == 0 {
		forkLimitMu.RUnlock()
		return
	}
	_ = setProcessLimit(l.perTask) // lowering needs no permission
	forkLimitMu.Unlock()
}

func setProcessLimit(n uint64) error {
	return os.NewSyscallError("setrlimit", unix.Setrlimit(unix.RLIMIT_NPROC, &unix.Rlimit{Cur: n, Max: n}))
}
