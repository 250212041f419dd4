// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"cmp"
	"context"
	"math"
	"os"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/volley-batch/volley/internal/data/dataset"
	"github.com/volley-batch/volley/internal/sys/clock"
	"github.com/volley-batch/volley/internal/sys/hostcache"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
	"github.com/volley-batch/volley/worker/checkpoint"
	"github.com/volley-batch/volley/worker/diskspace"
	"github.com/volley-batch/volley/worker/saver"
	"github.com/volley-batch/volley/worker/workdir"
)

const (
	spaceCheckEvery = time.Second
	// trimEvery is the longest time between two trims of Config.cache.
	trimEvery = time.Hour
	// measurePauseFactor is how many times as long as a measurement of the file cache took, the next one waits.
	measurePauseFactor = 100
	// Caches yield when less than so many times Config.MinFreeBytes is free, which is before tasks have to wait. What is
	// dear to get again yields later.
	lowSpaceFactor  = 4
	lastSpaceFactor = 2
)

// spaceKeeper keeps the caches of a worker within their bounds, and has them yield to deleted jobs and to a full disk.
// Nothing that a running or waiting task uses is removed. It is safe for concurrent use.
type spaceKeeper struct {
	p              *Processes
	maxFileBytes   int64
	wake, wakeTrim chan struct{}
	// mayBeOverBound is set when the file cache may have grown by other means than a transfer, or was too large.
	mayBeOverBound atomic.Bool
	// hasUnusedBlocks is about the worker's own store of checkpoints.
	hasUnusedBlocks atomic.Bool
	evicting        sync.Mutex // held during evictFilesWhile

	mu    sync.Mutex
	slots []*workdir.Slot
	// adoptedFiles are held, by job, since tasks of an earlier process use them before their job is prepared again.
	adoptedFiles map[uint64][]*volleyv1.Input
	unprepared   map[uint64]bool // those of these jobs that are not prepared again yet
}

func newSpaceKeeper(p *Processes) *spaceKeeper {
	return &spaceKeeper{
		p: p, maxFileBytes: cmp.Or(p.cfg.FileCacheBytes, defaultFileCacheBytes(p.cfg.DataDir)),
		wake: make(chan struct{}, 1), wakeTrim: make(chan struct{}, 1), adoptedFiles: map[uint64][]*volleyv1.Input{}, unprepared: map[uint64]bool{},
	}
}

func (k *spaceKeeper) addSlot(s *workdir.Slot) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.slots = append(k.slots, s)
}

// dropCopiesOfSlots removes the files that idle slots keep for another task of their last job.
func (k *spaceKeeper) dropCopiesOfSlots() {
	k.mu.Lock()
	slots := slices.Clone(k.slots)
	k.mu.Unlock()
	for _, s := range slots {
		s.DropProjectIfIdle()
	}
}

// holdAdoptedFiles keeps what the adopted tasks of a job may use, until takeAdoptedFiles.
func (k *spaceKeeper) holdAdoptedFiles(job *volleyv1.WorkerJob, tasks []*Adopted) {
	spec := job.GetSpec()
	files := append(inputsBelow(sharding.StartSubdir(spec), withRealNames(spec.GetInputs())), inputsOfFiles("", spec.GetJobInputs().GetCommon())...)
	_, digests := dataset.BlobsOf(spec.GetSpace().GetMap().GetData())
	for _, digest := range digests {
		files = append(files, blobInput(digest))
	}
	for _, x := range tasks {
		if x.Job == job.GetJob() {
			files = append(files, inputsOfFiles("", ownInputsOf(spec, x.index).GetFiles())...)
		}
	}
	k.p.stage.Hold(files)
	k.mu.Lock()
	defer k.mu.Unlock()
	k.adoptedFiles[job.GetJob()] = append(k.adoptedFiles[job.GetJob()], files...)
	k.unprepared[job.GetJob()] = true
}

// takeAdoptedFiles returns the files for the caller to release.
func (k *spaceKeeper) takeAdoptedFiles(job uint64) []*volleyv1.Input {
	k.mu.Lock()
	defer k.mu.Unlock()
	files := k.adoptedFiles[job]
	delete(k.adoptedFiles, job)
	delete(k.unprepared, job)
	return files
}

// notePrepared has the bound checked at once, since a local run may be over within a second.
func (k *spaceKeeper) notePrepared(prep *Prepared) {
	if prep.uv != nil {
		k.mayBeOverBound.Store(true)
	}
	select {
	case k.wakeTrim <- struct{}{}:
	default:
	}
	if prep.HoldsFiles() {
		select {
		case k.wake <- struct{}{}:
		default:
		}
	}
}

