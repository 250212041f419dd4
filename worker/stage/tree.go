// SPDX-License-Identifier: Apache-2.0

package stage

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

// pycacheName is where Python keeps the modules that it has compiled, beside their
// source. They stay for the next task, and are no result of this one.
const pycacheName = "__pycache__"

// Tree is a project in the working directory of a slot, which goes from task to task.
// What each has made or changed is taken out of it in between. It belongs to one
// goroutine, and to one task at a time.
type Tree struct {
	p  *Project
	at *dirOpener
	// Of the directory itself: its user, and its mode since it is that user's.
	owner  uint32
	mode   fs.FileMode
	stamps []stamp // by entry

	watch *watch // nil: all of it is looked at after each task
	// touched are the paths that may have changed since they were looked at; true:
	// something had the file open for writing.
	touched map[string]bool
	// missed: more has happened than the watch knows.
	missed bool
}

// stamp tells whether a file is as it was put there. Its modification time was set into the past, so
// any write changes it.
type stamp struct {
	inode, links uint64
	size         int64
	mode         fs.FileMode
	modified     time.Time
	changed      int64 // see changeTime
	owner        uint32
}

func stampOf(info fs.FileInfo) stamp {
	s := stamp{size: info.Size(), mode: info.Mode(), modified: info.ModTime(), changed: changeTime(info)}
	if st, ok := info.Sys().(*syscall.Stat_t); ok {
		s.inode, s.links, s.owner = st.Ino, uint64(st.Nlink), st.Uid //nolint:unconvert // 32 bits on arm64
	}
	return s
}

// PutTree is Put for a directory that several tasks will use, one after the other.
func (p *Project) PutTree(dir string, w *Watcher) (_ *Tree, err error) {
	markTree(dir, 0)
	if err := p.Put(dir); err != nil {
		markTree(dir, p.made.Unix()) // it may get another use
		return nil, err
	}
	at, err := newDirOpener(dir)
	if err != nil {
		return nil, err
	}
	t := &Tree{p: p, at: at, stamps: make([]stamp, len(p.entries)), touched: make(map[string]bool)}
	defer func() {
		if err != nil {
			t.Close()
		}
	}()
	info, err := at.top.Stat(".")
	if err != nil {
		return nil, err
	}
	t.owner, t.mode = stampOf(info).owner, info.Mode()
	markTree(dir, p.made.Unix())
	// Who looks at a file before the kernel does could miss a change.
	t.watch = w.watch(t, dir)
	for i := range p.entries {
		if err := t.restamp(i); err != nil {
			return nil, fmt.Errorf("put %q in place: %w", p.entries[i].path, withoutPath(err))
		}
	}
	return t, nil
}

func (t *Tree) restamp(i int) error {
	info, err := t.lstat(t.p.entries[i].path)
	if err == nil {
		t.stamps[i] = stampOf(info)
	}
	return err
}

func (t *Tree) lstat(path string) (fs.FileInfo, error) {
	root, name, err := t.at.dirOf(path)
	if err != nil {
		return nil, err
	}
	return root.Lstat(name)
}

// IsOf reports whether it is a tree of the project.
func (t *Tree) IsOf(p *Project) bool { return t != nil && t.p == p }

// Close forgets the tree, whose files stay.
func (t *Tree) Close() {
	t.watch.close()
	t.at.close()
}

// Strip removes from the tree what is as it was put there. The tree is of no use then.
func (t *Tree) Strip() { t.p.strip(t.at) }

// It is less work to make a tree anew.
var (
	errDirectories = errors.New("the directories of the project have changed")
	errMissed      = errors.New("the system has dropped events")
)

// changes are what a task has done to a tree.
type changes struct {
	left   []string // what it has made or changed
	repair []int    // entries that are not as they were
}

// Unchanged reports whether the next task could have the tree as it is. For most tasks
// that is one question to the kernel.
func (t *Tree) Unchanged() bool {
	if !t.mayHaveChanged() {
		return true
	}
	c, err := t.findChanges()
	return err == nil && len(c.left) == 0 && len(c.repair) == 0
}

