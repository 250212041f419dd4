// SPDX-License-Identifier: Apache-2.0

package workdir

import (
	"errors"
	"io"
	"io/fs"
	"os"

	"github.com/volley-batch/volley/worker/stage"
)

// spareDir is an empty directory, or one with the project of the job, that a slot
// gives to one task after the other, by renaming it. A rename costs a tenth of mkdir
// and rmdir on ext4 (7 µs against 65 to 260), which would otherwise be most of what a
// short task costs.
type spareDir struct {
	path string      // its hidden path between tasks
	at   string      // where it is now
	file *os.File    // nil: there is none
	tree *stage.Tree // nil: it is empty
	// mode and stamp are as they were before the last task, which may have changed them.
	mode  fs.FileMode
	stamp dirStamp
	// noReplace is renameNoReplace, except in tests.
	noReplace renameFunc
}

// rename never replaces what is at to. An empty directory is not worth a claim: a new one costs no more, and only that
// cannot have files from another machine.
func (d *spareDir) rename(from, to string) error {
	if d.tree == nil {
		return d.noReplace(from, to)
	}
	return d.noReplace.orClaim(from, to)
}

// moveTo renames the spare directory to path. It never replaces what is there.
func (d *spareDir) moveTo(path string) error {
	if d.file == nil {
		return fs.ErrInvalid
	}
	if d.at == path {
		return nil
	}
	if err := d.rename(d.at, path); err != nil {
		return err
	}
	d.at = path
	// The rename has changed the ctime, and only the task's changes should count.
	return d.stamp.renew(d.file)
}

// adopt makes the directory at path the spare one.
func (d *spareDir) adopt(path string) bool {
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	info, err := f.Stat()
	if err != nil || info.Mode().Perm()&0o700 != 0o700 {
		_ = f.Close() // only read
		return false
	}
	d.file, d.mode, d.at, d.stamp = f, info.Mode(), path, dirStamp{}
	return true
}

// reuseTree reports whether the directory has the project now. Otherwise it must be removed.
func (d *spareDir) reuseTree(project *stage.Project) bool {
	if d.tree.IsOf(project) {
		return true
	}
	if project.Empty() {
		return false
	}
	return d.tree.Update(d.at, project) == nil // a new copy reports what is wrong with the project
}

// takeBack reports whether the directory at path can be the spare one again: it is the same directory, and
// unchanged. It stays where it is until moveTo or hide.
func (d *spareDir) takeBack(path string) bool {
	switch {
	case d.tree != nil:
		return d.at == path && d.isInPlace() && d.tree.Unchanged()
	case d.file == nil:
		if !d.adopt(path) {
			return false
		}
	case d.stamp.unchanged(d.file):
		return true
	}
	if d.isEmpty() {
		d.stamp = newDirStamp(d.file)
		return true
	}
	d.forget()
	return false
}

// isEmpty reports whether the directory is empty, has its old mode and is still in place.
func (d *spareDir) isEmpty() bool {
	if _, err := d.file.Seek(0, io.SeekStart); err != nil {
		return false
	}
	if _, err := d.file.Readdirnames(1); !errors.Is(err, io.EOF) {
		return false
	}
	info, err := d.file.Stat()
	return err == nil && info.Mode() == d.mode && d.isInPlace()
}

// isInPlace reports whether the directory is still at its path. The task may have replaced it.
func (d *spareDir) isInPlace() bool {
	info, err := d.file.Stat()
	if err != nil {
		return false
	}
	there, err := os.Lstat(d.at)
	return err == nil && os.SameFile(info, there)
}

// hide renames the directory from the name of its last task to the hidden one.
func (d *spareDir) hide() {
	if d.file == nil || d.at == d.path {
		return
	}
	if d.rename(d.at, d.path) == nil {
		d.at = d.path
		return
	}
	d.destroy() // its task has ended
}

// forget gives the directory up, and leaves it where it is.
func (d *spareDir) forget() {
	if d.tree != nil {
		d.tree.Close()
		d.tree = nil
	}
	if d.file != nil {
		_ = d.file.Close() // only read
		d.file = nil
	}
}

// remove deletes the directory. No task uses it.
func (d *spareDir) remove() {
	if d.tree != nil {
		d.hide() // first, so that the project is not mistaken for files that the task has left
	}
	if d.file != nil {
		d.destroy()
	}
}

func (d *spareDir) destroy() {
	hasTree := d.tree != nil
	d.forget() // first, or each removal would be an event
	if hasTree {
		_ = stage.RemoveAll(d.at)
	} else {
		_ = os.Remove(d.at) // a leftover is hidden, and the next process removes it
	}
}

// leaveChanges moves the project out of the task's directory, and leaves there what the task has created
// or changed.
func (d *spareDir) leaveChanges() error {
	if _, err := d.tree.ChangedPaths(); err != nil {
		return err
	}
	place := d.at
	if err := d.rename(place, d.path); err != nil {
		return err
	}
	d.at = d.path
	err := d.tree.Restore(d.path, place)
	if err != nil {
		// The task's files are in place, except those that could not be moved.
		d.tree.Strip()
		if os.Remove(d.path) != nil {
			err = errors.Join(err, d.rename(d.path, place+".rest"))
		}
		d.forget()
	}
	return err
}
