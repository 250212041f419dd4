// SPDX-License-Identifier: Apache-2.0

package workdir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"github.com/volley-batch/volley/worker/stage"
)

// keepProjectFor is how long an idle slot keeps the files of its last job, in case another task needs them.
const keepProjectFor = 30 * time.Second

// Slot makes the directories of the tasks of one slot, one after the other.
type Slot struct {
	root       string
	watcher    *stage.Watcher
	hasBacklog func() bool
	parent     string  // of the last task's directory; empty: none
	user       *string // of the last job; nil: not known
	// spare belongs to the slot's goroutine, and to dropProject while the slot is idle.
	spare  spareDir
	jobDir jobDir // parent, if it can go to the next job

	mu        sync.Mutex  // guards the fields below
	idleSince time.Time   // zero: it is busy, or closed
	dropTimer *time.Timer // calls dropProject; nil until it is needed
}

// NewSlot returns the slot with that number. The watcher notices changes to the files of jobs.
// hasBacklog reports whether tasks wait, so that the next one follows at once.
func NewSlot(root string, number int, watcher *stage.Watcher, hasBacklog func() bool) *Slot {
	return &Slot{
		root: filepath.Clean(root), watcher: watcher, hasBacklog: hasBacklog,
		spare: spareDir{path: filepath.Join(root, sparePrefix+strconv.Itoa(number)), noReplace: renameNoReplace},
	}
}

// Busy is called before each task, and before any other method that follows Idle.
func (s *Slot) Busy() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.idleSince = time.Time{}
}

// Idle is called when no task follows.
func (s *Slot) Idle() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.spare.hide()
	if s.spare.tree == nil {
		return
	}
	s.idleSince = time.Now()
	if s.dropTimer == nil {
		s.dropTimer = time.AfterFunc(keepProjectFor, s.dropProject)
	} else {
		s.dropTimer.Reset(keepProjectFor)
	}
}

func (s *Slot) dropProject() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.idleSince.IsZero() && time.Since(s.idleSince) >= keepProjectFor {
		s.spare.remove()
	}
}

// DropProjectIfIdle removes the files of the last job now, unless a task runs. Any goroutine may call it.
func (s *Slot) DropProjectIfIdle() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.idleSince.IsZero() {
		s.spare.remove()
	}
}

// Close removes what the slot has kept for its next task.
func (s *Slot) Close() {
	s.Busy()
	if s.dropTimer != nil {
		s.dropTimer.Stop()
	}
	s.leaveParent()
	s.spare.remove()
}

// SwitchUser is called with SwitchJob, and names who has submitted the job; nil: that is not known.
func (s *Slot) SwitchUser(user *string) {
	// Not all that a task can leave in a tree is noticed, and compiled modules even stay on purpose.
	isSameUser := user != nil && s.user != nil && *user == *s.user
	// A process of an account may outlive its task, and still have even an empty directory open.
	isOtherUser := user != nil && s.user != nil && !isSameUser
	if isOtherUser || (s.spare.tree != nil && !isSameUser) {
		s.spare.remove()
	}
	s.user = user
}

// SwitchJob is called before a task of another job than the last, whose tasks get the files of project. willMake says
// that Make follows.
func (s *Slot) SwitchJob(project *stage.Project, willMake bool) {
	if !willMake {
		s.leaveParent()
	}
	if s.spare.tree != nil && project.Empty() {
		s.spare.remove()
	}
}

// Make returns a directory for an attempt of a job with size tasks. It is empty or holds the job's files.
// Release or Abandon must follow, unless Recycle succeeds.
func (s *Slot) Make(job string, size, index uint64, attempt uint32) (string, error) {
	parent, name := s.parentOf(job, size, index), attemptName(index, attempt)
	if size != 1 {
		return s.makeIn(parent, name)
	}
	if s.spare.file != nil && s.spare.at == s.parent+"/"+name && s.jobDir.rename(s.parent, parent) {
		s.parent, s.spare.at = parent, parent+"/"+name
		return s.spare.at, nil
	}
	hasBacklog := s.hasBacklog()
	lock := jobDirLock(parent)
	lock.Lock()
	defer lock.Unlock()
	dir, err := s.makeIn(parent, name)
	if err == nil && hasBacklog {
		s.jobDir.adopt(parent)
	}
	return dir, err
}

// parentOf returns the parent of the directories of a task, in a job with size tasks.
func (s *Slot) parentOf(job string, size, index uint64) string {
	parent := s.root + "/" + job // filepath.Join would clean the path again for each task
	if size > bucketSize {
		parent += "/" + bucketName(index)
	}
	return parent
}

// makeIn is Make for a directory of that name in parent.
func (s *Slot) makeIn(parent, name string) (string, error) {
	if s.parent != parent {
		// Create it before leaving the old one, so that the job's directory is never empty in between.
		if err := mkdirAll(parent); err != nil {
			return "", fmt.Errorf("working directory: %w", err)
		}
		s.leaveParent()
		s.parent = parent
	}
	dir := parent + "/" + name
	// An attempt runs again after a preemption, or in parts of a fused process:
	// it must not find what the run before has left.
	for i := 2; i < 10000; i++ {
		switch err := s.makeAt(dir); {
		case err == nil:
			return dir, nil
		case !errors.Is(err, fs.ErrExist):
			return "", fmt.Errorf("working directory: %w", err)
		}
		dir = filepath.Join(parent, name+"."+strconv.Itoa(i))
	}
	return "", fmt.Errorf("working directory: %s and thousands like it exist", filepath.Join(parent, name))
}

