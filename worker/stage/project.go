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

	"golang.org/x/sys/unix"

	"github.com/volley-batch/volley/internal/sys/netfs"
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
	createdAt time.Time  // when it was laid out, in whole seconds
	local     LocalBlobs // has the content of the copied entries without a source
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
	content  []byte          // replaces source for a copied entry; see WithEdit
}

func kindOf(in *volleyv1.Input) entryKind {
	switch {
	case in.GetLink() != "", in.GetExternal() != "":
		return linked
	case in.GetArchive(), in.GetSize() > maxCopyBytes:
		return linked
	case in.GetDirectory():
		return directory
	}
	return copied
}

// BytesOfTree returns about how much of the disk a slot's Tree of these inputs takes, if it shares no blocks.
func BytesOfTree(inputs []*volleyv1.Input) (bytes int64) {
	const blockBytes = 4096
	for _, in := range inputs {
		if kindOf(in) == copied {
			bytes += in.GetSize() + blockBytes
		}
	}
	return bytes
}

// NewProject lays out the inputs, whose content Fetch has put at the paths in files. It leaves out
// excludeDir and its contents, unless that is empty.
func NewProject(inputs []*volleyv1.Input, files []string, excludeDir string) (*Project, error) {
	return NewProjectWithBlobs(inputs, files, nil, excludeDir)
}

// NewProjectWithBlobs is NewProject with an empty path for each input that Store.NeedsNoFetch. local has their content.
func NewProjectWithBlobs(inputs []*volleyv1.Input, files []string, local LocalBlobs, excludeDir string) (*Project, error) {
	p := &Project{
		createdAt: time.Now().Truncate(time.Second), local: local,
		entries: make([]entry, 0, len(inputs)+len(inputs)/4), index: make(map[string]int, len(inputs)),
	}
	external := map[string]bool{} // directories that are read in place, with their contents
	for _, in := range inputs {
		if in.GetExternal() != "" && in.GetDirectory() {
			external[filepath.Clean(filepath.FromSlash(in.GetPath()))] = true
		}
	}
	for i, in := range inputs {
		e := entry{path: filepath.Clean(filepath.FromSlash(in.GetPath())), kind: kindOf(in), source: files[i], mode: fs.FileMode(in.GetMode()) & fs.ModePerm, input: in}
		if excludeDir != "" && (e.path == excludeDir || strings.HasPrefix(e.path, excludeDir+"/")) {
			continue
		}
		if len(external) > 0 && isBelowAny(e.path, external) {
			continue
		}
		switch e.kind {
		case directory:
			e.mode = cmp.Or(e.mode, 0o755)
		case copied:
			e.mode = cmp.Or(e.mode, 0o644)
		case linked:
		}
		if p.Has(e.path) {
			return nil, fmt.Errorf("input %q is there twice", in.GetPath())
		}
		p.add(e)
	}
	setFileTimes(p.entries, p.createdAt)
	if err := p.addParents(); err != nil {
		return nil, err
	}
	slices.SortFunc(p.entries, func(a, b entry) int { return strings.Compare(a.path, b.path) })
	for i := range p.entries {
		p.index[p.entries[i].path] = i
	}
	return p, nil
}

func (p *Project) add(e entry) {
	p.index[e.path] = len(p.entries)
	p.entries = append(p.entries, e)
}

// addParents adds the directories that the entries imply.
func (p *Project) addParents() error {
	for i := 0; i < len(p.entries); i++ { // the added ones have parents too
		dir, _ := splitPath(p.entries[i].path)
		above, isKnown := p.index[dir]
		switch {
		case dir == ".":
		case !isKnown:
			p.add(entry{path: dir, kind: directory, mode: 0o755})
		case p.entries[above].kind != directory:
			return fmt.Errorf("input %q lies in %q, which is no directory of the project", p.entries[i].path, dir)
		}
	}
	return nil
}

// With returns a project that also has these fetched inputs, in place of those at the same paths. p may be nil.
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
	return NewProjectWithBlobs(inputs, files, p.local, "")
}

// WithEdit returns a project in which one file has the content that edit makes of the original. With must not follow.
func (p *Project) WithEdit(path string, edit func(original []byte) ([]byte, error)) (*Project, error) {
	if !p.Has(path) || p.entries[p.index[path]].kind != copied {
		return nil, errors.New("the task has no copy of it; the folder of checkpoints gets no inputs")
	}
	edited := *p
	edited.entries = slices.Clone(p.entries)
	e := &edited.entries[p.index[path]]
	var original []byte
	err := e.readContent(p.local, func(content Section) (err error) {
		original, err = io.ReadAll(content.reader())
		return err
	})
	if err != nil {
		return nil, withoutPath(err)
	}
	content, err := edit(original)
	if err != nil {
		return nil, err
	}
	digest := sha256.Sum256(content)
	e.content = append([]byte{}, content...) // never nil
	e.input = &volleyv1.Input{Path: e.input.GetPath(), Digest: digest[:], Size: int64(len(content)), Mode: e.input.GetMode()}
	return &edited, nil
}

