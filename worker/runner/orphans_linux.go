// SPDX-License-Identifier: Apache-2.0

package runner

import (
	"bytes"
	"iter"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/volley-batch/volley/internal/sys/clock"
)

// orphans tracks the processes that tasks left without a parent, by setsid, nohup or a double fork.
// They are children of this process's main thread, which has no others.
type orphans struct {
	// children is the kernel's list of them. Reading it while empty takes a microsecond, which is all
	// that a well-behaved task pays.
	children *os.File

	mu sync.Mutex
	// tasks holds the PIDs of tasks that run or whose output is still being collected, and 0 for one that
	// is being started: on a busy machine it may leave an orphan before its slot has the PID.
	tasks map[*Task]int
	// offers has the standbys that running tasks may leave, by the names of their sockets: the PID, or 0 until
	// a sweep has met it.
	offers map[string]int
	// spared are the PIDs of standbys, and of tasks that were one. Their slots reap them.
	spared map[int]bool
	// held has the orphans whose status a task is going to read, so that no sweep may reap them.
	held map[*Task][]int
	// sweep is held while orphans are being killed.
	sweep sync.Mutex
}

// orphanTime bounds how long the end of killed orphans is waited for.
const orphanTime = time.Second

// adoptOrphans makes this process a subreaper. It returns nil if that is unsupported or KeepFirstThread
// was not called.
func adoptOrphans() *orphans {
	if !firstThreadFree.Load() {
		return nil
	}
	DropChildSignals()
	pid := strconv.Itoa(os.Getpid())
	f, err := os.Open("/proc/self/task/" + pid + "/children")
	if err != nil {
		return nil // a kernel without CONFIG_PROC_CHILDREN
	}
	if unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) != nil {
		_ = f.Close() // only read
		return nil
	}
	return &orphans{children: f, tasks: make(map[*Task]int), offers: make(map[string]int), spared: make(map[int]bool), held: make(map[*Task][]int)}
}

func (o *orphans) close() {
	if o != nil {
		_ = o.children.Close() // only read
	}
}

// begin is called before the fork of a task, and again when it has its PID.
func (o *orphans) begin(t *Task) {
	if o == nil {
		return
	}
	o.mu.Lock()
	o.tasks[t] = t.pid
	o.mu.Unlock()
}

// end kills the task's orphans and reports whether all are gone. It is also called if the task has not started.
func (o *orphans) end(t *Task) bool {
	if o == nil {
		return true
	}
	o.mu.Lock()
	delete(o.tasks, t)
	delete(o.spared, t.pid)
	delete(o.held, t)
	o.mu.Unlock()
	if len(o.list()) == 0 {
		return true
	}
	// Use another thread: this one's sandbox may forbid signalling them.
	gone := make(chan bool)
	go func() { gone <- o.endOwnerless() }()
	return <-gone
}

// hold keeps sweeps away from orphans until the end of the task.
func (o *orphans) hold(t *Task, pids []int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.held[t] = pids
}

// isHeld is also true for the group of a task whose first process has exited, and that has yet to call hold.
func (o *orphans) isHeld(pid int) bool {
	group, err := syscall.Getpgid(pid)
	o.mu.Lock()
	defer o.mu.Unlock()
	for t, taskPID := range o.tasks {
		pids, hasChosen := o.held[t]
		mayChoose := !hasChosen && err == nil && group == taskPID
		if slices.Contains(pids, pid) || (mayChoose && readProcessState(taskPID).hasEnded) {
			return true
		}
	}
	return false
}

// retryEnd kills orphans whose owner was ambiguous before, and reaps those that have exited.
func (o *orphans) retryEnd() {
	if o != nil && len(o.list()) > 0 {
		o.endOwnerless()
	}
}

// leftBy returns the orphans that are certain to be of the running task with that PID.
func (o *orphans) leftBy(taskPID int) []int {
	if o == nil {
		return nil
	}
	nameOfTask := func(pid int) string {
		env, _ := os.ReadFile(procPath(pid, "environ")) // empty if the process is gone
		return taskNamedBy(strings.SplitSeq(string(env), "\x00"))
	}
	return slices.DeleteFunc(o.list(), func(pid int) bool {
		if group, err := syscall.Getpgid(pid); err == nil && group == taskPID {
			return false
		}
		name := nameOfTask(pid)
		return name == "" || name != nameOfTask(taskPID)
	})
}

