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

// StopPlan is the order in which the processes of a task get SIGTERM, so that data loaders outlive their program.
//
// A trainer is a Python process that handles both SIGTERM and SIGCHLD, and has loaders. PyTorch's DataLoader installs
// the handler of SIGCHLD, which raises an exception wherever the program is when a loader dies: also in its last save.
type StopPlan struct {
	// First get the signal at once, and Last when the Trainers, which are among First, have ended.
	First, Last, Trainers []Process
}

// PlanStop returns nil for a task without a trainer, whose whole process group can have the signal. It reads command
// lines, which blocks while the kernel keeps a process's memory locked.
func PlanStop(rootPID int) *StopPlan {
	table := Table{Dir: "/proc"}
	tree := memberTree{}
	for _, p := range table.Scan([]int{rootPID}) {
		tree[p.PID] = readMember(*p)
	}
	return tree.planStop(rootPID)
}

// member is a process of a task, with what decides when it gets the signal.
type member struct {
	Process
	// program is the name of its file, and command its arguments with spaces between them.
	program, command            string
	handlesTerm, handlesSIGCHLD bool
}

func readMember(p Process) *member {
	dir := "/proc/" + strconv.Itoa(p.PID)
	arguments, _ := os.ReadFile(dir + "/cmdline") // it may have ended
	file, err := os.Readlink(dir + "/exe")        // unlike the arguments, it survives setproctitle
	if err != nil {
		file, _, _ = strings.Cut(string(arguments), "\x00")
	}
	return &member{
		Process: p, program: path.Base(file), command: string(bytes.ReplaceAll(arguments, []byte{0}, []byte{' '})),
		handlesTerm: hasHandler(p.PID, syscall.SIGTERM), handlesSIGCHLD: hasHandler(p.PID, syscall.SIGCHLD),
	}
}

func (m *member) isPython() bool { return strings.HasPrefix(m.program, "python") }

// helperMarks are in the commands that multiprocessing and PyTorch start for a program.
var helperMarks = []string{" from multiprocessing.", "/torch_shm_manager"}

// isHelperOf reports whether m is a part of its parent's program, and no program of its own.
func (m *member) isHelperOf(parent *member) bool {
	hasMark := slices.ContainsFunc(helperMarks, func(mark string) bool { return strings.Contains(m.command, mark) })
	return parent.isPython() && (m.isFork || hasMark)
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

// trainerOf returns the trainer of which m is a loader, or the descendant of one; nil: none. A loader inherits the
// handlers of its trainer, so the outermost counts.
func (t memberTree) trainerOf(m *member) (trainer *member) {
	line := t.lineOf(m)
	for i, parent := range line[1:] {
		if parent.handlesTerm && parent.handlesSIGCHLD && line[i].isHelperOf(parent) {
			trainer = parent
		}
	}
	return trainer
}

// launchersOf returns the ancestors of a trainer that would disturb its save if they had the signal.
func (t memberTree) launchersOf(trainer *member, taskGroup int) (launchers []*member) {
	line := t.lineOf(trainer)
	for i, ancestor := range line[1:] {
		signalsWholeGroup := ancestor.handlesTerm && trainer.Group != taskGroup // torchrun, mpirun, timeout, and what tells them
		repeatsSignal := ancestor.program == "uv"
		interruptsByItsDeath := line[i].isHelperOf(ancestor) && !ancestor.handlesTerm // torch.multiprocessing.spawn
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
	if len(isTrainer) == 0 {
		return nil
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
	for _, m := range t {
		switch {
		case isLast[m.PID], isLauncher[m.PID]:
			plan.Last = append(plan.Last, m.Process)
		case groups[m.Group]:
			plan.First = append(plan.First, m.Process)
		}
	}
	// Parents come first, so that no shell sees the end of its command and starts the next.
	byDepth := func(a, b Process) int { return len(t.lineOf(t[a.PID])) - len(t.lineOf(t[b.PID])) }
	slices.SortFunc(plan.First, byDepth)
	slices.SortFunc(plan.Last, byDepth)
	return &plan
}
