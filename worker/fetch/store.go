// SPDX-License-Identifier: Apache-2.0

package fetch

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/volley-batch/volley/worker/stage"
)

const (
	// keyName is the file with the nameKey.
	keyName = "key"
	// dirMode lets tasks through a directory without showing what it has.
	dirMode = 0o711

	// maxDownloads is how many run at once. Those ahead of use get half, so that a task that waits never
	// waits for them.
	maxDownloads = 64
	// maxWaitingDownloads is how many of them a job may have whose Source.HasWebFiles.
	maxWaitingDownloads = 24

	defaultAheadBytes   = 4 << 30
	defaultAheadObjects = 16384
)

// Limits bound the files that no task needs yet.
type Limits struct {
	// Bytes is by default a tenth of the free disk space, and at most 4 GiB.
	Bytes int64
	// Objects is 16384 by default.
	Objects int
}

// Store is the directory of a worker's fetched files, and decides what is downloaded next.
type Store struct {
	dir    string
	limits Limits
	log    *slog.Logger
	wg     sync.WaitGroup // counts downloaders and the remover

	// jobDirs is held while the directory of a job is made or removed: a job may come back at once.
	jobDirs sync.Mutex
	key     *nameKey // guarded by jobDirs; nil until the first job, so that other workers have no directory

	// mu also guards the store's jobs, claims and files.
	mu        sync.Mutex
	jobs      []*Job  // the one that was served longest ago first
	maxAhead  Limits  // limits with its defaults
	ahead     Limits  // in use
	downloads int     // goroutines that download
	processes uint64  // the last Claim.process
	trash     []*file // to be removed
	removing  bool    // a goroutine empties trash
	closed    bool
}

// Open removes what an earlier agent has left in dir, except the files of the jobs whose tasks still run.
func Open(dir string, running []uint64, limits Limits, log *slog.Logger) (*Store, error) {
	s := &Store{dir: dir, limits: limits, log: log}
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return s, nil
	}
	for _, e := range entries {
		job, parseErr := strconv.ParseUint(e.Name(), 10, 64)
		if parseErr == nil && slices.Contains(running, job) || e.Name() == keyName {
			continue
		}
		err = errors.Join(err, stage.RemoveAll(filepath.Join(dir, e.Name())))
	}
	if err != nil {
		return nil, fmt.Errorf("remove fetched files: %w", err)
	}
	return s, nil
}

