// SPDX-License-Identifier: Apache-2.0

package stage

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/volley-batch/volley/internal/data/litter"
	"github.com/volley-batch/volley/internal/sys/netfs"
)

// pycacheName is where Python keeps the modules that it has compiled, beside their
// source. They stay for the next task, and are no result of this one.
const pycacheName = "__pycache__"

// Tree is a copy of a project that the tasks of one slot reuse. Between two tasks, what the first has
// created or changed is moved out, and between two jobs it is updated. It belongs to one goroutine, and to one task at
// a time.
type Tree struct {
	project *Project
	dirs    *dirOpener
	// owner and mode are those of the top directory; mode is as of the last change of owner.
	owner  uint32
	mode   fs.FileMode
	stamps []stamp // by entry

	watch *watch // nil: every entry is checked after each task
	// touched are the paths that may have changed since they were last checked. The value is true if the
	// file was opened for writing.
	touched map[string]bool
	// isOnNetwork: a task may change the tree from another machine, as by ssh or srun, and no watch sees that. So after
	// each task it needsScan.
	isOnNetwork, needsScan bool
	// missedEvents is set if the kernel has dropped events.
	missedEvents bool
	// compiled are the __pycache__ directories that tasks have made or changed.
	compiled map[string]bool
	// ownChanges counts the calls of changeEntry.
	ownChanges int
}

// stamp tells whether a file is as it was put there. Its modification time was set into the past, so
// any write changes it.
type stamp struct {
	inode, links      uint64
	size              int64
	modified, changed int64 // Unix nanoseconds; a task cannot set the latter
	mode, owner       uint32
}

//nolint:unconvert // the types differ from system to system
func stampOf(st *unix.Stat_t) stamp {
	return stamp{inode: st.Ino, links: uint64(st.Nlink), size: st.Size, modified: st.Mtim.Nano(), changed: st.Ctim.Nano(), mode: uint32(st.Mode), owner: st.Uid}
}

func uidOf(info fs.FileInfo) uint32 {
	if st, ok := info.Sys().(*syscall.Stat_t); ok {
		return st.Uid
	}
	return 0
}

func (t *Tree) updateStamp(i int) (err error) {
	t.stamps[i], err = t.dirs.stampAt(t.project.entries[i].path)
	return err
}

// follow begins to look for changes to an entry that was just put into the tree, which is in dir now. Without room for
// another watch, the tree goes on without any.
func (t *Tree) follow(dir string, i int) error {
	e := &t.project.entries[i]
	// Watch before taking the stamp, or a change in between would be missed.
	if !t.watch.add(dir, e) {
		t.watch.close()
		t.watch = nil
	}
	return t.updateStamp(i)
}

// IsOf reports whether it is a tree of the project.
func (t *Tree) IsOf(p *Project) bool { return t != nil && t.project == p }

// BeginTask is called before a task gets the tree.
func (t *Tree) BeginTask() { t.needsScan = t.isOnNetwork }

// Close releases the tree's watches and descriptors. Its files stay.
func (t *Tree) Close() {
	t.watch.close()
	t.dirs.close()
}

// Strip removes the project's unchanged files. The tree cannot be reused afterwards.
func (t *Tree) Strip() { t.project.strip(t.dirs) }

// After these errors it is cheaper to create a new tree than to repair this one.
var (
	errDirectoriesChanged = errors.New("the directories of the project have changed")
	errMissedEvents       = errors.New("the kernel has dropped inotify events")
)

// changes are what a task has done to a tree.
type changes struct {
	byTask []string // paths that the task has created or changed
	repair []int    // entries to put back
}

// Unchanged reports whether the next task can use the tree as it is. After most tasks that takes one
// system call.
func (t *Tree) Unchanged() bool {
	if !t.mayHaveChanged() {
		return true
	}
	c, err := t.findChanges()
	return err == nil && len(c.byTask) == 0 && len(c.repair) == 0
}

// ChangedPaths lists what the task has created or changed.
func (t *Tree) ChangedPaths() ([]string, error) {
	t.mayHaveChanged()
	c, err := t.findChanges()
	return c.byTask, err
}

// TouchedPaths lists the files and folders that a task which still runs may have created or changed. None is below another.
func (t *Tree) TouchedPaths() (paths []string) {
	t.mayHaveChanged()
	if t.watch == nil || t.missedEvents {
		return []string{"."}
	}
	for path := range t.touched {
		isCovered := path == "."
		for dir := filepath.Dir(path); dir != "." && !isCovered; dir = filepath.Dir(dir) {
			_, isCovered = t.touched[dir]
		}
		if !isCovered {
			paths = append(paths, path)
		}
	}
	return paths
}

