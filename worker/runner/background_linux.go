// SPDX-License-Identifier: Apache-2.0

package runner

import (
	"bytes"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/volley-batch/volley/internal/sys/clock"
	"github.com/volley-batch/volley/internal/text/shellscript"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/proctree"
)

const (
	// helperQuiet is how long servers and helpers must be idle before they are ended, and workQuiet the same for
	// processes that may be work which sleeps or waits for an answer.
	helperQuiet = 300 * time.Millisecond
	workQuiet   = 5 * time.Second
	// Processes are at work if one of them runs at one look in busyLooks, or if they write busyBytesPerSecond.
	busyLooks          = 5
	busyBytesPerSecond = 16 << 10
)

// awaitBackground blocks, once the first process has exited, until the task's other processes have ended or are idle, or the
// task is stopped. It copies their output meanwhile.
func awaitBackground(t *Task) backgroundFailure {
	if t.command == nil || t.orphans == nil || len(t.orphans.list()) == 0 {
		return backgroundFailure{}
	}
	w := &backgroundWatch{task: t, name: taskNamedBy(slices.Values(t.env)), notes: make(chan string), table: proctree.Table{Dir: "/proc"}}
	go w.run() // this thread may see the /proc of an image
	for backoff := clock.NewBackoff(100*time.Microsecond, 20*time.Millisecond); ; {
		pause := time.NewTimer(backoff.Next())
		select {
		case note, isOpen := <-w.notes:
			if !isOpen {
				return w.failure
			}
			t.pipes.addNote(shellscript.NotePrefix + note + "\n")
		case <-pause.C:
			t.pipes.copyAvailable()
		}
	}
}

// backgroundWatch follows the processes that a task has left.
type backgroundWatch struct {
	task *Task
	name string // see processInfo.task
	// notes are lines for the task's log. It is closed at the end, and failure is set then.
	notes   chan string
	failure backgroundFailure
	scripts shellscript.Background
	table   proctree.Table
}

func (w *backgroundWatch) run() {
	defer close(w.notes)
	first := w.listRoots()
	if len(first) == 0 || readProcessState(w.task.pid).status != 0 {
		return
	}
	w.task.orphans.hold(w.task, first)
	w.scripts = shellscript.FindBackground(w.task.dir, w.task.command)
	w.awaitIdle()
	if w.isStopped() { // the status of its first process must not pass for a finished task
		w.failure.status = syscall.WaitStatus(syscall.SIGTERM)
		return
	}
	if !w.scripts.IsUnwatched {
		return
	}
	// Later orphans are helpers of those commands, which may well fail when their program is gone.
	for _, pid := range first {
		if p := readProcessState(pid); p.hasFailed() && p.isOfAmpersand {
			w.failure = backgroundFailure{program: p.program, status: p.status}
		}
	}
}

// listRoots returns the task's orphans, also those that have exited.
func (w *backgroundWatch) listRoots() []int {
	o := w.task.orphans
	return slices.DeleteFunc(o.list(), func(pid int) bool {
		if group, err := syscall.Getpgid(pid); err == nil && group == w.task.pid {
			return false
		}
		if o.spareIfStandby(pid) {
			return true
		}
		p, _ := readProcessInfo(pid)
		return p.task == "" || p.task != w.name
	})
}

// listTrees returns the PIDs of each live orphan and its descendants, the orphan first.
func (w *backgroundWatch) listTrees() (trees [][]int) {
	var roots []int
	// A process that exits during one look may leave a child that only the next one finds.
	for range 2 {
		if len(roots) == 0 {
			roots = slices.DeleteFunc(w.listRoots(), func(pid int) bool { return readProcessState(pid).hasEnded })
		}
	}
	if len(roots) == 0 {
		return nil
	}
	for _, pid := range roots {
		trees = append(trees, []int{pid})
	}
	for i, p := range w.table.Scan(roots) {
		if p.PID != roots[i] {
			trees[i] = append(trees[i], p.PID)
		}
	}
	return trees
}

func (w *backgroundWatch) isStopped() bool {
	w.task.mu.Lock()
	defer w.task.mu.Unlock()
	return w.task.stopOutcome != volleyv1.Outcome_OUTCOME_UNSPECIFIED
}

func (w *backgroundWatch) awaitIdle() {
	began := time.Now()
	period := newActivity(began)
	isAnnounced := false
	for !w.isStopped() {
		trees := w.listTrees()
		if len(trees) == 0 {
			return
		}
		period.look(slices.Concat(trees...))
		// The looks get rarer, since each reads all processes of the machine.
		time.Sleep(min(time.Millisecond+time.Since(began)/10, 200*time.Millisecond))
		length := time.Since(period.began)
		if length < period.length {
			continue
		}
		work := slices.IndexFunc(trees, w.mayBeWork)
		if length < workQuiet && (work >= 0 || w.scripts.IsLast) {
			period.length = workQuiet
			continue
		}
		program := readProcessState(trees[max(work, 0)][0]).program
		isAwaited := period.isBusy() || (w.scripts.IsLast && work >= 0)
		switch {
		case !isAwaited && length >= workQuiet && work >= 0:
			w.notes <- program + " was idle in the background at the end of the task, and is stopped; to let it finish, end the script with `wait`"
			return
		case !isAwaited:
			return
		case !isAnnounced && time.Since(began) >= 2*workQuiet:
			w.notes <- "the task waits for " + program + ", which still runs in the background"
			isAnnounced = true
		}
		period = newActivity(time.Now())
	}
}

