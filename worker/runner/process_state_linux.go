// SPDX-License-Identifier: Apache-2.0

package runner

import (
	"bytes"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
)

// processState is what /proc/PID/stat says of a process or thread. One that is gone has ended well.
type processState struct {
	program             string
	parent, group       int
	isRunning, hasEnded bool
	// isOfAmpersand: it ignores SIGINT and SIGQUIT, as all do that a script starts with `&`.
	isOfAmpersand bool
	// isFork: it has started no program since it was forked, as a subshell.
	isFork bool
	status syscall.WaitStatus
}

func readProcessState(pid int) processState { return readStateAt(procPath(pid, "stat")) }

func readStateAt(path string) processState {
	// The numbers of fields in proc_pid_stat(5).
	const (
		state          = 3
		parent         = 4
		group          = 5
		flags          = 9
		threads        = 20
		ignoredSignals = 33
		exitCode       = 52
	)
	const forkedWithoutExec = 0x40 // PF_FORKNOEXEC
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
		parent:        int(field(parent)),
		isFork:        field(flags)&forkedWithoutExec != 0,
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
	wasAsked := slices.Contains(asked, syscall.Signal(exitCodeOf(p.status)-128))
	return p.hasEnded && p.status != 0 && !wasAsked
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

func readWords(pid int) []string {
	line, _ := os.ReadFile(procPath(pid, "cmdline")) // empty if it is gone
	return strings.Split(strings.TrimSuffix(string(line), "\x00"), "\x00")
}

// readPipe returns the name of the pipe at a descriptor of a process, or "".
func readPipe(pid int, fd string) string {
	if target, _ := os.Readlink(procPath(pid, "fd/"+fd)); strings.HasPrefix(target, "pipe:") {
		return target
	}
	return ""
}

// processWaits says what some processes wait for. Only TCP counts: pools of workers have other sockets too.
type processWaits struct {
	isListening, isConnected bool
	// Whether any thread runs, waits for a time to pass, or waits for a descriptor.
	isRunning, isAsleep, isPolling bool
}

// isIdleServer is false for a program that listens while it does something else, as those of Dask and torch.distributed do.
func (w processWaits) isIdleServer() bool {
	hasOwnWork := w.isRunning || w.isAsleep || w.isConnected
	return w.isListening && w.isPolling && !hasOwnWork
}

func readWaits(pids []int) (w processWaits) {
	for _, pid := range pids {
		w.addSockets(pid)
		w.addThreads(pid)
	}
	return w
}

func (w *processWaits) addThreads(pid int) {
	dir := procPath(pid, "task")
	threads, _ := os.ReadDir(dir) // none if it is gone
	for _, thread := range threads {
		// The function of the kernel in which it waits; "0" if it runs, or if the kernel does not tell.
		function, _ := os.ReadFile(dir + "/" + thread.Name() + "/wchan")
		has := func(part string) bool { return bytes.Contains(function, []byte(part)) }
		switch {
		case readStateAt(dir + "/" + thread.Name() + "/stat").isRunning:
			w.isRunning = true
		case has("nanosleep"):
			w.isAsleep = true
		case len(function) <= 1, slices.ContainsFunc([]string{"accept", "poll", "select"}, has):
			w.isPolling = true
		}
	}
}

func (w *processWaits) addSockets(pid int) {
	// The columns of proc_net(5), TCP_ESTABLISHED and TCP_LISTEN.
	const (
		stateColumn    = 3
		inodeColumn    = 9
		connectedState = "01"
		listenState    = "0A"
	)
	dir := procPath(pid, "fd")
	descriptors, _ := os.ReadDir(dir) // none if it is gone
	sockets := map[string]bool{}
	for _, fd := range descriptors {
		if target, _ := os.Readlink(dir + "/" + fd.Name()); strings.HasPrefix(target, "socket:") {
			sockets[target] = true
		}
	}
	if len(sockets) == 0 {
		return
	}
	for _, name := range []string{"net/tcp", "net/tcp6"} {
		table, _ := os.ReadFile(procPath(pid, name))
		for line := range strings.Lines(string(table)) {
			if words := strings.Fields(line); len(words) > inodeColumn && sockets["socket:["+words[inodeColumn]+"]"] {
				w.isListening = w.isListening || words[stateColumn] == listenState
				w.isConnected = w.isConnected || words[stateColumn] == connectedState
			}
		}
	}
}
