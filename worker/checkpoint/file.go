// SPDX-License-Identifier: Apache-2.0

package checkpoint

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/volley-batch/volley/internal/sys/filewriters"
)

// file is an entry of the checkpoint directory, as it was listed.
type file struct {
	path   string // below the directory, with slashes
	mode   fs.FileMode
	stamp  stamp
	target string // of a symbolic link
	blocks []block
	offset uint32 // of a small file, within its block
	// edgeSum is File.edge_sum, of an output.
	edgeSum uint32
	// sentAhead is how many of its bytes Sync has sent and no checkpoint has counted yet.
	sentAhead uint64
	// copied is a copy of its content; nil: it is read from the directory.
	copied io.ReaderAt
	// saving is set if it is open for writing and may be incomplete.
	saving bool
	// isLog is set if it stays open and is only appended to, so that the listed length is a valid state.
	isLog bool
}

func (f *file) isSmall() bool { return f.mode.IsRegular() && f.stamp.size < smallFileBytes }

// stamp tells whether a file has changed. A program can set modified (mtime) back, but not changed
// (ctime).
type stamp struct {
	size              int64
	modified, changed int64 // nanoseconds
	inode             uint64
}

// maxReadTries is how often a commit reads a file that keeps changing.
const maxReadTries = 3

// listTree lists a directory recursively, each folder before its contents. Sockets, pipes and devices are
// skipped: they mean nothing on another machine.
//
// The task may be changing the directory, and may attack a worker that has more privileges. So no link
// out of the directory is followed, here or when files are read.
func listTree(root *os.Root) (files []*file, err error) { return listIn(root, ".", nil) }

func listIn(root *os.Root, dir string, files []*file) ([]*file, error) {
	entries, err := listFolder(root, dir)
	if err != nil {
		return nil, err
	}
	for _, f := range entries {
		files = append(files, f)
		if !f.mode.IsDir() {
			continue
		}
		below, err := listIn(root, f.path, files)
		switch {
		case errors.Is(err, fs.ErrNotExist): // it has just been removed
			files = files[:len(files)-1]
		case err != nil:
			return nil, err
		default:
			files = below
		}
	}
	return files, nil
}

// listFolder lists one folder. Entries are looked up relative to it, since a lookup from the root costs a
// system call for each level. It is closed before its subfolders are opened, or a deep tree could exhaust
// the worker's descriptors.
func listFolder(root *os.Root, dir string) (files []*file, err error) {
	in, err := root.OpenRoot(dir)
	if err != nil {
		return nil, err
	}
	defer in.Close() //nolint:errcheck // nothing was written through it
	d, err := in.Open(".")
	if err != nil {
		return nil, err
	}
	names, err := d.Readdirnames(-1)
	if cerr := d.Close(); err == nil {
		err = cerr
	}
	if err != nil {
		return nil, err
	}
	slices.Sort(names)
	for _, name := range names {
		f := &file{path: path.Join(dir, name)}
		info, err := in.Lstat(name)
		if err == nil {
			f.mode, f.stamp = info.Mode(), stampOf(info)
		}
		switch {
		case err != nil:
		case f.mode&fs.ModeSymlink != 0:
			if f.target, err = in.Readlink(name); filepath.IsAbs(f.target) {
				f.target = relativeTarget(root.Name(), f)
			}
		case !f.mode.IsRegular() && !f.mode.IsDir():
			continue
		}
		if errors.Is(err, fs.ErrNotExist) {
			continue // it has just been removed
		}
		if err != nil {
			return nil, err
		}
		files = append(files, f)
	}
	return files, nil
}

// relativeTarget makes an absolute link target relative if it is inside the directory top, which has
// another path in the next attempt.
func relativeTarget(top string, link *file) string {
	resolved, _ := filepath.EvalSymlinks(top) // programs often resolve the paths that they are given
	for _, dir := range []string{top, resolved} {
		if inside, err := filepath.Rel(dir, link.target); err == nil && filepath.IsLocal(inside) {
			if target, err := filepath.Rel(path.Dir(link.path), inside); err == nil {
				return target
			}
		}
	}
	return link.target
}

