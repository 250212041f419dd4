// SPDX-License-Identifier: Apache-2.0

package checkpoint

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"
	"time"
)

// capture is a snapshot of the hot part of a directory: the files that change again and again, with
// their content, and the entries of such folders. The rest is listed later, and belongs to the
// snapshot if it has not changed since. With very many files, listing all would take longer than the
// task pauses.
type capture struct {
	root     *os.Root
	excluded *Exclusions
	// isStored says whether the store has the file as it is.
	isStored func(*file) bool
	// noteOpen sets file.saving and file.isLog.
	noteOpen func(*file)
	// copies is a temporary file to which the contents are appended, and size its length.
	copies *os.File
	size   int64
	// begin is the time of the snapshot. Times of change may lag by half of minPause.
	begin   time.Time
	files   map[string]*file
	folders map[string][]*file
}

// hotFor is how long a file counts as hot after a change: likely to change again while the rest of the
// directory is listed.
const hotFor = 3 * time.Second

// captureHotPaths takes the snapshot. It returns errChanged if a path has changed within the last
// quietFor, or changes during the snapshot.
func (c *capture) captureHotPaths(paths []string, quietFor time.Duration) error {
	c.begin, c.files, c.folders = time.Now(), map[string]*file{}, map[string][]*file{}
	for _, name := range paths {
		info, err := c.root.Lstat(name)
		if errors.Is(err, fs.ErrNotExist) {
			continue // its folder has changed
		}
		if err != nil {
			return err
		}
		f := &file{path: name, mode: info.Mode(), stamp: stampOf(info)}
		if f.mode.IsDir() && c.isHot(f) {
			if c.folders[name], err = listFolder(c.root, name); err != nil {
				return err
			}
			c.folders[name] = slices.DeleteFunc(c.folders[name], func(in *file) bool { return !in.mode.IsDir() && c.excluded.excludes(in) })
			for _, in := range c.folders[name] {
				c.files[in.path] = in
			}
		}
		if f.mode.IsDir() || f.mode.IsRegular() {
			c.files[name] = f
		}
	}
	for _, f := range c.files {
		if c.noteOpen(f); f.saving || !f.isLog && c.begin.Sub(f.stamp.lastChange()) < quietFor {
			return fmt.Errorf("%s: %w", f.path, errChanged)
		}
		if f.mode.IsRegular() && c.isHot(f) && !c.isStored(f) {
			if err := c.copyContent(f); err != nil {
				return err
			}
		}
	}
	for _, f := range c.files {
		if info, err := c.root.Lstat(f.path); err != nil || !f.matches(stampOf(info)) {
			return fmt.Errorf("%s: %w", f.path, errChanged)
		}
	}
	return nil
}

func (c *capture) isHot(f *file) bool { return c.begin.Sub(f.stamp.lastChange()) < hotFor }

// copyContent copies a file, which is read from the copy afterwards. It returns errChanged if that
// takes longer than any pause.
func (c *capture) copyContent(f *file) error {
	in, err := openFile(c.root, f.path)
	if err != nil {
		return err
	}
	for left := f.stamp.size; left > 0 && err == nil; {
		var n int64
		n, err = io.CopyN(c.copies, in, min(left, blockSize))
		if left -= n; errors.Is(err, io.EOF) || time.Since(c.begin) > quietTime {
			err = fmt.Errorf("%s: %w", f.path, errChanged)
		}
	}
	if err = errors.Join(err, in.Close()); err == nil {
		f.copied = io.NewSectionReader(c.copies, c.size, f.stamp.size)
		c.size += f.stamp.size
	}
	return err
}

// wholeTree returns the whole directory at the time of the snapshot, from a list that was made later.
func (c *capture) wholeTree(later []*file) ([]*file, error) {
	info, err := c.root.Stat(".")
	if err != nil {
		return nil, err
	}
	now, within := map[string]*file{".": {path: ".", mode: info.Mode(), stamp: stampOf(info)}}, map[string][]*file{}
	for _, f := range later {
		now[f.path] = f
		within[path.Dir(f.path)] = append(within[path.Dir(f.path)], f)
	}
	return c.appendFolder(".", now, within, make([]*file, 0, len(later)))
}

func (c *capture) appendFolder(dir string, now map[string]*file, within map[string][]*file, files []*file) (_ []*file, err error) {
	there := now[dir]
	if there == nil || !there.mode.IsDir() {
		return nil, fmt.Errorf("%s: %w", dir, errChanged) // it is gone, with what was in it
	}
	list := within[dir]
	if c.hasChangedSince(there) {
		was, ok := c.folders[dir]
		if !ok {
			return nil, fmt.Errorf("%s: %w", dir, errChanged)
		}
		list = was
	}
	for _, f := range list {
		if now[f.path] == nil && c.excluded.excludes(f) {
			continue
		}
		if was := c.files[f.path]; was != nil {
			f = was
		} else if c.hasChangedSince(f) && !f.isLog {
			return nil, fmt.Errorf("%s: %w", f.path, errChanged)
		}
		files = append(files, f)
		if f.mode.IsDir() {
			if files, err = c.appendFolder(f.path, now, within, files); err != nil {
				return nil, err
			}
		}
	}
	return files, nil
}

// hasChangedSince says whether a file has changed since the snapshot.
func (c *capture) hasChangedSince(f *file) bool {
	return f.stamp.changed >= c.begin.Add(-minPause/2).UnixNano()
}
