// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/volley-batch/volley/internal/job/visit"
	"github.com/volley-batch/volley/internal/text/finding/terminal"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/internal/taskdir"
	"github.com/volley-batch/volley/worker/peer"
	"github.com/volley-batch/volley/worker/runner"
)

const (
	// maxShells counts forwarded connections too. It leaves half of the worker's log requests for logs.
	maxShells = 128
	// shellPatience is how long the process of a task may take to be listed, or its failure to be noted.
	shellPatience = 3 * time.Second
)

// shellScript gets the name of the task, and the user's command if there is one. It drops the variables by which a program
// would speak for the task, and reads no rc file, which would put another Python first in PATH.
const shellScript = `unset VOLLEY_SOCKET VOLLEY_READS VOLLEY_ORIGINAL VOLLEY_COPY
[ $# = 0 ] || exec "$@"
export PS1="[$0]$ "
command -v bash > /dev/null && exec bash --norc
exec /bin/sh`

// Shells serves `volley shell` for users who have no login on the node. The coordinator has checked who asks. It is safe
// for concurrent use.
type Shells struct {
	p     *Processes
	count atomic.Int32 // of open calls
	notes taskdir.NoteWriter

	mu        sync.Mutex
	standIns  map[string]*standIn // by taskdir.KeptDir
	freeSlots []int               // numbers that stand-ins have used
}

// HandlerFor returns what answers LogRequest.shell_ticket in a session.
func (s *Shells) HandlerFor(coordinator volleyv1.ShellServiceClient) func(context.Context, *volleyv1.LogRequest) error {
	return func(ctx context.Context, r *volleyv1.LogRequest) error {
		count := s.count.Add(1)
		defer s.count.Add(-1)
		if count > maxShells {
			return fmt.Errorf("node %s has %d open shells and forwarded connections, which is the limit", s.p.cfg.Name, maxShells)
		}
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		shell, err := peer.AcceptShell(ctx, coordinator, r.GetShellTicket())
		if err != nil {
			return err
		}
		return s.serveShell(shell, visit.Attempt{Job: r.GetJob(), Index: r.GetIndex(), Number: r.GetAttempt()})
	}
}

func (s *Shells) serveShell(shell *peer.Shell, attempt visit.Attempt) error {
	start := shell.Start
	unwritable := s.notes.RetryJob(s.p.work, attempt.Job)
	proc, note := s.awaitTask(shell.Context(), attempt)
	switch {
	case note == nil && unwritable != nil:
		return fmt.Errorf("node %s cannot prepare a shell: %w", s.p.cfg.Name, unwritable)
	case note == nil:
		return fmt.Errorf("node %s has no running process of %s, and no record of its failure", s.p.cfg.Name, start.GetJobId())
	case start.GetPort() != 0:
		return shell.RelayPort()
	case proc == nil:
		held, err := s.holdStandIn(attempt, note)
		if err != nil {
			return err
		}
		defer s.releaseStandIn(held)
		proc = held.process
		note = held.note
		new(terminal.Printer).Print(shell, render.Style{}, held.warnings...)
	}
	if len(start.GetArgv()) == 0 {
		taskdir.DescribeProcess(shell, note)
	}
	return shell.RunBeside(proc, &runner.Beside{
		Args: append([]string{"/bin/sh", "-c", shellScript, start.GetJobId()}, start.GetArgv()...),
		Env:  []string{"TERM=" + cmp.Or(start.GetTerminalType(), "dumb")},
	})
}

// awaitTask returns the process of an attempt and where it works, or only the note of its failure, or neither.
func (s *Shells) awaitTask(ctx context.Context, attempt visit.Attempt) (process, *taskdir.Note) {
	for end := time.Now().Add(shellPatience); ctx.Err() == nil && time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		dir, _ := filepath.EvalSymlinks(taskdir.KeptDir(s.p.work, attempt))
		for _, w := range s.p.Hangs.ListProcesses() {
			if w.servesAttempt(attempt, dir) {
				return w.process, &taskdir.Note{Dir: w.dir}
			}
		}
		if note := taskdir.FindFailure(s.p.work, attempt); note != nil {
			return nil, note
		}
	}
	return nil, nil
}

// holdStandIn starts one unless another shell has done so. releaseStandIn must follow.
func (s *Shells) holdStandIn(attempt visit.Attempt, note *taskdir.Note) (*standIn, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	dir := taskdir.KeptDir(s.p.work, attempt)
	if held := s.standIns[dir]; held != nil {
		held.shells++
		return held, nil
	}
	if len(s.freeSlots) == 0 {
		s.freeSlots = append(s.freeSlots, int(s.p.nextSlot.Add(1)-1))
	}
	held := &standIn{p: s.p, slot: s.freeSlots[0], dir: dir, note: note, shells: 1}
	if err := held.start(attempt); err != nil {
		held.stop()
		return nil, err
	}
	s.freeSlots = s.freeSlots[1:]
	if s.standIns == nil {
		s.standIns = map[string]*standIn{}
	}
	s.standIns[dir] = held
	return held, nil
}

func (s *Shells) releaseStandIn(held *standIn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	held.shells--
	if held.shells == 0 {
		held.stop()
		delete(s.standIns, held.dir)
		s.freeSlots = append(s.freeSlots, held.slot)
	}
}
