// SPDX-License-Identifier: Apache-2.0

package environment

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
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
func List(ctx context.Context, dir string) (*Listing, error) { return list(ctx, dir, true) }

// ListInstalled is List without the folders of bytecode, which count for nothing but the totals.
func ListInstalled(ctx context.Context, dir string) (*Listing, error) { return list(ctx, dir, false) }

func list(ctx context.Context, dir string, withBytecode bool) (*Listing, error) {
	l := &Listing{dir: dir}
	if err := l.addFolder(ctx, "", withBytecode); err != nil {
		return nil, fmt.Errorf("list %s: %w", dir, err)
	}
	mark := sha256.New()
	var buf []byte
	for _, e := range l.entries {
		if !e.info.IsDir() {
			l.Files++
			l.Bytes += e.info.Size()
		}
		if isBytecode(e.rel) {
			continue
		}
		buf = append(append(buf[:0], e.rel...), 0)
		buf = binary.LittleEndian.AppendUint32(buf, uint32(e.info.Mode()))
		if !e.info.IsDir() { // a directory's size and time change with its bytecode
			buf = binary.LittleEndian.AppendUint64(buf, uint64(e.info.Size()))
			buf = binary.LittleEndian.AppendUint64(buf, uint64(e.info.ModTime().UnixNano()))
			inode, changed := FileTimes(e.info)
			buf = binary.LittleEndian.AppendUint64(buf, inode)
			buf = binary.LittleEndian.AppendUint64(buf, uint64(changed.UnixNano()))
			if changed.After(l.newest) {
				l.newest = changed
			}
		}
		mark.Write(buf)
	}
	l.Fingerprint = [sha256.Size]byte(mark.Sum(nil))
	return l, nil
}

// addFolder adds the entries whose names begin with prefix, in the order of filepath.WalkDir.
func (l *Listing) addFolder(ctx context.Context, prefix string, withBytecode bool) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	infos, err := readFolder(l.dir + "/" + prefix)
	if err != nil {
		return err
	}
	for _, info := range infos {
		isSpecial := info.Mode().Type()&^(fs.ModeDir|fs.ModeSymlink) != 0 // sockets and pipes are not copied
		if isSpecial || (info.Name() == "__pycache__" && !withBytecode) {
			continue
		}
		e := entry{prefix + info.Name(), info}
		l.entries = append(l.entries, e)
		if !info.IsDir() {
			continue
		}
		if err := l.addFolder(ctx, e.rel+"/", withBytecode); err != nil {
			return err
		}
	}
	return nil
}

// isEmptyFolder reports whether nothing lies in the entry with an index.
func (l *Listing) isEmptyFolder(i int) bool {
	return i+1 == len(l.entries) || !strings.HasPrefix(l.entries[i+1].rel, l.entries[i].rel+"/")
}

// readFolder returns the entries sorted by name. Unlike os.ReadDir, it does not resolve the folder's path again for each.
func readFolder(dir string) ([]fs.FileInfo, error) {
	f, err := os.OpenFile(dir, os.O_RDONLY|syscall.O_DIRECTORY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	defer f.Close() // opened for reading
	infos, err := f.Readdir(0)
	slices.SortFunc(infos, func(a, b fs.FileInfo) int { return strings.Compare(a.Name(), b.Name()) })
	return infos, err
}

// toolCaches are the folders in node_modules to which bundlers and compilers write whenever they run.
var toolCaches = []string{".cache", ".vite", ".vite-temp", ".tmp"}

// MustBeCopied reports whether tasks would write to the environment, or reach the original project through it, if they
// used it in place.
func (l *Listing) MustBeCopied() bool {
	if filepath.Base(l.dir) != "node_modules" {
		return false
	}
	return slices.ContainsFunc(l.entries, func(e entry) bool {
		if e.info.Mode()&fs.ModeSymlink == 0 || strings.Count(e.rel, "/") > 1 {
			return slices.Contains(toolCaches, e.rel)
		}
		target, _ := os.Readlink(filepath.Join(l.dir, e.rel)) // as to a member of a workspace
		return !filepath.IsAbs(target) && !filepath.IsLocal(filepath.Join(filepath.Dir(e.rel), target))
	})
}
