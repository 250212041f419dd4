// SPDX-License-Identifier: Apache-2.0

package stackview

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// shownFrames bounds the innermost frames that are compared and shown. Programs show all.
var shownFrames = map[role]int{roleChild: 12, roleThread: 5, roleLauncher: 2}

// member is a thread, a process without Python, or a task without processes.
type member struct {
	task    *volleyv1.TaskStacks
	process *volleyv1.ProcessStacks // may be nil
}

// findOwner returns whose it is: "rank" 3, "task" 5 or "job" 17.
func (m member) findOwner() (noun string, number uint64) {
	name := m.task.GetTask()
	switch {
	case m.process != nil && m.process.Rank != nil && !strings.Contains(name, ":"):
		return "rank", uint64(m.process.GetRank())
	case strings.Contains(name, "#"):
		return "rank", m.task.GetIndex()
	case strings.Contains(name, ":"):
		return "task", m.task.GetIndex()
	}
	number, _ = strconv.ParseUint(name, 10, 64)
	return "job", number
}

// group has the members of one role that are at the same place.
type group struct {
	role    role
	lines   []string
	members []member
	// waitsForOthers is 1 if its innermost frame is a collective operation, and else 0.
	waitsForOthers int
}

// compareGroups puts the odd group of each role first: the smallest, then one that waits for no other, then the one that
// fell silent first.
func compareGroups(a, b *group) int {
	return cmp.Or(
		cmp.Compare(a.role, b.role),
		cmp.Compare(len(a.members), len(b.members)),
		cmp.Compare(a.waitsForOthers, b.waitsForOthers),
		cmp.Compare(b.members[0].task.GetSilentMs(), a.members[0].task.GetSilentMs()),
	)
}

type grouper struct {
	groups  []*group
	byPlace map[string]*group
}

func groupStacks(tasks []*volleyv1.TaskStacks) []*group {
	g := grouper{byPlace: map[string]*group{}}
	for _, task := range tasks {
		g.addTask(task)
	}
	slices.SortStableFunc(g.groups, compareGroups)
	return g.groups
}

func (g *grouper) addTask(task *volleyv1.TaskStacks) {
	if task.GetError() != "" {
		g.addMember(member{task: task}, roleProgram, nil, task.GetError())
	}
	children := map[uint32][]*volleyv1.ProcessStacks{}
	roleWithoutPython := roleProgram
	for _, p := range task.GetProcesses() {
		children[p.GetParentPid()] = append(children[p.GetParentPid()], p)
		if p.GetPythonVersion() != "" {
			roleWithoutPython = roleChild
		}
	}
	for _, p := range task.GetProcesses() {
		m := member{task, p}
		what := p.GetName() + " is " + p.GetState()
		switch {
		case len(p.GetThreads()) > 0:
			g.addThreads(m, children[p.GetPid()])
		case p.GetPythonVersion() != "":
			g.addMember(m, roleProgram, nil, what+"; "+cmp.Or(p.GetError(), "it runs no Python code, as at its start or exit"))
		case len(children[p.GetPid()]) == 0: // a shell or `uv run` only waits for its child
			g.addMember(m, roleWithoutPython, nil, what+"; "+cmp.Or(p.GetError(), "it has no Python stack"))
		}
	}
}

func (g *grouper) addThreads(m member, children []*volleyv1.ProcessStacks) {
	threads := m.process.GetThreads()
	role, frames := findRole(threads[0].GetFrames())
	if role == roleHousekeeper {
		return
	}
	if role == roleProgram && startsRanks(m.process, children) {
		role = roleLauncher
	}
	var notes []string
	if threads[0].GetTruncated() {
		notes = append(notes, "(the outermost calls are left out)")
	}
	if state := m.process.GetState(); state != "running" && state != "sleeping" {
		notes = append(notes, "the process is "+state)
	}
	g.addMember(m, role, frames, notes...)
	if role != roleProgram {
		return
	}
	for _, thread := range threads[1:] {
		own := slices.IndexFunc(thread.GetFrames(), func(f *volleyv1.StackFrame) bool { return f.GetFile() != "threading.py" })
		g.addMember(m, roleThread, thread.GetFrames()[max(own, 0):])
	}
}

func (g *grouper) addMember(m member, role role, frames []*volleyv1.StackFrame, notes ...string) {
	var lines []string
	if most := shownFrames[role]; most > 0 && len(frames) > most {
		frames = frames[len(frames)-most:]
		lines = append(lines, "...")
	}
	for _, f := range frames {
		lines = append(lines, fmt.Sprintf("File %q, line %d, in %s", f.GetFile(), f.GetLine(), f.GetFunction()))
	}
	lines = append(lines, notes...)
	place := fmt.Sprint(role, lines)
	found := g.byPlace[place]
	if found == nil {
		found = &group{role: role, lines: lines}
		if len(frames) > 0 && isInCollective(frames[len(frames)-1]) {
			found.waitsForOthers = 1
		}
		g.byPlace[place] = found
		g.groups = append(g.groups, found)
	}
	found.members = append(found.members, m)
}