// mayHaveChanged reports whether anything may have changed since the last look.
func (t *Tree) mayHaveChanged() bool {
	if t.watch == nil {
		return true
	}
	t.watch.drain()
	return t.missedEvents || t.needsScan || len(t.touched) > 0
}

// findChanges compares what may have changed with what the worker has put there.
func (t *Tree) findChanges() (c changes, err error) {
	if err := t.checkTop(); err != nil {
		return c, err
	}
	if t.missedEvents {
		return c, errMissedEvents
	}
	if t.watch == nil || t.needsScan {
		if err := t.touchDifferences(); err != nil {
			return c, err
		}
		t.needsScan = false
	}
	t.dirs.closeSub() // the directory of that name may be another one now
	for path, written := range t.touched {
		i, ours := t.project.index[path]
		is, err := t.dirs.stampAt(path)
		gone := errors.Is(err, fs.ErrNotExist)
		switch {
		case err != nil && !gone:
			return c, err
		case ours && t.project.entries[i].kind == directory:
			if gone || !t.isDirUnchanged(i, is) {
				return c, errDirectoriesChanged
			}
		case strings.Contains("/"+path+"/", "/"+pycacheName+"/"):
			// Kept: Python validates it against the time of the source.
			above, _, _ := strings.Cut("/"+path+"/", "/"+pycacheName+"/")
			t.compiled[filepath.Join(".", above, pycacheName)] = true
		case !ours && t.isOnNetwork && litter.IsDeletedOnNFS(filepath.Base(path)):
			// A deleted file, which cannot be moved and vanishes soon after its last close.
		case !ours && !gone:
			c.byTask = append(c.byTask, path)
			continue
		case ours && gone:
			c.repair = append(c.repair, i)
			continue
		case ours:
			same := t.isFileUnchanged(i, is, written)
			if same && t.isUnshared(i, is) {
				break
			}
			c.repair = append(c.repair, i)
			if !same {
				c.byTask = append(c.byTask, path)
			}
			continue
		}
		delete(t.touched, path)
	}
	return c, nil
}

// checkTop checks the working directory itself, and restores its mode. A sandbox changes the owner of the
// whole tree before the first task, which does not count as a change.
func (t *Tree) checkTop() error {
	info, err := t.dirs.top.Stat(".")
	if err != nil {
		return err
	}
	if owner := uidOf(info); owner != t.owner {
		t.owner, t.mode = owner, info.Mode()
		t.dirs.owner = ownerOf(info)
	}
	if info.Mode() != t.mode {
		err = t.dirs.top.Chmod(".", t.mode.Perm())
	}
	delete(t.touched, ".")
	return err
}

// touchDifferences marks the paths as touched that are not as the worker has put them there. It opens each directory once.
func (t *Tree) touchDifferences() error {
	top, err := t.dirs.top.Open(".")
	if err != nil {
		return err
	}
	defer top.Close() // only read
	isSame := make([]bool, len(t.stamps))
	if err := t.compareDir(top, ".", isSame); err != nil {
		return err
	}
	for i, same := range isSame {
		if !same {
			t.touched[t.project.entries[i].path] = true
		}
	}
	return nil
}

// compareDir sets isSame for the unchanged entries below a directory, and marks new names as touched.
func (t *Tree) compareDir(dir *os.File, dirPath string, isSame []bool) error {
	names, err := netfs.ReadNames(dir)
	if err != nil {
		return err
	}
	for _, name := range names {
		path := filepath.Join(dirPath, name)
		i, ours := t.project.index[path]
		if !ours {
			if !t.compiled[path] {
				t.touched[path] = true
			}
			continue
		}
		var st unix.Stat_t
		if unix.Fstatat(int(dir.Fd()), name, &st, unix.AT_SYMLINK_NOFOLLOW) != nil {
			continue // findChanges finds out why
		}
		is := stampOf(&st)
		if t.project.entries[i].kind != directory {
			isSame[i] = is == t.stamps[i] && is.owner == t.owner
			continue
		}
		if !t.isDirUnchanged(i, is) {
			return errDirectoriesChanged
		}
		isSame[i] = true
		if err := t.compareSubdir(dir, path, isSame); err != nil {
			return err
		}
	}
	return nil
}

func (t *Tree) compareSubdir(parent *os.File, path string, isSame []bool) error {
	fd, err := unix.Openat(int(parent.Fd()), filepath.Base(path), unix.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return &fs.PathError{Op: "open", Path: path, Err: err}
	}
	dir := os.NewFile(uintptr(fd), path)
	defer dir.Close() // only read
	return t.compareDir(dir, path, isSame)
}

