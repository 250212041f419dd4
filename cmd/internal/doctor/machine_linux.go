// SPDX-License-Identifier: Apache-2.0

package doctor

import (
	"bufio"
	"bytes"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/render"
	"github.com/volley-batch/volley/worker/runner"
)

func checkSystem(r *Report) {
	checkClockSync(r)
	checkProcessLimit(r)
	var locked unix.Rlimit
	if _, err := os.Stat("/dev/infiniband"); err == nil && unix.Getrlimit(unix.RLIMIT_MEMLOCK, &locked) == nil {
		checkLockedMemory(r, locked.Max)
	}
	checkCgroups(r, runner.ProbeLimits())
	checkKernel(r)
}

// checkLockedMemory judges the hard limit, in bytes, which tasks get, on a node with InfiniBand.
func checkLockedMemory(r *Report, limit uint64) {
	if limit == unix.RLIM_INFINITY {
		r.ok("locked memory", "", "unlimited")
		return
	}
	r.warn("locked memory", finding.SystemLimitLow.NewWithRemedy("", fmt.Sprintf("tasks of a worker that is started from here may lock %d KiB at most; NCCL, UCX and MPI over InfiniBand need it unlimited", limit>>10),
		"raise it for the worker: LimitMEMLOCK=infinity of the systemd unit, or memlock in /etc/security/limits.conf"))
}

// checkClockSync asks the kernel whether its clock is synchronised.
func checkClockSync(r *Report) {
	var t unix.Timex
	status, err := unix.Adjtimex(&t) // modes 0: reads only
	switch {
	case err != nil:
		r.warn("clock", finding.CheckIncomplete.NewWithRemedy("", fmt.Sprintf("the kernel does not say whether it is synchronised: %v", err), "no action needed"))
	case status == unix.TIME_ERROR || t.Status&unix.STA_UNSYNC != 0:
		r.warn("clock", finding.ClockSkewed.NewWithRemedy("", "it is not synchronised",
			"run chrony or systemd-timesyncd, here or on the host of the container: certificates and deadlines depend on the clock"))
	default:
		r.ok("clock", "", "synchronised, maximum error %s", render.Duration(time.Duration(t.Maxerror)*time.Microsecond))
	}
}

// wantProcesses is what many short tasks on a large machine need.
const wantProcesses = 4096

func checkProcessLimit(r *Report) {
	var l unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NPROC, &l); err != nil {
		return
	}
	if os.Geteuid() != 0 && l.Max < wantProcesses {
		r.warn("processes", finding.SystemLimitLow.NewWithRemedy("", fmt.Sprintf("the user may have %d at most", l.Max),
			"raise it: LimitNPROC= of the systemd unit, or ulimit -Hu"))
		return
	}
	r.ok("processes", "", "the limit is high enough")
}

// checkCgroups says how a worker that is started from here limits its tasks.
func checkCgroups(r *Report, p runner.Probe) {
	switch {
	case p.InLoginScope:
		r.ok("cgroup", "", "version 2, in a scope of your systemd: memory of tasks is limited, cpu is not")
	case p.Cgroups != "":
		r.ok("cgroup", "", "version %s, writable, with memory", strings.TrimPrefix(p.Cgroups, "cgroup"))
	default:
		r.warn("cgroup", finding.TaskIsolationLimited.NewWithRemedy("",
			fmt.Sprintf("memory of tasks is only sampled, and cpu is not limited: %v; %v", p.NoLoginScope, p.NoCgroups),
			"your own runs work without; start the workers of a cluster as a systemd service with Delegate=yes"))
	}
}

// checkKernel checks the kernel features that isolate tasks from the worker and from each other.
func checkKernel(r *Report) {
	if _, _, e := unix.RawSyscall(unix.SYS_CLONE3, 0, 0, 0); e != unix.EINVAL {
		r.warn("kernel", finding.TaskIsolationLimited.NewWithRemedy("clone3", fmt.Sprintf("not available (%v): tasks are not put into their cgroup at start", e),
			"use Linux 5.7 or later, without a seccomp filter that forbids it"))
	} else {
		r.ok("kernel", "clone3", "available")
	}
	if fd, err := unix.PidfdOpen(os.Getpid(), 0); err != nil {
		r.warn("kernel", finding.TaskIsolationLimited.NewWithRemedy("pidfd", fmt.Sprintf("not available (%v): processes are identified by pid", err),
			"use Linux 5.3 or later"))
	} else {
		_ = unix.Close(fd)
		r.ok("kernel", "pidfd", "available")
	}
	// This flag queries the ABI version, and creates no ruleset.
	const landlockVersion = 1
	abi, _, e := unix.Syscall(unix.SYS_LANDLOCK_CREATE_RULESET, 0, 0, landlockVersion)
	switch {
	case e != 0:
		r.warn("kernel", finding.TaskIsolationLimited.NewWithRemedy("landlock", fmt.Sprintf("not available (%v): tasks of one user can signal each other", e),
			"use a kernel with Landlock (lsm=landlock,…)"))
	case abi < 6:
		r.warn("kernel", finding.TaskIsolationLimited.NewWithRemedy("landlock", fmt.Sprintf("version %d: it does not keep tasks of one user from signalling each other", abi),
			"use Linux 6.12 or later"))
	default:
		r.ok("kernel", "landlock", "version %d", abi)
	}
	if os.Geteuid() != 0 {
		r.ok("kernel", "namespaces", "not checked: a worker without root uses none")
		return
	}
	status, _ := os.ReadFile("/proc/self/status")
	if !hasCapability(status, unix.CAP_SYS_ADMIN) {
		r.warn("kernel", finding.TaskIsolationLimited.NewWithRemedy("namespaces", "root cannot create mount namespaces here: tasks see the worker's files as their user does",
			"give the container CAP_SYS_ADMIN, or run the worker on the machine itself"))
		return
	}
	r.ok("kernel", "namespaces", "root can create them")
}

// hasCapability reads the effective capabilities in /proc/self/status.
func hasCapability(status []byte, bit uint) bool {
	for s := bufio.NewScanner(bytes.NewReader(status)); s.Scan(); {
		if hex, ok := strings.CutPrefix(s.Text(), "CapEff:"); ok {
			n, err := strconv.ParseUint(strings.TrimSpace(hex), 16, 64)
			return err == nil && n&(1<<bit) != 0
		}
	}
	return false
}
