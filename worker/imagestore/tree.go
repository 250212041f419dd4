// SPDX-License-Identifier: Apache-2.0

package imagestore

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"strings"
	"syscall"
	"time"
)

// Whiteouts, by OCI image-spec 1.1, layer.md.
const (
	whiteoutPrefix = ".wh."
	opaqueWhiteout = ".wh..wh..opq"
)

const (
	// maxSymlinks and maxPathBytes are those of Linux for one path (path_resolution(7)).
	maxSymlinks  = 40
	maxPathBytes = 4096
	// blockBytes is what files are rounded up to, and what a directory or link is taken to need.
	blockBytes = 4096
)

type kind uint8

const (
	directory kind = iota
	regular
	symlink
	// dropped is a device or a pipe. It is not on the disk, but hard links may name it.
	dropped
)

// node is a name in the image.
type node struct {
	kind kind
	// layer is the last one that has written this name, or anything below it.
	layer int
	// target is that of a symbolic link.
	target string
	// blocks is the space of a regular file in bytes. Its hard links share the pointer.
	blocks *int64
	// dir is set for a directory.
	dir *dirNode
}

type dirNode struct {
	// path is relative to the top, without symbolic links.
	path     string
	children map[string]*node
	// mode and modified are applied when all layers are.
	mode     fs.FileMode
	modified time.Time
}

// tree applies layers to a directory. It keeps all names in memory and follows
// symbolic links there, as a process with that directory as its root would, so
// the kernel never follows one. os.Root, which refuses absolute links, is the second guard.
type tree struct {
	root  *os.Root
	top   *node
	layer int
	// reserve is asked before that many bytes are written.
	reserve func(int64) error
	buffer  []byte

	// opened is the directory of the last entry, where the next one usually is too.
	opened     *dirNode
	openedRoot *os.Root
}

func newTree(dir string, reserve func(int64) error) (*tree, error) {
	if err := os.Mkdir(dir, 0o700); err != nil {
		return nil, err
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, err
	}
	return &tree{root: root, top: newDirectory("."), reserve: reserve, buffer: make([]byte, 256<<10)}, nil
}

// newDirectory has the mode and time of a directory that no entry describes.
func newDirectory(path string) *node {
	return &node{dir: &dirNode{path: path, children: map[string]*node{}, mode: 0o755, modified: time.Unix(0, 0)}}
}

func (t *tree) close() {
	t.closeOpened()
	_ = t.root.Close() // a directory
}

func (t *tree) closeOpened() {
	if t.opened != nil {
		_ = t.openedRoot.Close() // a directory
		t.opened, t.openedRoot = nil, nil
	}
}

// open returns a directory, which is valid until the next call.
func (t *tree) open(d *dirNode) (*os.Root, error) {
	if t.opened != d {
		t.closeOpened()
		root, err := t.root.OpenRoot(d.path)
		if err != nil {
			return nil, err
		}
		t.opened, t.openedRoot = d, root
	}
	return t.openedRoot, nil
}

// applyLayer reads a plain tar archive up to its end marker, and no further.
func (t *tree) applyLayer(ctx context.Context, r io.Reader) error {
	t.layer++
	archive := tar.NewReader(r)
	for ctx.Err() == nil {
		h, err := archive.Next()
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case errors.Is(err, tar.ErrHeader):
			return errors.New("it is no tar archive, plain, gzip or zstd")
		case err != nil:
			return err
		}
		if err := t.apply(ctx, h, archive); err != nil {
			return fmt.Errorf("%.200q: %w", h.Name, err)
		}
	}
	return context.Cause(ctx)
}

// splitName returns the directory and the last part of a name in an archive, where .. ends at the top.
func splitName(name string) (dir, base string) { return path.Split(path.Join("/", name)) }

