// SPDX-License-Identifier: Apache-2.0

package checkpoint

import (
	"context"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/volley-batch/volley/internal/sys/clock"
)

// scanner lists the checkpoint directory of a running task, and finds out whether the task is in the
// middle of a save.
type scanner struct {
	workDir string       // Attempt.WorkDir
	stored  *storedFiles // only read
	// openFiles are the files that are open for writing, by path.
	openFiles map[string]*openFileState
	logs      growingLogs
	excluded  *Exclusions // nil: nothing
	// listTime is the time spent listing since the last ScanPause.
	listTime time.Duration
}

// openRoot opens the checkpoint directory without following a link out of Attempt.WorkDir.
func (s *scanner) openRoot(dir string) (*os.Root, error) {
	if s.workDir == "" {
		return os.OpenRoot(dir)
	}
	name, err := filepath.Rel(s.workDir, dir)
	if err != nil {
		return nil, err
	}
	within, err := os.OpenRoot(s.workDir)
	if err != nil {
		return nil, err
	}
	defer within.Close() //nolint:errcheck // nothing was written through it
	return within.OpenRoot(name)
}

// listFiles is listTree with the state of open files. It measures its time for ScanPause.
func (s *scanner) listFiles(root *os.Root) ([]*file, error) {
	begin := time.Now()
	files, err := listTree(root)
	if err == nil {
		files = s.excluded.removeFrom(files)
		s.noteOpenFiles(root, files)
		s.logs = s.logs.afterScan(root, files, begin)
	}
	s.listTime += time.Since(begin)
	return files, err
}

const (
	// pollEvery is how often a directory that is never quiet is polled for a pause, and polledFiles how
	// many of its most recently changed files are checked. That costs less than 1% of a CPU.
	pollEvery   = 10 * time.Millisecond
	polledFiles = 16
	// minPause is the shortest pause that counts. The kernel's times of change are so coarse that
	// two changes within it may look like one.
	minPause = 20 * time.Millisecond
	// scanPauseFactor times the duration of a full scan is the pause until the next one.
	scanPauseFactor = 20
)

// ScanPause returns how long to wait before the next scan, so that scans take only a small part of a CPU.
// It accounts for the scans since the last call.
func (s *scanner) ScanPause() time.Duration {
	d := scanPauseFactor * s.listTime
	s.listTime = 0
	return d
}

// quietTime is how long a directory must be unchanged to count as quiet.
const quietTime = time.Second

// IsQuiet says whether the task is not saving: no file is being written, and nothing has changed
// for a second except logs.
func (s *scanner) IsQuiet(dir string) (bool, error) {
	root, err := s.openRoot(dir)
	if err != nil {
		return false, err
	}
	defer root.Close() //nolint:errcheck // nothing was written through it
	files, err := s.listFiles(root)
	if err != nil {
		return false, err
	}
	return isTreeQuiet(root, files, time.Now())
}

// isTreeQuiet is IsQuiet for files that are listed. Folders count: a removed file is not in the
// list, and what replaces it may not be there yet.
func isTreeQuiet(root *os.Root, files []*file, now time.Time) (bool, error) {
	info, err := root.Stat(".")
	if err != nil {
		return false, err
	}
	if now.Sub(info.ModTime()) < quietTime {
		return false, nil
	}
	return !slices.ContainsFunc(files, func(f *file) bool {
		return f.saving || !f.isLog && now.Sub(time.Unix(0, f.stamp.modified)) < quietTime
	}), nil
}

// checkUnchanged returns errChanged unless the directory is as it was listed.
func (s *scanner) checkUnchanged(root *os.Root, files []*file) error {
	now, err := s.listFiles(root)
	if err == nil && !slices.EqualFunc(files, now, func(a, b *file) bool {
		return a.path == b.path && a.mode == b.mode && a.matches(b.stamp) && a.target == b.target
	}) {
		err = errChanged
	}
	return err
}