// makeAt moves the spare directory to dir, or makes a new one. Another slot may have found the
// parent empty and removed it: then that is made again.
func (s *Slot) makeAt(dir string) error {
	err := s.spare.moveTo(dir)
	for n := 0; s.spare.tree != nil && errors.Is(err, fs.ErrNotExist) && n < 10; n++ {
		if err = mkdirAll(s.parent); err == nil {
			err = s.spare.moveTo(dir)
		}
	}
	if err != nil && !errors.Is(err, fs.ErrExist) {
		s.spare.remove()
		err = os.Mkdir(dir, 0o755)
	}
	for n := 0; errors.Is(err, fs.ErrNotExist) && n < maxRaces; n++ {
		if err = mkdirAll(s.parent); err == nil {
			err = os.Mkdir(dir, 0o755)
		}
	}
	return err
}

// leaveParent removes the parents of the last task's directory if they are empty.
func (s *Slot) leaveParent() {
	s.jobDir.forget()
	s.spare.hide()
	if s.parent == "" {
		return
	}
	s.removeEmptyParent(s.parent)
	s.parent = ""
}

// removeEmptyParent removes a result of parentOf if it is empty, and then the job's directory if that is.
func (s *Slot) removeEmptyParent(parent string) {
	if os.Remove(parent) == nil && filepath.Dir(parent) != s.root {
		_ = os.Remove(filepath.Dir(parent)) // fails while it holds other tasks' directories
	}
}

// PutProject puts the files of a job into dir, as far as they are not there from the last task.
func (s *Slot) PutProject(dir string, project *stage.Project) error {
	d := &s.spare
	if d.tree != nil && d.at == dir {
		if d.reuseTree(project) {
			d.tree.BeginTask()
			return nil
		}
		d.remove()
		if err := s.makeAt(dir); err != nil {
			return fmt.Errorf("working directory: %w", err)
		}
	}
	if project.Empty() {
		return nil
	}
	tree, err := project.PutTree(dir, s.watcher)
	if err != nil {
		project.Strip(dir)
		return err
	}
	if d.file == nil && !d.adopt(dir) {
		tree.Close() // each task gets its own copy
		return nil
	}
	d.tree, d.stamp = tree, dirStamp{}
	tree.BeginTask()
	return nil
}

// MoveToStablePath moves a result of Make. It returns fs.ErrExist if another task is there. MoveHome must precede Recycle
// and Release.
func (s *Slot) MoveToStablePath(home, stable string) error {
	s.jobDir.forget()
	err := moveToStablePath(home, stable)
	if err == nil && s.spare.at == home {
		s.spare.at = stable
	}
	return err
}

// MoveHome undoes MoveToStablePath.
func (s *Slot) MoveHome(stable, home string) error {
	err := moveHome(stable, home)
	if err == nil && s.spare.at == stable {
		s.spare.at = home
	}
	return err
}

// TreeIn returns the copy of a job's files in dir if it passes from task to task, and otherwise nil.
func (s *Slot) TreeIn(dir string) *stage.Tree {
	if s.spare.at != dir {
		return nil
	}
	return s.spare.tree
}

// Changes returns the relative paths that the task has created or changed among its job's files. ok is
// false if they are not known.
func (s *Slot) Changes(dir string) (paths []string, ok bool) {
	if s.spare.tree == nil || s.spare.at != dir {
		return nil, false
	}
	paths, err := s.spare.tree.ChangedPaths()
	return paths, err == nil
}

// Recycle keeps dir for the next task, or removes it, if the task has left it unchanged, and reports
// whether it did. stragglers says that a process of the task may still be running.
func (s *Slot) Recycle(dir string, stragglers bool) bool {
	// A straggler may have dir as its current directory, and would then be in the next task's.
	if stragglers {
		s.spare.forget()
	} else if s.spare.takeBack(dir) {
		// It keeps its name until the next task takes it, which saves a rename. If none follows it
		// is hidden now, so that it is gone when the result is reported.
		if !s.hasBacklog() {
			s.spare.hide()
		}
		return true
	}
	return s.spare.tree == nil && os.Remove(dir) == nil
}

// Release removes the job's files from dir. What the task has created or changed stays; if there is
// nothing, dir is removed. An error means that the next task gets a new copy of the job's files.
func (s *Slot) Release(dir string, project *stage.Project, stragglers bool) error {
	if d := &s.spare; d.tree != nil && d.at == dir {
		if s.Recycle(dir, stragglers) {
			return nil
		}
		if d.tree != nil && d.isInPlace() {
			if err := d.leaveChanges(); err == nil || d.tree == nil {
				return err
			}
		}
		d.forget()
	}
	project.Strip(dir)
	s.Recycle(dir, stragglers)
	return nil
}

// Abandon leaves the directory to a task that keeps running without this process.
func (s *Slot) Abandon() { s.spare.forget() }

// maxRaces limits the retries after a race with another slot. Two in a row are rare, but a misbehaving
// file system must not hang the slot.
const maxRaces = 1000

// mkdirAll is os.MkdirAll with retries: other slots remove empty directories, so a parent may vanish before
// its child is created.
func mkdirAll(path string) (err error) {
	for range maxRaces {
		err = os.MkdirAll(path, 0o755)
		if !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, fs.ErrExist) {
			return err
		}
	}
	return err
}
