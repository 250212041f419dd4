// SPDX-License-Identifier: Apache-2.0

package stage

import (
	"crypto/sha256"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/volley-batch/volley/internal/sys/statcache"
)

// PlacedFiles are copies that one task gets beside its project. Their cost does not depend on the project's size.
// Paths begin at the task's directory. The zero value has none.
type PlacedFiles struct {
	stamps map[string]placedStamp
}

// placedStamp describes a file as it was put there. One of Adopt has only a size and a time.
type placedStamp struct {
	statcache.Stamp
	mode   fs.FileMode
	digest []byte
}

// Covers reports whether the project decides what is at a path: it has that, or a link above it. p may be nil.
func Covers(p *Project, path string) bool {
	for dir := filepath.Dir(path); dir != "."; dir = filepath.Dir(dir) {
		if p.Has(dir) && p.entries[p.index[dir]].kind != directory {
			return true
		}
	}
	return p.Has(path)
}

// Put copies content to a path below dir, unless it has put a file there already.
func (f *PlacedFiles) Put(dir, path string, content Section, mode fs.FileMode, modified time.Time) error {
	if _, isPlaced := f.stamps[path]; isPlaced {
		return nil
	}
	at, err := newDirOpener(dir)
	if err != nil {
		return err
	}
	defer at.close()
	e := entry{path: path, kind: copied, modified: modified}
	if err := at.makeParents(filepath.Dir(path)); err != nil {
		return e.explain(err)
	}
	if err := at.cloneOrCopy(path, mode, content, cloneFile); err != nil {
		_ = at.top.Remove(path) // it may have filled the disk
		return e.explain(err)
	}
	if err := e.setTimeAndOwner(at); err != nil {
		return e.explain(err)
	}
	sum := sha256.New()
	if _, err := io.Copy(sum, content.reader()); err != nil {
		return e.explain(err)
	}
	info, err := at.top.Lstat(path)
	if err == nil {
		f.addStamp(path, placedStamp{statcache.StampOf(info), info.Mode(), sum.Sum(nil)})
	}
	return err
}

// Adopt notes a file that an earlier process has put there.
func (f *PlacedFiles) Adopt(path string, size int64, modified time.Time) {
	f.addStamp(path, placedStamp{Stamp: statcache.Stamp{Size: size, Modified: modified.UnixNano()}})
}

func (f *PlacedFiles) addStamp(path string, stamp placedStamp) {
	if f.stamps == nil {
		f.stamps = map[string]placedStamp{}
	}
	f.stamps[path] = stamp
}

// IsUnchanged reports whether a path is one of the files, and as it was put there.
func (f *PlacedFiles) IsUnchanged(top *os.Root, path string) bool {
	was, isPlaced := f.stamps[path]
	if !isPlaced {
		return false
	}
	info, err := top.Lstat(path)
	if err != nil {
		return false
	}
	is := statcache.StampOf(info)
	switch {
	case is.Size != was.Size:
		return false
	case was.digest == nil:
		return is.Modified == was.Modified
	}
	// A sandbox changes the stamp when it gives the file to the task's user.
	return info.Mode() == was.mode && (is == was.Stamp || sameContent(top, path, was.digest))
}

// RemoveUnchanged removes those files from dir, and their empty folders that p lacks. Then it forgets all files.
func (f *PlacedFiles) RemoveUnchanged(dir string, p *Project) {
	if len(f.stamps) == 0 {
		return
	}
	top, err := os.OpenRoot(dir)
	if err != nil {
		return // the task has removed it
	}
	defer top.Close() //nolint:errcheck // only read
	for path := range f.stamps {
		if !f.IsUnchanged(top, path) {
			continue
		}
		for ; path != "." && !p.Has(path); path = filepath.Dir(path) {
			if err := top.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
				break // the task has written into that folder
			}
		}
	}
	f.stamps = nil
}