// isSaving says whether a file is being written, which may take longer than a burst and have pauses.
func (s *scanner) isSaving(dir string) (bool, error) {
	root, err := s.openRoot(dir)
	if err != nil {
		return false, err
	}
	defer root.Close() //nolint:errcheck // nothing was written through it
	files, err := s.listFiles(root)
	return slices.ContainsFunc(files, func(f *file) bool { return f.saving }), err
}

// A file that is open for writing is either being saved or stays open for good, as logs, TensorBoard
// events and databases do. The first kind must not get into a checkpoint half written, and the second
// must not block checkpoints. Only their behaviour over time tells them apart.
const (
	// An open file that has not changed for openIdleTime is not being saved.
	openIdleTime = 5 * time.Second
	// Nor is one that has been open for openLongTime and grows by less than maxLogGrowth bytes a
	// second: a save grows as fast as the disk takes it.
	openLongTime = 30 * time.Second
	maxLogGrowth = 1 << 20
	// prefixBytes is how much of a file's beginning is compared to recognise a log: databases and
	// archives rewrite their header when they grow.
	prefixBytes = 4 << 10
)

// openFileState describes a file that has been open for writing at every scan since the first.
type openFileState struct {
	was       stamp
	since     time.Time // of the first such scan
	size      int64     // at that scan
	prefixSum uint32    // CRC of the first min(size, prefixBytes) bytes
	// paused is set once it has been unchanged for openIdleTime.
	paused bool
	// rewritten is set once a change was not a pure append.
	rewritten bool
	// saving and log are file.saving and file.isLog. With neither, it stays open and is rewritten in
	// place, like a database.
	saving, log bool
}

// noteOpenFiles sets saving and isLog of all files, which were just listed.
func (s *scanner) noteOpenFiles(root *os.Root, files []*file) {
	still := make(map[string]*openFileState, len(s.openFiles))
	for _, f := range files {
		s.noteOpen(root, f)
		if o := s.openFiles[f.path]; o != nil {
			still[f.path] = o
		}
	}
	s.openFiles = still
}

// noteOpen is noteOpenFiles for one file.
func (s *scanner) noteOpen(root *os.Root, f *file) {
	o := s.openFiles[f.path]
	if !f.mode.IsRegular() || o == nil && s.stored.has(f) {
		return
	}
	if busy, err := isOpenForWriting(root, f.path); err != nil || !busy {
		delete(s.openFiles, f.path) // an error shows again when the file is read
		return
	}
	now := time.Now()
	if o == nil || o.was.inode != f.stamp.inode || f.stamp.size < o.size {
		o = &openFileState{was: f.stamp, since: now, size: f.stamp.size, prefixSum: prefixChecksum(root, f.path, f.stamp.size)}
	}
	if o.was != f.stamp {
		o.rewritten = o.rewritten || f.stamp.size <= o.was.size || prefixChecksum(root, f.path, o.size) != o.prefixSum
		o.was = f.stamp
	}
	open, calm := now.Sub(o.since), now.Sub(f.stamp.lastChange()) >= openIdleTime
	o.paused = o.paused || calm
	slow := float64(f.stamp.size-o.size) <= maxLogGrowth*open.Seconds()
	stays := calm || slow && (o.paused || open >= openLongTime)
	o.saving, o.log = !stays, stays && !o.rewritten
	f.saving, f.isLog = o.saving, o.log
	s.openFiles[f.path] = o
}

func prefixChecksum(root *os.Root, path string, size int64) uint32 {
	return crc32.ChecksumIEEE(readPart(root, path, 0, int(min(size, prefixBytes)))) // an unreadable file counts as changed
}

// quietPeriod describes a commit that the running task has not asked for: nothing has changed for
// quietTime, and nothing may change until all new files are read.
type quietPeriod struct {
	quietTime time.Duration
	// copies is a temporary file for the hot files, which are uploaded from there. If it is nil, the
	// directory has to stay quiet until the upload ends.
	copies *os.File
	// hot are the paths that have changed lately.
	hot []string
	// lastQuiet, if set, is what to save in place of the directory as it is now.
	lastQuiet []*file
}