func (t *Tree) isDirUnchanged(i int, is stamp) bool {
	was := t.stamps[i]
	return was.inode == is.inode && was.mode == is.mode && is.owner == t.owner
}

// isFileUnchanged reports whether a file is as it was put there.
func (t *Tree) isFileUnchanged(i int, is stamp, written bool) bool {
	was := t.stamps[i]
	if was.inode != is.inode || was.mode != is.mode || was.size != is.size {
		return false
	}
	if !written && was.modified == is.modified {
		return true
	}
	// Compare the content: the file may have been opened without a write, and writes to mapped memory do
	// not update the time on all file systems.
	e := &t.project.entries[i]
	if e.kind != copied {
		return true // the links of a project cannot be written to, only replaced
	}
	root, name, err := t.dirs.dirOf(e.path)
	if err != nil || !sameContent(root, name, e.input.GetDigest()) {
		return false
	}
	if was.modified != is.modified && t.dirs.setTime(e.path, e.modified) != nil {
		return false
	}
	err = t.updateStamp(i)
	t.stamps[i].links = was.links // isUnshared must still see a new one
	return err == nil
}

// forgetInode notes that a file or directory of the project is gone. Another one may have its name,
// and its inode number.
func (t *Tree) forgetInode(path string) {
	if i, ok := t.project.index[path]; ok {
		t.stamps[i].inode = 0
	}
}

// isUnshared reports whether a file has no additional hard link and belongs to the task's user. A
// later write through another link would change the tree.
func (t *Tree) isUnshared(i int, is stamp) bool {
	return is.links == t.stamps[i].links && is.owner == t.owner
}

// Restore resets the tree in dir. It moves what the task has created or changed to the same relative
// paths below to, which it creates if needed. After an error the tree cannot be reused, and each of the
// task's files is in one of the two directories.
func (t *Tree) Restore(dir, to string) error {
	t.mayHaveChanged()
	c, err := t.findChanges()
	if err != nil {
		return err
	}
	if len(c.byTask) > 0 {
		if err := t.moveOut(to, c.byTask); err != nil {
			return err
		}
	}
	if len(c.byTask) > 0 && t.watch == nil {
		// Where names ignore case, as on macOS, a file of the project may have left under another spelling.
		if c, err = t.findChanges(); err != nil {
			return err
		}
	}
	for _, i := range c.repair {
		e := &t.project.entries[i]
		root, name, err := t.dirs.dirOf(e.path)
		if err != nil {
			return err
		}
		if err := root.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if strings.HasSuffix(name, ".py") {
			// Python validates a compiled module by the size and time of its source, which the task's
			// version may share.
			if err := root.RemoveAll(pycacheName); err != nil {
				return err
			}
		}
		if err := e.put(t.dirs, t.project.local); err != nil {
			return e.explain(err)
		}
		if err := t.follow(dir, i); err != nil {
			return e.explain(err)
		}
	}
	t.discardOwnEvents()
	return nil
}

// discardOwnEvents is called after the worker has changed a tree that no task uses.
func (t *Tree) discardOwnEvents() {
	t.mayHaveChanged()
	clear(t.touched)
}

// Update turns the unused tree in dir into one of another project, by changing what differs. Compiled modules stay only
// if no content does. After an error the tree cannot be reused.
func (t *Tree) Update(dir string, p *Project) error {
	if !t.Unchanged() {
		return errors.New("the tree has changed since its last task")
	}
	d, err := compareProjects(t.project, p)
	if err != nil {
		return err
	}
	if d.isEmpty() {
		t.project = p
		return nil
	}
	markTree(dir, 0)
	if err := t.removeStale(d); err != nil {
		return err
	}
	stamps := make([]stamp, len(p.entries))
	for i, old := range d.oldIndex {
		if old >= 0 {
			stamps[i] = t.stamps[old]
		}
	}
	t.project = p
	t.stamps = stamps
	if err := t.create(dir, d.fresh); err != nil {
		return err
	}
	if err := t.forEach(d.retimed, t.retime); err != nil {
		return err
	}
	t.discardOwnEvents()
	markTree(dir, p.createdAt.Unix())
	return nil
}

// changesBetweenDrains keeps the events of the worker's own changes well below the kernel's queue of 16,384, which all slots share.
const changesBetweenDrains = 64

// forEach calls changeEntry for entries of the project.
func (t *Tree) forEach(indexes []int, apply func(i int, e *entry) error) error {
	for _, i := range indexes {
		if err := t.changeEntry(i, apply); err != nil {
			return err
		}
	}
	return nil
}

