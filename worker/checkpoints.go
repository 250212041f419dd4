// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/core"
	"github.com/volley-batch/volley/worker/limit"
	"github.com/volley-batch/volley/worker/multinode"
	"github.com/volley-batch/volley/worker/output"
	"github.com/volley-batch/volley/worker/proctree"
	"github.com/volley-batch/volley/worker/runner"
	"github.com/volley-batch/volley/worker/saver"
)

// This file connects slots and their tasks to package saver.

const (
	// checkpointVariable has the path of the task's checkpoint directory.
	checkpointVariable = "VOLLEY_CHECKPOINT_DIR"
	// ranksVariable has the path of the directory with the checkpoints of all ranks.
	ranksVariable = "VOLLEY_CHECKPOINT_RANKS"
)

// openSavers is called when it is known which tasks of an earlier process are adopted.
func (p *processes) openSavers() (*saver.Manager, error) {
	a := p.agent
	return saver.Open(saver.Config{
		DataDir:    a.home.dir,
		WorkRoot:   p.work,
		Node:       a.cfg.Name,
		Store:      a.cfg.Store,
		StoreLag:   a.cfg.StoreLag,
		CacheBytes: a.cfg.BlockCache,
		Peers:      a.blockPeers(),
		OtherUser:  p.confine != nil && !p.confine.opts.User.None,
		Logger:     p.log,
		ClusterID:  a.clusterID,
		MachineEnd: a.machineEnd.Load,
		EndMargin:  endMargin,
		IsAdopted: func(lease, index uint64) bool {
			return slices.ContainsFunc(p.adopted, func(x *adoptedTask) bool { return x.lease == lease && x.index == index })
		},
		Report: func(c saver.Committed) {
			a.reportCheckpoint(c.Lease, core.Checkpoint{Index: c.Index, Number: c.Number, Until: c.At, Took: c.Took})
		},
	})
}

// newSaver returns nil if the task has no checkpoints.
func (s *processSlot) newSaver(c *execution) *saver.Saver {
	t, a := c.task, s.p.agent
	if t.Spec.GetCheckpoint() == nil || !c.ownDir || t.Spec.GetMultiNode() != nil && t.multiNode == nil {
		return nil
	}
	task := saver.Task{
		JobID: t.JobID, Index: c.index, Attempt: t.Attempt, Lease: t.Lease, Spec: t.Spec,
		WorkDir: c.dir, Grace: graceOf(t.Spec), KnownCheckpoint: t.knownCheckpoint,
		Signal:  func(name string) error { return signalTask(t, name) },
		RunHook: func(ctx context.Context, command string) error { return s.runHook(ctx, t, command) },
	}
	a.mu.Lock()
	task.ClusterID = a.cluster
	a.mu.Unlock()
	if g := t.multiNode; g != nil {
		task.MultiNode = &saver.MultiNode{Ranks: g.WorldSize(), Fence: multinode.Fence(g.start), AllHere: len(g.NodesHere) >= int(g.Nodes)}
	}
	sv := s.p.savers.NewSaver(task)
	t.saver.Store(sv)
	return sv
}

// setSaver lets the task's socket ask sv for checkpoints; nil: the task has ended.
func (s *processSlot) setSaver(sv *saver.Saver) {
	s.saver = sv
	if s.sock != nil {
		s.sock.setSaver(sv)
	}
}

// restore gives the task the last checkpoint of its earlier attempts, and starts its saver. It waits
// for the store until the task is stopped.
func (s *processSlot) restore(c *execution) error {
	sv := s.newSaver(c)
	if sv == nil {
		return nil
	}
	if c.task.multiNode != nil {
		// The coordinator takes the nodes back from ranks that do not start soon after the others, so
		// a rank counts as running while it is restored.
		c.task.MarkStarted()
	}
	ctx, cancel := context.WithCancel(s.p.ctx)
	defer cancel()
	stopped := c.task.Stopped()
	go func() {
		select {
		case <-stopped:
			cancel()
		case <-ctx.Done():
		}
	}()
	err := sv.Restore(ctx)
	switch {
	case err == nil:
		s.setSaver(sv)
	case errors.Is(err, saver.ErrNoSharedStore):
		return &limit.RefusedError{Reason: err.Error()}
	}
	return err
}

