// SPDX-License-Identifier: Apache-2.0

package runner

import (
	"os"
	"runtime"
	"strconv"
	"sync"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// newPipe returns a close-on-exec pipe.
func newPipe() (from, to int, err error) {
	var fds [2]int
	if err := unix.Pipe2(fds[:], unix.O_CLOEXEC); err != nil {
		return -1, -1, os.NewSyscallError("pipe", err)
	}
	return fds[0], fds[1], nil
}

// ownDescriptors is the directory /proc/self/fd, open as long as the process runs. New opens it: the thread
// of a slot may see the /proc of an image.
var ownDescriptors = sync.OnceValues(func() (int, error) { return unix.Open("/proc/self/fd", unix.O_PATH|unix.O_CLOEXEC, 0) })

// reopenForWriting returns a new close-on-exec write end of a pipe.
func reopenForWriting(readFD int) (int, error) {
	dir, err := ownDescriptors()
	if err != nil {
		return -1, err
	}
	return unix.Openat(dir, strconv.Itoa(readFD), unix.O_WRONLY|unix.O_CLOEXEC, 0)
}

// ensurePipeSize gives a pipe that an earlier task has shrunk the usual capacity again.
func ensurePipeSize(fd int) {
	if size, err := unix.FcntlInt(uintptr(fd), unix.F_GETPIPE_SZ, 0); err == nil && size < pipeChunk {
		_, _ = unix.FcntlInt(uintptr(fd), unix.F_SETPIPE_SZ, pipeChunk) // a failure costs only time
	}
}

// requestPidFD makes the next fork store the child's pidfd in fd, or -1 on Linux before 5.2.
func (s *Slot) requestPidFD(fd *int) { s.sys.PidFD = fd }

// PollKeepingProc waits until fd is readable, most has passed, or Go's scheduler preempts the goroutine.
// polled is false if it did not wait, because there is not a P for each slot and one for the other goroutines.
//
// The scheduler is not told of the system call. It would take the P of a slot away every 10 ms, and its
// monitor thread then wakes 50 times at intervals of 20 µs (Go 1.26, runtime/proc.go: sysmon, retake).
func PollKeepingProc(fd int, most time.Duration) (ready, polled bool) {
	if int(openSlots.Load()) >= runtime.GOMAXPROCS(0) {
		return false, false
	}
	poll := unix.PollFd{Fd: int32(fd), Events: unix.POLLIN}
	timeout := unix.NsecToTimespec(int64(most))
	n, _, errno := unix.RawSyscall6(unix.SYS_PPOLL, uintptr(unsafe.Pointer(&poll)), 1, uintptr(unsafe.Pointer(&timeout)), 0, 0, 0)
	return errno == 0 && n > 0, true
}
