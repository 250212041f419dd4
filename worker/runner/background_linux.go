// SPDX-License-Identifier: Apache-2.0

package runner

import (
	"slices"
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
	slices.Sort(roots) // so the writer of a pipe comes before its reader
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
	seen := newLeftovers(w.task.dir)
	began := seen.began
	periodBegan := began
	quiet := helperQuiet
	isAnnounced := false
	for !w.isStopped() {
		trees := w.listTrees()
		if len(trees) == 0 {
			return
		}
		seen.look(trees)
		length := time.Since(periodBegan)
		if length < quiet {
			// The looks get rarer, since each reads all processes of the machine.
			time.Sleep(min(time.Millisecond+time.Since(began)/10, 200*time.Millisecond))
			continue
		}
		others := seen.listWithoutMonitors()
		awaited := slices.IndexFunc(others, func(l *leftover) bool { return l.isBusy(seen.looks, length) })
		work := slices.IndexFunc(others, w.mayBeWork)
		if awaited < 0 && w.scripts.IsLast {
			awaited = work
		}
		switch {
		case awaited >= 0:
			if !isAnnounced && time.Since(began) >= 2*workQuiet {
				w.notes <- "the task waits for " + others[awaited].root.program + ", which still runs in the background"
				isAnnounced = true
			}
			seen.beginPeriod()
			periodBegan = time.Now()
			quiet = helperQuiet
		case w.isQuietEnough(others, work, length):
			w.noteStop(others, work)
			return
		default:
			quiet = workQuiet
		}
	}
}

// isQuietEnough reports whether idle processes may be ended. work is the index of one that may be work, or -1.
func (w *backgroundWatch) isQuietEnough(idle []*leftover, work int, length time.Duration) bool {
	mayHaveWork := work >= 0 || (w.scripts.IsLast && len(idle) > 0)
	return length >= workQuiet || !mayHaveWork
}

func (w *backgroundWatch) noteStop(idle []*leftover, work int) {
	if w.scripts.IsLast {
		work = slices.IndexFunc(idle, func(l *leftover) bool { return l.pids != nil })
	}
	if work >= 0 {
		w.notes <- idle[work].root.program + " was idle in the background at the end of the task, and is stopped; to let it finish, `wait` for it"
	}
}

// mayBeWork is false for an idle server, and for the helper that a program has left.
func (w *backgroundWatch) mayBeWork(l *leftover) bool {
	if l.pids == nil {
		return false
	}
	waits := readWaits(l.pids)
	switch {
	case waits.isIdleServer():
		return false
	case w.scripts.IsLast && (l.root.isOfAmpersand || l.root.group == w.task.pid): // some programs reset their signals
		return true
	case l.root.program == "sleep":
		return false
	case l.root.isOfAmpersand:
		return true
	case w.scripts.IsLast, waits.isListening:
		return false
	default:
		return waits.isAsleep || waits.isConnected
	}
}
