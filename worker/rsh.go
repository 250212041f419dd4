// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"github.com/volley-batch/volley/internal/rsh"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/multinode"
	"github.com/volley-batch/volley/worker/peer"
)

// maxRshConns bounds how many programs a rank starts on other nodes at a time, and
// those that wait for it: mpirun starts 128 at once.
const maxRshConns = 512

// remoteShells are the programs that the task of a socket runs on other nodes of
// its job. Guarded by taskSocket.mu.
type remoteShells struct {
	task   *Task // nil: the task is of no multi-node job
	ctx    context.Context
	cancel context.CancelFunc
	conns  map[net.Conn]struct{}
	wg     sync.WaitGroup
}

// shells lets the task that begins take permits, and start programs on other nodes if
// it is of a multi-node job. Called after begin.
func (s *taskSocket) shells(t *Task) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.asker = t.asker()
	if s.rsh.task = nil; t.multiNode != nil {
		s.rsh.task = t
		s.rsh.ctx, s.rsh.cancel = context.WithCancel(context.Background())
		s.rsh.conns = make(map[net.Conn]struct{})
	}
}

// most is how many connections a task may have. Called under mu.
func (s *taskSocket) most() int {
	if s.rsh.task != nil {
		return maxTaskConns + maxRshConns
	}
	return maxTaskConns
}

// endShells ends them with their task. Called under mu, which it gives up while it
// waits.
func (s *taskSocket) endShells() {
	if s.rsh.task == nil {
		return
	}
	s.rsh.task = nil
	s.rsh.cancel()
	for c := range s.rsh.conns {
		_ = c.Close() // wakes its reader
	}
	s.mu.Unlock()
	s.rsh.wg.Wait()
	s.mu.Lock()
}

// remoteShell serves a connection whose first line asks for a program on another
// node, and reports whether it was one.
func (s *taskSocket) remoteShell(conn net.Conn, line []byte) bool {
	if !bytes.HasPrefix(line, []byte(rsh.Magic)) {
		return false
	}
	s.mu.Lock()
	_, ours := s.conns[conn]
	t, ctx := s.rsh.task, s.rsh.ctx
	if ours {
		// The end of the task does not wait for it, as it does for results.
		delete(s.conns, conn)
		s.idle.Broadcast()
	}
	if ours = ours && t != nil; ours {
		s.rsh.conns[conn] = struct{}{}
		s.rsh.wg.Add(1)
	}
	s.mu.Unlock()
	if !ours {
		_ = rsh.Write(conn, rsh.Error, []byte("this task is not one of a multi-node job, or has ended"))
		_ = conn.Close()
		return true
	}
	defer func() {
		s.mu.Lock()
		delete(s.rsh.conns, conn)
		s.mu.Unlock()
		_ = conn.Close()
		s.rsh.wg.Done()
	}()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if err := t.runElsewhere(ctx, conn, line); err != nil {
		_ = rsh.Write(conn, rsh.Error, []byte(err.Error())) // who has gone need not know
	}
	return true
}

// runElsewhere runs a program on a node of the task's job, for a connection. An
// error is for its user.
func (t *Task) runElsewhere(ctx context.Context, conn net.Conn, line []byte) error {
	req, err := rsh.Parse(line)
	if err != nil {
		return err
	}
	g := t.multiNode
	node, ok := multinode.NodeOfHost(t.Job, req.Host)
	if !ok || node >= g.Nodes {
		return fmt.Errorf("unknown host %q: the nodes of this job are %s to %s", req.Host, multinode.HostName(t.Job, 0), multinode.HostName(t.Job, int(g.Nodes)-1))
	}
	if int(node) >= len(g.start.GetNodes()) {
		return errors.New("this worker does not know the other nodes of the job: it was restarted, and could not read what it had kept of them")
	}
	x := &volleyv1.ExecStart{Job: t.Job, Attempt: t.Attempt, Node: node, Secret: g.start.GetSecret(), Line: req.Line}
	defer t.beginShell()() // before it can run
	call, err := t.agent.callExec(ctx, g.start.GetNodes()[node], x)
	if err != nil {
		return err
	}
	defer call.Close()
	err = call.Relay(conn)
	if e, ok := errors.AsType[*peer.DisconnectError](err); ok && e.Interrupted {
		t.cutShells("worker " + e.Worker + " was replaced, or has gone, while it ran programs there")
	}
	return err
}

const (
	// binDir has the program by which ranks start others elsewhere. It is in their
	// PATH: mpirun tells its daemons the agent that it has been told, so the name has
	// to mean the same on every node, and the tasks of a sandbox may not see, or
	// execute, the one that the worker runs.
	binDir           = "bin"
	remoteShellName  = "volley"
	remoteShellAgent = remoteShellName + " rsh"
)

// placeRemoteShell puts the program where ranks find it, and answers with the
// directory; empty: they have none.
func (a *Agent) placeRemoteShell() (string, error) {
	program, dir := a.cfg.RemoteShell, a.home.path(binDir)
	if program == "" {
		return "", nil
	}
	if strings.ContainsRune(dir, filepath.ListSeparator) {
		a.log.Warn("ranks of multi-node jobs cannot start programs on other nodes: the path of the data directory has a character that PATH is separated by", "path", dir)
		return "", nil
	}
	at := filepath.Join(dir, remoteShellName)
	err := os.MkdirAll(dir, 0o711)
	if err == nil {
		if err = os.Remove(at); errors.Is(err, fs.ErrNotExist) {
			err = nil
		}
	}
	if err == nil && os.Link(program, at) != nil { // another file system
		err = copyProgram(program, at)
	}
	if err != nil {
		return "", fmt.Errorf("worker: program for tasks: %w", err)
	}
	return dir, nil
}

func copyProgram(from, to string) error {
	r, err := os.Open(from)
	if err != nil {
		return err
	}
	defer r.Close()
	// Removed before: it is not written while something executes it.
	w, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o755)
	if err != nil {
		return err
	}
	_, err = io.Copy(w, r)
	return errors.Join(err, w.Close())
}