// changeEntry lets apply change an entry of a tree that no task uses.
func (t *Tree) changeEntry(i int, apply func(i int, e *entry) error) error {
	if err := apply(i, &t.project.entries[i]); err != nil {
		return t.project.entries[i].explain(err)
	}
	t.ownChanges++
	if t.ownChanges%changesBetweenDrains == 0 {
		t.discardOwnEvents()
	}
	return nil
}

// removeStale is the part of Update that needs the old project.
func (t *Tree) removeStale(d *difference) error {
	if len(d.stale)+len(d.fresh) == 0 {
		return nil
	}
	// All of them: Python knows a source only by its size and second, and Numba's cache there depends on other files too.
	for path := range t.compiled {
		if t.project.Has(path) {
			return errors.New("compiled modules are among the files of the project")
		}
		if err := t.dirs.top.RemoveAll(path); err != nil {
			return err
		}
	}
	clear(t.compiled)
	t.dirs.closeSub()
	defer t.dirs.closeSub() // another directory may get the name of a removed one
	return t.forEach(d.stale, func(_ int, e *entry) error {
		t.watch.remove(e.path)
		flags := 0
		if e.kind == directory {
			flags = unix.AT_REMOVEDIR
		}
		return t.dirs.callAt(e.path, func(dir int, name string) error { return unix.Unlinkat(dir, name, flags) })
	})
}

// create puts entries of the project into the tree.
func (t *Tree) create(dir string, indexes []int) error {
	var dirs, files []int
	for _, i := range indexes {
		if t.project.entries[i].kind == directory {
			dirs = append(dirs, i)
		} else {
			files = append(files, i)
		}
	}
	if err := t.forEach(dirs, func(_ int, e *entry) error { return e.put(t.dirs, nil) }); err != nil {
		return err
	}
	files, err := t.createPacked(dir, files)
	if err != nil {
		return err
	}
	err = t.forEach(files, func(i int, e *entry) error {
		if err := e.put(t.dirs, t.project.local); err != nil {
			return err
		}
		return t.follow(dir, i)
	})
	if err != nil {
		return err
	}
	// Directories are watched last, or each of their files would be an event.
	slices.Reverse(dirs)
	return t.forEach(dirs, func(i int, e *entry) error {
		if err := e.completeDirMode(t.dirs); err != nil {
			return err
		}
		return t.follow(dir, i)
	})
}

// createPacked creates those of the files that LocalBlobs can read together, and returns the others.
func (t *Tree) createPacked(dir string, files []int) (others []int, _ error) {
	var inBlobs []int
	var digests [][]byte
	for _, i := range files {
		if e := &t.project.entries[i]; e.isInBlobs() && t.project.local != nil {
			inBlobs = append(inBlobs, i)
			digests = append(digests, e.input.GetDigest())
		}
	}
	if len(inBlobs) == 0 {
		return files, nil
	}
	isCreated := make([]bool, len(t.project.entries))
	err := t.project.local.ReadPacked(digests, func(n int, content []byte) error {
		isCreated[inBlobs[n]] = true
		return t.changeEntry(inBlobs[n], func(i int, e *entry) error {
			if err := e.putContent(t.dirs, content); err != nil {
				return err
			}
			return t.follow(dir, i)
		})
	})
	return slices.DeleteFunc(files, func(i int) bool { return isCreated[i] }), err
}

func (t *Tree) retime(i int, e *entry) error {
	if err := t.dirs.setTime(e.path, e.modified); err != nil {
		return err
	}
	return t.updateStamp(i)
}

// moveOut moves files and directories out of the tree, to the same relative paths below `to`.
func (t *Tree) moveOut(to string, paths []string) error {
	if err := t.mkdirLikeTree(to); err != nil {
		return err
	}
	there, err := newDirOpener(to)
	if err != nil {
		return err
	}
	defer there.close()
	for _, path := range paths {
		if err := there.makeParents(filepath.Dir(path)); err != nil {
			return err
		}
		from, name, err := t.dirs.dirOf(path)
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

// mkdirLikeTree makes a directory with the owner and mode of the tree's.
func (t *Tree) mkdirLikeTree(path string) error {
	err := os.Mkdir(path, 0o700)
	if err == nil && t.dirs.owner != nil {
		err = os.Lchown(path, int(t.dirs.owner.Uid), int(t.dirs.owner.Gid))
	}
	if err == nil {
		err = os.Chmod(path, t.mode.Perm())
	}
	return err
}
