// SPDX-License-Identifier: Apache-2.0

package runner

import (
	"errors"
	"math"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/volley-batch/volley/worker/vfork"
)

// startProcess is syscall.ForkExec, by package vfork where that can do what attr asks for. It may return while
// execve has not yet replaced the memory of the child: see hasExecuted.
func startProcess(path string, args []string, attr *syscall.ProcAttr) (int, error) {
	if pid, err := vforkExec(path, args, attr, nil); !errors.Is(err, errNoVfork) {
		return pid, err
	}
	LeaveCPU()
	return syscall.ForkExec(path, args, attr)
}

// StartInNamespaces starts a child of this process in other namespaces, in which path and attr.Dir are
// resolved. After an error no program has run.
func StartInNamespaces(ns *Namespaces, path string, args []string, attr *syscall.ProcAttr) (int, error) {
	pid, err := vforkExec(path, args, attr, ns)
	if errors.Is(err, errNoVfork) {
		return 0, ErrNoNamespaces
	}
	return pid, err
}

// vforkExec starts a process by package vfork. ns may be nil.
func vforkExec(path string, args []string, attr *syscall.ProcAttr, ns *Namespaces) (int, error) {
	if !canVfork(attr) || !kernelClosesRanges() || clone3Refused.Load() {
		return 0, errNoVfork
	}
	c := vforkChildren.Get().(*vforkChild)
	defer vforkChildren.Put(c)
	return c.start(path, args, attr, ns)
}

// errNoVfork leaves the start of a process to syscall.ForkExec.
var errNoVfork = errors.New("package vfork cannot start this process")

var (
	vforkChildren = sync.Pool{New: func() any { return new(vforkChild) }}
	ownPID        = os.Getpid()
	// clone3Refused is set once a seccomp filter has refused clone3, as Docker's default does.
	clone3Refused atomic.Bool
	// CLOSE_RANGE_CLOEXEC came with Linux 5.11 (close_range(2)), after CLONE_CLEAR_SIGHAND with 5.5 (clone(2)).
	kernelClosesRanges = sync.OnceValue(func() bool {
		return unix.CloseRange(math.MaxUint32, math.MaxUint32, unix.CLOSE_RANGE_CLOEXEC) == nil
	})
)

// canVfork reports whether vforkChild knows all that attr asks for.
func canVfork(attr *syscall.ProcAttr) bool {
	s := attr.Sys
	// A descriptor below 3 could be overwritten before it is copied.
	return s != nil && len(attr.Files) == 3 && slices.Min(attr.Files) >= 3 && slices.Max(attr.Files) <= math.MaxInt32 &&
		s.Chroot == "" && !s.Ptrace && !s.Setsid && !s.Setctty && !s.Noctty && s.Ctty == 0 && !s.Foreground && s.Pgid == 0 &&
		s.Cloneflags == 0 && s.Unshareflags == 0 && s.UidMappings == nil && s.GidMappings == nil && !s.GidMappingsEnableSetgroups &&
		s.AmbientCaps == nil && !s.UseCgroupFD && s.CgroupFD == 0
}

// vforkChild is the memory that a child reads until its execve. It is used again, so that a start allocates nothing.
type vforkChild struct {
	calls     []vfork.Call
	text      []byte    // strings, each with a zero byte at its end
	pointers  []uintptr // into text: argv and envp, each with a 0 at its end
	groups    []uint32
	fileLimit [2]uint64
	pidFD     int32
}

// start makes the calls of the child in the order of syscall.ForkExec.
func (c *vforkChild) start(path string, args []string, attr *syscall.ProcAttr, ns *Namespaces) (int, error) {
	c.calls = c.calls[:0]
	pathAt, dirAt, ok := c.storeStrings(path, attr.Dir, args, attr.Env)
	if !ok {
		return 0, syscall.EINVAL
	}
	sys := attr.Sys
	if sys.Setpgid {
		c.add(0, unix.SYS_SETPGID, 0, 0)
	}
	if ns != nil {
		c.addNamespaces(ns)
	}
	if sys.Credential != nil {
		c.addCredential(sys.Credential)
	}
	if attr.Dir != "" {
		c.add(0, unix.SYS_CHDIR, dirAt)
	}
	if sys.Pdeathsig != 0 { // after the change of user, which would clear it
		c.add(0, unix.SYS_PRCTL, unix.PR_SET_PDEATHSIG, uintptr(sys.Pdeathsig))
		c.add(uintptr(ownPID), unix.SYS_GETPPID) // or this process has died before that
	}
	for i, fd := range attr.Files {
		c.add(uintptr(i), unix.SYS_DUP3, fd, uintptr(i))
	}
	// In place of syscall.ForkLock, for descriptors that another thread has opened and not marked yet.
	c.add(0, unix.SYS_CLOSE_RANGE, 3, math.MaxUint32, unix.CLOSE_RANGE_CLOEXEC)
	if !c.addFileLimit() {
		return 0, errNoVfork
	}
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if pinned, holds := pinToCurrentCPU(); pinned {
		if !holds {
			defer unpinFromCPU()
		}
		c.add(0, unix.SYS_SCHED_SETAFFINITY, 0, unsafe.Sizeof(anyCPU), uintptr(unsafe.Pointer(&anyCPU))) // the program is not pinned
	}
	c.add(0, unix.SYS_EXECVE, pathAt, uintptr(unsafe.Pointer(&c.pointers[0])), uintptr(unsafe.Pointer(&c.pointers[len(args)+1])))
	return c.clone(sys.PidFD)
}