// ChangedPaths lists what the task has made or changed.
func (t *Tree) ChangedPaths() ([]string, error) {
	t.mayHaveChanged()
	c, err := t.findChanges()
	return c.left, err
}

// mayHaveChanged reports whether anything may have changed since the last look.
func (t *Tree) mayHaveChanged() bool {
	if t.watch == nil {
		return true
	}
	t.watch.drain()
	return t.missed || len(t.touched) > 0
}

// findChanges compares what may have changed with what the worker has put there.
func (t *Tree) findChanges() (c changes, err error) {
	if err := t.checkTop(); err != nil {
		return c, err
	}
	if t.missed {
		return c, errMissed
	}
	if t.watch == nil {
		if err := t.touchAll(); err != nil {
			return c, err
		}
	}
	t.at.closeSub() // the directory of that name may be another one now
	for path, written := range t.touched {
		i, ours := t.p.index[path]
		info, err := t.lstat(path)
		gone := errors.Is(err, fs.ErrNotExist)
		switch {
		case err != nil && !gone:
			return c, err
		case ours && t.p.entries[i].kind == directory:
			if gone || !t.isDirUnchanged(i, info) {
				return c, errDirectories
			}
		case strings.Contains("/"+path+"/", "/"+pycacheName+"/"):
			// Python looks at the time of the source.
		case !ours && !gone:
			c.left = append(c.left, path)
			continue
		case ours && gone:
			c.repair = append(c.repair, i)
			continue
		case ours:
			same := t.isFileUnchanged(i, info, written)
			if same && t.isUnshared(i, info) {
				break
			}
			c.repair = append(c.repair, i)
			if !same {
				c.left = append(c.left, path)
			}
			continue
		}
		delete(t.touched, path)
	}
	return c, nil
}

// checkTop looks at the working directory itself. A sandbox gives all of it to a user
// before the first task, which is no change.
func (t *Tree) checkTop() error {
	info, err := t.at.top.Stat(".")
	if err != nil {
		return err
	}
	if owner := stampOf(info).owner; owner != t.owner {
		t.owner, t.mode = owner, info.Mode()
		t.at.owner = ownerOf(info)
	}
	if info.Mode() != t.mode {
		err = t.at.top.Chmod(".", t.mode.Perm())
	}
	delete(t.touched, ".")
	return err
}

// touchAll has everything looked at, where no events say what has changed.
func (t *Tree) touchAll() error {
	dirs := []string{"."}
	for i := range t.p.entries {
		e := &t.p.entries[i]
		if _, ok := t.touched[e.path]; !ok {
			t.touched[e.path] = false
		}
		if e.kind == directory {
			dirs = append(dirs, e.path)
		}
	}
	for _, dir := range dirs {
		f, err := t.at.top.Open(dir)
		if errors.Is(err, fs.ErrNotExist) {
			continue // that is seen soon
		}
		if err != nil {
			return err
		}
		names, err := f.Readdirnames(-1)
		_ = f.Close() // only read
		if err != nil {
			return err
		}
		for _, name := range names {
			if path := filepath.Join(dir, name); !t.touched[path] {
				t.touched[path] = false
			}
		}
	}
	return nil
}

func (t *Tree) isDirUnchanged(i int, info fs.FileInfo) bool {
	was, is := t.stamps[i], stampOf(info)
	return was.inode == is.inode && was.mode == is.mode
}

