// SPDX-License-Identifier: Apache-2.0

package runner

import (
	"errors"
	"runtime"
	"unsafe"

	"golang.org/x/sys/unix"
)

var rlimitResources = map[string]int{
	"core": unix.RLIMIT_CORE, "cpu": unix.RLIMIT_CPU, "data": unix.RLIMIT_DATA, "fsize": unix.RLIMIT_FSIZE, "locks": unix.RLIMIT_LOCKS,
	"memlock": unix.RLIMIT_MEMLOCK, "msgqueue": unix.RLIMIT_MSGQUEUE, "nice": unix.RLIMIT_NICE, "nofile": unix.RLIMIT_NOFILE,
	"nproc": unix.RLIMIT_NPROC, "rss": unix.RLIMIT_RSS, "rtprio": unix.RLIMIT_RTPRIO, "rttime": unix.RLIMIT_RTTIME,
	"sigpending": unix.RLIMIT_SIGPENDING, "stack": unix.RLIMIT_STACK,
}

// ignoreChown installs a seccomp filter on the calling thread, under which the calls that change an owner return 0.
func ignoreChown() error {
	arch, calls := uint32(0), []uint32{unix.SYS_FCHOWN, unix.SYS_FCHOWNAT}
	switch runtime.GOARCH {
	case "amd64":
		arch, calls = unix.AUDIT_ARCH_X86_64, append(calls, 92, 94) // chown and lchown, which arm64 lacks
	case "arm64":
		arch = unix.AUDIT_ARCH_AARCH64
	default:
		return errors.ErrUnsupported
	}
	// The offsets are those of struct seccomp_data, see seccomp(2).
	const load, equals, callOffset, archOffset = unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, 0, 4
	filter := []unix.SockFilter{{Code: load, K: archOffset}, {Code: equals, K: arch, Jf: uint8(len(calls) + 1)}, {Code: load, K: callOffset}}
	for i, call := range calls {
		filter = append(filter, unix.SockFilter{Code: equals, K: call, Jt: uint8(len(calls) - i)})
	}
	filter = append(filter, unix.SockFilter{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ALLOW}, unix.SockFilter{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ERRNO})
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return err
	}
	program := &unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	if _, _, errno := unix.RawSyscall(unix.SYS_PRCTL, unix.PR_SET_SECCOMP, unix.SECCOMP_MODE_FILTER, uintptr(unsafe.Pointer(program))); errno != 0 {
		return errno
	}
	return nil
}
