// SPDX-License-Identifier: Apache-2.0

package objstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/volley-batch/volley/internal/sys/filerights"
)

// Names that no key can have: "+" is not allowed in one.
const (
	tempFolder = "+tmp"
	lockFolder = "+lock"
)

var errNotDirectory = fmt.Errorf("%w: it is not a directory", ErrNoBucket)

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
	root  string
	guard rootGuard
	// link is files.Link; tests take it away, as some file systems do.
	link  func(in files, from, to string) error
	gates [lockCount]chan struct{}
}

// OpenDir opens the store in a directory and removes stale temporary files. The directory must exist:
// creating it would hide a missing mount.
func OpenDir(root string) (*Dir, error) {
	d, err := OpenDirAsIs(root)
	if err == nil {
		d.removeStaleTemps()
	}
	return d, err
}

// OpenDirAsIs is OpenDir for a reader: it removes nothing.
func OpenDirAsIs(root string) (*Dir, error) {
	root, err := filepath.Abs(root)
	if err != nil {
		return nil, err
	}
	d := &Dir{root: root, guard: rootGuard{path: root}, link: files.Link}
	for i := range d.gates {
		d.gates[i] = make(chan struct{}, 1)
	}
	t, err := openTree(root)
	if err != nil {
		return nil, d.wrapError("open", "", err)
	}
	defer t.close()
	d.guard.adoptRoot(t)
	return d, nil
}

// removeStaleTemps removes stale temporary files. Errors are ignored, since they only cost space.
func (d *Dir) removeStaleTemps() {
	t, err := openTree(d.root)
	if err != nil {
		return
	}
	defer t.close()
	if info, err := t.Lstat(tempFolder); err != nil || !info.IsDir() {
		return // a link leads to files that are not temporary
	}
	entries, _ := t.readFolder(tempFolder)
	for _, e := range entries {
		name := path.Join(tempFolder, e.Name())
		if info, err := t.Lstat(name); err == nil && time.Since(info.ModTime()) > staleAfter {
			_ = t.Remove(name)
		}
	}
}

// Get implements Store.
func (d *Dir) Get(ctx context.Context, key string, offset, n int64) (io.ReadCloser, Object, error) {
	if err := CheckRange(key, offset); err != nil {
		return nil, Object{}, err
	}
	t, err := openTree(d.root)
	if err != nil {
		return nil, Object{}, d.wrapError("get", key, err)
	}
	defer t.close()
	f, err := t.OpenFile(key, os.O_RDONLY, 0)
	if err != nil {
		return nil, Object{}, d.wrapError("get", key, notFound(err))
	}
	b, obj, err := openBody(ctx, f, key, offset, n)
	if err != nil {
		f.Close()
		return nil, Object{}, d.wrapError("get", key, err)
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
	return &body{contextReader{ctx, io.NewSectionReader(f, offset, left)}, f, left}, obj, nil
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
	size, err := io.Copy(sum, contextReader{ctx, io.NewSectionReader(f, 0, 1<<62)})
	return tag(sum, size), err
}

func tag(sum *xxhash.Digest, size int64) string { return fmt.Sprintf("%016x-%x", sum.Sum64(), size) }

func (d *Dir) path(key string) string { return filepath.Join(d.root, filepath.FromSlash(key)) }

// wrapError wraps an error with the operation, the path and the kind of error.
func (d *Dir) wrapError(op, key string, err error) error {
	var kind error
	switch {
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT):
		kind = ErrFull
	case errors.Is(err, fs.ErrPermission), errors.Is(err, syscall.EROFS):
		kind = ErrDenied
	case errors.Is(err, fs.ErrNotExist):
		if rootErr := d.guard.checkRoot(); errors.Is(rootErr, fs.ErrNotExist) {
			err = ErrNoBucket
		} else if errors.Is(rootErr, errOtherRoot) {
			err = rootErr
		}
	}
	if kind == nil {
		return fmt.Errorf("%s %s: %w", op, d.path(key), err)
	}
	return fmt.Errorf("%s %s: %w (%w)", op, d.path(key), kind, err)
}

// contextReader checks its context before each read, so that a slow file server can be abandoned.
type contextReader struct {
	ctx context.Context
	io.Reader
}

func (r contextReader) Read(p []byte) (int, error) {
	if err := r.ctx.Err(); err != nil {
		return 0, err
	}
	return r.Reader.Read(p)
}

// body is what Get returns.
type body struct {
	contextReader
	io.Closer
	left int64
}

// Read fails if the file was truncated meanwhile.
func (b *body) Read(p []byte) (int, error) {
	n, err := b.contextReader.Read(p)
	b.left -= int64(n)
	if errors.Is(err, io.EOF) && b.left > 0 {
		err = io.ErrUnexpectedEOF
	}
	return n, err
}