// isFileUnchanged reports whether a file is as it was put there.
func (t *Tree) isFileUnchanged(i int, info fs.FileInfo, written bool) bool {
	was, is := t.stamps[i], stampOf(info)
	if was.inode != is.inode || was.mode != is.mode || was.size != is.size {
		return false
	}
	if !written && was.modified.Equal(is.modified) && (t.watch != nil || was.changed == is.changed) {
		return true
	}
	// It may have been opened for writing only. Writes to mapped memory do not change the time everywhere.
	e := &t.p.entries[i]
	if e.kind != copied {
		return true // the links of a project cannot be written to, only replaced
	}
	root, name, err := t.at.dirOf(e.path)
	if err != nil || !sameContent(root, name, e.in.GetDigest()) {
		return false
	}
	return (was.modified.Equal(is.modified) || root.Chtimes(name, e.modified, e.modified) == nil) && t.restamp(i) == nil
}

// forgetInode notes that a file or directory of the project is gone. Another one may have its name,
// and its inode number.
func (t *Tree) forgetInode(path string) {
	if i, ok := t.p.index[path]; ok {
		t.stamps[i].inode = 0
	}
}

// isUnshared reports whether a file has no additional hard link and belongs to the task's user. A
// later write through another link would change the tree.
func (t *Tree) isUnshared(i int, info fs.FileInfo) bool {
	is := stampOf(info)
	return is.links == t.stamps[i].links && is.owner == t.owner
}

// Restore makes the tree in dir as it was, and moves what the task has made or changed to
// the directory `to`, which it makes if there is something, at the same relative places. After an error the tree
// is of no use; what the task has left is in one of the two.
func (t *Tree) Restore(dir, to string) error {
	t.mayHaveChanged()
	c, err := t.findChanges()
	if err != nil {
		return err
	}
	if len(c.left) > 0 {
		if err := t.moveOut(to, c.left); err != nil {
			return err
		}
	}
	for _, i := range c.repair {
		e := &t.p.entries[i]
		root, name, err := t.at.dirOf(e.path)
		if err != nil {
			return err
		}
		if err := root.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if strings.HasSuffix(name, ".py") {
			// Python tells a module by its size and time, and what the task had there may have had the same.
			if err := root.RemoveAll(pycacheName); err != nil {
				return err
			}
		}
		if err := t.p.putEntry(t.at, e); err != nil {
			return fmt.Errorf("put %q in place: %w", e.path, withoutPath(err))
		}
		if !t.watch.add(dir, i) {
			return errors.New("files of the project cannot be watched any more")
		}
		if err := t.restamp(i); err != nil {
			return err
		}
	}
	// What was noted meanwhile is our own doing.
	t.mayHaveChanged()
	clear(t.touched)
	return nil
}

// moveOut moves files and directories out of the tree, to the same relative paths below `to`.
func (t *Tree) moveOut(to string, paths []string) error {
	if err := t.makeLike(to); err != nil {
		return err
	}
	there, err := newDirOpener(to)
	if err != nil {
		return err
	}
	defer there.close()
	for _, path := range paths {
		if err := t.makeParents(there, filepath.Dir(path)); err != nil {
			return err
		}
		from, name, err := t.at.dirOf(path)
		if err != nil {
			return err
		}
		dest, _, err := there.dirOf(path)
		if err != nil {
			return err
		}
		if err := moveEntry(from, dest, name); err != nil {
			return fmt.Errorf("move %q out of the project: %w", path, err)
		}
	}
	return nil
}

// makeLike makes a directory with the owner and mode of the tree's.
func (t *Tree) makeLike(path string) error {
	err := os.Mkdir(path, 0o700)
	if err == nil && t.at.owner != nil {
		err = os.Lchown(path, int(t.at.owner.Uid), int(t.at.owner.Gid))
	}
	if err == nil {
		err = os.Chmod(path, t.mode.Perm())
	}
	return err
}

func (t *Tree) makeParents(there *dirOpener, dir string) error {
	if dir == "." {
		return nil
	}
	if _, err := there.top.Lstat(dir); err == nil {
		return nil
	}
	if err := t.makeParents(there, filepath.Dir(dir)); err != nil {
		return err
	}
	err := there.top.Mkdir(dir, 0o755)
	if err == nil && there.owner != nil {
		err = there.top.Lchown(dir, int(there.owner.Uid), int(there.owner.Gid))
	}
	return err
}
