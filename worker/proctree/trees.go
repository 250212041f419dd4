// SPDX-License-Identifier: Apache-2.0

package proctree

import (
	"os"
	"slices"
	"strconv"
	"strings"
)

// BesideVariable marks a program that runs beside a task, such as MPI's daemon. Its value begins with the PID of the
// task's first process and a dot.
const BesideVariable = "VOLLEY_EXEC"

// ListTrees returns the processes that belong to each of the roots, or to a program beside it. Unlike Table.Scan it
// reads environments, which blocks while the kernel keeps a process's memory locked.
func ListTrees(rootPIDs []int) [][]Process {
	table := Table{Dir: "/proc"}
	table.readAll()
	roots := map[int]int{}
	starters := map[int]bool{}
	for i, pid := range rootPIDs {
		if at, exists := table.byPID[pid]; exists {
			roots[pid] = i
			starters[table.processes[at].Parent] = true
		}
	}
	for _, p := range table.processes {
		if _, isRoot := roots[p.PID]; isRoot || !starters[p.Parent] {
			continue
		}
		if tree := slices.Index(rootPIDs, findTaskBeside(p.PID)); tree >= 0 {
			roots[p.PID] = tree
		}
	}
	trees := make([][]Process, len(rootPIDs))
	for i, p := range table.processes {
		if tree := table.treeOf(roots, i, 0); tree != noTree {
			trees[tree] = append(trees[tree], p)
		}
	}
	return trees
}

// findTaskBeside returns the PID in a process's BesideVariable, or 0.
func findTaskBeside(pid int) int {
	environment, _ := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/environ")
	_, value, _ := strings.Cut("\x00"+string(environment), "\x00"+BesideVariable+"=")
	number, _, _ := strings.Cut(value, ".")
	task, _ := strconv.Atoi(number)
	return task
}
