// SPDX-License-Identifier: Apache-2.0

package outfile

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"github.com/volley-batch/volley/internal/data/destination"
	"github.com/volley-batch/volley/internal/sys/atomicfile"
)

// ErrDirectory is wrapped by the error of Write for a path that is a directory.
var ErrDirectory = errors.New("it is a directory")

// WriteOrUpload is Write for a path or an s3:// URL.
func WriteOrUpload(ctx context.Context, where string, write func(io.Writer) error) error {
	if err := destination.Check(where); err != nil {
		return err
	}
	if !destination.IsURL(where) {
		return Write(where, write)
	}
	if _, key, _ := strings.Cut(strings.TrimPrefix(where, "s3://"), "/"); key == "" || strings.HasSuffix(key, "/") {
		return fmt.Errorf("%s: %w", where, ErrDirectory)
	}
	return destination.Write(ctx, where, destination.Options{}, write)
}

// Write writes to the file that a user named.
//
// A regular file is written to a temporary file and renamed when complete, because half a Parquet
// file is unreadable. For a link, the target is replaced. Anything else is written directly: a
// rename over /dev/null or a FIFO would put a regular file in its place.
func Write(path string, write func(io.Writer) error) error {
	if fd, ok := openDescriptorPath(path); ok {
		return writeInto(path, write, func() (*os.File, error) {
			n, err := syscall.Dup(fd)
			if err != nil {
				return nil, err
			}
			return os.NewFile(uintptr(n), path), nil
		})
	}
	st, err := os.Stat(path)
	switch {
	case err == nil && st.IsDir():
		return fmt.Errorf("%s: %w", path, ErrDirectory)
	case err == nil && !st.Mode().IsRegular():
		return writeInto(path, write, func() (*os.File, error) { return os.OpenFile(path, os.O_WRONLY, 0) })
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return fileError(path, err)
	}
	target, err := followLinks(path)
	if err != nil {
		return fileError(path, err)
	}
	if st != nil {
		// A rename checks only the directory's permissions, and would replace a read-only file.
		f, err := os.OpenFile(target, os.O_WRONLY, 0)
		if err != nil {
			return fileError(path, err)
		}
		_ = f.Close()
	}
	return replaceFile(path, target, st, write)
}

// replaceFile atomically replaces target. st describes the old file, and is nil if there is none.
func replaceFile(path, target string, st os.FileInfo, write func(io.Writer) error) error {
	f, err := atomicfile.Create(target, 0o666)
	if err != nil {
		return fileError(path, err)
	}
	defer f.Discard()
	if st != nil {
		err = fileError(path, f.Chmod(st.Mode().Perm()))
	}
	if err == nil {
		err = writeNamed(path, f.File, write)
	}
	if err == nil {
		err = fileError(path, f.CommitNoSync())
	}
	return err
}

// openDescriptorPath returns the descriptor that a path such as /dev/stdout stands for. If that is
// a regular file, opening the path on Linux would write from its start, over earlier output.
func openDescriptorPath(path string) (fd int, ok bool) {
	switch path {
	case "/dev/stdout":
		return 1, true
	case "/dev/stderr":
		return 2, true
	}
	n, ok := strings.CutPrefix(path, "/dev/fd/")
	if !ok {
		return 0, false
	}
	fd, err := strconv.Atoi(n)
	return fd, err == nil && fd >= 0
}

func writeInto(path string, write func(io.Writer) error, open func() (*os.File, error)) error {
	f, err := open()
	if err != nil {
		return fileError(path, err)
	}
	err = writeNamed(path, f, write)
	if cerr := fileError(path, f.Close()); err == nil {
		err = cerr
	}
	return err
}

// namedWriter reports write errors under the file name that the user gave.
type namedWriter struct {
	file *os.File
	path string
	err  error
}

func (w *namedWriter) Write(p []byte) (int, error) {
	n, err := w.file.Write(p)
	if err != nil && w.err == nil {
		w.err = fileError(w.path, err)
	}
	return n, err
}

// writeNamed calls write, and prefers the file's own error to write's, which may name a temporary
// file. Errors of the data source are returned unchanged.
func writeNamed(path string, f *os.File, write func(io.Writer) error) error {
	w := &namedWriter{file: f, path: path}
	err := write(w)
	if w.err != nil {
		return w.err
	}
	return err
}

// fileError reports an OS error under the user's path.
func fileError(path string, err error) error {
	if err == nil {
		return nil
	}
	if e, ok := errors.AsType[*fs.PathError](err); ok {
		err = e.Err
	} else if e, ok := errors.AsType[*os.LinkError](err); ok {
		err = e.Err
	}
	return fmt.Errorf("write %s: %w", path, err)
}

// followLinks resolves symbolic links. Unlike filepath.EvalSymlinks it accepts a last link whose
// target does not exist yet.
func followLinks(path string) (string, error) {
	const most = 40 // the kernel's limit
	for range most {
		st, err := os.Lstat(path)
		if errors.Is(err, fs.ErrNotExist) {
			return path, nil
		}
		if err != nil {
			return "", err
		}
		if st.Mode()&fs.ModeSymlink == 0 {
			return path, nil
		}
		to, err := os.Readlink(path)
		if err != nil {
			return "", err
		}
		if !filepath.IsAbs(to) {
			// Do not clean the path: dir may be a link, and the target may begin with "..".
			dir, err := filepath.EvalSymlinks(filepath.Dir(path))
			if err != nil {
				return "", err
			}
			to = filepath.Join(dir, to)
		}
		path = to
	}
	return "", fmt.Errorf("more than %d symbolic links", most)
}