// maxSpared leaves room for real orphans in the one page of children that list reads.
const maxSpared = 400

// expectStandby makes sweeps spare one orphan whose standard input is the socket, as /proc names it.
func (o *orphans) expectStandby(socket string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.offers[socket] = 0
}

// spareIfStandby reports whether the orphan is an expected standby, which list leaves out from then on.
func (o *orphans) spareIfStandby(pid int) bool {
	socket, err := os.Readlink("/proc/" + strconv.Itoa(pid) + "/fd/0")
	if err != nil {
		return false
	}
	if group, err := syscall.Getpgid(pid); err != nil || group != pid {
		return false
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if found, ok := o.offers[socket]; !ok || found != 0 || len(o.spared) >= maxSpared {
		return false
	}
	o.offers[socket], o.spared[pid] = pid, true
	return true
}

// takeStandby undoes expectStandby, and returns the PID of the standby; 0: there is none.
func (o *orphans) takeStandby(socket string) int {
	o.mu.Lock()
	defer o.mu.Unlock()
	pid := o.offers[socket]
	delete(o.offers, socket)
	return pid
}

// killStandby blocks until the standby is gone.
func (o *orphans) killStandby(pid int) {
	_ = syscall.Kill(pid, syscall.SIGKILL) // it may have left its group
	killAndReap(pid)
	o.mu.Lock()
	defer o.mu.Unlock()
	delete(o.spared, pid)
}

// list returns the pids of the orphans.
func (o *orphans) list() []int {
	fd := int(o.children.Fd())
	var first [1]byte
	if n, _ := syscall.Pread(fd, first[:], 0); n <= 0 {
		return nil // as after most tasks, which thus do not pay for buf on the heap
	}
	var buf [4096]byte // the rest is read once these are gone
	n, err := syscall.Pread(fd, buf[:], 0)
	if err != nil || n <= 0 {
		return nil
	}
	var pids []int
	words := bytes.Fields(buf[:n])
	if n == len(buf) {
		words = words[:len(words)-1] // it may be cut
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, word := range words {
		if pid, err := strconv.Atoi(string(word)); err == nil && !o.spared[pid] {
			pids = append(pids, pid)
		}
	}
	return pids
}

// endOwnerless kills the orphans of tasks that have ended, and what these leave in
// their turn, until there is none.
func (o *orphans) endOwnerless() bool {
	o.sweep.Lock()
	defer o.sweep.Unlock()
	backoff := clock.NewBackoff(50*time.Microsecond, 10*time.Millisecond)
	// Killed processes are remembered because their environment, which names the owner, is gone. Their
	// children show up once they have exited.
	killed := map[int]bool{}
	for deadline := time.Now().Add(orphanTime); ; {
		left := false
		var owners []processInfo
		for _, pid := range o.list() {
			if o.isHeld(pid) {
				continue
			}
			var ws syscall.WaitStatus
			if got, err := syscall.Wait4(pid, &ws, syscall.WNOHANG, nil); err != nil || got == pid {
				delete(killed, pid)
				left = left || err == nil // its children may be orphans now
				continue
			}
			if killed[pid] {
				left = true
				continue
			}
			isStandby := o.spareIfStandby(pid)
			if isStandby {
				continue
			}
			if owners == nil {
				owners = o.runningTasks(deadline)
			}
			if p, ok := readProcessInfo(pid); !ok || p.ownedBy(owners) {
				continue
			}
			// Only this goroutine reaps it, so the PID cannot have been reused.
			if group, err := syscall.Getpgid(pid); err == nil && group == pid {
				_ = syscall.Kill(-pid, syscall.SIGKILL)
			}
			_ = syscall.Kill(pid, syscall.SIGKILL)
			killed[pid], left = true, true
		}
		if !left {
			return true
		}
		if time.Now().After(deadline) {
			return false
		}
		time.Sleep(backoff.Next())
	}
}

// runningTasks waits until the deadline for the PIDs of tasks that are being started. One that has none
// by then may own any orphan.
func (o *orphans) runningTasks(deadline time.Time) []processInfo {
	o.mu.Lock()
	tasks := maps.Clone(o.tasks)
	o.mu.Unlock()
	list := make([]processInfo, 0, len(tasks))
	for t, pid := range tasks {
		running := true
		for backoff := clock.NewBackoff(50*time.Microsecond, 10*time.Millisecond); running && pid == 0 && time.Now().Before(deadline); {
			time.Sleep(backoff.Next())
			o.mu.Lock()
			pid, running = o.tasks[t]
			o.mu.Unlock()
		}
		if running && pid == 0 {
			list = append(list, processInfo{})
		} else if p, ok := readProcessInfo(pid); ok {
			list = append(list, p)
			if t.standby != nil { // /proc shows the variables of the task that it was forked from
				list = append(list, processInfo{start: p.start, task: taskNamedBy(slices.Values(t.standby.taskEnv))})
			}
		}
	}
	return list
}

// processInfo has what is needed to tell which task a process belongs to.
type processInfo struct {
	start uint64 // in ticks since boot
	// task has the variables that name the task; empty: they cannot be read, since the
	// process has ended, was started without them, or has written over them.
	task string
}

// taskVariables name a task; see package worker.
var taskVariables = []string{"VOLLEY_JOB_ID=", "VOLLEY_INDEX=", "VOLLEY_LEASE="}

func readProcessInfo(pid int) (processInfo, bool) {
	st, ok := readStat(pid)
	if !ok {
		return processInfo{}, false
	}
	p := processInfo{start: st.Start}
	dir := "/proc/" + strconv.Itoa(pid)
	for deadline := time.Now().Add(orphanTime); ; time.Sleep(100 * time.Microsecond) {
		env, err := os.ReadFile(dir + "/environ")
		if err != nil {
			return p, true
		}
		p.task = taskNamedBy(strings.SplitSeq(string(env), "\x00"))
		hasAllVariables := !slices.Contains(strings.Split(p.task, "/"), "")
		if hasAllVariables || !wasCutByExec(dir, env) || time.Now().After(deadline) {
			return p, true
		}
	}
}

// wasCutByExec reports whether the process in dir was replacing its program while env was read from it.
// The kernel then gives a part of the environment, or nothing.
func wasCutByExec(dir string, env []byte) bool {
	// The numbers of fields in proc_pid_stat(5). exec sets startCode after the environment.
	const afterName, memorySize, startCode, envStart, envEnd = 3, 23, 26, 50, 51
	stat, _ := os.ReadFile(dir + "/stat") // empty if the process is gone
	words := bytes.Fields(stat[bytes.LastIndexByte(stat, ')')+1:])
	if len(words) <= envEnd-afterName {
		return false
	}
	field := func(number int) uint64 {
		value, _ := strconv.ParseUint(string(words[number-afterName]), 10, 64)
		return value
	}
	return field(memorySize) != 0 && (field(startCode) == 0 || field(envEnd)-field(envStart) != uint64(len(env)))
}

// taskNamedBy returns the processInfo.task for an environment.
func taskNamedBy(env iter.Seq[string]) string {
	var found [3]string
	some := false
	for item := range env {
		for i, name := range taskVariables {
			if value, ok := strings.CutPrefix(item, name); ok {
				found[i], some = value, true
			}
		}
	}
	if !some {
		return ""
	}
	return strings.Join(found[:], "/")
}

// ownedBy reports whether one of the tasks started the process, or may have: the task is at least as
// old, and the environment does not name another task.
func (p *processInfo) ownedBy(tasks []processInfo) bool {
	for i := range tasks {
		t := &tasks[i]
		if p.task != "" && t.task != "" {
			if p.task == t.task {
				return true
			}
			continue
		}
		if t.start <= p.start {
			return true
		}
	}
	return false
}
