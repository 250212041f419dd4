// SPDX-License-Identifier: Apache-2.0

package logs

import (
	"cmp"
	"context"
	"errors"
	"io"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/volley-batch/volley/internal/data/objstore"
	"github.com/volley-batch/volley/internal/sys/clock"
	"github.com/volley-batch/volley/worker/output"
)

const (
	defaultUploadEvery = 15 * time.Second
	// maxUploadBackoff is the longest time between two tries while the store fails.
	maxUploadBackoff = 5 * time.Minute
)

var errNoStore = errors.New("this worker has no store for output")

// ArchiverConfig is what an Archiver needs of its worker.
type ArchiverConfig struct {
	Output *output.Store
	Store  objstore.Store
	// NodeID and Epoch name this worker process in the store.
	NodeID string
	Epoch  uint64
	// Every is the time between two uploads. Default: 15 seconds.
	Every time.Duration
	// ClusterID blocks until the worker knows its cluster.
	ClusterID func(context.Context) (string, error)
	// FusedRuns lists the index ranges of a job that ran in one process each.
	FusedRuns func(job uint64) []output.Run
	Logger    *slog.Logger
}

// Archiver uploads the output of tasks to the object store, and reads the output of other workers from
// it. Except for Run, the methods of a nil Archiver do nothing.
type Archiver struct {
	cfg     ArchiverConfig
	sender  *output.Sender
	archive atomic.Pointer[output.Archive] // nil until the cluster is known
	// Both make Run upload at once. A flush request is the channel for the result.
	flushRequests chan chan error
	wake          chan struct{}
}

// NewArchiver must be called before the first task starts.
func NewArchiver(cfg ArchiverConfig) *Archiver {
	return &Archiver{cfg: cfg, sender: cfg.Output.NewSender(cfg.FusedRuns), flushRequests: make(chan chan error), wake: make(chan struct{}, 1)}
}

// Run uploads until ctx ends.
func (a *Archiver) Run(ctx context.Context) {
	if err := a.openArchive(ctx); err != nil {
		return
	}
	every := cmp.Or(a.cfg.Every, defaultUploadEvery)
	pause := every
	next := time.NewTimer(pause)
	defer next.Stop()
	for {
		var result chan error
		select {
		case <-next.C:
		case <-a.wake:
		case result = <-a.flushRequests:
		case <-ctx.Done():
			return
		}
		err := a.sender.Send(ctx, a.archive.Load(), a.cfg.NodeID, a.cfg.Epoch)
		switch {
		case ctx.Err() != nil:
			return
		case err == nil:
			pause = every
		default:
			if pause == every {
				a.cfg.Logger.Warn("cannot upload task output; retrying, and it is still on this machine", "error", err)
			}
			pause = clock.NextPause(pause, every, maxUploadBackoff)
		}
		if result != nil {
			result <- err
		}
		next.Reset(pause)
	}
}

// openArchive sets a.archive, once the cluster is known. Readers call it too, because the first request
// of a session may come before Run has woken up.
func (a *Archiver) openArchive(ctx context.Context) error {
	if a == nil {
		return errNoStore
	}
	if a.isReady() {
		return nil
	}
	cluster, err := a.cfg.ClusterID(ctx)
	if err != nil {
		return err
	}
	a.archive.CompareAndSwap(nil, output.NewArchive(a.cfg.Store, cluster))
	return nil
}

// isReady says whether there is a store, and openArchive has succeeded.
func (a *Archiver) isReady() bool { return a != nil && a.archive.Load() != nil }

// UploadSoon starts the next upload now.
func (a *Archiver) UploadSoon() {
	if a == nil {
		return
	}
	select {
	case a.wake <- struct{}{}:
	default:
	}
}

// Flush blocks until the output of all ended tasks is in the store, and tries again until ctx ends.
// What it cannot store, the next worker process of the data directory uploads.
func (a *Archiver) Flush(ctx context.Context) {
	if !a.isReady() {
		return
	}
	for {
		err := a.flushOnce(ctx)
		if err == nil {
			return
		}
		if objstore.Permanent(err) || clock.Sleep(ctx, time.Second) != nil {
			a.cfg.Logger.Warn("cannot upload the output of the last tasks; it stays on this machine until the worker starts again", "error", err)
			return
		}
	}
}

func (a *Archiver) flushOnce(ctx context.Context) error {
	result := make(chan error, 1)
	select {
	case a.flushRequests <- result:
	case <-ctx.Done():
		return ctx.Err()
	}
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// read writes to w the output of an attempt that another node has run.
func (a *Archiver) read(ctx context.Context, node string, ref output.Ref, stream output.Stream, from int64, w io.Writer) error {
	if err := a.openArchive(ctx); err != nil {
		return err
	}
	return a.archive.Load().Read(ctx, node, ref, stream, from, w)
}

func (a *Archiver) sizes(ctx context.Context, node string, ref output.Ref) ([2]int64, error) {
	if err := a.openArchive(ctx); err != nil {
		return [2]int64{}, err
	}
	return a.archive.Load().Sizes(ctx, node, ref)
}

// RemoveJobs deletes this worker's objects that hold nothing but output of these jobs. Those of workers
// that are gone are left to `volley checkpoint gc`.
func (a *Archiver) RemoveJobs(ctx context.Context, jobs []uint64) {
	if !a.isReady() {
		return
	}
	slices.Sort(jobs)
	archive, kept := a.archive.Load(), a.cfg.Output.Jobs()
	packs, err := archive.Packs(ctx, a.cfg.NodeID)
	packs = slices.DeleteFunc(packs, func(p output.Pack) bool { return !p.MayContainAny(jobs) || p.MayContainAny(kept) })
	if err == nil && len(packs) > 0 {
		err = archive.Delete(ctx, packs)
	}
	if err != nil && ctx.Err() == nil {
		a.cfg.Logger.Warn("output of forgotten jobs stays in the store until `volley checkpoint gc`", "error", err)
	}
}
