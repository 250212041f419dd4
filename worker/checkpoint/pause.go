// SPDX-License-Identifier: Apache-2.0

package checkpoint

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/volley-batch/volley/internal/clock"
	checkpointv1 "github.com/volley-batch/volley/proto/volley/checkpoint/v1"
)

const (
	// pollEvery is how often a directory that is never quiet is looked at, to learn when it
	// pauses, and polledFiles is at how many of its files: those that have changed last. That
	// takes less than a hundredth of a processor.
	pollEvery   = 10 * time.Millisecond
	polledFiles = 16
	// minPause is the shortest pause that counts. The kernel's times of change are so coarse that
	// two changes within it may look like one.
	minPause = 20 * time.Millisecond
	// scanPauseFactor times the length of a look at all files is the pause until the next one.
	scanPauseFactor = 20
)

// CommitAtPause is CommitQuiet for a directory that is never quiet for a second. It learns how
// the directory changes, waits for a pause that is long compared with others, and copies the
// changed files before it sends them: so the pause need not last as long as the upload. Files
// that are written in one burst are together in the checkpoint, unless the task pauses within a
// burst for as long as between two. Without such a pause it returns ErrNeverQuiet after some
// seconds.
func (l *History) CommitAtPause(ctx context.Context, dir string) (*checkpointv1.Commit, error) {
	m, err := l.awaitPause(ctx, dir)
	if err != nil {
		return nil, err
	}
	if m.copies, err = l.openCopies(); err != nil {
		return nil, err
	}
	defer m.copies.Close()
	return l.commit(ctx, dir, nil, m)
}

// awaitPause blocks until the directory pauses.
func (l *History) awaitPause(ctx context.Context, dir string) (*quietPeriod, error) {
	root, err := l.openRoot(dir)
	if err != nil {
		return nil, err
	}
	defer root.Close() //nolint:errcheck // nothing was written through it
	files, err := l.listFiles(root)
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
	files = slices.DeleteFunc(files, func(f *file) bool { return f.log })
	hot := append(files[:min(len(files), polledFiles):min(len(files), polledFiles)], &file{path: "."})
	looked := func() (changed bool) {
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
	looked()
	begin := time.Now()
	last, longest := begin, time.Duration(0)
	for now := begin; now.Sub(begin) < 3*quietTime; now = time.Now() {
		if looked() {
			longest, last = max(longest, now.Sub(last)), now
		}
		switch rests := now.Sub(last); {
		case rests >= quietTime:
			return m, nil
		case now.Sub(begin) >= quietTime && longest > 2*minPause && rests >= longest/2:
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

// AwaitPause blocks until nothing is being saved in the directory: it rests, or pauses between two
// bursts of changes. It returns false if the context ends before that, or the directory never pauses.
func (l *History) AwaitPause(ctx context.Context, dir string) bool {
	for ctx.Err() == nil {
		if quiet, err := l.IsQuiet(dir); quiet || err != nil {
			return quiet
		}
		_, restless := l.awaitPause(ctx, dir)
		switch saving, err := l.isSaving(dir); {
		case err != nil:
			return false
		case !saving:
			return restless == nil
		}
	}
	return false
}

// isSaving says whether a file is being written, which may take longer than a burst and have pauses.
func (l *History) isSaving(dir string) (bool, error) {
	root, err := l.openRoot(dir)
	if err != nil {
		return false, err
	}
	defer root.Close() //nolint:errcheck // nothing was written through it
	files, err := l.listFiles(root)
	return slices.ContainsFunc(files, func(f *file) bool { return f.saving }), err
}

// quietPeriod is a time in which a directory is read whose task runs on: nothing has changed for
// a while, and nothing may change until all new files are read.
type quietPeriod struct {
	quietTime time.Duration
	// copies gets the files that change often, before they are sent; nil: the directory has to
	// stay quiet until all is sent.
	copies *os.File
	// hot are the paths that have changed lately.
	hot []string
	// lastQuiet, if set, is what to save in place of the directory as it is now.
	lastQuiet []*file
}

// openCopies opens a file without a name, which is gone when this program ends. It lies beside
// the task's working directory, because directories for temporary files may be in memory.
func (l *History) openCopies() (*os.File, error) {
	dir := ""
	if l.attempt.WorkDir != "" {
		dir = filepath.Dir(l.attempt.WorkDir)
	}
	f, err := os.CreateTemp(dir, ".moment-")
	if err != nil {
		return nil, err
	}
	return f, os.Remove(f.Name())
}

// captureAtPause lists the directory as it is in this moment. What changes again and again is copied.
func (l *History) captureAtPause(root *os.Root, m *quietPeriod) ([]*file, error) {
	c := &capture{root: root, isStored: l.isStored, noteOpen: func(f *file) { l.noteOpen(root, f) }, copies: m.copies}
	if err := m.copies.Truncate(0); err != nil {
		return nil, err
	}
	if _, err := m.copies.Seek(0, io.SeekStart); err != nil {
		return nil, err
	}
	if err := c.captureHotPaths(m.hot, m.quietTime); err != nil {
		return nil, err
	}
	later, err := l.listFiles(root)
	if err != nil {
		return nil, err
	}
	return c.wholeTree(later)
}

// uploadAtPause sends files, some of them from copies. The others have not changed for long, and
// must not be half written.
func (l *History) uploadAtPause(ctx context.Context, r *uploader, files []*file) error {
	for _, f := range files {
		if f.saving && f.copied == nil {
			return fmt.Errorf("%s: %w", f.path, errChanged)
		}
	}
	err := r.uploadFiles(ctx, files)
	for _, f := range files {
		f.copied = nil
	}
	return err
}

// checkUnchanged returns errChanged unless the directory is as it was listed.
func (l *History) checkUnchanged(root *os.Root, files []*file) error {
	now, err := l.listFiles(root)
	if err == nil && !slices.EqualFunc(files, now, func(a, b *file) bool {
		return a.path == b.path && a.mode == b.mode && a.isStill(b.stamp) && a.target == b.target
	}) {
		err = errChanged
	}
	return err
}

// listFiles is listTree with the state of open files. It measures its time for ScanPause.
func (l *History) listFiles(root *os.Root) ([]*file, error) {
	begin := time.Now()
	files, err := listTree(root)
	if err == nil {
		l.noteOpenFiles(root, files)
	}
	l.listTime += time.Since(begin)
	return files, err
}

// ScanPause is how long to wait before the next look at the directory, so that all looks take
// only a small part of a processor. It counts the looks since the last call.
func (l *History) ScanPause() time.Duration {
	d := scanPauseFactor * l.listTime
	l.listTime = 0
	return d
}
