// SPDX-License-Identifier: Apache-2.0

package runner

import (
	"bytes"
	"errors"
	"os"
	"strconv"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

const haveRlimits = true

func newSysProcAttr() syscall.SysProcAttr {
	return syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}

// closeOnExecAll marks inherited descriptors close-on-exec, so that tasks do not get them. Those that
// Go opens are marked already.
func closeOnExecAll() {
	if unix.CloseRange(3, ^uint(0), unix.CLOSE_RANGE_CLOEXEC) == nil {
		return
	}
	closeOnExecDir("/proc/self/fd") // Linux before 5.11
}

// clearSignalMask unblocks every signal on the calling thread: a child
// inherits the mask of the thread that forks it.
func clearSignalMask() {
	var none unix.Sigset_t
	_ = unix.PthreadSigmask(unix.SIG_SETMASK, &none, nil)
}

// DropChildSignals gives SIGCHLD its default action, so that the end of a task wakes no thread. Package signal
// cannot: Reset leaves Go's handler in place, and Ignore would make the kernel discard exit statuses (wait(2), "NOTES").
func DropChildSignals() {
	const signalSetBytes = 8
	var defaultAction [4]uint64 // struct sigaction of the kernel
	// A failure costs only time.
	_, _, _ = unix.RawSyscall6(unix.SYS_RT_SIGACTION, uintptr(unix.SIGCHLD), uintptr(unsafe.Pointer(&defaultAction)), 0, signalSetBytes, 0, 0)
}

// onlyZombies looks through all processes for a living one of the group. It is
// slow (some 2 µs a process) and only used for tasks that leave something
// behind.
func onlyZombies(pgid int) bool {
	dir, err := os.Open("/proc")
	if err != nil {
		return false
	}
	defer dir.Close()
	names, err := dir.Readdirnames(-1)
	if err != nil {
		return false
	}
	for _, name := range names {
		pid, err := strconv.Atoi(name)
		if err != nil {
			continue
		}
		if g, err := syscall.Getpgid(pid); err != nil || g != pgid {
			continue
		}
		stat, err := os.ReadFile("/proc/" + name + "/stat")
		if err != nil {
			continue // gone meanwhile
		}
		// pid (name) state …, and the name may hold anything, ")" too.
		i := bytes.LastIndexByte(stat, ')')
		if i < 0 || i+2 >= len(stat) || stat[i+2] != 'Z' && stat[i+2] != 'X' {
			return false
		}
	}
	return true
}

// othersRun reports whether the group has a live process besides its exited, unreaped leader.
func othersRun(pgid int) bool { return !onlyZombies(pgid) }

// forkWithRlimit starts the program stopped at its first instruction, sets
// RLIMIT_DATA, and lets it go. Setting it after an ordinary start would leave a
// moment in which the program could fork a child without it; setting it on
// the worker before the fork would limit the worker.
func forkWithRlimit(path string, args []string, attr *syscall.ProcAttr, dataBytes int64) (int, error) {
	attr.Sys.Ptrace = true
	pid, err := forkExec(path, args, attr)
	attr.Sys.Ptrace = false
	if errors.Is(err, syscall.EPERM) {
		// Tracing is forbidden (Yama, seccomp): accept the short window without a limit.
		if pid, err = forkExec(path, args, attr); err != nil {
			return 0, err
		}
		return pid, limitOrKill(pid, dataBytes)
	}
	if err != nil {
		return 0, err
	}
	var ws syscall.WaitStatus
	for {
		_, err = syscall.Wait4(pid, &ws, 0, nil)
		if !errors.Is(err, syscall.EINTR) {
			break
		}
	}
	if err == nil && !ws.Stopped() {
		// Killed before its first instruction and reaped by the wait above.
		return 0, &StartError{Reason: "process was killed while it started"}
	}
	if err := limitOrKill(pid, dataBytes); err != nil {
		return 0, err
	}
	if err := syscall.PtraceDetach(pid); err != nil {
		killAndReap(pid)
		return 0, os.NewSyscallError("ptrace detach", err)
	}
	return pid, nil
}

// isRlimitRefused reports whether this thread may not set RLIMIT_DATA for a process of user; nil: its own. Another user's
// process, and a value above the hard limit, take CAP_SYS_RESOURCE (prlimit(2)), which root often lacks in a container.
func isRlimitRefused(user *syscall.Credential, dataBytes int64) bool {
	var sets [2]unix.CapUserData
	err := unix.Capget(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &sets[0])
	if err == nil && sets[0].Effective&(1<<unix.CAP_SYS_RESOURCE) != 0 {
		return false
	}
	if user != nil && (int(user.Uid) != os.Getuid() || int(user.Gid) != os.Getgid()) {
		return true
	}
	var own unix.Rlimit
	err = unix.Getrlimit(unix.RLIMIT_DATA, &own)
	return err == nil && uint64(dataBytes) > own.Max
}

func limitOrKill(pid int, dataBytes int64) error {
	limit := unix.Rlimit{Cur: uint64(dataBytes), Max: uint64(dataBytes)}
	if err := unix.Prlimit(pid, unix.RLIMIT_DATA, &limit, nil); err != nil {
		killAndReap(pid)
		return os.NewSyscallError("prlimit", err)
	}
	return nil
}

// killAndReap ends a process that was started and must not run.
func killAndReap(pid int) {
	_ = syscall.Kill(-pid, syscall.SIGKILL)
	var ws syscall.WaitStatus
	var ru syscall.Rusage
	_ = reap(pid, &ws, &ru)
}

// awaitExitOfOther is waitExited for the child of another process, which does not reap it meanwhile.
func awaitExitOfOther(pid int) error {
	fd, err := unix.PidfdOpen(pid, 0)
	if errors.Is(err, unix.ESRCH) {
		return nil // its parent has died, which Starter.Reap reports
	}
	if err != nil {
		return os.NewSyscallError("pidfd_open", err)
	}
	defer unix.Close(fd) //nolint:errcheck // holds no data
	for {
		if _, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, -1); !errors.Is(err, unix.EINTR) {
			return os.NewSyscallError("poll", err)
		}
	}
}
