// SPDX-License-Identifier: Apache-2.0

package image

import (
	"archive/tar"
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"
)

// Pack writes a root directory as a plain layer. The same files give the same
// archive: it has names, modes, links and times in whole seconds, and no owners,
// devices, pipes or sockets.
func Pack(ctx context.Context, dir string, w io.Writer) error { return pack(ctx, dir, nil, w) }

// kernelDirs are left empty in a user's root directory, where they may be mounted.
var kernelDirs = []string{"proc", "sys", "dev"}

// walk calls visit for all below dir in the order of names, which are relative to
// dir. It does not enter the directories in empty.
func walk(ctx context.Context, dir string, empty []string, visit func(name string, info fs.FileInfo) error) error {
	return filepath.WalkDir(dir+"/", func(path string, d fs.DirEntry, err error) error {
		if err != nil || ctx.Err() != nil {
			return errors.Join(err, context.Cause(ctx))
		}
		name, err := filepath.Rel(dir, path)
		if err != nil || name == "." {
			return err
		}
		info, err := d.Info()
		if err != nil {
			return err
		}
		if err := visit(name, info); err != nil || !d.IsDir() || !slices.Contains(empty, name) {
			return err
		}
		return fs.SkipDir
	})
}

func pack(ctx context.Context, dir string, empty []string, w io.Writer) error {
	buffered := bufio.NewWriterSize(w, 256<<10)
	archive, buffer := tar.NewWriter(buffered), make([]byte, 256<<10)
	firstNames := map[[2]uint64]string{} // of files with several names, by device and inode
	err := walk(ctx, dir, empty, func(name string, info fs.FileInfo) (err error) {
		// Python compares the whole seconds of a source with those in its .pyc file; archive/tar would round.
		h := &tar.Header{Name: name, Mode: int64(info.Mode().Perm()), ModTime: info.ModTime().Truncate(time.Second)}
		if info.Mode()&fs.ModeSticky != 0 {
			h.Mode |= syscall.S_ISVTX
		}
		switch info.Mode().Type() {
		case fs.ModeDir:
			h.Typeflag, h.Name = tar.TypeDir, name+"/"
		case fs.ModeSymlink:
			h.Typeflag = tar.TypeSymlink
			if h.Linkname, err = os.Readlink(filepath.Join(dir, name)); err != nil {
				return err
			}
		case 0:
			h.Typeflag, h.Size = tar.TypeReg, info.Size()
			if s, ok := info.Sys().(*syscall.Stat_t); ok && s.Nlink > 1 {
				inode := [2]uint64{uint64(s.Dev), s.Ino} //nolint:unconvert // the types differ from system to system
				if first, ok := firstNames[inode]; ok {
					h.Typeflag, h.Size, h.Linkname = tar.TypeLink, 0, first
				} else {
					firstNames[inode] = name
				}
			}
		default:
			return nil
		}
		if err := archive.WriteHeader(h); err != nil || h.Size == 0 {
			return err
		}
		f, err := os.Open(filepath.Join(dir, name))
		if err != nil {
			return err
		}
		defer f.Close()
		n, err := io.CopyBuffer(archive, contextReader{ctx, f}, buffer)
		if errors.Is(err, tar.ErrWriteTooLong) || err == nil && n != h.Size {
			return fmt.Errorf("%s changed while it was read", name)
		}
		return err
	})
	if err == nil {
		err = archive.Close()
	}
	if err != nil {
		return err
	}
	return buffered.Flush()
}

type contextReader struct {
	ctx context.Context
	r   io.Reader
}

func (r contextReader) Read(p []byte) (int, error) {
	if r.ctx.Err() != nil {
		return 0, context.Cause(r.ctx)
	}
	return r.r.Read(p)
}
