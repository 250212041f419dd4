// SPDX-License-Identifier: Apache-2.0

package sandbox

import (
	"errors"
	"fmt"
	"os"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/volley-batch/volley/worker/runner"
)

const (
	// ownProgram is this very program, also after its file was replaced.
	ownProgram = "/proc/self/exe"
	// helperName, as the first of its arguments, makes this program a helper.
	helperName = "volley-image-helper"
	// helperFD is where a helper finds its connection.
	helperFD = 3
)

// taskCapabilities are those that root of an image has under a helper: what package managers use. With
// CAP_SYS_ADMIN it could change the mounts.
var taskCapabilities = []uintptr{
	unix.CAP_CHOWN, unix.CAP_DAC_OVERRIDE, unix.CAP_FOWNER, unix.CAP_FSETID, unix.CAP_KILL,
	unix.CAP_SETGID, unix.CAP_SETUID, unix.CAP_SETFCAP, unix.CAP_SYS_CHROOT,
}

// helper is a process in a user namespace that mounts images and forks for a worker that may not mount. A
// thread of a running process cannot enter a user namespace (setns(2)), and tasks without an image must stay
// outside. It inherits the Landlock domain of the thread that starts it, which must outlive it. It is safe
// for concurrent use.
//
// Two round trips for each task would add a third to the time of a short one. So when a task has left its
// layout as it was, the worker borrows that, and starts the next tasks in it itself.
type helper struct {
	process *os.Process
	thread  int // that forks

	mu   sync.Mutex
	conn *helperConn
	plan *imagePlan // the last that was sent

	// lastStart is what the helper has started last, if the worker could have started it too.
	lastStart *plainStart
	borrowed  *borrowedLayout // nil: none is
	// cannotBorrow: this machine does not let a child of the worker join the namespaces.
	cannotBorrow bool
	// lifetime is how long an unused layout stays borrowed.
	lifetime time.Duration
}

// startHelper starts one in whose namespace the worker's user is u.
func startHelper(site imageSite, u imageUser) (*helper, error) {
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, os.NewSyscallError("socketpair", err)
	}
	theirs := os.NewFile(uintptr(fds[1]), "helper")
	runner.LeaveCPU()
	// It writes its id maps itself: until the exec, /proc/PID of a child of a protected process is root's. Its
	// own process group keeps the terminal's signals away; it cleans up and exits when the connection ends.
	process, err := os.StartProcess(ownProgram, []string{helperName, site.Home}, &os.ProcAttr{
		Dir: "/", Env: []string{"GOMAXPROCS=2"}, Files: []*os.File{helperFD: theirs, 2: os.Stderr},
		Sys: &syscall.SysProcAttr{
			Cloneflags: unix.CLONE_NEWUSER | unix.CLONE_NEWNS, Setpgid: true,
			AmbientCaps: append([]uintptr{unix.CAP_SYS_ADMIN, unix.CAP_SETPCAP}, taskCapabilities...),
		},
	})
	_ = theirs.Close() // the helper has it
	if err != nil {
		closeFD(fds[0])
		return nil, fmt.Errorf("a process in a user namespace: %w", withoutPath(err))
	}
	h := &helper{process: process, conn: newHelperConn(fds[0]), lifetime: layoutLifetime}
	reply, err := h.call(&helperSetup{Site: site, Outside: [2]uint32{site.id.uid, site.id.gid}, Inside: [2]uint32{u.UID, u.GID}})
	if err != nil {
		h.close()
		return nil, err
	}
	h.thread = reply.PID
	return h, nil
}

// call ends a loan. It is called under mu, or before the helper is shared.
func (h *helper) call(request any, fds ...int) (reply helperReply, err error) {
	h.closeBorrowed()
	if err = h.conn.send(request, fds...); err == nil {
		err = h.conn.receive(&reply)
	}
	switch {
	case err != nil:
		return reply, fmt.Errorf("the process that starts tasks in images has ended: %w", err)
	case reply.Error != "":
		return reply, errors.New(reply.Error)
	}
	return reply, nil
}

// isAlive may be wrong by the time it returns.
func (h *helper) isAlive() bool {
	fds := []unix.PollFd{{Fd: int32(h.conn.fd)}}
	_, err := unix.Poll(fds, 0)
	return err != nil || fds[0].Revents&unix.POLLHUP == 0
}