// resumeSaver starts the saver of an adopted task. It returns when the task was started; zero: it has
// no checkpoints.
func (s *processSlot) resumeSaver(c *execution) time.Time {
	sv := s.newSaver(c)
	if sv == nil {
		return time.Time{}
	}
	startedAt := sv.Resume()
	s.setSaver(sv)
	return startedAt
}

// saveBeforeStop wraps the stop function of a task so that the task may save first. The result does
// not block.
func (s *processSlot) saveBeforeStop(stop func(reason string)) func(reason string) {
	sv := s.saver
	if sv == nil {
		return stop
	}
	return func(reason string) { sv.BeforeStop(func() { stop(reason) }) }
}

// saveBeforeTimeout has the task save shortly before its timeout. The returned function cancels that.
func (s *processSlot) saveBeforeTimeout(startedAt time.Time) (cancel func() bool) {
	if s.saver == nil {
		return func() bool { return false }
	}
	return s.saver.BeforeTimeout(startedAt)
}

// endSaving makes the last checkpoint of a task that has ended and removes its checkpoint directory.
// It returns a warning for the user; empty: none.
func (s *processSlot) endSaving(c *execution, r *Result) string {
	sv := s.saver
	if sv == nil {
		return ""
	}
	sv.Stop()
	s.setSaver(nil)
	warning := sv.Finish(saver.End{
		ExitCode:    r.ExitCode,
		Signalled:   r.signalled,
		Completed:   r.Outcome == volleyv1.Outcome_OUTCOME_UNSPECIFIED && !c.task.halted(),
		NotStarted:  r.Outcome == volleyv1.Outcome_OUTCOME_NOT_STARTED,
		Lost:        r.lost,
		MayStillRun: r.abandoned || r.lost && !s.awaitLostTask(r),
	})
	s.requeue(c, sv, r)
	return warning
}

// signalTask sends a signal to the processes of a task that catch it.
func signalTask(t *Task, name string) error {
	pid := int(t.pid.Load())
	if pid == 0 {
		return errors.New("the task's process is not known yet")
	}
	if proctree.SignalHandlers(pid, unix.SignalNum(name)) == 0 {
		return fmt.Errorf("no process of the task catches %s", name)
	}
	return nil
}

// runHook runs a line beside the task, and returns nil when it has ended with 0. What it
// writes goes to the task's standard error.
func (s *processSlot) runHook(ctx context.Context, t *Task, line string) error {
	h := t.currentHost()
	if h == nil {
		return errors.New("the task does not run yet")
	}
	null, err := os.OpenFile(os.DevNull, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer null.Close()
	out, err := os.OpenFile(s.errPath, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	// Closed as soon as the hook has its own descriptor: the output stays open while anybody has one.
	closeOut := sync.OnceFunc(func() { _ = out.Close() })
	defer closeOut()
	b := &runner.Beside{Line: line, Env: []string{"VOLLEY_PID=" + strconv.FormatInt(t.pid.Load(), 10)}}
	run, err := h.RunBeside(ctx, b, [3]*os.File{null, out, out})
	if err != nil {
		return err
	}
	closeOut()
	defer context.AfterFunc(ctx, run.Stop)()
	res, err := run.Wait()
	switch {
	case err != nil:
		return err
	case res.Reason != "":
		return errors.New(res.Reason)
	case res.ExitCode != 0:
		return fmt.Errorf("exit code %d", res.ExitCode)
	}
	return nil
}

// hosts sets what runs programs beside the task, whose output has begun.
func (s *processSlot) hosts(t *Task, h host) {
	if h != nil && t.Spec.GetCheckpoint().GetHook() != "" {
		s.errPath = s.out.Path(output.Stderr)
	}
	t.setHost(h)
}