// run blocks until ctx ends.
func (k *spaceKeeper) run(ctx context.Context) {
	tick := time.NewTicker(spaceCheckEvery)
	defer tick.Stop()
	var transfers int
	var nextMeasurement time.Time
	k.yieldToFullDisk(ctx)
	for {
		select {
		case <-tick.C:
			k.yieldToFullDisk(ctx)
			k.deleteUnusedBlocks(ctx)
		case <-k.wake:
		case <-ctx.Done():
			return
		}
		if now := k.p.stage.Transfers() + k.p.cfg.ownCache.Builds(); k.maxFileBytes > 0 && time.Now().After(nextMeasurement) && (now != transfers || k.mayBeOverBound.Load()) {
			transfers = now
			k.mayBeOverBound.Store(false)
			isOver := false
			k.evictFilesWhile(func() bool {
				began := time.Now()
				isOver = measureFileCache(ctx, k.p.cfg.DataDir) > k.maxFileBytes
				nextMeasurement = time.Now().Add(measurePauseFactor * time.Since(began))
				return isOver
			})
			k.mayBeOverBound.CompareAndSwap(false, isOver)
		}
	}
}

// trimCache blocks until ctx ends. It begins only when a job holds its files, which a trim before might evict.
func (k *spaceKeeper) trimCache(ctx context.Context) {
	cfg := k.p.cfg
	for {
		select {
		case <-k.wakeTrim:
		case <-time.After(trimEvery):
		case <-ctx.Done():
			return
		}
		began := time.Now()
		if cfg.Launched {
			hostcache.TrimPrograms(cfg.RemoteShell)
		}
		if cfg.hasHostCache() {
			isOver := cfg.cache.Trim(ctx, cfg.FileCacheBytes)
			if isOver && cfg.Agent.ReleaseIdleJobs != nil {
				cfg.Agent.ReleaseIdleJobs(math.MaxInt)
				cfg.cache.Trim(ctx, cfg.FileCacheBytes)
			}
		} else if !k.hasAdoptedJobs() {
			cfg.ownCache.Trim(ctx, math.MaxInt64) // by age: run keeps the bound
		}
		_ = clock.Sleep(ctx, max(spaceCheckEvery, min(trimEvery, measurePauseFactor*time.Since(began)))) // the loop ends with ctx
	}
}

// hasAdoptedJobs reports whether tasks may use entries of the cache that only an earlier process has held.
func (k *spaceKeeper) hasAdoptedJobs() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return len(k.unprepared) > 0
}

// noteJobHoldsEntries is called when a job is prepared, and so holds what its adopted tasks use.
func (k *spaceKeeper) noteJobHoldsEntries(job uint64) {
	k.mu.Lock()
	defer k.mu.Unlock()
	delete(k.unprepared, job)
}

// evictEntriesOrJobs evicts up to n unused entries of the worker's own cache, or else releases the files of n idle
// jobs. It reports whether there were any.
func (k *spaceKeeper) evictEntriesOrJobs(n int) bool {
	release := k.p.cfg.Agent.ReleaseIdleJobs
	return k.evictOwnEntries(n) > 0 || release != nil && release(n) > 0
}

func (k *spaceKeeper) evictOwnEntries(n int) int {
	if k.hasAdoptedJobs() {
		return 0
	}
	return k.p.cfg.ownCache.EvictOldest(k.p.ctx, n)
}

// evictFilesWhile removes the files that earlier processes have fetched, and then those of jobs without tasks here, the
// oldest first. It takes growing steps, since isShort may be slow.
func (k *spaceKeeper) evictFilesWhile(isShort func() bool) {
	k.evicting.Lock()
	defer k.evicting.Unlock()
	if !isShort() {
		return
	}
	unused := k.p.stage.UnusedTimes()
	for step := 1; ; step += 1 + step/4 {
		if n := min(step, len(unused)); n > 0 {
			k.sweepUnusedFiles(unused[n-1].Add(time.Nanosecond))
			unused = unused[n:]
		} else if !k.evictEntriesOrJobs(step) {
			return
		}
		if !isShort() {
			return
		}
	}
}

func (k *spaceKeeper) sweepUnusedFiles(before time.Time) {
	if err := k.p.stage.Sweep(before); err != nil {
		k.p.log.Warn("cannot remove old input files", "error", err)
	}
}