// isInBlobs reports whether the content of the entry comes from LocalBlobs.
func (e *entry) isInBlobs() bool { return e.kind == copied && e.source == "" && e.content == nil }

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

// LinkedContent returns the paths in the store to which the project has links. p may be nil.
func (p *Project) LinkedContent() (paths []string) {
	if p == nil {
		return nil
	}
	for i := range p.entries {
		if e := &p.entries[i]; e.kind == linked && hasStoredContent(e.input) {
			paths = append(paths, e.source)
		}
	}
	return paths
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
		if err := p.entries[i].put(at, p.local); err != nil {
			return p.entries[i].explain(err)
		}
	}
	for i := len(p.entries) - 1; i >= 0; i-- {
		if err := p.entries[i].completeDirMode(at); err != nil {
			return p.entries[i].explain(err)
		}
	}
	return nil
}

// explain returns the error for an entry that cannot be created.
func (e *entry) explain(err error) error {
	return fmt.Errorf("put %q in place: %w", e.path, withoutPath(err))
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

// put creates the entry in a working directory. A directory needs completeDirMode when it is filled.
func (e *entry) put(at *dirOpener, local LocalBlobs) (err error) {
	switch e.kind {
	case directory:
		err = at.callAt(e.path, func(dir int, name string) error { return unix.Mkdirat(dir, name, uint32(e.mode|0o700)) })
	case linked:
		err = at.callAt(e.path, func(dir int, name string) error { return unix.Symlinkat(e.source, dir, name) })
	case copied:
		if e.content != nil {
			return e.putContent(at, e.content)
		}
		err = e.readContent(local, func(content Section) error { return at.cloneOrCopy(e.path, e.mode, content, cloneFile) })
	}
	if err != nil {
		return err
	}
	return e.setTimeAndOwner(at)
}

// putContent is put for a copied entry whose content is in memory.
func (e *entry) putContent(at *dirOpener, content []byte) error {
	err := at.createFile(e.path, e.mode, func(f *os.File) error {
		_, err := f.Write(content)
		return err
	})
	if err != nil {
		return err
	}
	return e.setTimeAndOwner(at)
}

func (e *entry) setTimeAndOwner(at *dirOpener) (err error) {
	if e.kind != directory {
		err = at.setTime(e.path, e.modified)
	}
	if err != nil || at.owner == nil {
		return err
	}
	return at.callAt(e.path, func(dir int, name string) error {
		return unix.Fchownat(dir, name, int(at.owner.Uid), int(at.owner.Gid), unix.AT_SYMLINK_NOFOLLOW)
	})
}

func (e *entry) readContent(local LocalBlobs, read func(Section) error) error {
	if e.source == "" && local != nil {
		return local.Read(e.input.GetDigest(), read)
	}
	return readWholeFile(e.source, read)
}

// completeDirMode gives a directory its mode, which may be read-only, or have bits that the umask has taken.
func (e *entry) completeDirMode(at *dirOpener) error {
	if e.kind != directory {
		return nil
	}
	is, err := at.stampAt(e.path)
	if err != nil || is.mode&^unix.S_IFMT == uint32(e.mode) {
		return err
	}
	return at.top.Chmod(e.path, e.mode)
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

// IsUnchanged reports whether a path in a copy of the project is as it was put there. p may be nil.
func (p *Project) IsUnchanged(top *os.Root, path string) bool {
	return p.Has(path) && p.entries[p.index[path]].isUnchanged(top, path)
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
	defer markTree(dir, p.createdAt.Unix()) // also after an error, since the directory may be reused
	at, err := newDirOpener(dir)
	if err != nil {
		return nil, err
	}
	t := &Tree{project: p, dirs: at, stamps: make([]stamp, len(p.entries)), touched: make(map[string]bool), compiled: make(map[string]bool)}
	defer func() {
		if err != nil {
			t.Close()
		}
	}()
	info, err := at.top.Stat(".")
	if err != nil {
		return nil, err
	}
	t.owner = uidOf(info)
	t.mode = info.Mode()
	t.isOnNetwork = netfs.Holds(dir)
	t.watch = w.watch(t, dir)
	all := make([]int, len(p.entries))
	for i := range all {
		all[i] = i
	}
	if err := t.create(dir, all); err != nil {
		return nil, err
	}
	t.discardOwnEvents()
	return t, nil
}
