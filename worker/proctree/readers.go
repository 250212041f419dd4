// SPDX-License-Identifier: Apache-2.0

package proctree

import (
	"os"
	"slices"
	"strings"
)

// readPipes sets the input of the members and, if one has any, their outputs.
func (t memberTree) readPipes() {
	pipeAt := func(link string) string {
		if target, _ := os.Readlink(link); strings.HasPrefix(target, "pipe:") {
			return target
		}
		return ""
	}
	isInput := map[string]bool{}
	for _, m := range t {
		m.input = pipeAt(m.procDir() + "/fd/0")
		if m.input != "" {
			isInput[m.input] = true
		}
	}
	if len(isInput) == 0 {
		return
	}
	for _, m := range t {
		entries, _ := os.ReadDir(m.procDir() + "/fd") // it may have ended
		for _, entry := range entries {
			pipe := pipeAt(m.procDir() + "/fd/" + entry.Name())
			if !isInput[pipe] {
				continue
			}
			// The mode of the link tells which end it is.
			if link, err := entry.Info(); err == nil && link.Mode()&0o200 != 0 {
				m.outputs = append(m.outputs, pipe)
			}
		}
	}
}

// readersOf returns the members whose input is the pipe, and their descendants. If one of them handles SIGTERM it
// returns none: that is a program which needs the grace itself.
func (t memberTree) readersOf(pipe string) (readers []*member) {
	for _, m := range t {
		if slices.ContainsFunc(t.lineOf(m), func(ancestor *member) bool { return ancestor.input == pipe }) {
			readers = append(readers, m)
		}
	}
	if slices.ContainsFunc(readers, (*member).handlesTerm) {
		return nil
	}
	return readers
}

// findReaders returns the rest of each pipeline whose writer gets SIGTERM and handles it, and those writers.
func (t memberTree) findReaders(getsSignal func(*member) bool) (isReader map[int]bool, writers []Process) {
	isReader = map[int]bool{}
	var follow func(*member) (isRead bool)
	follow = func(writer *member) (isRead bool) {
		for _, pipe := range writer.outputs {
			for _, reader := range t.readersOf(pipe) {
				isRead = true
				if !isReader[reader.PID] {
					isReader[reader.PID] = true
					follow(reader)
				}
			}
		}
		return isRead
	}
	for _, m := range t {
		if m.handlesTerm() && getsSignal(m) && follow(m) {
			writers = append(writers, m.Process)
		}
	}
	return isReader, writers
}

// WithDescendants returns those processes of a task that still run, and the descendants that they have by now.
func WithDescendants(rootPID int, processes []Process) (found []Process) {
	isGiven := func(m *member) bool {
		return slices.ContainsFunc(processes, func(p Process) bool { return p.PID == m.PID && p.Start == m.Start })
	}
	tree := scanMembers(rootPID)
	for _, m := range tree {
		if slices.ContainsFunc(tree.lineOf(m), isGiven) {
			found = append(found, m.Process)
		}
	}
	tree.sortParentsFirst(found)
	return found
}