var errKeyIsFolder = errors.New("one key is the folder of another, as a is of a/b, and a directory cannot hold both")

// Put implements Store. The object is written to a temporary file, synced, and moved into place
// atomically.
func (d *Dir) Put(ctx context.Context, key string, body io.ReadSeeker, cond Condition) (Object, error) {
	if _, err := body.Seek(0, io.SeekStart); err != nil {
		return Object{}, d.wrapError("put", key, err)
	}
	return d.PutStream(ctx, key, body, cond)
}

// PutStream is Put for a body that can be read only once.
func (d *Dir) PutStream(ctx context.Context, key string, body io.Reader, cond Condition) (Object, error) {
	if err := errors.Join(CheckKey(key), cond.Check()); err != nil {
		return Object{}, err
	}
	t, err := d.guard.openCheckedTree()
	if err != nil {
		return Object{}, d.wrapError("put", key, err)
	}
	defer t.close()
	temp := newTempName()
	defer t.Remove(temp) //nolint:errcheck // it may have been renamed
	obj, err := writeTemp(ctx, t, temp, body)
	if err != nil {
		return Object{}, d.wrapError("put", key, err)
	}
	obj.Key = key
	err = t.retryInFolder(path.Dir(key), func() error { return d.moveIntoPlace(ctx, t, temp, key, cond) })
	switch {
	case err == nil:
		err = errors.Join(t.syncFolder(path.Dir(key)), d.guard.checkRoot())
	case errors.Is(err, syscall.ENOTDIR), errors.Is(err, syscall.EISDIR), errors.Is(err, fs.ErrExist):
		err = errKeyIsFolder
	}
	if err != nil {
		return Object{}, d.wrapError("put", key, err)
	}
	d.guard.noteWritten(t, key)
	return obj, nil
}

// writeTemp writes a temporary file, and makes it durable.
func writeTemp(ctx context.Context, t *tree, temp string, body io.Reader) (obj Object, err error) {
	f, err := t.createFile(temp, t.root.forObject())
	if err != nil {
		return Object{}, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	sum := xxhash.New()
	size, err := io.Copy(io.MultiWriter(f, sum), contextReader{ctx, body})
	if err != nil {
		return Object{}, err
	}
	return Object{Size: size, Tag: tag(sum, size)}, f.Sync()
}

// moveIntoPlace moves a staged file to its key, if the condition holds.
func (d *Dir) moveIntoPlace(ctx context.Context, t *tree, temp, key string, cond Condition) error {
	if cond.Absent {
		// link fails atomically if the target exists, also over NFS, so write-once objects never wait
		// for a lock.
		err := d.link(t, temp, key)
		if errors.Is(err, fs.ErrExist) {
			return existsError(t, temp, key)
		}
		if !lacksHardLinks(err) {
			return err
		}
	}
	unlock, err := d.lock(ctx, t, key)
	if err != nil {
		return err
	}
	defer unlock()
	switch {
	case cond.Absent: // the file system has no hard links
		if _, err := t.Lstat(key); err == nil {
			return existsError(t, temp, key)
		}
	case cond.Tag != "":
		if err := checkTag(ctx, t, key, cond.Tag); err != nil {
			return err
		}
	}
	return t.Rename(temp, key)
}

// existsError returns the result of a create-only Put whose path exists.
func existsError(t *tree, temp, key string) error {
	there, err := t.Lstat(key)
	if err != nil {
		return ErrCondition // it existed a moment ago
	}
	if there.IsDir() {
		return errKeyIsFolder
	}
	// The link succeeded, but the NFS reply was lost and the client retried.
	if ours, err := t.Lstat(temp); err == nil && os.SameFile(ours, there) {
		return nil
	}
	return ErrCondition
}

// checkTag returns ErrCondition unless the file has the tag.
func checkTag(ctx context.Context, t *tree, key, want string) error {
	f, err := t.OpenFile(key, os.O_RDONLY, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return ErrCondition
	}
	if err != nil {
		return err
	}
	defer f.Close()
	got, err := readTag(ctx, f)
	if err == nil && got != want {
		err = ErrCondition
	}
	return err
}

// List implements Store.
func (d *Dir) List(ctx context.Context, prefix string) iter.Seq2[Object, error] {
	return func(yield func(Object, error) bool) {
		if err := CheckPrefix(prefix); err != nil {
			yield(Object{}, err)
			return
		}
		t, err := d.guard.openCheckedTree()
		if err != nil {
			yield(Object{}, d.wrapError("list", prefix, err))
			return
		}
		defer t.close()
		folder, _ := path.Split(prefix)
		if !d.walk(ctx, t, folder, prefix, yield) {
			return
		}
		if err := d.guard.checkRoot(); err != nil { // the list may be cut short
			yield(Object{}, d.wrapError("list", prefix, err))
		}
	}
}

// walk lists one folder, "" or with a slash at its end, and those below it. It returns
// false when the caller wants no more.
func (d *Dir) walk(ctx context.Context, t *tree, folder, prefix string, yield func(Object, error) bool) bool {
	entries, err := t.readFolder(folder)
	if err == nil {
		err = ctx.Err()
	}
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) {
		return true // removed meanwhile, or never there
	}
	if err != nil {
		yield(Object{}, d.wrapError("list", folder, err))
		return false
	}
	names := make([]string, 0, len(entries))
	byName := make(map[string]fs.DirEntry, len(entries))
	for _, e := range entries {
		name := folder + e.Name()
		if CheckKey(name) != nil {
			continue
		}
		if e.IsDir() {
			name += "/" // sorts as it does in keys: a-b comes before a/b
		}
		names = append(names, name)
		byName[name] = e
	}
	slices.Sort(names)
	for _, name := range names {
		e := byName[name]
		switch {
		case e.IsDir():
			if strings.HasPrefix(name, prefix) || strings.HasPrefix(prefix, name) {
				if !d.walk(ctx, t, name, prefix, yield) {
					return false
				}
			}
		case e.Type().IsRegular() && strings.HasPrefix(name, prefix):
			info, err := filerights.Get(t.rights, e.Info)
			if errors.Is(err, fs.ErrNotExist) {
				continue
			}
			if err != nil {
				yield(Object{}, d.wrapError("list", name, err))
				return false
			}
			if !yield(Object{Key: name, Size: info.Size(), Changed: info.ModTime()}, nil) {
				return false
			}
		}
	}
	return true
}

