// SPDX-License-Identifier: Apache-2.0

package objstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/cespare/xxhash/v2"
)

// Names that no key can have: "+" is not allowed in one.
const (
	tempFolder = "+tmp"
	lockFolder = "+lock"
)

// staleAfter is how long a temporary file may go unmodified before its writer counts as dead. If the
// writer is alive after all, its Put fails.
const staleAfter = time.Hour

// Dir is a directory as a store, on a local disk or shared by many machines. An object is
// a plain file under its key, which other programs may read and copy.
//
// Several processes may use it at once. Over NFS, what another machine has just written may be missing
// from a List, or a Get, for as long as the mount caches attributes (see lookupcache and actimeo in
// nfs(5)). Conditions are evaluated on the server: by a hard link, or by reading the object under a
// lock.
type Dir struct {
	root string
	// link is os.Link; tests take it away, as some file systems do.
	link  func(from, to string) error
	gates [lockCount]chan struct{}
}

// OpenDir opens the store in a directory and removes stale temporary files. The directory must exist:
// creating it would hide a missing mount.
func OpenDir(root string) (*Dir, error) {
	root, err := filepath.Abs(root)
	if err != nil {
		return nil, err
	}
	d := &Dir{root: root, link: os.Link}
	for i := range d.gates {
		d.gates[i] = make(chan struct{}, 1)
	}
	info, err := os.Stat(root)
	if err != nil {
		return nil, d.fail("open", "", err)
	}
	if !info.IsDir() {
		return nil, fmt.Errorf("open %s: %w: it is no directory", root, ErrNoBucket)
	}
	d.sweep()
	return d, nil
}

// sweep removes stale temporary files. Errors are ignored, since they only cost space.
func (d *Dir) sweep() {
	entries, err := os.ReadDir(filepath.Join(d.root, tempFolder))
	if err != nil {
		return
	}
	for _, e := range entries {
		if info, err := e.Info(); err == nil && time.Since(info.ModTime()) > staleAfter {
			os.Remove(filepath.Join(d.root, tempFolder, e.Name()))
		}
	}
}

// Get implements Store.
func (d *Dir) Get(ctx context.Context, key string, offset, n int64) (io.ReadCloser, Object, error) {
	if err := CheckRange(key, offset); err != nil {
		return nil, Object{}, err
	}
	f, err := os.Open(d.path(key))
	if err != nil {
		return nil, Object{}, d.fail("get", key, notFound(err))
	}
	b, obj, err := openBody(ctx, f, key, offset, n)
	if err != nil {
		f.Close()
		return nil, Object{}, d.fail("get", key, err)
	}
	return b, obj, nil
}

func openBody(ctx context.Context, f *os.File, key string, offset, n int64) (io.ReadCloser, Object, error) {
	info, err := f.Stat()
	if err != nil {
		return nil, Object{}, err
	}
	if !info.Mode().IsRegular() {
		return nil, Object{}, ErrNotFound
	}
	obj := Object{Key: key, Size: info.Size(), Changed: info.ModTime()}
	if offset == 0 && n < 0 {
		if obj.Tag, err = readTag(ctx, f); err != nil {
			return nil, Object{}, err
		}
	}
	left := max(0, obj.Size-offset)
	if n >= 0 {
		left = min(left, n)
	}
	return &body{reader{ctx, io.NewSectionReader(f, offset, left)}, f, left}, obj, nil
}

// notFound maps a failed lookup to ErrNotFound. That includes a path through an object, such as a/b
// where a is a file.
func notFound(err error) error {
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) {
		return fmt.Errorf("%w (%w)", ErrNotFound, err)
	}
	return err
}

// readTag returns a file's tag, a checksum of its content. Inode, mtime and size would be cheaper but
// can repeat: a counter written twice within one clock tick (a second on Lustre) may get its old inode
// back at the same size. A version number would have to be stored beside the content, and be lost when
// the files are copied.
//
// As in S3, identical content has the identical tag.
func readTag(ctx context.Context, f *os.File) (string, error) {
	sum := xxhash.New()
	size, err := io.Copy(sum, reader{ctx, io.NewSectionReader(f, 0, 1<<62)})
	return tag(sum, size), err
}

func tag(sum *xxhash.Digest, size int64) string { return fmt.Sprintf("%016x-%x", sum.Sum64(), size) }

func (d *Dir) path(key string) string { return filepath.Join(d.root, filepath.FromSlash(key)) }

// fail wraps an error with the operation, the path and the kind of error.
func (d *Dir) fail(op, key string, err error) error {
	var kind error
	switch {
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT):
		kind = ErrFull
	case errors.Is(err, fs.ErrPermission), errors.Is(err, syscall.EROFS):
		kind = ErrDenied
	case errors.Is(err, fs.ErrNotExist):
		if _, gone := os.Stat(d.root); errors.Is(gone, fs.ErrNotExist) {
			return fmt.Errorf("%s %s: %w", op, d.path(key), ErrNoBucket)
		}
	}
	if kind == nil {
		return fmt.Errorf("%s %s: %w", op, d.path(key), err)
	}
	return fmt.Errorf("%s %s: %w (%w)", op, d.path(key), kind, err)
}

// reader checks its context before each read, so that a slow file server can be abandoned.
type reader struct {
	ctx context.Context
	io.Reader
}

func (r reader) Read(p []byte) (int, error) {
	if err := r.ctx.Err(); err != nil {
		return 0, err
	}
	return r.Reader.Read(p)
}

// body is what Get returns.
type body struct {
	reader
	io.Closer
	left int64
}

// Read fails if the file was truncated meanwhile.
func (b *body) Read(p []byte) (int, error) {
	n, err := b.reader.Read(p)
	b.left -= int64(n)
	if errors.Is(err, io.EOF) && b.left > 0 {
		err = io.ErrUnexpectedEOF
	}
	return n, err
}