func (t *tree) apply(ctx context.Context, h *tar.Header, content io.Reader) error {
	dir, base := splitName(h.Name)
	switch {
	case h.Typeflag == tar.TypeXGlobalHeader || base == "" || strings.Contains(dir, "/"+whiteoutPrefix):
		// The top keeps its mode, so that every user can enter it.
		return nil
	case strings.HasPrefix(base, whiteoutPrefix):
		return t.whiteout(dir, base)
	}
	parent, err := t.resolve(dir, true)
	if err != nil {
		return err
	}
	modified := h.ModTime.Truncate(time.Second)
	if h.Typeflag == tar.TypeLink {
		return t.link(parent, base, h.Linkname)
	}
	n := parent.children[base]
	if n != nil && (n.kind != directory || h.Typeflag != tar.TypeDir) {
		// Never written in place: the old file may have other names.
		if err := t.remove(parent, base); err != nil {
			return err
		}
		n = nil
	}
	switch h.Typeflag {
	case tar.TypeDir:
		if n == nil {
			if n, err = t.mkdir(parent, base); err != nil {
				return err
			}
		}
		n.dir.mode, n.dir.modified = directoryMode(n.dir.path, h), modified
	case tar.TypeReg, tar.TypeCont, tar.TypeGNUSparse:
		n, err = t.writeFile(ctx, parent, base, h, content)
	case tar.TypeSymlink:
		n, err = t.symlink(parent, base, h.Linkname)
	case tar.TypeChar, tar.TypeBlock, tar.TypeFifo:
		n = &node{kind: dropped}
	default:
		err = fmt.Errorf("unknown type %q", h.Typeflag)
	}
	if err != nil {
		return err
	}
	n.layer, parent.children[base] = t.layer, n
	return nil
}

// directoryMode keeps a private directory private, as PostgreSQL and GnuPG demand. Its owner can use it, as root could.
func directoryMode(path string, h *tar.Header) fs.FileMode {
	mode := h.FileInfo().Mode()&(fs.ModePerm|fs.ModeSticky) | 0o700
	if path == "root" {
		// Many images have programs there, which tasks must reach also where they do not own the files.
		mode |= 0o055
	}
	return mode
}

// resolve returns the directory with a name. With create, it makes what is
// missing and counts the directory to the present layer.
func (t *tree) resolve(name string, create bool) (*dirNode, error) {
	stack, links := []*node{t.top}, 0
	for name != "" {
		var part string
		part, name, _ = strings.Cut(name, "/")
		parent := stack[len(stack)-1].dir
		n := parent.children[part]
		switch {
		case part == "" || part == ".":
		case part == "..":
			stack = stack[:max(1, len(stack)-1)]
		case n == nil && !create:
			return nil, fs.ErrNotExist
		case n == nil:
			n, err := t.mkdir(parent, part)
			if err != nil {
				return nil, err
			}
			stack = append(stack, n)
		case n.kind == directory:
			stack = append(stack, n)
		case n.kind != symlink:
			return nil, fmt.Errorf("%q is %w", path.Join("/", parent.path, part), syscall.ENOTDIR)
		case links == maxSymlinks:
			return nil, syscall.ELOOP
		default:
			if links, name = links+1, n.target+"/"+name; path.IsAbs(n.target) {
				stack = stack[:1]
			}
		}
	}
	if create {
		for _, n := range stack {
			n.layer = t.layer
		}
	}
	return stack[len(stack)-1].dir, nil
}

// prepare returns the directory in which a new name with that many bytes can be made.
func (t *tree) prepare(parent *dirNode, base string, size int64) (*os.Root, error) {
	if len(parent.path)+len(base) >= maxPathBytes {
		return nil, syscall.ENAMETOOLONG
	}
	if err := t.reserve(size); err != nil {
		return nil, err
	}
	return t.open(parent)
}

func (t *tree) mkdir(parent *dirNode, base string) (*node, error) {
	at, err := t.prepare(parent, base, blockBytes)
	if err != nil {
		return nil, err
	}
	n := newDirectory(path.Join(parent.path, base))
	n.layer, parent.children[base] = t.layer, n
	return n, at.Mkdir(base, 0o700)
}

func (t *tree) symlink(parent *dirNode, base, target string) (*node, error) {
	at, err := t.prepare(parent, base, blockBytes)
	if err != nil {
		return nil, err
	}
	return &node{kind: symlink, target: target}, at.Symlink(target, base)
}

