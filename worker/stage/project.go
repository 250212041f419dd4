// SPDX-License-Identifier: Apache-2.0

package stage

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// maxCopyBytes is the size above which a file is linked read-only instead of copied for each slot. By
	// default clients send no larger files.
	maxCopyBytes = 64 << 20
)

// Project is what a task finds in its working directory: the inputs of its job,
// at their relative places. It is immutable.
type Project struct {
	entries   []entry // a directory before its contents
	index     map[string]int
	createdAt time.Time // when it was laid out, in whole seconds
}

type entryKind uint8

const (
	copied    entryKind = iota // a private copy of the file source
	linked                     // a symbolic link to source
	directory                  // its contents are entries of their own
)

type entry struct {
	path     string // relative, clean
	kind     entryKind
	source   string
	mode     fs.FileMode
	modified time.Time
	input    *volleyv1.Input // nil: an implied parent directory
}

// NewProject lays out the inputs, whose content Fetch has put at the paths in files. It leaves out
// excludeDir and its contents, unless that is empty.
func NewProject(inputs []*volleyv1.Input, files []string, excludeDir string) (*Project, error) {
	p := &Project{createdAt: time.Now().Truncate(time.Second)}
	known := make(map[string]*entry, len(inputs))
	external := map[string]bool{} // directories that are read in place, with their contents
	newest := int64(0)
	for _, in := range inputs {
		newest = max(newest, in.GetModifiedMs())
		if in.GetExternal() != "" && in.GetDirectory() {
			external[filepath.Clean(filepath.FromSlash(in.GetPath()))] = true
		}
	}
	for i, in := range inputs {
		e := entry{path: filepath.Clean(filepath.FromSlash(in.GetPath())), source: files[i], mode: fs.FileMode(in.GetMode()) & fs.ModePerm, input: in}
		if excludeDir != "" && (e.path == excludeDir || strings.HasPrefix(e.path, excludeDir+"/")) {
			continue
		}
		if len(external) > 0 && isBelowAny(e.path, external) {
			continue
		}
		switch {
		case in.GetLink() != "", in.GetExternal() != "", in.GetArchive(), in.GetSize() > maxCopyBytes:
			e.kind = linked
		case in.GetDirectory():
			e.kind, e.mode = directory, cmp.Or(e.mode, 0o755)
		default:
			e.mode = cmp.Or(e.mode, 0o644)
		}
		e.modified = fileTime(in.GetModifiedMs(), newest, p.createdAt)
		if known[e.path] != nil {
			return nil, fmt.Errorf("input %q is there twice", in.GetPath())
		}
		known[e.path] = &e
		p.entries = append(p.entries, e)
	}
	for _, e := range p.entries { // the appended entries need no visit: the inner loop adds their parents
		for dir := filepath.Dir(e.path); dir != "."; dir = filepath.Dir(dir) {
			if above := known[dir]; above == nil {
				known[dir] = &entry{path: dir, kind: directory, mode: 0o755}
				p.entries = append(p.entries, *known[dir])
			} else if above.kind != directory {
				return nil, fmt.Errorf("input %q lies in %q, which is no directory of the project", e.path, dir)
			}
		}
	}
	slices.SortFunc(p.entries, func(a, b entry) int { return strings.Compare(a.path, b.path) })
	p.index = make(map[string]int, len(p.entries))
	for i := range p.entries {
		p.index[p.entries[i].path] = i
	}
	return p, nil
}

// With returns a project that also has these inputs, in place of those at the same paths. p may be nil.
func (p *Project) With(inputs []*volleyv1.Input, files []string) (*Project, error) {
	added, err := NewProject(inputs, files, "")
	if err != nil || p == nil {
		return added, err
	}
	inputs, files = slices.Clip(inputs), slices.Clip(files)
	for _, e := range p.entries {
		if e.input != nil && !added.Has(e.path) {
			inputs, files = append(inputs, e.input), append(files, e.source)
		}
	}
	return NewProject(inputs, files, "")
}

// isBelowAny says whether a path is below one of the directories.
func isBelowAny(path string, dirs map[string]bool) bool {
	for dir := filepath.Dir(path); dir != "."; dir = filepath.Dir(dir) {
		if dirs[dir] {
			return true
		}
	}
	return false
}

// Has reports whether there is something at the path.
func (p *Project) Has(path string) bool {
	if p == nil {
		return false
	}
	_, ok := p.index[path]
	return ok
}

// InputAt returns the input at a path, or nil.
func (p *Project) InputAt(path string) *volleyv1.Input {
	if !p.Has(path) {
		return nil
	}
	return p.entries[p.index[path]].input
}

// Empty reports whether there is nothing to put in place.
func (p *Project) Empty() bool { return p == nil || len(p.entries) == 0 }

