// SPDX-License-Identifier: Apache-2.0

package environment

import (
	"archive/tar"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"hash"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// Is reports whether a directory is an environment.
func Is(dir string) bool {
	if filepath.Base(dir) == "node_modules" {
		return true
	}
	for _, name := range []string{"pyvenv.cfg", "conda-meta"} {
		if _, err := os.Stat(filepath.Join(dir, name)); err == nil {
			return true
		}
	}
	return false
}

// Containing returns the environment below top that contains path, or "".
func Containing(top, path string) string {
	rel, err := filepath.Rel(top, path)
	if err != nil || !filepath.IsLocal(rel) {
		return ""
	}
	dir := top
	for part := range strings.SplitSeq(rel, string(filepath.Separator)) {
		dir = filepath.Join(dir, part)
		if Is(dir) {
			return dir
		}
	}
	return ""
}

// ProjectOf returns the nearest directory that holds both start, where tasks
// start, and the environment or file at path. Both are absolute.
func ProjectOf(start, path string) string {
	for start != filepath.Dir(start) && !isInside(path, start) {
		start = filepath.Dir(start)
	}
	return start
}

// entry is a file of an environment at the time of the listing.
type entry struct {
	rel  string
	info fs.FileInfo
}

// isBytecode reports whether a file is created by using the environment.
func isBytecode(rel string) bool {
	return strings.HasSuffix(rel, ".pyc") || strings.Contains(rel, "__pycache__")
}

// Listing describes an environment by the names, sizes and times of its files.
type Listing struct {
	// Bytes is the total size of the files.
	Bytes int64
	// Files counts everything but directories.
	Files int
	// Fingerprint changes whenever a file other than bytecode does, unless its
	// times are set back.
	Fingerprint [sha256.Size]byte
	// dir is where the files are.
	dir     string
	newest  time.Time
	entries []entry
}

// List lists all files of an environment without reading them.
func List(ctx context.Context, dir string) (*Listing, error) {
	l := &Listing{dir: dir}
	mark := sha256.New()
	var buf []byte
	err := filepath.WalkDir(dir+string(filepath.Separator), func(path string, e fs.DirEntry, err error) error {
		if err == nil {
			err = ctx.Err()
		}
		if err != nil {
			return err
		}
		rel := strings.TrimPrefix(strings.TrimPrefix(path, dir), string(filepath.Separator))
		if rel == "" {
			return nil
		}
		info, err := e.Info()
		if err != nil {
			return err
		}
		if t := info.Mode().Type(); t&^(fs.ModeDir|fs.ModeSymlink) != 0 {
			return nil // sockets and pipes are not copied
		}
		l.entries = append(l.entries, entry{rel, info})
		buf = append(append(buf[:0], rel...), 0)
		buf = binary.LittleEndian.AppendUint32(buf, uint32(info.Mode()))
		if !info.IsDir() { // a directory's size and time change with its bytecode
			l.Files++
			l.Bytes += info.Size()
			buf = binary.LittleEndian.AppendUint64(buf, uint64(info.Size()))
			buf = binary.LittleEndian.AppendUint64(buf, uint64(info.ModTime().UnixNano()))
			inode, changed := FileTimes(info)
			buf = binary.LittleEndian.AppendUint64(buf, inode)
			buf = binary.LittleEndian.AppendUint64(buf, uint64(changed.UnixNano()))
			if changed.After(l.newest) && !isBytecode(rel) {
				l.newest = changed
			}
		}
		if !isBytecode(rel) {
			mark.Write(buf)
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("list %s: %w", dir, err)
	}
	l.Fingerprint = [sha256.Size]byte(mark.Sum(nil))
	return l, nil
}

// pack writes the archive to w and, if identity is not nil, the input of
// Summary.Identity to it. root and dir are the paths that are rewritten in the files.
func (l *Listing) pack(ctx context.Context, root, dir string, w io.Writer, identity hash.Hash) error {
	t := tar.NewWriter(w)
	for _, e := range l.entries {
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := l.addToArchive(t, root, dir, e, identity); err != nil {
			return fmt.Errorf("pack %s: %w", filepath.Join(l.dir, e.rel), err)
		}
	}
	return t.Close()
}
