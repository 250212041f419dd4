// SPDX-License-Identifier: Apache-2.0

package saver

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/volley-batch/volley/internal/data/objstore"
	"github.com/volley-batch/volley/internal/sys/clock"
	"github.com/volley-batch/volley/worker/checkpoint"
)

// Names below the data directory.
const (
	// StoreDir has the checkpoints of a worker without Config.Store.
	StoreDir = "objects"
	CacheDir = "blocks"
	// recordDir has an unsavedRecord for each task whose directory may be newer than the store.
	recordDir = "unsaved"
	// lastQuietDir has a checkpoint.Attempt.LastQuietFile for each of these tasks. Its name is part of
	// the released layout of the data directory.
	lastQuietDir = "rested"
	// aliveFile is touched every aliveEvery from the first task with checkpoints on, so that its
	// modification time tells the next process when this one was killed.
	aliveFile = "alive"
)

const (
	aliveEvery = 500 * time.Millisecond
	// maxParallelRescues bounds how many directories of killed tasks are read at the same time.
	maxParallelRescues = 8
)

// Config is what a Manager needs of its worker.
type Config struct {
	// DataDir is the data directory of the worker. WorkRoot has the working directories of tasks.
	DataDir, WorkRoot string
	// Node is the name of the node, which is stored with each checkpoint.
	Node string
	// Store is shared by the workers of the cluster. Nil: StoreDir, which only this worker reads.
	Store objstore.Store
	// StoreLag is how long a task waits for a store that lacks its newest checkpoint.
	StoreLag time.Duration
	// CacheBytes is the size of the cache of restored blocks; 0: there is none.
	CacheBytes int64
	// Peers are asked for blocks before the store. Nil: there are none.
	Peers checkpoint.Peers
	// OtherUser says that tasks run as another user than the worker.
	OtherUser bool
	Logger    *slog.Logger

	// ClusterID blocks until the worker knows its cluster.
	ClusterID func(context.Context) (string, error)
	// MachineEnd returns when the machine will be shut down or reclaimed; nil: not soon. Tasks must have
	// ended EndMargin before that.
	MachineEnd func() *time.Time
	EndMargin  time.Duration
	// IsAdopted says whether this process takes over a task of an earlier one, which then needs no
	// Rescue. Only Open calls it.
	IsAdopted func(lease, index uint64) bool
	// StripProject removes the project's files from a working directory for which NeedsUntouched was true. It may be nil.
	StripProject func(workDir string)
	// Report is called for each new checkpoint, after the store has it.
	Report func(Committed)
}

// Committed is a checkpoint that an attempt on this worker has made.
type Committed struct {
	Lease, Index uint64
	Number       uint64
	// At is the time up to which the checkpoint has the task's work.
	At time.Time
	// Took is how long the commit delayed the task, or would have if the task had waited; 0: unknown.
	Took time.Duration
}

// Manager has what the savers of one worker share: the repository, the upload queue, and the
// directories that a killed process has left.
type Manager struct {
	cfg     Config
	log     *slog.Logger
	uploads *uploadQueue

	rescues     []*Rescue // does not change after Open
	rescueCtx   context.Context
	stopRescues context.CancelFunc

	// finishCtx is that of last checkpoints, and ends with StopFinishing.
	finishCtx     context.Context
	stopFinishing context.CancelFunc

	aliveOnce sync.Once
	aliveCtx  context.Context
	stopAlive context.CancelFunc
	wg        sync.WaitGroup

	mu      sync.Mutex
	repo    *checkpoint.Repo  // nil until a job needs it
	cache   *checkpoint.Cache // opened with repo
	running map[*Saver]struct{}
}

// Open reads what earlier processes have left unsaved. It starts no goroutine and does not touch
// the store.
func Open(cfg Config) (*Manager, error) {
	m := &Manager{cfg: cfg, log: cfg.Logger, running: map[*Saver]struct{}{}}
	m.uploads = &uploadQueue{forecast: m.forecastStore}
	records, err := readRecords(m.path(recordDir), m.log)
	if err != nil {
		return nil, fmt.Errorf("worker: %w", err)
	}
	for _, rec := range records {
		if cfg.IsAdopted(rec.Lease, rec.Index) {
			continue
		}
		if r := newRescue(m, rec); r != nil {
			m.rescues = append(m.rescues, r)
		}
	}
	m.rescueCtx, m.stopRescues = context.WithCancel(context.Background())
	m.finishCtx, m.stopFinishing = context.WithCancel(context.Background())
	m.aliveCtx, m.stopAlive = context.WithCancel(context.Background())
	return m, nil
}

// Close stops the rescues and waits for them. All savers must have finished.
func (m *Manager) Close() {
	m.stopRescues()
	m.stopAlive()
	m.wg.Wait()
}

// NewSaver returns the saver of an attempt whose job has checkpoints. Restore or Resume starts it.
func (m *Manager) NewSaver(t Task) *Saver { return newSaver(m, t) }

// Repo returns the repository of the worker's store, which the first call opens.
func (m *Manager) Repo() (*checkpoint.Repo, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.repo != nil {
		return m.repo, nil
	}
	store := m.cfg.Store
	if store == nil {
		dir := m.path(StoreDir)
		err := os.MkdirAll(dir, 0o700)
		if err == nil {
			store, err = objstore.OpenDir(dir)
		}
		if err != nil {
			return nil, err
		}
	}
	repo := checkpoint.NewRepo(store)
	if m.cfg.CacheBytes > 0 {
		cache, err := checkpoint.OpenCache(m.path(CacheDir), m.cfg.CacheBytes)
		if err != nil {
			return nil, err
		}
		repo.UseCache(cache)
		m.cache = cache
	}
	if m.cfg.Peers != nil {
		repo.UsePeers(m.cfg.Peers, m.log)
	}
	m.repo = repo
	return repo, nil
}