// errChanged means that a file has changed since it was listed.
var errChanged = errors.New("it changed while it was read")

func (f *file) checkUnchanged(in *os.File) error {
	info, err := in.Stat()
	if err != nil {
		return err
	}
	if !info.Mode().IsRegular() || !f.matches(stampOf(info)) {
		return fmt.Errorf("%s: %w", f.path, errChanged)
	}
	return nil
}

// matches reports whether the listed content of the file is still there, given its current stamp.
func (f *file) matches(now stamp) bool {
	return now == f.stamp || f.isLog && now.inode == f.stamp.inode && now.size >= f.stamp.size
}

// openFile opens a file for reading. It neither follows a final link nor blocks on a named pipe.
func openFile(root *os.Root, path string) (*os.File, error) {
	return root.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK|syscall.O_NOFOLLOW, 0)
}

// isOpenForWriting is false where the system does not tell. Then only changes of the file count.
func isOpenForWriting(root *os.Root, path string) (bool, error) {
	f, err := openFile(root, path)
	if err != nil {
		return false, err
	}
	defer f.Close()
	return filewriters.Exist(f), nil
}

// rereadPause is how long to wait for a file that is being written.
const rereadPause = 100 * time.Millisecond

// unchangedSince says whether the file is still as it was; nil: it was not there.
func (f *file) unchangedSince(was *file) bool {
	if was == nil {
		return false
	}
	now := f.stamp
	if was.stamp.changed == 0 {
		now.changed = 0
	}
	return was.stamp == now
}

// setBlocks gives a file its blocks, which begin at first, and checks their sizes.
func (f *file) setBlocks(blocks []block, first uint64) error {
	size := uint64(f.stamp.size)
	if size == 0 {
		return nil
	}
	n := uint64(1)
	if !f.isSmall() {
		n = (size-1)/blockSize + 1
	}
	if first >= uint64(len(blocks)) || n > uint64(len(blocks))-first {
		return fmt.Errorf("%w: blocks of %q are not there", ErrCorrupt, f.path)
	}
	f.blocks = blocks[first : first+n : first+n]
	if f.isSmall() {
		if uint64(f.offset)+size > uint64(f.blocks[0].size) {
			return fmt.Errorf("%w: %q is not within its block", ErrCorrupt, f.path)
		}
		return nil
	}
	for i, b := range f.blocks {
		if uint64(b.size) != min(size-uint64(i)*blockSize, blockSize) {
			return fmt.Errorf("%w: block %d of %q has %d bytes", ErrCorrupt, i, f.path, b.size)
		}
	}
	return nil
}

// restoreMetadata gives a restored file its permissions and time, and notes its stamp, so that it is
// not uploaded again unless it changes.
func (f *file) restoreMetadata(path string) error {
	if f.mode&fs.ModeSymlink == 0 {
		if err := os.Chmod(path, f.mode&(fs.ModePerm|fs.ModeSetuid|fs.ModeSetgid|fs.ModeSticky)); err != nil {
			return err
		}
	}
	t := unix.NsecToTimespec(f.stamp.modified)
	if err := unix.UtimesNanoAt(unix.AT_FDCWD, path, []unix.Timespec{t, t}, unix.AT_SYMLINK_NOFOLLOW); err != nil {
		return &fs.PathError{Op: "set the time of", Path: path, Err: err}
	}
	info, err := os.Lstat(path)
	if err == nil {
		f.stamp = stampOf(info)
	}
	return err
}

// lastChange is when the file was changed last, also by a program that has set its time back.
func (s *stamp) lastChange() time.Time { return time.Unix(0, max(s.modified, s.changed)) }
