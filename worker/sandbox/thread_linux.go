// SPDX-License-Identifier: Apache-2.0

package sandbox

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// onThread runs f on a thread that ends afterwards, so that nothing that f has
// done to it stays.
func onThread(f func() error) error {
	done := make(chan error)
	go func() {
		// Never unlocked: the thread ends with the goroutine.
		runtime.LockOSThread()
		if unix.Gettid() == unix.Getpid() {
			// The main thread never exits, and /proc/PID shows its state. Keeping it locked here makes
			// the next goroutine get another thread.
			done <- onThread(f)
			runtime.UnlockOSThread()
			return
		}
		done <- f()
	}()
	return <-done
}

// noNewPrivileges is for the calling thread and all that it forks, for good.
func noNewPrivileges() error {
	return os.NewSyscallError("prctl no_new_privs", unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0))
}

const (
	landlockScoped  = 6      // the ABI that knows scopes
	erratumSignals  = 1 << 1 // fixed: signals between the threads of one process pass
	scopesOfSandbox = unix.LANDLOCK_SCOPE_SIGNAL | unix.LANDLOCK_SCOPE_ABSTRACT_UNIX_SOCKET
)

// haveScopes returns an error if Landlock cannot restrict signals on this kernel.
func haveScopes() error {
	abi, _, e := unix.Syscall(unix.SYS_LANDLOCK_CREATE_RULESET, 0, 0, unix.LANDLOCK_CREATE_RULESET_VERSION)
	if e != 0 {
		return errors.New("the kernel has no Landlock")
	}
	if abi < landlockScoped {
		return errors.New("Landlock of this kernel has no scopes (Linux before 6.12)") //nolint:staticcheck // a name
	}
	fixed, _, e := unix.Syscall(unix.SYS_LANDLOCK_CREATE_RULESET, 0, 0, unix.LANDLOCK_CREATE_RULESET_ERRATA)
	// Before the fix, a thread in a domain could not signal the others of its
	// process, which the Go runtime does to preempt them.
	if e != 0 || fixed&erratumSignals == 0 {
		return errors.New("the kernel's Landlock blocks signals between threads (fixed in Linux 6.15 and stable releases)")
	}
	return nil
}

// enterScope makes the calling thread, and what it forks from now on, a domain
// of its own for signals, tracing and abstract sockets. The other threads of
// the process still reach into it.
func enterScope() error {
	attr := unix.LandlockRulesetAttr{Scoped: scopesOfSandbox}
	fd, _, e := unix.Syscall(unix.SYS_LANDLOCK_CREATE_RULESET, uintptr(unsafe.Pointer(&attr)), unsafe.Sizeof(attr), 0)
	if e != 0 {
		return os.NewSyscallError("landlock create ruleset", e)
	}
	defer unix.Close(int(fd)) //nolint:errcheck // holds no data
	if _, _, e := unix.Syscall(unix.SYS_LANDLOCK_RESTRICT_SELF, fd, 0, 0); e != 0 {
		return os.NewSyscallError("landlock restrict", e)
	}
	return nil
}

// missingCapability names the first of the capabilities that the calling
// thread does not have in effect.
func missingCapability(want ...int) (string, error) {
	data, err := capabilities()
	if err != nil {
		return "", err
	}
	for _, c := range want {
		if data[c/32].Effective&(1<<(c%32)) == 0 {
			return capabilityNames[c], nil
		}
	}
	return "", nil
}

var capabilityNames = map[int]string{
	unix.CAP_CHOWN: "CAP_CHOWN", unix.CAP_DAC_OVERRIDE: "CAP_DAC_OVERRIDE", unix.CAP_FOWNER: "CAP_FOWNER",
	unix.CAP_KILL: "CAP_KILL", unix.CAP_SETUID: "CAP_SETUID", unix.CAP_SETGID: "CAP_SETGID",
	unix.CAP_SYS_ADMIN: "CAP_SYS_ADMIN", unix.CAP_SYS_CHROOT: "CAP_SYS_CHROOT", unix.CAP_NET_ADMIN: "CAP_NET_ADMIN",
	unix.CAP_SYS_RESOURCE: "CAP_SYS_RESOURCE",
}

func capabilities() (data [2]unix.CapUserData, err error) {
	hdr := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	if err := unix.Capget(&hdr, &data[0]); err != nil {
		return data, os.NewSyscallError("capget", err)
	}
	return data, nil
}

// killAll sends SIGKILL to every process of the user id, and to nothing else. The kernel signals them
// atomically, so a process cannot escape by forking, as it could from a scan of /proc.
//
// It borrows the identity for a moment: with the user id as effective one and
// no capability, kill(-1) reaches the processes of that user alone. The real id
// is one that nobody has (nobody), and the saved one stays 0, so that no process
// of the user may signal this thread in the meantime.
func killAll(uid, nobody uint32) error {
	if uid == 0 || nobody == 0 || uid == nobody {
		return fmt.Errorf("sandbox: kill processes of user %d: not a task's", uid)
	}
	request := killRequest{uid, nobody, make(chan error, 1)}
	select {
	case idleKillers <- request:
	default:
		go onThread(request.serveUntilIdle) //nolint:errcheck // each request gets its error
	}
	return <-request.done
}

type killRequest struct {
	uid, nobody uint32
	done        chan error
}

// idleKillers reaches the threads that have served killAll within killerLinger. A new thread for each
// call would take a tenth of the time of short separate jobs.
var idleKillers = make(chan killRequest)

const killerLinger = 100 * time.Millisecond

// serveUntilIdle serves this request and those that follow soon. In between, the thread has its own ids again.
func (r killRequest) serveUntilIdle() error {
	realUID, effectiveUID, _ := unix.Getresuid()
	for {
		err := r.killAsUser()
		restoreErr := setThreadUIDs(uint32(realUID), uint32(effectiveUID))
		r.done <- err
		if restoreErr != nil {
			return restoreErr
		}
		select {
		case r = <-idleKillers:
		case <-time.After(killerLinger):
			return nil
		}
	}
}

func (r killRequest) killAsUser() error {
	if err := setThreadUIDs(r.nobody, r.uid); err != nil {
		return err
	}
	// With a capability in effect, or another id, everything would be hit.
	data, err := capabilities()
	if err == nil && (data[0].Effective|data[1].Effective != 0 || !hasEffectiveUID(r.uid)) {
		err = errors.New("the thread could not switch to that user")
	}
	if err == nil {
		if err = unix.Kill(-1, unix.SIGKILL); errors.Is(err, unix.ESRCH) {
			err = nil // none
		}
	}
	if err != nil {
		return fmt.Errorf("sandbox: kill processes of user %d: %w", r.uid, err)
	}
	return nil
}

// setThreadUIDs sets the saved id to 0. It is a raw call: that of package unix would change all threads.
func setThreadUIDs(realUID, effectiveUID uint32) error {
	if _, _, e := unix.RawSyscall(unix.SYS_SETRESUID, uintptr(realUID), uintptr(effectiveUID), 0); e != 0 {
		return os.NewSyscallError("setresuid", e)
	}
	return nil
}

func hasEffectiveUID(uid uint32) bool {
	e, _, errno := unix.RawSyscall(unix.SYS_GETEUID, 0, 0, 0)
	return errno == 0 && uint32(e) == uid
}
