// SPDX-License-Identifier: Apache-2.0

package proctree

import (
	"bytes"
	"errors"
	"io"
	"iter"
	"os"
	"path/filepath"
	"strconv"
)

const (
	// TicksPerSecond is the unit of Process.Ticks (USER_HZ), the same on all of Linux.
	TicksPerSecond = 100
	// maxDepth bounds how many ancestors of a process are followed.
	maxDepth = 128
	// forkNoExec is the kernel's PF_FORKNOEXEC among the flags of a process.
	forkNoExec = 0x40
)

// Values of Process.tree beside the position of a root.
const (
	noTree      = -1
	unknownTree = -2
)

// Process is what /proc/PID/stat says of a process.
type Process struct {
	PID int
	// Ticks is its CPU time, with that of the children that it has waited for.
	Ticks uint64
	// Pages is its resident memory.
	Pages uint64
	// Start is when it started, in ticks since boot.
	Start uint64

	// The IDs of its parent, process group and session.
	Parent, Group, Session int

	// isFork says that it has executed no program since its parent forked it.
	isFork, isZombie bool
	tree             int
}

// Table reads processes. It keeps its memory from one scan to the next.
type Table struct {
	// Dir is where procfs is mounted.
	Dir string

	processes []Process
	byPID     map[int]int // positions in processes
	buf       [1024]byte
}

// Scan reads all processes, and yields those that belong to one of the roots with its position.
func (t *Table) Scan(rootPIDs []int) iter.Seq2[int, *Process] {
	return func(yield func(int, *Process) bool) {
		t.readAll()
		roots := make(map[int]int, len(rootPIDs))
		for i, pid := range rootPIDs {
			roots[pid] = i
		}
		for i := range t.processes {
			if tree := t.treeOf(roots, i, 0); tree != noTree && !yield(tree, &t.processes[i]) {
				return
			}
		}
	}
}

// treeOf returns the root that process i belongs to, or noTree.
func (t *Table) treeOf(roots map[int]int, i, depth int) int {
	p := &t.processes[i]
	if p.tree != unknownTree {
		return p.tree
	}
	p.tree = noTree // ends a cycle, which PIDs that were reused during the scan can form
	for _, pid := range [...]int{p.PID, p.Session, p.Group} {
		if tree, ok := roots[pid]; ok {
			p.tree = tree
			return tree
		}
	}
	if parent, ok := t.byPID[p.Parent]; ok && depth < maxDepth {
		p.tree = t.treeOf(roots, parent, depth+1)
	}
	return p.tree
}

func (t *Table) readAll() {
	t.processes = t.processes[:0]
	if t.byPID == nil {
		t.byPID = make(map[int]int)
	}
	clear(t.byPID)
	dir, err := os.Open(t.Dir)
	if err != nil {
		return // not on Linux
	}
	defer dir.Close()
	for {
		names, err := dir.Readdirnames(256)
		for _, name := range names {
			if pid, err := strconv.Atoi(name); err == nil {
				if p, ok := t.readStat(name); ok {
					p.PID = pid
					t.byPID[pid] = len(t.processes)
					t.processes = append(t.processes, p)
				}
			}
		}
		if err != nil {
			return
		}
	}
}

func (t *Table) readStat(pid string) (p Process, ok bool) {
	f, err := os.Open(filepath.Join(t.Dir, pid, "stat"))
	if err != nil {
		return p, false
	}
	n, err := f.Read(t.buf[:])
	f.Close()
	if err != nil && !errors.Is(err, io.EOF) {
		return p, false
	}
	return parseStat(t.buf[:n])
}

// ReadProcess reads one process from the procfs at dir. It reports false if there is no such process.
func ReadProcess(dir string, pid int) (Process, bool) {
	t := Table{Dir: dir}
	p, ok := t.readStat(strconv.Itoa(pid))
	p.PID = pid
	return p, ok
}

// parseStat reads the fields after the name, which is in parentheses and may contain anything. See
// proc_pid_stat(5) for their numbers.
func parseStat(text []byte) (p Process, ok bool) {
	p.tree = unknownTree
	_, after, ok := bytes.CutLast(text, []byte{')'})
	if !ok {
		return p, false
	}
	field := 2
	for word := range bytes.FieldsSeq(after) {
		field++
		if field < 4 {
			p.isZombie = word[0] == 'Z' || word[0] == 'X'
			continue
		}
		v, err := strconv.ParseInt(string(word), 10, 64) // only fields after the 24th may overflow
		if err != nil {
			return p, false
		}
		v = max(v, 0)
		switch field {
		case 4:
			p.Parent = int(v)
		case 5:
			p.Group = int(v)
		case 6:
			p.Session = int(v)
		case 9:
			p.isFork = v&forkNoExec != 0
		case 14, 15, 16, 17: // utime, stime, cutime, cstime
			p.Ticks += uint64(v)
		case 22:
			p.Start = uint64(v)
		case 24:
			p.Pages = uint64(v)
			return p, true
		}
	}
	return p, false
}

// IsRunning reports whether the process has not ended since it was read.
func (p Process) IsRunning() bool {
	now, exists := ReadProcess("/proc", p.PID)
	return exists && now.Start == p.Start && !now.isZombie
}

// Signal sends signals to the process, unless it has ended. It never hits a later process with the same PID.
func (p Process) Signal(signals ...os.Signal) {
	handle, err := os.FindProcess(p.PID) // before the check
	if err != nil {
		return
	}
	defer handle.Release() //nolint:errcheck // holds no data
	if p.IsRunning() {
		for _, sig := range signals {
			_ = handle.Signal(sig) // it has just ended
		}
	}
}