// AwaitPause blocks until the task is not saving: the directory is quiet, or between two bursts of
// changes. It returns false if the context ends first, or the directory never pauses.
func (s *scanner) AwaitPause(ctx context.Context, dir string) bool {
	for ctx.Err() == nil {
		if quiet, err := s.IsQuiet(dir); quiet || err != nil {
			return quiet
		}
		_, pauseErr := s.awaitPause(ctx, dir)
		switch saving, err := s.isSaving(dir); {
		case err != nil:
			return false
		case !saving:
			return pauseErr == nil
		}
	}
	return false
}

// awaitPause blocks until the directory pauses.
func (s *scanner) awaitPause(ctx context.Context, dir string) (*quietPeriod, error) {
	root, err := s.openRoot(dir)
	if err != nil {
		return nil, err
	}
	defer root.Close() //nolint:errcheck // nothing was written through it
	files, err := s.listFiles(root)
	if err != nil {
		return nil, err
	}
	m := &quietPeriod{quietTime: quietTime, hot: []string{"."}}
	slices.SortFunc(files, func(a, b *file) int { return b.stamp.lastChange().Compare(a.stamp.lastChange()) })
	for _, f := range files {
		if time.Since(f.stamp.lastChange()) > hotFor {
			break
		}
		m.hot = append(m.hot, f.path)
	}
	files = slices.DeleteFunc(files, func(f *file) bool { return f.isLog })
	hot := append(files[:min(len(files), polledFiles):min(len(files), polledFiles)], &file{path: "."})
	poll := func() (changed bool) {
		for _, f := range hot {
			now := stamp{} // it is gone
			if info, err := root.Lstat(f.path); err == nil {
				now = stampOf(info)
			}
			changed = changed || now != f.stamp
			f.stamp = now
		}
		return changed
	}
	poll()
	begin := time.Now()
	last, longest := begin, time.Duration(0)
	for now := begin; now.Sub(begin) < 3*quietTime; now = time.Now() {
		if poll() {
			longest, last = max(longest, now.Sub(last)), now
		}
		switch idle := now.Sub(last); {
		case idle >= quietTime:
			return m, nil
		case now.Sub(begin) >= quietTime && longest > 2*minPause && idle >= longest/2:
			// Half of the longest: shorter ones may be those between files that belong together.
			m.quietTime = longest / 2
			return m, nil
		}
		if err := clock.Sleep(ctx, pollEvery); err != nil {
			return nil, err
		}
	}
	return nil, fmt.Errorf("%w, without a pause", ErrNeverQuiet)
}

// openCopies opens an unlinked temporary file. It is created beside the task's working directory, because
// the system's temporary directory may be in memory.
func (s *scanner) openCopies() (*os.File, error) {
	dir := ""
	if s.workDir != "" {
		dir = filepath.Dir(s.workDir)
	}
	f, err := os.CreateTemp(dir, ".moment-")
	if err != nil {
		return nil, err
	}
	return f, os.Remove(f.Name())
}

// captureAtPause takes a snapshot of the directory, in which hot files are copied.
func (s *scanner) captureAtPause(root *os.Root, m *quietPeriod) ([]*file, error) {
	c := &capture{root: root, isStored: s.stored.has, excluded: s.excluded, copies: m.copies, noteOpen: func(f *file) {
		s.noteOpen(root, f)
		s.logs.markIfLog(f)
	}}
	if err := m.copies.Truncate(0); err != nil {
		return nil, err
	}
	if _, err := m.copies.Seek(0, io.SeekStart); err != nil {
		return nil, err
	}
	if err := c.captureHotPaths(m.hot, m.quietTime); err != nil {
		return nil, err
	}
	later, err := s.listFiles(root)
	if err != nil {
		return nil, err
	}
	return c.wholeTree(later)
}