// Delete implements Store. It is not synced: an object that reappears after a power cut is
// unreferenced, and is deleted again.
func (d *Dir) Delete(ctx context.Context, keys ...string) error {
	for _, key := range keys {
		if err := CheckKey(key); err != nil {
			return err
		}
	}
	for _, key := range keys {
		if err := d.remove(ctx, key); err != nil {
			return d.wrapError("delete", key, err)
		}
	}
	return nil
}

func (d *Dir) remove(ctx context.Context, key string) error {
	t, err := openTree(d.root)
	if err != nil {
		return err
	}
	defer t.close()
	info, err := t.Lstat(key)
	if err != nil {
		if err := d.guard.checkRoot(); err != nil {
			return err
		}
		if errors.Is(notFound(err), ErrNotFound) {
			return nil
		}
		return err
	}
	if info.IsDir() {
		return nil
	}
	// The lock keeps this from falling between another writer's check and its rename.
	unlock, err := d.lock(ctx, t, key)
	if err != nil {
		return err
	}
	defer unlock()
	if err := t.Remove(key); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	// Remove the parent folders that became empty.
	for folder := path.Dir(key); folder != "." && !slices.Contains(ownFolders, folder); folder = path.Dir(folder) {
		if info, err := t.Lstat(folder); err != nil || !info.IsDir() { // Remove would take a link to a folder that is not empty
			break
		}
		if t.Remove(folder) != nil {
			break
		}
	}
	return nil
}

const (
	// lockCount is the number of lock files over which keys are hashed. Per-key lock files could never
	// be removed safely.
	lockCount = 64
	// lockPoll is how often a lock that another process holds is tried again. A lock that
	// blocks could not be given up when the context ends.
	lockPoll = 5 * time.Millisecond
)

// lock takes the cross-process lock for replacing or deleting an object. It is held for one check and
// rename, and is released if the process dies.
func (d *Dir) lock(ctx context.Context, t *tree, key string) (unlock func(), err error) {
	i := xxhash.Sum64String(key) % lockCount
	gate := d.gates[i] // our own goroutines queue here, without polling
	select {
	case gate <- struct{}{}:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	defer func() {
		if err != nil {
			<-gate
		}
	}()
	file, err := t.openLock(fmt.Sprintf("%s/%02d", lockFolder, i))
	if err != nil {
		return nil, err
	}
	if err := awaitFileLock(ctx, file); err != nil {
		file.Close()
		if errors.Is(err, errors.ErrUnsupported) {
			return nil, fmt.Errorf("%w: it has no file locks, which Lustre has when mounted with -o flock (%w)", ErrUnsupported, err)
		}
		return nil, err
	}
	return func() {
		_ = syscall.Flock(int(file.Fd()), syscall.LOCK_UN) // a child between fork and exec has the file too
		file.Close()
		<-gate
	}, nil
}

func awaitFileLock(ctx context.Context, f *os.File) error {
	for ctx.Err() == nil {
		err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
		if !errors.Is(err, syscall.EWOULDBLOCK) && !errors.Is(err, syscall.EINTR) {
			return os.NewSyscallError("flock", err)
		}
		time.Sleep(lockPoll)
	}
	return ctx.Err()
}