// start is layoutCache.start. Without a program it only builds the layout.
func (h *helper) start(plan *imagePlan, paths *taskPaths, p *runner.Program) (int, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	request := &helperRequest{Paths: *paths}
	if plan != h.plan {
		request.Plan, h.plan = plan, plan
	}
	if p == nil {
		_, err := h.call(request)
		return 0, err
	}
	request.Path, request.Dir, request.Args, request.Env = p.Path, p.Attr.Dir, p.Args, p.Attr.Env
	request.DataLimit = p.DataLimit
	request.Beside = p.Beside
	fds := []int{int(p.Attr.Files[0]), int(p.Attr.Files[1]), int(p.Attr.Files[2])}
	if p.Attr.Sys.UseCgroupFD {
		fds = append(fds, p.Attr.Sys.CgroupFD)
	}
	reply, err := h.call(request, fds...)
	if h.lastStart = nil; err == nil && p.Plain && !h.cannotBorrow {
		h.lastStart = newPlainStart(plan, paths, p, reply.Found)
	}
	if err != nil || p.Attr.Sys.PidFD == nil {
		return reply.PID, err
	}
	// The pid stays the task's until it is reaped.
	if *p.Attr.Sys.PidFD, err = unix.PidfdOpen(reply.PID, 0); err != nil {
		_ = unix.Kill(-reply.PID, unix.SIGKILL)
		_, _ = h.call(&helperRequest{Reap: reply.PID})
		return 0, os.NewSyscallError("pidfd_open", err)
	}
	return reply.PID, nil
}

// reap is layoutCache.reap.
func (h *helper) reap(pid int, ws *syscall.WaitStatus, ru *syscall.Rusage) (remark string, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	reply, err := h.call(&helperRequest{Reap: pid, Borrow: h.lastStart != nil})
	if *ws = reply.Status; reply.Usage != nil {
		*ru = *reply.Usage
	}
	if reply.Loan != nil {
		// Without it the next task goes through the helper, which ends the loan.
		if h.borrowed = borrowLayout(reply.Loan, h.conn, h.lastStart); h.borrowed != nil {
			h.borrowed.expiry = time.AfterFunc(h.lifetime, h.expireLoan)
		}
	}
	return reply.Remark, err
}

// startInBorrowed starts a task as a child of this process, if the borrowed layout is the right one and as
// new. Otherwise no program has run: call start, which also explains errors.
func (h *helper) startInBorrowed(plan *imagePlan, paths *taskPaths, p *runner.Program) (pid int, ok bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	b := h.borrowed
	if b == nil || !b.start.matches(plan, paths, p) || !b.layout.isAsNew() {
		return 0, false
	}
	pid, err := runner.StartInNamespaces(&b.namespaces, b.start.found, p.Args, p.Attr)
	h.cannotBorrow = errors.Is(err, runner.ErrNoNamespaces) || errors.Is(err, unix.EPERM)
	b.inUse = err == nil
	return pid, err == nil
}

// reapInBorrowed is reap for a task of startInBorrowed.
func (h *helper) reapInBorrowed(pid int, ws *syscall.WaitStatus, ru *syscall.Rusage) (remark string, err error) {
	err = runner.Reap(pid, ws, ru)
	h.mu.Lock()
	defer h.mu.Unlock()
	b := h.borrowed
	if b == nil {
		return "", err
	}
	if b.inUse, b.layout.idleSince = false, time.Now(); !b.layout.isWritten() {
		return "", err
	}
	// The status is known, so a helper that has died costs only the remark.
	reply, _ := h.call(&helperRequest{EndLoan: true, WantRemark: err == nil && ws.ExitStatus() == 0})
	return reply.Remark, err
}

// expireLoan gives the borrowed layout back if it has not been used for its lifetime.
func (h *helper) expireLoan() {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch b := h.borrowed; {
	case b == nil:
	case b.inUse || time.Since(b.layout.idleSince) < h.lifetime:
		b.expiry.Reset(h.lifetime)
	default:
		_, _ = h.call(&helperRequest{EndLoan: true}) // the next task finds a helper that has died
	}
}

// closeBorrowed is called under mu.
func (h *helper) closeBorrowed() {
	if h.borrowed != nil {
		h.borrowed.close()
		h.borrowed = nil
	}
}

// close blocks until the helper has removed its layouts and exited.
func (h *helper) close() {
	h.mu.Lock()
	h.closeBorrowed()
	h.mu.Unlock()
	closeFD(h.conn.fd)
	_, _ = h.process.Wait() // it has nothing to report
}
