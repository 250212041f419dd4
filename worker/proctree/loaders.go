// SPDX-License-Identifier: Apache-2.0

package proctree

import (
	"bytes"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"syscall"
)

// StopPlan is the order in which the processes of a task get SIGTERM, so that what a program needs for its last save
// outlives it.
//
// A trainer is a Python process that handles SIGTERM and has loaders, the workers of PyTorch's DataLoader. When one of
// them dies, an exception is raised wherever the trainer is: also in its save.
type StopPlan struct {
	// First get the signal at once, and Last when the Trainers, which are among First, have ended.
	First, Last, Trainers []Process
	// Readers get it when the Writers, which handle it and whose output they read, have ended.
	Readers, Writers []Process
}

// PlanStop returns nil if the whole process group of a task can have the signal. It reads command lines, which blocks
// while the kernel keeps a process's memory locked.
func PlanStop(rootPID int) *StopPlan {
	tree := scanMembers(rootPID)
	for _, m := range tree {
		m.readTraits()
	}
	tree.readPipes()
	return tree.planStop(rootPID)
}

func scanMembers(rootPID int) memberTree {
	table := Table{Dir: "/proc"}
	tree := memberTree{}
	for _, p := range table.Scan([]int{rootPID}) {
		tree[p.PID] = &member{Process: *p}
	}
	return tree
}

// member is a process of a task, with what decides when it gets the signal.
type member struct {
	Process
	// program is the name of its file, thread that of its first thread, and command its arguments with spaces between them.
	program, thread, command string
	handlers                 signalSet
	// input is the pipe that is its standard input, or empty. outputs are the pipes that it can write to.
	input   string
	outputs []string
}

func (m *member) procDir() string { return "/proc/" + strconv.Itoa(m.PID) }

// readTraits leaves empty what it cannot read: the process may have ended.
func (m *member) readTraits() {
	arguments, _ := os.ReadFile(m.procDir() + "/cmdline")
	thread, _ := os.ReadFile(m.procDir() + "/comm")
	file, err := os.Readlink(m.procDir() + "/exe") // unlike the arguments, it survives setproctitle
	if err != nil {
		file, _, _ = strings.Cut(string(arguments), "\x00")
	}
	m.program = path.Base(file)
	m.thread = strings.TrimSpace(string(thread))
	m.command = string(bytes.ReplaceAll(arguments, []byte{0}, []byte{' '}))
	m.handlers = readHandlers(m.PID)
}

func (m *member) handlesTerm() bool { return m.handlers.has(syscall.SIGTERM) }

func (m *member) isPython() bool { return strings.HasPrefix(m.program, "python") }

// isLoader knows a loader by its name or, in older releases of PyTorch, by its handlers. Reporters of crashes, such as
// faulthandler and those of MPI, have the same handlers, but also one of SIGABRT or SIGILL.
func (m *member) isLoader() bool {
	has := m.handlers.has
	handlesFaults := has(syscall.SIGSEGV) && has(syscall.SIGBUS) && has(syscall.SIGFPE)
	reportsCrashes := has(syscall.SIGABRT) || has(syscall.SIGILL)
	hasItsHandlers := m.handlesTerm() && handlesFaults && !reportsCrashes
	return m.thread == "pt_data_worker" || (m.isPython() && hasItsHandlers)
}

// isForkServer reports whether m starts processes on behalf of its parent. They have the same command.
func (m *member) isForkServer() bool {
	return !m.isFork && strings.Contains(m.command, " from multiprocessing.forkserver")
}

// isHelperOf reports whether m is a part of its parent's program, and no program of its own.
func (m *member) isHelperOf(parent *member) bool {
	return parent.isPython() && (m.isFork || strings.Contains(m.command, " from multiprocessing."))
}

// memberTree has the members of a task by PID.
type memberTree map[int]*member

// lineOf returns m and its ancestors within the task, m first.
func (t memberTree) lineOf(m *member) (line []*member) {
	for ; m != nil && len(line) < maxDepth; m = t[m.Parent] {
		line = append(line, m)
	}
	return line
}

// trainerOf returns the trainer of which m is a loader, or the descendant of one; nil: none.
func (t memberTree) trainerOf(m *member) *member {
	line := t.lineOf(m)
	for i := len(line) - 2; i >= 0; i-- { // from the outside, since the fork of a loader looks like one
		owner := line[i+1]
		if !line[i].isLoader() || !line[i].isHelperOf(owner) {
			continue
		}
		if owner.isForkServer() {
			owner = t[owner.Parent]
		}
		if owner == nil || !owner.handlesTerm() {
			return nil
		}
		return owner
	}
	return nil
}

// servesLoaders reports whether the loaders of a task would fail without m.
func (m *member) servesLoaders() bool {
	return m.isForkServer() || m.program == "torch_shm_manager"
}

// launchersOf returns the ancestors of a trainer that would disturb its save if they had the signal.
func (t memberTree) launchersOf(trainer *member, taskGroup int) (launchers []*member) {
	line := t.lineOf(trainer)
	for i, ancestor := range line[1:] {
		signalsWholeGroup := ancestor.handlesTerm() && trainer.Group != taskGroup // torchrun, mpirun, timeout, and what tells them
		repeatsSignal := ancestor.program == "uv"
		interruptsByItsDeath := line[i].isHelperOf(ancestor) && !ancestor.handlesTerm() // torch.multiprocessing.spawn
		if signalsWholeGroup || repeatsSignal || interruptsByItsDeath {
			launchers = append(launchers, ancestor)
		}
	}
	return launchers
}

func (t memberTree) planStop(taskGroup int) *StopPlan {
	var plan StopPlan
	isTrainer := map[int]bool{}
	isLast := map[int]bool{}
	for _, m := range t {
		if trainer := t.trainerOf(m); trainer != nil {
			isTrainer[trainer.PID] = true
			isLast[m.PID] = true
		}
	}
	for _, m := range t {
		if m.servesLoaders() && (isTrainer[m.Parent] || isLast[m.Parent]) {
			isLast[m.PID] = true
		}
	}
	isLauncher := map[int]bool{}
	for pid := range isTrainer {
		plan.Trainers = append(plan.Trainers, t[pid].Process)
		for _, launcher := range t.launchersOf(t[pid], taskGroup) {
			isLauncher[launcher.PID] = !isTrainer[launcher.PID]
		}
	}
	// A launcher that waits cannot pass the signal on to the groups of its children.
	groups := map[int]bool{taskGroup: true}
	for _, m := range t {
		if isLauncher[m.Parent] || isTrainer[m.PID] {
			groups[m.Group] = true
		}
	}
	isReader, writers := t.findReaders(func(m *member) bool { return groups[m.Group] && !isLast[m.PID] })
	plan.Writers = writers
	for _, m := range t {
		switch {
		case isLast[m.PID], isLauncher[m.PID]:
			plan.Last = append(plan.Last, m.Process)
		case !groups[m.Group]:
		case isReader[m.PID]:
			plan.Readers = append(plan.Readers, m.Process)
		default:
			plan.First = append(plan.First, m.Process)
		}
	}
	if len(plan.Last)+len(plan.Readers) == 0 {
		return nil
	}
	t.sortParentsFirst(plan.First)
	t.sortParentsFirst(plan.Last)
	return &plan
}

// sortParentsFirst orders processes so that no shell sees the end of its command and starts the next.
func (t memberTree) sortParentsFirst(processes []Process) {
	slices.SortFunc(processes, func(a, b Process) int { return len(t.lineOf(t[a.PID])) - len(t.lineOf(t[b.PID])) })
}
