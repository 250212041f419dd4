// SPDX-License-Identifier: Apache-2.0

package runner

import (
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/volley-batch/volley/internal/text/shellscript"
)

// Processes are at work if one of them is active at one look in busyLooks, or if they write busyBytesPerSecond.
const (
	busyLooks          = 5
	busyBytesPerSecond = 16 << 10
)

// leftovers is what the orphans of a task were seen to do in a period.
type leftovers struct {
	dir    string    // the task's
	began  time.Time // of the first period
	looks  int
	byRoot map[int]*leftover
	// scripts outlasts the periods. It has nil for a script that cannot be read.
	scripts map[shellKey]*shellscript.Endless
	// monitorPipes are the pipes to which monitors have written. Their readers are monitors too.
	monitorPipes map[string]bool
}

type shellKey struct {
	words      string
	isSubshell bool
}

// leftover is one orphan with its descendants. Their states count and not their CPU time, of which they get little on a busy machine.
type leftover struct {
	pids   []int // the orphan first; nil once it has ended
	root   processState
	script *shellscript.Endless // nil unless the orphan is a shell

	// The looks at which it ran or paused in a script, did nothing but watch, and did something else.
	activeLooks, watchingLooks, workingLooks int
	// isWorking is of the last look. isInEndlessPart says that it was taken to watch by the commands of its script.
	isWorking, isInEndlessPart bool
	// written has the bytes that each process had written at the last look, and growth what they have added.
	written map[int]uint64
	growth  uint64
}

func newLeftovers(dir string) *leftovers {
	return &leftovers{
		dir:          dir,
		began:        time.Now(),
		byRoot:       map[int]*leftover{},
		scripts:      map[shellKey]*shellscript.Endless{},
		monitorPipes: map[string]bool{},
	}
}

func (s *leftovers) beginPeriod() {
	s.looks = 0
	clear(s.byRoot)
	clear(s.monitorPipes)
}

// look takes the PIDs of each orphan and its descendants, the orphan first.
func (s *leftovers) look(trees [][]int) {
	s.looks++
	for _, l := range s.byRoot {
		l.pids = nil
	}
	for _, pids := range trees {
		l := s.byRoot[pids[0]]
		if l == nil {
			l = &leftover{written: map[int]uint64{}}
			s.byRoot[pids[0]] = l
		}
		l.pids = pids
		s.lookAt(l)
		l.countWrites()
	}
}

func (s *leftovers) lookAt(l *leftover) {
	walk := &commandWalk{leftovers: s, leftover: l, states: map[int]processState{}}
	for _, pid := range l.pids {
		walk.states[pid] = readProcessState(pid)
	}
	l.root = walk.states[l.pids[0]]
	l.isWorking = false
	walk.visit(l.pids[0], nil)
	if l.isWorking {
		l.workingLooks++
	} else if walk.isWatching {
		l.watchingLooks++
	}
	if walk.isPausing || slices.ContainsFunc(l.pids, hasRunningThread) {
		l.activeLooks++
	}
}

// commandWalk goes through the shells of a leftover to the commands that they run at one look.
type commandWalk struct {
	*leftovers
	leftover              *leftover
	states                map[int]processState
	isWatching, isPausing bool
}

// visit gets the script of the shell that has started the process, if that is known.
func (w *commandWalk) visit(pid int, script *shellscript.Endless) {
	p := w.states[pid]
	if p.hasEnded {
		return
	}
	words := readWords(pid)
	isEndless := script != nil && !p.isFork && script.Has(words)
	w.isPausing = w.isPausing || (script != nil && p.program == "sleep")
	switch {
	case isEndless, shellscript.IsMonitor(words), w.monitorPipes[readPipe(pid, "0")]:
		w.isWatching = true
		if isEndless && script == w.leftover.script {
			w.leftover.isInEndlessPart = true
		}
		if pipe := readPipe(pid, "1"); pipe != "" {
			w.monitorPipes[pipe] = true
		}
	case shellscript.IsShell(words):
		isRoot := pid == w.leftover.pids[0]
		if isRoot || !p.isFork {
			script = w.findScript(pid, words, p.isFork)
		}
		if isRoot {
			w.leftover.script = script
		}
		for _, child := range w.leftover.pids[1:] {
			if w.states[child].parent == pid {
				w.visit(child, script)
			}
		}
	default:
		w.leftover.isWorking = true
	}
}

func (s *leftovers) findScript(pid int, words []string, isSubshell bool) *shellscript.Endless {
	key := shellKey{strings.Join(words, "\x00"), isSubshell}
	script, isKnown := s.scripts[key]
	if isKnown {
		return script
	}
	if dir, err := os.Readlink(procPath(pid, "cwd")); err == nil {
		script = shellscript.FindEndless(dir, words, isSubshell)
	}
	if script == nil { // it may have changed its directory
		script = shellscript.FindEndless(s.dir, words, isSubshell)
	}
	s.scripts[key] = script
	return script
}

// listWithoutMonitors includes those that have ended in the period.
func (s *leftovers) listWithoutMonitors() (others []*leftover) {
	// Work may have the same `sleep 1` as an endless loop. While more shells look endless than can be, one of them is work.
	shells := map[*shellscript.Endless]int{}
	for _, l := range s.byRoot {
		if l.isInEndlessPart {
			shells[l.script]++
		}
	}
	for _, pid := range slices.Sorted(maps.Keys(s.byRoot)) {
		l := s.byRoot[pid]
		isDoubtful := l.isInEndlessPart && l.script != nil && shells[l.script] > l.script.Shells
		if isDoubtful || !s.looksLikeMonitor(l) {
			others = append(others, l)
		}
	}
	return others
}

func (s *leftovers) looksLikeMonitor(l *leftover) bool {
	if l.watchingLooks+l.workingLooks == 0 { // a shell that starts no program, or has yet to on a busy machine
		return l.script != nil && l.script.IsEverywhere && time.Since(s.began) >= workQuiet
	}
	return l.watchingLooks > l.workingLooks && !l.isWorking
}

func (l *leftover) countWrites() {
	for _, pid := range l.pids {
		now := readWrittenBytes(pid)
		if before, isKnown := l.written[pid]; isKnown && now > before {
			l.growth += now - before
		}
		l.written[pid] = now
	}
}

func (l *leftover) isBusy(looks int, period time.Duration) bool {
	return l.activeLooks*busyLooks >= looks || float64(l.growth) >= busyBytesPerSecond*period.Seconds()
}
