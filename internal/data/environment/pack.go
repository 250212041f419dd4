// SPDX-License-Identifier: Apache-2.0

package environment

import (
	"archive/tar"
	"bufio"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

// ErrChanged means that the environment was modified while it was read.
var ErrChanged = errors.New("it changed while being read")

// Archive is a packed environment, in a temporary file that has no name. The caller closes it.
type Archive struct {
	*os.File
	// Digest is the SHA-256 of its Size bytes.
	Digest []byte
	Size   int64
}

// Pack makes the archive of the environment in dir, for tasks that start in root. Names in it are relative to dir. It
// reads and hashes each byte once, and notes the digest in the directory cache for Sum.
func Pack(ctx context.Context, root, dir, cache string) (*Archive, error) {
	l, err := List(ctx, dir)
	if err != nil {
		return nil, err
	}
	begun := time.Now()
	a, err := l.packInto(ctx, root, cache) // TMPDIR may be in memory
	if err != nil && ctx.Err() == nil {
		a, err = l.packInto(ctx, root, os.TempDir())
	}
	if err != nil {
		return nil, err
	}
	file := summaryFile(root, dir, cache, l)
	if s := readSummary(file, l); s != nil {
		writeSummary(file, l, begun, &Summary{Identity: s.Identity, Digest: a.Digest, Size: a.Size})
	}
	return a, nil
}

// packInto makes the archive in a folder.
func (l *Listing) packInto(ctx context.Context, root, folder string) (*Archive, error) {
	if err := os.MkdirAll(folder, 0o700); err != nil {
		return nil, err
	}
	f, err := os.CreateTemp(folder, "volley-environment-*.tar")
	if err != nil {
		return nil, err
	}
	_ = os.Remove(f.Name()) // so that a kill leaves nothing
	sum := sha256.New()
	out := bufio.NewWriterSize(io.MultiWriter(f, sum), 256<<10)
	err = l.writeArchive(ctx, root, out)
	if err == nil {
		err = out.Flush()
	}
	size, seekErr := f.Seek(0, io.SeekCurrent)
	if err := cmp.Or(err, seekErr); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return &Archive{File: f, Digest: sum.Sum(nil), Size: size}, nil
}

func (l *Listing) writeArchive(ctx context.Context, root string, w io.Writer) error {
	t := tar.NewWriter(w)
	buf := make([]byte, copyBufferBytes)
	for _, e := range l.entries {
		if err := ctx.Err(); err != nil {
			return err
		}
		h, err := l.header(l.dir, e)
		if err == nil && h.Typeflag == tar.TypeReg {
			err = l.copyFile(t, buf, root, l.dir, e, func(size int64) error {
				h.Size = size
				return t.WriteHeader(h)
			})
		} else if err == nil {
			err = t.WriteHeader(h)
		}
		if err != nil {
			return fmt.Errorf("pack %s: %w", filepath.Join(l.dir, e.rel), err)
		}
	}
	return t.Close()
}

// header describes an entry but for its size, as if the environment were in dir.
func (l *Listing) header(dir string, e entry) (*tar.Header, error) {
	h := &tar.Header{Name: filepath.ToSlash(e.rel), Mode: int64(e.info.Mode().Perm()), ModTime: time.Unix(0, 0)}
	switch {
	case e.info.IsDir():
		h.Typeflag = tar.TypeDir
		h.Name += "/"
	case e.info.Mode()&fs.ModeSymlink != 0:
		target, err := os.Readlink(filepath.Join(l.dir, e.rel))
		if err != nil {
			return nil, err
		}
		h.Typeflag = tar.TypeSymlink
		h.Linkname = target
		h.Mode = 0o777
		if rel, ok := strings.CutPrefix(target, dir+"/"); ok { // within the environment
			if up, err := filepath.Rel(filepath.Dir(e.rel), rel); err == nil {
				h.Linkname = up
			}
		}
	default:
		h.Typeflag = tar.TypeReg
		h.ModTime = e.info.ModTime().Truncate(time.Second) // Python compares whole seconds with those in the bytecode
	}
	return h, nil
}

const copyBufferBytes = 64 << 10

// copyFile writes a file to w as the archive has it, after it has told begin its size. root and dir are the paths that
// are rewritten.
func (l *Listing) copyFile(w io.Writer, buf []byte, root, dir string, e entry, begin func(size int64) error) error {
	f, err := os.OpenFile(filepath.Join(l.dir, e.rel), os.O_RDONLY|syscall.O_NONBLOCK, 0) // the flag saves Go four calls of fcntl
	if err != nil {
		return err
	}
	defer f.Close() // opened for reading
	size := e.info.Size()
	content := io.LimitReader(f, size+1)
	if rewrite := rewriter(root, dir, e.rel, e.info); rewrite != nil {
		src, err := io.ReadAll(f)
		if err != nil {
			return err
		}
		text := rewrite(string(src))
		content = strings.NewReader(text)
		size = int64(len(text))
	}
	if err := begin(size); err != nil {
		return err
	}
	n, err := io.CopyBuffer(w, content, buf)
	if errors.Is(err, tar.ErrWriteTooLong) || (err == nil && n != size) {
		return ErrChanged
	}
	return err
}
