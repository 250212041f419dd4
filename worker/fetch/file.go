// SPDX-License-Identifier: Apache-2.0

package fetch

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/volley-batch/volley/internal/data/dataset/remote"
	"github.com/volley-batch/volley/worker/stage"
)

// file is the local copy of one object. Store.mu guards the fields that change.
type file struct {
	job    *Job
	record uint64
	object remote.Object
	// These are set by the download.
	at     location
	path   string
	stored fs.FileInfo // as the download has left it
	// inherited: an earlier agent has left at.dir, and nothing is known of what is in it. An adopted process may
	// go on using it, but no new one gets it.
	inherited bool
	// after is closed when an earlier copy at the same path is gone; nil: there is none.
	after <-chan struct{}

	ctx    context.Context // of the download; nil: it has not begun
	cancel context.CancelFunc
	// done is closed when the download has ended, with err.
	done chan struct{}
	err  error
	// ahead: it counts against the store's limits.
	ahead bool
	// usedBy is the Claim.process that got it last; 0: none.
	usedBy uint64
	// gone is made when nobody wants the file any more, and closed when it is removed.
	gone chan struct{}

	// moving guards parked once the download has ended.
	moving sync.Mutex
	// parked: it is at location.parkedPath, and gets its directory only when a task needs it. By then a spare one is
	// likely, while each of thousands of files ahead would need a new one.
	parked bool
}

func (f *file) begin() { f.ctx, f.cancel = context.WithCancel(context.Background()) }

func (f *file) isDone() bool {
	select {
	case <-f.done:
		return true
	default:
		return false
	}
}

// isAbsent reports whether there is nothing to fetch, as for an empty cell.
func (f *file) isAbsent() bool { return f.object.URL == "" && !f.inherited }

func (f *file) download() error {
	defer f.cancel()
	if f.after != nil {
		<-f.after
	}
	if f.isAbsent() {
		return nil
	}
	f.at = f.job.key.locate(f.job.dir, f.job.number, f.record, f.object.URL)
	var out *os.File
	put := func(path string) (err error) { out, err = create(path); return err }
	var err error
	if f.path = f.at.path(); f.parked {
		err = put(f.at.parkedPath())
	} else {
		err = f.putInDir(put)
	}
	if err != nil {
		return fmt.Errorf("store %s: %w", f.object.URL, err)
	}
	err = f.job.source.writeFile(f.ctx, f.record, f.object, out)
	if err == nil {
		f.stored, err = makeReadableByAll(out)
	}
	return errors.Join(err, out.Close())
}

// putInDir makes the file's directory, and has put make the file at its path.
func (f *file) putInDir(put func(path string) error) error {
	err := f.job.spareDirs.mkdir(f.at.dir, f.at.folders)
	if err == nil {
		err = put(f.path)
	}
	if err != nil { // a task has changed a spare directory, or an earlier copy could not be removed
		if err = errors.Join(stage.RemoveAll(f.at.dir), f.job.spareDirs.mkdirNew(f.at.dir, f.at.folders)); err == nil {
			err = put(f.path)
		}
	}
	return err
}

// moveParkedToPath moves a downloaded file to its path, unless it is there.
func (f *file) moveParkedToPath() error {
	f.moving.Lock()
	defer f.moving.Unlock()
	if !f.parked || f.isAbsent() {
		return nil
	}
	if err := f.putInDir(func(path string) error { return unix.Rename(f.at.parkedPath(), path) }); err != nil {
		return fmt.Errorf("store %s: %w", f.object.URL, err)
	}
	f.parked = false
	return nil
}

// hasChanged reports whether a process has changed, replaced or removed the file since its download, or has left
// anything else in its directory: the next one might take a half-written output for a whole one.
func (f *file) hasChanged() bool {
	f.moving.Lock()
	defer f.moving.Unlock()
	if f.parked || f.isAbsent() {
		return false
	}
	now, err := os.Lstat(f.path)
	return err != nil || !os.SameFile(now, f.stored) || now.Size() != f.stored.Size() || now.Mode() != f.stored.Mode() ||
		!now.ModTime().Equal(f.stored.ModTime()) ||
		!f.job.spareDirs.isUntouched(f.at.dir, f.at.folders) || !isDirWithEntries(f.at.dir+f.at.folders, 1)
}

// fileMode lets the tasks of all users read a file.
const fileMode = 0o644

// create makes an empty file. It follows no link: without a sandbox, tasks can write there.
func create(path string) (*os.File, error) {
	// Not os.OpenFile, which makes five more system calls to find out that the file cannot be polled.
	fd, err := unix.Open(path, unix.O_WRONLY|unix.O_CREAT|unix.O_EXCL|unix.O_CLOEXEC, fileMode)
	if err != nil {
		return nil, &fs.PathError{Op: "create", Path: path, Err: err}
	}
	return os.NewFile(uintptr(fd), path), nil
}

// makeReadableByAll undoes the umask, and describes the file.
func makeReadableByAll(out *os.File) (fs.FileInfo, error) {
	info, err := out.Stat()
	if err != nil || info.Mode().Perm() == fileMode { // most umasks leave the mode alone
		return info, err
	}
	if err := out.Chmod(fileMode); err != nil {
		return nil, err
	}
	return out.Stat()
}

// remove removes the file, with whatever a task has put beside it.
func (f *file) remove() error {
	f.moving.Lock()
	defer f.moving.Unlock()
	if f.isAbsent() {
		return nil
	}
	if f.parked {
		f.parked = false
		return os.RemoveAll(f.at.parkedPath()) // it is missing if it could not be made
	}
	if f.inherited {
		return stage.RemoveAll(f.at.dir)
	}
	if spare := &f.job.spareDirs; spare.isUntouched(f.at.dir, f.at.folders) && unix.Unlink(f.path) == nil && spare.keepIfEmpty(f.at.dir, f.at.folders) {
		return nil
	}
	f.noteLostOutput()
	return stage.RemoveAll(f.at.dir)
}

// noteLostOutput notes a file that a task has written into the directory, unless the job has one already.
func (f *file) noteLostOutput() {
	if f.job.lostOutput.Load() != nil {
		return
	}
	_ = filepath.WalkDir(f.at.dir, func(path string, e fs.DirEntry, err error) error { // it is only for a warning
		if err != nil || e.IsDir() || path == filepath.Clean(f.path) {
			return nil //nolint:nilerr // other folders may be readable
		}
		name := e.Name()
		f.job.lostOutput.Store(&name)
		return fs.SkipAll
	})
}