// isDiskShort reports whether less than factor times the minimum is free.
func (k *spaceKeeper) isDiskShort(factor int64) bool {
	stat := k.p.cfg.StatDisk
	if stat == nil {
		stat = diskspace.Stat
	}
	if k.p.cfg.MinFreeBytes < 0 {
		return false
	}
	free, err := stat(k.p.cfg.DataDir)
	return err == nil && (free.Bytes/factor < k.p.cfg.MinFreeBytes || free.Inodes >= 0 && free.Inodes/factor < diskspace.MinInodes)
}

func (k *spaceKeeper) yieldToFullDisk(ctx context.Context) {
	if k.isDiskShort(lowSpaceFactor) {
		k.evictCachesWhile(ctx, k.isDiskShort)
	}
}

// evictCachesWhile frees space, beginning with what is cheapest to get again.
func (k *spaceKeeper) evictCachesWhile(ctx context.Context, isShort func(factor int64) bool) {
	k.dropCopiesOfSlots()
	k.evictFilesWhile(func() bool { return isShort(lowSpaceFactor) })
	if k.p.cfg.hasHostCache() {
		k.p.cfg.cache.YieldSpace(ctx, lastSpaceFactor*k.p.cfg.MinFreeBytes)
	}
	k.p.Savers.EvictCachedBlocks(func(string) bool { return isShort(lowSpaceFactor) })
	if isShort(lastSpaceFactor) && k.p.cfg.Retention >= 0 {
		if removed := k.p.Cleaner.RemoveForgotten(time.Now()); len(removed) > 0 {
			k.p.wg.Go(func() { k.p.Archiver.RemoveJobs(ctx, removed) })
		}
	}
	for more := true; more && isShort(lastSpaceFactor); {
		more = k.p.images.store.EvictOldest()
	}
}

// evictFilesOfJobs removes the cached copies that jobs which are gone may have left. Nobody knows whose the files of
// earlier processes are, so those go unless a job has used them since.
func (k *spaceKeeper) evictFilesOfJobs(jobs []uint64) {
	gone := map[string]bool{"": true}
	for _, job := range jobs {
		gone[strconv.FormatUint(job, 10)] = true
	}
	k.dropCopiesOfSlots()
	k.sweepUnusedFiles(time.Now())
	k.evictOwnEntries(math.MaxInt)
	k.p.Savers.EvictCachedBlocks(func(job string) bool { return gone[job] })
}

// ownRepo returns the checkpoints that only this worker can remove and measure, or nil.
func (k *spaceKeeper) ownRepo() *checkpoint.Repo {
	if _, err := os.Stat(k.p.cfg.path(saver.StoreDir)); err != nil || k.p.cfg.Store != nil || k.p.cfg.SharesStoreDir {
		return nil
	}
	repo, _ := k.p.Savers.Repo() // tasks report the error
	return repo
}

// dropCheckpoints removes the checkpoints of deleted jobs from ownRepo.
func (k *spaceKeeper) dropCheckpoints(ctx context.Context, jobs []uint64) {
	repo := k.ownRepo()
	if repo == nil {
		return
	}
	for _, job := range jobs {
		dropped, err := checkpoint.DropJob(ctx, repo, k.p.cfg.Agent.ClusterID(), job)
		if err != nil && ctx.Err() == nil {
			k.p.log.Warn("cannot remove the checkpoints of a deleted job", "job", job, "error", err)
		}
		k.hasUnusedBlocks.CompareAndSwap(false, dropped > 0)
	}
}

func (k *spaceKeeper) deleteUnusedBlocks(ctx context.Context) {
	if !k.hasUnusedBlocks.Load() {
		return
	}
	k.hasUnusedBlocks.Store(false)
	repo, err := k.p.Savers.Repo()
	if err == nil {
		var tryLater bool
		tryLater, err = checkpoint.DeleteUnusedBlocks(ctx, repo, k.p.cfg.Agent.ClusterID(), k.p.Savers.IsIdle)
		k.hasUnusedBlocks.CompareAndSwap(false, tryLater)
	}
	if err != nil && ctx.Err() == nil {
		k.p.log.Warn("cannot free the blocks of deleted checkpoints", "error", err)
	}
}

// measureSpace answers LogRequest.space.
func (k *spaceKeeper) measureSpace(ctx context.Context) (*volleyv1.PlaceSpace, error) {
	space, err := measureDataDir(ctx, k.p.cfg.DataDir, cacheBounds{k.maxFileBytes, k.p.images.store.Status().GetMaxBytes(), k.p.cfg.BlockCache})
	if repo := k.ownRepo(); repo != nil && err == nil {
		err = checkpoint.AddSpace(ctx, repo, k.p.cfg.Agent.ClusterID(), space)
	}
	return space, err
}