// mayBeWork is false for a server, and for the helper that a program has left.
func (w *backgroundWatch) mayBeWork(tree []int) bool {
	root := readProcessState(tree[0])
	if slices.ContainsFunc(tree, isListening) {
		return false
	}
	if w.scripts.IsLast {
		return root.isOfAmpersand || root.group == w.task.pid // some programs reset their signals
	}
	return root.isOfAmpersand && root.program != "sleep"
}

// activity is what processes were seen to do in a period. Their states count and not their CPU time, of which they get
// little on a busy machine.
type activity struct {
	began time.Time
	// length is how long it lasts at least.
	length      time.Duration
	looks, busy int
	// written has the bytes that each process had written at the last look, and growth what they have added.
	written map[int]uint64
	growth  uint64
}

func newActivity(now time.Time) *activity {
	return &activity{began: now, length: helperQuiet, written: map[int]uint64{}}
}

func (a *activity) look(pids []int) {
	a.looks++
	if slices.ContainsFunc(pids, hasRunningThread) {
		a.busy++
	}
	for _, pid := range pids {
		now := readWrittenBytes(pid)
		if before, isKnown := a.written[pid]; isKnown && now > before {
			a.growth += now - before
		}
		a.written[pid] = now
	}
}

func (a *activity) isBusy() bool {
	return a.busy*busyLooks >= a.looks || float64(a.growth) >= busyBytesPerSecond*time.Since(a.began).Seconds()
}

// processState is what /proc/PID/stat says of a process or thread. One that is gone has ended well.
type processState struct {
	program             string
	group               int
	isRunning, hasEnded bool
	// isOfAmpersand: it ignores SIGINT and SIGQUIT, as all do that a script starts with `&`.
	isOfAmpersand bool
	status        syscall.WaitStatus
}

func readProcessState(pid int) processState { return readStateAt(procPath(pid, "stat")) }

func readStateAt(path string) processState {
	// The numbers of fields in proc_pid_stat(5).
	const state, group, threads, ignoredSignals, exitCode = 3, 5, 20, 33, 52
	const interruptAndQuit = 1<<(syscall.SIGINT-1) | 1<<(syscall.SIGQUIT-1)
	stat, _ := os.ReadFile(path) // empty if it is gone
	head, tail, _ := bytes.CutLast(stat, []byte{')'})
	words := strings.Fields(string(tail))
	if len(words) <= exitCode-state {
		return processState{hasEnded: true}
	}
	field := func(number int) uint64 {
		value, _ := strconv.ParseUint(words[number-state], 10, 64)
		return value
	}
	_, program, _ := strings.Cut(string(head), "(")
	return processState{
		program:       program,
		group:         int(field(group)),
		isRunning:     words[0] == "R" || words[0] == "D",
		hasEnded:      (words[0] == "Z" || words[0] == "X") && field(threads) <= 1,
		isOfAmpersand: field(ignoredSignals)&interruptAndQuit == interruptAndQuit,
		status:        syscall.WaitStatus(field(exitCode)),
	}
}

// hasFailed is false for a process that was asked to end.
func (p processState) hasFailed() bool {
	asked := []syscall.Signal{syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP, syscall.SIGPIPE}
	return p.hasEnded && p.status != 0 && !slices.Contains(asked, syscall.Signal(exitCodeOf(p.status)-128))
}

func hasRunningThread(pid int) bool {
	dir := procPath(pid, "task")
	threads, _ := os.ReadDir(dir) // none if it is gone
	return slices.ContainsFunc(threads, func(thread os.DirEntry) bool { return readStateAt(dir + "/" + thread.Name() + "/stat").isRunning })
}

func readWrittenBytes(pid int) uint64 {
	counts, _ := os.ReadFile(procPath(pid, "io")) // empty if it is gone
	_, rest, _ := strings.Cut(string(counts), "wchar: ")
	number, _, _ := strings.Cut(rest, "\n")
	written, _ := strconv.ParseUint(number, 10, 64)
	return written
}

// isListening reports whether a process waits for TCP connections. Other sockets tell nothing: pools of workers have them too.
func isListening(pid int) bool {
	// The columns of proc_net(5), and TCP_LISTEN.
	const stateColumn, inodeColumn, listenState = 3, 9, "0A"
	dir := procPath(pid, "fd")
	descriptors, _ := os.ReadDir(dir) // none if it is gone
	sockets := map[string]bool{}
	for _, fd := range descriptors {
		if target, _ := os.Readlink(dir + "/" + fd.Name()); strings.HasPrefix(target, "socket:") {
			sockets[target] = true
		}
	}
	if len(sockets) == 0 {
		return false
	}
	for _, name := range []string{"net/tcp", "net/tcp6"} {
		table, _ := os.ReadFile(procPath(pid, name))
		for line := range strings.Lines(string(table)) {
			words := strings.Fields(line)
			if len(words) > inodeColumn && words[stateColumn] == listenState && sockets["socket:["+words[inodeColumn]+"]"] {
				return true
			}
		}
	}
	return false
}
