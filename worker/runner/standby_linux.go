// SPDX-License-Identifier: Apache-2.0

package runner

import (
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// standbyIdle is how long a standby waits for a task. Its memory is not reserved meanwhile. Tests change it.
var standbyIdle = 5 * time.Second

// standby is the process that one task may leave for the next: see the package comment. Its slot calls
// closeTaskEnd, keep, becomeTask and dismiss, in that order. All but becomeTask accept nil.
type standby struct {
	orphans *orphans
	// Of the task that leaves it.
	key, path       string
	args            []string
	limits          Limits
	jobEnv, taskEnv []string // see splitTaskEnv

	taskEnd    int    // of the socket, until the task has started
	socketName string // of that end, in /proc

	mu     sync.Mutex
	socket int         // -1: dismissed
	pid    int         // 0: no process waits
	group  cgroup      // nil: none
	idle   *time.Timer // nil until keep
}

// offerStandby puts a socket in the place of the standard input in attr. It returns nil if the task can leave no standby.
func offerStandby(o *orphans, spec *Spec, attr *syscall.ProcAttr) *standby {
	if o == nil || spec.Container != nil || spec.Sharing.Name != "" {
		return nil
	}
	ends, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_SEQPACKET|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil
	}
	s := &standby{orphans: o, key: spec.StandbyKey, path: spec.Path, args: slices.Clone(spec.Args), limits: spec.Limits, socket: ends[0], taskEnd: ends[1]}
	if s.socketName, err = os.Readlink("/proc/self/fd/" + strconv.Itoa(s.taskEnd)); err != nil {
		s.closeTaskEnd()
		s.dismiss()
		return nil
	}
	s.jobEnv, s.taskEnv = splitTaskEnv(attr.Env)
	o.expectStandby(s.socketName)
	attr.Files[0] = uintptr(s.taskEnd)
	return s
}

// splitTaskEnv separates the variables that the worker sets for each task from the others, such as
// CUDA_VISIBLE_DEVICES, which a library may have read when it was loaded.
func splitTaskEnv(env []string) (ofJob, ofTask []string) {
	for _, item := range env {
		if strings.HasPrefix(item, "VOLLEY_") || strings.HasPrefix(item, "AWS_BATCH_") {
			ofTask = append(ofTask, item)
		} else {
			ofJob = append(ofJob, item)
		}
	}
	return ofJob, ofTask
}

// runsProgramOf reports whether spec has the key, command and limits of the task that leaves the standby.
func (s *standby) runsProgramOf(spec *Spec) bool {
	return s.key == spec.StandbyKey && s.path == spec.Path && slices.Equal(s.args, spec.Args) && s.limits == spec.Limits
}

func (s *standby) closeTaskEnd() {
	if s != nil {
		closeFD(&s.taskEnd)
	}
}

// keep is called when the task and its other orphans are gone. It reports whether a standby waits, which then
// owns group. group may be nil.
func (s *standby) keep(group cgroup, wasKilled bool) bool {
	if s == nil {
		return false
	}
	s.pid = s.orphans.takeStandby(s.socketName)
	var ready [1]byte
	n, _, err := unix.Recvfrom(s.socket, ready[:], unix.MSG_DONTWAIT)
	waits := err == nil && n == 1 && s.pid != 0 && !wasKilled
	if waits && group != nil {
		oom, _ := group.memory()
		waits = oom == oomNone && group.holdsOnly(s.pid)
	}
	if !waits {
		s.dismiss()
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.group, s.idle = group, time.AfterFunc(standbyIdle, s.dismiss)
	return true
}

// becomeTask gives the process and its cgroup to t, and reports whether it could. It does not block.
func (s *standby) becomeTask(t *Task, attr *syscall.ProcAttr) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.pid == 0 || !slices.Equal(s.jobEnv, t.standby.jobEnv) {
		return false
	}
	words := []string{attr.Dir}
	for _, item := range s.taskEnv {
		name, _, _ := strings.Cut(item, "=")
		words = append(words, name)
	}
	message := strings.Join(append(words, t.standby.taskEnv...), "\x00")
	files := unix.UnixRights(int(attr.Files[0]), int(attr.Files[1]), int(attr.Files[2]))
	t.startedAt = time.Now()
	if err := unix.Sendmsg(s.socket, []byte(message), files, nil, unix.MSG_DONTWAIT|unix.MSG_NOSIGNAL); err != nil {
		return false // it has died, or the message is larger than the socket's buffer
	}
	if attr.Sys.PidFD != nil {
		if fd, err := unix.PidfdOpen(s.pid, 0); err == nil {
			*attr.Sys.PidFD = fd
		}
	}
	t.pid, t.group, t.executed = s.pid, s.group, true
	s.pid, s.group = 0, nil
	return true
}

// dismiss frees all that has not gone to a task, and blocks until the process is gone. It may be called again.
func (s *standby) dismiss() {
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.idle != nil {
		s.idle.Stop()
	}
	s.orphans.takeStandby(s.socketName) // still expected if its task has not started
	closeFD(&s.socket)
	if s.pid != 0 {
		s.orphans.killStandby(s.pid)
	}
	if s.group != nil {
		s.group.killAll()
		s.group.remove()
	}
	s.pid, s.group = 0, nil
}