// clone starts the child, and stores its pidfd unless pidFD is nil.
func (c *vforkChild) clone(pidFD *int) (int, error) {
	args := vfork.CloneArgs{Flags: unix.CLONE_VM | unix.CLONE_VFORK | unix.CLONE_CLEAR_SIGHAND, ExitSignal: uint64(unix.SIGCHLD)}
	if pidFD != nil {
		args.Flags |= unix.CLONE_PIDFD
		args.PidFD = uint64(uintptr(unsafe.Pointer(&c.pidFD)))
	}
	pid, failed, result := vfork.Start(&args, c.calls)
	switch {
	case pid < 0:
		if errno := syscall.Errno(-pid); errno != unix.ENOSYS && errno != unix.EPERM && errno != unix.EINVAL {
			return 0, errno
		}
		clone3Refused.Store(true)
		return 0, errNoVfork
	case failed:
		var ws syscall.WaitStatus
		_ = reap(pid, &ws, nil) // the result says more
		if pidFD != nil {
			_ = unix.Close(int(c.pidFD)) // holds no data
		}
		if result >= 0 { // of getppid, in another pid namespace
			return 0, errNoVfork
		}
		return 0, syscall.Errno(-result)
	case pidFD != nil:
		*pidFD = int(c.pidFD)
	}
	return pid, nil
}

func (c *vforkChild) add(want, number uintptr, args ...uintptr) {
	call := vfork.Call{Number: number, Want: want}
	copy(call.Args[:], args)
	c.calls = append(c.calls, call)
}

func (c *vforkChild) addNamespaces(ns *Namespaces) {
	c.add(0, unix.SYS_SETNS, uintptr(ns.User), unix.CLONE_NEWUSER)
	c.add(0, unix.SYS_SETNS, uintptr(ns.Mount), unix.CLONE_NEWNS)
	for _, capability := range ns.DropCapabilities {
		c.add(0, unix.SYS_PRCTL, unix.PR_CAPBSET_DROP, capability)
	}
}

func (c *vforkChild) addCredential(cred *syscall.Credential) {
	if !cred.NoSetGroups {
		c.groups = append(c.groups[:0], cred.Groups...)
		c.add(0, unix.SYS_SETGROUPS, uintptr(len(c.groups)), uintptr(unsafe.Pointer(unsafe.SliceData(c.groups))))
	}
	c.add(0, unix.SYS_SETGID, uintptr(cred.Gid))
	c.add(0, unix.SYS_SETUID, uintptr(cred.Uid))
}

// addFileLimit gives the child the limit of open files with which this process began, if the limit is
// still the one that Go has raised it to: one below the hard limit (Go 1.26, syscall/rlimit.go). Programs that use
// select depend on that. It returns false if the first limit is not known.
func (c *vforkChild) addFileLimit() bool {
	c.fileLimit = vfork.InitialFileLimit
	switch soft, hard := c.fileLimit[0], c.fileLimit[1]; soft {
	case hard:
	case hard - 1: // it may have been read after the raise, as in a build that measures coverage
		return false
	default:
		var now syscall.Rlimit
		if syscall.Getrlimit(unix.RLIMIT_NOFILE, &now) != nil {
			return false
		}
		if now == (syscall.Rlimit{Cur: hard - 1, Max: hard}) {
			c.add(0, unix.SYS_PRLIMIT64, 0, unix.RLIMIT_NOFILE, uintptr(unsafe.Pointer(&c.fileLimit)))
		}
	}
	return true
}

// storeStrings fills text and pointers, and returns the addresses of path and dir. ok is false if a string has a zero byte.
func (c *vforkChild) storeStrings(path, dir string, args, env []string) (pathAt, dirAt uintptr, ok bool) {
	lists := [...][]string{args, env, {path, dir}}
	size := 0
	for _, list := range lists {
		for _, s := range list {
			if strings.IndexByte(s, 0) >= 0 {
				return 0, 0, false
			}
			size += len(s) + 1
		}
	}
	// With room for all, so that the addresses stay valid.
	c.text, c.pointers = slices.Grow(c.text[:0], size), c.pointers[:0]
	base := uintptr(unsafe.Pointer(unsafe.SliceData(c.text)))
	for _, list := range lists {
		for _, s := range list {
			c.pointers = append(c.pointers, base+uintptr(len(c.text)))
			c.text = append(append(c.text, s...), 0)
		}
		c.pointers = append(c.pointers, 0)
	}
	last := c.pointers[len(c.pointers)-3:]
	return last[0], last[1], true
}
