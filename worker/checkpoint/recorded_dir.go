// SPDX-License-Identifier: Apache-2.0

package checkpoint

import (
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/volley-batch/volley/worker/internal/folderlog"
)

// recordedDir is one look of a WriteCounter at its directory, as a folderlog.Directory.
type recordedDir struct {
	counter *WriteCounter
	// Of the last listing. root is nil before the first.
	root   *os.Root
	files  []*file
	byPath map[string]*file
}

func (d *recordedDir) close() {
	if d.root != nil {
		_ = d.root.Close() // nothing was written through it
	}
}

// listAll opens the directory anew, since the ranks may have replaced it. It also returns what checkpoints exclude.
func (d *recordedDir) listAll() (_ []*file, err error) {
	d.close()
	d.root, err = (&scanner{workDir: d.counter.attempt.WorkDir}).openRoot(d.counter.dir)
	if err != nil {
		return nil, err
	}
	return listTree(d.root)
}

func (d *recordedDir) ListFolders() (map[string]folderlog.FolderID, error) {
	files, err := d.listAll()
	if err != nil {
		return nil, err
	}
	top, err := d.root.Lstat(".")
	if err != nil {
		return nil, err
	}
	folders := map[string]folderlog.FolderID{".": {Inode: stampOf(top).inode, Born: birthTime(d.counter.dir)}}
	for _, f := range files {
		if f.mode.IsDir() {
			folders[f.path] = folderlog.FolderID{Inode: f.stamp.inode, Born: birthTime(filepath.Join(d.counter.dir, f.path))}
		}
	}
	d.files = d.counter.attempt.Excluded.removeFrom(files)
	return folders, nil
}

func (d *recordedDir) ListedEntries(wasClosed func(name string) bool) []folderlog.Entry {
	w := d.counter
	isNew := w.countVersions(d.root, d.files, wasClosed)
	d.byPath = make(map[string]*file, len(d.files))
	entries := make([]folderlog.Entry, len(d.files))
	for i, f := range d.files {
		d.byPath[f.path] = f
		p := w.counts.Paths[f.path]
		_, isOpen := w.open[f.path]
		isUnchanged := f.mode.IsDir() || w.isRestoredFile(f)
		entries[i] = folderlog.Entry{
			Path: f.path, Mode: f.mode, IsOpen: isOpen, IsNew: isNew[f.path], IsAppended: p.IsAppended,
			IsIncidental: p.IsLog || f.isLog || isUnchanged,
			IsRestored:   p.Restored && p.Count == 0 && isUnchanged,
		}
		if !f.mode.IsDir() {
			entries[i].Size = f.stamp.size
			entries[i].Modified = f.stamp.modified
		}
	}
	return entries
}

func (d *recordedDir) OpenFolder(name string) (*os.File, error) {
	w := d.counter
	top := w.attempt.WorkDir
	if top == "" {
		top = filepath.Dir(w.dir)
	}
	below, err := filepath.Rel(top, filepath.Join(w.dir, name))
	if err != nil {
		return nil, err
	}
	root, err := os.OpenRoot(top)
	if err != nil {
		return nil, err
	}
	defer root.Close() //nolint:errcheck // nothing was written through it
	return root.OpenFile(below, os.O_RDONLY|syscall.O_DIRECTORY, 0)
}

func (d *recordedDir) NoteUnseenWrite(name string) {
	paths := d.counter.counts.Paths
	if paths[name] == nil {
		paths[name] = &pathWrites{}
	}
	paths[name].Count++
}

func (*recordedDir) MayBeOfSave(name string) bool { return !isByproduct(name) }

func (d *recordedDir) ReadEntry(name string) []byte {
	f := d.byPath[name]
	if f.mode&fs.ModeSymlink != 0 {
		return []byte(f.target)
	}
	in := folderCache{root: d.root}
	defer in.close()
	content := make([]byte, f.stamp.size)
	if err := in.readAt(f, 0, content); err != nil {
		return nil
	}
	return content
}