func (t *tree) writeFile(ctx context.Context, parent *dirNode, base string, h *tar.Header, content io.Reader) (*node, error) {
	// The size of a sparse file is any number that the archive likes.
	blocks := (min(h.Size, 1<<60) + blockBytes - 1) / blockBytes * blockBytes
	at, err := t.prepare(parent, base, max(blocks, blockBytes))
	if err != nil {
		return nil, err
	}
	f, err := at.OpenFile(base, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return nil, err
	}
	defer f.Close() // closed with a check below
	sparse := &sparseWriter{file: f}
	if err := copyContent(ctx, sparse, content, t.buffer); err != nil {
		return nil, err
	}
	if sparse.holeBytes > 0 {
		blocks -= sparse.holeBytes / blockBytes * blockBytes
		if err := f.Truncate(h.Size); err != nil { // it may end with a hole
			return nil, err
		}
	}
	// A private file stays private, as ssh and libpq demand. Its owner can use it, as root could.
	mode := fs.FileMode(h.Mode).Perm() | 0o400
	if mode&0o111 != 0 {
		mode |= 0o100
	}
	if err := errors.Join(f.Chmod(mode), f.Close()); err != nil {
		return nil, err
	}
	modified := h.ModTime.Truncate(time.Second)
	return &node{kind: regular, blocks: &blocks}, at.Chtimes(base, modified, modified)
}

// copyContent is io.CopyBuffer that ends with ctx, and always uses the buffer.
func copyContent(ctx context.Context, to io.Writer, from io.Reader, buffer []byte) error {
	for ctx.Err() == nil {
		n, readErr := from.Read(buffer)
		if n > 0 {
			if _, err := to.Write(buffer[:n]); err != nil {
				return err
			}
		}
		if errors.Is(readErr, io.EOF) {
			return nil
		}
		if readErr != nil {
			return readErr
		}
	}
	return context.Cause(ctx)
}

// link makes a hard link, to a file of this layer or a lower one.
func (t *tree) link(parent *dirNode, base, target string) error {
	dir, targetBase := splitName(target)
	from, err := t.resolve(dir, false)
	if err != nil || from.children[targetBase] == nil || from.children[targetBase].kind == directory {
		return fmt.Errorf("a hard link to %.200q, which is no file of the image", target)
	}
	n := *from.children[targetBase]
	if n.layer = t.layer; from != parent || targetBase != base {
		if err := t.remove(parent, base); err != nil {
			return err
		}
		if n.kind != dropped {
			if _, err := t.prepare(parent, base, blockBytes); err != nil {
				return err
			}
			if err := t.root.Link(path.Join(from.path, targetBase), path.Join(parent.path, base)); err != nil {
				return err
			}
		}
	}
	parent.children[base] = &n
	return nil
}

// whiteout removes what lower layers have. What this layer has stays, wherever it is in the archive.
func (t *tree) whiteout(dir, base string) error {
	parent, err := t.resolve(dir, false)
	switch {
	case err != nil:
		return nil // there is nothing to remove
	case base == opaqueWhiteout:
		return t.removeLowerIn(parent)
	}
	return t.removeLower(parent, strings.TrimPrefix(base, whiteoutPrefix))
}

func (t *tree) removeLower(parent *dirNode, base string) error {
	switch n := parent.children[base]; {
	case n == nil || n.layer < t.layer:
		return t.remove(parent, base)
	case n.kind == directory:
		return t.removeLowerIn(n.dir)
	}
	return nil
}

func (t *tree) removeLowerIn(d *dirNode) error {
	for base := range d.children {
		if err := t.removeLower(d, base); err != nil {
			return err
		}
	}
	return nil
}

func (t *tree) remove(parent *dirNode, base string) error {
	if parent.children[base] == nil {
		return nil
	}
	delete(parent.children, base)
	at, err := t.open(parent)
	if err != nil {
		return err
	}
	return at.RemoveAll(base)
}

// finish gives the directories their modes and times, and returns the space of the image in bytes.
func (t *tree) finish() (int64, error) {
	return t.finishDir(t.root, t.top.dir, map[*int64]bool{})
}

func (t *tree) finishDir(at *os.Root, d *dirNode, counted map[*int64]bool) (int64, error) {
	size := int64(blockBytes)
	for base, n := range d.children {
		switch {
		case n.kind == regular && !counted[n.blocks]:
			size, counted[n.blocks] = size+*n.blocks, true
		case n.kind == directory:
			below, err := at.OpenRoot(base)
			if err != nil {
				return 0, err
			}
			more, err := t.finishDir(below, n.dir, counted)
			if err = errors.Join(err, below.Close()); err != nil {
				return 0, err
			}
			size += more
		}
	}
	return size, errors.Join(at.Chmod(".", d.mode), at.Chtimes(".", d.modified, d.modified))
}