// Put creates the project in the empty directory dir. After an error the caller should remove the partial
// tree.
func (p *Project) Put(dir string) error {
	at, err := newDirOpener(dir)
	if err != nil {
		return err
	}
	defer at.close()
	for i := range p.entries {
		if err := p.entries[i].put(at); err != nil {
			return fmt.Errorf("put %q in place: %w", p.entries[i].path, withoutPath(err))
		}
	}
	// Set the modes of directories last, since they may be read-only.
	for i := len(p.entries) - 1; i >= 0; i-- {
		if e := &p.entries[i]; e.kind == directory {
			if err := at.top.Chmod(e.path, e.mode); err != nil {
				return fmt.Errorf("put %q in place: %w", e.path, withoutPath(err))
			}
		}
	}
	return nil
}

// withoutPath strips from an error the path on this node, which would mean nothing to the user.
func withoutPath(err error) error {
	if pe, ok := errors.AsType[*fs.PathError](err); ok {
		return pe.Err
	}
	if le, ok := errors.AsType[*os.LinkError](err); ok {
		return le.Err
	}
	return err
}

// put creates the entry in a working directory.
func (e *entry) put(at *dirOpener) error {
	root, name, err := at.dirOf(e.path)
	if err != nil {
		return err
	}
	switch e.kind {
	case directory:
		err = root.Mkdir(name, 0o700)
	case linked:
		if err = root.Symlink(e.source, name); err == nil {
			err = setLinkTime(root, name, e.modified)
		}
	default:
		err = copyFile(root, name, e)
	}
	if err == nil && at.owner != nil {
		err = root.Lchown(name, int(at.owner.Uid), int(at.owner.Gid))
	}
	return err
}

func copyFile(root *os.Root, name string, e *entry) error {
	src, err := os.Open(e.source)
	if err != nil {
		return err
	}
	defer src.Close() // only read
	dst, err := root.OpenFile(name, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	if !cloneFile(dst, src) {
		_, err = io.Copy(dst, src)
	}
	if err == nil {
		err = dst.Chmod(e.mode)
	}
	if err = errors.Join(err, closeWrittenFile(root, name, dst, e.mode)); err != nil {
		return err
	}
	return root.Chtimes(name, e.modified, e.modified)
}

// Strip removes the project's unchanged files from dir, and leaves what a task has created or changed. It
// follows no link out of dir.
func (p *Project) Strip(dir string) {
	if p.Empty() {
		return
	}
	at, err := newDirOpener(dir)
	if err != nil {
		return // the task has removed it
	}
	defer at.close()
	p.strip(at)
}

func (p *Project) strip(at *dirOpener) {
	defer unmarkTree(at.top)
	_ = at.top.RemoveAll(pycacheName) // leftovers are harmless
	for i := len(p.entries) - 1; i >= 0; i-- {
		e := &p.entries[i]
		root, name, err := at.dirOf(e.path)
		if err != nil || !e.isUnchanged(root, name) {
			continue
		}
		if e.kind == directory {
			_ = root.RemoveAll(filepath.Join(name, pycacheName)) // as above
		}
		if err := root.Remove(name); err != nil && errors.Is(err, fs.ErrPermission) {
			// The parent is read-only, like the user's original.
			_ = root.Chmod(".", 0o700)
			_ = root.Remove(name) // leftovers are harmless
		}
	}
}

func (e *entry) isUnchanged(root *os.Root, name string) bool {
	info, err := root.Lstat(name)
	if err != nil {
		return false
	}
	switch e.kind {
	case directory:
		return info.IsDir() // removed only if it is empty
	case linked:
		to, err := root.Readlink(name)
		return err == nil && to == e.source
	}
	if info.Mode() != e.mode || info.Size() != e.input.GetSize() {
		return false
	}
	return info.ModTime().Equal(e.modified) || sameContent(root, name, e.input.GetDigest()) // files of an earlier worker process have another time
}

func sameContent(root *os.Root, name string, digest []byte) bool {
	f, err := root.Open(name)
	if err != nil {
		return false
	}
	defer f.Close() // only read
	sum := sha256.New()
	_, err = io.Copy(sum, f)
	return err == nil && bytes.Equal(sum.Sum(nil), digest)
}

// PutTree is Put for a directory that several tasks will use, one after the other.
func (p *Project) PutTree(dir string, w *Watcher) (_ *Tree, err error) {
	markTree(dir, 0)
	if err := p.Put(dir); err != nil {
		markTree(dir, p.createdAt.Unix()) // the directory may be reused
		return nil, err
	}
	at, err := newDirOpener(dir)
	if err != nil {
		return nil, err
	}
	t := &Tree{project: p, dirs: at, stamps: make([]stamp, len(p.entries)), touched: make(map[string]bool)}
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
	markTree(dir, p.createdAt.Unix())
	// Watch before taking the stamps, or a change in between would be missed.
	t.watch = w.watch(t, dir)
	for i := range p.entries {
		if err := t.updateStamp(i); err != nil {
			return nil, fmt.Errorf("put %q in place: %w", p.entries[i].path, withoutPath(err))
		}
	}
	return t, nil
}
