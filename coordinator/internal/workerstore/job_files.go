// SPDX-License-Identifier: Apache-2.0

package workerstore

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/data/objstore"
	"github.com/volley-batch/volley/internal/sys/clock"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/checkpoint"
	"github.com/volley-batch/volley/worker/output"
)

// The pause between two tries to finish a removal doubles from firstRetry to lastRetry.
const (
	firstRetry = time.Second
	lastRetry  = 5 * time.Minute
)

// JobFiles measures the logs and checkpoints in a Store, and removes those of jobs that users delete, whichever way
// workers have written them. It is safe for concurrent use.
type JobFiles struct {
	store    *Store
	withLogs bool
	wake     chan struct{}

	removing sync.Mutex // held during RemoveDeleted; taken before mu
	// hasUnusedBlocks is guarded by removing.
	hasUnusedBlocks bool

	mu      sync.Mutex
	deleted map[uint64]bool // as for NoteDeleted
}

// NewJobFiles returns the JobFiles of a store. Without withLogs it leaves logs to Collect, so that a job without
// checkpoints is deleted without a call to the store.
func NewJobFiles(s *Store, withLogs bool) *JobFiles {
	return &JobFiles{store: s, withLogs: withLogs, wake: make(chan struct{}, 1), deleted: map[uint64]bool{}}
}

// hasStore is false if there is only a directory that nobody has made.
func (f *JobFiles) hasStore() bool {
	_, err := os.Stat(f.store.cfg.Dir)
	return f.store.cfg.OpenShared != nil || !errors.Is(err, fs.ErrNotExist)
}

// NoteDeleted implements api.WorkerFiles.
func (f *JobFiles) NoteDeleted(jobs map[uint64]bool) {
	f.addDeleted(jobs)
	select {
	case f.wake <- struct{}{}:
	default:
	}
}

func (f *JobFiles) addDeleted(jobs map[uint64]bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for id, hasCheckpoints := range jobs {
		if hasCheckpoints || f.withLogs {
			f.deleted[id] = f.deleted[id] || hasCheckpoints
		}
	}
}

// RemoveDeletedLoop calls RemoveDeleted after each NoteDeleted, and then ever more seldom, until ctx ends.
func (f *JobFiles) RemoveDeletedLoop(ctx context.Context) {
	for pause := lastRetry; ; {
		select {
		case <-f.wake:
			pause = firstRetry
		case <-time.After(pause):
			pause = clock.NextPause(pause, firstRetry, lastRetry)
		case <-ctx.Done():
			return
		}
		f.RemoveDeleted(ctx)
	}
}

// RemoveDeleted does what NoteDeleted has asked for. While a task may be saving, blocks are left to a later call.
func (f *JobFiles) RemoveDeleted(ctx context.Context) {
	if err := f.tryToRemoveDeleted(ctx); err != nil && ctx.Err() == nil && f.store.cfg.Engine.Leading() {
		f.store.cfg.Log.Warn("could not remove logs and checkpoints of deleted jobs; `volley checkpoint gc` does", "error", err)
	}
}

func (f *JobFiles) tryToRemoveDeleted(ctx context.Context) (err error) {
	f.removing.Lock()
	defer f.removing.Unlock()
	f.mu.Lock()
	deleted := f.deleted
	f.deleted = map[uint64]bool{}
	f.mu.Unlock()
	if len(deleted) == 0 && !f.hasUnusedBlocks || !f.hasStore() && len(f.store.cfg.Pools.ListURLs()) == 0 {
		return nil
	}
	defer func() {
		if err != nil {
			f.addDeleted(deleted)
		}
	}()
	var jobs collector
	if err := f.store.cfg.Engine.View(ctx, func(st *state.State) { jobs = collector{st.ClusterID(), st.NeededJobs(), st.LastJob()} }); err != nil {
		return err
	}
	objects, err := f.store.OpenObjects(ctx)
	if err != nil {
		return err
	}
	slices.Sort(jobs.needed)
	for _, id := range jobs.needed {
		delete(deleted, id)
	}
	// Also if the client has removed the histories.
	f.hasUnusedBlocks = f.hasUnusedBlocks || slices.Contains(slices.Collect(maps.Values(deleted)), true)
	tryLater, err := f.removeFromStore(ctx, objects, jobs, deleted)
	if err != nil {
		return err
	}
	buckets, err := f.store.cfg.Pools.OpenAll(ctx)
	for _, b := range buckets {
		tryBucketLater, bucketErr := f.removeFromStore(ctx, b.Objects, jobs, deleted)
		tryLater, err = tryLater || tryBucketLater, errors.Join(err, bucketErr)
	}
	f.hasUnusedBlocks = tryLater
	return err
}

// removeFromStore reports whether unused blocks are left to a later call.
func (f *JobFiles) removeFromStore(ctx context.Context, objects objstore.Store, jobs collector, deleted map[uint64]bool) (tryLater bool, err error) {
	repo := checkpoint.NewRepo(objects)
	for id, hasCheckpoints := range deleted {
		if hasCheckpoints {
			if _, err := checkpoint.DropJob(ctx, repo, jobs.cluster, id); err != nil {
				return false, err
			}
		}
	}
	if f.hasUnusedBlocks {
		tryLater, err = checkpoint.DeleteUnusedBlocks(ctx, repo, jobs.cluster, func() bool { return f.isNobodySaving(ctx) })
	}
	if err != nil || len(deleted) == 0 {
		return tryLater, err
	}
	archive, gone := output.NewArchive(objects, jobs.cluster), slices.Sorted(maps.Keys(deleted))
	packs, err := archive.Packs(ctx, "")
	if err != nil {
		return tryLater, err
	}
	return tryLater, archive.Delete(ctx, slices.DeleteFunc(packs, func(p output.Pack) bool {
		return p.Last > jobs.lastJob || !p.MayContainAny(gone) || p.MayContainAny(jobs.needed)
	}))
}

// isNobodySaving is the condition of checkpoint.DeleteUnusedBlocks. A job that waits again counts, since a lost or
// killed worker may yet commit what it has uploaded.
func (f *JobFiles) isNobodySaving(ctx context.Context) bool {
	isIdle := false
	err := f.store.cfg.Engine.View(ctx, func(st *state.State) {
		for _, w := range st.Workers() {
			if w.Status != state.NodeLeft && !w.Hello.GetRereadsCondemnedBlocks() {
				return
			}
		}
		for id := range st.JobIndex().All().All() {
			if j := st.Job(id); !j.Terminal() && j.Spec.GetCheckpoint() != nil && (j.Started != 0 || j.FirstLease() != 0) {
				return
			}
		}
		isIdle = true
	})
	return err == nil && isIdle
}

// MeasureSpace implements api.WorkerFiles.
func (f *JobFiles) MeasureSpace(ctx context.Context) (*volleyv1.PlaceSpace, error) {
	space := &volleyv1.PlaceSpace{}
	if !f.hasStore() {
		return space, nil
	}
	var cluster string
	if err := f.store.cfg.Engine.View(ctx, func(st *state.State) { cluster = st.ClusterID() }); err != nil {
		return nil, err
	}
	objects, err := f.store.OpenObjects(ctx)
	if err != nil {
		return nil, err
	}
	if err := checkpoint.AddSpace(ctx, checkpoint.NewRepo(objects), cluster, space); err != nil {
		return nil, err
	}
	logBytes, err := objstore.SumBytes(ctx, objects, output.ArchivePrefix+cluster+"/")
	space.Areas = append(space.Areas, &volleyv1.SpaceArea{Kind: "logs", Bytes: logBytes})
	return space, err
}