// NewJob returns the files of a job, with those that an earlier agent has left: see Job.RemoveUnclaimed. The
// caller closes it.
func (s *Store) NewJob(number uint64, source Source) (*Job, error) {
	s.jobDirs.Lock()
	defer s.jobDirs.Unlock()
	dir := s.dirOf(number)
	source.FilesPerRecord = max(1, source.FilesPerRecord)
	var disk unix.Statfs_t
	_, missing := os.Lstat(dir)
	err := os.MkdirAll(dir, dirMode)
	if err == nil {
		// The umask may have closed them.
		err = errors.Join(os.Chmod(s.dir, dirMode), os.Chmod(dir, dirMode), unix.Statfs(dir, &disk))
	}
	if err == nil && s.key == nil {
		s.key, err = loadKey(filepath.Join(s.dir, keyName))
	}
	if err != nil {
		return nil, fmt.Errorf("directory for fetched files: %w", err)
	}
	j := &Job{store: s, number: number, dir: dir, key: s.key, source: source, files: map[uint64]*file{}, leaving: map[uint64]*file{}}
	j.expected.job = j
	j.spareDirs.untouched = time.Now().Add(-time.Minute).Truncate(time.Minute)
	if missing == nil {
		if err := j.inheritFiles(); err != nil {
			s.log.Warn("cannot remove the fetched files of an earlier process", "job", number, "error", err)
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.maxAhead = s.limits; s.maxAhead.Bytes == 0 {
		s.maxAhead.Bytes = min(defaultAheadBytes, int64(disk.Bavail)*int64(disk.Bsize)/10) //nolint:unconvert // the types differ between systems
	}
	if s.maxAhead.Objects == 0 {
		s.maxAhead.Objects = defaultAheadObjects
	}
	s.jobs = append(s.jobs, j)
	return j, nil
}

func (s *Store) dirOf(job uint64) string { return filepath.Join(s.dir, strconv.FormatUint(job, 10)) }

// EarlierPaths returns where an earlier agent had the objects of a job: the rows that its tasks have left may
// name them so.
func (s *Store) EarlierPaths(job uint64) func(record uint64, url string) string {
	key := new(nameKey)
	b, _ := os.ReadFile(filepath.Join(s.dir, keyName)) // without it there were no files
	copy(key[:], b)
	dir := s.dirOf(job)
	return func(record uint64, url string) string { return key.locate(dir, job, record, url).path() }
}

// loadKey reads the key of an earlier agent, or makes one.
func loadKey(path string) (*nameKey, error) {
	key := new(nameKey)
	if b, err := os.ReadFile(path); err == nil && copy(key[:], b) == len(key) {
		return key, nil
	}
	_, _ = rand.Read(key[:]) // it never fails
	return key, os.WriteFile(path, key[:], 0o600)
}

// Close ends all downloads. With keepFiles it leaves the files to tasks that outlive this process.
func (s *Store) Close(keepFiles bool) error {
	s.mu.Lock()
	s.startRemoval()
	s.closed = true
	for _, j := range s.jobs {
		j.cancelDownloads()
	}
	s.mu.Unlock()
	s.wg.Wait()
	if keepFiles {
		return nil
	}
	return stage.RemoveAll(s.dir)
}

// startDownloads starts as many as may run. The caller holds mu.
func (s *Store) startDownloads() {
	for s.downloads < maxDownloads {
		f := s.nextDownload(s.downloads)
		if f == nil {
			return
		}
		s.downloads++
		s.wg.Go(func() { s.downloadFrom(f) })
	}
}

// downloadFrom downloads f, and then others as long as there are any.
func (s *Store) downloadFrom(f *file) {
	for f != nil {
		err := f.download()
		s.mu.Lock()
		f.job.finishDownload(f, err)
		if f = s.nextDownload(s.downloads - 1); f == nil {
			s.downloads--
		} else {
			s.startDownloads()
		}
		s.mu.Unlock()
	}
}

// nextDownload returns a file that a task waits for, or else one that is needed later; nil: none may
// start beside the running ones. Jobs take turns. The caller holds mu.
func (s *Store) nextDownload(running int) *file {
	if s.closed {
		return nil
	}
	for _, next := range [...]func(*Job) *file{(*Job).nextNeeded, (*Job).nextAhead} {
		for i, j := range s.jobs {
			if j.source.HasWebFiles && j.downloads >= maxWaitingDownloads {
				continue
			}
			if f := next(j); f != nil {
				j.downloads++
				s.jobs = append(slices.Delete(s.jobs, i, i+1), j)
				f.begin()
				return f
			}
		}
		if running >= maxDownloads/2 {
			break
		}
	}
	return nil
}

// reserveAhead counts a file against the limits, if it fits. The caller holds mu.
func (s *Store) reserveAhead(size int64) bool {
	if s.ahead.Objects >= s.maxAhead.Objects || size > s.maxAhead.Bytes-s.ahead.Bytes {
		return false
	}
	s.ahead.Objects++
	s.ahead.Bytes += size
	return true
}

// setSize replaces what was a guess. The caller holds mu.
func (s *Store) setSize(f *file, size int64) {
	if f.ahead {
		s.ahead.Bytes += size - f.object.Size
	}
	f.object.Size = size
}

// releaseAhead undoes reserveAhead, if f still counts. The caller holds mu.
func (s *Store) releaseAhead(f *file) {
	if f.ahead {
		f.ahead = false
		f.job.ahead--
		s.ahead.Objects--
		s.ahead.Bytes -= f.object.Size
	}
}

// remove puts f into the trash, for the next startRemoval. The caller holds mu.
func (s *Store) remove(f *file) {
	if s.closed {
		f.job.finishRemoval(f) // Close removes all or nothing
		return
	}
	s.trash = append(s.trash, f)
}

// startRemoval has the trash emptied in the background. The caller holds mu.
func (s *Store) startRemoval() {
	if len(s.trash) > 0 && !s.removing {
		s.removing = true
		s.wg.Go(s.emptyTrash)
	}
}

func (s *Store) emptyTrash() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.trash) > 0 {
		files := s.trash
		s.trash = nil
		// A job keeps at most two spare directories for each file that it has, and so none at its end.
		spare := map[*Job]int{}
		for _, f := range files {
			spare[f.job] = 2 * len(f.job.files)
		}
		s.mu.Unlock()
		for _, f := range files {
			if err := f.remove(); err != nil {
				s.log.Warn("cannot remove a fetched file", "object", f.object.URL, "error", err)
			}
		}
		for j, keep := range spare {
			j.spareDirs.trim(keep)
		}
		s.mu.Lock()
		for _, f := range files {
			f.job.finishRemoval(f)
		}
	}
	s.removing = false
}
