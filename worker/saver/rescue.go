// SPDX-License-Identifier: Apache-2.0

package saver

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/data/objstore"
	"github.com/volley-batch/volley/internal/sys/clock"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/checkpoint"
)

// errOtherCluster: the worker now works for another cluster, whose jobs have the same numbers.
var errOtherCluster = errors.New("the task belongs to another cluster")

// Rescue saves the checkpoint directory of a task that died with a killed worker process.
type Rescue struct {
	// Task is the attempt that was killed.
	Task Task

	record unsavedRecord
	saver  *Saver
	// lock is a mutex that can be waited for with a context. It guards saver and done.
	lock chan struct{}
	// done: nothing is left to save.
	done bool
	// tried is closed when the directory is saved, or cannot be for now.
	tried chan struct{}
}

// newRescue returns nil for a record that cannot be used.
func newRescue(m *Manager, rec unsavedRecord) *Rescue {
	r := &Rescue{record: rec, lock: make(chan struct{}, 1), tried: make(chan struct{}), Task: Task{
		ClusterID: rec.Cluster, JobID: rec.JobID, Index: rec.Index, Attempt: rec.Attempt, Lease: rec.Lease,
		Spec: &volleyv1.JobSpec{}, WorkDir: filepath.Join(m.cfg.WorkRoot, rec.WorkDir), Outputs: rec.Outputs, MultiNode: rec.MultiNode,
	}}
	err := proto.Unmarshal(rec.Spec, r.Task.Spec)
	r.saver = newDirSaver(m, r.Task)
	r.saver.excluded = rec.Excluded
	if err != nil {
		r.saver.log.Warn("checkpoint directory of a killed task is not saved; it stays in its working directory", "error", err)
		r.saver.removeRecord()
		return nil
	}
	if r.Task.Spec.GetCheckpoint() == nil {
		return nil
	}
	if err := r.recordTimeOfDeath(); err != nil {
		r.saver.log.Warn("cannot record when a task was killed; its last save may be discarded", "error", err)
	}
	return r
}

// recordTimeOfDeath copies the time of aliveFile into the record, before this process touches that
// file.
func (r *Rescue) recordTimeOfDeath() error {
	fi, err := os.Stat(r.saver.manager.path(aliveFile))
	if r.record.DiedMs > 0 || errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	r.record.DiedMs = fi.ModTime().UnixMilli()
	return r.record.write(r.saver.recordPath())
}

// Wait blocks until the task may begin again elsewhere: its directory is stored or cannot be, or the
// store has not answered for FinalCommitTimeout. It returns false if Manager.StopRescues has left
// the task to the next process.
func (r *Rescue) Wait() bool {
	timer := time.NewTimer(FinalCommitTimeout)
	defer timer.Stop()
	select {
	case <-r.tried:
	case <-timer.C:
	}
	return r.saver.manager.rescueCtx.Err() == nil
}

// saveAndRemove saves the directory as that of a task that was killed by a signal, and removes it.
// It returns nil if there is nothing to save. If the context ends or the store refuses, it returns
// an error and leaves everything as it is, also for the next process.
func (r *Rescue) saveAndRemove(ctx context.Context) error {
	select {
	case r.lock <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	defer func() { <-r.lock }()
	if r.done {
		return nil
	}
	if r.record.StartedMs == 0 {
		r.done = true
		r.removeRestoredFiles()
		return nil
	}
	s := r.saver
	log := s.log.With("dir", s.dir)
	for {
		err := r.commit(ctx)
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case err == nil, errors.Is(err, fs.ErrNotExist):
			log.Info("saved the checkpoint directory of a task that was killed with its worker")
			s.removeRecord()
			s.removeDir()
			r.removeEmptyWorkDir()
		case errors.Is(err, checkpoint.ErrFenced):
			log.Warn("checkpoint directory of a killed task stays where it is: a later attempt has started without it")
			s.removeRecord()
		case errors.Is(err, errOtherCluster):
			log.Warn("checkpoint directory of a killed task stays where it is", "error", err)
			s.removeRecord()
		case objstore.Refusal(err) != nil:
			log.Error("checkpoint directory of a killed task cannot be stored; it stays where it is until the worker or the task starts again", "error", err)
			return err
		case isPermanent(err):
			log.Error("checkpoint directory of a killed task cannot be read, and stays where it is", "error", err)
		default:
			s.logFailureOnce("save the directory of a killed task", err)
			_ = clock.Sleep(ctx, retryInterval) // the next round sees a context that has ended
			continue
		}
		if strip := s.manager.cfg.StripProject; strip != nil && s.isWholeDir() {
			strip(r.Task.WorkDir)
		}
		r.done = true
		return nil
	}
}

func (r *Rescue) commit(ctx context.Context) error {
	cluster, err := r.saver.manager.cfg.ClusterID(ctx)
	switch {
	case err != nil:
		return err
	case cluster != r.record.Cluster:
		return errOtherCluster
	case r.Task.Spec.GetMultiNode().GetShareFiles():
		return nil // the files of one node are no checkpoint
	case r.Task.Spec.GetCheckpoint().GetHook() != "":
		// A hook's files are committed when it exits, so anything newer is from a hook that was killed.
		return nil
	}
	died := time.Time{}
	if r.record.DiedMs > 0 {
		died = time.UnixMilli(r.record.DiedMs)
	}
	_, err = r.saver.commitLast(ctx, End{Lost: true}, died)
	return err
}

// isPermanent says whether trying again would change nothing, as with most errors of the task's own
// files.
func isPermanent(err error) bool {
	_, local := errors.AsType[*fs.PathError](err)
	return local && !errors.Is(err, syscall.ENOSPC) || errors.Is(err, checkpoint.ErrNeverQuiet) || objstore.Permanent(err)
}

// removeRestoredFiles removes the checkpoint, whole or partial, of a task that was never started.
func (r *Rescue) removeRestoredFiles() {
	s := r.saver
	parts, err := filepath.Glob(filepath.Join(filepath.Dir(s.dir), checkpoint.PartPrefix+"*"))
	if o := r.Task.Outputs; o != nil {
		ofOutputs, _ := filepath.Glob(filepath.Join(r.Task.WorkDir, o.Subdir, checkpoint.PartPrefix+"*")) // it fails as the first does
		parts = append(parts, ofOutputs...)
	}
	if s.isWholeDir() {
		parts = []string{r.Task.WorkDir}
	}
	for _, part := range parts {
		err = errors.Join(err, os.RemoveAll(part))
	}
	if err != nil {
		s.log.Warn("a partly restored checkpoint is left in a working directory", "dir", r.Task.WorkDir, "error", err)
	}
	s.removeDir()
	r.removeEmptyWorkDir()
	s.removeRecord()
}

// removeEmptyWorkDir removes the working directory and its parents as far as they are empty.
func (r *Rescue) removeEmptyWorkDir() {
	for dir := r.Task.WorkDir; dir != r.saver.manager.cfg.WorkRoot && os.Remove(dir) == nil; {
		dir = filepath.Dir(dir)
	}
}
