// SPDX-License-Identifier: Apache-2.0

package fetch

import (
	"errors"
	"io/fs"
	"os"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/volley-batch/volley/worker/stage"
)

// fileDirs makes the directories of a job's files, and removes each with its last file.
type fileDirs struct {
	spare spareDirs

	mu    sync.Mutex // also held while one is made or removed
	inUse map[string]fileDir
}

type fileDir struct {
	files     int
	inherited bool // an earlier agent has left it, and an adopted task may be using its files
}

// createFile makes an empty file, or returns the one of this size that an earlier agent has left. Also after an
// error the caller must call removeFile.
func (d *fileDirs) createFile(at location, size int64) (out *os.File, inherited fs.FileInfo, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	dir, path := d.inUse[at.dir], at.path()
	if dir.files == 0 {
		err = d.spare.mkdir(at.dir, at.folders)
		dir.inherited = errors.Is(err, fs.ErrExist)
	}
	dir.files++
	d.inUse[at.dir] = dir
	if dir.inherited {
		if info, err := os.Lstat(path); err == nil && info.Mode().IsRegular() && info.Size() == size {
			return nil, info, nil
		}
	}
	if err == nil || dir.inherited && at.shared {
		out, err = create(path)
	}
	if errors.Is(err, fs.ErrExist) && at.shared && stage.RemoveAll(path) == nil { // the other files may be in use
		out, err = create(path)
	}
	if err != nil { // a task has changed the directory
		if err = errors.Join(stage.RemoveAll(at.dir), d.spare.mkdirNew(at.dir, at.folders)); err == nil {
			out, err = create(path)
		}
	}
	return out, nil, err
}

// removeFile removes a file, and with the last of a directory whatever tasks have put there.
func (d *fileDirs) removeFile(at location) error {
	isGone := d.spare.isUntouched(at.dir, at.folders) && unix.Unlink(at.path()) == nil
	d.mu.Lock()
	defer d.mu.Unlock()
	dir := d.inUse[at.dir]
	if dir.files--; dir.files > 0 {
		d.inUse[at.dir] = dir
		return nil
	}
	delete(d.inUse, at.dir)
	switch {
	case dir.inherited && at.shared:
		return nil // it goes with the job's directory
	case isGone:
		return d.spare.keepOrRemove(at.dir, at.folders)
	}
	return stage.RemoveAll(at.dir)
}
