// SPDX-License-Identifier: Apache-2.0

package environment

import (
	"archive/tar"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// ErrChanged means that the environment was modified while it was read.
var ErrChanged = errors.New("it changed while being read")

// Pack writes the archive of the environment in dir, for tasks that start in
// root. Names in it are relative to dir.
func Pack(ctx context.Context, root, dir string, w io.Writer) error {
	l, err := List(ctx, dir)
	if err != nil {
		return err
	}
	return l.pack(ctx, root, dir, w, nil)
}

func (l *Listing) addToArchive(t *tar.Writer, root, dir string, e entry, identity hash.Hash) error {
	// Whole seconds, which Python compares with those recorded in the bytecode.
	h := &tar.Header{Name: filepath.ToSlash(e.rel), Mode: int64(e.info.Mode().Perm()), ModTime: e.info.ModTime().Truncate(time.Second)}
	path := filepath.Join(l.dir, e.rel)
	counts := identity != nil && !isBytecode(e.rel)
	note := func(kind, value string) {
		if counts {
			fmt.Fprintf(identity, "%s %q %o %q\n", kind, h.Name, h.Mode&0o111, value)
		}
	}
	switch {
	case e.info.IsDir():
		h.Typeflag, h.Name, h.ModTime = tar.TypeDir, h.Name+"/", time.Unix(0, 0)
		note("directory", "")
		return t.WriteHeader(h)
	case e.info.Mode()&fs.ModeSymlink != 0:
		target, err := os.Readlink(path)
		if err != nil {
			return err
		}
		h.Typeflag, h.Linkname, h.Mode, h.ModTime = tar.TypeSymlink, target, 0o777, time.Unix(0, 0)
		if rel, ok := strings.CutPrefix(target, dir+"/"); ok { // within the environment
			if up, err := filepath.Rel(filepath.Dir(e.rel), rel); err == nil {
				h.Linkname = up
			}
		}
		note("link", h.Linkname)
		return t.WriteHeader(h)
	}
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close() // opened for reading
	var content io.Reader = f
	h.Typeflag, h.Size = tar.TypeReg, e.info.Size()
	if rewrite := rewriter(root, dir, e.rel, e.info); rewrite != nil {
		src, err := io.ReadAll(f)
		if err != nil {
			return err
		}
		text := rewrite(string(src))
		content, h.Size = strings.NewReader(text), int64(len(text))
	}
	if err := t.WriteHeader(h); err != nil {
		return err
	}
	sum := sha256.New()
	out := io.Writer(t)
	if counts {
		out = io.MultiWriter(t, sum)
	}
	n, err := io.Copy(out, content)
	switch {
	case errors.Is(err, tar.ErrWriteTooLong) || err == nil && n != h.Size:
		return ErrChanged
	case err != nil:
		return err
	}
	if filepath.Base(e.rel) == "pyvenv.cfg" {
		counts = false // it records where and by whom the environment was made
	}
	note("file", string(sum.Sum(nil)))
	return nil
}
