// SPDX-License-Identifier: Apache-2.0

package sandbox

import (
	"errors"
	"fmt"
	"os"
	"sync"
	"syscall"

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
type helper struct {
	process *os.Process
	thread  int // that forks

	mu   sync.Mutex
	conn *helperConn
	plan *imagePlan // the last that was sent
}

// startHelper starts one in whose namespace the worker's user is u.
func startHelper(site imageSite, u imageUser) (*helper, error) {
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, os.NewSyscallError("socketpair", err)
	}
	theirs := os.NewFile(uintptr(fds[1]), "helper")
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
	h := &helper{process: process, conn: newHelperConn(fds[0])}
	reply, err := h.call(&helperSetup{Site: site, Outside: [2]uint32{site.id.uid, site.id.gid}, Inside: [2]uint32{u.UID, u.GID}})
	if err != nil {
		h.close()
		return nil, err
	}
	h.thread = reply.PID
	return h, nil
}

// call is called under mu, or before the helper is shared.
func (h *helper) call(request any, fds ...int) (reply helperReply, err error) {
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
	request.DataLimit, request.Beside = p.DataLimit, p.Beside
	fds := []int{int(p.Attr.Files[0]), int(p.Attr.Files[1]), int(p.Attr.Files[2])}
	if p.Attr.Sys.UseCgroupFD {
		fds = append(fds, p.Attr.Sys.CgroupFD)
	}
	reply, err := h.call(request, fds...)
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
	reply, err := h.call(&helperRequest{Reap: pid})
	if *ws = reply.Status; reply.Usage != nil {
		*ru = *reply.Usage
	}
	return reply.Remark, err
}

// close blocks until the helper has removed its layouts and exited.
func (h *helper) close() {
	closeFD(h.conn.fd)
	_, _ = h.process.Wait() // it has nothing to report
}
