// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/volley-batch/volley/internal/text/why"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/core"
	"github.com/volley-batch/volley/worker/runner"
	"github.com/volley-batch/volley/worker/sandbox"
	"github.com/volley-batch/volley/worker/supervisor"
)

const (
	trialShell   = "/bin/sh"
	trialTimeout = 30 * time.Second
)

// TrialStart does what every start in the slot needs, with nothing that a job has chosen. So its error is the node's fault,
// and nothing that a user submits causes one. A lack of space is left to package diskspace.
//
// r is the result of the slot's last task, if that is not reported yet, or nil.
func TrialStart(s *Slot, r *Result) error {
	dir := filepath.Join(s.p.cfg.path(workDir), ".trial-"+strconv.Itoa(s.number))
	defer os.RemoveAll(dir) // the next trial uses what is left
	err := tryDirectories(s.p.cfg, dir)
	if err == nil {
		err = trySocket(s, r == nil)
	}
	if errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) {
		return nil
	}
	if err != nil {
		return err
	}
	return tryProcess(s, dir, r)
}

// tryDirectories makes the working directory dir, and checks those for the logs and files of tasks.
func tryDirectories(cfg *Config, dir string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(dir, "file"), []byte{0}, 0o600); err != nil {
		return err
	}
	for _, name := range []string{outputDir, blobsDir} {
		err := checkWritable(cfg.path(name))
		if errors.Is(err, fs.ErrNotExist) { // the task that needs it makes it
			err = checkWritable(cfg.DataDir)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// trySocket looks for the slot's socket. An idle slot gets a new one for one that was deleted.
func trySocket(s *Slot, isIdle bool) error {
	if s.sock == nil || s.warm != nil {
		return nil
	}
	if _, err := os.Lstat(s.sock.Path); err == nil || !isIdle {
		return err
	}
	fresh, err := s.p.sockets.Replace(s.sock)
	if err == nil {
		s.sock = fresh
	}
	return err
}

func checkWritable(dir string) error {
	if err := unix.Access(dir+"/.", unix.W_OK); err != nil {
		return fmt.Errorf("write to %s: %w", dir, err)
	}
	return nil
}

// tryProcess starts a shell in dir as the slot starts tasks. It returns nil if that cannot be tried.
func tryProcess(s *Slot, dir string, r *Result) error {
	if s.warm != nil || mayLackUsers(s.p.cfg.Sandbox, s.p.nextSlot.Load()) {
		return nil
	}
	if _, err := os.Stat(trialShell); err != nil {
		return nil //nolint:nilerr // jobs that name their program need no shell
	}
	s.selectLauncher(s.p.Supervisor != nil && s.p.cfg.Apart == nil)
	spec := &runner.Spec{Path: trialShell, Args: []string{"sh", "-c", ":"}, Env: []string{"VOLLEY_JOB_ID=trial"}, Dir: dir, Timeout: trialTimeout}
	spec.Owner.Dir = dir
	if err := s.launcher.prepareTrial(spec); err != nil {
		return err
	}
	proc, err := s.launcher.start()
	if errors.Is(err, supervisor.ErrLeaving) {
		return nil
	}
	if err != nil {
		return err
	}
	exit, err := proc.wait(func(int) {})
	if err != nil {
		return nil //nolint:nilerr // the supervisor has gone, and is replaced
	}
	forgetTrial(s, exit.seq, r)
	if exit.Outcome == volleyv1.Outcome_OUTCOME_NOT_STARTED {
		return errors.New(exit.Reason)
	}
	return nil
}

// mayLackUsers reports whether the range of --task-user may be used up, which any job with many small tasks can bring about.
// A slot holds one id, and the ranks of a job may hold another.
func mayLackUsers(box *sandbox.Options, slots int64) bool {
	return box != nil && box.User.PerSlot() && int64(box.User.Last-box.User.First) < 2*slots
}

// forgetTrial has the supervisor forget its exit. That covers the slot's earlier exits, so it waits for the report of r.
func forgetTrial(s *Slot, seq uint64, r *Result) {
	switch {
	case r != nil:
		r.Seq = max(r.Seq, seq)
	case s.isSupervised():
		_ = s.supervised.client.Ack([]supervisor.ExitAck{{Slot: s.number, Seq: seq}}) // a supervisor that has gone remembers nothing
	}
}

// BlameNode turns a failure into a kill by the worker, which uses up no attempt.
func (r *Result) BlameNode(fault string) {
	r.Outcome = volleyv1.Outcome_OUTCOME_KILLED
	r.ExitCode = core.NoExitCode
	r.Reason = why.NodeAtFault + fault
}