// Cache returns the cache of restored blocks; nil: there is none, or no job has needed it yet.
func (m *Manager) Cache() *checkpoint.Cache {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.cache
}

// EvictCachedBlocks is checkpoint.Cache.EvictIf, also for a cache that an earlier process has left.
func (m *Manager) EvictCachedBlocks(shouldGo func(job string) bool) {
	if _, err := os.Stat(m.path(CacheDir)); err != nil {
		return
	}
	if m.cfg.CacheBytes == 0 {
		if shouldGo("") {
			checkpoint.RemoveCache(m.path(CacheDir))
		}
	} else if _, err := m.Repo(); err == nil {
		m.Cache().EvictIf(shouldGo)
	}
}

// IsIdle reports whether no task has checkpoints open, and none has left something to save.
func (m *Manager) IsIdle() bool {
	records, err := os.ReadDir(m.path(recordDir))
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.running) == 0 && len(records) == 0 && (err == nil || errors.Is(err, fs.ErrNotExist))
}

// RestoredBytes returns the restored bytes by source, or false if no job has had checkpoints yet.
func (m *Manager) RestoredBytes() (checkpoint.RestoredBytes, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.repo == nil {
		return checkpoint.RestoredBytes{}, false
	}
	return m.repo.RestoredBytes(), true
}

// StartRescues begins to save what killed processes have left, and returns the rescues of the tasks
// that had started: for the coordinator these still run. It is called once.
func (m *Manager) StartRescues() (started []*Rescue) {
	running := make(chan struct{}, maxParallelRescues)
	for _, r := range m.rescues {
		m.wg.Go(func() {
			defer close(r.tried)
			select {
			case running <- struct{}{}:
				defer func() { <-running }()
				_ = r.saveAndRemove(m.rescueCtx) // it is in the log
			case <-m.rescueCtx.Done():
			}
		})
		if r.record.StartedMs != 0 && r.Task.MultiNode == nil { // one rank cannot hold the lease of all
			started = append(started, r)
		}
	}
	return started
}

// NeedsUntouched reports whether a rescue will judge a save by the times of the project's folders in workDir.
func (m *Manager) NeedsUntouched(workDir string) bool {
	return slices.ContainsFunc(m.rescues, func(r *Rescue) bool { return r.Task.WorkDir == workDir && r.saver.isWholeDir() })
}

// StopRescues leaves what is not saved yet to the next process. It does not block.
func (m *Manager) StopRescues() { m.stopRescues() }

// StopFinishing leaves the last checkpoints that are not stored yet to the next process: see Saver.IsHandedOver. It does
// not block.
func (m *Manager) StopFinishing() { m.stopFinishing() }

// rescueSources saves the directories of killed tasks from which t is about to be restored. Like
// the restore, it waits for a store that does not answer.
func (m *Manager) rescueSources(ctx context.Context, t *Task) error {
	if len(m.rescues) == 0 {
		return nil
	}
	job, index := t.HistoryOwner()
	histories := []string{HistoryName("", job, index)}
	for _, s := range sourcesOf(t.Spec, "", index) {
		histories = append(histories, s.History)
	}
	for _, r := range m.rescues {
		job, index := r.Task.HistoryOwner()
		if !slices.Contains(histories, HistoryName("", job, index)) {
			continue
		}
		if err := r.saveAndRemove(ctx); err != nil {
			return err
		}
	}
	return nil
}

// addRunning includes s in the upload forecast, until removeRunning.
func (m *Manager) addRunning(s *Saver) {
	m.aliveOnce.Do(m.startAliveLoop)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.running[s] = struct{}{}
}

func (m *Manager) removeRunning(s *Saver) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.running, s)
}

// forecastStore sums up what the running tasks have to upload. It is empty, and costs nothing, unless the
// machine is about to be shut down.
func (m *Manager) forecastStore() (f storeForecast) {
	end := m.cfg.MachineEnd()
	if end == nil {
		return f
	}
	f.left, f.unsent = time.Until(*end), map[*Saver]int64{}
	m.mu.Lock()
	defer m.mu.Unlock()
	for s := range m.running {
		if status := s.Status(); status != nil {
			f.unsent[s], f.rate = status.Unsent, max(f.rate, status.Rate)
		}
	}
	return f
}

// timeLeft returns how long tasks may still run, or false if no shutdown is announced.
func (m *Manager) timeLeft() (time.Duration, bool) {
	end := m.cfg.MachineEnd()
	if end == nil {
		return 0, false
	}
	return max(0, time.Until(*end)-m.cfg.EndMargin), true
}

// startAliveLoop touches aliveFile until Close.
func (m *Manager) startAliveLoop() {
	path := m.path(aliveFile)
	if err := errors.Join(os.WriteFile(path, nil, 0o600), os.MkdirAll(m.path(lastQuietDir), 0o700)); err != nil {
		m.log.Warn("cannot record that the worker is alive; if it is killed, the last saves of its tasks may be discarded", "error", err)
		return
	}
	m.wg.Go(func() {
		for clock.Sleep(m.aliveCtx, aliveEvery) == nil {
			now := time.Now()
			_ = os.Chtimes(path, now, now) // an older time only makes the next process more careful
		}
	})
}

func (m *Manager) path(elem ...string) string {
	return filepath.Join(append([]string{m.cfg.DataDir}, elem...)...)
}

// taskPath is the file of a task in recordDir or lastQuietDir.
func (m *Manager) taskPath(dir string, lease, index uint64) string {
	return m.path(dir, fmt.Sprintf("%d.%d", lease, index))
}
