// SPDX-License-Identifier: Apache-2.0

package sandbox

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/volley-batch/volley/worker/runner"
)

// A helper never reaches main, so every program that opens a sandbox can be one, and it starts sooner.
func init() {
	if len(os.Args) == 0 || os.Args[0] != helperName {
		return
	}
	s := &helperServer{conn: newHelperConn(helperFD)}
	syscall.CloseOnExec(helperFD)
	runner.DropChildSignals()
	// Not on the first thread: moving that into a task's cgroup of version 1 would move the helper's memory.
	_ = onThread(s.serve) // the worker sees the connection end
	os.Exit(0)
}

// helperServer is the process of a helper.
type helperServer struct {
	conn    *helperConn
	layouts *layoutCache
	plan    *imagePlan

	userNamespace *os.File
	dropped       []uintptr    // capabilities that tasks cannot have
	lent          *imageLayout // to the worker; nil: none is
}

// serve answers requests until the connection ends. Then it kills what still runs, as the death of a worker
// does with its own children.
func (s *helperServer) serve() error {
	var setup helperSetup
	if err := s.conn.receive(&setup); err != nil {
		return err
	}
	if err := s.setUp(&setup); err != nil {
		return s.conn.send(&helperReply{Error: err.Error()})
	}
	defer s.layouts.close() //nolint:errcheck // the next helper removes what is left
	defer s.layouts.killRunning()
	defer s.endLoan()
	for reply := (helperReply{PID: unix.Gettid()}); ; {
		var request helperRequest
		var fds []int
		if reply.Loan != nil {
			fds = loanDescriptors(s.userNamespace, s.lent)
		}
		if err := s.conn.send(&reply, fds...); err != nil {
			return err
		}
		if err := s.conn.receive(&request); err != nil {
			return err
		}
		reply = helperReply{}
		err := s.handle(&request, &reply)
		s.conn.closeReceived()
		if errors.Is(err, errThreadLost) {
			return err
		}
		if err != nil {
			reply.Error = err.Error()
		}
	}
}

func (s *helperServer) setUp(setup *helperSetup) (err error) {
	// A process may map its own ids, once it has given up setgroups (user_namespaces(7)).
	for _, f := range [][2]string{
		{"setgroups", "deny"},
		{"uid_map", fmt.Sprintf("%d %d 1", setup.Inside[0], setup.Outside[0])},
		{"gid_map", fmt.Sprintf("%d %d 1", setup.Inside[1], setup.Outside[1])},
	} {
		if err := os.WriteFile("/proc/self/"+f[0], []byte(f[1]), 0); err != nil {
			return fmt.Errorf("ids of a user namespace: %w", err)
		}
	}
	if s.dropped, err = limitTaskCapabilities(); err != nil {
		return err
	}
	if s.userNamespace, err = os.Open("/proc/self/ns/user"); err != nil {
		return err
	}
	site := setup.Site
	site.id, site.inHelper = identity{uid: setup.Inside[0], gid: setup.Inside[1]}, true
	s.layouts, err = newLayoutCache(site, slog.New(slog.NewTextHandler(os.Stderr, nil)))
	return err
}

// limitTaskCapabilities leaves programs that the calling thread starts no capability, or as root
// taskCapabilities. The thread keeps its own. It returns those that it has removed from the bounding set.
func limitTaskCapabilities() (dropped []uintptr, err error) {
	for c := uintptr(0); ; c++ {
		if slices.Contains(taskCapabilities, c) {
			continue
		}
		err := unix.Prctl(unix.PR_CAPBSET_DROP, c, 0, 0, 0)
		if errors.Is(err, unix.EINVAL) {
			break // beyond the last
		}
		if err != nil {
			return nil, os.NewSyscallError("prctl capbset", err)
		}
		dropped = append(dropped, c)
	}
	data, err := capabilities()
	if err != nil {
		return nil, err
	}
	data[0].Inheritable, data[1].Inheritable = 0, 0 // which empties the ambient set too
	return dropped, os.NewSyscallError("capset", unix.Capset(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &data[0]))
}

func (s *helperServer) handle(r *helperRequest, reply *helperReply) (err error) {
	if r.WantRemark && s.lent != nil {
		reply.Remark = discardedFilesRemark(s.lent.upper, s.lent.startDir)
	}
	if s.endLoan(); r.EndLoan {
		return nil
	}
	if r.Reap != 0 {
		reply.Usage = new(syscall.Rusage)
		reply.Remark, err = s.layouts.reap(r.Reap, &reply.Status, reply.Usage)
		if r.Borrow && err == nil {
			if s.lent = s.layouts.lendLast(); s.lent != nil {
				reply.Loan = newLayoutLoan(s.lent, s.dropped)
			}
		}
		return err
	}
	if r.Plan != nil {
		s.plan = r.Plan
	}
	if r.Path == "" {
		return s.layouts.tryBuild(s.plan)
	}
	fds := s.conn.received
	if len(fds) < 3 {
		return errors.New("the process that starts tasks in images has too many open files")
	}
	sys := &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	if len(fds) > 3 {
		sys.UseCgroupFD, sys.CgroupFD = true, fds[3]
	}
	attr := &syscall.ProcAttr{Dir: r.Dir, Env: r.Env, Files: []uintptr{uintptr(fds[0]), uintptr(fds[1]), uintptr(fds[2])}, Sys: sys}
	if r.Beside != 0 {
		runner.TakeTerminal(attr)
	}
	p := &runner.Program{Path: r.Path, Args: r.Args, Attr: attr, DataLimit: r.DataLimit, Beside: r.Beside}
	reply.PID, err = s.layouts.start(s.plan, &r.Paths, p)
	reply.Found = p.Found
	return err
}

func (s *helperServer) endLoan() {
	if s.lent != nil {
		s.layouts.takeBack(s.lent)
		s.lent = nil
	}
}
